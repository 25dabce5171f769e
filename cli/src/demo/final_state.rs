//! Reads the cluster's final state for the audit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meridian_local_cluster::{ClusterError, LocalCluster};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::error::DemoError;
use super::history::DemoHistoryEntries;

/// Maximum time to retry one request.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// Chats per page.
const PAGE_SIZE: u32 = 1_000;
/// Slightly less than the time that closed chats stay listed, so that none expires during the read.
const CLOSED_RETENTION: Duration = Duration::from_secs(9 * 60);

/// One chat as reported by the cluster.
#[derive(Clone, Debug, Default)]
pub struct FinalChat {
    /// The current or final state.
    pub chat: api::Chat,
    /// The timeline, in order. Only the latest 64 events are kept.
    pub events: Vec<api::ChatEvent>,
}

/// The cluster's state at the end of the run.
#[derive(Clone, Debug, Default)]
pub struct FinalState {
    /// Every chat that was listed or reported to a client, by id. `None` if the cluster does not
    /// know it.
    pub records: BTreeMap<String, Option<FinalChat>>,
    /// Every chat that the cluster lists. `None` if the run was so long that closed chats have
    /// expired.
    pub listed: Option<Vec<api::Chat>>,
    /// Describes how the replicas differ; `None` if they agree.
    pub disagreement: Option<String>,
}

/// Fetches the chat list, the timeline of every known chat and the state hash of every node.
///
/// # Errors
/// Fails if the cluster does not respond in time.
pub async fn fetch_final_state(
    nodes: &LocalCluster,
    entries: &DemoHistoryEntries,
    elapsed: Duration,
) -> Result<FinalState, DemoError> {
    let mut supervisor =
        SupervisorServiceClient::new(nodes.nodes[0].channel(0)).max_decoding_message_size(64 << 20);
    let listed = list_all_chats(&mut supervisor).await?;
    let mut ids: BTreeSet<String> = entries.visits.keys().cloned().collect();
    ids.extend(entries.actions.iter().map(|d| d.chat.clone()));
    ids.extend(entries.assignments.iter().map(|h| h.chat.clone()));
    ids.extend(listed.iter().map(|c| c.chat_id.clone()));
    let mut records = BTreeMap::new();
    for id in ids {
        let record = fetch_chat(&mut supervisor, &id).await?;
        records.insert(id, record);
    }
    Ok(FinalState {
        records,
        listed: (elapsed < CLOSED_RETENTION).then_some(listed),
        disagreement: compare_replicas(nodes).await,
    })
}

type DemoSupervisorClient = SupervisorServiceClient<Channel>;

async fn list_all_chats(
    supervisor: &mut DemoSupervisorClient,
) -> Result<Vec<api::Chat>, DemoError> {
    let mut chats = Vec::new();
    let mut token = String::new();
    loop {
        let request = api::ListChatsRequest {
            consistency: api::Consistency::Linearizable.into(),
            page_size: PAGE_SIZE,
            page_token: token,
            ..Default::default()
        };
        let page = retry_request("the list of chats", async || {
            supervisor.clone().list_chats(request.clone()).await
        });
        let page = page.await?.into_inner();
        chats.extend(page.chats);
        token = page.next_page_token;
        if token.is_empty() {
            return Ok(chats);
        }
    }
}

/// Fetches one chat with its timeline. A local read suffices, because the node has just served a
/// linearizable read.
async fn fetch_chat(
    supervisor: &mut DemoSupervisorClient,
    id: &str,
) -> Result<Option<FinalChat>, DemoError> {
    let request = api::ExplainChatRequest {
        consistency: api::Consistency::Local.into(),
        chat_id: id.to_owned(),
        as_of: None,
    };
    let call = retry_request("a chat's timeline", async || {
        match supervisor.clone().explain_chat(request.clone()).await {
            Ok(response) => Ok(Some(response.into_inner())),
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(status),
        }
    });
    let response = call.await?;
    Ok(response.and_then(|response| {
        Some(FinalChat {
            chat: response.chat?,
            events: response.events,
        })
    }))
}

async fn retry_request<T>(
    what: &str,
    request: impl AsyncFn() -> Result<T, Status>,
) -> Result<T, DemoError> {
    let began = Instant::now();
    loop {
        match request().await {
            Ok(answer) => return Ok(answer),
            Err(status) if began.elapsed() > RETRY_TIMEOUT => {
                return Err(DemoError::from(ClusterError::Timeout {
                    what: what.to_owned(),
                    seconds: RETRY_TIMEOUT.as_secs(),
                    last: status.message().to_owned(),
                }));
            }
            Err(_) => sleep(Duration::from_millis(200)).await,
        }
    }
}

/// Checks that all replicas have the same state at the same index. Returns the mismatch, if any.
async fn compare_replicas(nodes: &LocalCluster) -> Option<String> {
    let began = Instant::now();
    let mut seen = BTreeMap::new();
    while began.elapsed() < RETRY_TIMEOUT {
        seen.clear();
        for node in &nodes.nodes {
            if let Ok(status) = node.status().await {
                seen.insert(node.id, (status.applied_index, status.state_hash));
            }
        }
        let first = seen.values().next().copied().unwrap_or_default();
        if seen.len() == nodes.nodes.len() && seen.values().all(|s| s.0 == first.0) {
            let same = seen.values().all(|s| *s == first);
            return (!same).then(|| format!("replicas differ at log index {}: {seen:?}", first.0));
        }
        sleep(Duration::from_millis(50)).await;
    }
    Some(format!(
        "the replicas did not reach the same log index within {} s: {seen:?}",
        RETRY_TIMEOUT.as_secs()
    ))
}
