//! Finds the chats that wait or went quiet, once for all streams of a node.

use std::collections::BTreeMap;

use meridian_core::ids::{AgentId, ChatId, QueueId, RegionId};
use meridian_core::model::customer_wait::CustomerWait;
use meridian_core::state::{Chat, State};
use meridian_engine::convert::view::queue_states_to_api;
use meridian_engine::driver::Driver;
use meridian_engine::waiting_customers::count_chat;
use meridian_proto::livechat::v1::{QueueState, WaitingCustomers};
use meridian_time::UtcTime;

use super::needs::needs_someone;

/// The queues and the notable chats of the whole workspace.
pub(super) struct Scan {
    pub(super) queues: BTreeMap<QueueId, QueueState>,
    /// The longest wait comes first, then the quiet chats with an owner, then the pending ones.
    pub(super) cases: Vec<ChatCase>,
}

/// A chat whose customer counts as waiting, or that went quiet.
pub(super) struct ChatCase {
    pub(super) chat: ChatId,
    pub(super) queue: QueueId,
    pub(super) owner: Option<CaseOwner>,
    pub(super) kind: CaseKind,
    /// `None` for a quiet chat.
    pub(super) wait: Option<CustomerWait>,
    /// The chat's part of the figures.
    pub(super) customers: WaitingCustomers,
    pub(super) needs_someone: bool,
    /// The start of the wait, or the last message of a quiet chat.
    since: UtcTime,
}

/// The owner of a [`ChatCase`].
pub(super) struct CaseOwner {
    pub(super) agent: AgentId,
    pub(super) region: RegionId,
}

/// The kinds of chats that have a page size each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CaseKind {
    Live,
    Backlog,
    Quiet,
}

impl Scan {
    pub(super) fn read(driver: &Driver) -> Self {
        let now = driver.now();
        let state = driver.state();
        let queues = queue_states_to_api(&state, state.queues().values(), now);
        let chats = state.chats().values();
        let mut cases: Vec<ChatCase> = chats
            .filter_map(|chat| ChatCase::read(&state, chat, now))
            .collect();
        drop(state);

        // The sort is stable, so chats of the same millisecond stay in the order of their ids.
        cases.sort_by_key(|case| {
            let is_quiet = case.kind == CaseKind::Quiet;
            (is_quiet, is_quiet && case.owner.is_none(), case.since)
        });
        let queues = queues.into_iter().map(|queue| {
            // These two change while nothing happens.
            let steady = QueueState {
                expected_wait: None,
                log_index: 0,
                ..queue
            };
            (QueueId::from(steady.queue_id.as_str()), steady)
        });
        Self {
            queues: queues.collect(),
            cases,
        }
    }
}

impl ChatCase {
    fn read(state: &State, chat: &Chat, now: UtcTime) -> Option<Self> {
        let wait = state.find_customer_wait(chat);
        let needs_someone = needs_someone(state, chat, now);
        let customers = count_chat(state, chat, now);
        if !needs_someone && customers.is_none() {
            return None;
        }

        let (kind, since) = match wait {
            Some(wait) if wait.counts_staffed_hours => (CaseKind::Backlog, wait.started_at),
            Some(wait) => (CaseKind::Live, wait.started_at),
            None => (CaseKind::Quiet, chat.quiet_since()?),
        };
        let owner = chat.active_agent().and_then(|id| state.agents().get(id));
        Some(Self {
            chat: chat.id.clone(),
            queue: chat.queue.clone(),
            owner: owner.map(|owner| CaseOwner {
                agent: owner.config.id.clone(),
                region: owner.config.region.clone(),
            }),
            kind,
            wait,
            customers: customers.unwrap_or_default(),
            needs_someone,
            since,
        })
    }

    /// Returns true if the customer has waited beyond the target.
    pub(super) fn is_late(&self) -> bool {
        self.customers.late_live + self.customers.late_backlog > 0
    }
}
