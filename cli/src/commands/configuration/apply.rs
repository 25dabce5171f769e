//! `meridian apply`.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use tonic::Code;

use super::config;
use crate::args::ActorArgs;
use crate::commands::{Context, confirm, new_request_id, read_input};
use crate::config_file::ConfigFile;
use crate::error::CliError;
use crate::output::{Output, pluralize, printable};
use crate::render::{count_changes, render_diff};

/// Apply a configuration file
#[derive(Debug, Args)]
#[command(after_help = "\
Omitted objects and fields are unchanged. An empty value (`[]`, `0s`, `~`) clears a field. \
With --prune the file is the whole configuration. Field reference: docs/reference/settings.md")]
pub struct ApplyCommand {
    /// Configuration file; - reads standard input
    #[arg(short, long, value_name = "PATH")]
    file: String,
    /// Show the changes without applying them
    #[arg(long)]
    dry_run: bool,
    /// Delete objects and clear fields that the file omits
    #[arg(long)]
    prune: bool,
    /// Do not ask before objects or closed chats are deleted
    #[arg(long)]
    yes: bool,
    /// End the 7-day wait of the file's shorter retentions
    #[arg(long)]
    delete_now: bool,
    /// Undo changes that supervisors made at the desk, where the file differs from them
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Runs the command.
///
/// # Errors
/// Fails if the file is invalid, the request fails, or the user declines.
pub async fn run(context: &Context, command: ApplyCommand) -> Result<(), CliError> {
    let (name, text) = read_input("--file", &command.file)?;
    let output = &context.output;
    let changes = if command.prune {
        let file = ConfigFile::parse(&name, &text)?;
        file.reject_dangling(None)?;
        if !command.dry_run && !command.yes {
            let plan = send_apply(context, &command, &file, None, true).await?;
            let removed = count_changes(&plan, api::ChangeKind::Removed);
            if removed > 0 {
                output.print_note(render_diff(&plan, true, output.paint_err).trim_end());
                confirm::confirm(&format!("Delete {}?", pluralize(removed, "object")), false)?;
            }
        }
        send_apply(context, &command, &file, None, command.dry_run).await?
    } else {
        merge_and_apply(context, &command, &name, &text).await?
    };
    print_warnings(output, &changes.warnings);
    if output.only_ids() {
        return Ok(());
    }
    output.print_document(&changes, || {
        render_diff(&changes, command.dry_run, output.paint)
    })
}

/// Merges the file into the current configuration and applies it. Retries after a concurrent
/// change.
async fn merge_and_apply(
    context: &Context,
    command: &ApplyCommand,
    name: &str,
    text: &str,
) -> Result<api::ApplyConfigurationResponse, CliError> {
    let (mut current, mut version) = config::fetch_latest_config(context).await?;
    loop {
        let file = ConfigFile::parse_partial(name, text, &current)?;
        file.reject_dangling(Some(&current))?;
        let sent = send_apply(context, command, &file, Some(version), command.dry_run).await;
        let failure = match sent {
            Ok(changes) => return Ok(changes),
            Err(failure) => failure,
        };
        if !matches!(&failure, CliError::Server(error) if error.code == Code::FailedPrecondition) {
            return Err(failure);
        }
        let rejected_version = version;
        (current, version) = config::fetch_latest_config(context).await?;
        if version == rejected_version {
            return Err(failure);
        }
    }
}

/// Prints the likely mistakes of a configuration to standard error.
pub(super) fn print_warnings(output: &Output, warnings: &[api::ConfigurationWarning]) {
    for warning in warnings {
        output.print_note(&format!("warning: {}", printable(&warning.text)));
    }
}

/// Applies the file. Asks first if a shorter retention would delete chats.
async fn send_apply(
    context: &Context,
    command: &ApplyCommand,
    file: &ConfigFile,
    if_version: Option<u64>,
    dry_run: bool,
) -> Result<api::ApplyConfigurationResponse, CliError> {
    let mut request = api::ApplyConfigurationRequest {
        request_id: new_request_id(),
        actor: command.actor.name.clone(),
        put: Some(file.configuration.clone()),
        prune: command.prune,
        dry_run,
        if_version,
        delete_chats: command.yes,
        overwrite: command.overwrite,
        delete_now: command.delete_now,
        ..Default::default()
    };
    let sent = send_request(context, file, request.clone()).await;
    if sent.as_ref().is_err_and(undoes_desk_edits) {
        request.dry_run = true;
        let plan = send_request(context, file, request).await?;
        return Err(CliError::Failed(describe_undone_edits(&plan)));
    }
    let Some(deletions) = sent.as_ref().err().and_then(find_unconfirmed_deletions) else {
        return sent;
    };

    confirm::confirm(&format!("{deletions}. Delete them for good?"), false)?;
    request.delete_chats = true;
    send_request(context, file, request).await
}

/// Returns true if `ApplyConfiguration` failed because it would undo changes made at the desk.
pub fn undoes_desk_edits(failure: &CliError) -> bool {
    find_unconfirmed_deletions(failure).is_some_and(|text| text.starts_with("put would undo"))
}

/// Lists the changes at the desk that a plan undoes, and the ways to go on.
fn describe_undone_edits(plan: &api::ApplyConfigurationResponse) -> String {
    let mut text = "the file would undo changes made at the desk; nothing was applied\n".to_owned();
    for change in &plan.changes {
        for undone in change
            .fields
            .iter()
            .filter_map(|line| line.strip_prefix("undoes "))
        {
            text += &format!("  {} {}: {}\n", change.kind, change.id, printable(undone));
        }
    }

    text + "To keep them, copy them into the file from `meridian config show`. To undo them, add \
            --overwrite. --dry-run shows the values."
}

/// Returns the deletions that an error asks to confirm, without the API's advice.
fn find_unconfirmed_deletions(failure: &CliError) -> Option<&str> {
    let CliError::Server(error) = failure else {
        return None;
    };
    if error.reason.as_ref()?.reason != "UNCONFIRMED" {
        return None;
    }
    error.message.split(';').next()
}

async fn send_request(
    context: &Context,
    file: &ConfigFile,
    request: api::ApplyConfigurationRequest,
) -> Result<api::ApplyConfigurationResponse, CliError> {
    let answer = context
        .call(request, AdminServiceClient::apply_configuration)
        .await;
    answer.map_err(|failure| file.locate_violations(failure))
}
