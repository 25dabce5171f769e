//! `meridian backup create`: fetches a backup from a node, and stores it as the nodes do.

use std::io;
use std::path::PathBuf;
use std::pin::pin;

use clap::Args;
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_blob_store::{
    BackupJob, BackupKind, BackupPart, BackupRecipient, BackupStore, BackupStoreError, BlobStream,
    JOURNAL_PART, JournalKind, ListSorter, NewJournalFile, SortedList, WrittenBackup, stream_file,
};
use meridian_core::model::retention::BACKUP_DAYS;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::create_backup_request::AsOf;
use meridian_proto::livechat::v1::create_backup_response::Part;
use meridian_proto::time::{ToMillis as _, to_timestamp};
use meridian_runtime::scratch::find_scratch_dir;
use meridian_time::Millis;
use serde::Serialize;
use tokio::fs::File;
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use super::S3_HELP;
use crate::client::ClusterClient;
use crate::commands::security::visitors::update_erased_list;
use crate::commands::{Context, stop_signal};
use crate::error::{CliError, ServerError};
use crate::time::{parse_timestamp_ms, rfc3339};

/// Arguments of `meridian backup create`.
#[derive(Debug, Args)]
#[command(after_help = S3_HELP)]
pub struct CreateBackupArgs {
    /// Target directory or s3://BUCKET/PREFIX; files that it already has are not copied again
    #[arg(value_name = "LOCATION")]
    place: PathBuf,
    /// Back up the state at this time, such as 2026-11-25T14:30Z, within the node's replay
    /// retention
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp_ms, conflicts_with = "at_index")]
    at: Option<i64>,
    /// Back up the state just after this log index
    #[arg(long, value_name = "INDEX")]
    at_index: Option<u64>,
    /// Encrypt for this public key from `meridian backup keygen`; defaults to the node's
    /// --backup-recipient. Repeatable
    #[arg(long, value_name = "PUBLIC_KEY")]
    recipient: Vec<BackupRecipient>,
    /// If no node reaches a majority, take the data of the first that responds; it may lack
    /// acknowledged writes
    #[arg(long)]
    allow_stale: bool,
    /// Back up an earlier state although retention has since deleted some of its chats or events
    #[arg(long)]
    allow_incomplete: bool,
    /// Delete no backups; by default this cluster's are deleted after 30 days
    #[arg(long)]
    keep_expired: bool,
}

/// The result of creating a backup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct BackupOutput {
    file: String,
    endpoint: String,
    encrypted: bool,
    /// True if no majority confirmed that the node was current.
    stale: bool,
    /// The days that the backup lacks, because retention had deleted them.
    #[serde(skip_serializing_if = "String::is_empty")]
    expired_data: String,
    parts: usize,
    copied_parts: usize,
    #[serde(flatten)]
    head: api::BackupHead,
}

/// The connection to the node that makes the backup. No other node has exactly its parts.
struct SourceNode {
    client: AdminServiceClient<Channel>,
    /// The credentials.
    metadata: MetadataMap,
    endpoint: String,
    is_stale: bool,
}

/// The content of a backup stream.
struct ReceivedBackup {
    head: api::BackupHead,
    plan: api::BackupPlan,
    parts: SortedList,
    /// An unnamed temporary file, so that the node need not wait while the parts are copied.
    state: File,
}

/// A backup that is in the store.
struct StoredBackup {
    node: SourceNode,
    head: api::BackupHead,
    plan: api::BackupPlan,
    job: BackupJob,
    written: WrittenBackup,
}

/// The failure of an attempt to store one node's backup.
enum AttemptError {
    /// The node failed, or its data is damaged. Another node may succeed.
    Source(CliError),
    /// No other node would do better.
    Final(CliError),
}

impl From<BackupStoreError> for AttemptError {
    fn from(error: BackupStoreError) -> Self {
        match error {
            BackupStoreError::Source { .. } | BackupStoreError::Incomplete { .. } => {
                Self::Source(error.into())
            }
            _ => Self::Final(error.into()),
        }
    }
}

