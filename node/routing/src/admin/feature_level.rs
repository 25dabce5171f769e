//! Feature levels let nodes of different versions work together during an upgrade.
//!
//! All replicas must come to the same state by the same commands. So a change of behaviour waits
//! until every member supports it: the leader then proposes [`Command::SetFeatureLevel`]. A level
//! never falls, and a node that does not support the level of its cluster refuses to run.
//!
//! To add a level, raise [`SUPPORTED`], list below what it changes, and ask for
//! `meta.feature_level` where the outcome differs. A new command is proposed only at its level.
//! - 1: everything up to release 0.1.
//!
//! [`Command::SetFeatureLevel`]: crate::command::Command::SetFeatureLevel

use crate::model::effect::{Answer, Reject};
use crate::state::State;

/// The newest feature level that this program supports.
pub const SUPPORTED: u32 = 1;

impl State {
    /// Raises the feature level. A lower one changes nothing.
    pub(crate) fn set_feature_level(&mut self, level: u32) -> Result<Answer, Reject> {
        self.meta.feature_level = self.meta.feature_level.max(level);
        Ok(Answer::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, StampedCommand};

    fn set_level(state: &mut State, level: u32) -> u32 {
        let index = state.meta().index + 1;
        let stamped = StampedCommand::new(index, 0, "", Command::SetFeatureLevel { level });
        state.apply(&stamped).result.expect("it is accepted");
        state.meta().feature_level
    }

    #[test]
    fn a_level_rises_and_never_falls() {
        let mut state = State::default();
        assert_eq!(state.meta().feature_level, 1);
        assert_eq!(set_level(&mut state, 3), 3);
        assert_eq!(set_level(&mut state, 2), 3);
        let parts = state.keys();
        let restored = State::restore(parts.iter().filter_map(|key| state.entity(key)));
        assert_eq!(restored.meta().feature_level, 3);
    }
}
