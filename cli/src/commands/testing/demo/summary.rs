//! Computes the outcomes, waiting times and language shares of a demo run.

use std::collections::BTreeMap;

use meridian_loadgen::configure::find_spans;
use meridian_loadgen::time_scale::TimeScale;
use meridian_proto::livechat::v1::{Agent, ChatPhase, CloseReason, Configuration, LanguageLevel};
use meridian_proto::time::ToMillis as _;

use super::final_state::FinalState;
use super::history::{DemoHistoryEntries, was_served};
use super::plan::{HUMAN_SPEEDUP, simulated_hour};
use super::report::{DemoReport, Percentiles};

/// Returns a report with the statistics of the run.
pub fn summarize_run(
    history: &DemoHistoryEntries,
    state: &FinalState,
    agents: &[Agent],
    scale: &TimeScale,
) -> DemoReport {
    let agents: BTreeMap<_, _> = agents.iter().map(|agent| (&agent.id, agent)).collect();
    let mut report = DemoReport {
        requested: history.requested,
        accepted: history.visits.len() as u64,
        rejected: history.rejected.clone(),
        timed_out: history.timed_out,
        human_speed: HUMAN_SPEEDUP,
        day_ms: scale.length_ms,
        faults: history.client_errors.clone(),
        ..Default::default()
    };
    let (mut waits, mut client_waits, mut abandoned_waits) = (Vec::new(), Vec::new(), Vec::new());
    let (mut matched, mut first) = (0, 0);
    for (id, visit) in &history.visits {
        let Some(record) = state.get(id) else {
            continue;
        };
        let chat = &record.chat;
        match (chat.phase(), chat.close_reason()) {
            _ if was_served(chat) => report.answered += 1,
            (ChatPhase::Closed, CloseReason::Abandoned) => {
                report.abandoned += 1;
                abandoned_waits.extend(visit.left_ms);
            }
            (ChatPhase::Closed, CloseReason::Unanswered) => report.expired += 1,
            (ChatPhase::Deferred, _) => report.deferred += 1,
            _ => report.open += 1,
        }
        if !was_served(chat) {
            continue;
        }
        waits.push(chat.answered_at.to_millis() - chat.arrived_at.to_millis());
        client_waits.extend(visit.client_wait_ms);
        let agent = agents.get(&chat.answered_by);
        let level = |language: &String| find_level(agent?, language);
        let mut levels = visit.languages.iter().filter_map(level);
        let speaks = levels.any(|level| level >= LanguageLevel::Working);
        matched += u64::from(speaks);
        first += u64::from(visit.languages.first().and_then(level) >= Some(LanguageLevel::Working));
        match simulated_hour(scale, chat.answered_at.to_millis()) {
            Some(hour) => {
                let region = agent.map_or("?", |agent| agent.region.as_str());
                let hours = report.by_hour.entry(region.to_owned());
                hours.or_insert_with(|| vec![0; 24])[hour] += 1;
            }
            None => report.after_midnight += 1,
        }
    }
    let share = |count: u64| count as f64 / report.answered.max(1) as f64;
    DemoReport {
        language_match_share: share(matched),
        first_language_share: share(first),
        wait_ms: summarize_waits(&waits),
        client_wait_ms: summarize_waits(&client_waits),
        abandoned_wait_ms: summarize_waits(&abandoned_waits),
        ..report
    }
}

/// Returns the percentiles of wall-clock waits, as the simulated people feel them.
fn summarize_waits(waits: &[i64]) -> Percentiles {
    let felt = waits.iter().map(|ms| ms * HUMAN_SPEEDUP as i64);
    Percentiles::from_samples(felt.collect())
}

/// Returns the share of each region's agent messages that were written in its working hours.
pub fn measure_working_hours(
    history: &DemoHistoryEntries,
    organisation: &Configuration,
    scale: &TimeScale,
) -> BTreeMap<String, f64> {
    let mut shares = BTreeMap::new();
    for region in &organisation.regions {
        let agents = organisation.agents.iter().filter(|a| a.region == region.id);
        let written = agents.filter_map(|agent| history.written_at.get(&agent.id));
        let times: Vec<i64> = written.flatten().copied().collect();
        if times.is_empty() {
            continue;
        }

        let hours = find_spans(organisation, &region.schedule, scale);
        let within = times.iter().filter(|at| {
            let mut spans = hours.iter();
            spans.any(|span| (span.starts_at.to_millis()..span.ends_at.to_millis()).contains(*at))
        });
        shares.insert(
            region.id.clone(),
            within.count() as f64 / times.len() as f64,
        );
    }
    shares
}

/// Returns the agent's best level in a language.
fn find_level(agent: &Agent, language: &str) -> Option<LanguageLevel> {
    let spoken = agent.languages.iter();
    let matching = spoken.filter(|spoken| same_language(&spoken.language, language));
    matching.map(|spoken| spoken.level()).max()
}

