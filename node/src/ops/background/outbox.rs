//! Delivers the outbox while this node leads.
//!
//! A command deletes an email after the SMTP server has accepted it. If the leader fails in
//! between, the next one sends it again with the same `Message-ID`.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use governor::clock::MonotonicClock;
use governor::state::keyed::HashMapStateStore;
use governor::{Quota, RateLimiter};
use meridian_routing::command::Command;
use meridian_routing::ids::Millis;
use meridian_routing::limits::DAY_MS;
use meridian_routing::model::outbox::{EmailId, FINISHED_EMAILS_MAX, PendingEmail};
use tokio::time::{Instant, sleep};

use crate::base::metrics::files::count_email;
use crate::engine::driver::{Driver, WriteError};
use crate::features::email::{DeliveryError, Mailer};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which an undelivered email is dropped.
const DELIVERY_MS_MAX: Millis = 3 * DAY_MS as Millis;
/// Number of concurrent SMTP connections.
const BATCH_MAX: usize = 8;
/// The retry delay doubles from [`POLL_INTERVAL`] up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(15 * 60);
/// Limits the emails to one mailbox, so that many chats cannot flood a stranger.
const RECIPIENT_QUOTA: Quota =
    Quota::per_hour(NonZeroU32::MIN).allow_burst(NonZeroU32::new(20).unwrap());

/// Delivers due emails, and drops expired ones even without a mailer. Runs until aborted.
pub(crate) async fn run_outbox(driver: Arc<Driver>, mailer: Option<Mailer>) {
    let mut delivery = OutboxDelivery {
        driver,
        mailer,
        schedule: RetrySchedule::default(),
        recipients: RecipientLimit::new(),
    };
    loop {
        match delivery.deliver_batch().await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(error) => tracing::debug!(%error, "the outbox was not updated"),
        }
        delivery.recipients.0.retain_recent();
        sleep(POLL_INTERVAL).await;
    }
}

struct OutboxDelivery {
    driver: Arc<Driver>,
    mailer: Option<Mailer>,
    schedule: RetrySchedule,
    recipients: RecipientLimit,
}

impl OutboxDelivery {
    /// Handles some emails. Returns true if any left the outbox.
    async fn deliver_batch(&mut self) -> Result<bool, WriteError> {
        if self.driver.state().outbox().is_empty() || !self.driver.is_leader() {
            self.schedule.0.clear();
            return Ok(false);
        }
        let now = self.driver.now();
        let (mut finished, due) = self
            .schedule
            .select_emails(self.driver.state().outbox(), now);
        finished.iter().for_each(|_| count_email("expired"));
        if let Some(mailer) = &self.mailer
            && !due.is_empty()
        {
            // The tick confirms leadership, applies all read marks, and ends the collection of
            // messages for these emails.
            self.driver.propose_as_leader(Command::Tick).await?;
            let results = join_all(due.iter().map(|id| self.deliver_email(mailer, id))).await;
            for (id, result) in due.into_iter().zip(results) {
                if let Err(error) = &result {
                    tracing::warn!(chat = %id.chat, %error, "an email was not sent");
                }
                if let Err(DeliveryError::Transient(_)) = result {
                    count_email("retried");
                    self.schedule.back_off(id);
                } else {
                    count_email(result.unwrap_or("rejected"));
                    finished.push(id);
                }
            }
        }
        if finished.is_empty() {
            return Ok(false);
        }
        // This write also reaches a new leader.
        self.driver
            .write_as_node(Command::FinishEmails(finished))
            .await?;
        Ok(true)
    }

    /// Attempts one delivery and returns its metric label.
    async fn deliver_email(
        &self,
        mailer: &Mailer,
        id: &EmailId,
    ) -> Result<&'static str, DeliveryError> {
        let Some(email) = self.driver.state().outbox().get(id).cloned() else {
            return Ok("skipped");
        };
        let Some(message) = mailer.compose_email(&self.driver, id, &email).await? else {
            return Ok("skipped");
        };
        let is_retry = self.schedule.0.contains_key(id);
        if !is_retry && !self.recipients.admit_email(&email.address) {
            return Ok("limited");
        }
        mailer.relay.send_email(message).await?;
        Ok("sent")
    }
}

