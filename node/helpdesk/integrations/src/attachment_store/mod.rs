//! Stores attachments outside the log, in a store that all nodes share.
//!
//! | key | content |
//! |---|---|
//! | `chats/CHAT/ID` | a file; only the conversation's entry has its name |
//! | `chats/EMAIL/ID` | a file of an email that is held as spam |
//! | `clusters/CLUSTER/NODE` | an empty marker of each node that uses the store |
//! | `ID.store` | an empty file by which nodes recognise the store |

pub mod file_type;
mod scanner;
mod sweep;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::{Body, BodyDataStream};
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_admission::registry::Registry;
use meridian_blob_store::{
    BackupPart, BackupStoreError, BlobStore, BlobStream, ListSorter, SortedList,
};
use meridian_core::ids::ChatId;
use meridian_core::model::conversation::{Attachment, EntryList, Person, ScanVerdict};
use meridian_core::model::effect::Reject;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::{DiskSpace, Driver};
use meridian_engine::grants::UploadScope;
use meridian_engine::storage_budget::{BudgetScope, StorageCharge, StorageClaim, StorageKind};
use meridian_environment::settings::files::AttachmentSettings;
use meridian_raft::StoreRole;
use meridian_rpc::status::{
    StatusReason, file_too_large, invalid, reject_status, status_with_reason,
};
use meridian_runtime::blocking::block_in_place;
use meridian_telemetry::metrics::{Operation, count_result};
use meridian_time::Millis;
use sha2::{Digest as _, Sha256};
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use self::file_type::{check_extension, clean_file_name, complete_photo_name, detect_media_type};
use crate::store_claim::{CHATS_FOLDER, StoreClaim};

pub use self::sweep::SharingProblem;
pub use self::sweep::list_sent_ids;

/// Number of received uploads that are scanned and stored at once. Only these are in memory.
const STORING_MAX: usize = 4;
/// Longest pause of an upload, and the time by which it may fall behind the minimum rate.
const PAUSE_MAX: Duration = Duration::from_secs(20);
/// Minimum rate of an upload at any time. A trickle must not keep its slot.
const BYTES_PER_SECOND_MIN: u64 = 8 << 10;
/// Disk space of the smallest file.
const BLOCK_BYTES: u64 = 4 << 10;

/// Opens the store that `--attachments` names, if any, and adds its tasks to a node.
pub(crate) fn install(
    context: &NodeContext,
    registry: &mut Registry,
) -> Result<Option<Arc<AttachmentStore>>, BackupStoreError> {
    let settings = &context.settings;
    let Some(location) = &settings.files.attachments else {
        return Ok(None);
    };

    let store = Arc::new(AttachmentStore {
        driver: context.driver.clone(),
        blobs: BlobStore::new(location)?.with_guard(),
        claim: StoreClaim::new(context.driver.clone(), StoreRole::Attachments, location),
        settings: settings.files.clone(),
        spool: settings.data_dir.clone(),
        storing: Semaphore::new(STORING_MAX),
        in_flight_bytes: AtomicU64::new(0),
    });
    registry.add_restarting_task("attachment sweep", &store, AttachmentStore::run_sweeps);
    registry.add_restarting_task("attachment watch", &store, AttachmentStore::watch_store);
    Ok(Some(store))
}

/// The reason that a file from an email or a messenger is not stored. The conversation shows it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileRefusal {
    #[error("no attachment store is set up")]
    NoStore,
    #[error("too many files")]
    TooMany,
    #[error("the attachment store is unavailable")]
    Unavailable,
    /// The words of the store or of a messenger's provider.
    #[error("{0}")]
    Rejected(String),
}

/// The attachment store with its limits and its scanner.
pub struct AttachmentStore {
    driver: Arc<Driver>,
    blobs: BlobStore,
    claim: StoreClaim,
    settings: AttachmentSettings,
    /// The directory for the unnamed files of uploads in progress, and of long lists.
    spool: PathBuf,
    storing: Semaphore,
    /// The size of the visitors' files in flight. The disks do not show it yet.
    in_flight_bytes: AtomicU64,
}

/// Counts a file as in flight until it is dropped.
struct InFlightFile<'a> {
    total: &'a AtomicU64,
    bytes: u64,
}

impl<'a> InFlightFile<'a> {
    fn new(total: &'a AtomicU64, bytes: u64) -> Self {
        total.fetch_add(bytes, Ordering::SeqCst);
        Self { total, bytes }
    }
}

impl Drop for InFlightFile<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::SeqCst);
    }
}

impl AttachmentStore {
    /// Returns the limits on files.
    pub fn settings(&self) -> &AttachmentSettings {
        &self.settings
    }

    /// Lets the store's guard learn its identity. Until then, only existing files can be read.
    async fn settle_claim(&self) -> anyhow::Result<()> {
        self.claim.settle(&self.blobs).await
    }

