//! Invariant 6: a fenced session changes nothing.
//!
//! Commands must name the current session and offer. Epochs and assignment numbers never decrease.
//! Offline agents hold no chats.

use crate::command::{Command, StampedCommand};
use crate::ids::{AgentId, ChatId, Epoch, NodeId};
use crate::model::Presence;
use crate::state::{AgentState, Chat, State};

/// The newest session of an agent.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionSnapshot {
    epoch: Epoch,
    node: NodeId,
    live: bool,
}

impl SessionSnapshot {
    pub(super) fn from_agent(agent: &AgentState) -> Self {
        Self {
            epoch: agent.epoch,
            node: agent.node,
            live: !matches!(agent.presence, Presence::Offline | Presence::Disconnected),
        }
    }
}

/// Checks that offline agents hold no chats.
pub(super) fn check_offline_agents(state: &State) -> Result<(), String> {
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

/// Checks that a chat's assignment number never decreases.
pub(super) fn check_assignment(id: &ChatId, before: u64, now: &Chat) -> Result<(), String> {
    if before > now.assignment {
        return Err(format!("6: the assignment number of chat '{id}' decreased"));
    }
    Ok(())
}

/// Checks that each new session of an agent has a higher epoch.
pub(super) fn check_epoch(
    id: &AgentId,
    before: SessionSnapshot,
    state: &State,
) -> Result<(), String> {
    let now = state
        .agents
        .get(id)
        .map(|agent| SessionSnapshot::from_agent(agent));
    let epoch = now.map_or(state.meta.epoch_floor, |now| now.epoch);
    let another = now.is_some_and(|now| now.live && (!before.live || before.node != now.node));
    if epoch < before.epoch || another && epoch == before.epoch {
        return Err(format!("6: agent '{id}' reused a session epoch"));
    }
    Ok(())
}

/// Checks a newly executed command against the resulting state.
///
/// # Errors
/// The number and description of the violated invariant.
pub fn check_command_fencing(stamped: &StampedCommand, state: &State) -> Result<(), String> {
    if let Some((agent, epoch)) = session_of(&stamped.command)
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

/// Returns the session that sent a command.
fn session_of(command: &Command) -> Option<(&AgentId, Epoch)> {
    match command {
        Command::LoseSession { agent, epoch }
        | Command::CloseSession { agent, epoch }
        | Command::SetPresence { agent, epoch, .. }
        | Command::AcceptOffer { agent, epoch, .. }
        | Command::DeclineOffer { agent, epoch, .. }
        | Command::EndChat { agent, epoch, .. }
        | Command::SetPending { agent, epoch, .. }
        | Command::ResumeChat { agent, epoch, .. }
        | Command::SetTags { agent, epoch, .. }
        | Command::FinishWrapUp { agent, epoch, .. }
        | Command::TransferChat { agent, epoch, .. }
        | Command::RequestAssist { agent, epoch, .. }
        | Command::ResolveEscalation {
            agent: Some((agent, epoch)),
            ..
        }
        | Command::Escalate { agent, epoch, .. } => Some((agent, *epoch)),
        _ => None,
    }
}
