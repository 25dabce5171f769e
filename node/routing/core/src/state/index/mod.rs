//! Indexes derived from the entities, so that no decision scans all agents or chats.
//!
//! # Problem
//! A command needs the next deadline, the head of a line or an agent's load at once. Yet a replica
//! that has just restarted must decide exactly as one that has run for weeks.
//!
//! # Idea
//! Only entities are stored and hashed. `reindex` derives the [`Index`] from them, and commands
//! update it incrementally. [`crate::behaviour::invariants`] compares the two results.
//!
//! These are only the tables. The router fills and reads them, in `router/index`.
//! `edit_chat` removes a chat's rows, applies the change, and adds the rows again. `edit_agent`
//! compares an agent's new row with the old one. Both mark the groups that need matching. Use them
//! for every field that an index depends on. Deadlines are rows too, so a chat that leaves a phase
//! loses that phase's timer.
//!
//! The ids of groups are not derived from the entities. They follow the order of creation, and so
//! differ between replicas. No decision may depend on an id, or on the order of ids. Order groups
//! by their keys instead.
//!
//! # Rejected alternatives
//! - Storing the indexes. Each command would write more, and their layout would become a format
//!   that every later release must read.
//! - Updating single rows in each command. Each transition would have to know every index, and a
//!   forgotten row would make a running replica differ from a restarted one.

pub(crate) mod attributes;
pub(crate) mod available_agents;
mod compare;
pub(crate) mod estimates;
pub(crate) mod group_set;
mod summaries;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_time::UtcTime;

use crate::ids::*;
use crate::model::CloseTarget;
use crate::model::eligibility::{AgentGroup, ChatGroup, ResolvedStep};
use crate::state::Chat;
use crate::state::index::attributes::AttributeIndex;
use crate::state::index::available_agents::{AgentOrderings, AvailableAgents, ReadyRow};
use crate::state::index::estimates::EstimateCache;
use crate::state::index::group_set::{GroupSet, StepFits};
use crate::state::index::summaries::GroupSummaries;

/// Added to the sort key of mail. It is far above any time.
pub(crate) const BACKLOG_KEY_OFFSET: i64 = 1 << 60;

/// A timer of the state machine.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Deadline {
    /// A schedule begins or ends.
    Shift(ScheduleId),
    /// A lost session's grace ends.
    Grace(AgentId),
    /// An offer is not answered.
    Offer(ChatId),
    /// Wrap-up ends by itself.
    WrapUp(ChatId),
    /// A deferred chat comes back.
    Due(ChatId),
    /// A waiting chat reaches its next step.
    NextStep(ChatId),
    /// A chat may be offered again to an agent who declined it.
    Reoffer(ChatId),
    /// A chat stops waiting for one language.
    Language(ChatId),
    /// The hold of an absent customer's chat ends.
    Hold(ChatId),
    /// A chat that can go back, to its first queue or to its sender, checks its queue's staff.
    Staff(ChatId),
    /// A pending chat times out, or its snooze ends.
    Pending(ChatId),
    /// A closed chat leaves the state.
    Evict(ChatId),
    /// A visitor's last agent is no longer preferred.
    Visitor(ContactId),
    /// A ramp-up step of an agent ends.
    Ramp(AgentId),
    /// The oldest minute leaves a queue's statistics window.
    Slide(QueueId),
    /// The visitor's page was away too long.
    Lease(ChatId),
    /// A wait in line passes its target, and so is a miss of the service level.
    Target(ChatId),
    /// A customer's wait reaches its next stage, or a chat goes quiet. This comes before `Idle`, so
    /// that a chat has its mark when it becomes pending.
    Customer(ChatId),
    /// The visitor has not answered for too long.
    Idle(ChatId),
    /// A chat has stayed for its time after the end of its owner's day.
    Stay(ChatId),
    /// A bot has not answered its turn.
    Turn(ChatId),
    /// An escalated chat was not resolved in time.
    Escalated(ChatId),
    /// An emergency close ends.
    Reopen(CloseTarget),
    /// The block that a chat caused expires.
    Block(ChatId),
    /// An agent is to be reminded of a break.
    Break(AgentId),
    /// A chat in line reaches its maximum wait or the end of its deferral, or a chat of the backlog
    /// expires. It fires after all other timers that are due, because it matches chats.
    MaxWait(ChatId),
}

