//! Limits the email that one source can cause. Each node counts for itself.

use std::net::IpAddr;
use std::time::Duration;

use meridian_core::model::email::Envelope;
use meridian_identity::address::normalize_mailbox;
use meridian_rpc::rate_limit::RateLimiter;
use meridian_rpc::status::{StatusReason, rate_limited, status_with_reason};
use meridian_telemetry::metrics;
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
    /// Emails to a signed reply address, which a forger of `From` does not have.
    repliers: SourceLimit,
    /// Other received emails, by the address that takes their answer.
    authors: SourceLimit,
    /// Emails without a reply address, by `From`. All users of a contact form share one.
    origins: RateLimiter<String>,
    /// All emails without a reply address.
    questions: RateLimiter<()>,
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
            authors: SourceLimit::new("from this mailbox", 20, 10),
            origins: RateLimiter::new(200, Duration::from_secs(15)),
            questions: RateLimiter::new(2_000, Duration::from_secs(1)),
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

    /// Counts an email without a reply address. Only its author's own limit bounces it.
    pub(super) fn admit_question(&self, envelope: &Envelope) -> Result<(), Status> {
        let origin = normalize_mailbox(&envelope.from);
        let postpone = |delay| rate_limited("too many new emails; retry", delay);
        // The retries of a postponed email must not use up its author's limit.
        self.origins.check_token(&origin).map_err(postpone)?;
        self.questions.check_token(&()).map_err(postpone)?;

        let author = Some(&envelope.reply_to).filter(|address| !address.is_empty());
        self.authors
            .admit(normalize_mailbox(author.unwrap_or(&envelope.from)))?;
        self.origins.take_token(origin).map_err(postpone)?;
        self.questions.take_token(()).map_err(postpone)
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

    /// Returns the number of admitted emails among 3,000. `#` is each email's number.
    fn count_questions(limits: &EmailLimits, from: &str, reply_to: &str) -> usize {
        let envelopes = (0..3_000).map(|number| Envelope {
            from: from.replace('#', &number.to_string()),
            reply_to: reply_to.replace('#', &number.to_string()),
            ..Envelope::default()
        });
        envelopes
            .filter(|e| limits.admit_question(e).is_ok())
            .count()
    }

    #[tokio::test(start_paused = true)]
    async fn forged_email_leaves_a_customer_s_replies_alone() {
        for (from, reply_to, admitted) in [
            ("kim@example.com", "", 20),
            ("k.im+#@example.com", "", 20),
            ("forger#@example.com", "kim@example.com", 20),
            // A busy contact form, and a flood from many addresses.
            ("noreply@forms.example", "user#@example.com", 200),
            ("forger#@example.com", "", 2_000),
        ] {
            let limits = EmailLimits::new();
            assert_eq!(count_questions(&limits, from, reply_to), admitted, "{from}");
            assert!(limits.admit_reply("kim@example.com").is_ok());
        }
    }

    #[test]
    fn spellings_of_a_recipient_share_a_limit() {
        let limits = EmailLimits::new();
        let addresses = (0..120).map(|number| format!("An.na+{number}@example.com"));
        let admitted = addresses.filter(|address| limits.admit_recipient(address).is_ok());
        assert_eq!(admitted.count(), 8);
    }
}
