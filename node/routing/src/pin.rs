//! The region to which an operator pinned leadership.
//!
//! The core only replicates the pin so that it survives leader changes; the leader acts on it. It
//! is not configuration: applying a file leaves it unchanged.

use crate::ids::{Millis, RegionId};

/// Pins leadership to a region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeadershipPin {
    /// The region of the nodes that should lead. It need not be a configured routing region.
    pub region: RegionId,
    /// The actor that set the pin.
    pub by: String,
    /// Time of the command.
    pub at: Millis,
}
