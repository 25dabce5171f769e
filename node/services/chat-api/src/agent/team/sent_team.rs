//! Compares a team's part of the state with the part that its backend has received.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_core::ids::{AgentId, Epoch};
use meridian_core::model::scope::SessionScope;
use meridian_core::model::team_session::TeamSession;
use meridian_core::model::{Phase, Presence};
use meridian_core::state::{self, State};
use meridian_engine::convert::view;
use meridian_engine::sessions::{SessionGuard, Sessions};
use meridian_proto::livechat::v1::{AgentState, Chat, MemberWork, Offer, TeamUpdate};
use meridian_proto::time::to_timestamp;
use meridian_time::Millis;
use prost::Message as _;

use crate::agent::sent_state::{is_current, read_basis};

/// An update continues in another message beyond this size. Readers of event streams buffer a whole
/// message, and many allow much less than gRPC's 4 MiB.
const UPDATE_BYTES: usize = 16 << 10;
/// Maximum changed or removed chats in one entry, for a backend that merges entries.
const ENTRY_CHATS_MAX: usize = 16;

/// The members last sent to a backend, and the registrations of their sessions.
#[derive(Default)]
pub(super) struct SentTeam {
    /// The states have no log index, because a new index alone is not a change.
    members: BTreeMap<AgentId, MemberWork>,
    /// The basis of the last update's views; `None` = nothing was sent yet.
    basis: Option<(u64, Millis)>,
    registered: BTreeMap<(AgentId, Epoch), SessionGuard>,
    /// True if the backend merges entries that have only a part of a member's chats.
    accepts_partial: bool,
}

impl SentTeam {
    pub(super) fn new(accepts_partial: bool) -> Self {
        Self {
            accepts_partial,
            ..Self::default()
        }
    }

    /// Tells the node that the members' sessions have a stream, or it would mark them as lost.
    pub(super) fn register_sessions(&mut self, sessions: &Arc<Sessions>, team: &TeamSession) {
        self.registered
            .retain(|(id, epoch), _| team.members.get(id) == Some(epoch));

        for (id, &epoch) in &team.members {
            let entry = self.registered.entry((id.clone(), epoch));
            entry.or_insert_with(|| sessions.register(id.clone(), epoch));
        }
    }

    /// Returns the messages that bring the backend up to date, and records them as sent.
    pub(super) fn build_updates(
        &mut self,
        state: &State,
        session: &TeamSession,
    ) -> Vec<TeamUpdate> {
        let former_basis = self.basis.replace(read_basis(state));
        let mut former = std::mem::take(&mut self.members);
        let mut changed = Vec::new();
        let scope = state.find_team_scope(session);

        for agent in state.team_members(&session.team) {
            let work = match former.remove(&agent.config.id) {
                Some(sent) if former_basis == self.basis && is_unchanged(&sent, state, agent) => {
                    sent
                }
                sent => {
                    let work = describe_work(state, session, scope.as_ref(), agent);
                    match sent.as_ref() {
                        Some(sent) if *sent == work => {}
                        sent if self.accepts_partial => changed.extend(list_changes(sent, &work)),
                        _ => changed.push(work.clone()),
                    }
                    work
                }
            };
            self.members.insert(agent.config.id.clone(), work);
        }
        changed.extend(former.keys().map(describe_removal));

        if changed.is_empty() && former_basis.is_some() {
            return Vec::new();
        }
        for member in changed.iter_mut().filter_map(|work| work.state.as_mut()) {
            member.log_index = state.meta().index;
        }

        let mut updates = split_update(changed);
        updates[0].first = former_basis.is_none();
        updates
    }
}

/// Returns true if a member's view is certainly current, which saves converting their chats.
fn is_unchanged(sent: &MemberWork, state: &State, agent: &state::AgentState) -> bool {
    let held = || state.held_chats(&agent.config.id);

    sent.offers.is_empty()
        && sent.chats.len() == held().count()
        && std::iter::zip(&sent.chats, held())
            .all(|(sent, chat)| sent.chat_id == chat.id.as_str() && is_current(sent, state, chat))
        && sent.state == Some(describe_state(state, agent))
}

