//! Copies a cluster's queues and team for a run, and derives its visitors from them.
//!
//! The copy keeps the routing rules, and refers to the cluster's own regions. A copied region would
//! attract real visitors. Bots and external queues are left out, because other systems serve them.

use std::collections::{BTreeMap, BTreeSet};

use meridian_proto::livechat::v1 as api;
use meridian_traffic::generate::{AGENTS_MAX, build_queue};

use crate::additions::is_marked;
use crate::error::LoadError;
use crate::scenario::audience::check_name;
use crate::scenario::{QueueShare, RegionShare, Scenario};

/// Returns the queues, people and schedules to copy, still with their original ids.
pub(crate) fn copy_organisation(
    cluster: &api::Configuration,
    copies: u32,
) -> Result<api::Configuration, LoadError> {
    let originals = cluster.queues.iter();
    let originals = originals.filter(|q| !q.external && !is_marked(&q.id, &q.name));
    let ids: BTreeSet<&String> = originals.clone().map(|queue| &queue.id).collect();
    let queues = Vec::from_iter(originals.map(|queue| copy_queue(queue, &ids)));

    let people = cluster.agents.iter().filter(|agent| {
        let has_work = agent.queues.iter().any(|queue| ids.contains(queue));
        has_work && !agent.bot && !is_marked(&agent.id, &agent.name)
    });
    check_team_size(people.clone().count(), copies)?;
    let agents = (1..=copies).flat_map(|nth| people.clone().map(move |agent| (agent, nth)));
    let agents = Vec::from_iter(agents.map(|(agent, nth)| copy_agent(agent, nth, &ids)));

    let used = queues.iter().map(|queue| &queue.schedule);
    let used: BTreeSet<_> = used.chain(agents.iter().map(|a| &a.schedule)).collect();
    let schedules = cluster.schedules.iter().filter(|s| used.contains(&s.id));

    Ok(api::Configuration {
        // It only carries the run's widget.
        workspace: Some(api::Workspace::default()),
        schedules: schedules.cloned().collect(),
        queues,
        agents,
        ..Default::default()
    })
}

fn check_team_size(people: usize, copies: u32) -> Result<(), LoadError> {
    if people == 0 {
        return Err(LoadError::Field {
            field: "copy_config".to_owned(),
            rule: "the cluster has no people who serve a queue; apply your configuration first"
                .to_owned(),
        });
    }

    let most = AGENTS_MAX as usize / people;
    if copies as usize > most {
        return Err(LoadError::Field {
            field: "agents.copies".to_owned(),
            rule: format!("is {copies}; give at most {most} for a team of {people}"),
        });
    }
    Ok(())
}

fn copy_queue(original: &api::Queue, copied: &BTreeSet<&String>) -> api::Queue {
    // A run can only shorten the timers that are spelled out.
    let defaults = build_queue("");
    let mut queue = api::Queue {
        offer_timeout: original.offer_timeout.or(defaults.offer_timeout),
        max_wait: original.max_wait.or(defaults.max_wait),
        aging: original.aging.or(defaults.aging),
        service_level_threshold: original
            .service_level_threshold
            .or(defaults.service_level_threshold),
        // Simulated visitors answer the default survey.
        survey: defaults.survey,
        supervisors: Vec::new(),
        ..original.clone()
    };
    queue.overflow.retain(|rule| copied.contains(&rule.queue));
    queue
}

/// Copies an agent without their name and picture, which the test's transcripts must not show.
fn copy_agent(original: &api::Agent, nth: u32, copied: &BTreeSet<&String>) -> api::Agent {
    let id = match nth {
        1 => original.id.clone(),
        nth => format!("{}.copy-{nth}", original.id),
    };
    let mut agent = api::Agent {
        name: id.clone(),
        id,
        picture: String::new(),
        ramp_up: Vec::new(),
        ..original.clone()
    };
    agent.queues.retain(|queue| copied.contains(queue));
    agent.served.retain(|served| copied.contains(&served.queue));
    agent
}

/// Fills in the regions, zones, languages and queues that a scenario leaves open. Visitors then
/// come in proportion to the capacity that serves them.
pub(crate) fn derive_audience(
    scenario: &mut Scenario,
    regions: &[api::Region],
    copy: &api::Configuration,
) -> Result<(), LoadError> {
    if scenario.regions.is_empty() {
        let homes = split_capacity(copy.agents.iter(), |agent| vec![&agent.region]);
        scenario.regions = Vec::from_iter(homes.into_iter().map(|(id, share)| RegionShare {
            id,
            share,
            time_zone: None,
            languages: BTreeMap::new(),
        }));
    }
    for (i, region) in scenario.regions.iter_mut().enumerate() {
        // A zone of its own shows that a region of visitors alone is no typing error.
        if region.time_zone.is_none() {
            let known = Vec::from_iter(regions.iter().map(|known| known.id.as_str()));
            check_name(
                format!("regions[{i}].id"),
                "region",
                Some(&region.id),
                &known,
            )?;
            let original = regions.iter().find(|known| known.id == region.id);
            region.time_zone = original.map(|original| original.time_zone.clone());
        }
        if region.languages.is_empty() {
            let locals = copy.agents.iter().filter(|agent| agent.region == region.id);
            region.languages = split_capacity(locals, list_best_languages);
        }
    }

    if scenario.queues.is_empty() {
        let served = split_capacity(copy.agents.iter(), |agent| agent.queues.iter().collect());
        scenario.queues = Vec::from_iter(
            served
                .into_iter()
                .map(|(id, share)| QueueShare { id, share }),
        );
    }
    let known = Vec::from_iter(copy.queues.iter().map(|queue| queue.id.as_str()));
    for (i, queue) in scenario.queues.iter().enumerate() {
        check_name(format!("queues[{i}].id"), "queue", Some(&queue.id), &known)?;
    }
    scenario.check_references()
}

