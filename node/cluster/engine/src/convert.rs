//! Converts between protobuf messages and the routing core's types; no other module does.
//!
//! [`command`] and [`entity`] handle the storage format, and [`api`] handles the public API.

mod access;
mod account;
pub mod api;
pub mod archive;
pub mod block;
pub mod bot;
pub mod channel;
mod chat;
pub mod command;
mod config;
mod conflict;
pub mod contact;
pub mod conversation;
pub mod email;
pub mod entity;
pub mod entry_view;
pub mod event;
pub mod formatting;
pub mod handover;
pub mod history;
pub mod hold;
mod hooks;
mod invitation;
pub mod journal;
mod model;
mod nodes;
pub mod outbox;
pub mod quality;
mod reply;
mod roster;
pub mod series;
pub(crate) mod stored;
pub mod time_fields;
mod timeline;
pub mod topic;
mod tracking;
pub mod translation;
pub mod turn;
pub mod typing;
pub mod view;
pub mod working_days;

pub use self::config::ConfigValue;

/// An error decoding a stored or replicated message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The bytes are not valid protobuf.
    #[error("{what} does not decode: {why}")]
    Decode {
        /// The kind of message.
        what: &'static str,
        /// The decoder's error.
        why: String,
    },
    /// A required field is missing, or has a value unknown to this version.
    #[error("{0} is missing or unknown; it may have been written by a newer version")]
    Missing(&'static str),
    /// Written by a newer version.
    #[error("format {found} is newer than {known}; run the version that wrote it, or a later one")]
    Newer {
        /// The format version of the message.
        found: u32,
        /// The newest supported format version.
        known: u32,
    },
}

#[cfg(test)]
pub(crate) mod tests;