/// The time of each failed email's next attempt, and the delay before it.
#[derive(Default)]
struct RetrySchedule(BTreeMap<EmailId, (Instant, Duration)>);

impl RetrySchedule {
    /// Returns expired emails and the next ones to attempt. First attempts precede retries.
    fn select_emails(
        &mut self,
        outbox: &BTreeMap<EmailId, PendingEmail>,
        now: Millis,
    ) -> (Vec<EmailId>, Vec<EmailId>) {
        self.0.retain(|id, _| outbox.contains_key(id));
        let (mut expired, mut due, instant) = (Vec::new(), Vec::new(), Instant::now());
        for (id, email) in outbox.iter().filter(|(_, email)| email.due <= now) {
            let retry_at = self.0.get(id).map(|(at, _)| *at);
            if email.due <= now - DELIVERY_MS_MAX {
                expired.push(id);
            } else if retry_at.is_none_or(|at| at <= instant) {
                due.push((retry_at, email.due, id));
            }
        }
        if due.len() > BATCH_MAX {
            due.select_nth_unstable(BATCH_MAX);
        }
        let expired = expired.into_iter().take(FINISHED_EMAILS_MAX - BATCH_MAX);
        let due = due.into_iter().take(BATCH_MAX).map(|(.., id)| id);
        (expired.cloned().collect(), due.cloned().collect())
    }

    fn back_off(&mut self, id: EmailId) {
        let last = self.0.get(&id);
        let delay = last.map_or(POLL_INTERVAL, |(_, delay)| BACKOFF_MAX.min(*delay * 2));
        self.0.insert(id, (Instant::now() + delay, delay));
    }
}

struct RecipientLimit(RateLimiter<String, HashMapStateStore<String>, MonotonicClock>);

impl RecipientLimit {
    fn new() -> Self {
        Self(RateLimiter::hashmap_with_clock(
            RECIPIENT_QUOTA,
            MonotonicClock,
        ))
    }

    /// Counts an email. Ignores case, dots and `+tags`, as large providers do.
    fn admit_email(&self, address: &str) -> bool {
        let (user, domain) = address.rsplit_once('@').unwrap_or_default();
        let user = user.split('+').next().unwrap_or_default().replace('.', "");
        self.0
            .check_key(&format!("{user}@{domain}").to_lowercase())
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use meridian_routing::model::outbox::EmailKind;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_email_waits_backs_off_and_expires_after_three_days() {
        let id = EmailId {
            chat: "c1".into(),
            index: 7,
        };
        let email = PendingEmail {
            kind: EmailKind::Unread,
            address: String::new(),
            first_number: 1,
            last_number: 1,
            due: 100,
        };
        let (outbox, mut schedule) = ([(id.clone(), email)].into(), RetrySchedule::default());
        let (waits, is_due) = ((vec![], vec![]), (vec![], vec![id.clone()]));
        assert_eq!(schedule.select_emails(&outbox, 99), waits);
        assert_eq!(schedule.select_emails(&outbox, 100), is_due);
        for seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900] {
            schedule.back_off(id.clone());
            sleep(Duration::from_secs(seconds - 1)).await;
            assert_eq!(schedule.select_emails(&outbox, 100), waits);
            sleep(Duration::from_secs(1)).await;
            assert_eq!(schedule.select_emails(&outbox, 259_200_099), is_due);
        }
        assert_eq!(
            schedule.select_emails(&outbox, 259_200_100),
            (vec![id], vec![])
        );
    }

    #[test]
    fn spellings_of_one_mailbox_share_its_limit() {
        let limit = RecipientLimit::new();
        assert!((0..20).all(|n| limit.admit_email(&format!("an.na+{n}@example.com"))));
        assert!(!limit.admit_email("Anna@Example.com"));
        assert!(limit.admit_email("bruno@example.com"));
    }
}