/// All timers, earliest first.
pub(crate) type Deadlines = BTreeSet<(UtcTime, Deadline)>;
pub(crate) type AgentGroupId = usize;
pub(crate) type ChatGroupId = usize;

#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    pub deadlines: Deadlines,
    pub holdings: BTreeMap<AgentId, Holding>,
    pub counts: BTreeMap<QueueId, QueueCounts>,
    /// Chats in an agent's slot, by the minute since 1970 in which their handling began.
    pub conversations: BTreeMap<QueueId, BTreeMap<i64, OpenConversations>>,
    /// Waiting chats of present visitors, by the start of their wait.
    pub arrivals: BTreeMap<QueueId, BTreeSet<(UtcTime, ChatId)>>,
    /// Waiting chats of absent visitors, by the start of their wait.
    pub backlog: BTreeMap<QueueId, BTreeSet<(UtcTime, ChatId)>>,
    /// Chats whose open wait has passed its target, by the queue of that wait.
    pub late: BTreeMap<QueueId, BTreeSet<ChatId>>,
    /// Pending and escalated chats by their last agent.
    pub parked: BTreeMap<AgentId, BTreeSet<ChatId>>,
    /// Open turns by bot, in the order of their deadlines.
    pub turns: BTreeMap<AgentId, BTreeSet<(UtcTime, ChatId)>>,
    /// Chats in line, in serving order. Supports lookup of a chat's position.
    pub order: BTreeMap<QueueId, indexset::BTreeSet<(i64, ChatId)>>,
    pub nodes: BTreeMap<NodeId, BTreeSet<AgentId>>,
    /// Chats by the node that their visitor's page is connected to.
    pub pages: BTreeMap<NodeId, BTreeSet<ChatId>>,
    pub by_schedule: BTreeMap<ScheduleId, BTreeSet<AgentId>>,
    /// The working hours of each agent who has absences or extra shifts, or works longer.
    pub personal_schedules: BTreeMap<AgentId, crate::model::Schedule>,
    pub agent_group_ids: BTreeMap<Arc<AgentGroup>, AgentGroupId>,
    pub agent_groups: Vec<AgentGroupRows>,
    /// Agent groups by queue. Ordered by group key, because group ids differ between replicas.
    pub queue_agent_groups: BTreeMap<QueueId, BTreeSet<(Arc<AgentGroup>, AgentGroupId)>>,
    /// The ids of all agent groups, ordered by group key.
    pub agent_group_order: Vec<AgentGroupId>,
    pub attributes: AttributeIndex,
    pub summaries: GroupSummaries,
    pub chat_group_ids: BTreeMap<ChatGroup, ChatGroupId>,
    pub chat_groups: Vec<ChatGroupRows>,
    /// Ids of freed chat groups, for reuse.
    pub free_chat_group_ids: Vec<ChatGroupId>,
    /// Chat groups and steps with waiting chats, each with its eligible agent groups. A route that
    /// is held for one agent is in `held` instead.
    pub waiting_steps: BTreeMap<(ChatGroupId, usize), GroupSet>,
    /// Chat groups and steps with waiting chats of more than one unit.
    pub heavy: BTreeSet<(ChatGroupId, usize)>,
    /// Chat groups and steps with waiting chats that are held for an agent.
    pub held: BTreeMap<AgentId, BTreeSet<(ChatGroupId, usize)>>,
    /// The chats in line that avoid an agent only while another eligible agent is at work.
    pub avoiding: BTreeSet<ChatId>,
    /// Chats whose agents wait for translations.
    pub untranslated: BTreeSet<ChatId>,
    /// Assists by parent chat, in request order.
    pub assists: BTreeMap<ChatId, BTreeSet<(u32, ChatId)>>,
    /// Chats by contact id. Changes only when a chat starts, is adopted or is evicted.
    pub contacts: BTreeSet<(ContactId, ChatId)>,
    /// Chats by their email address, in lower case. No decision depends on it.
    pub addresses: BTreeSet<(String, ChatId)>,
    /// Chats by their caller's reference, with its namespace.
    pub references: BTreeSet<(String, ChatId)>,
    /// Chats by the digest of their network address.
    pub sources: BTreeSet<(SourceDigest, ChatId)>,
    /// Chats by the digest of their IPv6 /48.
    pub networks: BTreeSet<(SourceDigest, ChatId)>,
    /// Number of chat groups held for each agent.
    pub held_group_counts: BTreeMap<AgentId, usize>,
    /// Chat groups whose overflow conditions depend on a queue, and the queue lengths that trigger
    /// them.
    pub overflow_dependents: BTreeMap<QueueId, BTreeSet<ChatGroupId>>,
    pub overflow_thresholds: BTreeMap<QueueId, BTreeSet<u32>>,
    /// The next time each queue's statistics window slides.
    pub slides: BTreeMap<QueueId, UtcTime>,
    /// The orderings of available agents that queues use.
    pub orders: AgentOrderings,
    /// People at work by queue served.
    pub at_work: BTreeMap<QueueId, usize>,
    pub agents: BTreeMap<AgentId, Box<AgentRow>>,
    pub chats: BTreeMap<ChatId, Box<ChatRow>>,
    /// The results of readers' scans. No decision depends on them.
    pub estimates: EstimateCache,
}

