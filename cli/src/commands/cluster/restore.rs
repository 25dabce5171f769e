//! `meridian cluster recover` and `meridian backup restore`: create the first node of a new
//! cluster. `meridian cluster reinstate` returns the old cluster to service.
//!
//! Only the node binary can open the storage. This module asks for confirmation and runs that
//! binary.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_tls::address::parse_address;
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use tokio::process::Command;

use crate::commands::{Context, confirm, stop_signal};
use crate::error::CliError;
use crate::json;
use crate::node_binary::{NodeBinary, exit_error};
use crate::output::Output;

/// Arguments of `meridian cluster recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Data directory of the surviving node. Among several, pick the highest last log term, then
    /// index
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    #[command(flatten)]
    first: FirstNodeArgs,
    /// Confirm that the majority is permanently lost or damaged, and accept possible data loss
    #[arg(long)]
    accept_loss: bool,
    /// Discard this log entry and all later ones, because it stops every node. The new cluster
    /// refuses its request
    #[arg(long, value_name = "INDEX")]
    before_index: Option<u64>,
    /// Close this chat and keep its transcript, because its timer stops every node; repeatable
    #[arg(long, value_name = "CHAT", requires = "before_index")]
    set_aside: Vec<String>,
    /// Skip the prompt for the old cluster's name
    #[arg(long)]
    yes: bool,
}

/// Arguments of `meridian backup restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// A backup, or a directory or s3://BUCKET/PREFIX for its newest backup; see `meridian backup
    /// create --help` for S3 settings
    #[arg(long, value_name = "BACKUP")]
    from: PathBuf,
    /// Private key from `meridian backup keygen`, for an encrypted backup
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Put the attachments into this directory or s3://BUCKET/PREFIX, the new nodes' --attachments
    #[arg(long, value_name = "LOCATION")]
    attachments: Option<PathBuf>,
    /// Restore the chats without their attachments
    #[arg(long, conflicts_with = "attachments")]
    skip_attachments: bool,
    /// Replace the backup's cluster, after a disaster: its nodes stop serving once they hear of
    /// the new one. Without this, the restore is a trial that stops nothing
    #[arg(long)]
    replace_cluster: bool,
    /// Undo a mistake: leave out the changes of people, accounts and the configuration from this
    /// time on, such as 2026-11-25T14:30Z. From a store, take the last backup before it
    #[arg(long, value_name = "TIME")]
    replay_until: Option<String>,
    #[command(flatten)]
    first: FirstNodeArgs,
}

/// Arguments of `meridian cluster reinstate`.
#[derive(Debug, Args)]
pub struct ReinstateArgs {
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

/// Settings of the new cluster's first node. The node binary validates them.
#[derive(Debug, Args)]
struct FirstNodeArgs {
    /// Data directory of the new node; must be empty or not exist
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Id of the new node. To replace a cluster, give the id of one of its members
    #[arg(long, value_name = "ID")]
    node_id: u64,
    /// Region in which the new node runs
    #[arg(long)]
    region: String,
    /// Address that peers connect to, as HOST:PORT
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    peer_address: String,
    /// Name of the new cluster; defaults to the old name
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Name for the audit log; also shown permanently in `meridian cluster status`
    #[arg(
        long,
        value_name = "NAME",
        env = "USER",
        default_value = "meridian-cli"
    )]
    actor: String,
    #[command(flatten)]
    program: NodeBinary,
}

/// The result of a restore or a recovery.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RestoreOutput {
    #[serde(serialize_with = "json::serialize_u64")]
    node_id: u64,
    data_dir: PathBuf,
    message: String,
}

/// Recovers from a data directory. Requires `--accept-loss`, and prompts for the old cluster's name
/// unless `--yes` is set.
///
/// # Errors
/// Fails if the node binary or [`confirm::confirm_by_name`] fails. Nothing is created in that case.
pub async fn recover_cluster(output: &Output, command: RecoverArgs) -> Result<(), CliError> {
    let RecoverArgs {
        from,
        first,
        accept_loss,
        before_index,
        set_aside,
        yes,
    } = command;
    let program = first.program.resolve_path()?;
    let stop = before_index.map(|index| format_flag("before-index", index.to_string()));
    let mut flags = Vec::from_iter(stop);
    flags.extend(set_aside.iter().map(|chat| format_flag("set-aside", chat)));

    // Without `--accept-loss` the node binary fails with an explanation, so no prompt is needed.
    if accept_loss && !yes {
        confirm::require_terminal("Recovery abandons the old cluster.")?;
        let mut verify: Vec<OsString> = vec!["verify".into(), from.clone().into()];
        verify.extend(flags.iter().cloned());
        let summary = match run_node_binary(&program, &verify).await {
            Err(CliError::Failed(text)) if text.contains("but can be recovered") => text,
            verified => verified?,
        };
        let question = format!(
            "{summary}\n\
             Entries that only other nodes had are lost. This node's uncommitted entries apply.\n\
             If a majority of the old voters can return, start them instead: that loses no data.\n\
             The old nodes will stop serving. Type the name of the old cluster to confirm:"
        );
        // Match the name against the output of `meridian-node verify`.
        let is_named = |name: &str| summary.contains(&format!("cluster '{name}' "));
        confirm::confirm_by_name(&question, is_named)?;
    }

    flags.extend(accept_loss.then(|| OsString::from("--accept-loss")));
    first
        .create_node(output, &program, "recover", &from, flags)
        .await
}

