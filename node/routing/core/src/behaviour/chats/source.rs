//! Keeps one network address from taking the line, the backlog, or all slots of an agent.

use meridian_time::Millis;

use crate::command::NewChat;
use crate::ids::*;
use crate::limits::{BACKLOG_MAX, SOURCE_FIELD, SOURCE_ORDINARY_CHATS, SOURCE_WAITING_FACTOR};
use crate::model::effect::Reject;
use crate::model::{Phase, Queue};
use crate::state::{Chat, State};

/// Suggested delay before a source with too many waiting chats retries.
const SOURCE_RETRY_MS: Millis = Millis::MINUTE;

impl State {
    /// Rejects a new chat if its source has its share of the queue's line, or of all waiting chats.
    pub(super) fn check_source_share(&self, new: &NewChat) -> Result<(), Reject> {
        let Some(line_max) = new.source_waiting_max else {
            return Ok(());
        };

        let chats = self.chats_of_source(new.visit.source);
        let waiting: Vec<_> = chats.filter(|chat| awaits_agent(chat)).collect();
        let present = waiting.iter().filter(|chat| chat.visitor_present());
        let came_by = |queue: &QueueId| *queue == new.queue;
        let in_line = present
            .filter(|chat| {
                came_by(&chat.queue) || chat.guess.from_queue.as_ref().is_some_and(came_by)
            })
            .count() as u64;

        let line_max = u64::from(line_max.get());
        let waiting_max = line_max * SOURCE_WAITING_FACTOR;
        let limit = if waiting.len() as u64 >= waiting_max {
            waiting_max
        } else if in_line >= line_max {
            line_max
        } else {
            return Ok(());
        };
        Err(Reject::full(SOURCE_FIELD, limit, SOURCE_RETRY_MS))
    }

    /// Rejects a chat if the queue is full, or its IPv6 /48 holds half of the line or the backlog.
    ///
    /// One person can have all 65,536 sources of a /48. So can a mobile carrier's customers, which
    /// is why no other limit and no block goes by it.
    pub(super) fn check_room_for(&self, chat: &Chat, queue: &Queue) -> Result<(), Reject> {
        self.check_full(queue)?;

        let share = (queue.max_size / 2).max(1);
        let counts = self.queue_counts(&queue.id);
        let total = counts.waiting + counts.offered + counts.deferred + counts.backlog;
        let may_be_reached = total >= share.min(BACKLOG_MAX / 2);
        let Some(network) = chat.visit.network.filter(|_| may_be_reached) else {
            return Ok(());
        };

        let rows = self.index.networks.range((network, ChatId::default())..);
        let waiting: Vec<_> = rows
            .take_while(|(other, _)| *other == network)
            .filter_map(|(_, id)| self.chats.get(id))
            .filter(|other| other.queue == queue.id && awaits_agent(other))
            .collect();
        let in_line = waiting.iter().filter(|other| self.is_current_visit(other));

        let limit = if in_line.count() >= share as usize {
            share
        } else if waiting.len() >= BACKLOG_MAX as usize / 2 {
            BACKLOG_MAX / 2
        } else {
            return Ok(());
        };
        let field = format!("queues[{}].chats_per_network", queue.id);
        Err(Reject::full(field, limit.into(), SOURCE_RETRY_MS))
    }

    /// Returns true if a chat's visitor is present, or came so recently that they may return.
    ///
    /// The old chats of absent visitors do not count, because an office leaves some over a weekend.
    fn is_current_visit(&self, chat: &Chat) -> bool {
        chat.visitor_present() || chat.arrived > self.meta.now - Millis::HOUR
    }

    /// Returns true if a source has several chats that need agents now.
    pub(super) fn is_source_crowded(&self, source: Option<SourceDigest>) -> bool {
        let demanding = self
            .chats_of_source(source)
            .filter(|chat| awaits_agent(chat) || chat.active_agent().is_some())
            .filter(|chat| self.is_current_visit(chat));
        demanding.count() >= SOURCE_ORDINARY_CHATS
    }
}

fn awaits_agent(chat: &Chat) -> bool {
    matches!(
        chat.phase,
        Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
    )
}