/// Creates a backup, then updates the journal beside it and deletes old backups.
pub(super) async fn create_backup(
    context: &Context,
    args: &CreateBackupArgs,
) -> Result<(), CliError> {
    let store = BackupStore::new(&args.place)?.with_scratch(find_scratch_dir());
    // Check the store first, so that the node does not build a backup that cannot be saved.
    store.prepare().await?;

    let stored = store_from_any_node(context, args, &store).await?;
    let updated = update_journal(context, &store, &stored).await;
    let StoredBackup {
        node,
        head,
        plan,
        job,
        written,
    } = stored;

    let file = store.full_name(&written.name);
    let expired_data = plan.expired_data;
    if !expired_data.is_empty() {
        let warning = format!("warning: the backup is INCOMPLETE; it lacks {expired_data}");
        context.output.print_note(&warning);
    }
    let step = "the journal beside it is outdated";
    updated.map_err(|error| follow_up_error(&file, step, &error))?;
    if !args.keep_expired {
        let thinned = store
            .thin_backups(&job.id, Millis::from_days(BACKUP_DAYS).as_millis())
            .await;
        let step = "old backups remain (allow deletion, or give --keep-expired)";
        for old in thinned.map_err(|error| follow_up_error(&file, step, &error))? {
            context.output.print_note(&format!("deleted {old}"));
        }
    }
    if let Some(problem) = &written.attachments_problem {
        return Err(follow_up_error(&file, "attachments are missing", problem));
    }

    let output = BackupOutput {
        file,
        endpoint: node.endpoint,
        encrypted: !job.recipients.is_empty(),
        stale: node.is_stale,
        expired_data,
        parts: job.parts.len(),
        copied_parts: written.copied_parts,
        head,
    };
    context
        .output
        .print_document(&output, || format_backup(&output))
}

/// Stores a backup. Makes at most one attempt per endpoint.
async fn store_from_any_node(
    context: &Context,
    args: &CreateBackupArgs,
    store: &BackupStore,
) -> Result<StoredBackup, CliError> {
    let mut cluster = context.cluster.clone();
    let mut retries = cluster.per_endpoint().len() - 1;
    loop {
        let (node, stream) = choose_node(context, &cluster, args).await?;
        let endpoint = node.endpoint.clone();

        let error = match store_from_node(context, args, store, node, stream, retries > 0).await {
            Ok(stored) => return Ok(stored),
            Err(AttemptError::Source(error)) if retries > 0 => error,
            Err(AttemptError::Source(error) | AttemptError::Final(error)) => return Err(error),
        };

        let note = format!("{endpoint}: {error}; trying another node");
        context.output.print_note(&note);
        cluster = cluster.with_last(&endpoint);
        retries -= 1;
    }
}

async fn store_from_node(
    context: &Context,
    args: &CreateBackupArgs,
    store: &BackupStore,
    node: SourceNode,
    stream: Streaming<api::CreateBackupResponse>,
    may_retry: bool,
) -> Result<StoredBackup, AttemptError> {
    // An earlier attempt has replaced the default handlers of the signals.
    let received = tokio::select! {
        received = receive_backup(stream, &node.endpoint) => received,
        stopped = stop_signal() => return Err(AttemptError::Final(stopped)),
    };
    let received = received.map_err(|error| {
        // Every node has deleted the same days.
        if matches!(&error, CliError::Server(refusal) if refusal.code == Code::FailedPrecondition) {
            return AttemptError::Final(error);
        }
        AttemptError::Source(error)
    })?;
    let job = plan_job(args, &received).map_err(AttemptError::Source)?;

    // A damaged archive file also keeps a node from listing the attachments.
    if may_retry && let Some(problem) = &job.attachments_problem {
        return Err(AttemptError::Source(CliError::Failed(problem.clone())));
    }

    let ticket = received.plan.ticket.as_str();
    let written = write_backup(context, store, &job, received.state, (&node, ticket)).await?;
    Ok(StoredBackup {
        node,
        head: received.head,
        plan: received.plan,
        job,
        written,
    })
}

