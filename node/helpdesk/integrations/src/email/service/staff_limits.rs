//! Limits the email that one staff member can send to strangers. Each node counts for itself.
//!
//! The core bounds the addresses of one chat. These limits count across chats.

use std::hash::Hash;
use std::sync::Arc;

use meridian_admission::access::chats::ChatCaller;
use meridian_core::ids::ChatId;
use meridian_core::model::access::Digest;
use meridian_core::model::outbox::ANSWER_ADDRESSES_MAX;
use meridian_core::state::Chat;
use meridian_engine::convert::command::RequestKey;
use meridian_rpc::status::quota_used_up;
use meridian_telemetry::metrics;
use tonic::Status;

use super::EmailHandler;
use super::limits::SourceLimit;

/// The limits of each staff member.
pub(super) struct StaffLimits {
    /// Addresses that they type: a contact's new one, or that of a transcript.
    addresses: SourceLimit<Digest>,
    /// Addresses that get their first copy in a chat. Messages have no request id, so the chat and
    /// the addresses identify their attempts.
    copies: SourceLimit<(ChatId, Vec<String>)>,
    follow_ups: SourceLimit<Digest>,
}

impl StaffLimits {
    pub(super) fn new() -> Self {
        Self {
            addresses: SourceLimit::new("new addresses", 10, 10),
            copies: SourceLimit::new("copies", 30, 2),
            follow_ups: SourceLimit::new("follow-ups", 30, 2),
        }
    }
}

impl EmailHandler {
    /// Counts the staff's change of the address in `chats`, which belong to one contact.
    pub fn admit_staff_change(
        &self,
        caller: &ChatCaller,
        key: &RequestKey,
        chats: &[Arc<Chat>],
        address: &str,
    ) -> Result<(), Status> {
        let changed = chats.iter().filter(|chat| chat.details.email != address);
        let changed: Vec<_> = changed.collect();
        for chat in &changed {
            self.check_new_address(chat, address)?;
        }

        let is_routine = changed.iter().any(|chat| awaits_first_address(chat));
        if address.is_empty() || changed.is_empty() || is_routine {
            return Ok(());
        }
        self.admit_staff_address(caller, key)
    }

    /// Counts an address that a staff member has typed.
    pub fn admit_staff_address(&self, caller: &ChatCaller, key: &RequestKey) -> Result<(), Status> {
        self.admit_staff(&self.staff_limits.addresses, caller, key.digest, 1)
    }

    /// Counts the addresses that get their first copy in a chat.
    pub fn admit_copies(
        &self,
        caller: &ChatCaller,
        chat: &ChatId,
        addresses: Vec<String>,
    ) -> Result<(), Status> {
        let count = addresses.len() as u32;
        let request = (chat.clone(), addresses);
        self.admit_staff(&self.staff_limits.copies, caller, request, count)
    }

    /// Counts a follow-up.
    pub fn admit_follow_up(&self, caller: &ChatCaller, key: &RequestKey) -> Result<(), Status> {
        self.admit_staff(&self.staff_limits.follow_ups, caller, key.digest, 1)
    }

    /// Asks the core before any write, because it does not see the change of an evicted chat.
    pub(super) fn check_new_address(&self, chat: &Chat, address: &str) -> Result<(), Status> {
        let checked = self.driver.state().check_new_address(chat, address);
        checked.map_err(|_| {
            let problem = format!(
                "answers have been emailed to {ANSWER_ADDRESSES_MAX} addresses already; use one \
                 of them"
            );
            quota_used_up("answer_addresses", &problem)
        })
    }

    fn admit_staff<R: Hash + Eq>(
        &self,
        limit: &SourceLimit<R>,
        caller: &ChatCaller,
        request: R,
        count: u32,
    ) -> Result<(), Status> {
        let Some(name) = caller.name_limited_staff() else {
            return Ok(());
        };
        if !self.driver.state().sends_email() {
            return Ok(());
        }

        limit.charge(name, request, count).map_err(|delay| {
            metrics::observe_rejection("call", "rate_limit");
            let minutes = delay.as_secs() / 60 + 1;
            let problem = format!(
                "too many {} from you; try again in {minutes} min",
                limit.name
            );
            quota_used_up("staff_emails", &problem)
        })
    }
}

/// Returns true for a visitor's open chat that never had an address. Noting one is daily work.
fn awaits_first_address(chat: &Chat) -> bool {
    !chat.is_closed() && !chat.visit.follow_up && chat.list_addresses().all(String::is_empty)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_attempts_of_a_request_count_once_for_each_staff_member() {
        let limit = SourceLimit::new("copies", 10, 60);
        let admit = |staff: &str, request: u32| limit.charge(staff.to_owned(), request, 2).is_ok();

        assert!((0..100).all(|_| admit("anna", 0)));
        assert_eq!((1..100).filter(|n| admit("anna", *n)).count(), 4);
        assert_eq!((0..100).filter(|n| admit("bert", *n)).count(), 5);
    }
}
