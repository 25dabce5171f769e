//! The cluster's part in an upgrade, for servers and for pods.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;

use super::fetch_status;
use crate::client::ClusterClient;
use crate::error::CliError;

/// Returns true if the nodes must switch together, at a barrier in the log.
pub fn needs_barrier(status: &api::GetClusterStatusResponse, rules: &str) -> bool {
    !status.next_rules.is_empty() || (status.rules != rules && status.members.len() > 1)
}

/// Returns false for a drained or faulty node, which no restart makes ready.
pub fn should_serve(status: &api::GetClusterStatusResponse) -> bool {
    let id = status.node_id;
    let own = status.members.iter().find(|member| member.node_id == id);
    let mut faults = status.replica_faults.iter();
    let has_fault = faults.any(|fault| fault.id == id.to_string());

    !has_fault && own.is_none_or(|member| member.drain.is_none())
}

/// Makes the nodes write their state, so that `meridian-node check-data` sees all of it.
pub async fn flush_nodes(cluster: &ClusterClient, rules: &str) {
    // A failure must not keep a repair from being installed.
    let _ = begin_upgrade(cluster, rules, true).await;
}

/// Commits the barrier. Writes then wait until a majority of the voters runs `rules`.
///
/// # Errors
/// Fails if the cluster cannot commit it.
pub async fn close_log(cluster: &ClusterClient, rules: &str) -> Result<(), CliError> {
    begin_upgrade(cluster, rules, false).await
}

/// Cancels the upgrade, unless the log has opened meanwhile.
///
/// # Errors
/// Fails if the cluster cannot commit the cancellation.
pub async fn reopen_log(cluster: &ClusterClient) -> Result<(), CliError> {
    let cluster = cluster.with_connect_retries();
    let status = fetch_status(&cluster).await?.value;
    if !status.next_rules.is_empty() {
        close_log(&cluster, &status.rules).await?;
    }
    Ok(())
}

async fn begin_upgrade(
    cluster: &ClusterClient,
    rules: &str,
    dry_run: bool,
) -> Result<(), CliError> {
    let request = api::BeginUpgradeRequest {
        rules: rules.to_owned(),
        dry_run,
    };
    let call = cluster.call(request, AdminServiceClient::begin_upgrade);
    call.await.map(drop)
}