/// Chats that were answered in one minute and are still with an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenConversations {
    pub count: u32,
    /// Sum of the times at which they were answered, in ms since 1970.
    pub answered_sum: i64,
}

/// An agent's chats, offers and total load.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holding {
    pub load: u32,
    pub chats: BTreeSet<ChatId>,
}

#[derive(Clone, Debug)]
pub(crate) struct AgentGroupRows {
    pub key: Arc<AgentGroup>,
    pub members: BTreeSet<AgentId>,
    /// Number of members per schedule; `None` = no schedule.
    pub schedules: BTreeMap<Option<ScheduleId>, usize>,
    /// Members that may be offered a chat now.
    pub ready: AvailableAgents,
    /// Number of members at work, free or not.
    pub at_work: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct ChatGroupRows {
    pub key: ChatGroup,
    pub steps: Vec<ResolvedStep>,
    /// Eligible agent groups per step.
    pub fits: Vec<StepFits>,
    /// Waiting chats per step, in serving order.
    pub waiting: Vec<BTreeSet<(i64, ChatId)>>,
}

#[derive(Clone, Debug)]
pub(crate) struct AgentRow {
    pub agent_group: AgentGroupId,
    pub schedule: Option<ScheduleId>,
    pub ready: Option<ReadyRow>,
    pub at_work: bool,
    /// True for a person whose working day is too short for a hand-over.
    pub is_leaving: bool,
    pub ramp: Option<UtcTime>,
    pub break_reminder: Option<UtcTime>,
    pub grace: Option<UtcTime>,
    pub node: Option<NodeId>,
}

/// Index data of a chat that cannot be recomputed from the chat itself.
#[derive(Clone, Debug)]
pub(crate) struct ChatRow {
    /// The group, step and sort key of a chat in line.
    pub chat_group: Option<(ChatGroupId, usize, i64)>,
    /// The slots that the chat takes of each holder.
    pub slots: u32,
    pub deadlines: Box<[(UtcTime, Deadline)]>,
}

/// Chats of a queue by phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueCounts {
    /// In line, with the visitor present.
    pub waiting: u32,
    /// In line, with the visitor absent.
    pub backlog: u32,
    /// On offer.
    pub offered: u32,
    /// With an agent.
    pub active: u32,
    /// In wrap-up.
    pub wrap_up: u32,
    /// Deferred.
    pub deferred: u32,
    /// Waiting for the visitor, or snoozed.
    pub pending: u32,
    /// Escalated to an external channel.
    pub escalated: u32,
    /// Active chats for which another owner is sought. They do not count as waiting or offered.
    pub handovers: u32,
}

