//! Streams a backup and its parts to `meridian backup create`.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_blob_store::{BackupPart, JOURNAL_PART};
use meridian_engine::replay::ReplayPoint;
use meridian_maintenance::backup::journal::{build_file, list_credentials};
use meridian_maintenance::backup::schedule::BackupSchedule;
use meridian_maintenance::backup::source::{BackupSource, PreparedBackup};
use meridian_proto::livechat::v1::create_backup_response::Part;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_timestamp;
use meridian_rpc::status::{StatusReason, invalid, not_found, replay_status, status_with_reason};
use meridian_runtime::blocking::{block_in_place, spawn_blocking};
use meridian_runtime::spawn_task;
use meridian_storage::StorageError;
use meridian_storage::snapshot::SnapshotFile;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::diagnostics::BackupFacts;

/// Bytes of the state in one message.
const CHUNK_BYTES: usize = 256 << 10;
/// Names of parts in one message.
const NAMES_MAX: usize = 1_000;
/// The tickets of this many backups are valid.
const TICKETS_MAX: usize = 16;

type BackupSender = Sender<Result<CreateBackupResponse, Status>>;

/// The content of one part.
pub(super) type PartStream = BoxStream<'static, Result<ReadBackupPartResponse, Status>>;

/// Implements the backup calls of `AdminService`.
pub struct BackupHandler {
    source: Arc<BackupSource>,
    schedule: Option<Arc<BackupSchedule>>,
    /// Allows one backup at a time, because each needs disk space for the state.
    lock: Arc<tokio::sync::Mutex<()>>,
    /// Reading a part needs a ticket, so that no attachment leaves without an audit record.
    tickets: Mutex<VecDeque<String>>,
}

impl BackupHandler {
    /// Creates the handler.
    pub fn new(source: Arc<BackupSource>, schedule: Option<Arc<BackupSchedule>>) -> Self {
        Self {
            source,
            schedule,
            lock: Arc::default(),
            tickets: Mutex::default(),
        }
    }

    /// Collects the facts for `doctor`.
    pub(super) fn collect_facts(&self) -> BackupFacts {
        BackupFacts {
            schedule: self.schedule.as_ref().map(|s| s.report_status()),
        }
    }

    /// Creates a backup, which may be slow, and streams it at the client's pace.
    pub(super) fn stream_backup(
        &self,
        moment: Option<ReplayPoint>,
        request: CreateBackupRequest,
    ) -> ReceiverStream<Result<CreateBackupResponse, Status>> {
        let source = self.source.clone();
        let lock = self.lock.clone();
        let ticket = self.issue_ticket();

        let (send, receive) = mpsc::channel(4);
        spawn_task(async move {
            let _guard = lock.lock().await;
            let sent = match source.prepare_backup(moment, request.allow_stale).await {
                Ok(backup) if !backup.expired.is_empty() && !request.allow_incomplete => {
                    Err(refuse_incomplete(&backup.expired))
                }
                Ok(backup) => send_backup(&source, backup, ticket, &send).await,
                Err(error) => Err(replay_status(&error)),
            };
            if let Err(status) = sent {
                // The client may have disconnected.
                let _ = send.send(Err(status)).await;
            }
        });
        ReceiverStream::new(receive)
    }

    fn issue_ticket(&self) -> String {
        let ticket = self.source.driver.new_id();

        let mut tickets = self.tickets.lock();
        tickets.push_front(ticket.clone());
        tickets.truncate(TICKETS_MAX);
        ticket
    }

    /// Streams an archive file, an attachment or the journal.
    pub(super) async fn stream_part(
        &self,
        request: ReadBackupPartRequest,
    ) -> Result<PartStream, Status> {
        if !self.tickets.lock().contains(&request.ticket) {
            let problem = "is not that of a recent backup of this node; start the backup again";
            return Err(invalid("ticket", problem));
        }
        if request.name == JOURNAL_PART {
            return self.stream_journal().await;
        }
        let part = request.name.parse::<BackupPart>();
        let part = part.map_err(|error| invalid("name", &error.to_string()))?;

        let content = self.source.open_part(&part).await.map_err(internal_error)?;
        let content = content.ok_or_else(|| not_found("name", "part", &request.name))?;
        let chunks = content.map_ok(|data| ReadBackupPartResponse { data });
        Ok(chunks.map_err(internal_error).boxed())
    }

