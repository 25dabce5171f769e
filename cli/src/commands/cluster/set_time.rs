//! `meridian cluster set-time`.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::time::{ToMillis as _, to_timestamp};

use crate::args::ActorArgs;
use crate::commands::{Context, confirm, new_request_id};
use crate::error::CliError;
use crate::time::{format_rough, parse_timestamp_ms, rfc3339};

/// Arguments of `meridian cluster set-time`.
#[derive(Debug, Args)]
pub struct SetTimeArgs {
    /// Correct time, such as 2026-12-01T09:00:00Z; defaults to the time of a majority of voters
    #[arg(value_name = "TIME", value_parser = parse_timestamp_ms)]
    to: Option<i64>,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Runs the command.
///
/// # Errors
/// If the cluster rejects it, or the user does not confirm.
pub async fn run(context: &Context, command: SetTimeArgs) -> Result<(), CliError> {
    let question = match command.to.and_then(rfc3339) {
        Some(to) => format!("Set the cluster's time to {to}?"),
        None => "Set the cluster's time to that of the voters' clocks?".to_owned(),
    };
    confirm::confirm(&question, command.yes)?;
    let request = api::SetTimeRequest {
        request_id: new_request_id(),
        actor: command.actor.name,
        cluster_time: command.to.and_then(to_timestamp),
    };
    let call = context.call(request, AdminServiceClient::set_time);
    let answer = call.await?;

    context
        .output
        .print_document(&answer, || describe_correction(&answer))
}

fn describe_correction(response: &api::SetTimeResponse) -> String {
    let moved_ms = response.cluster_time.to_millis() - response.previous_cluster_time.to_millis();
    let moved = format_rough(moved_ms.unsigned_abs());
    let direction = if moved_ms < 0 { "back" } else { "ahead" };
    let now = rfc3339(response.cluster_time.to_millis()).unwrap_or_default();

    format!("the cluster's time was set {direction} by {moved}; it is {now}")
}
