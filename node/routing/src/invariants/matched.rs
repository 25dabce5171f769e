//! Invariant 5: no chat waits, or is deferred in an open queue, beside a free agent.

use crate::eligibility::{AgentGroup, Eligibility, HoldScope};
use crate::ids::AgentId;
use crate::index::ChatGroupId;
use crate::model::{Page, Phase, Presence, PutOff};
use crate::state::{Chat, State};

/// 5: no chat waits, or is deferred in an open queue, while an agent who may take it is free. Asks each pair without the
/// indexes.
///
/// Looks at so many pairs of a chat and an agent at most; tells at how many chats, and how many wait.
pub(super) fn check(state: &State, pairs_max: usize) -> Result<(usize, usize), String> {
    let chats_max = pairs_max / state.agents.len().max(1);
    let mut waiting = state.chats.values().filter(|c| to_be_served(state, c));
    let mut looked_at = 0;
    for chat in waiting.by_ref().take(chats_max) {
        looked_at += 1;
        let Some((line, stage)) = state.index.chat_group_of(&chat.id) else {
            let id = &chat.id;
            return Err(match chat.phase {
                Phase::Waiting => format!("10: chat '{id}' waits in no line"),
                _ => format!("5: chat '{id}' is deferred in an open queue, and not in line"),
            });
        };
        for agent in state.agents.keys() {
            if may_take(state, chat, (line, stage), agent, 0) {
                return Err(format!(
                    "5: chat '{}' waits though agent '{agent}' may take it",
                    chat.id
                ));
            }
        }
    }
    Ok((looked_at, looked_at + waiting.count()))
}

/// Whether a free agent should have the chat: it waits, or is deferred in an open queue. Exempt are visitors who asked for
/// a later call, and live chats whose page is gone.
fn to_be_served(state: &State, chat: &Chat) -> bool {
    let Phase::Deferred { due, why } = chat.phase else {
        return chat.phase == Phase::Waiting;
    };
    let queue = state.queues.get(&chat.queue);
    // What is due already returns before anything else happens.
    due > state.meta.now
        && why != PutOff::Asked
        && (chat.lease_ms == 0 || matches!(chat.page, Page::There(_)))
        && queue.is_some_and(|q| state.nearest_open_queue(q).is_some())
}

/// Whether an agent may take a waiting chat, if so many units more were free.
pub(super) fn may_take(
    state: &State,
    chat: &Chat,
    at: (ChatGroupId, usize),
    id: &AgentId,
    free: u32,
) -> bool {
    let agent = &state.agents[id];
    let room = agent.config.load_limit_at(state.meta.now, chat.interrupting);
    // First what costs nothing: it is asked of every pair.
    if agent.presence != Presence::Available
        || state.load(id) + chat.weight > room + free
        || !state.takes_chats(agent)
        || state.refused(chat, id)
    {
        return false;
    }
    let bench = AgentGroup::from_agent(&agent.config, state.meta.now);
    let rows = &state.index.chat_groups[at.0];
    let stage = &rows.steps[at.1];
    let Ok(entries) = state.eligibilities(&state.chat_group_key(chat), stage, &bench) else {
        return false;
    };
    let (gates, full) = (state.evaluate_conditions(rows, at.1), state.full_queues(agent));
    let lets_in = |e: &Eligibility| {
        let theirs = match &stage.tiers[usize::from(e.fit.tier)].only {
            HoldScope::Agent(only) => only == id,
            _ => true,
        };
        theirs && gates.allows(e) && !full.contains(&stage.reach[usize::from(e.reach)].queue)
    };
    let kept = |bench| state.kept_for_heavier(chat, bench, id);
    entries.iter().any(lets_in) && !state.index.agent_group_of(id).is_some_and(kept)
}
