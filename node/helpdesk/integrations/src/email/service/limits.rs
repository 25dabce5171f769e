//! Limits the email that one source can cause. Each node counts for itself.
//!
//! Anybody can write a customer's address into `From` or `Reply-To`. No limit on received email
//! therefore counts by an address alone. Each also counts by the machine that sent the email.

use std::hash::Hash;
use std::net::IpAddr;
use std::time::Duration;

use data_encoding::HEXLOWER;
use meridian_core::ids::Actor;
use meridian_core::limits::REQUEST_KEPT_MS;
use meridian_core::model::email::Envelope;
use meridian_engine::convert::command::RequestKey;
use meridian_environment::env::client_prefix;
use meridian_identity::address::{normalize_address, normalize_mailbox};
use meridian_rpc::rate_limit::RateLimiter;
use meridian_rpc::status::{StatusReason, limit_exceeded, status_with_reason};
use meridian_telemetry::metrics;
use sha2::{Digest as _, Sha256};
use tonic::Status;

use super::shares::MachineShares;
use crate::email::incoming::IncomingEmail;

/// Remembers what a limit has counted, because a sender repeats a request or an email for as long
/// as the cluster cannot write.
struct Charges<K>(RateLimiter<K>);

impl<K: Hash + Eq> Charges<K> {
    fn new(kept: Duration) -> Self {
        Self(RateLimiter::new(1, kept))
    }

    /// Calls `charge`, unless an earlier attempt with this key has paid.
    fn charge_once<E>(&self, key: K, charge: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        if self.0.check_token(&key).is_ok() {
            charge()?;
            // A simultaneous attempt may have taken the token.
            self.0.take_token(key).ok();
        }
        Ok(())
    }
}

/// A token bucket per source. `R` identifies a request across its attempts.
pub(super) struct SourceLimit<R = RequestName> {
    buckets: RateLimiter<String>,
    requests: Charges<(String, R)>,
    /// Names the limit in its error.
    pub(super) name: &'static str,
}

impl<R: Hash + Eq> SourceLimit<R> {
    pub(super) fn new(name: &'static str, burst: u32, refill_minutes: u64) -> Self {
        Self {
            buckets: RateLimiter::new(burst, Duration::from_mins(refill_minutes)),
            // A request is remembered no longer than the cluster keeps its answer, so a repeat
            // that acts again pays again.
            requests: Charges::new(REQUEST_KEPT_MS.to_std()),
            name,
        }
    }

    /// Takes `count` tokens for all attempts of a request, or returns the time until it can.
    pub(super) fn charge(&self, source: String, request: R, count: u32) -> Result<(), Duration> {
        let key = (source.clone(), request);
        let charge = || self.buckets.take_tokens(source, count);
        self.requests.charge_once(key, charge)
    }
}

impl SourceLimit {
    fn admit_request(&self, source: String, request: &RequestName) -> Result<(), Status> {
        let charged = self.charge(source, request.clone(), 1);
        charged.map_err(|_| self.reject())
    }

    fn admit(&self, source: String) -> Result<(), Status> {
        self.buckets.take_token(source).map_err(|_| self.reject())
    }

    fn reject(&self) -> Status {
        metrics::observe_rejection("call", "rate_limit");
        let problem = format!("too many emails {}; try again later", self.name);
        status_with_reason(StatusReason::Limit, problem)
    }
}

/// Identifies a request across its attempts, as the cluster does when it answers a retry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RequestName(String);

impl RequestName {
    pub(super) fn new(actor: &Actor, key: &RequestKey) -> Self {
        Self(format!("{actor} {}", HEXLOWER.encode(&key.digest)))
    }
}

