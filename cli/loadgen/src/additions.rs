//! Decides what a run adds to a cluster's configuration. It changes nothing that it did not create.
//!
//! The run's queues, agents and schedules have ids of their own, so its visitors never reach real
//! agents, and its agents never take real chats. A mark in their names lets a later run tell them
//! from an operator's objects with the same ids.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use meridian_proto::livechat::v1 as api;
use meridian_traffic::generate::WORKSPACE_NAME;

use crate::clients::browser::{WIDGET, WIDGET_ORIGIN};
use crate::error::LoadError;

/// The start of the ids of a run's queues, agents, schedules and visitors.
const ID_PREFIX: &str = "load-";
/// Maximum length of an id in a cluster.
const ID_BYTES_MAX: usize = 64;
/// The end of the names of a run's queues, agents and schedules.
const NAME_MARK: &str = " (load test)";
/// The name that the desk, too, gives a workspace that has none.
const DEFAULT_WORKSPACE_NAME: &str = "Support";

/// Turns a generated or copied id into the run's own. An empty reference stays empty.
pub(crate) fn prefix_id(id: &mut String) {
    if !id.is_empty() {
        id.insert_str(0, ID_PREFIX);
    }

    // A hash keeps ids apart that differ only in the part that no longer fits.
    if id.len() > ID_BYTES_MAX {
        let mut hasher = DefaultHasher::new();
        id.hash(&mut hasher);
        let hash = format!("-{:08x}", hasher.finish() as u32);
        id.replace_range(ID_BYTES_MAX - hash.len().., &hash);
    }
}

/// Gives a generated or copied organisation the run's own ids and names.
pub(crate) fn mark_organisation(organisation: &mut api::Configuration) {
    // A region keeps its id, which ties it to its nodes.
    for region in &mut organisation.regions {
        prefix_id(&mut region.schedule);
    }
    for schedule in &mut organisation.schedules {
        schedule.name = format!("{}{NAME_MARK}", schedule.id);
        prefix_id(&mut schedule.id);
    }
    for queue in &mut organisation.queues {
        queue.name = format!("{}{NAME_MARK}", queue.id);
        prefix_id(&mut queue.id);
        prefix_id(&mut queue.schedule);
        for rule in &mut queue.overflow {
            prefix_id(&mut rule.queue);
        }
    }
    for agent in &mut organisation.agents {
        agent.name.push_str(NAME_MARK);
        prefix_id(&mut agent.id);
        prefix_id(&mut agent.schedule);
        prefix_id(&mut agent.team);
        agent.queues.iter_mut().for_each(prefix_id);
        for served in &mut agent.served {
            prefix_id(&mut served.queue);
        }
    }
}

/// Builds the widget for a run with browsers.
pub(crate) fn build_widget(queues: &[api::Queue]) -> api::Widget {
    api::Widget {
        id: WIDGET.to_owned(),
        origins: vec![WIDGET_ORIGIN.to_owned()],
        queues: queues.iter().map(|queue| queue.id.clone()).collect(),
        ..Default::default()
    }
}

/// Returns the run's queues among `queues` in a form that no supervisor may see.
///
/// A removed queue's past stays in the reports of its last supervisors. A run therefore removes its
/// queues in this form, and the next run must bring them back in it.
pub(crate) fn hide_queues(queues: &[api::Queue]) -> api::Configuration {
    let own = queues.iter().filter(|q| is_marked(&q.id, &q.name));
    let hidden = own.map(|queue| api::Queue {
        id: queue.id.clone(),
        name: queue.name.clone(),
        retention_days: queue.retention_days,
        supervisors: vec![format!("{ID_PREFIX}nobody")],
        ..Default::default()
    });
    api::Configuration {
        queues: hidden.collect(),
        ..Default::default()
    }
}

/// Returns true if a cluster has no real queues or agents.
pub(crate) fn is_test_cluster(known: &api::Configuration) -> bool {
    let queues = known.queues.iter().map(|queue| &queue.name);
    let mut names = queues.chain(known.agents.iter().map(|agent| &agent.name));

    known.workspace.iter().any(|w| w.name == WORKSPACE_NAME)
        || names.all(|name| name.ends_with(NAME_MARK))
}

/// Returns true if an object's id and name show that a run has created it.
pub(crate) fn is_marked(id: &str, name: &str) -> bool {
    id.starts_with(ID_PREFIX) && name.ends_with(NAME_MARK)
}

fn is_own_widget(widget: &api::Widget) -> bool {
    widget.id == WIDGET && widget.origins == [WIDGET_ORIGIN]
}

