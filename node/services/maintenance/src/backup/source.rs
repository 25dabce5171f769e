//! Supplies the content of a backup, for the schedule and for `meridian backup create` alike.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use meridian_blob_store::{
    BackupId, BackupPart, BackupRecipient, BackupStore, BackupStoreError, BlobStream, JournalKind,
    ListSorter, NewJournalFile, SortedList, digest_name, key_of_line, stream_file,
};
use meridian_core::ids::ChatId;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::Driver;
use meridian_engine::history::HistoryError;
use meridian_engine::replay::ReplayPoint;
use meridian_integrations::attachment_store::{AttachmentStore, list_sent_ids};
use meridian_raft::ReplayError;
use meridian_runtime::blocking::spawn_blocking;
use meridian_storage::snapshot::SnapshotFile;
use meridian_time::UtcTime;
use prost::Message as _;
use tokio::fs::File;
use tokio::runtime::Handle;

use super::attachments::AttachmentIndex;
use super::journal::build_file;
use super::{VerifiedBackup, create_backup, last_applied_index};

const ERASED_PAGE_CHATS: usize = 10_000;
/// Length of the random end of a generated id that goes into a backup's name.
const NONCE_CHARS: usize = 6;

/// The data of this node that backups copy.
pub struct BackupSource {
    /// The node's driver.
    pub driver: Arc<Driver>,
    attachments: Option<Arc<AttachmentStore>>,
    index: Arc<AttachmentIndex>,
    pub(super) cluster: String,
    /// The directory for temporary lists of parts.
    pub(super) scratch: PathBuf,
    /// The public keys to encrypt for; empty = none.
    pub recipients: Vec<BackupRecipient>,
}

/// A backup that is ready to be stored. Dropping it deletes its temporary file.
pub struct PreparedBackup {
    /// The backup's name in a store.
    pub id: BackupId,
    /// The replicated state.
    pub state: SnapshotFile,
    /// The names of the archive files and attachments that the state needs.
    pub parts: SortedList,
    /// The reason that the attachments may be incomplete, if any.
    pub attachments_problem: Option<String>,
    /// The days that an earlier state lacks, because they have expired since; empty = none.
    pub expired: String,
}

fn failure(error: impl ToString) -> ReplayError {
    ReplayError::Failed(error.to_string())
}

/// Lists the archive files of `state` together with the `attachments`. Blocks.
fn sort_parts(
    mut parts: ListSorter,
    state: &SnapshotFile,
    attachments: &[SortedList],
) -> Result<SortedList, BackupStoreError> {
    for file in &state.header().archive {
        let part = BackupPart::Archive {
            digest: file.digest.clone(),
            bytes: file.bytes,
        };
        parts.add_line(part.to_string());
    }

    for list in attachments {
        parts.add_list(list)?;
    }
    parts.finish()
}

impl BackupSource {
    /// Creates the source, without any I/O.
    pub fn new(context: &NodeContext, attachments: Option<Arc<AttachmentStore>>) -> Arc<Self> {
        let settings = &context.settings;
        Arc::new(Self {
            driver: context.driver.clone(),
            attachments,
            index: Arc::new(AttachmentIndex::new(&settings.data_dir)),
            scratch: settings.data_dir.clone(),
            cluster: BackupId::cluster_label(&settings.cluster),
            recipients: settings.backup.backup_recipient.clone(),
        })
    }

    /// Writes and verifies the state, and lists the parts. Unless `may_be_stale` is set, the caller
    /// must have waited for a linearizable read.
    pub async fn prepare_backup(
        &self,
        moment: Option<ReplayPoint>,
        may_be_stale: bool,
    ) -> Result<PreparedBackup, ReplayError> {
        let is_current = moment.is_none() && !may_be_stale;
        let began_ms = self.driver.now();
        let (state, expired) = create_backup(&self.driver, moment).await?;
        // Nothing can check the file once it is encrypted, and it displaces older backups.
        let path = state.path().to_owned();
        let verified = spawn_blocking(move || VerifiedBackup::open(&path).map(drop)).await;
        verified.map_err(failure)?.map_err(failure)?;

        let header = state.header();
        let state_ms = header.backup.as_ref().map_or(0, |backup| backup.at_ms);
        let random = self.driver.new_id();
        let id = BackupId {
            cluster: self.cluster.clone(),
            at_ms: if is_current {
                began_ms.as_millis()
            } else {
                state_ms
            },
            log_index: last_applied_index(header),
            lineage: self.read_lineage().await.map_err(failure)?,
            nonce: random[random.len() - NONCE_CHARS..].to_owned(),
        };

        // The listing follows the state, so it has every file that a message names.
        let mut attachments = Vec::new();
        let added = self.add_attachments(&state, &mut attachments).await;
        let attachments_problem = added.err().map(|error| error.to_string());

        let file = state.clone();
        let sorter = ListSorter::new(&self.scratch);
        let parts = spawn_blocking(move || sort_parts(sorter, &file, &attachments)).await;
        let parts = parts.map_err(failure)?.map_err(failure)?;

        Ok(PreparedBackup {
            id,
            state,
            parts,
            attachments_problem,
            expired,
        })
    }

