//! Sends the emails of the outbox, and tells the core which nodes can.

use std::sync::Arc;
use std::time::Duration;

use meridian_base::address::normalize_mailbox;
use meridian_base::delivery::DeliveryError;
use meridian_base::env::MailServer;
use meridian_base::metrics::{Operation, count_result};
use meridian_base::rate_limit::RateLimiter;
use meridian_engine::driver::Driver;
use meridian_routing::command::Command;
use meridian_routing::ids::NodeId;
use meridian_routing::model::outbox::{Delivery, DeliveryId, DestinationKind};
use tokio::time::sleep;

use super::Mailer;
use crate::outbox::DeliverySender;

/// The emails that one mailbox may get at once, so that many chats cannot flood a stranger.
const RECIPIENT_BURST: u32 = 20;
/// The time in which a mailbox regains one email.
const RECIPIENT_INTERVAL: Duration = Duration::from_hours(1);
/// Interval for comparing the replicated list of email nodes with the facts.
const NODE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Composes emails and hands them to the mail server.
pub(crate) struct EmailSender {
    /// `None` on a node without `--smtp`.
    route: Option<(Mailer, Arc<dyn MailServer>)>,
    recipients: RecipientLimit,
}

impl EmailSender {
    pub(crate) fn new(mailer: Option<Mailer>, server: Option<Arc<dyn MailServer>>) -> Self {
        Self {
            route: mailer.zip(server),
            recipients: RecipientLimit::new(),
        }
    }
}

impl DeliverySender for EmailSender {
    const KIND: DestinationKind = DestinationKind::Email;

    async fn send(
        &self,
        driver: &Driver,
        id: &DeliveryId,
        delivery: &Delivery,
    ) -> Result<bool, DeliveryError> {
        let Some((mailer, server)) = &self.route else {
            return Err(DeliveryError::Unavailable("this node has no --smtp".into()));
        };
        let Some(email) = delivery.email() else {
            return Ok(false);
        };

        let Some(message) = mailer.compose_email(driver, id, delivery, email).await? else {
            return Ok(false);
        };
        // A read mark, an erasure or a new address may have come since the claim.
        if !driver.state().outbox().deliveries().contains_key(id) {
            return Ok(false);
        }
        if delivery.attempts == 1 && !self.recipients.admit_email(&email.address) {
            return Err(DeliveryError::Limited);
        }

        server.send_email(&message).await?;
        Ok(true)
    }

    fn count_attempt(result: &'static str) {
        count_result(Operation::Email, result);
    }
}

/// Keeps the replicated list of nodes with an SMTP server true. Runs until aborted.
pub(crate) async fn announce_email_node(driver: Arc<Driver>, sends: bool) {
    // An error means that the node stops.
    let _ = driver
        .lifecycle()
        .readiness()
        .wait_for(|ready| *ready)
        .await;

    loop {
        if let Some((node, sends)) = find_wrong_email_node(&driver, sends)
            && let Err(error) = driver
                .write_as_node(Command::SetEmailNode { node, sends })
                .await
        {
            tracing::debug!(%error, "the list of email nodes was not updated");
        }
        sleep(NODE_CHECK_INTERVAL).await;
    }
}

/// Returns a node that the list has wrong, and the truth. The leader covers removed nodes.
fn find_wrong_email_node(driver: &Driver, sends: bool) -> Option<(NodeId, bool)> {
    let own = driver.node_id();
    let listed = driver.state().meta().outbox.email_nodes.clone();
    if listed.contains(&own) != sends {
        return Some((own, sends));
    }
    if listed.is_empty() || !driver.is_leader() {
        return None;
    }

    let members = driver.group().ok()?.status().members;
    let removed = listed.into_iter().find(|node| !members.contains_key(node));
    removed.map(|node| (node, false))
}

struct RecipientLimit(RateLimiter<String>);

impl RecipientLimit {
    fn new() -> Self {
        Self(RateLimiter::new(RECIPIENT_BURST, RECIPIENT_INTERVAL))
    }

    /// Counts an email.
    fn admit_email(&self, address: &str) -> bool {
        self.0.take_token(normalize_mailbox(address)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_mailbox_share_its_limit() {
        let limit = RecipientLimit::new();
        assert!((0..20).all(|n| limit.admit_email(&format!("an.na+{n}@bücher.example"))));
        assert!(!limit.admit_email("Anna@Bücher.example"));
        assert!(!limit.admit_email("anna@xn--bcher-kva.example"));
        assert!(limit.admit_email("bruno@bücher.example"));
    }
}
