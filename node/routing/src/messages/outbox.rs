//! Queues, claims and finishes deliveries of any destination.

use crate::ids::ChatId;
use crate::model::effect::{Answer, Reject};
use crate::model::outbox::*;
use crate::state::{EntityKey, State};

/// Suggested delay before a retry when the outbox is full.
const FULL_RETRY_MS: u32 = 60_000;

impl State {
    /// Returns the deliveries that are not finished.
    pub fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    /// Adds a delivery. Rejects it if the outbox is full.
    pub(super) fn queue_delivery(
        &mut self,
        chat: &ChatId,
        delivery: Delivery,
    ) -> Result<(), Reject> {
        let kind = delivery.destination.kind();
        if self.outbox.is_full(kind) {
            return Err(Reject::Full {
                field: "outbox".into(),
                limit: kind.policy().queued_max as u64,
                retry_ms: FULL_RETRY_MS,
            });
        }

        // One command may queue several deliveries for a chat.
        let newest = self.outbox.deliveries_of(chat).last();
        let free = newest.map_or(0, |(id, _)| id.index + 1);
        let id = DeliveryId {
            chat: chat.clone(),
            index: free.max(self.meta.index),
        };
        self.put_delivery(id, delivery);
        Ok(())
    }

    pub(super) fn put_delivery(&mut self, id: DeliveryId, delivery: Delivery) {
        self.outbox.insert(id.clone(), delivery);
        self.work.dirty.push(EntityKey::Delivery(id));
    }

    /// Deletes a delivery without a result, and returns it.
    pub(super) fn remove_delivery(&mut self, id: &DeliveryId) -> Option<Delivery> {
        let delivery = self.outbox.remove(id)?;
        self.work.dirty.push(EntityKey::Delivery(id.clone()));
        Some(delivery)
    }

    pub(super) fn check_not_paused(&self) -> Result<(), Reject> {
        if self.meta.outbox.paused {
            let problem = "deliveries are paused; run `meridian deliveries resume`";
            return Err(Reject::Conflict(problem.into()));
        }
        Ok(())
    }

    /// Reserves deliveries for one attempt each. Skips those that are gone or not ready.
    pub(crate) fn claim_deliveries(&mut self, ids: &[DeliveryId]) -> Result<Answer, Reject> {
        self.check_not_paused()?;

        let now = self.meta.now;
        for id in ids {
            let known = self.outbox.deliveries().get(id);
            let Some(ready) = known.filter(|delivery| delivery.ready_at <= now) else {
                continue;
            };

            let claimed = Delivery {
                ready_at: now + ready.destination.kind().policy().claim_ms(),
                attempts: ready.attempts.saturating_add(1),
                claim: self.meta.index,
                ..ready.clone()
            };
            self.put_delivery(id.clone(), claimed);
        }
        Ok(Answer::Done)
    }

    /// Records the results of attempts.
    pub(crate) fn report_attempts(&mut self, reports: &[AttemptReport]) -> Result<Answer, Reject> {
        for report in reports {
            self.report_attempt(report);
        }
        Ok(Answer::Done)
    }

    fn report_attempt(&mut self, report: &AttemptReport) {
        let Some(delivery) = self.outbox.deliveries().get(&report.id) else {
            return;
        };
        // A later attempt may still succeed. A success counts however late it is reported.
        if delivery.claim != report.claim && report.result != AttemptResult::Sent {
            return;
        }

        if report.result != AttemptResult::Retry {
            return self.finish_delivery(&report.id, report.result, &report.reason);
        }
        let policy = delivery.destination.kind().policy();
        let backoff = policy.backoff_ms(delivery.attempts);
        let postponed = Delivery {
            ready_at: self.meta.now + backoff.max(report.retry_after_ms.into()),
            claim: 0,
            ..delivery.clone()
        };
        self.put_delivery(report.id.clone(), postponed);
    }

    /// Deletes a delivery, and tells its chat the result.
    fn finish_delivery(&mut self, id: &DeliveryId, result: AttemptResult, reason: &str) {
        let Some(delivery) = self.remove_delivery(id) else {
            return;
        };

        if delivery.destination.kind() == DestinationKind::Channel {
            self.finish_channel_item(&id.chat, result, reason);
        }
        if delivery.carries_answers() {
            if result == AttemptResult::Failed {
                self.carry_failed_answers(&id.chat, &delivery);
            }
            self.record_mailed_answers(&id.chat, delivery.last_number, result);
        }
    }

    /// Deletes the deliveries of a chat that `unwanted` selects.
    pub(crate) fn discard_deliveries(
        &mut self,
        chat: &ChatId,
        unwanted: impl Fn(&Delivery) -> bool,
    ) {
        let selected = self.outbox.deliveries_of(chat).filter(|(_, d)| unwanted(d));
        let ids: Vec<_> = selected.map(|(id, _)| id.clone()).collect();

        for id in ids {
            self.finish_delivery(&id, AttemptResult::Skipped, "");
        }
    }
}