/// True if two tags name the same language. Regions may differ, but scripts may not.
fn same_language(one: &str, other: &str) -> bool {
    let script = |tag: &'_ str| {
        tag.split('-')
            .find(|part| part.len() == 4)
            .map(str::to_owned)
    };
    let base = |tag: &'_ str| tag.split('-').next().map(str::to_owned);
    let scripts = (script(one), script(other));
    base(one) == base(other)
        && (scripts.0 == scripts.1 || scripts.0.is_none() || scripts.1.is_none())
}

#[cfg(test)]
mod tests {
    use meridian_proto::livechat::v1::{Chat, SpokenLanguage};
    use meridian_proto::time::to_timestamp;

    use super::*;
    use crate::commands::testing::demo::history::Visit;
    use crate::commands::testing::demo::plan::DemoPlan;

    #[test]
    fn summarizes_outcomes_waits_and_languages() {
        let plan = DemoPlan::generate(1, 30, 1, 1_795_478_400_000, 60_000).unwrap();
        let mut agents = plan.organisation.agents.clone();
        let spoken = [
            ("de".into(), LanguageLevel::Translated),
            ("en".into(), LanguageLevel::Working),
        ];
        agents[0].languages = spoken
            .map(|(language, level)| SpokenLanguage {
                language,
                level: level.into(),
            })
            .into();
        let mut history = DemoHistoryEntries {
            requested: 5,
            timed_out: 1,
            client_errors: vec!["a client failed".into()],
            ..Default::default()
        };
        let mut state = FinalState::new();
        for (id, phase, closed) in [
            ("a", ChatPhase::Closed, CloseReason::Answered),
            ("b", ChatPhase::Closed, CloseReason::Abandoned),
            ("c", ChatPhase::Deferred, CloseReason::Unspecified),
        ] {
            let visit = Visit {
                languages: vec!["de".into(), "en".into()],
                client_wait_ms: Some(420),
                left_ms: Some(800),
                ..Default::default()
            };
            history.visits.insert(id.into(), visit);
            state.entry(id.into()).or_default().chat = Chat {
                phase: phase.into(),
                close_reason: closed.into(),
                arrived_at: to_timestamp(100),
                answered_at: to_timestamp(600).filter(|_| closed == CloseReason::Answered),
                answered_by: agents[0].id.clone(),
                ..Default::default()
            };
        }
        let r = summarize_run(&history, &state, &agents, &plan.time_scale(0));
        assert_eq!(r.faults, ["a client failed"]);
        assert_eq!((r.requested, r.accepted, r.timed_out), (5, 3, 1));
        assert_eq!((r.answered, r.abandoned, r.deferred, r.open), (1, 1, 1, 0));
        assert_eq!(
            [r.wait_ms.max, r.client_wait_ms.max, r.abandoned_wait_ms.max],
            [500, 420, 800].map(|ms| ms * HUMAN_SPEEDUP as i64)
        );
        assert_eq!((r.language_match_share, r.first_language_share), (1.0, 0.0));
        agents[0].languages.truncate(1);
        let r = summarize_run(&history, &state, &agents, &plan.time_scale(0));
        assert_eq!(r.language_match_share, 0.0);
    }

    #[test]
    fn counts_messages_in_the_working_hours_of_their_region() {
        // An hour takes a second. In UTC, ap works from 0 to 12, and eu from 7 to 19.
        let plan = DemoPlan::generate(1, 150, 1, 1_795_478_400_000, 24_000).unwrap();
        let mut history = DemoHistoryEntries::default();
        for (region, times) in [
            ("ap", [0, 6_999, 11_999, 12_000]),
            ("eu", [0, 6_999, 7_000, 19_000]),
        ] {
            let agent = plan.organisation.agents.iter().find(|a| a.region == region);
            let times = times.map(|ms| plan.day + ms);
            history
                .written_at
                .insert(agent.unwrap().id.clone(), times.into());
        }

        let shares =
            measure_working_hours(&history, &plan.organisation, &plan.time_scale(plan.day));
        let expected = [("ap".to_owned(), 0.75), ("eu".to_owned(), 0.25)];
        assert_eq!(shares, BTreeMap::from(expected));
    }

    #[test]
    fn language_match_ignores_region_but_not_script() {
        for (one, other, same) in [
            ("pt-BR", "pt-PT", true),
            ("zh-Hant", "zh-Hans", false),
            ("zh-Hant-TW", "zh-Hant", true),
            ("zh", "zh-Hans", true),
            ("en", "de", false),
        ] {
            assert_eq!(same_language(one, other), same, "{one} {other}");
        }
    }
}
