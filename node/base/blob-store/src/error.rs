//! The errors of stores and backup keys.

use std::path::PathBuf;

/// An error of a backup store.
#[derive(Debug, thiserror::Error)]
pub enum BackupStoreError {
    /// The location is malformed.
    #[error("{given}: {problem}")]
    Address {
        /// The location as given.
        given: String,
        /// The problem and its fix.
        problem: String,
    },
    /// An environment variable for S3 is missing or invalid.
    #[error("{variable} {problem}")]
    Environment {
        /// The variable.
        variable: &'static str,
        /// The problem and its fix. Never contains a secret.
        problem: String,
    },
    /// The store has no such bucket.
    #[error("there is no bucket '{bucket}' at {endpoint}: make it first, or name another")]
    NoBucket {
        /// The bucket name.
        bucket: String,
        /// The S3 endpoint.
        endpoint: String,
    },
    /// The location lacks the file that identifies the node's store.
    #[error(
        "{0} is missing, so this is not the node's store, and nothing is written there: mount the \
         store; if it was really emptied, create an empty file of that name"
    )]
    WrongStore(String),
    /// The node does not know yet which identity its store must have.
    #[error("this node has not adopted its store yet: run `meridian doctor`")]
    Unidentified,
    /// The backup does not exist.
    #[error("{0} does not exist: list the backups with `meridian backup list`")]
    Missing(String),
    /// The store denied access.
    #[error(
        "{endpoint} denied access to {place}: {why}; check AWS_ACCESS_KEY_ID, \
         AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, and their list, get and put permissions"
    )]
    AccessDenied {
        /// The S3 endpoint.
        endpoint: String,
        /// The requested URL.
        place: String,
        /// The store's error message.
        why: String,
    },
    /// The store does not answer.
    #[error(
        "{endpoint} cannot be reached: {why}; check AWS_ENDPOINT_URL and the network, then try again"
    )]
    Unreachable {
        /// The S3 endpoint.
        endpoint: String,
        /// The network error.
        why: String,
    },
    /// The store holds no backup.
    #[error("{0} holds no backup: give the location of --backup-to or of `meridian backup create`")]
    Empty(String),
    /// The newest backup of a store may not be the wanted one.
    #[error(
        "the newest backup, {newest}, does not continue {other}: name one backup instead of the \
         store; `meridian backup list` shows all"
    )]
    Ambiguous {
        /// The newest backup.
        newest: String,
        /// A backup of another cluster, or one that the newest does not continue.
        other: String,
    },
    /// An archive file of the backup is not in the store.
    #[error(
        "{place} lacks {part}, which the backup needs: copy the whole store with all its \
         folders, or use another backup"
    )]
    MissingPart {
        /// The store.
        place: String,
        /// The part's name.
        part: String,
    },
    /// A file of the journal is damaged, or the private key does not open it.
    #[error(
        "the journal's file {place} cannot be read: {why}. If the backups' key has changed, put \
         both private keys into the --identity file. Otherwise move that file out of the store, \
         and repeat the removals of access and messages that the summary does not list"
    )]
    Journal {
        /// The file.
        place: String,
        /// The cause.
        why: String,
    },
    /// The parts that a backup needs are unknown.
    #[error(
        "{0} has no .pages or .parts file, so no unused part is deleted: give it its old name, or \
         move it out of the store"
    )]
    MissingManifest(String),
    /// Some of the parts that a backup needs are unknown.
    #[error(
        "{backup} needs the list {page}, which is missing or damaged, so no unused part is \
         deleted: delete that list if it exists, and move the backup out of the store if the next \
         one does not write the list again"
    )]
    MissingPage {
        /// The backup.
        backup: String,
        /// The page's key in the store.
        page: String,
    },
    /// The node could not supply a file.
    #[error("{file} cannot be copied: {why}")]
    Source {
        /// The file's name in the store.
        file: String,
        /// The cause.
        why: std::io::Error,
    },
    /// A store on the node's own disk may not grow by the next backup.
    #[error(
        "{place} has no room for a backup of {} MB, because it may use only {} MB of the node's \
         own disk: enlarge the disk, or give another --backup-to",
        needed.div_ceil(1_000_000),
        allowed / 1_000_000
    )]
    NoRoom {
        /// The store.
        place: String,
        /// The bytes that the backup would add.
        needed: u64,
        /// The bytes that the store may hold.
        allowed: u64,
    },
    /// The caller stopped the work.
    #[error("the backup was stopped")]
    Stopped,
    /// A file is encrypted, and no private key was given.
    #[error("{0} is encrypted: give the file from `meridian backup keygen` as --identity")]
    KeyRequired(String),
    /// A file is encrypted for another key.
    #[error("{0} is encrypted for another key: give the matching private key as --identity")]
    WrongKey(String),
    /// An encrypted file is damaged.
    #[error("{place} cannot be decrypted ({why}): use another backup")]
    Undecryptable {
        /// The file.
        place: String,
        /// The cause.
        why: String,
    },
    /// A key file is unusable.
    #[error("{}: {problem}", path.display())]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// The problem and its fix.
        problem: &'static str,
    },
    /// The received data does not match the announced length.
    #[error(
        "the backup is incomplete or corrupt: received {arrived} bytes of {announced}; try again"
    )]
    Incomplete {
        /// Bytes that arrived.
        arrived: u64,
        /// Bytes that were announced.
        announced: u64,
    },
    /// A file operation failed.
    #[error("{}: {why}", path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        why: std::io::Error,
    },
    /// Any other error response of the store.
    #[error("{place}: {why}")]
    Store {
        /// The requested URL.
        place: String,
        /// The store's error message.
        why: String,
    },
    /// A failed upload could not be aborted, so its parts may remain in the store.
    #[error(
        "{failed}; the multipart upload could not be aborted ({why}): abort it in the store to \
         free its parts"
    )]
    AbortFailed {
        /// The error of the upload.
        failed: Box<BackupStoreError>,
        /// The error of the abort.
        why: Box<BackupStoreError>,
    },
}
