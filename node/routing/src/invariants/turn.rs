//! Invariant 8: whoever is served first is offered first.

use super::matched::may_take;
use crate::explain::EventKind;
use crate::ids::{AgentId, ChatId, Millis};
use crate::reason::DecisionReason;
use crate::state::{Chat, State};

/// How a chat waits; as long as it is the same, it has waited all along.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Turn {
    place: i64,
    since: Millis,
    assignment: u64,
}

impl Turn {
    pub(super) fn of(state: &State, chat: &Chat) -> Option<Self> {
        chat.in_line().then(|| Self {
            place: state.order_of(chat),
            since: chat.since,
            assignment: chat.assignment,
        })
    }
}

/// 8: a chat that was just offered went to nobody who could have had another of its queue, which is served before it and
/// `waited` all along. Chats that take other units, or whose way to an agent hangs on the moment, are not compared.
pub(super) fn kept<'a>(
    state: &State,
    chat: &Chat,
    waited: impl Iterator<Item = (&'a ChatId, Turn)>,
) -> Result<(), String> {
    let offered = chat.events.iter().rfind(|e| e.kind == EventKind::Offered);
    let Some(offered) = offered.filter(|e| e.index == state.meta.index) else {
        return Ok(());
    };
    let named = |c: &crate::reason::Candidate| matches!(c.reason, DecisionReason::Named(_));
    if offered.candidates.iter().any(named) {
        return Ok(());
    }
    let place = (state.order_of(chat), &chat.id);
    for (id, turn) in waited.filter(|(id, turn)| (turn.place, *id) < place) {
        let before = state.chats.get(id);
        let before = before.filter(|c| Turn::of(state, c) == Some(turn) && alike(c, chat));
        let Some(before) = before else { continue };
        let mut agents = chat.holders().iter();
        if let Some(agent) = agents.find(|a| could_have(state, before, a, offered.at)) {
            return Err(format!(
                "8: chat '{}' was offered to agent '{agent}' before '{id}', which is served first",
                chat.id
            ));
        }
    }
    Ok(())
}

fn alike(one: &Chat, other: &Chat) -> bool {
    let takes = |c: &Chat| (c.weight, c.interrupting);
    one.queue == other.queue && takes(one) == takes(other)
}

/// Whether an agent could have had a chat at a moment, instead of another that takes as much.
fn could_have(state: &State, chat: &Chat, agent: &AgentId, at: Millis) -> bool {
    let Some((line, stage)) = state.index.chat_group_of(&chat.id) else {
        return false;
    };
    let stages = &state.index.chat_groups[line].steps;
    let then = stages.iter().rposition(|s| s.after <= at - chat.since);
    let declined = |(who, until): &(AgentId, Millis)| who == agent && *until > at;
    let bounded = |a: &crate::state::AgentState| a.config.queues.iter().any(|q| q.chats_max > 0);
    then.unwrap_or(0) == stage
        && stages[stage].is_unconditional()
        && !chat
            .refusals
            .iter()
            .chain(&chat.transferred_by)
            .any(declined)
        && !state.agents.get(agent).is_none_or(|a| bounded(a))
        && may_take(state, chat, (line, stage), agent, chat.weight)
}
