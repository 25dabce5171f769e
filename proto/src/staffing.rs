//! Says which hours of a staffing table are short, so that the planner and the CLI agree.

use crate::livechat::v1::LanguageStaffing;

/// The least number of missing speakers that makes an hour short. People come whole, so the page
/// and the command show that as one missing speaker.
pub const MISSING_MIN: f64 = 0.1;
/// The least chats of an hour that can be short: one in ten weeks.
pub const CHATS_MIN: f64 = 0.1;

impl LanguageStaffing {
    /// Returns true if the language lacks speakers in an hour of the week. `staff` is the row's
    /// `scheduled` or `proposed`. An hour that the row does not have is not short.
    pub fn is_short(&self, staff: &[f64], hour: usize) -> bool {
        let speakers = self.needed.get(hour).zip(staff.get(hour));
        let has_chats = self.chats.get(hour).is_some_and(|it| *it >= CHATS_MIN);

        has_chats && speakers.is_some_and(|(needed, staff)| needed - staff >= MISSING_MIN)
    }
}
