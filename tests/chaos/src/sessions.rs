//! Checks a long region outage: its nodes are declared lost, the grace period expires, and the
//! chats are reassigned.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::ToMillis as _;
use meridian_workload::harness::{ClientHost, WorkloadHarness, await_response};
use serde::Serialize;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::transport::Channel;

use crate::report::Spread;

/// Interval between polls of a surviving node.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for expiry. An election, the node timeout and the grace period add up to a quarter of
/// it.
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum page size.
const PAGE: u32 = 1_000;

/// The expiry of one region's sessions.
#[derive(Clone, Copy, Debug)]
pub struct SessionExpiry {
    /// Time from the outage until all sessions had expired and their chats were released.
    pub after: Duration,
    /// Chats that its agents had, or were offered.
    pub chats: usize,
}

/// Statistics of all long region outages.
#[derive(Debug, Serialize)]
pub struct ExpirySummary {
    /// The number of outages.
    pub rounds: usize,
    /// Time in ms until all affected agents were offline or reconnected, and the offline agents'
    /// chats were released.
    pub ms: Spread,
    /// Chats that their agents had, or were offered. Each kept its arrival time.
    pub chats: usize,
}

impl ExpirySummary {
    /// Returns the statistics, or `None` if there was no long outage.
    pub fn from_samples(regions: &[SessionExpiry]) -> Option<Self> {
        (!regions.is_empty()).then(|| Self {
            rounds: regions.len(),
            ms: Spread::from_samples(regions.iter().map(|region| region.after.as_millis() as u64)),
            chats: regions.iter().map(|region| region.chats).sum(),
        })
    }
}

/// Polls a survivor until the lost nodes have no sessions and their chats are released. Call it
/// before they are declared lost.
///
/// # Errors
/// The wait times out, or a chat loses its arrival time.
pub async fn wait_sessions_expired(
    harness: &WorkloadHarness,
    (survivor, region): (u64, usize),
    lost: &[(u64, usize)],
    since: Instant,
) -> anyhow::Result<SessionExpiry> {
    let host = ClientHost {
        number: 7_700_000,
        region,
    };
    let mut supervisor = SupervisorServiceClient::new(harness.channels.channel(host, survivor));
    let mut there: Option<StrandedSessions> = None;
    loop {
        let left = match AgentsAndChats::fetch(&mut supervisor).await {
            Ok(now) => {
                let there = there.get_or_insert_with(|| StrandedSessions::on_nodes(lost, &now));
                let left = there.remaining(&now)?;
                if left.is_empty() {
                    return Ok(SessionExpiry {
                        after: since.elapsed(),
                        chats: there.chats.len(),
                    });
                }
                left
            }
            Err(status) => vec![status.to_string()],
        };
        ensure!(
            since.elapsed() < EXPIRY_TIMEOUT,
            "5: {EXPIRY_TIMEOUT:?} after the nodes {lost:?} were lost, agents and chats are still there: {left:?}"
        );
        sleep(POLL_INTERVAL).await;
    }
}

/// The agents and chats of the cluster at one time.
struct AgentsAndChats {
    agents: BTreeMap<String, AgentState>,
    /// Open and recently closed chats.
    chats: BTreeMap<String, Chat>,
}

impl AgentsAndChats {
    async fn fetch(supervisor: &mut SupervisorServiceClient<Channel>) -> Result<Self, Status> {
        let consistency = Consistency::Linearizable.into();
        let request = ListAgentsRequest {
            consistency,
            page_size: PAGE,
            ..Default::default()
        };
        let agents = await_response(supervisor.list_agents(request))
            .await?
            .agents;
        let mut request = ListChatsRequest {
            consistency,
            page_size: PAGE,
            ..Default::default()
        };
        let mut chats = BTreeMap::new();
        loop {
            let page = await_response(supervisor.list_chats(request.clone())).await?;
            chats.extend(page.chats.into_iter().map(|c| (c.chat_id.clone(), c)));
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                break;
            }
        }
        Ok(Self {
            agents: agents
                .into_iter()
                .map(|a| (a.agent_id.clone(), a))
                .collect(),
            chats,
        })
    }
}

/// The sessions and chats on the lost nodes at the start of the outage.
struct StrandedSessions {
    nodes: Vec<u64>,
    /// Agents' sessions.
    epochs: BTreeMap<String, u64>,
    /// Chats that these agents had, or were offered.
    chats: Vec<Chat>,
}

impl StrandedSessions {
    fn on_nodes(lost: &[(u64, usize)], then: &AgentsAndChats) -> Self {
        let nodes: Vec<u64> = lost.iter().map(|(node, _)| *node).collect();
        let there = then.agents.iter();
        let there = there.filter(|(_, agent)| nodes.contains(&agent.node_id));
        let epochs: BTreeMap<_, _> = there.map(|(id, agent)| (id.clone(), agent.epoch)).collect();
        let theirs = then.chats.values();
        let theirs = theirs.filter(|chat| epochs.contains_key(&chat.agent_id));
        Self {
            chats: theirs.cloned().collect(),
            nodes,
            epochs,
        }
    }

    /// Returns the agents and chats that are not released yet.
    ///
    /// # Errors
    /// A chat lost its arrival time (invariant 4).
    fn remaining(&self, now: &AgentsAndChats) -> anyhow::Result<Vec<String>> {
        // An agent with a newer session has reconnected to another node.
        let is_back = |id: &str| {
            let epoch = now.agents.get(id).map(|agent| agent.epoch);
            epoch > self.epochs.get(id).copied()
        };
        let mut left = Vec::new();
        for (id, agent) in &now.agents {
            let is_awaited = self.epochs.contains_key(id)
                && !is_back(id)
                && agent.presence() != Presence::Offline;
            if is_awaited || self.nodes.contains(&agent.node_id) {
                left.push(id.clone());
            }
        }
        for then in &self.chats {
            let Some(chat) = now.chats.get(&then.chat_id) else {
                continue;
            };
            ensure!(
                chat.arrived_at == then.arrived_at,
                "4: {} arrived at {}, and at {} once its agent's node was lost",
                chat.chat_id,
                then.arrived_at.to_millis(),
                chat.arrived_at.to_millis()
            );
            if chat.agent_id == then.agent_id && !is_back(&then.agent_id) {
                left.push(chat.chat_id.clone());
            }
        }
        Ok(left)
    }
}