/// The ids of the objects that runs have added to a configuration.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Additions {
    pub agents: Vec<String>,
    pub queues: Vec<String>,
    pub regions: Vec<String>,
    pub schedules: Vec<String>,
    /// The workspace without the runs' widget, if it has that.
    pub workspace: Option<api::Workspace>,
}

/// Finds the objects to remove. A region stays, with its hours, once real people have joined it.
pub(crate) fn find_additions(known: &api::Configuration) -> Additions {
    let (agents, people): (Vec<_>, Vec<_>) =
        known.agents.iter().partition(|a| is_marked(&a.id, &a.name));
    let queues = known.queues.iter().filter(|q| is_marked(&q.id, &q.name));
    let schedules = known.schedules.iter().filter(|s| is_marked(&s.id, &s.name));
    let mut schedules = Vec::from_iter(schedules.map(|schedule| schedule.id.clone()));

    let homes = people.iter().map(|agent| &agent.region);
    let homes: BTreeSet<_> = homes.chain(known.teams.iter().map(|t| &t.region)).collect();
    let (regions, kept): (Vec<_>, Vec<_>) = known
        .regions
        .iter()
        .partition(|region| schedules.contains(&region.schedule) && !homes.contains(&region.id));
    schedules.retain(|id| kept.iter().all(|region| region.schedule != *id));

    let mut workspace = known.workspace.clone();
    workspace.take_if(|workspace| !workspace.widgets.iter().any(is_own_widget));
    if let Some(workspace) = &mut workspace {
        workspace.widgets.retain(|widget| !is_own_widget(widget));
    }

    Additions {
        agents: agents.iter().map(|agent| agent.id.clone()).collect(),
        queues: queues.map(|queue| queue.id.clone()).collect(),
        regions: regions.iter().map(|region| region.id.clone()).collect(),
        schedules,
        workspace,
    }
}

/// Rejects a cluster that would pass the run's events or texts to another system.
pub(crate) fn check_integrations(known: &api::Configuration) -> Result<(), LoadError> {
    let Some(workspace) = &known.workspace else {
        return Ok(());
    };
    let covers_run = |queues: &[String]| {
        let mut own = known.queues.iter().filter(|q| is_marked(&q.id, &q.name));
        queues.is_empty() || own.any(|queue| queues.contains(&queue.id))
    };

    let hooks = workspace.hooks.iter().filter(|h| covers_run(&h.queues));
    let mut receivers = Vec::from_iter(hooks.map(|hook| format!("the hook '{}'", hook.id)));
    let translators = workspace
        .translators
        .iter()
        .filter(|t| covers_run(&t.queues));
    receivers.extend(translators.map(|t| format!("the translator '{}'", t.id)));
    if !workspace.embeddings_url.is_empty() && covers_run(&workspace.embeddings_queues) {
        receivers.push("the embeddings service".to_owned());
    }

    if receivers.is_empty() {
        return Ok(());
    }
    Err(LoadError::Integrations(receivers))
}

/// Rejects `wanted` if it would replace an object that no run has created.
pub(crate) fn check_ids(
    known: &api::Configuration,
    wanted: &api::Configuration,
) -> Result<(), LoadError> {
    let foreign = list_objects(known).filter(|(_, is_marked)| !is_marked);
    let taken: BTreeSet<_> = foreign.map(|(key, _)| key).collect();

    match list_objects(wanted).find(|(key, _)| taken.contains(key)) {
        Some(((kind, id), _)) => Err(LoadError::IdTaken {
            kind,
            id: id.clone(),
        }),
        None => Ok(()),
    }
}

