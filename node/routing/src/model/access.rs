//! API keys and the secret that signs visitor tokens.
//!
//! The core only replicates them; nodes do the authorization. They are not configuration: files
//! hold no secrets, and applying a file leaves them unchanged.

use crate::ids::{Millis, QueueId};

/// A SHA-256 digest.
pub type Digest = [u8; 32];

/// The signing key for visitor tokens: 32 random bytes, never printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Secret(pub [u8; 32]);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// A key that authenticates a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiKey {
    /// Its name, a plain id.
    pub id: String,
    /// The role that the key grants, as nodes name it; 1..=`limits::ROLE_BYTES_MAX` bytes.
    pub role: String,
    /// The only agent or supervisor that the key may act for; empty = any.
    pub subject: String,
    /// The only queues whose chats the key may access; empty = all.
    pub queues: Vec<QueueId>,
    /// Digest of the secret. The secret itself is not stored.
    pub secret: Digest,
    /// Expiry time; [`crate::limits::TIME_MAX`] = never.
    pub until: Millis,
    /// The actor that created the key.
    pub by: String,
    /// Time of the command.
    pub at: Millis,
}
