//! Limits the email that one staff member can send to strangers. Each node counts for itself.
//!
//! The core bounds the addresses of one chat. These limits count across chats.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use meridian_admission::access::chats::ChatCaller;
use meridian_core::ids::ChatId;
use meridian_core::model::access::Digest;
use meridian_core::model::outbox::ANSWER_ADDRESSES_MAX;
use meridian_core::state::Chat;
use meridian_engine::convert::command::RequestKey;
use meridian_rpc::rate_limit::RateLimiter;
use meridian_rpc::status::quota_used_up;
use meridian_telemetry::metrics;
use tonic::Status;

use super::EmailHandler;
use super::limits::Charges;

/// The limits of each staff member.
pub(super) struct StaffLimits {
    /// Addresses that they type: a contact's new one, or that of a transcript.
    addresses: StaffLimit<Digest>,
    /// Addresses that get their first copy in a chat. Messages have no request id, so the chat and
    /// the addresses identify their attempts.
    copies: StaffLimit<(ChatId, Vec<String>)>,
    follow_ups: StaffLimit<Digest>,
}

impl StaffLimits {
    pub(super) fn new() -> Self {
        Self {
            addresses: StaffLimit::new("new addresses", 10, 10),
            copies: StaffLimit::new("copies", 30, 2),
            follow_ups: StaffLimit::new("follow-ups", 30, 2),
        }
    }
}

/// A token bucket per staff member. `R` identifies a request across its attempts.
struct StaffLimit<R> {
    buckets: RateLimiter<String>,
    requests: Charges<(String, R)>,
    /// Completes "too many".
    what: &'static str,
}

impl<R: Hash + Eq> StaffLimit<R> {
    fn new(what: &'static str, burst: u32, refill_minutes: u64) -> Self {
        Self {
            buckets: RateLimiter::new(burst, Duration::from_mins(refill_minutes)),
            requests: Charges::for_requests(),
            what,
        }
    }

    /// Takes `count` tokens for all attempts of a request.
    fn admit(&self, staff: String, request: R, count: u32) -> Result<(), Status> {
        let key = (staff.clone(), request);
        let charge = || self.buckets.take_tokens(staff, count);

        self.requests.charge_once(key, charge).map_err(|delay| {
            metrics::observe_rejection("call", "rate_limit");
            let minutes = delay.as_secs() / 60 + 1;
            let problem = format!(
                "too many {} from you; try again in {minutes} min",
                self.what
            );
            quota_used_up("staff_emails", &problem)
        })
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
        limit: &StaffLimit<R>,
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

        limit.admit(name, request, count)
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
        let limit = StaffLimit::new("copies", 10, 60);
        let admit = |staff: &str, request: u32| limit.admit(staff.to_owned(), request, 2).is_ok();

        assert!((0..100).all(|_| admit("anna", 0)));
        assert_eq!((1..100).filter(|n| admit("anna", *n)).count(), 4);
        assert_eq!((0..100).filter(|n| admit("bert", *n)).count(), 5);
    }
}
