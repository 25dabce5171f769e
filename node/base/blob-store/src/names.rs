//! The names of backups and their parts. A name says all that thinning needs to know.

use std::fmt;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use sha2::{Digest as _, Sha256};

pub(crate) const BACKUP_EXTENSION: &str = ".backup";
pub(crate) const MANIFEST_EXTENSION: &str = ".pages";
/// The extension of the manifests up to release 0.2, which list every part.
pub(crate) const FLAT_MANIFEST_EXTENSION: &str = ".parts";
pub(crate) const PAGES_FOLDER: &str = "pages";
pub(crate) const PARTS_FOLDER_PREFIX: &str = "parts-";
const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// A text that is not the name of a backup or a part.
#[derive(Debug, thiserror::Error)]
#[error("is not a name that a node has given")]
pub struct NameError;

/// Returns the first `bytes` of the SHA-256 of `content`, in hex.
pub fn digest_name(content: &[u8], bytes: usize) -> String {
    HEXLOWER.encode(&Sha256::digest(content)[..bytes])
}

fn is_portable(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

/// Identifies one attempt at a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupId {
    /// The cluster's name, with `_` for characters that are not portable.
    pub cluster: String,
    /// Time at which the state was current, in UTC milliseconds. Names keep whole seconds.
    pub at_ms: i64,
    /// Index of the last log entry in the state.
    pub log_index: u64,
    /// Tells apart clusters of one name, such as a cluster and one restored from it.
    pub lineage: String,
    /// Random letters and digits, so that concurrent writers never share a name.
    pub nonce: String,
}

impl BackupId {
    /// Returns the portable form of a cluster's name.
    pub fn cluster_label(name: &str) -> String {
        name.replace(|c| !is_portable(c), "_")
    }

    /// Returns the name of the backup's file.
    pub fn file_name(&self, kind: BackupKind) -> String {
        format!("{self}-{}{BACKUP_EXTENSION}", kind.as_str())
    }

    pub(crate) fn manifest_name(&self) -> String {
        format!("{self}{MANIFEST_EXTENSION}")
    }

    /// Parses the name of a backup's file. Returns `None` for a renamed one.
    pub(crate) fn of_file(name: &str) -> Option<(Self, BackupKind)> {
        let (id, kind) = name.strip_suffix(BACKUP_EXTENSION)?.rsplit_once('-')?;
        let kind = BackupKind::ALL.into_iter().find(|k| k.as_str() == kind)?;
        Some((id.parse().ok()?, kind))
    }

    pub(crate) fn of_manifest(name: &str) -> Option<Self> {
        let id = name.strip_suffix(MANIFEST_EXTENSION);
        id.or(name.strip_suffix(FLAT_MANIFEST_EXTENSION))?
            .parse()
            .ok()
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_millisecond(self.at_ms).unwrap_or_default();
        write!(
            f,
            "{}-{}-{:012}-{}-{}",
            self.cluster,
            time.strftime(TIME_FORMAT),
            self.log_index,
            self.lineage,
            self.nonce
        )
    }
}

impl FromStr for BackupId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let fields: Vec<&str> = text.rsplitn(5, '-').collect();
        let [nonce, lineage, log_index, time, cluster] = fields[..] else {
            return Err(NameError);
        };
        if !text.chars().all(is_portable) {
            return Err(NameError);
        }

        let time = DateTime::strptime(TIME_FORMAT, time).map_err(|_| NameError)?;
        let time = Offset::UTC.to_timestamp(time).map_err(|_| NameError)?;
        Ok(Self {
            cluster: cluster.to_owned(),
            at_ms: time.as_millisecond(),
            log_index: log_index.parse().map_err(|_| NameError)?,
            lineage: lineage.to_owned(),
            nonce: nonce.to_owned(),
        })
    }
}

/// The kind of a backup, which decides how long it is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupKind {
    /// A node wrote it. It is thinned.
    Scheduled,
    /// An operator asked for it. It stays until it expires.
    Manual,
    /// It has all chats, but some attachments could not be read.
    Partial,
    /// A node wrote it, and it lacks attachments that no store has any more. An older backup is no
    /// better, so it replaces those like a complete one, and erased data still leaves on time.
    Lossy,
}

impl BackupKind {
    const ALL: [Self; 4] = [Self::Scheduled, Self::Manual, Self::Partial, Self::Lossy];

    /// Returns the word in file names.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::Manual => "manual",
            Self::Partial => "partial",
            Self::Lossy => "lossy",
        }
    }
}

/// An immutable file that several backups share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupPart {
    /// An archive file.
    Archive {
        /// The digest that names the file.
        digest: Vec<u8>,
        /// Its length.
        bytes: u64,
    },
    /// An attachment.
    Attachment {
        /// The chat's id.
        chat: String,
        /// The file's id within the chat.
        id: String,
        /// Its length. The copy of a half-written upload thus never passes for the whole file.
        bytes: u64,
    },
}

impl BackupPart {
    /// Returns the length before encryption.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Archive { bytes, .. } | Self::Attachment { bytes, .. } => *bytes,
        }
    }

    /// Returns true if `name` is that of an attachment.
    pub(crate) fn names_attachment(name: &str) -> bool {
        name.starts_with("attachment.")
    }

    /// Describes an attachment. Returns `None` for names that no node generates.
    pub fn attachment(chat: &str, id: &str, bytes: u64) -> Option<Self> {
        let are_plain = [chat, id]
            .iter()
            .all(|name| !name.is_empty() && name.chars().all(|c| c != '.' && is_portable(c)));
        are_plain.then(|| Self::Attachment {
            chat: chat.to_owned(),
            id: id.to_owned(),
            bytes,
        })
    }
}

impl fmt::Display for BackupPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Archive { digest, bytes } => {
                write!(f, "archive.{}.{bytes}", HEXLOWER.encode(digest))
            }
            Self::Attachment { chat, id, bytes } => write!(f, "attachment.{chat}.{id}.{bytes}"),
        }
    }
}

impl FromStr for BackupPart {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let (name, bytes) = text.rsplit_once('.').ok_or(NameError)?;
        let bytes = bytes.parse().map_err(|_| NameError)?;

        match name.split('.').collect::<Vec<_>>()[..] {
            ["archive", digest] => {
                let digest = HEXLOWER.decode(digest.as_bytes()).map_err(|_| NameError)?;
                Ok(Self::Archive { digest, bytes })
            }
            ["attachment", chat, id] => Self::attachment(chat, id, bytes).ok_or(NameError),
            _ => Err(NameError),
        }
    }
}
