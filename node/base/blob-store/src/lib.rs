//! Stores backups and attachments in a directory or an S3-compatible object store.
//!
//! Nodes and the command line write backups with the same code, in this layout:
//!
//! | key | content |
//! |---|---|
//! | `ID-KIND.backup` | the state, and the history that is not archived yet; written last |
//! | `ID.pages` | the manifest: the keys of the pages that this backup needs; written first |
//! | `ID.parts` | a manifest of release 0.2 or earlier: the keys of the parts themselves |
//! | `pages/DIGEST` | the keys of some parts, shared by all backups that need exactly these |
//! | `parts-KEY/PART` | an archive file or an attachment, shared by all backups for that key |
//! | `*.erased` | ids of erased chats |
//! | `journal/LINEAGE-INDEX-DIGEST.KIND` | what was taken away up to a log index |
//! | `LINEAGE-INDEX.keys` | the API keys at a log index, from release 0.4 or earlier |
//! | `*.sweep` | a marker that exists while unused parts are deleted |
//! | `ID.store` | an empty file by which nodes recognise the store |
//!
//! Backups, parts and the journal may be encrypted. The other files hold only ids, so that a node
//! can thin backups without the private key.

use std::path::Path;

mod blobs;
mod directory;
mod encryption;
mod error;
mod identity;
mod journal;
mod lists;
mod manifest;
mod names;
mod reader;
mod room;
mod s3;
mod settings;
mod sorting;
mod store;
#[cfg(test)]
mod tests;
mod thinning;
mod writer;

pub use blobs::{BlobStore, BlobStream, stream_file};
pub use encryption::{BackupIdentity, BackupRecipient, RecipientError, create_key_file};
pub use error::BackupStoreError;
pub use journal::{JOURNAL_PART, JournalKind, NewJournalFile};
pub use lists::ApiKeyList;
pub use names::{BackupId, BackupKind, BackupPart, NameError, digest_name};
pub use reader::BackupReader;
pub use room::StoreRoom;
pub use sorting::{ListReader, ListSorter, SortedList, key_of_line};
pub use store::{BackupStore, StoredBackup};
pub use writer::{BackupJob, WrittenBackup};

/// A file in a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredFile {
    /// The key, relative to the listed folder.
    pub key: String,
    /// Its length in bytes.
    pub bytes: u64,
    /// Modification time in UTC milliseconds, by the store's clock.
    pub written_ms: i64,
}

#[derive(Debug)]
enum StoreBackend {
    Directory(directory::DirectoryStore),
    Store(s3::S3Store),
}

/// True if `location` is an S3 URL rather than a local path.
pub fn is_s3_url(location: &Path) -> bool {
    location
        .to_str()
        .is_some_and(|text| text.starts_with("s3://"))
}
