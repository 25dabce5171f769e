//! The agents who may read a chat.
#![deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]

use crate::ids::{AgentId, QueueId, REPLY_NAMESPACE};
use crate::model::timeline::EventKind;
use crate::state::{Chat, State};

/// Returns true if an agent holds, assists or answered a chat, or serves its visitor in a later
/// one. In a restricted queue, the last two count only for the queue's own agents.
pub fn concerns_agent(state: &State, chat: &Chat, agent: &AgentId) -> bool {
    if holds_chat(state, chat, agent) || is_last_owner(chat, agent) {
        return true;
    }

    is_open_to_agent(state, &chat.queue, agent)
        && (chat.was_owned_by(agent) || serves_visitor(state, chat, agent))
}

/// Returns true if a queue is not restricted, or if the agent serves it.
pub fn is_open_to_agent(state: &State, id: &QueueId, agent: &AgentId) -> bool {
    !state.is_restricted(id) || serves_queue(state, id, agent)
}

fn serves_queue(state: &State, queue: &QueueId, agent: &AgentId) -> bool {
    let own = state.agents().get(agent);
    let mut assignments = own.into_iter().flat_map(|own| &own.config.queues);
    assignments.any(|assignment| assignment.queue == *queue)
}

/// Returns true if an agent has a chat or one of its assists now, or an offer of either.
pub fn holds_chat(state: &State, chat: &Chat, agent: &AgentId) -> bool {
    let holds = |chat: &Chat| chat.holders().contains(agent);
    holds(chat) || chat.parked_by() == Some(agent) || state.assists_of(&chat.id).any(holds)
}

/// Returns true if the agent was the chat's last owner, with no transfer or move since.
fn is_last_owner(chat: &Chat, agent: &AgentId) -> bool {
    let mut events = chat.events.iter().rev();
    let is_kept = events.find_map(|event| match event.kind {
        EventKind::Accepted | EventKind::HandedOver => Some(true),
        EventKind::Transferred | EventKind::Moved => Some(false),
        EventKind::Arrived
        | EventKind::Offered
        | EventKind::Declined
        | EventKind::OfferTimedOut
        | EventKind::OfferWithdrawn
        | EventKind::Deferred
        | EventKind::Returned
        | EventKind::AgentLost
        | EventKind::Ended
        | EventKind::WrappedUp
        | EventKind::Abandoned
        | EventKind::Expired
        | EventKind::Rated
        | EventKind::Overflowed
        | EventKind::Asked
        | EventKind::Joined
        | EventKind::AssistLeft
        | EventKind::Unassisted
        | EventKind::Supervised
        | EventKind::ShiftOver
        | EventKind::LanguageChanged
        | EventKind::VisitorGone
        | EventKind::VisitorReturned
        | EventKind::Pending
        | EventKind::CallBackRequested
        | EventKind::TopicGuessed
        | EventKind::HoldEnded
        | EventKind::SkillDropped
        | EventKind::QueueChanged
        | EventKind::Escalated
        | EventKind::Overdue
        | EventKind::Resumed => None,
    });
    chat.answered_by.as_ref() == Some(agent) && is_kept == Some(true)
}

/// Returns true if an agent owns a later chat of the same visitor.
///
/// Anybody may have begun a chat that is not the contact's own, so it opens only its predecessor.
/// A contact that an email has named is one thread, which counts as a whole.
fn serves_visitor(state: &State, chat: &Chat, agent: &AgentId) -> bool {
    let namespace = chat.visitor.as_ref().map(|id| id.split().0);
    let is_thread = namespace == Some(REPLY_NAMESPACE);

    chat.visitor.is_some()
        && state.held_chats(agent).any(|later| {
            later.agent() == Some(agent)
                && later.assist.is_none()
                && later.visitor == chat.visitor
                && later.arrived >= chat.arrived
                && (is_thread
                    || later.is_contacts_own()
                    || later.visit.previous_chat.as_ref() == Some(&chat.id))
        })
}