/// Restores from a backup.
///
/// # Errors
/// Fails if the node binary fails. Nothing is created in that case.
pub async fn restore_backup(output: &Output, command: RestoreArgs) -> Result<(), CliError> {
    let program = command.first.program.resolve_path()?;

    let mut flags = Vec::new();
    flags.extend(command.identity.map(|file| format_flag("identity", file)));
    flags.extend(command.attachments.map(|to| format_flag("attachments", to)));
    flags.extend(
        command
            .skip_attachments
            .then(|| "--skip-attachments".into()),
    );
    flags.extend(command.replace_cluster.then(|| "--replace-cluster".into()));
    flags.extend(
        command
            .replay_until
            .map(|at| format_flag("replay-until", at)),
    );
    command
        .first
        .create_node(output, &program, "restore", &command.from, flags)
        .await
}

/// Tells every endpoint to ignore the successors of its cluster.
///
/// # Errors
/// Fails if no endpoint responds, or one rejects the request.
pub async fn reinstate_cluster(context: &Context, command: ReinstateArgs) -> Result<(), CliError> {
    let question =
        "Serve clients again? Unless the successor is stopped, both clusters take chats.";
    confirm::confirm(question, command.yes)?;

    // The first endpoint that responds may belong to the successor.
    let mut dismissed = BTreeSet::new();
    let mut unreachable = Vec::new();
    let mut has_response = false;
    for (_, node) in context.cluster.per_endpoint() {
        let request = api::ReinstateClusterRequest {};
        let call = node.call(request, AdminServiceClient::reinstate_cluster);
        match call.await {
            Ok(response) => {
                has_response = true;
                dismissed.extend(response.value.dismissed_cluster_uuids);
            }
            Err(CliError::Unreachable { tried }) => unreachable.extend(tried),
            Err(error) => return Err(error),
        }
    }
    if !has_response {
        return Err(CliError::Unreachable { tried: unreachable });
    }

    let note = if dismissed.is_empty() {
        "No node that responded knows of a successor, so nothing was changed.".to_owned()
    } else {
        format!(
            "The nodes ignore cluster {} from now on. `meridian cluster status` shows when they \
             are ready.",
            Vec::from_iter(dismissed).join(" and ")
        )
    };
    context.output.print_note(&note);
    Ok(())
}

/// Returns `--flag=value`, so that a value cannot be mistaken for a flag.
fn format_flag(flag: &str, value: impl AsRef<OsStr>) -> OsString {
    let mut argument = OsString::from(format!("--{flag}="));
    argument.push(value);
    argument
}

impl FirstNodeArgs {
    async fn create_node(
        self,
        output: &Output,
        program: &Path,
        subcommand: &str,
        from: &Path,
        extra_flags: Vec<OsString>,
    ) -> Result<(), CliError> {
        let mut arguments = vec![
            subcommand.into(),
            format_flag("from", from),
            format_flag("data-dir", &self.data_dir),
            format_flag("node-id", self.node_id.to_string()),
            format_flag("region", self.region),
            format_flag("peer-address", self.peer_address),
            format_flag("actor", self.actor),
        ];
        arguments.extend(self.cluster.map(|name| format_flag("cluster", name)));
        arguments.extend(extra_flags);

        let message = run_node_binary(program, &arguments).await?;
        let result = RestoreOutput {
            node_id: self.node_id,
            data_dir: self.data_dir,
            message,
        };
        output.print_document(&result, || match output.quiet {
            true => result.node_id.to_string(),
            false => result.message.clone(),
        })
    }
}

/// Runs the node binary to completion and returns its stdout.
///
/// # Errors
/// Returns its error message, or [`CliError::Stopped`] if a signal stops both processes.
async fn run_node_binary(program: &Path, arguments: &[OsString]) -> Result<String, CliError> {
    let child = Command::new(program)
        .args(arguments)
        // The private key may come as /dev/stdin.
        .stdin(Stdio::inherit())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|why| CliError::Failed(format!("{}: {why}", program.display())))?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let ended = child.wait_with_output();
    tokio::pin!(ended);
    let done = tokio::select! {
        done = &mut ended => done?,
        stopped = stop_signal() => {
            // Let the child clean up and exit. A duplicate or late signal is harmless.
            let _ = pid.map(|pid| kill_process(pid, Signal::TERM));
            let _ = ended.await;
            return Err(stopped);
        }
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    match done.status.success() {
        true => Ok(text(&done.stdout)),
        false => Err(exit_error(done.status, &text(&done.stderr))),
    }
}
