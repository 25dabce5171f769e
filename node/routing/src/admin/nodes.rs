//! Drains and invites nodes.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{Millis, NodeId};
use crate::limits::{NODES_MAX, TIME_MAX};
use crate::model::effect::{Answer, Reject};
use crate::model::nodes::{JoinToken, NodeDrain};
use crate::model::validate::{check_not_expired, unknown_object};
use crate::state::State;

fn check_node_limit<T>(
    field: &str,
    existing: &BTreeMap<NodeId, T>,
    more: &[NodeId],
) -> Result<(), Reject> {
    let all: BTreeSet<_> = existing.keys().chain(more).collect();
    if all.len() <= NODES_MAX {
        return Ok(());
    }
    Err(Reject::Full {
        field: field.to_owned(),
        limit: NODES_MAX as u64,
        retry_ms: 0,
    })
}

impl State {
    /// Drains nodes within `within_ms`. `None` ends their drain.
    pub(crate) fn drain_nodes(
        &mut self,
        nodes: &[NodeId],
        within_ms: Option<u32>,
        by: &str,
    ) -> Result<Answer, Reject> {
        let (at, drains) = (self.meta.now, &mut self.meta.drains);
        let Some(within) = within_ms else {
            drains.retain(|node, _| !nodes.contains(node));
            return Ok(Answer::Done);
        };
        check_node_limit("nodes", drains, nodes)?;
        let drain = NodeDrain {
            until: at + Millis::from(within),
            by: by.to_owned(),
            at,
        };
        drains.extend(nodes.iter().map(|node| (*node, drain.clone())));
        Ok(Answer::Done)
    }

    /// Invites a node, replacing any previous join token.
    pub(crate) fn invite_node(
        &mut self,
        node: NodeId,
        join_token: &JoinToken,
        by: &str,
    ) -> Result<Answer, Reject> {
        let now = self.meta.now;
        check_not_expired(join_token.until, now)?;
        check_node_limit("join_tokens", &self.meta.invited, &[node])?;
        let join_token = JoinToken {
            until: join_token.until.min(TIME_MAX),
            by: by.to_owned(),
            at: now,
            ..join_token.clone()
        };
        self.meta.invited.insert(node, join_token);
        Ok(Answer::Done)
    }

    /// Deletes a join token, because the node is now a voter or is no longer expected.
    pub(crate) fn delete_join_token(&mut self, node: NodeId) -> Result<Answer, Reject> {
        match self.meta.invited.remove(&node) {
            Some(_) => Ok(Answer::Done),
            None => Err(unknown_object("node_id", "join token", &node.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, StampedCommand};
    use crate::limits::HOUR_MS;

    fn apply(state: &mut State, command: Command) -> Result<Option<String>, String> {
        let stamped = StampedCommand {
            index: state.meta().index + 1,
            at: 1_000,
            request_id: String::new(),
            request_digest: [0; 32],
            actor: "operator:ann".into(),
            command,
        };
        let outcome = state.apply(&stamped);
        let audit_text = outcome.record.map(|record| record.what);
        outcome
            .result
            .map(|_| audit_text)
            .map_err(|e| e.to_string())
    }

    fn drain(nodes: &[NodeId], within_ms: Option<u32>) -> Command {
        let nodes = nodes.to_vec();
        Command::DrainNodes { nodes, within_ms }
    }

    #[test]
    fn a_drain_stays_until_it_is_undone() {
        let mut state = State::default();
        let audit_text = apply(&mut state, drain(&[2, 3], Some(5_000)));
        assert_eq!(audit_text, Ok(Some("drained node 2, 3".into())));
        let kept = NodeDrain {
            until: 6_000,
            by: "operator:ann".into(),
            at: 1_000,
        };
        let all = BTreeMap::from([(2, kept.clone()), (3, kept.clone())]);
        assert_eq!(state.meta().drains, all);
        let audit_text = apply(&mut state, drain(&[3, 9], None));
        assert_eq!(audit_text, Ok(Some("ended the drain of node 3, 9".into())));
        assert_eq!(state.meta().drains, BTreeMap::from([(2, kept)]));
    }

    #[test]
    fn invalid_drain_changes_nothing() {
        let mut state = State::default();
        let many: Vec<NodeId> = (1..=NODES_MAX as u64 + 1).collect();
        for (wrong, why) in [
            (drain(&[], Some(5_000)), "nodes: "),
            (drain(&[0], Some(5_000)), "node_id: 0 is out of bounds"),
            (drain(&[1], Some(HOUR_MS + 1)), "within_ms: "),
            (drain(&many, None), "nodes: "),
        ] {
            let refused = apply(&mut state, wrong).expect_err(why);
            assert!(refused.contains(why), "{refused}");
        }
        apply(&mut state, drain(&[100], Some(5_000))).expect("one");
        let most: Vec<NodeId> = (1..=NODES_MAX as u64).collect();
        let refused = apply(&mut state, drain(&most, Some(5_000))).expect_err("one too many");
        assert!(refused.contains("limit of"), "{refused}");
        assert_eq!(state.meta().drains.len(), 1);
    }

    #[test]
    fn a_join_token_is_replaced_by_the_next_and_ends_once() {
        let mut state = State::default();
        let invite = |secret, until, replaces| Command::InviteNode {
            node: 4,
            join_token: JoinToken {
                secret: [secret; 32],
                until,
                replaces,
                by: String::new(),
                at: 0,
            },
        };
        let late = apply(&mut state, invite(1, 1_000, None)).expect_err("too late");
        assert!(late.contains("is in the past"), "{late}");
        apply(&mut state, invite(1, 5_000, None)).expect("invited");
        let audit_text = apply(&mut state, invite(2, 5_000, Some(3)));
        assert_eq!(
            audit_text,
            Ok(Some("invited node 4 in place of node 3".into()))
        );
        let kept = &state.meta().invited[&4];
        assert_eq!((kept.secret, kept.at), ([2; 32], 1_000));
        assert_eq!(kept.by, "operator:ann");

        let end = || Command::DeleteJoinToken {
            node: 4,
            why: "it votes".into(),
        };
        let audit_text = apply(&mut state, end());
        let words = "deleted the join token of node 4: it votes";
        assert_eq!(audit_text, Ok(Some(words.into())));
        assert!(apply(&mut state, end()).is_err());
    }
}
