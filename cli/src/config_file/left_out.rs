//! Completes the objects of a file with the fields that they leave out, from the configuration in force.

use std::collections::BTreeSet;

use meridian_proto::livechat::v1::Configuration;

use super::World;
use super::tree::{self, At, Node, Value};
use crate::error::CliError;

/// Fields that plan a schedule's hours by the week. `spans` replaces them, and each of them replaces `spans`.
const PLANNED: [&str; 5] = ["week", "holidays", "exceptions", "breaks", "closures"];

/// Adds the fields that an object of the file leaves out and the same object in force has. Lists are one value: a list
/// in the file replaces the whole list. An empty value, such as `[]` or `~`, counts as given.
///
/// # Errors
/// The configuration cannot be written as a file.
pub(super) fn complete(file: &mut Node, in_force: &Configuration) -> Result<(), CliError> {
    let Value::Map(sections) = &mut file.value else {
        return Ok(());
    };
    let shown = crate::output::encode_yaml(&World::from(named(sections, in_force)))?;
    let shown = tree::parse(&shown).map_err(|error| CliError::Failed(error.message))?;
    let Value::Map(shown) = shown.value else {
        return Ok(());
    };
    for (name, in_force) in shown {
        let given = sections.iter_mut().find(|(section, _)| *section == name);
        match (given.map(|(_, node)| node), in_force.value) {
            (Some(object), Value::Map(fields)) => add_missing(object, fields),
            (Some(list), Value::List(objects)) => complete_each(list, objects),
            _ => {}
        }
    }
    Ok(())
}

/// The part of the configuration that the file has objects of.
fn named(sections: &[(String, Node)], in_force: &Configuration) -> Configuration {
    let ids = |kind: &str| -> BTreeSet<&str> {
        let section = sections.iter().find(|(name, _)| name == kind);
        match section.map(|(_, node)| &node.value) {
            Some(Value::List(objects)) => objects.iter().filter_map(tree::id_of).collect(),
            _ => BTreeSet::new(),
        }
    };
    fn pick<T: Clone>(all: &[T], ids: &BTreeSet<&str>, id: fn(&T) -> &str) -> Vec<T> {
        let picked = all.iter().filter(|object| ids.contains(id(object)));
        picked.cloned().collect()
    }
    Configuration {
        workspace: in_force.workspace.clone(),
        regions: pick(&in_force.regions, &ids("regions"), |o| &o.id),
        schedules: pick(&in_force.schedules, &ids("schedules"), |o| &o.id),
        queues: pick(&in_force.queues, &ids("queues"), |o| &o.id),
        agents: pick(&in_force.agents, &ids("agents"), |o| &o.id),
    }
}

fn complete_each(list: &mut Node, in_force: Vec<Node>) {
    let Value::List(objects) = &mut list.value else {
        return;
    };
    // Both are found by id: a file has its own order.
    let mut in_force: std::collections::BTreeMap<String, Node> = in_force
        .into_iter()
        .filter_map(|object| Some((tree::id_of(&object)?.to_owned(), object)))
        .collect();
    for object in objects {
        let known = tree::id_of(object).and_then(|id| in_force.remove(id));
        if let Some(Value::Map(fields)) = known.map(|known| known.value) {
            add_missing(object, fields);
        }
    }
}

fn add_missing(object: &mut Node, in_force: Vec<(String, Node)>) {
    let at = object.at;
    let Value::Map(given) = &mut object.value else {
        return;
    };
    let sets = |name: &str| {
        let node = given.iter().find(|(field, _)| field == name);
        node.is_some_and(|(_, node)| matches!(&node.value, Value::List(list) if !list.is_empty()))
    };
    let (spans, planned) = (sets("spans"), PLANNED.into_iter().any(sets));
    for (name, mut node) in in_force {
        let replaced = match name.as_str() {
            "spans" => planned,
            name => spans && PLANNED.contains(&name),
        };
        if !replaced && given.iter().all(|(field, _)| *field != name) {
            stand_at(&mut node, at);
            given.push((name, node));
        }
    }
}

/// Gives a node of the cluster a place in the file, for messages that name a line.
fn stand_at(node: &mut Node, at: At) {
    node.at = at;
    match &mut node.value {
        Value::List(list) => list.iter_mut().for_each(|node| stand_at(node, at)),
        Value::Map(fields) => fields.iter_mut().for_each(|(_, node)| stand_at(node, at)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::*;

    /// Sets every field there is at least once.
    const POLICY: &str = include_str!("../../../deploy/examples/policy.yaml");

    fn in_force() -> Configuration {
        File::read("policy.yaml", POLICY).unwrap().configuration
    }

    fn changed(text: &str) -> Configuration {
        let file = File::read_changes("changes.yaml", text, &in_force());
        file.unwrap_or_else(|e| panic!("{e:?}\n{text}"))
            .configuration
    }

    #[test]
    fn objects_keep_every_field_that_the_file_leaves_out() {
        let Value::Map(sections) = tree::parse(POLICY).unwrap().value else {
            panic!("a file of sections");
        };
        let mut bare = String::new();
        for (name, section) in sections {
            bare += &match section.value {
                Value::List(objects) => {
                    let ids = objects.iter().filter_map(tree::id_of);
                    let ids: Vec<_> = ids.map(|id| format!("{{id: {id}}}")).collect();
                    format!("{name}: [{}]\n", ids.join(", "))
                }
                _ => format!("{name}: {{}}\n"),
            };
        }
        assert_eq!(changed(&bare), in_force(), "{bare}");
    }

    #[test]
    fn an_empty_value_clears_a_field_and_a_list_replaces_the_list() {
        let workspace = "workspace: {fallbacks: [], break_after: 0s, order: ~}";
        let mut expected = in_force().workspace.unwrap();
        assert!(!expected.fallbacks.is_empty() && expected.break_after_ms > 0);
        (expected.fallbacks, expected.break_after_ms, expected.order) = (vec![], 0, 0);
        // Left out, the order is that of arrival.
        let mut found = changed(workspace).workspace.unwrap();
        found.order = 0;
        assert_eq!(found, expected);

        let queues = changed("queues: [{id: sales, decline_reasons: [lunch], auto_accept: false}]");
        assert_eq!(queues.queues[0].decline_reasons, ["lunch"]);
        assert_eq!(queues.queues[0].steps, in_force().queues[0].steps);
    }

    #[test]
    fn spans_and_a_week_replace_each_other() {
        let spans = "[{from: 2027-01-01T08:00:00Z, to: 2027-01-01T12:00:00Z}]";
        let day = &changed(&format!("schedules: [{{id: day, spans: {spans}}}]")).schedules[0];
        assert_eq!((day.spans.len(), day.week.len()), (1, 0));
        assert_eq!(day.last_offer_ms, in_force().schedules[0].last_offer_ms);
        let week = "[{days: [mon], from: '08:00', to: '09:00'}]";
        let rota = format!("schedules: [{{id: rota, zone: Etc/UTC, week: {week}}}]");
        let rota = &changed(&rota).schedules[0];
        assert_eq!((rota.spans.len(), rota.week.len()), (0, 1));
    }

    #[test]
    fn a_new_object_still_needs_its_fields() {
        let refused = File::read_changes("new.yaml", "agents: [{id: new}]", &in_force());
        let Err(CliError::Invalid { violations, .. }) = refused else {
            panic!("{refused:?}");
        };
        assert!(violations.iter().any(|v| v.field == "agents[0].name"));
    }
}
