//! Appends administrative commands to the audit log.

use crate::command::version::{ConfigVersion, EditKind};
use crate::command::{Command, ConfigChange, StampedCommand};
use crate::ids::NodeId;
use crate::limits::{AUDIT_OBJECTS_MAX, TIME_MAX};
use crate::model::CloseTarget;
use crate::model::access::Digest;
use crate::model::audit::{AuditChain, AuditEntry};
use crate::state::State;

impl State {
    /// Appends an audit record for an executed command, if its kind is audited.
    pub(crate) fn append_audit_entry(&mut self, stamped: &StampedCommand) {
        let Some(what) = describe_command(&stamped.command, self.work.version.as_ref()) else {
            return;
        };
        let chain = &mut self.meta.audit;
        let mut record = AuditEntry {
            number: chain.records + 1,
            index: self.meta.index,
            at: self.meta.now,
            actor: stamped.actor.clone(),
            what,
            digest: Digest::default(),
        };
        record.digest = record.digest_after(&chain.digest);
        *chain = AuditChain {
            records: record.number,
            digest: record.digest,
        };
        self.work.record = Some(record);
    }
}

/// Describes a command for the audit log. Returns `None` for routine commands of agents, visitors
/// and nodes; chat timelines cover those.
fn describe_command(command: &Command, version: Option<&ConfigVersion>) -> Option<String> {
    Some(match command {
        Command::Configure(_) => describe_version(version?),
        Command::EmergencyClose {
            target: what,
            until: 0,
            ..
        } => format!("opened {what} again"),
        Command::EmergencyClose {
            target: what,
            until,
            why,
        } => {
            let until = match *until >= TIME_MAX {
                true => "until it is opened again".to_owned(),
                false => format!("until {until}"),
            };
            format!("closed {what} {until}: {why}")
        }
        Command::Supervise { chat, mode: None } => format!("left chat '{chat}'"),
        Command::Supervise {
            chat,
            mode: Some(how),
        } => format!("took part in chat '{chat}': {how:?}"),
        Command::MoveChat { chat, to, .. } => format!("moved chat '{chat}' to {to}"),
        Command::EraseChats { chats, .. } => {
            let ids: Vec<&str> = chats.iter().map(|chat| chat.as_str()).collect();
            format!("erased chat {}", ids.join(", "))
        }
        Command::PinLeader { region: None } => "unpinned leadership".to_owned(),
        Command::PinLeader {
            region: Some(region),
        } => format!("pinned leadership to region '{region}'"),
        Command::PutApiKey(key) => {
            let mut action = format!("made API key '{}' of role {}", key.id, key.role);
            if !key.subject.is_empty() {
                action += &format!(" for '{}'", key.subject);
            }
            if !key.queues.is_empty() {
                let queues: Vec<_> = key.queues.iter().map(|queue| queue.as_str()).collect();
                action += &format!(" in {}", queues.join(", "));
            }
            action
        }
        Command::RemoveApiKey { id } => format!("deleted API key '{id}'"),
        Command::SignTokens { replace: true, .. } => "ended all tokens of visitors".to_owned(),
        Command::DrainNodes { nodes, within_ms } => match within_ms {
            Some(_) => format!("drained {}", describe_nodes(nodes)),
            None => format!("ended the drain of {}", describe_nodes(nodes)),
        },
        Command::InviteNode { node, join_token } => match join_token.replaces {
            Some(old) => format!("invited node {node} in place of node {old}"),
            None => format!("invited node {node}"),
        },
        Command::DeleteJoinToken { node, why } => {
            format!("deleted the join token of node {node}: {why}")
        }
        Command::SetTime { to } => format!("set the cluster's time to {to}"),
        Command::Record { what } => what.clone(),
        _ => return None,
    })
}

fn describe_nodes(nodes: &[NodeId]) -> String {
    let numbers: Vec<_> = nodes.iter().map(NodeId::to_string).collect();
    format!("node {}", numbers.join(", "))
}