    /// Stores a visitor's file from an email or a messenger. Fails if a retry may store it.
    pub(crate) async fn store_received(
        &self,
        chat: &ChatId,
        budget_scope: BudgetScope,
        name: String,
        content: Vec<u8>,
    ) -> Result<Result<Attachment, FileRefusal>, Status> {
        let scope = UploadScope {
            chat,
            person: &Person::Visitor,
            list: EntryList::Public,
        };
        let length = content.len() as u64;
        let body = Body::from(content).into_data_stream();
        let status = match self
            .store_upload(scope, budget_scope, name, length, body)
            .await
        {
            Ok(file) => return Ok(Ok(file)),
            Err(status) => status,
        };

        // A limit may last for days, and the message's text must not wait for its files.
        let is_limit = status.code() == Code::ResourceExhausted;
        if !is_limit && status.get_details_retry_info().is_some() {
            return Err(status);
        }
        let reason = status.message().trim_start_matches("name: ");
        let reason = reason.trim_start_matches("file: ").to_owned();
        Ok(Err(FileRefusal::Rejected(reason)))
    }

    /// Receives, scans and stores a file of `length` bytes. A blocked file is described but not
    /// stored.
    pub(crate) async fn store_upload(
        &self,
        scope: UploadScope<'_>,
        budget_scope: BudgetScope,
        mut name: String,
        length: u64,
        body: BodyDataStream,
    ) -> Result<Attachment, Status> {
        let max = self.settings.max_attachment_bytes;
        if length > u64::from(max) {
            return Err(file_too_large(length, max));
        }
        if length == 0 {
            return Err(invalid("file", &format!("is empty; send 1 to {max} bytes")));
        }

        let (mut charge, _in_flight) = self.admit_upload(scope, budget_scope, length)?;
        let mut file = self.spool_body(length, body).await?;
        let _permit = self.storing.acquire().await;
        let mut content = Vec::with_capacity(length as usize);
        file.rewind().await.map_err(store_failure)?;
        file.read_to_end(&mut content)
            .await
            .map_err(store_failure)?;
        complete_photo_name(&mut name, &content);
        let name = clean_file_name(&name);
        check_extension(&name, &self.settings.attachment_types)?;

        let attachment = Attachment {
            id: self.allocate_id(scope).await?,
            size: length as u32,
            media_type: detect_media_type(&name, &content).to_owned(),
            sha256: block_in_place(|| Sha256::digest(&content).into()),
            verdict: self.scan_upload(file).await?,
            name,
        };
        if attachment.verdict == ScanVerdict::Blocked {
            count_result(Operation::Attachment, "blocked");
        } else {
            let key = file_key(scope.chat, &attachment.id);
            charge.is_kept = true;
            let stored = self.blobs.put_blob(&key, content).await;
            charge.is_kept = stored.is_ok();
            stored.map_err(store_failure)?;
            count_result(Operation::Attachment, "stored");
        }
        Ok(attachment)
    }

    /// Charges a visitor's file to its budgets, and checks the room on the disks.
    fn admit_upload(
        &self,
        scope: UploadScope<'_>,
        budget_scope: BudgetScope,
        length: u64,
    ) -> Result<(StorageCharge, Option<InFlightFile<'_>>), Status> {
        if scope.person.is_staff() {
            return Ok((StorageCharge::default(), None));
        }

        let claim = StorageClaim {
            chat: scope.chat,
            contact: "",
            kind: StorageKind::Files,
            bytes: length.max(BLOCK_BYTES),
        };
        // The location of an S3 store is no path.
        let location = self.settings.attachments.as_ref();
        let disk = location.and_then(|path| block_in_place(|| rustix::fs::statvfs(path)).ok());
        let disk = disk.map(DiskSpace::from).unwrap_or_default();

        let in_flight = InFlightFile::new(&self.in_flight_bytes, claim.bytes);
        let total = self.in_flight_bytes.load(Ordering::SeqCst);
        let charge = self.driver.admit_file(budget_scope, claim, disk, total)?;
        Ok((charge, Some(in_flight)))
    }

    /// Writes a body to disk, so that slow uploads hold no memory.
    async fn spool_body(&self, length: u64, mut body: BodyDataStream) -> Result<File, Status> {
        let file = block_in_place(|| tempfile::tempfile_in(&self.spool));
        let (mut file, mut received) = (File::from_std(file.map_err(store_failure)?), 0);
        let began = Instant::now();
        while received <= length
            && let Ok(Some(Ok(chunk))) =
                timeout_at(next_deadline(began, received), body.next()).await
        {
            received += chunk.len() as u64;
            file.write_all(&chunk).await.map_err(store_failure)?;
        }
        if received != length {
            let problem = format!("{received} of {length} bytes arrived in time; upload it again");
            return Err(invalid("file", &problem));
        }
        file.flush().await.map_err(store_failure)?;
        Ok(file)
    }

    /// Returns a new file id if the uploader's side is below its limit. Each side has its own,
    /// because a shared limit would reveal the files of notes.
    async fn allocate_id(&self, scope: UploadScope<'_>) -> Result<String, Status> {
        let side = match scope.person {
            Person::Visitor => "visitor-",
            _ => "staff-",
        };
        self.settle_claim().await.map_err(store_failure)?;
        let stored = self.blobs.list_folder(&chat_folder(scope.chat)).await;
        let (stored, max) = (
            stored.map_err(store_failure)?,
            self.settings.attachments_per_chat,
        );
        if stored.iter().filter(|id| id.starts_with(side)).count() >= max {
            return Err(reject_status(&Reject::Full {
                field: "attachments".into(),
                limit: max as u64,
                retry_ms: Millis::ZERO,
            }));
        }
        Ok(format!("{side}{}", self.driver.new_id()))
    }

