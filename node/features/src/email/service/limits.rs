//! Limits the email that one source can cause. Each node counts for itself.

use std::net::IpAddr;
use std::time::Duration;

use meridian_base::address::normalize_mailbox;
use meridian_base::metrics;
use meridian_base::rate_limit::RateLimiter;
use meridian_base::status::{StatusReason, status_with_reason};
use tonic::Status;

/// A token bucket per source.
struct SourceLimit {
    buckets: RateLimiter<String>,
    /// Completes "too many emails".
    scope: &'static str,
}

impl SourceLimit {
    fn new(scope: &'static str, burst: u32, refill_minutes: u64) -> Self {
        Self {
            buckets: RateLimiter::new(burst, Duration::from_mins(refill_minutes)),
            scope,
        }
    }

    fn admit(&self, source: String) -> Result<(), Status> {
        self.buckets.take_token(source).map_err(|_| {
            metrics::observe_rejection("call", "rate_limit");
            let problem = format!("too many emails {}; try again later", self.scope);
            status_with_reason(StatusReason::Limit, problem)
        })
    }
}

/// The origin of a visitor's request for email.
#[derive(Clone, Debug)]
pub(super) struct EmailSource {
    /// `None` for a gateway, which calls for many visitors.
    pub(super) client: Option<IpAddr>,
    /// Names the person across their chats; empty = unknown.
    pub(super) contact: String,
}

/// The limits on transcripts, codes, changes of address and replies.
pub(super) struct EmailLimits {
    /// New addresses and emails. An address gets email only after an answer.
    clients: SourceLimit,
    /// Emails that need no further act of the staff.
    senders: SourceLimit,
    contacts: SourceLimit,
    recipients: SourceLimit,
    repliers: SourceLimit,
}

impl EmailLimits {
    pub(super) fn new() -> Self {
        Self {
            // An office shares one address.
            clients: SourceLimit::new("from your network", 60, 5),
            senders: SourceLimit::new("from your network", 20, 30),
            contacts: SourceLimit::new("for one visitor", 10, 10),
            // Below the outbox's limit on a mailbox, so that a flood leaves room for answers.
            recipients: SourceLimit::new("to this address", 8, 120),
            repliers: SourceLimit::new("from this mailbox", 20, 10),
        }
    }

    /// Counts a request that sends an email or names an address for later ones.
    pub(super) fn admit_source(&self, source: EmailSource) -> Result<(), Status> {
        if !source.contact.is_empty() {
            self.contacts.admit(source.contact)?;
        }
        source
            .client
            .map_or(Ok(()), |client| self.clients.admit(client.to_string()))
    }

    /// Counts a request that sends an email at once, to an address that may be a stranger's.
    pub(super) fn admit_sender(&self, source: EmailSource) -> Result<(), Status> {
        let client = source.client;
        self.admit_source(source)?;
        client.map_or(Ok(()), |client| self.senders.admit(client.to_string()))
    }

    /// Counts a transcript or a code for its recipient.
    pub(super) fn admit_recipient(&self, address: &str) -> Result<(), Status> {
        self.recipients.admit(normalize_mailbox(address))
    }

    /// Counts a reply to an email that went to `address`. It ends the loops that headers miss.
    pub(super) fn admit_reply(&self, address: &str) -> Result<(), Status> {
        self.repliers.admit(normalize_mailbox(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_contacts_do_not_escape_the_limit_of_their_network() {
        let limits = EmailLimits::new();
        let admitted = (0..120).filter(|number| {
            let source = EmailSource {
                client: Some(IpAddr::from([192, 0, 2, 1])),
                contact: format!("contact-{number}"),
            };
            limits.admit_source(source).is_ok()
        });
        assert_eq!(admitted.count(), 60);
    }

    #[test]
    fn a_network_that_has_mailed_strangers_can_still_give_addresses() {
        let limits = EmailLimits::new();
        let source = EmailSource {
            client: Some(IpAddr::from([192, 0, 2, 1])),
            contact: String::new(),
        };

        let admitted = (0..30).filter(|_| limits.admit_sender(source.clone()).is_ok());
        assert_eq!(admitted.count(), 20);
        assert!(limits.admit_source(source).is_ok());
    }

    #[test]
    fn spellings_of_a_recipient_share_a_limit() {
        let limits = EmailLimits::new();
        let addresses = (0..120).map(|number| format!("An.na+{number}@example.com"));
        let admitted = addresses.filter(|address| limits.admit_recipient(address).is_ok());
        assert_eq!(admitted.count(), 8);
    }
}
