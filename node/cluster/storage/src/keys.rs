//! The keys of every record. All numbers are big-endian, so that keys sort as numbers do.
//!
//! | family | key |
//! |---|---|
//! | `raft_log` | group, index |
//! | `raft_meta` | group, name |
//! | `state`, `history` | group, generation, the machine's own key |
//! | `archive_index` | see the `archive` module |

/// The column family of log entries.
pub const LOG: &str = "raft_log";
/// The column family of Raft's own records.
pub const META: &str = "raft_meta";
/// The column family of the machine's state, all of it read at start.
pub const STATE: &str = "state";
/// The column family of history records, which are read by key on demand.
pub const HISTORY: &str = "history";
/// The column family that locates records in archive files.
pub const ARCHIVE_INDEX: &str = "archive_index";
/// Every column family of a database.
pub const FAMILIES: [&str; 5] = [LOG, META, STATE, HISTORY, ARCHIVE_INDEX];
/// Key prefix of the history rows that list unpacked bundles. The owner's digest follows it.
pub const OWNER_PREFIX: u8 = b'u';
/// Key prefix of the index of packed bundles. Four bytes of length and the owner's digest follow.
pub(crate) const PACKED_OWNER_PREFIX: u8 = b'o';

/// A record of `raft_meta`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetaKey {
    /// The directory's owner.
    Identity,
    /// The node's vote.
    Vote,
    /// The index at which the state was found to differ from the majority's.
    Diverged,
    /// The index of an applied entry that the other nodes lack, if that is why the state differs.
    UniqueWrites,
    /// The last entry that was applied at a start, until a majority has confirmed the state.
    UnconfirmedEntry,
    /// The clusters that have replaced this one.
    Successors,
    /// True if the node has learned of its own removal from the cluster.
    Removed,
    /// The end of the leader's log when it ordered a rebuild.
    RebuildOrder,
    /// The leader's position when it agreed to replace data that needs other rules.
    Outdated,
    /// The position that a rebuilding node must reach before its own log counts in elections.
    VoteFloor,
    /// The last index known to be committed.
    Committed,
    /// The last entry that Raft purged because a snapshot covers it.
    Purged,
    /// The last purged entry deleted from disk. If absent, all purged entries are deleted.
    Trimmed,
    /// Last applied entry, membership and live generation.
    Applied,
    /// The last completed archive run.
    Archived,
    /// The identity and the location of the node's attachment store.
    AttachmentStore,
    /// The identity and the location of the node's backup store.
    BackupStore,
}

impl MetaKey {
    /// Its name in the key, which is also its name in errors.
    pub fn name(self) -> &'static str {
        match self {
            Self::Identity => "identity",
            Self::Vote => "vote",
            Self::Diverged => "diverged",
            Self::UniqueWrites => "unique-writes",
            Self::UnconfirmedEntry => "unconfirmed-entry",
            Self::Successors => "successors",
            Self::Removed => "removed",
            Self::RebuildOrder => "rebuild-order",
            Self::Outdated => "outdated",
            Self::VoteFloor => "vote-floor",
            Self::Committed => "committed",
            Self::Purged => "purged",
            Self::Trimmed => "trimmed",
            Self::Applied => "applied",
            Self::Archived => "archived",
            Self::AttachmentStore => "attachment-store",
            Self::BackupStore => "backup-store",
        }
    }

    /// The key of this record of `group`.
    pub fn key(self, group: u32) -> Vec<u8> {
        let mut key = group.to_be_bytes().to_vec();
        key.extend_from_slice(self.name().as_bytes());
        key
    }
}

/// The key of the log entry at `index`.
pub fn log(group: u32, index: u64) -> [u8; 12] {
    let mut key = [0; 12];
    key[..4].copy_from_slice(&group.to_be_bytes());
    key[4..].copy_from_slice(&index.to_be_bytes());
    key
}

/// Returns the smallest key after the entry at `index`. Also works for `u64::MAX`.
pub fn log_after(group: u32, index: u64) -> [u8; 13] {
    let mut key = [0; 13];
    key[..12].copy_from_slice(&log(group, index));
    key
}

/// Returns the index in a log key, or `None` for a malformed key.
pub fn log_index(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.get(4..)?.try_into().ok()?))
}

/// Returns the exclusive upper bound of the log keys of `group`. Eight `0xff` bytes alone would
/// exclude the last index.
pub fn log_end(group: u32) -> [u8; 13] {
    let mut end = [0xff; 13];
    end[..4].copy_from_slice(&group.to_be_bytes());
    end
}

/// The first key of a generation, also the prefix of all its keys. Generations are far below
/// `u64::MAX`, so `generation(group, g + 1)` is always the end of `g`.
pub fn generation(group: u32, generation: u64) -> [u8; 12] {
    log(group, generation)
}

/// The key of a machine's `key`.
pub fn data(group: u32, generation_number: u64, key: &[u8]) -> Vec<u8> {
    [&generation(group, generation_number), key].concat()
}

/// The machine's key inside a data key.
pub fn data_key(key: &[u8]) -> &[u8] {
    key.get(12..).unwrap_or_default()
}

/// Returns the smallest key after all keys that start with `prefix`, which is not all `0xff`.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while end.pop_if(|byte| *byte == u8::MAX).is_some() {}
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end
}