/// The origin of a visitor's request for email.
#[derive(Clone, Debug)]
pub(super) struct EmailSource {
    /// `None` for a gateway, which calls for many visitors.
    pub(super) client: Option<IpAddr>,
    /// Names the person across their chats; empty = unknown.
    pub(super) contact: String,
    pub(super) request: RequestName,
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
    /// The replies that `repliers` has admitted. The retry of a postponed one is free.
    admitted_replies: Charges<String>,
    /// Other received emails, by their addresses and their subject, which a forger does not know.
    authors: SourceLimit,
    /// Emails without a reply address, by `From`. All users of a contact form share one.
    origins: RateLimiter<String>,
    /// All emails without a reply address, by their sending machines.
    pub(super) shares: MachineShares,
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
            admitted_replies: Charges::new(Duration::from_hours(24)),
            authors: SourceLimit::new("from this mailbox", 20, 10),
            origins: RateLimiter::new(200, Duration::from_secs(15)),
            shares: MachineShares::new(),
        }
    }

    /// Counts a request that sends an email or names an address for later ones.
    pub(super) fn admit_source(&self, source: &EmailSource) -> Result<(), Status> {
        let request = &source.request;
        if !source.contact.is_empty() {
            self.contacts
                .admit_request(source.contact.clone(), request)?;
        }
        if let Some(client) = source.client {
            self.clients.admit_request(client.to_string(), request)?;
        }
        Ok(())
    }

    /// Counts a request that sends an email at once, to an address that may be a stranger's.
    pub(super) fn admit_sender(&self, source: &EmailSource) -> Result<(), Status> {
        self.admit_source(source)?;
        if let Some(client) = source.client {
            self.senders
                .admit_request(client.to_string(), &source.request)?;
        }
        Ok(())
    }

    /// Counts a transcript or a code for its recipient.
    pub(super) fn admit_recipient(
        &self,
        address: &str,
        request: &RequestName,
    ) -> Result<(), Status> {
        self.recipients
            .admit_request(normalize_mailbox(address), request)
    }

    /// Counts a reply to an email that went to `address`. It ends the loops that headers miss.
    pub(super) fn admit_reply(&self, email: &IncomingEmail, address: &str) -> Result<(), Status> {
        let origin = name_origin(email, &normalize_address(address));
        self.admitted_replies
            .charge_once(email.id.clone(), || self.repliers.admit(origin))
    }

    /// Counts an email without a reply address. The limits that authors share only postpone it.
    pub(super) fn admit_question(
        &self,
        email: &IncomingEmail,
        envelope: &Envelope,
    ) -> Result<(), Status> {
        let origin = name_origin(email, &normalize_mailbox(&envelope.from));
        let postpone = |_: Duration| limit_exceeded("email", "too many new emails; retry");
        // The retries of a postponed email must not use up its author's limit.
        self.shares.check_email(email).map_err(postpone)?;
        self.origins.check_token(&origin).map_err(postpone)?;

        let reply_to = normalize_mailbox(&envelope.reply_to);
        let subject = HEXLOWER.encode(&Sha256::digest(email.subject.as_bytes()));
        self.authors
            .admit(format!("{origin} {reply_to} {subject}"))?;
        self.origins.take_token(origin).map_err(postpone)?;
        self.shares.count_email(email).map_err(postpone)
    }
}

