//! Storage errors and their fixes.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

/// The fix for a node whose data cannot be trusted. The steps depend on its cluster.
const REPAIR: &str = "See docs/operate/runbooks/damaged-disk.md";

/// The alternative for a node whose data is sound, but does not suit it.
const REPLACE: &str = "join with an empty directory and a token from `meridian cluster join-token NEW_ID --replaces ID`";

/// An error of the storage layer. Each names the path and, if possible, the fix.
///
/// A node never continues with untrusted data. Rejoining empty costs one snapshot, whereas an
/// undetected gap can lose acknowledged writes.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The data directory holds something that is not Meridian's.
    #[error(
        "{} is not Meridian's: give the node an empty data directory of its own",
        file.display()
    )]
    NotADatabase {
        /// The unexpected file or directory.
        file: PathBuf,
    },
    /// A restore or recovery was interrupted.
    #[error(
        "{} was left incomplete by an interrupted `restore` or `cluster recover`: empty it and run the \
         command again",
        dir.display()
    )]
    RestoreInterrupted {
        /// The data directory.
        dir: PathBuf,
    },
    /// Another process holds the directory.
    #[error(
        "{dir} is in use by another process (RocksDB LOCK): stop that process, or give this node a directory of its own"
    )]
    Locked {
        /// The database directory.
        dir: PathBuf,
    },
    /// A required file or record is missing.
    #[error(
        "{dir} holds a database but no {missing}: it is incomplete. {}",
        REPAIR
    )]
    Incomplete {
        /// The incomplete directory.
        dir: PathBuf,
        /// The missing file or record.
        missing: &'static str,
    },
    /// The database is gone, including the vote, so the node must not continue as the same voter.
    #[error(
        "{dir} is empty, but {left} is there: the database was lost. {}",
        REPAIR
    )]
    Lost {
        /// The database directory.
        dir: PathBuf,
        /// A remaining file that proves that the database existed.
        left: PathBuf,
    },
    /// The directory belongs to another node, group or cluster.
    #[error(
        "{dir} belongs to {found}, this is {expected}: correct the configuration, or {REPLACE}"
    )]
    WrongOwner {
        /// The database directory.
        dir: PathBuf,
        /// The recorded owner.
        found: String,
        /// The node that opened the directory.
        expected: String,
    },
    /// A record is damaged.
    #[error("{place} is corrupt: {what}. {}", REPAIR)]
    Corrupt {
        /// The file, or the directory and the record in it.
        place: String,
        /// The problem.
        what: String,
    },
    /// A snapshot file is damaged.
    #[error(
        "snapshot {path} is corrupt: {what}. If it is a backup, keep it and use another one. If it is a snapshot of a node, remove it: the node writes a new one"
    )]
    CorruptSnapshot {
        /// The file.
        path: PathBuf,
        /// The problem.
        what: String,
    },
    /// An archive file is damaged or missing. A running node repairs it from its peers.
    #[error("archive file {path} is corrupt: {what}")]
    CorruptArchive {
        /// The file.
        path: PathBuf,
        /// The problem.
        what: String,
    },
    /// Written by a newer version of this program.
    #[error(
        "{place} has format {found}, this version reads up to {supported}: start a version that knows format {found}, or {REPLACE}"
    )]
    NewerFormat {
        /// The file, or the directory and the record in it.
        place: String,
        /// The format found.
        found: u8,
        /// The newest format this version reads.
        supported: u8,
    },
    /// An intact record has a field or a value that this build does not know.
    #[error(
        "{place} holds data of a newer build, which this build would damage ({what}): run the \
         newer build. If writes are paused, cancel the rollback with `meridian cluster upgrade \
         --rules` and that build's rules id. To go back, restore a backup from before the upgrade"
    )]
    NewerData {
        /// The file, or the directory and the record in it.
        place: String,
        /// The unknown part.
        what: String,
    },
    /// A command in the log crashes the state machine, and will do so on every node.
    #[error(
        "log entry {index} ({kind}) cannot be applied: {what}. A restart will not help. Follow \
         docs/operate/runbooks/command-crashes.md, which checks all nodes before `meridian cluster \
         recover --before-index {index}` discards it"
    )]
    CommandCrashed {
        /// The command's log index.
        index: u64,
        /// The command's kind.
        kind: &'static str,
        /// The panic's message, or the decoder's error.
        what: String,
    },
    /// A file operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// An engine operation failed.
    #[error("database {dir}: {source}")]
    Database {
        /// The database directory.
        dir: PathBuf,
        /// The reason.
        source: EngineError,
    },
    /// An earlier write of the state failed: what is in memory is ahead of the disk.
    #[error("an earlier write of the state failed ({what}): check the disk and restart the node")]
    WriteFailed {
        /// The first failure.
        what: String,
    },
    /// An earlier sync failed; nothing written since can be relied on.
    #[error("an earlier sync to disk failed ({what}): check the disk and restart the node")]
    SyncFailed {
        /// The first failure.
        what: String,
    },
}

impl StorageError {
    /// Wraps an error of the operating system with the path it concerns.
    pub fn io(path: impl AsRef<Path>) -> impl FnOnce(io::Error) -> Self {
        let path = path.as_ref().to_owned();
        move |source| Self::Io { path, source }
    }

    /// Returns true if stored data is damaged or missing, so that no retry can help.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Incomplete { .. }
            | Self::Lost { .. }
            | Self::Corrupt { .. }
            | Self::CorruptArchive { .. } => true,
            Self::Database { source, .. } => source.is_damage,
            _ => false,
        }
    }
}

impl From<StorageError> for io::Error {
    fn from(error: StorageError) -> Self {
        io::Error::other(error)
    }
}

/// An engine-specific error.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub struct EngineError {
    cause: Box<dyn Error + Send + Sync>,
    /// True if the engine's files are damaged or missing.
    pub(crate) is_damage: bool,
}

impl EngineError {
    /// Wraps the engine's own error.
    pub fn new(source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self {
            cause: source.into(),
            is_damage: false,
        }
    }
}
