//! Regenerates the seeds of the binary targets from the sample configurations. Text seeds are
//! written by hand.
//!
//! Run it with `cargo run -p meridian-fuzz --example seeds`.

use std::path::Path;

use meridian_cli::config_file::ConfigFile;
use meridian_core::command::{Command, NewChat, StampedCommand};
use meridian_core::model::WantedLanguage;
use meridian_core::state::State;
use meridian_engine::convert::{api, command, entity};
use meridian_proto::{log::v1 as log, peer::v1 as peer};
use meridian_time::{Millis, UtcTime};
use prost::Message as _;

const NOW: UtcTime = UtcTime::from_millis(1_784_000_000_000);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let write = |target: &str, name: &str, bytes: &[u8]| {
        std::fs::write(here.join("corpus").join(target).join(name), bytes)
    };
    let mut state = State::default();
    let mut entries = Vec::new();
    for name in ["world", "policy"] {
        let text = std::fs::read_to_string(here.join("corpus/config").join(name))?;
        let mut configuration = ConfigFile::parse(name, &text)?.configuration;
        write("api", name, &configuration.encode_to_vec())?;
        // Resolved for a year they would be large.
        for schedule in &mut configuration.schedules {
            (schedule.week, schedule.breaks) = Default::default();
        }
        let changes = api::changes_from_api(&configuration, NOW).map_err(|e| e.to_string())?;
        entries.push(Command::Configure(changes));
    }
    entries.push(Command::OpenSession {
        agent: "ana".into(),
        node: 1,
        resume: None,
        grace_ms: Millis::from_secs(5),
        available: false,
        pulls_mail: false,
        scope: None,
    });
    for queue in ["sales", "support"] {
        entries.push(Command::StartChat(NewChat {
            chat: queue.into(),
            queue: queue.into(),
            languages: vec![WantedLanguage {
                language: "pt-BR".into(),
                weight: 1_000,
            }],
            topic: "an invoice".to_owned(),
            ..NewChat::default()
        }));
    }
    entries.push(Command::LeaveChat {
        chat: "sales".into(),
    });
    for (index, given) in (1..).zip(entries) {
        let bytes = command::encode(NOW, &"r".to_owned().into(), &"v1".into(), "", &given);
        write("command", given.name(), &bytes)?;
        let id = Some(log::LogId { term: 1, index });
        let entry = log::Entry {
            log_id: id,
            payload: Some(log::entry::Payload::Command(bytes.into())),
            rules: 0,
        };
        let vote = log::Vote {
            term: 1,
            node_id: 2,
            committed: true,
        };
        let append = peer::AppendRequest {
            route: None,
            vote: Some(vote),
            prev: id,
            entries: vec![entry],
            commit: id,
        };
        let message = [vec![0], append.encode_to_vec()].concat();
        if message.len() < 1_024 {
            write("raft", given.name(), &message)?;
        }
        let stamped = StampedCommand {
            index,
            at: NOW,
            request_id: Some("r".into()),
            request_digest: [0; 32],
            access: Default::default(),
            actor: "v1".into(),
            command: given,
        };
        let outcome = state.apply(&stamped);
        let reply = command::encode_reply(&outcome.result);
        write("command", &format!("reply-{index}"), &reply)?;
    }
    for (n, key) in state.keys().iter().enumerate() {
        if let Some(part) = state.entity(key) {
            write("state", &format!("part-{n:02}"), &entity::encode(&part))?;
        }
    }
    Ok(())
}
