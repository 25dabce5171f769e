//! Closes the log for a build with other rules.

use meridian_engine::driver::Driver;
use meridian_proto::livechat::v1::{BeginUpgradeRequest, BeginUpgradeResponse};
use meridian_raft::RulesId;
use meridian_rpc::status::invalid;
use tonic::Status;

/// Commits the barrier unless it is a dry run, and makes the members flush their state.
///
/// # Errors
/// INVALID_FIELD for a malformed id, or as for a write.
pub(super) async fn prepare_upgrade(
    driver: &Driver,
    request: &BeginUpgradeRequest,
) -> Result<BeginUpgradeResponse, Status> {
    let next = request.rules.parse::<RulesId>();
    let next = next.map_err(|error| invalid("rules", &error.to_string()))?;

    let missing_nodes = if request.dry_run {
        driver.wait_linearizable().await?;
        driver.flush_members().await?
    } else {
        driver.close_log(next).await?
    };

    let gate = driver.group()?.gate();
    Ok(BeginUpgradeResponse {
        rules: format_rules(gate.rules),
        next_rules: format_rules(gate.next),
        missing_nodes,
    })
}

/// Formats a rules id for the API, where an empty text means none.
pub(super) fn format_rules(rules: Option<RulesId>) -> String {
    rules.map(|id| id.to_string()).unwrap_or_default()
}
