//! Pins leadership to a region.

use crate::ids::RegionId;
use crate::model::effect::{Answer, Reject};
use crate::model::nodes::LeadershipPin;
use crate::state::State;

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
