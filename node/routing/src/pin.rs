//! Stores the region to which an operator pinned leadership.
//!
//! The core only replicates the pin so that it survives leader changes; the leader acts on it. It
//! is not configuration: applying a file leaves it unchanged.

use crate::effect::{Answer, Reject};
use crate::ids::{Millis, RegionId};
use crate::state::State;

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

impl State {
    /// Pins leadership to a region, replacing any previous pin. `None` removes the pin.
    pub(crate) fn pin_leader(
        &mut self,
        region: Option<&RegionId>,
        by: &str,
    ) -> Result<Answer, Reject> {
        let at = self.meta.now;
        self.meta.pin = region.map(|region| LeadershipPin {
            region: region.clone(),
            by: by.to_owned(),
            at,
        });
        Ok(Answer::Done)
    }
}