fn follow_up_error(file: &str, step: &str, error: &dyn std::fmt::Display) -> CliError {
    CliError::Failed(format!("{file} has all chats, but {step}: {error}"))
}

fn malformed_error(what: &str) -> CliError {
    CliError::Failed(format!(
        "the node sent no valid {what}; use the `meridian` of the node's version"
    ))
}

/// Opens the stream of a current node. Falls back to any node only with `--allow-stale`.
async fn choose_node(
    context: &Context,
    cluster: &ClusterClient,
    args: &CreateBackupArgs,
) -> Result<(SourceNode, Streaming<api::CreateBackupResponse>), CliError> {
    let current = open_backup(cluster, args, false).await;
    match &current {
        Err(CliError::Unreachable { .. }) => {}
        Err(CliError::Server(error)) if error.code == Code::Unavailable => {}
        _ => return current,
    }
    if args.allow_stale {
        return open_backup(cluster, args, true).await;
    }

    context.output.print_note(
        "No backup was taken. If no node reaches a majority, --allow-stale takes what one has.",
    );
    current
}

async fn open_backup(
    cluster: &ClusterClient,
    args: &CreateBackupArgs,
    allow_stale: bool,
) -> Result<(SourceNode, Streaming<api::CreateBackupResponse>), CliError> {
    let at_time = args.at.and_then(to_timestamp).map(AsOf::AtTime);
    let request = api::CreateBackupRequest {
        as_of: at_time.or(args.at_index.map(AsOf::AtIndex)),
        allow_stale,
        allow_incomplete: args.allow_incomplete,
    };

    let open = async |client: &mut AdminServiceClient<Channel>,
                      request: Request<api::CreateBackupRequest>| {
        let metadata = request.metadata().clone();
        let response = client.create_backup(request).await?;
        Ok::<_, Status>(response.map(|stream| (client.clone(), metadata, stream)))
    };
    let answer = cluster.open_stream(request, open).await?;

    let (client, metadata, stream) = answer.value;
    let node = SourceNode {
        client,
        metadata,
        endpoint: answer.endpoint,
        is_stale: allow_stale,
    };
    Ok((node, stream))
}

async fn receive_backup(
    mut stream: Streaming<api::CreateBackupResponse>,
    endpoint: &str,
) -> Result<ReceivedBackup, CliError> {
    let mut received = ReceivedBackup {
        head: api::BackupHead::default(),
        plan: api::BackupPlan::default(),
        parts: SortedList::default(),
        state: File::from_std(tempfile::tempfile_in(find_scratch_dir())?),
    };

    let mut parts = ListSorter::new(&find_scratch_dir());
    let mut arrived = 0;
    let mut crc = 0;
    // The bound keeps a faulty node from filling the disk.
    while arrived <= received.head.bytes
        && let Some(response) = stream.next().await
    {
        let response = response
            .map_err(|status| CliError::Server(Box::new(ServerError::new(&status, endpoint))))?;
        match response.part.ok_or_else(|| malformed_error("message"))? {
            Part::Head(head) => received.head = head,
            Part::Plan(plan) => received.plan = plan,
            Part::PartNames(batch) => {
                for name in batch.names {
                    let part: BackupPart =
                        name.parse().map_err(|_| malformed_error("part name"))?;
                    parts.add_line(part.to_string());
                }
            }
            Part::Data(data) => {
                arrived += data.len() as u64;
                crc = crc32c::crc32c_append(crc, &data);
                received.state.write_all(&data).await?;
            }
        }
    }

    let announced = received.head.bytes;
    if arrived == 0 || arrived != announced || crc != received.head.crc32c {
        return Err(BackupStoreError::Incomplete { arrived, announced }.into());
    }
    received.parts = parts.finish()?;
    received.state.flush().await?;
    received.state.rewind().await?;
    Ok(received)
}

