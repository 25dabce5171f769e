//! `meridian wait`: ends once something is as it is waited for.

use std::cell::RefCell;
use std::str::FromStr;
use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use meridian_proto::livechat::v1 as api;

use super::agents::{self, PresenceArg};
use super::{Context, chats, cluster, watch, queues};
use crate::args::ConsistencyArgs;
use crate::error::Failure;
use crate::completers;
use crate::time::format_millis;
use crate::view::{closed_word, phase_word, presence_word};

/// Time between two questions where no stream tells of changes, or nobody answers.
const LOOK: Duration = Duration::from_millis(500);
/// Longest time for one question, so that a node that hangs does not use up the whole wait.
const QUESTION: Duration = Duration::from_secs(5);

const AFTER_HELP: &str = "\
--timeout says how long to wait, at most 1h; without it 10s. When it is over the exit code is 7.
  meridian cluster init --member 1=eu@127.0.0.1:7101 && meridian wait cluster --for healthy --timeout 1m
  meridian wait chat $(meridian chats start --queue support --language pt -q) --for accepted --timeout 2m";

/// Wait until the cluster, a chat, an agent or a queue is as you say.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub enum WaitCommand {
    /// Wait for the cluster
    Cluster {
        /// healthy (by what every endpoint says), leader, members=N, or voter=ID (that node has a vote)
        #[arg(long = "for", value_name = "STATE")]
        state: ClusterState,
    },
    /// Wait for a chat
    Chat {
        /// The chat
        #[arg(add = completers::chat_ids())]
        chat_id: String,
        /// What is to come
        #[arg(long = "for", value_name = "STATE", value_enum)]
        state: ChatState,
    },
    /// Wait for an agent
    Agent {
        /// The agent
        #[arg(add = completers::agent_ids())]
        agent_id: String,
        /// The presence that is to come
        #[arg(long = "for", value_name = "STATE", value_enum)]
        state: PresenceArg,
    },
    /// Wait for a queue
    Queue {
        /// The queue
        #[arg(add = completers::queue_ids())]
        queue_id: String,
        /// What is to come
        #[arg(long = "for", value_name = "STATE", value_enum)]
        state: QueueState,
    },
}

/// What a cluster can be waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterState {
    /// Nothing is wrong by what every endpoint says.
    Healthy,
    /// Somebody leads.
    Leader,
    /// It has so many members.
    Members(u64),
    /// This node has a vote.
    Voter(u64),
}

impl FromStr for ClusterState {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = |what: &str| {
            let number = text.strip_prefix(what)?.parse::<u64>().ok();
            number.filter(|number| *number > 0)
        };
        match text {
            "healthy" => Ok(Self::Healthy),
            "leader" => Ok(Self::Leader),
            _ => number("members=")
                .map(Self::Members)
                .or_else(|| number("voter=").map(Self::Voter))
                .ok_or("give healthy, leader, members=N or voter=ID, such as members=3"),
        }
    }
}

/// What a chat can be waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ChatState {
    /// An agent has taken it
    Accepted,
    /// Nobody talks any more: it is in wrap-up, or closed
    Ended,
}

impl ChatState {
    fn is_met(self, chat: &api::Chat) -> Result<bool, Failure> {
        let closed = chat.phase() == api::ChatPhase::Closed;
        match self {
            Self::Accepted if chat.answered_ms != 0 => Ok(true),
            Self::Accepted if closed => Err(Failure::Failed(format!(
                "chat {} was closed before anybody took it ({})",
                chat.chat_id,
                closed_word(chat.closed)
            ))),
            Self::Accepted => Ok(false),
            Self::Ended => Ok(closed || chat.phase() == api::ChatPhase::WrapUp),
        }
    }
}

/// What a queue can be waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum QueueState {
    /// No chat waits or is on offer
    Empty,
    /// It is inside its hours, and not closed at once
    Open,
}

