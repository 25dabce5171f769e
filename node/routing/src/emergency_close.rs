//! Emergency closes: an operator closes a queue or region regardless of its opening hours.
//!
//! A close lasts until a given time or until reopened. It is not configuration: applying a file
//! leaves it unchanged.

use crate::ids::*;

/// The target of an emergency close.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CloseTarget {
    /// New and waiting chats of the queue overflow or are deferred.
    Queue(QueueId),
    /// Agents of the region get no offers but keep their chats.
    Region(RegionId),
}

impl std::fmt::Display for CloseTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Queue(id) => write!(f, "queue '{id}'"),
            Self::Region(id) => write!(f, "region '{id}'"),
        }
    }
}

/// An emergency close of a queue or region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmergencyClose {
    /// End time; [`TIME_MAX`] = until reopened.
    pub until: Millis,
    /// Human-readable reason.
    pub why: String,
    /// The actor that requested the close.
    pub by: String,
}
