//! `meridian backup`: creates, lists and restores backups.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use indicatif::ProgressBar;
use meridian_blob_store::{BackupDigest, BackupStore, BackupStoreError, BackupWriter, backup_name};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::backup_request::AsOf;
use meridian_proto::livechat::v1::backup_response::Part;
use meridian_proto::time::{ToMillis as _, to_timestamp};
use meridian_routing::model::retention::{BACKUP_DAYS, days_to_ms};
use serde::Serialize;
use tonic::Streaming;

use super::restore::{self, RestoreArgs};
use crate::commands::security::visitors::update_erased_list;
use crate::commands::{Context, stop_signal};
use crate::error::{CliError, ServerError};
use crate::json;
use crate::output::{DisplayClock, TableCell, Tabular};
use crate::time::{parse_timestamp_ms, rfc3339};

const S3_HELP: &str = "\
S3-compatible stores are configured by environment variables:
  AWS_ENDPOINT_URL  URL of a store other than Amazon S3; http:// is unencrypted
  AWS_REGION        region; defaults to us-east-1 if AWS_ENDPOINT_URL is set
  AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN";

/// Subcommands of `meridian backup`.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Back up the running cluster to a directory or S3, from the first endpoint that responds
    Create(CreateBackupArgs),
    /// List the backups in a directory or S3; needs no cluster
    List(ListBackupsArgs),
    /// Create the first node of a new cluster from a backup
    ///
    /// Works offline and does not affect the original cluster. Nodes of the two clusters reject
    /// each other.
    Restore(RestoreArgs),
}

/// Arguments of `meridian backup create`.
#[derive(Debug, Args)]
#[command(after_help = S3_HELP)]
pub struct CreateBackupArgs {
    /// Target directory or s3://BUCKET/PREFIX; the file is named after the cluster and log index
    #[arg(value_name = "LOCATION", default_value = ".")]
    place: PathBuf,
    /// Back up the state at this time, such as 2026-11-25T14:30Z, within the node's replay
    /// retention
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp_ms, conflicts_with = "at_index")]
    at: Option<i64>,
    /// Back up the state just after this log index
    #[arg(long, value_name = "INDEX")]
    at_index: Option<u64>,
    /// Keep this cluster's backups that are older than 30 days; by default they are deleted
    #[arg(long)]
    keep_expired: bool,
}

/// Arguments of `meridian backup list`.
#[derive(Debug, Args)]
#[command(after_help = S3_HELP)]
pub struct ListBackupsArgs {
    /// Directory or s3://BUCKET/PREFIX
    #[arg(value_name = "LOCATION", default_value = ".")]
    place: PathBuf,
}

/// The result of creating a backup.
#[derive(Debug, Serialize)]
struct BackupOutput {
    file: String,
    /// False if an identical backup already existed.
    new: bool,
    endpoint: String,
    #[serde(flatten)]
    head: api::BackupHead,
}

/// One stored backup in the output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct BackupRow {
    file: String,
    #[serde(serialize_with = "json::serialize_optional_u64")]
    log_index: Option<u64>,
    #[serde(serialize_with = "json::serialize_u64")]
    bytes: u64,
    written_at: Option<String>,
    #[serde(skip)]
    written_ms: i64,
}

impl Tabular for BackupRow {
    const HEADER: &'static [&'static str] = &["backup", "log index", "bytes", "written"];

    fn id(&self) -> String {
        self.file.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(&self.file),
            TableCell::from(self.log_index.map_or("-".to_owned(), |i| i.to_string())),
            TableCell::from(self.bytes),
            TableCell::from(clock.format_relative(self.written_ms)),
        ]
    }
}

impl From<BackupStoreError> for CliError {
    fn from(error: BackupStoreError) -> Self {
        match error {
            BackupStoreError::Address { .. } | BackupStoreError::Environment { .. } => {
                CliError::Usage(error.to_string())
            }
            _ => CliError::Failed(error.to_string()),
        }
    }
}

/// Runs the command.
///
/// # Errors
/// Fails if the node or the store fails. An incomplete backup is discarded.
pub async fn run(context: &Context, command: BackupCommand) -> Result<(), CliError> {
    match command {
        BackupCommand::Create(create) => {
            let written = create_backup(context, &create).await?;
            context
                .output
                .print_document(&written, || format_backup(&written))
        }
        BackupCommand::Restore(args) => restore::restore_backup(&context.output, args).await,
        BackupCommand::List(list) => {
            let store = BackupStore::new(&list.place)?;
            let kept = store.list().await?.into_iter().map(|kept| BackupRow {
                file: store.full_name(&kept.name),
                log_index: kept.log_index,
                bytes: kept.bytes,
                written_at: rfc3339(kept.written_ms),
                written_ms: kept.written_ms,
            });
            context.output.print_list(&kept.collect::<Vec<_>>())
        }
    }
}