impl Index {
    pub(crate) fn ready_count(&self, queue: &QueueId) -> u32 {
        let agent_groups = self.queue_agent_groups.get(queue).into_iter().flatten();
        agent_groups
            .map(|(_, id)| &self.agent_groups[*id])
            .filter(|group| !group.key.bot && group.key.covers_queue(queue))
            .map(|group| group.ready.len() as u32)
            .sum()
    }
    pub(crate) fn agent_group_of(&self, agent: &AgentId) -> Option<AgentGroupId> {
        self.agents.get(agent).map(|row| row.agent_group)
    }
    /// Returns the groups of a set that have members, by key. All replicas agree on this order.
    pub(crate) fn sort_groups(&self, groups: &GroupSet) -> impl Iterator<Item = AgentGroupId> {
        let ids = self.agent_group_order.iter().copied();
        ids.filter(|id| groups.contains(*id) && self.summaries.populated.contains(*id))
    }
    /// Returns the chat groups and steps with a waiting chat that an agent group is eligible for.
    pub(crate) fn list_steps_awaiting(
        &self,
        agent_group: AgentGroupId,
    ) -> impl Iterator<Item = (ChatGroupId, usize)> + use<'_> {
        let steps = self.waiting_steps.iter();
        steps.filter_map(move |(at, eligible)| eligible.contains(agent_group).then_some(*at))
    }
    /// Returns the agent's row if they can take a chat now.
    pub(crate) fn ready_row(&self, agent: &AgentId) -> Option<&ReadyRow> {
        self.agents.get(agent)?.ready.as_ref()
    }
    /// Returns true if the agent is taking chats, with or without free capacity.
    pub(crate) fn at_work(&self, agent: &AgentId) -> bool {
        self.agents.get(agent).is_some_and(|row| row.at_work)
    }
    /// Returns the number of the queue's people who are at work. Bots do not count.
    pub(crate) fn queue_at_work(&self, queue: &QueueId) -> usize {
        self.at_work.get(queue).copied().unwrap_or(0)
    }
    /// Returns the number of chats in line, including those past the maximum wait. Excludes mail.
    pub(crate) fn line_length(&self, queue: &QueueId) -> u32 {
        let backlog_start = (BACKLOG_KEY_OFFSET / 2, ChatId::default());
        let order = self.order.get(queue).filter(|order| !order.is_empty());
        order.map_or(0, |order| order.rank(&backlog_start) as u32)
    }
    /// Returns the waiting chats of the chat's queue whose visitors are as present as its own.
    pub(crate) fn arrivals_mut(&mut self, chat: &Chat) -> &mut BTreeSet<(UtcTime, ChatId)> {
        let queues = if chat.visitor_present() {
            &mut self.arrivals
        } else {
            &mut self.backlog
        };
        queues.entry(chat.queue.clone()).or_default()
    }
    /// Returns the group and step of a chat in line.
    pub(crate) fn chat_group_of(&self, chat: &ChatId) -> Option<(ChatGroupId, usize)> {
        let (chat_group, step, ..) = self.chats.get(chat)?.chat_group?;
        Some((chat_group, step))
    }
    /// Returns the first chat of a group and step, or the first one following `after`.
    pub(crate) fn head(
        &self,
        chat_group: ChatGroupId,
        step: usize,
        after: Option<&(i64, ChatId)>,
    ) -> Option<&(i64, ChatId)> {
        let waiting = self.chat_groups.get(chat_group)?.waiting.get(step)?;
        match after {
            None => waiting.first(),
            Some(key) => waiting
                .range((std::ops::Bound::Excluded(key), std::ops::Bound::Unbounded))
                .next(),
        }
    }
}

/// Removes a member from a key's set, and drops the set if it is then empty.
pub(crate) fn remove_member<K: Ord, V: Ord>(
    sets: &mut BTreeMap<K, BTreeSet<V>>,
    key: &K,
    member: &V,
) {
    if let Some(set) = sets.get_mut(key) {
        set.remove(member);
        if set.is_empty() {
            sets.remove(key);
        }
    }
}

/// Adds, moves or removes a deadline.
pub(crate) fn move_deadline(
    deadlines: &mut Deadlines,
    before: Option<UtcTime>,
    after: Option<UtcTime>,
    what: impl Fn() -> Deadline,
) {
    if before == after {
        return;
    }
    if let Some(at) = before {
        deadlines.remove(&(at, what()));
    }
    if let Some(at) = after {
        deadlines.insert((at, what()));
    }
}

impl Deadline {
    pub(crate) fn concerns(&self, id: &ChatId) -> bool {
        match self {
            Self::Offer(c)
            | Self::WrapUp(c)
            | Self::Due(c)
            | Self::NextStep(c)
            | Self::Reoffer(c)
            | Self::MaxWait(c)
            | Self::Pending(c)
            | Self::Lease(c)
            | Self::Target(c)
            | Self::Customer(c)
            | Self::Idle(c)
            | Self::Stay(c)
            | Self::Turn(c)
            | Self::Escalated(c)
            | Self::Evict(c) => c == id,
            // The chat needs another deadline, because these leave its phase unchanged.
            Self::Language(_) | Self::Hold(_) | Self::Staff(_) => false,
            Self::Shift(_)
            | Self::Grace(_)
            | Self::Visitor(_)
            | Self::Ramp(_)
            | Self::Slide(_)
            | Self::Reopen(_)
            | Self::Block(_)
            | Self::Break(_) => false,
        }
    }
}