fn plan_job(args: &CreateBackupArgs, received: &ReceivedBackup) -> Result<BackupJob, CliError> {
    let plan = &received.plan;
    let mut recipients = args.recipient.clone();
    if recipients.is_empty() {
        let parsed: Result<_, _> = plan.recipients.iter().map(|key| key.parse()).collect();
        recipients = parsed.map_err(|_| malformed_error("public key"))?;
    }

    let problem = Some(plan.attachments_problem.clone());
    Ok(BackupJob {
        id: (plan.backup_id.parse()).map_err(|_| malformed_error("backup id"))?,
        kind: BackupKind::Manual,
        recipients,
        parts: received.parts.clone(),
        attachments_problem: problem.filter(|problem| !problem.is_empty()),
        state_bytes: received.head.bytes,
        stop: CancellationToken::new(),
    })
}

/// Writes the backup into the store. After a signal, it first aborts the uploads in progress.
async fn write_backup(
    context: &Context,
    store: &BackupStore,
    job: &BackupJob,
    state: File,
    (node, ticket): (&SourceNode, &str),
) -> Result<WrittenBackup, AttemptError> {
    let template = "{pos} archive files and attachments copied";
    let bar = context
        .output
        .progress_bar(job.parts.len() as u64, template);
    let mut writing = pin!(store.write_backup(job, stream_file(state), async |part| {
        bar.inc(1);
        node.open_part(ticket, part.to_string()).await
    }));

    let written = tokio::select! {
        written = &mut writing => written.map_err(AttemptError::from),
        stopped = stop_signal() => {
            job.stop.cancel();
            if let Err(error @ BackupStoreError::AbortFailed { .. }) = writing.await {
                context.output.print_note(&error.to_string());
            }
            Err(AttemptError::Final(stopped))
        }
    };
    bar.finish_and_clear();
    written
}

impl SourceNode {
    async fn open_part(&self, ticket: &str, name: String) -> io::Result<Option<BlobStream>> {
        let mut request = Request::new(api::ReadBackupPartRequest {
            ticket: ticket.to_owned(),
            name,
        });
        *request.metadata_mut() = self.metadata.clone();

        let stream = match self.client.clone().read_backup_part(request).await {
            Ok(response) => response.into_inner(),
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            Err(status) => return Err(io::Error::other(status.message())),
        };
        let chunks = stream.map(|chunk| match chunk {
            Ok(chunk) => Ok(chunk.data),
            Err(status) => Err(io::Error::other(status.message())),
        });
        Ok(Some(chunks.boxed()))
    }
}

/// Tells the store what was taken away, so that a restore of an older backup does not give it back.
async fn update_journal(
    context: &Context,
    store: &BackupStore,
    stored: &StoredBackup,
) -> Result<(), CliError> {
    let StoredBackup {
        node, plan, job, ..
    } = stored;
    if stored.head.has_erased_chats {
        update_erased_list(context, store, &[]).await?;
    }
    if plan.journal_index == 0 {
        return Ok(());
    }

    let failed = |error: io::Error| CliError::Failed(error.to_string());
    let opened = node.open_part(&plan.ticket, JOURNAL_PART.to_owned()).await;
    let chunks = opened
        .map_err(failed)?
        .ok_or_else(|| malformed_error("journal"))?;
    let new = NewJournalFile {
        lineage: &job.id.lineage,
        log_index: plan.journal_index,
        kind: JournalKind::Whole,
        content: chunks.try_concat().await.map_err(failed)?,
        recipients: &job.recipients,
    };
    Ok(store.write_journal(new).await?)
}

fn format_backup(written: &BackupOutput) -> String {
    let mut text = format!(
        "{} contains '{}' up to log index {} ({}), from {}\nArchive files and attachments: {}, of which {} new.\n",
        written.file,
        written.head.cluster_id,
        written.head.log_index,
        rfc3339(written.head.state_at.to_millis()).unwrap_or_default(),
        written.endpoint,
        written.parts,
        written.copied_parts,
    );
    if written.stale {
        text += "It may be STALE: no majority confirmed that this node is current.\n";
    }
    if !written.encrypted {
        text += "It is not encrypted. To encrypt backups: meridian backup keygen --help\n";
    }
    text + "To restore it: meridian backup restore --help"
}