/// Returns the key of an address together with the machine that sent its email.
///
/// All email may come through one relay, so a verified sender also counts apart from a forger.
fn name_origin(email: &IncomingEmail, address: &str) -> String {
    let client = email.headers.received.client.map(client_prefix);
    format!("{client:?} {:?} {address}", email.sender_check)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn name_request(number: u32) -> RequestName {
        RequestName(number.to_string())
    }

    fn build_source(contact: &str, request: u32) -> EmailSource {
        EmailSource {
            client: Some(IpAddr::from([192, 0, 2, 1])),
            contact: contact.to_owned(),
            request: name_request(request),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_attempts_of_a_request_count_once_while_its_answer_is_kept() {
        let limits = EmailLimits::new();
        let send_code = |request: u32| {
            let source = build_source("kim", request);
            limits.admit_sender(&source)?;
            limits.admit_recipient(KIM, &source.request)
        };

        assert!((0..100).all(|_| send_code(0).is_ok()));
        assert_eq!((1..100).filter(|n| send_code(*n).is_ok()).count(), 7);
        assert!(send_code(0).is_ok());

        // From now on, the same request would send another email.
        tokio::time::advance(Duration::from_mins(10)).await;
        assert!(send_code(0).is_err());
    }

    #[test]
    fn new_contacts_do_not_escape_the_limit_of_their_network() {
        let limits = EmailLimits::new();
        let admitted = (0..120).filter(|number| {
            let source = build_source(&format!("contact-{number}"), *number);
            limits.admit_source(&source).is_ok()
        });
        assert_eq!(admitted.count(), 60);
    }

    #[test]
    fn a_network_that_has_mailed_strangers_can_still_give_addresses() {
        let limits = EmailLimits::new();

        let admitted = (0..30).filter(|n| limits.admit_sender(&build_source("", *n)).is_ok());
        assert_eq!(admitted.count(), 20);
        assert!(limits.admit_source(&build_source("", 30)).is_ok());
    }

    const KIM: &str = "kim@example.com";

    /// Returns an email that the machine `192.0.2.{client}` has sent.
    fn build_email(client: u8, subject: &str) -> IncomingEmail {
        let raw = format!(
            "Received: from a (a [192.0.2.{client}])\nTo: help@example.com\n\
             Subject: {subject}\n\nHello"
        );
        IncomingEmail::parse(raw.as_bytes()).expect("an email")
    }

    fn build_envelope(from: &str, reply_to: &str) -> Envelope {
        Envelope {
            from: from.to_owned(),
            reply_to: reply_to.to_owned(),
            ..Envelope::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn forged_email_leaves_a_customer_s_limits_alone() {
        // `#` is each email's number. Kim's own email comes from the machine 1.
        for (client, from, reply_to, subject, admitted) in [
            (1, "eve@example.com", KIM, "Lamp", 20),
            (1, "forger#@example.com", KIM, "Lamp", 300),
            (1, KIM, "", "Buy", 20),
            (1, "k.im+#@example.com", "", "Buy", 20),
            (2, KIM, "", "Lamp", 20),
            (2, KIM, "", "Buy #", 200),
            // A busy contact form.
            (1, "noreply@forms.example", "user#@example.com", "Form", 200),
        ] {
            let limits = EmailLimits::new();
            let flood = (0..300).filter(|number: &u32| {
                let [from, reply_to, subject] =
                    [from, reply_to, subject].map(|text| text.replace('#', &number.to_string()));
                let envelope = build_envelope(&from, &reply_to);
                limits
                    .admit_question(&build_email(client, &subject), &envelope)
                    .is_ok()
            });
            assert_eq!(flood.count(), admitted, "{from} {subject}");

            let own = build_email(1, "Lamp");
            assert!(
                limits
                    .admit_question(&own, &build_envelope(KIM, ""))
                    .is_ok()
            );
            assert!(limits.admit_reply(&own, KIM).is_ok());
        }
    }

    /// Sends an email for each number, with its own `From`. Returns how many were admitted.
    ///
    /// In `machine`, `#` is one of 250 numbers.
    fn send_emails(limits: &EmailLimits, numbers: Range<u32>, machine: &str, spam: bool) -> usize {
        let mut email = build_email(1, "Buy");
        email.is_spam = spam;

        let admitted = numbers.filter(|number| {
            let machine = machine.replace('#', &(number % 250).to_string());
            email.headers.received.machine = machine.parse().ok();
            let envelope = build_envelope(&format!("{number}@a.example"), "");
            limits.admit_question(&email, &envelope).is_ok()
        });
        admitted.count()
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_from_one_machine_leaves_the_allowance_of_others() {
        for (machine, spam, admitted, other) in [
            ("192.0.2.1", true, 200, "192.0.2.2"),
            ("192.0.2.1", false, 500, "192.0.2.2"),
            ("192.0.2.#", false, 1_000, "192.0.3.1"),
            ("2001:db8::#", false, 500, "2001:db8:0:1::1"),
            ("2001:db8:0:#::1", false, 1_000, "2001:db8:1::1"),
            ("unknown", true, 400, "192.0.2.1"),
            ("unknown", false, 1_000, "192.0.2.1"),
        ] {
            let limits = EmailLimits::new();
            assert_eq!(send_emails(&limits, 0..2_300, machine, spam), admitted);

            // A provider's machine carries both kinds.
            for (sender, spam) in [(other, false), (other, true), (machine, !spam)] {
                let count = send_emails(&limits, 3_000..3_100, sender, spam);
                assert_eq!(count, 100, "{sender} beside {machine}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_senders_behind_a_hosted_filter_count_apart_within_its_share() {
        let limits = EmailLimits::new();
        let mut email = build_email(1, "Buy");
        email.headers.received.machine = "192.0.2.1".parse().ok();

        for (sender, expected) in [(1, 500), (2, 500), (3, 0)] {
            email.headers.received.previous_machine = Some([198, 51, 100, sender].into());
            let envelopes =
                (0..600).map(|n| build_envelope(&format!("{sender}.{n}@a.example"), ""));
            let admitted = envelopes.filter(|one| limits.admit_question(&email, one).is_ok());
            assert_eq!(admitted.count(), expected, "sender {sender}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_from_many_networks_is_bounded_and_spam_leaves_room_for_other_email() {
        let limits = EmailLimits::new();
        for spam in [true, false] {
            assert_eq!(send_emails(&limits, 0..2_300, "198.18.#.1", spam), 2_000);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn neither_a_forger_nor_retries_spend_a_customer_s_replies() {
        let limits = EmailLimits::new();
        let forged = (0..30).map(|number| build_email(2, &format!("Buy {number}")));
        let admitted = forged.filter(|email| limits.admit_reply(email, KIM).is_ok());
        assert_eq!(admitted.count(), 20);

        let own = build_email(1, "Lamp");
        assert!((0..30).all(|_| limits.admit_reply(&own, KIM).is_ok()));
    }

    #[test]
    fn spellings_of_a_recipient_share_a_limit() {
        let limits = EmailLimits::new();
        let admitted = (0..120).filter(|number| {
            let address = format!("An.na+{number}@example.com");
            limits
                .admit_recipient(&address, &name_request(*number))
                .is_ok()
        });
        assert_eq!(admitted.count(), 8);
    }
}