fn describe_version(version: &ConfigVersion) -> String {
    let one = |(how, undo): (EditKind, &ConfigChange)| {
        let how = match how {
            EditKind::Added => "added",
            EditKind::Replaced => "changed",
            EditKind::Removed => "removed",
        };
        match undo {
            ConfigChange::PutWorkspace(_) => format!("{how} the workspace"),
            ConfigChange::PutRegion(r) => format!("{how} {}", CloseTarget::Region(r.id.clone())),
            ConfigChange::RemoveRegion(id) => format!("{how} {}", CloseTarget::Region(id.clone())),
            ConfigChange::PutQueue(q) => format!("{how} {}", CloseTarget::Queue(q.id.clone())),
            ConfigChange::RemoveQueue(id) => format!("{how} {}", CloseTarget::Queue(id.clone())),
            ConfigChange::PutSchedule(s) | ConfigChange::ExtendSchedule(s) => {
                format!("{how} schedule '{}'", s.id)
            }
            ConfigChange::RemoveSchedule(id) => format!("{how} schedule '{id}'"),
            ConfigChange::PutAgent(a) => format!("{how} agent '{}'", a.id),
            ConfigChange::RemoveAgent(id) => format!("{how} agent '{id}'"),
            ConfigChange::LearnLanguage(l) => format!("{how} language '{}'", l.language),
            ConfigChange::IfVersion(version) => format!("{how} version {version}"),
        }
    };
    let changes = version.changes.iter().map(|c| one((c.kind, &c.undo)));
    let mut parts: Vec<String> = changes.take(AUDIT_OBJECTS_MAX).collect();
    let more = version.changes.len() - parts.len();
    if more > 0 {
        parts.push(format!("{more} more"));
    }
    format!("configuration {}: {}", version.number, parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Millis;
    use crate::model::Region;

    fn apply(state: &mut State, actor: &str, command: Command) -> Option<AuditEntry> {
        let stamped = StampedCommand {
            index: state.meta().index + 1,
            at: 5,
            request_id: String::new(),
            request_digest: [0; 32],
            actor: actor.into(),
            command,
        };
        let outcome = state.apply(&stamped);
        outcome.result.expect("the command succeeds");
        outcome.record
    }

    #[test]
    fn chain_detects_a_modified_record() {
        let mut state = State::default();
        let region = Region {
            id: "eu".into(),
            time_zone: "UTC".into(),
            schedule: "always".into(),
            neighbours: Vec::new(),
        };
        let always = crate::model::Schedule {
            id: "always".into(),
            spans: Vec::new(),
            horizon: Millis::MAX,
            zone_data: String::new(),
            source: Vec::new(),
            offer_cutoff_ms: 0,
            handover_ms: 0,
            requeue_on_timeout: false,
        };
        let world = vec![
            ConfigChange::PutSchedule(always),
            ConfigChange::PutRegion(region),
        ];
        let shut = |until, why: &str| Command::EmergencyClose {
            target: CloseTarget::Region("eu".into()),
            until,
            why: why.into(),
        };
        let done = [
            ("operator:ann", Command::Configure(world)),
            ("operator:ann", shut(TIME_MAX, "snow")),
            ("operator:bob", shut(0, "")),
        ];
        let records = done.map(|(who, command)| apply(&mut state, who, command).expect("a record"));
        let parts = records.each_ref().map(|r| r.what.as_str());
        assert_eq!(
            parts,
            [
                "configuration 1: added schedule 'always', added region 'eu'",
                "closed region 'eu' until it is opened again: snow",
                "opened region 'eu' again",
            ]
        );
        assert_eq!(apply(&mut state, "node:1", Command::Tick), None);

        let mut before = Digest::default();
        for record in &records {
            assert_eq!(record.digest_after(&before), record.digest);
            let forged = AuditEntry {
                actor: "operator:eve".into(),
                ..record.clone()
            };
            assert_ne!(forged.digest_after(&before), record.digest);
            before = record.digest;
        }
        let end = AuditChain {
            records: 3,
            digest: before,
        };
        assert_eq!(state.meta().audit, end);
    }
}