/// Runs it.
///
/// # Errors
/// [`Failure::Late`] with how it stood last; whatever makes waiting useless.
pub async fn run(context: &Context, command: WaitCommand) -> Result<(), Failure> {
    let limit = context.cluster.timeout();
    let context = Context {
        cluster: context.cluster.within(QUESTION).silent(),
        ..context.clone()
    };
    let seen = RefCell::new("nobody answered".to_owned());
    let waits = async {
        loop {
            match look(&context, &command, &seen).await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(failure) if watch::is_away(&failure) => {
                    seen.replace(failure.to_string());
                }
                Err(failure) => return Err(failure),
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    let waited = tokio::time::timeout(limit, watch::until_interrupted(waits)).await;
    let seen = seen.take();
    match waited {
        Ok(ended) => {
            ended?;
            context.output.note(&seen);
            Ok(())
        }
        Err(_) => {
            let limit = format_millis(limit.as_millis() as u64);
            Err(Failure::Late(format!(
                "waited {limit} in vain: {seen}; --timeout gives it longer"
            )))
        }
    }
}

/// Whether what is waited for has come. Where a stream tells of changes this takes until it has; else it says how things
/// stand, and is to be asked again.
async fn look(
    context: &Context,
    command: &WaitCommand,
    seen: &RefCell<String>,
) -> Result<bool, Failure> {
    match command {
        WaitCommand::Cluster { state } => {
            let (met, words) = cluster_is(context, *state).await?;
            seen.replace(words);
            return Ok(met);
        }
        WaitCommand::Chat { chat_id, state } => {
            let take = |chat: api::Chat| {
                seen.replace(format!("chat {chat_id} is {}", phase_word(chat.phase)));
                state.is_met(&chat)
            };
            chats::follow(context, chat_id.clone(), take).await?;
        }
        WaitCommand::Agent { agent_id, state } => {
            // Who does not exist is told, and the others of the world are not listened to.
            let region = agents::fetch_agent(context, agent_id, ConsistencyArgs::default()).await?;
            let region = region.region_id;
            let take = |agent: api::AgentState| {
                if agent.agent_id != *agent_id {
                    return Ok(false);
                }
                if agent.removed {
                    return Err(Failure::NotFound(format!(
                        "agent {agent_id} was removed, or is not of region {region} any more"
                    )));
                }
                seen.replace(format!(
                    "agent {agent_id} is {}",
                    presence_word(agent.presence)
                ));
                Ok(agent.presence == state.to_proto())
            };
            watch::each(
                context,
                async || agents::watch_agents(context, &region).await,
                take,
            )
            .await?;
        }
        WaitCommand::Queue { queue_id, state } => {
            queues::fetch_queue(context, queue_id, ConsistencyArgs::default()).await?;
            let take = |queue: api::QueueState| {
                if queue.queue_id != *queue_id {
                    return Ok(false);
                }
                if queue.removed {
                    return Err(Failure::NotFound(format!("queue {queue_id} was removed")));
                }
                let (waiting, offered) = (queue.waiting, queue.offered);
                let open = queue.open && queue.closed_until_ms == 0;
                let word = if open { "open" } else { "closed" };
                seen.replace(format!(
                    "queue {queue_id} is {word}, {waiting} wait and {offered} are on offer"
                ));
                Ok(match state {
                    QueueState::Empty => waiting + offered == 0,
                    QueueState::Open => open,
                })
            };
            watch::each(context, async || queues::watch_queues(context).await, take).await?;
        }
    }
    Ok(true)
}

async fn cluster_is(context: &Context, state: ClusterState) -> Result<(bool, String), Failure> {
    if state == ClusterState::Healthy {
        let status = cluster::look(context).await?;
        let words = match status.is_healthy() {
            true => "the cluster is healthy".to_owned(),
            false => status.problems().join("; "),
        };
        return Ok((status.is_healthy(), words));
    }
    let status = cluster::ask(&context.cluster).await?.value;
    let count = status.members.len() as u64;
    let votes = |id: u64| status.members.iter().any(|m| m.node_id == id && m.voter);
    Ok(match (state, status.leader_id) {
        (ClusterState::Members(wanted), _) => (
            count == wanted,
            format!("the cluster has {count} of {wanted} members"),
        ),
        (ClusterState::Voter(id), _) if votes(id) => (true, format!("node {id} has a vote")),
        (ClusterState::Voter(id), _) => (
            false,
            format!("node {id} has no vote yet; `meridian cluster status` tells what it waits for"),
        ),
        (_, 0) => (false, "nobody leads".to_owned()),
        (_, id) => (true, format!("node {id} leads")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_of_a_cluster_are_read() {
        assert_eq!("leader".parse(), Ok(ClusterState::Leader));
        assert_eq!("members=3".parse(), Ok(ClusterState::Members(3)));
        assert_eq!("voter=4".parse(), Ok(ClusterState::Voter(4)));
        for wrong in ["members", "members=0", "members=x", "well"] {
            let told = wrong.parse::<ClusterState>().unwrap_err();
            assert!(told.contains("members=3"), "{told}");
        }
    }

    #[test]
    fn a_chat_that_nobody_took_is_not_waited_for() {
        let mut chat = api::Chat {
            chat_id: "c".to_owned(),
            phase: api::ChatPhase::Waiting.into(),
            ..Default::default()
        };
        assert!(!ChatState::Accepted.is_met(&chat).unwrap());
        assert!(!ChatState::Ended.is_met(&chat).unwrap());
        chat.phase = api::ChatPhase::Closed.into();
        chat.closed = api::CloseReason::Abandoned.into();
        let told = ChatState::Accepted.is_met(&chat).unwrap_err().to_string();
        assert_eq!(told, "chat c was closed before anybody took it (abandoned)");
        assert!(ChatState::Ended.is_met(&chat).unwrap());
        chat.answered_ms = 5;
        assert!(ChatState::Accepted.is_met(&chat).unwrap());
    }
}
