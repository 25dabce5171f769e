//! Names the timers of chats, for traces and recoveries.

use meridian_time::UtcTime;

use crate::ids::ChatId;
use crate::state::index::Deadline;
use crate::state::{Chat, State};

impl State {
    /// Lists the timers of open chats that are due for a command with this stamp, earliest first.
    pub fn list_due_chat_timers(&self, stamp: UtcTime) -> Vec<(&ChatId, &'static str)> {
        let now = self.meta.now.max(self.meta.time_of(stamp));
        let due = self.index.deadlines.iter().take_while(|(at, _)| *at <= now);
        due.filter_map(|(_, timer)| name_chat_timer(timer))
            .collect()
    }

    /// Returns the chat that a timer belongs to. For the timer of an assist, returns its parent.
    pub(in crate::behaviour) fn find_timer_chat(&self, timer: &Deadline) -> Option<&Chat> {
        let id = match timer {
            Deadline::Evict(id) => id,
            timer => name_chat_timer(timer)?.0,
        };

        let chat = self.chats.get(id)?;
        match &chat.assist {
            Some((parent, _)) => self.chats.get(parent).map(|parent| &**parent),
            None => Some(&**chat),
        }
    }
}

fn name_chat_timer(timer: &Deadline) -> Option<(&ChatId, &'static str)> {
    Some(match timer {
        Deadline::Offer(chat) => (chat, "offer"),
        Deadline::WrapUp(chat) => (chat, "wrap_up"),
        Deadline::Due(chat) => (chat, "deferral"),
        Deadline::NextStep(chat) => (chat, "relaxation_step"),
        Deadline::Reoffer(chat) => (chat, "reoffer"),
        Deadline::Language(chat) => (chat, "language_wait"),
        Deadline::Hold(chat) => (chat, "hold"),
        Deadline::Staff(chat) => (chat, "queue_staff"),
        Deadline::MaxWait(chat) => (chat, "max_wait"),
        Deadline::Pending(chat) => (chat, "pending"),
        Deadline::Lease(chat) => (chat, "visitor_reconnect"),
        Deadline::Target(chat) => (chat, "service_level"),
        Deadline::Customer(chat) => (chat, "customer_wait"),
        Deadline::Idle(chat) => (chat, "visitor_idle"),
        Deadline::Stay(chat) => (chat, "shift_end"),
        Deadline::Turn(chat) => (chat, "bot_turn"),
        Deadline::Escalated(chat) => (chat, "escalation"),
        Deadline::Shift(_)
        | Deadline::Grace(_)
        | Deadline::Evict(_)
        | Deadline::Visitor(_)
        | Deadline::Ramp(_)
        | Deadline::Slide(_)
        | Deadline::Reopen(_)
        | Deadline::Block(_)
        | Deadline::Break(_) => return None,
    })
}
