//! Decides which identity a node requires of its attachment store and of its backup store.
//!
//! A node remembers the identity that it found at a location. It has none to remember after an
//! upgrade, a join, a restore or a change of the location, and then adopts the store that is there.
//! It never adopts an empty attachment store while chats have files, because that is most likely a
//! share that is not mounted. Any backup store may begin empty, since each node may have its own.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meridian_blob_store::{BlobStore, is_s3_url};
use meridian_core::ids::ChatId;
use meridian_core::model::conversation::ScanVerdict;
use meridian_engine::driver::Driver;
use meridian_engine::history::{HistoryError, HistoryReader};
use meridian_raft::{StoreRecord, StoreRole};

/// The folder of an attachment store that holds the files.
pub(crate) const CHATS_FOLDER: &str = "chats";
/// Number of chats that one read of the history asks for.
const PAGE_CHATS: usize = 1_000;

/// A node's claim to the store at a configured location.
pub struct StoreClaim {
    driver: Arc<Driver>,
    role: StoreRole,
    location: PathBuf,
    /// Set once a chat was found to have a file, so that retries do not search again.
    has_sent_files: AtomicBool,
}

impl StoreClaim {
    /// Creates the claim, without any I/O.
    pub fn new(driver: Arc<Driver>, role: StoreRole, location: &Path) -> Self {
        let absolute = std::path::absolute(location).ok();
        let absolute = absolute.filter(|_| !is_s3_url(location));
        Self {
            driver,
            role,
            location: absolute.unwrap_or_else(|| location.to_owned()),
            has_sent_files: AtomicBool::new(false),
        }
    }

    /// Tells the guard of `store` which identity to require, unless it knows.
    ///
    /// # Errors
    /// Fails if the node remembers no store at this location, and cannot adopt one now.
    pub async fn settle(&self, store: &BlobStore) -> anyhow::Result<()> {
        // The box keeps this rare work out of the future of every upload.
        store.learn_identity(Box::pin(self.recall_or_adopt())).await
    }

    async fn recall_or_adopt(&self) -> anyhow::Result<String> {
        let group = self.driver.group()?;
        let location = self.location.display().to_string();
        if let Some(record) = group.read_store_record(self.role)?
            && Path::new(&record.location) == Path::new(&location)
        {
            return Ok(record.identity);
        }

        let store = BlobStore::new(&self.location)?;
        let identity = match store.find_identity().await? {
            Some(identity) => identity,
            None => {
                anyhow::ensure!(
                    self.may_adopt(&store).await?,
                    "{location} is empty although chats have files, so nothing is written there: \
                     mount the store, or copy the files into it; if they are lost, create the \
                     empty file {}",
                    store.full_name("new.store")
                );
                store.create_identity(&self.driver.new_id()).await?
            }
        };

        let record = StoreRecord { identity, location };
        group.write_store_record(self.role, &record).await?;
        Ok(record.identity)
    }

    /// Returns true if a store without an identity can be the right one.
    async fn may_adopt(&self, store: &BlobStore) -> anyhow::Result<bool> {
        // Markers prove nothing, because release 0.4 wrote them into bare mount points too.
        if self.role == StoreRole::Backups || !store.is_folder_empty(CHATS_FOLDER).await? {
            return Ok(true);
        }

        if !self.has_sent_files.load(Ordering::Relaxed) {
            // A node that has just joined may lack the history.
            self.driver.wait_linearizable().await?;
            let has_files = search_history(&self.driver).await?;
            self.has_sent_files.store(has_files, Ordering::Relaxed);
        }
        Ok(!self.has_sent_files.load(Ordering::Relaxed))
    }
}

/// Returns true if any chat has a file. It searches in the order in which chats move, so it misses
/// none that closes or is archived meanwhile.
async fn search_history(driver: &Driver) -> Result<bool, HistoryError> {
    let history = driver.history();
    let mut ids: Vec<ChatId> = driver.state().chats().keys().cloned().collect();
    let mut after = ChatId::from("");
    loop {
        if search_chats(history, &ids).await? {
            return Ok(true);
        }
        ids = history.list_unpacked_chats(&after, PAGE_CHATS).await?;
        let Some(last) = ids.last() else { break };
        after = last.clone();
    }

    for digest in history.list_archive_digests().await? {
        let ids = history.list_packed_chats(digest).await?;
        if search_chats(history, &ids).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns true if a message or a note of these chats has a file that was stored.
async fn search_chats(history: &HistoryReader, mut ids: &[ChatId]) -> Result<bool, HistoryError> {
    while !ids.is_empty() {
        let page = ids.iter().take(PAGE_CHATS).cloned().collect();
        let chats = history.read_conversations(page).await?;
        ids = &ids[chats.len()..];

        let has_file = chats
            .into_iter()
            .flatten()
            .flat_map(|chat| chat.messages.into_iter().chain(chat.notes))
            .filter_map(|entry| entry.content?.attachment)
            .any(|file| file.verdict != ScanVerdict::Blocked);
        if has_file {
            return Ok(true);
        }
    }
    Ok(false)
}
