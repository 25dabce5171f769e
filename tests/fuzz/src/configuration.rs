//! What an organisation is made of: the file that people write, and the message that nodes take.

use meridian_cli::error::CliError;
use meridian_cli::output::encode_yaml;
use meridian_cli::config_file::{File, World, calendar};
use meridian_node::convert::api as convert;
use meridian_node::services::plan::ApplyPlan;
use meridian_proto::livechat::v1 as proto;
use meridian_routing::command::{Command, ConfigChange, StampedCommand};
use meridian_routing::effect::Reject;
use meridian_routing::invariants;
use meridian_routing::state::State;
use prost::Message as _;

use crate::names;

/// A moment in 2026.
const NOW: i64 = 1_784_000_000_000;

/// The file that `meridian apply` reads. What is read is shown, by `meridian config show`, as a file that
/// means the same.
pub fn config(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    let file = match File::read("world.yaml", text) {
        Ok(file) => file,
        Err(CliError::Invalid { violations, .. }) => {
            assert!(!violations.is_empty(), "refused, and nothing is wrong");
            for violation in &violations {
                assert!(
                    violation.line.is_some() || !violation.field.is_empty(),
                    "no place is named: {violation}"
                );
                assert!(!violation.description.is_empty(), "{violation}");
            }
            return;
        }
        Err(other) => panic!("{other:?}"),
    };
    let _ = file.refuse_dangling(None);
    let shown = encode_yaml(&World::from(file.configuration.clone())).expect("it can be written");
    // What goes without saying is not shown: nodes make the same of both.
    let made = |file: &File| convert::changes_from_api(&file.configuration, NOW);
    match File::read("shown.yaml", &shown) {
        Ok(again) => assert_eq!(made(&again), made(&file), "shown as\n{shown}"),
        Err(error) => panic!("what is shown is not read: {error:?}\n{shown}"),
    }
    for schedule in &file.configuration.schedules {
        calendar::read(schedule).expect("what is written well is read");
    }
    taken(&file.configuration);
}

/// The message that nodes take, from any caller.
pub fn api(data: &[u8]) {
    if let Ok(configuration) = proto::Configuration::decode(data) {
        taken(&configuration);
    }
}

/// A node refuses it and names the field, or takes it; what it then shows can be put again and changes nothing.
fn taken(configuration: &proto::Configuration) {
    let changes = match convert::changes_from_api(configuration, NOW) {
        Ok(changes) => changes,
        Err(Reject::Invalid { field, problem, .. }) => return names(&field, &problem),
        Err(other) => panic!("{other}"),
    };
    let command = Command::Configure(changes);
    if let Err(reject) = command.validate() {
        return refused(&reject);
    }
    let mut state = State::default();
    let outcome = state.apply(&StampedCommand {
        index: 1,
        at: NOW,
        request_id: String::new(),
        request_digest: [0; 32],
        actor: "operator".to_owned(),
        command,
    });
    invariants::check(&state).unwrap_or_else(|broken| panic!("invariant {broken}"));
    if let Err(reject) = outcome.result {
        return refused(&reject);
    }
    planned(&state, configuration);
    let shown = convert::configuration_to_api(&state);
    let again = convert::changes_from_api(&shown, NOW).expect("what is shown can be put");
    for change in again {
        match change {
            ConfigChange::PutWorkspace(w) => assert_eq!(&w, state.workspace()),
            ConfigChange::PutRegion(r) => assert_eq!(Some(&r), state.regions().get(&r.id)),
            ConfigChange::PutQueue(q) => assert_eq!(Some(&q), state.queues().get(&q.id)),
            ConfigChange::PutAgent(a) => {
                assert_eq!(Some(&a), state.agents().get(&a.id).map(|s| &s.config));
            }
            ConfigChange::PutSchedule(s) => {
                assert_eq!(Some(&s), state.schedules().get(&s.id));
            }
            other => panic!("{other:?}"),
        }
    }
}

/// What an Apply would do is told before it is done: all of it to an empty state, and nothing to one that has it.
fn planned(state: &State, configuration: &proto::Configuration) {
    let ask = proto::ApplyRequest {
        put: Some(configuration.clone()),
        ..Default::default()
    };
    let first = ApplyPlan::from_request(&State::default(), &ask, NOW).expect("it was carried out");
    assert_eq!(first.has_changes, !first.diff.is_empty());
    let again = ApplyPlan::from_request(state, &ask, NOW).expect("it can be put again");
    assert!(!again.has_changes && again.diff.is_empty(), "{:?}", again.diff);
    let nothing = proto::ApplyRequest {
        put: Some(proto::Configuration::default()),
        prune: true,
        ..Default::default()
    };
    if let Ok(all) = ApplyPlan::from_request(state, &nothing, NOW) {
        assert_eq!(all.has_changes, !all.diff.is_empty());
    }
}

fn refused(reject: &Reject) {
    if let Reject::Invalid { field, .. } | Reject::Unknown { field, .. } = reject {
        names(field, reject);
    }
}
