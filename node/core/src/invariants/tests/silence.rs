//! Tests invariant 26.

use super::*;
use crate::model::conversation::OwnerSilence;

#[test]
fn detects_a_silent_owner_without_a_timer_or_a_handover() {
    for silence in [
        OwnerSilence::Started,
        OwnerSilence::Warned,
        OwnerSilence::Overdue,
    ] {
        let forget_timer = |state: &mut State| {
            state.edit_conversation(&"first".into(), |c| {
                c.silence = silence;
                c.idle_due = None;
                c.last_visitor_number = c.public_count;
            });
        };
        assert_violation(InvariantFixture::with_active_chat(), forget_timer, "26:");
    }
}