/// Lists the kind and id of each object that a run could replace, and whether it has a run's mark.
fn list_objects(all: &api::Configuration) -> impl Iterator<Item = ((&'static str, &String), bool)> {
    let schedules = all.schedules.iter().map(|s| (("schedule", &s.id), &s.name));
    let queues = all.queues.iter().map(|q| (("queue", &q.id), &q.name));
    let agents = all.agents.iter().map(|a| (("agent", &a.id), &a.name));
    let widgets = all.workspace.iter().flat_map(|w| &w.widgets);

    let named = schedules.chain(queues).chain(agents);
    named
        .map(|(key, name)| (key, name.ends_with(NAME_MARK)))
        .chain(widgets.map(|w| (("widget", &w.id), w.origins == [WIDGET_ORIGIN])))
}

/// Returns the objects to put, so that `wanted` is added and the rest of `known` stays as it is.
pub(crate) fn fit_additions(
    known: &api::Configuration,
    wanted: &api::Configuration,
) -> Result<api::Configuration, LoadError> {
    check_ids(known, wanted)?;

    let mut put = wanted.clone();
    put.workspace = put.workspace.and_then(|own| fit_workspace(known, own));

    // Even a further region would be a change: it attracts real visitors, and the leadership.
    if let Some(first) = known.regions.first() {
        put.regions.clear();
        for agent in &mut put.agents {
            if !known.regions.iter().any(|region| region.id == agent.region) {
                agent.region.clone_from(&first.id);
            }
        }
    }
    Ok(put)
}

/// Returns the workspace to put, if any. A configured cluster gets only the run's widget.
fn fit_workspace(known: &api::Configuration, mut own: api::Workspace) -> Option<api::Workspace> {
    if known.workspace.is_none() && is_test_cluster(known) {
        return Some(own);
    }

    let widget = own.widgets.pop()?;
    let mut workspace = known.workspace.clone().unwrap_or_else(|| api::Workspace {
        name: DEFAULT_WORKSPACE_NAME.to_owned(),
        ..Default::default()
    });
    match workspace.widgets.iter_mut().find(|w| w.id == widget.id) {
        Some(earlier) => earlier.queues = widget.queues,
        None => workspace.widgets.push(widget),
    }
    Some(workspace)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::LoadPlan;
    use crate::scenario::Scenario;

    fn build_wanted() -> api::Configuration {
        let scenario = Scenario::parse("name = 'a'\n[arrivals]\nchats = 1").unwrap();
        let mut wanted = LoadPlan::new(scenario).unwrap().organisation;
        wanted.workspace.as_mut().unwrap().widgets = vec![build_widget(&wanted.queues)];
        wanted
    }

    #[test]
    fn an_empty_cluster_gets_everything() {
        let wanted = build_wanted();
        let put = fit_additions(&api::Configuration::default(), &wanted);
        assert_eq!(put.unwrap(), wanted);
    }

    #[test]
    fn replaces_only_the_objects_of_an_earlier_run() {
        let wanted = build_wanted();
        let again = fit_additions(&wanted, &wanted).unwrap();
        assert_eq!(again.workspace, wanted.workspace);

        let unmarks: [fn(&mut api::Configuration); 4] = [
            |known| known.schedules[0].name.clear(),
            |known| known.queues[0].name.clear(),
            |known| known.agents[0].name.clear(),
            |known| known.workspace.as_mut().unwrap().widgets[0].origins.clear(),
        ];
        for unmark in unmarks {
            let mut known = wanted.clone();
            unmark(&mut known);
            let put = fit_additions(&known, &wanted);
            assert!(matches!(put, Err(LoadError::IdTaken { .. })));
        }
    }

    #[test]
    fn finds_its_own_objects_and_spares_a_region_with_real_people() {
        let mut known = build_wanted();
        let own = find_additions(&known);
        assert_eq!(own.agents.len(), known.agents.len());
        assert_eq!(own.schedules.len(), known.schedules.len());
        assert_eq!((own.queues.len(), own.regions.len()), (3, 3));
        assert_eq!(own.workspace.unwrap().widgets, []);

        known.queues[0].name = "Load balancers".to_owned();
        known.agents[0].id = "ana".to_owned();
        known.agents[0].region = "eu".to_owned();
        let own = find_additions(&known);
        assert!(!own.queues.contains(&known.queues[0].id));
        assert!(!own.agents.contains(&"ana".to_owned()));
        assert_eq!(own.regions, ["ap", "us"]);
        assert!(!own.schedules.contains(&"load-region-eu".to_owned()));
    }

    #[test]
    fn rejects_integrations_that_cover_its_queues() {
        let additions: [fn(&mut api::Workspace, Vec<String>); 3] = [
            |workspace, queues| {
                workspace.hooks.push(api::Hook {
                    queues,
                    ..Default::default()
                })
            },
            |workspace, queues| {
                workspace.translators.push(api::Translator {
                    queues,
                    ..Default::default()
                })
            },
            |workspace, queues| {
                workspace.embeddings_url = "https://models.example".to_owned();
                workspace.embeddings_queues = queues;
            },
        ];
        for add in additions {
            for (queue, is_allowed) in [
                (None, false),
                (Some("load-billing"), false),
                (Some("billing"), true),
            ] {
                let mut known = build_wanted();
                let queues = Vec::from_iter(queue.map(str::to_owned));
                add(known.workspace.as_mut().unwrap(), queues);
                assert_eq!(check_integrations(&known).is_ok(), is_allowed, "{queue:?}");
            }
        }
    }

    #[test]
    fn a_real_cluster_without_a_workspace_does_not_become_a_test_cluster() {
        let mut known = api::Configuration::default();
        known.queues.push(api::Queue {
            id: "billing".to_owned(),
            ..Default::default()
        });

        known.workspace = fit_additions(&known, &build_wanted()).unwrap().workspace;
        assert!(!is_test_cluster(&known));
    }
}