fn format_backup(written: &BackupOutput) -> String {
    let holds = match written.new {
        true => "contains",
        false => "already exists and is identical: it contains",
    };
    format!(
        "{} {holds} '{}' up to log index {} ({}), {} bytes from {}\nTo restore it: meridian \
         backup restore --help",
        written.file,
        written.head.cluster_id,
        written.head.log_index,
        rfc3339(written.head.state_at.to_millis()).unwrap_or_default(),
        written.head.bytes,
        written.endpoint,
    )
}

async fn create_backup(
    context: &Context,
    create: &CreateBackupArgs,
) -> Result<BackupOutput, CliError> {
    let store = BackupStore::new(&create.place)?;
    // Check the store first, so that the node does not build a backup that cannot be saved.
    store.prepare().await?;
    let request = api::BackupRequest {
        as_of: (create.at.and_then(to_timestamp).map(AsOf::AtTime))
            .or(create.at_index.map(AsOf::AtIndex)),
    };
    let call = context
        .cluster
        .open_stream(request, async |channel, request| {
            AdminServiceClient::new(channel).backup(request).await
        });
    let answer = call.await?;
    let (mut stream, endpoint) = (answer.value, answer.endpoint);
    let server =
        |status: tonic::Status| CliError::Server(Box::new(ServerError::new(&status, &endpoint)));
    let first = stream.message().await.map_err(server)?;
    let Some(Part::Head(head)) = first.and_then(|response| response.part) else {
        return Err(CliError::Failed(
            "the node sent no backup header; try another node".to_owned(),
        ));
    };
    let name = backup_name(&head.cluster_id, head.log_index);
    let whole = BackupDigest {
        bytes: head.bytes,
        crc32c: head.crc32c,
    };
    let writer = store.start_backup(&name, whole).await?;
    let new = writer.is_some();
    if let Some(mut writer) = writer {
        let bar = "{bar:30} {bytes}/{total_bytes}, {eta} to go";
        let bar = context.output.progress_bar(head.bytes, bar);
        let filled = tokio::select! {
            filled = download_backup(&mut writer, &mut stream, &endpoint, &bar) => filled,
            stopped = stop_signal() => Err(stopped),
        };
        bar.finish_and_clear();
        match filled {
            Ok(()) => writer.finish().await?,
            Err(failure) => {
                // Return the original error. A failed cleanup is only a note.
                if let Err(left) = writer.abort().await {
                    context.output.print_note(&format!(
                        "a partial upload may be left in the store: {left}"
                    ));
                }
                return Err(failure);
            }
        }
    }
    let unfinished = |step: &str, error: &dyn std::fmt::Display| {
        CliError::Failed(format!(
            "{} is complete, but {step}: {error}",
            store.full_name(&name)
        ))
    };
    if head.has_erased_chats {
        let updated = update_erased_list(context, &store, &[]).await;
        updated.map_err(|error| unfinished("the list of erased chats is outdated", &error))?;
    }
    if !create.keep_expired {
        let expired =
            store.expire_backups(&head.cluster_id, head.log_index, days_to_ms(BACKUP_DAYS));
        let step = "expired backups remain (allow deletion, or give --keep-expired)";
        for file in expired.await.map_err(|error| unfinished(step, &error))? {
            context.output.print_note(&format!(
                "deleted {file}, which is older than {BACKUP_DAYS} days"
            ));
        }
    }
    Ok(BackupOutput {
        file: store.full_name(&name),
        new,
        endpoint,
        head,
    })
}

/// Copies the backup data from the stream to the writer.
async fn download_backup(
    writer: &mut BackupWriter<'_>,
    stream: &mut Streaming<api::BackupResponse>,
    endpoint: &str,
    bar: &ProgressBar,
) -> Result<(), CliError> {
    loop {
        match stream.message().await {
            Ok(None) => return Ok(()),
            Ok(Some(response)) => {
                if let Some(Part::Data(data)) = response.part {
                    writer.write_chunk(&data).await?;
                    bar.inc(data.len() as u64);
                }
            }
            Err(status) => {
                return Err(CliError::Server(Box::new(ServerError::new(
                    &status, endpoint,
                ))));
            }
        }
    }
}
