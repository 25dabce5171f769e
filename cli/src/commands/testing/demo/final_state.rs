//! Reads the cluster's final state for the audit.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_client::{ChatParticipant, EntryList, NodeRotation};
use meridian_local_cluster::{ClusterError, LocalCluster};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::report_service_client::ReportServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tokio::time::timeout;
use tonic::{Code, Status};

use super::history::DemoHistoryEntries;
use super::pace::convert_cluster_error;
use crate::client::ServiceClient as _;
use crate::error::CliError;

/// Maximum time to fetch one chat or the report.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// One chat as reported by the cluster.
#[derive(Clone, Debug, Default)]
pub struct FinalChat {
    /// The current or final state.
    pub chat: api::Chat,
    /// The timeline, in order. Only the latest 64 events are kept.
    pub events: Vec<api::ChatEvent>,
    /// The public entries.
    pub conversation: Vec<api::ConversationEntry>,
}

/// The accepted chats that the cluster knows at the end of the run, by id.
pub type FinalState = BTreeMap<String, FinalChat>;

/// Fetches every accepted chat with its timeline and conversation.
///
/// # Errors
/// Fails if the cluster does not respond in time.
pub async fn fetch_final_state(
    nodes: &LocalCluster,
    entries: &DemoHistoryEntries,
) -> Result<FinalState, CliError> {
    let node = NodeRotation::new(vec![nodes.nodes[0].channel(0)]);
    let mut state = FinalState::new();
    for id in entries.visits.keys() {
        // After one linearizable read, the node's local state is recent enough.
        let consistency = match state.is_empty() {
            true => api::Consistency::Linearizable,
            false => api::Consistency::Local,
        };
        let what = format!("a read of chat {id}");
        match timeout(RETRY_TIMEOUT, fetch_chat(node.clone(), id, consistency)).await {
            Ok(Ok(record)) => drop(state.insert(id.clone(), record)),
            Ok(Err(status)) if status.code() == Code::NotFound => {}
            Ok(Err(status)) => {
                return Err(CliError::Failed(format!("{what}: {}", status.message())));
            }
            Err(_) => {
                return Err(convert_cluster_error(ClusterError::Timeout {
                    what,
                    seconds: RETRY_TIMEOUT.as_secs(),
                    last: "the node is unavailable".to_owned(),
                }));
            }
        }
    }
    Ok(state)
}

/// Fetches the totals of the cluster's own report.
///
/// # Errors
/// Fails if the node rejects the call, or does not index the day in time.
pub async fn fetch_totals(nodes: &LocalCluster) -> Result<api::ReportMetrics, CliError> {
    let node = NodeRotation::new(vec![nodes.nodes[0].channel(0)]);
    match timeout(RETRY_TIMEOUT, wait_complete_report(node)).await {
        Ok(Ok(report)) => Ok(report.totals.unwrap_or_default()),
        Ok(Err(status)) => Err(CliError::Failed(format!(
            "the report: {}",
            status.message()
        ))),
        Err(_) => Err(convert_cluster_error(ClusterError::Timeout {
            what: "the report".to_owned(),
            seconds: RETRY_TIMEOUT.as_secs(),
            last: "the node has not indexed the day".to_owned(),
        })),
    }
}

/// Asks for the report until it is complete. Each call wakes the indexer and waits for it.
async fn wait_complete_report(mut node: NodeRotation) -> Result<api::GetReportResponse, Status> {
    loop {
        let request = api::GetReportRequest::default();
        let report = node.call(request, |channel, request| async move {
            let mut client = ReportServiceClient::from_channel(channel);
            client.get_report(request).await
        });
        let report = report.await?;
        if report.status.as_ref().is_some_and(|status| status.complete) {
            return Ok(report);
        }
    }
}

async fn fetch_chat(
    mut node: NodeRotation,
    id: &str,
    consistency: api::Consistency,
) -> Result<FinalChat, Status> {
    let request = api::ExplainChatRequest {
        consistency: consistency.into(),
        chat_id: id.to_owned(),
        as_of: None,
    };
    let response = node.call(request, |channel, request| async move {
        let mut client = SupervisorServiceClient::from_channel(channel);
        client.explain_chat(request).await
    });
    let response = response.await?;
    let mut visitor = ChatParticipant::new(node, id, None);
    Ok(FinalChat {
        chat: response.chat.ok_or_else(|| Status::not_found(id))?,
        events: response.events,
        conversation: visitor.list_entries(EntryList::Public, 0, 0).await?,
    })
}
