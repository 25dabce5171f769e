//! The audit log: actions of operators and supervisors, in the order they took effect.
//!
//! Records form a hash chain. A saved copy of the last digest reveals any later change, removal or
//! insertion.

use sha2::{Digest as _, Sha256};

use crate::ids::Millis;
use crate::model::access::Digest;

/// The head of the hash chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditChain {
    /// Number of records, which is also the number of the last record.
    pub records: u64,
    /// Digest of the last record; zeros if there is none.
    pub digest: Digest,
}

/// One audited action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// Counts from 1.
    pub number: u64,
    /// Log index of the command.
    pub index: u64,
    /// Time of the command.
    pub at: Millis,
    /// The actor that sent the command.
    pub actor: String,
    /// Description of the action. It is replicated state, so new wording needs a new
    /// [`crate::admin::feature_level`].
    pub what: String,
    /// See [`AuditEntry::digest_after`].
    pub digest: Digest,
}

impl AuditEntry {
    /// Returns the SHA-256 of these values, in order:
    /// - the previous digest
    /// - number, index, time and the length of `actor` (8 bytes each, big-endian)
    /// - `actor` and `what`
    pub fn digest_after(&self, before: &Digest) -> Digest {
        let mut digest = Sha256::new();
        digest.update(before);
        digest.update(self.number.to_be_bytes());
        digest.update(self.index.to_be_bytes());
        digest.update(self.at.to_be_bytes());
        digest.update((self.actor.len() as u64).to_be_bytes());
        digest.update(&self.actor);
        digest.update(&self.what);
        digest.finalize().into()
    }
}