    async fn scan_upload(&self, mut file: File) -> Result<ScanVerdict, Status> {
        let Some(command) = &self.settings.attachment_scanner else {
            return Ok(ScanVerdict::Unscanned);
        };
        file.rewind().await.map_err(store_failure)?;
        let verdict = scanner::scan_file(command, file.into_std().await).await;
        verdict.map_err(|error| {
            tracing::warn!(
                error,
                "the attachment scanner failed; check --attachment-scanner"
            );
            count_result(Operation::Attachment, "scanner_failed");
            status_with_reason(
                StatusReason::FilesUnavailable,
                "the file cannot be scanned now; retry later",
            )
        })
    }

    /// Opens a file. Returns `None` if it was blocked or deleted.
    pub(crate) async fn open_file(
        &self,
        chat: &ChatId,
        file: &Attachment,
    ) -> Result<Option<BlobStream>, Status> {
        self.blobs
            .open_blob(&file_key(chat, &file.id))
            .await
            .map_err(store_failure)
    }

    /// Copies a file to another chat, unless that has it. Returns false if neither chat has it.
    pub async fn copy_file(
        &self,
        from: &ChatId,
        to: &ChatId,
        file: &Attachment,
    ) -> Result<bool, Status> {
        self.settle_claim().await.map_err(store_failure)?;
        if self.open_file(to, file).await?.is_some() {
            return Ok(true);
        }

        let _permit = self.storing.acquire().await;
        let Some(stream) = self.open_file(from, file).await? else {
            return Ok(false);
        };
        let content = stream.try_concat().await.map_err(store_failure)?;
        let key = file_key(to, &file.id);
        let stored = self.blobs.put_blob(&key, content).await;
        stored.map(|()| true).map_err(store_failure)
    }

    /// Lists the files of all chats but those in `erased`, for a backup. Blocks.
    pub async fn list_backup_parts(&self, erased: &BTreeSet<String>) -> anyhow::Result<SortedList> {
        self.settle_claim().await?;
        Ok(list_stored_parts(&self.blobs, erased, &self.spool).await?)
    }

    /// Opens a file for a backup. Returns `None` if it was deleted.
    pub async fn open_backup_part(
        &self,
        chat: &ChatId,
        id: &str,
    ) -> Result<Option<BlobStream>, BackupStoreError> {
        self.blobs.open_blob(&file_key(chat, id)).await
    }

    /// Deletes the file of a removed message. After a failure, a sweep deletes it.
    pub async fn delete_file(&self, chat: &ChatId, id: &str) {
        let deleted = async {
            self.settle_claim().await?;
            anyhow::Ok(self.blobs.delete_blob(&file_key(chat, id)).await?)
        };
        match deleted.await {
            Ok(()) => count_result(Operation::Attachment, "deleted"),
            Err(error) => record_store_failure(error),
        }
    }
}

/// Lists the files in an attachment store by their names in a backup, except for the chats in
/// `erased`. Blocks, and keeps the list in the directory `scratch`.
pub async fn list_stored_parts(
    blobs: &BlobStore,
    erased: &BTreeSet<String>,
    scratch: &Path,
) -> Result<SortedList, BackupStoreError> {
    let mut parts = ListSorter::new(scratch);
    let listed = blobs.visit_tree(CHATS_FOLDER, |file| {
        if let Some((chat, id)) = file.key.split_once('/')
            && !erased.contains(chat)
            && let Some(part) = BackupPart::attachment(chat, id, file.bytes)
        {
            parts.add_line(part.to_string());
        }
    });
    listed.await?;
    parts.finish()
}

/// Returns the time by which the next bytes of an upload must arrive.
fn next_deadline(began: Instant, received: u64) -> Instant {
    let at_minimum_rate = began + Duration::from_secs(received / BYTES_PER_SECOND_MIN);
    at_minimum_rate.min(Instant::now()) + PAUSE_MAX
}

/// Returns the key of a chat's folder. Nodes generate chat ids, so they are safe in a path.
fn chat_folder(chat: &ChatId) -> String {
    format!("{CHATS_FOLDER}/{chat}")
}

/// Returns the key of a file in the store.
pub fn file_key(chat: &ChatId, id: &str) -> String {
    format!("{}/{id}", chat_folder(chat))
}

fn record_store_failure(error: impl Display) {
    tracing::warn!(%error, "the attachment store failed");
    count_result(Operation::Attachment, "store_failed");
}

/// Records a failure and returns a status that hides the store's location.
fn store_failure(error: impl Display) -> Status {
    record_store_failure(error);
    status_with_reason(
        StatusReason::FilesUnavailable,
        "the attachment store is unavailable; retry later",
    )
}
