//! `meridian wait`: blocks until a condition is met.

use std::cell::RefCell;
use std::str::FromStr;
use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use meridian_proto::livechat::v1 as api;

use crate::args::ConsistencyArgs;
use crate::commands::chats_and_agents::agents::{self, PresenceArg};
use crate::commands::chats_and_agents::{chat_watch, queues};
use crate::commands::{Context, cluster, watch};
use crate::completers;
use crate::error::CliError;
use crate::render::{closed_word, phase_word, presence_word};
use crate::time::format_millis;

/// Interval between polls, and between retries while no node is available.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for one request, so that a hanging node cannot use up the whole wait.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

const AFTER_HELP: &str = "\
--timeout limits the wait (default 10s, at most 1h). On timeout the exit code is 7.";

/// Subcommands of `meridian wait`.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub enum WaitCommand {
    /// Wait for the cluster
    Cluster {
        /// State to wait for: healthy, ready (needs no credentials), leader, members=N or voter=ID
        #[arg(long = "for", value_name = "STATE")]
        state: ClusterCondition,
    },
    /// Wait for a chat
    Chat {
        /// Chat id
        #[arg(add = completers::chat_ids())]
        chat_id: String,
        /// State to wait for
        #[arg(long = "for", value_name = "STATE", value_enum)]
        state: ChatCondition,
    },
    /// Wait for an agent
    Agent {
        /// Agent id
        #[arg(add = completers::agent_ids())]
        agent_id: String,
        /// Presence to wait for
        #[arg(long = "for", value_name = "STATE", value_enum)]
        state: PresenceArg,
    },
    /// Wait for a queue
    Queue {
        /// Queue id
        #[arg(add = completers::queue_ids())]
        queue_id: String,
        /// State to wait for
        #[arg(long = "for", value_name = "STATE", value_enum)]
        state: QueueCondition,
    },
}

/// A cluster state to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterCondition {
    /// No endpoint reports a problem.
    Healthy,
    /// Every endpoint accepts clients.
    Ready,
    /// The cluster has a leader.
    Leader,
    /// The cluster has exactly this many members.
    Members(u64),
    /// This node is a voter.
    Voter(u64),
}

impl FromStr for ClusterCondition {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = |what: &str| {
            let number = text.strip_prefix(what)?.parse::<u64>().ok();
            number.filter(|number| *number > 0)
        };
        match text {
            "healthy" => Ok(Self::Healthy),
            "ready" => Ok(Self::Ready),
            "leader" => Ok(Self::Leader),
            _ => number("members=")
                .map(Self::Members)
                .or_else(|| number("voter=").map(Self::Voter))
                .ok_or("give healthy, ready, leader, members=N or voter=ID, such as members=3"),
        }
    }
}

/// A chat state to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ChatCondition {
    /// An agent has accepted the chat
    Accepted,
    /// The chat is in wrap-up or closed
    Ended,
}

impl ChatCondition {
    fn is_met(self, chat: &api::Chat) -> Result<bool, CliError> {
        let closed = chat.phase() == api::ChatPhase::Closed;
        match self {
            Self::Accepted if chat.answered_at.is_some() => Ok(true),
            Self::Accepted if closed => Err(CliError::Failed(format!(
                "chat {} was closed before an agent accepted it ({})",
                chat.chat_id,
                closed_word(chat.close_reason)
            ))),
            Self::Accepted => Ok(false),
            Self::Ended => Ok(closed || chat.phase() == api::ChatPhase::WrapUp),
        }
    }
}

/// A queue state to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum QueueCondition {
    /// No chat is waiting or offered
    Empty,
    /// The queue is within its opening hours and has no emergency close
    Open,
}