    async fn stream_journal(&self) -> Result<PartStream, Status> {
        let file = build_file(&self.source.driver, 0).await;
        let bytes = file.map_err(internal_error)?.encode_to_vec();

        let chunks = bytes.chunks(CHUNK_BYTES).map(<[u8]>::to_vec);
        let messages: Vec<_> = chunks.map(|data| ReadBackupPartResponse { data }).collect();
        Ok(futures::stream::iter(messages).map(Ok).boxed())
    }
}

fn refuse_incomplete(expired: &str) -> Status {
    let problem = format!(
        "the backup would lack {expired}, which retention has deleted since; restore a stored \
         backup of that time, or confirm with --allow-incomplete (allow_incomplete in the API)"
    );
    status_with_reason(StatusReason::Unconfirmed, problem)
}

fn internal_error(error: impl ToString) -> Status {
    status_with_reason(StatusReason::Internal, error.to_string())
}

async fn send_backup(
    source: &BackupSource,
    backup: PreparedBackup,
    ticket: String,
    send: &BackupSender,
) -> Result<(), Status> {
    let head = describe_head(source, &backup).await?;
    send_part(send, Part::Head(head)).await?;

    let keys = list_credentials(&source.driver.state());
    let plan = BackupPlan {
        backup_id: backup.id.to_string(),
        ticket,
        recipients: source.recipients.iter().map(ToString::to_string).collect(),
        api_key_fingerprints: keys.fingerprints,
        api_keys_index: keys.log_index,
        journal_index: *source.driver.group()?.watch_applied().borrow(),
        attachments_problem: backup.attachments_problem.unwrap_or_default(),
        expired_data: backup.expired,
    };
    send_part(send, Part::Plan(plan)).await?;
    let mut parts = backup.parts.clone();
    while !parts.is_empty() {
        let names = block_in_place(|| parts.pop_lines(NAMES_MAX)).map_err(internal_error)?;
        send_part(send, Part::PartNames(BackupPartNames { names })).await?;
    }

    for at in (0..backup.state.length()).step_by(CHUNK_BYTES) {
        let state = backup.state.clone();
        let read = spawn_blocking(move || state.read_at(at, CHUNK_BYTES)).await;
        let data = read.map_err(internal_error)?.map_err(internal_error)?;
        send_part(send, Part::Data(data)).await?;
    }
    Ok(())
}

async fn send_part(send: &BackupSender, part: Part) -> Result<(), Status> {
    let sent = send
        .send(Ok(CreateBackupResponse { part: Some(part) }))
        .await;
    sent.map_err(|_| Status::cancelled("the client has disconnected"))
}

async fn describe_head(
    source: &BackupSource,
    backup: &PreparedBackup,
) -> Result<BackupHead, Status> {
    let state = backup.state.clone();
    let crc = spawn_blocking(move || compute_crc(&state)).await;
    let metadata = backup.state.header().backup.clone().unwrap_or_default();

    Ok(BackupHead {
        cluster_id: metadata.cluster_id,
        cluster_uuid: metadata.cluster_uuid,
        node_id: metadata.node_id,
        log_index: backup.id.log_index,
        state_at: to_timestamp(metadata.at_ms),
        state_hash: metadata.state_hash,
        bytes: backup.state.length(),
        crc32c: crc.map_err(internal_error)?.map_err(internal_error)?,
        has_erased_chats: source.count_erased_chats() > 0,
    })
}

fn compute_crc(state: &SnapshotFile) -> Result<u32, StorageError> {
    let mut crc = 0;
    for at in (0..state.length()).step_by(CHUNK_BYTES) {
        crc = crc32c::crc32c_append(crc, &state.read_at(at, CHUNK_BYTES)?);
    }
    Ok(crc)
}