fn describe_state(state: &State, agent: &state::AgentState) -> AgentState {
    AgentState {
        log_index: 0,
        ..view::own_state_to_api(state, agent)
    }
}

fn describe_work(
    state: &State,
    session: &TeamSession,
    scope: Option<&SessionScope>,
    agent: &state::AgentState,
) -> MemberWork {
    let id = &agent.config.id;
    let mut work = MemberWork {
        state: Some(describe_state(state, agent)),
        has_own_session: agent.presence != Presence::Offline && !session.holds(agent),
        ..MemberWork::default()
    };

    // A member with a session of their own may hold chats that the backend must not see.
    let held = state.held_chats(id);
    for chat in held.filter(|chat| state.covers_chat(scope, chat)) {
        let shown = view::agent_chat_to_api(state, chat, id);
        match chat.phase {
            Phase::Offered { .. } if work.has_own_session => {}
            Phase::Offered { until, .. } => work.offers.push(Offer {
                chat: Some(shown),
                assignment: chat.assignment,
                expires_at: to_timestamp(until),
                ..Offer::default()
            }),
            _ => work.chats.push(shown),
        }
    }
    work
}

/// Returns the entries that turn the member whom a backend knows, if any, into `work`.
fn list_changes(sent: Option<&MemberWork>, work: &MemberWork) -> Vec<MemberWork> {
    let known = sent.into_iter().flat_map(|sent| &sent.chats);
    let mut known: BTreeMap<&str, &Chat> = known.map(|c| (c.chat_id.as_str(), c)).collect();
    let changed: Vec<Chat> = (work.chats.iter())
        .filter(|chat| known.remove(chat.chat_id.as_str()) != Some(*chat))
        .cloned()
        .collect();
    let removed: Vec<String> = known.into_keys().map(str::to_owned).collect();

    let count = changed.len().max(removed.len()).div_ceil(ENTRY_CHATS_MAX);
    let mut changed = changed.into_iter();
    let mut removed = removed.into_iter();
    let entries = (0..count.max(1)).map(|position| MemberWork {
        state: work.state.clone(),
        offers: work.offers.clone(),
        has_own_session: work.has_own_session,
        partial: sent.is_some() || position > 0,
        chats: changed.by_ref().take(ENTRY_CHATS_MAX).collect(),
        removed_chat_ids: removed.by_ref().take(ENTRY_CHATS_MAX).collect(),
    });
    entries.collect()
}

fn describe_removal(id: &AgentId) -> MemberWork {
    MemberWork {
        state: Some(AgentState {
            agent_id: id.to_string(),
            removed: true,
            ..AgentState::default()
        }),
        ..MemberWork::default()
    }
}

/// Spreads the members over as many messages as they need, and at least one.
fn split_update(members: Vec<MemberWork>) -> Vec<TeamUpdate> {
    let mut updates = Vec::new();
    let mut last = TeamUpdate::default();
    let mut bytes = 0;

    for member in members {
        if bytes >= UPDATE_BYTES {
            last.has_more = true;
            updates.push(std::mem::take(&mut last));
            bytes = 0;
        }
        bytes += member.encoded_len();
        last.members.push(member);
    }

    updates.push(last);
    updates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_team_is_split_and_only_its_last_message_ends_the_update() {
        let member = MemberWork {
            chats: vec![Chat {
                note: "x".repeat(UPDATE_BYTES / 2),
                ..Chat::default()
            }],
            ..MemberWork::default()
        };

        let updates = split_update(vec![member; 5]);
        let shape = Vec::from_iter(updates.iter().map(|u| (u.members.len(), u.has_more)));
        assert_eq!(shape, [(2, true), (2, true), (1, false)]);
    }
}
