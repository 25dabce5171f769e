//! `meridian cluster upgrade`.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;

use crate::commands::{Context, confirm};
use crate::error::CliError;

/// Arguments of `meridian cluster upgrade`.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// Rules id of the next build, as its `meridian-node rules` prints it
    #[arg(long, value_name = "ID")]
    rules: String,
    /// Pause nothing; only make the nodes write their state, for `meridian-node check-data`
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

/// Runs the command.
///
/// # Errors
/// If the cluster rejects it, or the user does not confirm.
pub async fn run(context: &Context, command: UpgradeArgs) -> Result<(), CliError> {
    let next = command.rules.to_lowercase();
    let question = format!("Pause writes until a majority of the voters runs rules {next}?");
    confirm::confirm(&question, command.yes || command.dry_run)?;

    let request = api::BeginUpgradeRequest {
        rules: next.clone(),
        dry_run: command.dry_run,
    };
    let response = context
        .call(request, AdminServiceClient::begin_upgrade)
        .await?;

    context
        .output
        .print_document(&response, || describe_upgrade(&next, &response))
}

fn describe_upgrade(next: &str, response: &api::BeginUpgradeResponse) -> String {
    let api::BeginUpgradeResponse {
        rules, next_rules, ..
    } = response;

    let mut text = match next_rules.as_str() {
        "" if rules == next => format!("rules {next} are in force; restart one node at a time"),
        "" => format!("rules {rules} are in force; switching to {next} pauses writes"),
        _ if next_rules == rules => {
            format!("the upgrade is cancelled; writes resume once a majority runs rules {rules}")
        }
        _ => format!(
            "writes are paused; now restart all nodes on the build with rules {next_rules}\n\
             to cancel: meridian cluster upgrade --rules {rules}"
        ),
    };
    for node in &response.missing_nodes {
        text +=
            &format!("\nnode {node} did not answer; on the new build, it rebuilds from its peers");
    }
    text
}