/// Divides each agent's capacity evenly among their keys, and sums it by key.
fn split_capacity<'a>(
    agents: impl Iterator<Item = &'a api::Agent>,
    list_keys: fn(&api::Agent) -> Vec<&String>,
) -> BTreeMap<String, f64> {
    let mut shares = BTreeMap::new();
    for agent in agents {
        let keys = list_keys(agent);
        for key in &keys {
            *shares.entry((*key).clone()).or_default() +=
                f64::from(agent.capacity) / keys.len() as f64;
        }
    }
    shares
}

/// Lists the languages in which an agent is fluent, or else their best ones.
fn list_best_languages(agent: &api::Agent) -> Vec<&String> {
    let best = agent.languages.iter().map(|spoken| spoken.level()).max();
    let enough = best.min(Some(api::LanguageLevel::Fluent));
    let languages = agent.languages.iter().filter(|l| Some(l.level()) >= enough);
    languages.map(|spoken| &spoken.language).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::LoadPlan;

    const LONG_ID: &str = "an-agent-whose-id-is-as-long-as-a-cluster-allows-to-the-last-one";

    fn build_cluster() -> api::Configuration {
        let agent = |id: &str, region: &str, language: &str, queues: &[&str]| api::Agent {
            id: id.to_owned(),
            region: region.to_owned(),
            languages: vec![api::SpokenLanguage {
                language: language.to_owned(),
                level: api::LanguageLevel::Working.into(),
            }],
            queues: queues.iter().map(|id| (*id).to_owned()).collect(),
            capacity: 2,
            bot: id == "robo",
            ..Default::default()
        };
        let queue = |id: &str, overflow: &[&str]| api::Queue {
            id: id.to_owned(),
            external: id == "tickets",
            overflow: Vec::from_iter(overflow.iter().map(|id| api::Overflow {
                queue: (*id).to_owned(),
                ..Default::default()
            })),
            ..Default::default()
        };
        let region = |id: &str| api::Region {
            id: id.to_owned(),
            time_zone: "America/Lima".to_owned(),
            ..Default::default()
        };

        api::Configuration {
            regions: vec![region("latam"), region("nordics")],
            queues: vec![
                queue("sales", &["support", "tickets"]),
                queue("support", &[]),
                queue("tickets", &[]),
            ],
            agents: vec![
                agent("ana", "latam", "es", &["sales", "support", "tickets"]),
                agent("bia", "latam", "pt", &["support"]),
                agent(LONG_ID, "nordics", "sv", &["support"]),
                agent("robo", "nordics", "en", &["sales"]),
                agent("tim", "nordics", "en", &["tickets"]),
            ],
            ..Default::default()
        }
    }

    fn plan_copy(more: &str, cluster: &api::Configuration) -> Result<LoadPlan, LoadError> {
        let text = format!("name = 'a'\narrivals.chats = 1\ncopy_config = true\n{more}");
        LoadPlan::for_cluster(Scenario::parse(&text)?, cluster)
    }

    #[test]
    fn the_copy_refers_to_no_real_queue_or_agent() {
        let mut cluster = build_cluster();
        let copy = plan_copy("agents.copies = 2", &cluster)
            .unwrap()
            .organisation;

        let ids: BTreeSet<_> = copy.agents.iter().map(|agent| &agent.id).collect();
        assert_eq!(ids.len(), 6);
        assert!(
            ids.iter()
                .all(|id| id.starts_with("load-") && id.len() <= 64)
        );
        assert_eq!(copy.agents[0].queues, ["load-sales", "load-support"]);
        let targets = copy.queues.iter().flat_map(|queue| &queue.overflow);
        assert_eq!(
            Vec::from_iter(targets.map(|rule| &rule.queue)),
            ["load-support"]
        );

        // Another share reads the configuration after the first has added to it.
        cluster.queues.extend(copy.queues.clone());
        cluster.agents.extend(copy.agents.clone());
        let again = plan_copy("agents.copies = 2", &cluster).unwrap();
        assert_eq!(again.organisation, copy);
    }

    #[test]
    fn visitors_follow_the_team_unless_the_scenario_says_otherwise() {
        let cluster = build_cluster();
        let derived = plan_copy("", &cluster).unwrap().scenario;
        let expected = "name = 'a'
            arrivals.chats = 1
            queues = [{ id = 'sales', share = 1 }, { id = 'support', share = 5 }]
            regions = [
                { id = 'latam', share = 4, time_zone = 'America/Lima', languages = { es = 2, pt = 2 } },
                { id = 'nordics', share = 2, time_zone = 'America/Lima', languages.sv = 2 },
            ]";
        let expected = Scenario::parse(expected).unwrap();
        assert_eq!(
            (derived.regions, derived.queues),
            (expected.regions, expected.queues)
        );

        for (text, is_valid) in [
            (
                "regions = [{ id = 'japan', time_zone = 'Asia/Tokyo' }]",
                true,
            ),
            ("regions = [{ id = 'japan' }]", false),
            ("queues = [{ id = 'tickets' }]", false),
            ("thresholds = ['latam.start.max <= 1s']", true),
            ("thresholds = ['eu.start.max <= 1s']", false),
        ] {
            assert_eq!(plan_copy(text, &cluster).is_ok(), is_valid, "{text}");
        }
        assert!(plan_copy("", &api::Configuration::default()).is_err());
    }
}
