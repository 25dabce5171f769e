//! Invariant 6: a fenced session changes nothing. Whoever acts holds the session, and accepts the offer, that they name;
//! both are numbered upwards; and whoever has no session holds nothing.

use crate::command::{Command, StampedCommand};
use crate::ids::{AgentId, ChatId, Epoch, NodeId};
use crate::model::Presence;
use crate::state::{AgentState, Chat, State};

/// The newest session of an agent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Session {
    epoch: Epoch,
    node: NodeId,
    live: bool,
}

impl Session {
    pub(super) fn of(agent: &AgentState) -> Self {
        Self {
            epoch: agent.epoch,
            node: agent.node,
            live: !matches!(agent.presence, Presence::Offline | Presence::Lost),
        }
    }
}

/// 6: whoever is offline holds no chat.
pub(super) fn check(state: &State) -> Result<(), String> {
    let mut holders = state.chats.values().flat_map(|chat| chat.holders());
    let offline = |id: &&AgentId| {
        let agent = state.agents.get(*id);
        agent.is_some_and(|agent| agent.presence == Presence::Offline)
    };
    match holders.find(offline) {
        Some(id) => Err(format!("6: agent '{id}' is offline and holds chats")),
        None => Ok(()),
    }
}

/// 6: the offers of a chat are numbered upwards.
pub(super) fn offers(id: &ChatId, before: u64, now: &Chat) -> Result<(), String> {
    if before > now.assignment {
        return Err(format!("6: the offers of chat '{id}' are numbered anew"));
    }
    Ok(())
}

/// 6: the sessions of an agent are numbered upwards, and each has a number of its own.
pub(super) fn sessions(id: &AgentId, before: Session, state: &State) -> Result<(), String> {
    let now = state.agents.get(id).map(|agent| Session::of(agent));
    let epoch = now.map_or(state.meta.epoch_floor, |now| now.epoch);
    let another = now.is_some_and(|now| now.live && (!before.live || before.node != now.node));
    if epoch < before.epoch || another && epoch == before.epoch {
        return Err(format!("6: the sessions of agent '{id}' are numbered anew"));
    }
    Ok(())
}

/// Checks a command that was carried out, for the first time, against the state it left.
///
/// # Errors
/// The number and story of the broken invariant.
pub fn acts(stamped: &StampedCommand, state: &State) -> Result<(), String> {
    if let Some((agent, epoch)) = session(&stamped.command)
        && let Some(known) = state.agents.get(agent)
        && known.epoch != epoch
    {
        return Err(format!(
            "6: session {epoch} of agent '{agent}' acted, whose newest is {}",
            known.epoch
        ));
    }
    if let Command::AcceptOffer {
        chat, assignment, ..
    } = &stamped.command
        && let Some(known) = state.chats.get(chat)
        && known.assignment != *assignment
    {
        return Err(format!(
            "6: offer {assignment} of chat '{chat}' was accepted, whose newest is {}",
            known.assignment
        ));
    }
    Ok(())
}

/// The session that a command is of.
fn session(command: &Command) -> Option<(&AgentId, Epoch)> {
    match command {
        Command::LoseSession { agent, epoch }
        | Command::CloseSession { agent, epoch }
        | Command::SetPresence { agent, epoch, .. }
        | Command::AcceptOffer { agent, epoch, .. }
        | Command::DeclineOffer { agent, epoch, .. }
        | Command::EndChat { agent, epoch, .. }
        | Command::FinishWrapUp { agent, epoch, .. }
        | Command::TransferChat { agent, epoch, .. }
        | Command::RequestAssist { agent, epoch, .. }
        | Command::Escalate { agent, epoch, .. } => Some((agent, *epoch)),
        _ => None,
    }
}
