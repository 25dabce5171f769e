//! Reads the cluster's final state for the audit.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_local_cluster::{ClusterError, LocalCluster};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::error::DemoError;
use super::history::DemoHistoryEntries;
use crate::client::supervisor_client;

/// Maximum time to retry one request.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// One chat as reported by the cluster.
#[derive(Clone, Debug, Default)]
pub struct FinalChat {
    /// The current or final state.
    pub chat: api::Chat,
    /// The timeline, in order. Only the latest 64 events are kept.
    pub events: Vec<api::ChatEvent>,
}

/// The accepted chats that the cluster knows at the end of the run, by id.
pub type FinalState = BTreeMap<String, FinalChat>;

/// Fetches every accepted chat with its timeline.
///
/// # Errors
/// Fails if the cluster does not respond in time.
pub async fn fetch_final_state(
    nodes: &LocalCluster,
    entries: &DemoHistoryEntries,
) -> Result<FinalState, DemoError> {
    let supervisor = supervisor_client(nodes.nodes[0].channel(0));
    let mut state = FinalState::new();
    for id in entries.visits.keys() {
        // After one linearizable read, the node's local state is recent enough.
        let consistency = match state.is_empty() {
            true => api::Consistency::Linearizable,
            false => api::Consistency::Local,
        };
        if let Some(record) = fetch_chat(&supervisor, id, consistency).await? {
            state.insert(id.clone(), record);
        }
    }
    Ok(state)
}

async fn fetch_chat(
    supervisor: &SupervisorServiceClient<Channel>,
    id: &str,
    consistency: api::Consistency,
) -> Result<Option<FinalChat>, DemoError> {
    let request = api::ExplainChatRequest {
        consistency: consistency.into(),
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