    /// Adds the stored attachments to `lists`, and those that their store has lost. The backup thus
    /// keeps the copies that earlier backups made. An error makes the backup partial.
    async fn add_attachments(
        &self,
        state: &SnapshotFile,
        lists: &mut Vec<SortedList>,
    ) -> anyhow::Result<()> {
        let stored = self.list_attachments().await?;
        let is_store_empty = self.attachments.is_some() && stored.is_empty();
        lists.push(stored.clone());

        let lost = self.list_lost_attachments(state, stored).await?;
        let Some(first) = lost.lines().next().transpose()? else {
            return Ok(());
        };
        let count = lost.len();
        lists.push(lost);

        tracing::warn!(count, first, "the attachment store lacks files of chats");
        anyhow::ensure!(
            !is_store_empty,
            "the attachment store is empty, but chats have files; restore them from a backup"
        );
        Ok(())
    }

    /// Lists the attachments that `state` names and `stored` lacks, unless they were deleted on
    /// purpose.
    async fn list_lost_attachments(
        &self,
        state: &SnapshotFile,
        stored: SortedList,
    ) -> anyhow::Result<SortedList> {
        let reader = self.driver.group()?.state_reader().clone();
        let index = self.index.clone();
        let state = state.clone();
        let absent =
            spawn_blocking(move || index.list_absent_parts(&state, reader.archive(), &stored));
        let absent = absent.await??;

        let mut lost = ListSorter::new(&self.scratch);
        for line in absent.lines() {
            let part: BackupPart = key_of_line(&line?).parse()?;
            if self.is_in_use(&part).await? {
                lost.add_line(part.to_string());
            }
        }
        Ok(spawn_blocking(move || lost.finish()).await??)
    }

    /// True for an attachment, unless its chat is erased or expired, or its message is removed.
    async fn is_in_use(&self, part: &BackupPart) -> anyhow::Result<bool> {
        let BackupPart::Attachment { chat, id, .. } = part else {
            return Ok(false);
        };
        let chat_id = ChatId::from(chat.as_str());
        let Some(chat) = self.driver.history().find_chat(&chat_id).await? else {
            return Ok(false);
        };

        Ok(list_sent_ids(self.driver.history(), chat)
            .await?
            .contains(id))
    }

    async fn list_attachments(&self) -> anyhow::Result<SortedList> {
        let Some(store) = self.attachments.clone() else {
            return Ok(SortedList::default());
        };

        // The file of an erased chat stays in the store while its deletion fails.
        let erased = self.list_erased_chats().await?;
        let runtime = Handle::current();
        let listing =
            tokio::task::spawn_blocking(move || runtime.block_on(store.list_backup_parts(&erased)));
        listing.await?
    }

    /// Opens a part. Returns `None` if it was deleted.
    pub async fn open_part(&self, part: &BackupPart) -> io::Result<Option<BlobStream>> {
        match (part, &self.attachments) {
            (BackupPart::Archive { digest, .. }, _) => self.open_archive_file(digest.clone()).await,
            (BackupPart::Attachment { chat, id, .. }, Some(store)) => {
                let chat = ChatId::from(chat.as_str());
                let opened = store.open_backup_part(&chat, id).await;
                opened.map_err(io::Error::other)
            }
            (BackupPart::Attachment { .. }, None) => Ok(None),
        }
    }

    /// Verifies an archive file first, because all later backups rely on this one copy.
    async fn open_archive_file(&self, digest: Vec<u8>) -> io::Result<Option<BlobStream>> {
        let group = self.driver.group().map_err(io::Error::other)?;
        let reader = group.state_reader().clone();
        let file = match File::open(reader.archive().file_path(&digest)).await {
            Ok(file) => file,
            Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(why) => return Err(why),
        };

        let verified = spawn_blocking(move || reader.archive().visit_blocks(&digest, |_| Ok(())));
        verified.await?.map_err(io::Error::other)?;
        Ok(Some(stream_file(file)))
    }

    /// Returns the tag that tells this cluster's backups from those of others with its name.
    pub(super) async fn read_lineage(&self) -> anyhow::Result<String> {
        let uuid = self.driver.group()?.status().cluster_uuid().to_owned();
        // A cluster that is formed again from the same members has the same UUID. Its first audit
        // record has another time.
        let records = self.driver.history().read_audit_records(1, 1).await?;
        let began = records.first().map_or(UtcTime::EPOCH, |record| record.at);

        Ok(digest_name(format!("{uuid}-{began}").as_bytes(), 4))
    }

    pub(super) async fn list_erased_chats(&self) -> Result<BTreeSet<String>, HistoryError> {
        let mut erased = BTreeSet::new();
        let mut after = ChatId::from("");
        loop {
            let history = self.driver.history();
            let page = history.list_erased_chats(&after, ERASED_PAGE_CHATS);
            let page = page.await?;
            let Some(last) = page.last() else {
                return Ok(erased);
            };

            after = last.clone();
            erased.extend(page.into_iter().map(String::from));
        }
    }

    /// Adds a file to the journal in `store`.
    ///
    /// # Errors
    /// The history is unreadable, or the store fails.
    pub async fn write_journal(
        &self,
        store: &BackupStore,
        kind: JournalKind,
    ) -> anyhow::Result<()> {
        let lineage = self.read_lineage().await?;
        let after = match kind {
            JournalKind::Whole => 0,
            JournalKind::Recent => store.find_journal_end(&lineage).await?,
        };

        let file = build_file(&self.driver, after).await?;
        // Another node may have been faster.
        if file.index <= after {
            return Ok(());
        }

        let new = NewJournalFile {
            lineage: &lineage,
            log_index: file.index,
            kind,
            content: file.encode_to_vec(),
            recipients: &self.recipients,
        };
        Ok(store.write_journal(new).await?)
    }

    /// Returns the number of chats that were ever erased.
    pub fn count_erased_chats(&self) -> u64 {
        self.driver.state().meta().archive.erased_chats
    }
}