/// Waits for the condition.
///
/// # Errors
/// Returns [`CliError::TimedOut`] with the last observed state. Fails early if the condition can no
/// longer be met.
pub async fn run(context: &Context, command: WaitCommand) -> Result<(), CliError> {
    let limit = context.cluster.timeout();
    let context = Context {
        cluster: context
            .cluster
            .with_max_timeout(REQUEST_TIMEOUT)
            .without_notes(),
        ..context.clone()
    };
    let seen = RefCell::new("no node responded".to_owned());
    let waits = async {
        loop {
            match check_condition(&context, &command, &seen).await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(failure) if watch::is_unavailable(&failure) => {
                    seen.replace(failure.to_string());
                }
                Err(failure) => return Err(failure),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let waited = tokio::time::timeout(limit, watch::until_interrupted(waits)).await;
    let seen = seen.take();
    match waited {
        Ok(ended) => {
            ended?;
            context.output.print_note(&seen);
            Ok(())
        }
        Err(_) => {
            let limit = format_millis(limit.as_millis() as u64);
            Err(CliError::TimedOut(format!(
                "timed out after {limit}: {seen}; raise --timeout to wait longer"
            )))
        }
    }
}

/// Returns true if the condition is met, and records the observed state in `seen`.
///
/// Checks a cluster condition once. For other conditions, it watches a stream until they are met.
async fn check_condition(
    context: &Context,
    command: &WaitCommand,
    seen: &RefCell<String>,
) -> Result<bool, CliError> {
    match command {
        WaitCommand::Cluster { state } => {
            let (met, words) = check_cluster(context, *state).await?;
            seen.replace(words);
            return Ok(met);
        }
        WaitCommand::Chat { chat_id, state } => {
            let take = |chat: api::Chat| {
                seen.replace(format!("chat {chat_id} is {}", phase_word(chat.phase)));
                state.is_met(&chat)
            };
            chat_watch::for_each_change(context, chat_id.clone(), take).await?;
        }
        WaitCommand::Agent { agent_id, state } => {
            // Fetch first, to report an unknown agent and to watch only the agent's region.
            let region = agents::fetch_agent(context, agent_id, ConsistencyArgs::default()).await?;
            let region = region.region_id;
            let take = |agent: api::AgentState| {
                if agent.agent_id != *agent_id {
                    return Ok(false);
                }
                if agent.removed {
                    return Err(CliError::NotFound(format!(
                        "agent {agent_id} was removed or has left region {region}"
                    )));
                }
                seen.replace(format!(
                    "agent {agent_id} is {}",
                    presence_word(agent.presence)
                ));
                Ok(agent.presence == *state as i32)
            };
            watch::for_each_message(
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
                    return Err(CliError::NotFound(format!("queue {queue_id} was removed")));
                }
                let (waiting, offered) = (queue.waiting, queue.offered);
                let open = queue.open && !queue.emergency_closed;
                let word = if open { "open" } else { "closed" };
                seen.replace(format!(
                    "queue {queue_id} is {word}, {waiting} waiting, {offered} offered"
                ));
                Ok(match state {
                    QueueCondition::Empty => waiting + offered == 0,
                    QueueCondition::Open => open,
                })
            };
            watch::for_each_message(context, async || queues::watch_queues(context).await, take)
                .await?;
        }
    }
    Ok(true)
}

async fn check_cluster(
    context: &Context,
    state: ClusterCondition,
) -> Result<(bool, String), CliError> {
    if state == ClusterCondition::Ready {
        return Ok(match cluster::nodes::find_unready(context).await? {
            Some(problem) => (false, problem),
            None => (true, "every endpoint is ready".to_owned()),
        });
    }
    if state == ClusterCondition::Healthy {
        let status = cluster::collect_status(context).await?;
        let words = match status.is_healthy() {
            true => "the cluster is healthy".to_owned(),
            false => status.problems().join("; "),
        };
        return Ok((status.is_healthy(), words));
    }
    let status = cluster::fetch_status(&context.cluster).await?.value;
    let count = status.members.len() as u64;
    let votes = |id: u64| status.members.iter().any(|m| m.node_id == id && m.voter);
    Ok(match (state, status.leader_id) {
        (ClusterCondition::Members(wanted), _) => (
            count == wanted,
            format!("the cluster has {count} of {wanted} members"),
        ),
        (ClusterCondition::Voter(id), _) if votes(id) => (true, format!("node {id} is a voter")),
        (ClusterCondition::Voter(id), _) => (
            false,
            format!("node {id} is not a voter yet; see `meridian cluster status` for the reason"),
        ),
        (_, 0) => (false, "there is no leader".to_owned()),
        (_, id) => (true, format!("node {id} leads")),
    })
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::to_timestamp;

    use super::*;

    #[test]
    fn parses_cluster_conditions() {
        assert_eq!("leader".parse(), Ok(ClusterCondition::Leader));
        assert_eq!("members=3".parse(), Ok(ClusterCondition::Members(3)));
        assert_eq!("voter=4".parse(), Ok(ClusterCondition::Voter(4)));
        for wrong in ["members", "members=0", "members=x", "well"] {
            let error = wrong.parse::<ClusterCondition>().unwrap_err();
            assert!(error.contains("members=3"), "{error}");
        }
    }

    #[test]
    fn fails_if_the_chat_closes_unaccepted() {
        let mut chat = api::Chat {
            chat_id: "c".to_owned(),
            phase: api::ChatPhase::Waiting.into(),
            ..Default::default()
        };
        assert!(!ChatCondition::Accepted.is_met(&chat).unwrap());
        assert!(!ChatCondition::Ended.is_met(&chat).unwrap());
        chat.phase = api::ChatPhase::Closed.into();
        chat.close_reason = api::CloseReason::Abandoned.into();
        let error = ChatCondition::Accepted
            .is_met(&chat)
            .unwrap_err()
            .to_string();
        assert_eq!(
            error,
            "chat c was closed before an agent accepted it (abandoned)"
        );
        assert!(ChatCondition::Ended.is_met(&chat).unwrap());
        chat.answered_at = to_timestamp(5);
        assert!(ChatCondition::Accepted.is_met(&chat).unwrap());
    }
}
