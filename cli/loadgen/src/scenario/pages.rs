//! The section `[pages]` of a scenario.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The agents for whom a run has one supervisor by default.
const AGENTS_PER_SUPERVISOR: u32 = 25;

/// The pages that are open besides those of visitors and agents. They need `visitors.browser`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PagesSection {
    /// Page views per real second by people who never open the chat, 0 to 10,000. Default: 10.
    pub passers_by: f64,
    /// The number of supervisors who watch the Now page, 0 to 10,000. Default: one for 25 agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub supervisors: Option<u32>,
}

impl Default for PagesSection {
    fn default() -> Self {
        Self {
            passers_by: 10.0,
            supervisors: None,
        }
    }
}

impl PagesSection {
    /// Returns the number of supervisors for a team of `agents`.
    pub(crate) fn count_supervisors(&self, agents: u32) -> u32 {
        let usual = agents.div_ceil(AGENTS_PER_SUPERVISOR);
        self.supervisors.unwrap_or(usual)
    }

    /// Returns the number and the time of each page view in a period.
    pub(crate) fn list_views(
        &self,
        period: Range<Instant>,
    ) -> impl Iterator<Item = (u64, Instant)> + use<> {
        let length = period.end - period.start;
        let count = (length.as_secs_f64() * self.passers_by) as u64;
        (0..count).map(move |n| (n, period.start + length.mul_f64(n as f64 / count as f64)))
    }
}
