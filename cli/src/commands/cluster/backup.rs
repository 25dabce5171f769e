//! `meridian backup`: creates, lists and restores backups, and makes their key.

mod create;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use meridian_blob_store::{BackupStore, create_key_file};
use serde::Serialize;

use self::create::CreateBackupArgs;
use super::restore::{self, RestoreArgs};
use crate::commands::Context;
use crate::error::CliError;
use crate::json;
use crate::output::{DisplayClock, Output, TableCell, Tabular};
use crate::time::rfc3339;

const S3_HELP: &str = "\
S3-compatible stores are configured by environment variables:
  AWS_ENDPOINT_URL  URL of a store other than Amazon S3; http:// is unencrypted
  AWS_REGION        the S3 region; defaults to us-east-1 if AWS_ENDPOINT_URL is set
  AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN";

/// Subcommands of `meridian backup`.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Create the key pair that encrypts backups; needs no cluster
    ///
    /// Writes the private key to a file, and prints the public key for the nodes'
    /// --backup-recipient. Without the private key, no backup can be restored.
    Keygen(KeygenArgs),
    /// Back up the running cluster now, with its attachments, to a directory or S3
    ///
    /// Uses the first endpoint that is current. Nodes with --backup-to do the same by themselves.
    Create(CreateBackupArgs),
    /// List the backups in a directory or S3; needs no cluster
    List(ListBackupsArgs),
    /// Create the first node of a new cluster from a backup
    ///
    /// Works offline. Without --replace-cluster, this is a trial that stops nothing. Nodes of the
    /// two clusters reject each other.
    Restore(RestoreArgs),
}

/// Arguments of `meridian backup keygen`.
#[derive(Debug, Args)]
pub struct KeygenArgs {
    /// New file for the private key
    #[arg(value_name = "FILE", default_value = "backup.key")]
    file: PathBuf,
}

/// Arguments of `meridian backup list`.
#[derive(Debug, Args)]
#[command(after_help = S3_HELP)]
pub struct ListBackupsArgs {
    /// Directory or s3://BUCKET/PREFIX
    #[arg(value_name = "LOCATION", default_value = ".")]
    place: PathBuf,
}

/// The result of creating a key pair.
#[derive(Debug, Serialize)]
struct KeygenOutput<'a> {
    file: &'a Path,
    recipient: String,
}

/// One stored backup in the output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct BackupRow {
    file: String,
    kind: &'static str,
    #[serde(serialize_with = "json::serialize_optional_u64")]
    log_index: Option<u64>,
    #[serde(serialize_with = "json::serialize_u64")]
    bytes: u64,
    taken_at: Option<String>,
    #[serde(skip)]
    taken_ms: i64,
}

impl Tabular for BackupRow {
    const HEADER: &'static [&'static str] = &["backup", "log index", "state bytes", "taken"];

    fn id(&self) -> String {
        self.file.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(&self.file),
            TableCell::from(self.log_index.map_or("-".to_owned(), |i| i.to_string())),
            TableCell::from(self.bytes),
            TableCell::from(clock.format_relative(self.taken_ms)),
        ]
    }
}

/// Runs the command.
///
/// # Errors
/// Fails if the node or the store fails. An incomplete backup is discarded.
pub async fn run(context: &Context, command: BackupCommand) -> Result<(), CliError> {
    match command {
        BackupCommand::Keygen(args) => create_key_pair(&context.output, &args.file),
        BackupCommand::Create(args) => create::create_backup(context, &args).await,
        BackupCommand::List(args) => list_backups(&context.output, &args.place).await,
        BackupCommand::Restore(args) => restore::restore_backup(&context.output, args).await,
    }
}

fn create_key_pair(output: &Output, file: &Path) -> Result<(), CliError> {
    let recipient = create_key_file(file)?.to_string();

    let created = KeygenOutput { file, recipient };
    output.print_document(&created, || created.recipient.clone())?;
    output.print_note(&format!(
        "Give this public key to every node as --backup-recipient.\nThe private key is in {}. \
         Keep it safe and off the nodes: without it, no backup can be restored.",
        file.display()
    ));
    Ok(())
}

async fn list_backups(output: &Output, place: &Path) -> Result<(), CliError> {
    let store = BackupStore::new(place)?;
    let backups = store.list().await?;

    let rows = backups.iter().map(|backup| BackupRow {
        file: store.full_name(&backup.file.key),
        kind: backup.kind.as_str(),
        log_index: backup.id.as_ref().map(|id| id.log_index),
        bytes: backup.file.bytes,
        taken_at: rfc3339(backup.taken_ms()),
        taken_ms: backup.taken_ms(),
    });
    output.print_list(&rows.collect::<Vec<_>>())
}
