//! Averages the runs of a plan, and decides whether the replay can be trusted.

use std::collections::BTreeMap;

use meridian_proto::livechat::v1 as api;

use super::history::History;
use crate::measurement::Measurement;
use crate::runs::Average;

/// The largest difference between the recorded and the replayed service level, in points.
const MISMATCH_MAX: f64 = 5.0;
/// Minimum number of a language's recorded waits.
const LANGUAGE_CHATS_MIN: u32 = 10;
const WORST_HOURS: usize = 5;
/// The length of the extra speaker's shift.
pub(super) const SHIFT_HOURS: u32 = 8;

/// The figures of one run, or of the record.
pub(super) struct RunFigures {
    all: api::ReportMetrics,
    by_language: BTreeMap<String, api::ReportMetrics>,
    by_hour: BTreeMap<(String, u32), api::ReportMetrics>,
    staff_hours: f64,
    turned_away: u32,
}

impl From<&Measurement> for RunFigures {
    fn from(measurement: &Measurement) -> Self {
        Self {
            all: measurement.tally_all(),
            by_language: measurement.tally_languages(),
            by_hour: measurement.tally_language_hours(),
            staff_hours: measurement.sum_staff_hours(),
            turned_away: measurement.turned_away,
        }
    }
}

impl RunFigures {
    fn get_service_level(&self, language: &str) -> Option<f64> {
        self.by_language.get(language)?.service_level
    }
}

/// The runs of one variant, by their seeds.
type Runs = BTreeMap<u64, RunFigures>;

/// The finished runs of a plan.
pub(super) struct Summary {
    /// The parts of the plan that need no run.
    base: api::Plan,
    runs_wanted: u64,
    config_changes: usize,
    was: RunFigures,
    replayed: Runs,
    planned: Runs,
    /// The planned variant with the extra speaker.
    helped: Runs,
}

impl Summary {
    pub fn new(history: &History, base: api::Plan, runs_wanted: u64) -> Self {
        Self {
            base,
            runs_wanted,
            config_changes: history.config_versions.len().saturating_sub(1),
            was: RunFigures::from(&history.was),
            replayed: Runs::new(),
            planned: Runs::new(),
            helped: Runs::new(),
        }
    }

    pub fn add_run(&mut self, seed: u64, replayed: RunFigures, planned: RunFigures) {
        self.replayed.insert(seed, replayed);
        self.planned.insert(seed, planned);
    }

    pub fn add_helped_run(&mut self, seed: u64, helped: RunFigures) {
        self.helped.insert(seed, helped);
    }

    /// Returns the plan as far as the runs have come.
    pub fn to_plan(&self) -> api::Plan {
        let finished = self.replayed.len() + self.planned.len() + self.helped.len();
        let mut worst_hours = self.list_late_hours();
        worst_hours.truncate(WORST_HOURS);

        api::Plan {
            runs: self.planned.len() as u32,
            progress: (100 * finished as u64 / (3 * self.runs_wanted)) as u32,
            mismatch: self.explain_mismatch().unwrap_or_default(),
            service_level: self.compare(|run| run.all.service_level),
            abandonment: self.compare(|run| run.all.abandonment),
            own_language: self.compare(|run| run.all.own_language),
            unanswered: self.compare(|RunFigures { all, .. }| {
                Some(
                    100.0 * f64::from(all.flowed_out + all.waiting)
                        / f64::from(all.received.max(1)),
                )
            }),
            staff_hours: self.compare(|run| Some(run.staff_hours)),
            turned_away: self.compare(|run| Some(run.turned_away.into())),
            languages: self.list_languages(),
            worst_hours,
            extra_speaker: self.measure_speaker(),
            ..self.base.clone()
        }
    }

    /// Returns the reason why the replay misses the record, if it does.
    fn explain_mismatch(&self) -> Option<String> {
        let replayed = average(&self.replayed, |run| run.all.service_level);
        let miss = (replayed.unwrap_or(0.0) - self.was.all.service_level()).abs();
        if miss <= MISMATCH_MAX {
            return None;
        }

        let hours = average(&self.replayed, |run| Some(run.staff_hours))?;
        let cause = if (hours - self.was.staff_hours).abs() > 0.05 * self.was.staff_hours {
            "The current agents and schedules differ from those that worked in these days. Choose \
             fewer --days, so that they begin after the last change."
        } else if self.config_changes > 0 {
            "The configuration changed during these days. Choose fewer --days, so that they begin \
             after the last change."
        } else {
            "These days had something that a replay leaves out, such as an outage, an emergency \
             close or an earlier configuration. Choose other --days."
        };
        Some(format!(
            "The replay misses the recorded service level by {miss:.0} points. {cause}"
        ))
    }

