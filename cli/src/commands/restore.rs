//! `meridian cluster recover` and `restore`: the first node of a new cluster, made of what an old one left. The node's program
//! does it, for it opens what nodes keep on their disks; this finds it, explains, and asks.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use clap::Args;
use meridian_tls::address::parse_address;
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use tokio::process::Command;

use super::{confirm, stop_signal};
use crate::error::{CliError, exit};
use crate::node_binary::NodeBinary;
use crate::output::Output;

/// Make the first node of a new cluster from what one node left, after a majority was lost for good.
///
/// For a cluster that will never decide anything again: as long as a majority of its voters may come back, start those, and
/// nothing is lost. Everything in the log of the node that is left counts, whether it was ever decided or not; what only the lost
/// nodes had is gone. Asks no cluster: it reads the directory of a node that does not run, and changes nothing in it.
/// The nodes of the old cluster must never run again; they and the new ones refuse each other.
#[derive(Debug, Args)]
pub struct Recover {
    /// Data directory of the node that is left, of several that whose last entry has the greatest term, then the greatest index; it stays as it is
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    #[command(flatten)]
    first: First,
    /// Say that the majority is lost for good, and that what it alone had may be lost with it
    #[arg(long)]
    accept_loss: bool,
    /// Do not ask for the name of the old cluster
    #[arg(long)]
    yes: bool,
}

/// Make the first node of a new cluster from a backup.
///
/// Asks no cluster: the one that the backup came from is not touched, and nodes of the two refuse each other.
#[derive(Debug, Args)]
pub struct Restore {
    /// The backup: a file, or s3://BUCKET/KEY as the environment lets us (see `meridian backup create --help`)
    #[arg(long, value_name = "BACKUP")]
    from: PathBuf,
    #[command(flatten)]
    first: First,
}

/// The first node of a new cluster; the node's program checks it.
#[derive(Debug, Args)]
struct First {
    /// Directory for everything it keeps; new or empty
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Its number, from 1
    #[arg(long, value_name = "ID")]
    node_id: u64,
    /// The region it stands in
    #[arg(long)]
    region: String,
    /// Where peers reach it, as HOST:PORT
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    peer_address: String,
    /// Name of the new cluster; without it, that of the old one
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Who makes it, for the audit: `meridian cluster status` tells it ever after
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

/// What was made.
#[derive(Serialize)]
struct Made {
    node_id: u64,
    data: PathBuf,
    told: String,
}

/// Recovers. The loss is accepted by flag, and the old cluster named by whoever does it, unless nobody is to be asked.
///
/// # Errors
/// Those of the node's program, and as [`confirm::by_name`]; nothing is made then.
pub async fn recover(output: &Output, command: Recover) -> Result<(), CliError> {
    let Recover {
        from,
        first,
        accept_loss,
        yes,
    } = command;
    let program = first.program()?;
    // Without it the program refuses, and says what it means; nobody need be asked for that.
    if accept_loss && !yes {
        confirm::require_terminal("A cluster is given up.")?;
        let left = run(&program, &["verify".into(), from.clone().into()]).await?;
        let question = format!(
            "{left}\n\
             What only other nodes had is gone for good. What this node's log holds counts, even where it was never decided.\n\
             As long as a majority of the old voters may come back, start them instead: nothing is lost then.\n\
             No node of the old cluster may ever run again. Name the cluster that is given up:"
        );
        // As the program has just told it.
        let is_named = |name: &str| left.contains(&format!("cluster '{name}' "));
        confirm::confirm_by_name(&question, is_named)?;
    }
    let loss = accept_loss.then_some("--accept-loss");
    first.make(output, &program, "recover", &from, loss).await
}

/// Restores.
///
/// # Errors
/// Those of the node's program; nothing is made then.
pub async fn restore(output: &Output, command: Restore) -> Result<(), CliError> {
    let Restore { from, first } = command;
    let program = first.program()?;
    first.make(output, &program, "restore", &from, None).await
}

impl First {
    fn program(&self) -> Result<PathBuf, CliError> {
        let found = self.program.resolve_path();
        found.map_err(|problem| CliError::Usage(format!("{}: {problem}", NodeBinary::FLAG)))
    }

    async fn make(
        self,
        output: &Output,
        program: &Path,
        how: &str,
        from: &Path,
        more: Option<&str>,
    ) -> Result<(), CliError> {
        let mut arguments: Vec<OsString> = vec![how.into()];
        arguments.extend(more.map(OsString::from));
        let mut give = |flag: &str, value: OsString| {
            // In one piece, so that no value passes for a flag.
            let mut argument = OsString::from(format!("--{flag}="));
            argument.push(value);
            arguments.push(argument);
        };
        give("from", from.into());
        give("data", self.data.clone().into());
        give("node-id", self.node_id.to_string().into());
        give("region", self.region.into());
        give("peer-address", self.peer_address.into());
        give("actor", self.actor.into());
        if let Some(cluster) = self.cluster {
            give("cluster", cluster.into());
        }
        let told = run(program, &arguments).await?;
        let made = Made {
            node_id: self.node_id,
            data: self.data,
            told,
        };
        output.document(&made, || match output.quiet {
            true => made.node_id.to_string(),
            false => made.told.clone(),
        })
    }
}

/// Runs the node's program to its end, and gives what it said.
///
/// # Errors
/// What it complained of, with its own exit code; or it was stopped with this one.
async fn run(program: &Path, arguments: &[OsString]) -> Result<String, CliError> {
    let child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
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
            // It clears up and ends; where the signal came to both, once more does no harm. Nor does it where it has ended.
            let _ = pid.map(|pid| kill_process(pid, Signal::TERM));
            let _ = ended.await;
            return Err(stopped);
        }
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    match done.status.success() {
        true => Ok(text(&done.stdout)),
        false => Err(failure(done.status, &text(&done.stderr))),
    }
}

fn failure(status: ExitStatus, complaint: &str) -> CliError {
    let complaint = complaint.strip_prefix("error: ").unwrap_or(complaint);
    match status.code() {
        Some(code) if code == i32::from(exit::USAGE) => CliError::Usage(complaint.to_owned()),
        Some(_) if !complaint.is_empty() => CliError::Failed(complaint.to_owned()),
        _ => CliError::Failed(format!(
            "the node's program ended with {status}: {complaint}"
        )),
    }
}
