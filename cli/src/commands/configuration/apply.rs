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
use crate::output::{Output, printable};
use crate::render::{count_changes, render_diff};

/// Apply a configuration file
#[derive(Debug, Args)]
#[command(after_help = "\
Omitted objects and fields are unchanged. An empty value (`[]`, `0s`, `~`) clears a field. \
A list replaces the whole list. \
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
    /// Do not ask before anything is deleted
    #[arg(long)]
    yes: bool,
    /// End the 7-day wait of the file's shorter retentions
    #[arg(long)]
    delete_now: bool,
    /// Undo changes made at the desk where the file differs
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
        send_apply(context, &command, &file, None).await?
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
        let sent = send_apply(context, command, &file, Some(version)).await;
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

/// Applies the file. Asks first if that destroys anything.
async fn send_apply(
    context: &Context,
    command: &ApplyCommand,
    file: &ConfigFile,
    if_version: Option<u64>,
) -> Result<api::ApplyConfigurationResponse, CliError> {
    let mut request = api::ApplyConfigurationRequest {
        request_id: new_request_id(),
        actor: command.actor.name.clone(),
        put: Some(file.configuration.clone()),
        prune: command.prune,
        dry_run: command.dry_run,
        if_version,
        delete_chats: command.yes,
        overwrite: command.overwrite,
        delete_now: command.delete_now,
        ..Default::default()
    };
    let dry_run = api::ApplyConfigurationRequest {
        dry_run: true,
        ..request.clone()
    };
    if !command.dry_run && !command.yes {
        let plan = send_request(context, file, dry_run.clone()).await?;
        if !command.overwrite {
            check_desk_edits(&plan)?;
        }
        confirm_plan(&context.output, &plan, &mut request)?;
    }

    let sent = send_request(context, file, request).await;
    if sent.as_ref().is_err_and(undoes_desk_edits) {
        check_desk_edits(&send_request(context, file, dry_run).await?)?;
    }
    sent
}

/// Shows the dry run of `request`, and asks if it destroys anything. The answer holds only for the
/// version that was shown.
///
/// # Errors
/// Fails if the user declines, or cannot be asked.
pub(super) fn confirm_plan(
    output: &Output,
    plan: &api::ApplyConfigurationResponse,
    request: &mut api::ApplyConfigurationRequest,
) -> Result<(), CliError> {
    let has_loss = |kind| plan.losses.iter().any(|loss| loss.kind() == kind);
    let removes_objects = count_changes(plan, api::ChangeKind::Removed) > 0;
    // The node counts only what it has archived, and without the wait nothing can be taken back.
    let skips_wait = request.delete_now && !plan.changes.is_empty();
    if !removes_objects && !skips_wait && !plan.losses.iter().any(|loss| loss.needs_confirmation) {
        return Ok(());
    }

    print_warnings(output, &plan.warnings);
    let mut preview = render_diff(plan, true, output.paint_err);
    if has_loss(api::LossKind::ListEntries) {
        preview += "A list in the file replaces the whole list. To keep its other entries, copy \
                    them from `meridian config show`.\n";
    }
    confirm::confirm_preview(&preview, "Apply these changes?")?;

    request.if_version.get_or_insert(plan.version);
    request.delete_chats = has_loss(api::LossKind::Chats);
    Ok(())
}

/// Returns true if `ApplyConfiguration` failed because it would undo changes made at the desk.
pub fn undoes_desk_edits(failure: &CliError) -> bool {
    matches!(failure, CliError::Server(error) if error.message.starts_with("put would undo"))
}

/// Fails if a plan undoes changes made at the desk. The error lists them, and the ways to go on.
fn check_desk_edits(plan: &api::ApplyConfigurationResponse) -> Result<(), CliError> {
    let mut lines = String::new();
    for change in &plan.changes {
        for undone in change
            .fields
            .iter()
            .filter_map(|line| line.strip_prefix("undoes "))
        {
            lines += &format!("  {} {}: {}\n", change.kind, change.id, printable(undone));
        }
    }
    if lines.is_empty() {
        return Ok(());
    }

    Err(CliError::Failed(format!(
        "the file would undo changes made at the desk; nothing was applied\n{lines}To keep them, \
         copy them into the file from `meridian config show`. To undo them, add --overwrite. \
         --dry-run shows the values."
    )))
}

async fn send_request(
    context: &Context,
    file: &ConfigFile,
    request: api::ApplyConfigurationRequest,
) -> Result<api::ApplyConfigurationResponse, CliError> {
    let call = context.call(request, AdminServiceClient::apply_configuration);
    call.await
        .map_err(|failure| file.locate_violations(failure))
}