    /// Returns the runs with the changes; none if the replay cannot be trusted.
    fn trust_planned(&self) -> &Runs {
        static NO_RUNS: Runs = Runs::new();
        self.explain_mismatch().map_or(&self.planned, |_| &NO_RUNS)
    }

    fn compare(&self, figure: impl Fn(&RunFigures) -> Option<f64>) -> Option<api::PlanFigure> {
        let planned = self.trust_planned();
        let change = average_change(&self.replayed, planned, &figure);

        Some(api::PlanFigure {
            was: figure(&self.was),
            replayed: average(&self.replayed, &figure),
            planned: average(planned, &figure),
            change: change.map(|change| change.mean),
            margin: change.and_then(|change| change.margin),
        })
    }

    /// Returns the languages with enough chats, worst first.
    fn list_languages(&self) -> Vec<api::PlanLanguage> {
        let recorded = self.was.by_language.iter();
        let frequent = recorded.filter(|(_, figures)| figures.received >= LANGUAGE_CHATS_MIN);
        let mut languages = Vec::from_iter(frequent.map(|(language, _)| api::PlanLanguage {
            language: language.clone(),
            service_level: self.compare(|run| run.get_service_level(language)),
        }));

        let rank = |l: &api::PlanLanguage| l.service_level.and_then(|f| f.planned.or(f.replayed));
        languages.sort_by(|a, b| {
            rank(a)
                .unwrap_or(100.0)
                .total_cmp(&rank(b).unwrap_or(100.0))
        });
        languages
    }

    /// Returns the language-hours with at least one late chat in the mean, worst first.
    fn list_late_hours(&self) -> Vec<api::PlanHour> {
        let planned = self.trust_planned();
        let mut sums = BTreeMap::<_, (u32, u32)>::new();
        for (key, figures) in planned.values().flat_map(|run| &run.by_hour) {
            let (judged, in_time) = sums.entry(key).or_default();
            *judged += figures.answered + figures.abandoned;
            *in_time += figures.answered_in_target;
        }

        let runs = planned.len() as f64;
        let hours = sums.into_iter();
        let mut hours = Vec::from_iter(hours.map(|((language, hour), sums)| api::PlanHour {
            language: language.clone(),
            hour: Some(*hour),
            chats: f64::from(sums.0) / runs,
            late: f64::from(sums.0 - sums.1) / runs,
        }));
        hours.retain(|hour| hour.late >= 0.5);
        hours.sort_by(|a, b| b.late.total_cmp(&a.late));
        hours
    }

    /// Returns the daily shift that covers most of the worst language's late chats.
    pub fn propose_speaker(&self) -> Option<api::PlanSpeaker> {
        let language = self.list_languages().into_iter().next()?.language;
        let mut hours = self.list_late_hours();
        hours.retain(|hour| hour.language == language);

        let count_covered = |from: u32| {
            let covered = hours
                .iter()
                .filter(|h| (24 + h.hour() - from) % 24 < SHIFT_HOURS);
            covered.map(|hour| hour.late).sum::<f64>()
        };
        let starts = hours.iter().map(api::PlanHour::hour);
        let from = starts.max_by(|a, b| count_covered(*a).total_cmp(&count_covered(*b)))?;

        Some(api::PlanSpeaker {
            language,
            from_hour: Some(from),
            to_hour: Some((from + SHIFT_HOURS) % 24),
            ..api::PlanSpeaker::default()
        })
    }

    fn measure_speaker(&self) -> Option<api::PlanSpeaker> {
        let overall = average_change(&self.planned, &self.helped, |run| run.all.service_level)?;
        let speaker = self.propose_speaker()?;
        let own = average_change(&self.planned, &self.helped, |run| {
            run.get_service_level(&speaker.language)
        });

        Some(api::PlanSpeaker {
            overall_gain: Some(overall.mean),
            language_gain: own.map(|own| own.mean),
            ..speaker
        })
    }
}

fn average(runs: &Runs, figure: impl Fn(&RunFigures) -> Option<f64>) -> Option<f64> {
    Some(Average::of(runs.values().filter_map(figure))?.mean)
}

/// Averages the differences between runs with the same seed.
fn average_change(
    before: &Runs,
    after: &Runs,
    figure: impl Fn(&RunFigures) -> Option<f64>,
) -> Option<Average> {
    let pairs = after.iter();
    Average::of(pairs.filter_map(|(seed, run)| Some(figure(run)? - figure(before.get(seed)?)?)))
}
