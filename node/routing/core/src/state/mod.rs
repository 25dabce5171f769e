//! The replicated state: durable entities ([`Entity`]) and the indexes derived from them.

pub(crate) mod accounts;
mod blocks;
mod chat;
pub mod continuation;
mod deadlines;
mod entities;
mod hooks;
pub(crate) mod index;
mod outbox;
mod quality;
mod rejections;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_time::UtcTime;

use crate::command::version::ConfigVersion;
use crate::ids::*;
use crate::model::access::Keyring;
use crate::model::account::Account;
use crate::model::audit::AuditEntry;
use crate::model::block::VisitorBlock;
use crate::model::channel::MessageDigest;
use crate::model::conversation::{EntryRow, StaffResponse};
use crate::model::effect::{Effect, Reject};
use crate::model::event::Event;
use crate::model::hooks::HookCursor;
use crate::model::ignored::IgnoredEmail;
use crate::model::language::ResolvedLanguage;
use crate::model::roster::Roster;
use crate::model::service_level::{MinuteStats, Statistics};
use crate::model::team_session::TeamSession;
use crate::model::ticket::ErasedTicket;
use crate::model::validate::unknown_object;
use crate::model::*;
use crate::state::accounts::Accounts;
use crate::state::blocks::Blocks;
use crate::state::hooks::HookCursors;
use crate::state::index::group_set::GroupSet;
use crate::state::index::{ChatGroupId, Index};
use crate::state::rejections::RejectionCache;

pub use crate::state::index::QueueCounts;
pub use entities::{
    AgentCounters, AgentState, Chat, Entity, EntityKey, Exclusion, LastAgent, Meta, Totals,
};
pub use outbox::Outbox;
pub use rejections::CachedRejection;
pub use requests::{CachedRequest, RequestCache};

/// Everything replicas agree on.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub(crate) meta: Meta,
    pub(crate) workspace: Workspace,
    pub(crate) regions: BTreeMap<RegionId, Region>,
    pub(crate) schedules: BTreeMap<ScheduleId, Schedule>,
    pub(crate) queues: BTreeMap<QueueId, Queue>,
    pub(crate) removed_queues: BTreeMap<QueueId, Queue>,
    pub(crate) roster: Roster,
    // Large values live outside the map: nearly half of a B-tree is slack, and removals move
    // neighbours. `Arc` also lets storage and subscribers use them without a copy.
    pub(crate) agents: BTreeMap<AgentId, Arc<AgentState>>,
    pub(crate) chats: BTreeMap<ChatId, Arc<Chat>>,
    pub(crate) languages: BTreeMap<Language, ResolvedLanguage>,
    pub(crate) visitors: BTreeMap<ContactId, LastAgent>,
    pub(crate) requests: RequestCache,
    pub(crate) rejections: RejectionCache,
    pub(crate) statistics: Statistics,
    pub(crate) emergency_closes: BTreeMap<CloseTarget, EmergencyClose>,
    pub(crate) blocks: Blocks,
    pub(crate) outbox: Outbox,
    pub(crate) ignored_emails: BTreeMap<String, IgnoredEmail>,
    pub(crate) hooks: HookCursors,
    pub(crate) keyring: Keyring,
    pub(crate) accounts: Accounts,
    pub(crate) team_sessions: BTreeMap<String, TeamSession>,
    pub(crate) index: Index,
    pub(crate) work: PendingWork,
    /// A chat whose decisions record all candidates rather than a sample. Set only in a replay.
    pub(crate) traced_chat: Option<ChatId>,
}

/// Scratch state of one command, drained into its outcome.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingWork {
    pub(crate) effects: Vec<Effect>,
    /// Entities that changed, some more than once.
    pub(crate) dirty: Vec<EntityKey>,
    pub(crate) history: BTreeMap<ChatId, Arc<Chat>>,
    pub(crate) entries: Vec<EntryRow>,
    pub(crate) events: Vec<Event>,
    pub(crate) response: Option<StaffResponse>,
    pub(crate) configured: bool,
    pub(crate) version: Option<ConfigVersion>,
    pub(crate) record: Option<AuditEntry>,
    pub(crate) erased: Vec<(ChatId, u64)>,
    pub(crate) erased_tickets: Vec<ErasedTicket>,
    pub(crate) rewritten: Option<Vec<u8>>,
    pub(crate) redacted: Option<ChatId>,
    pub(crate) received: Option<(MessageDigest, UtcTime)>,
    /// Chats in which an answer has failed, each with the reason.
    pub(crate) failed_answers: Vec<(ChatId, String)>,
    /// Agents whose load or state changed, some more than once.
    pub(crate) touched: Vec<AgentId>,
    /// Chat groups and steps that need matching.
    pub(crate) chat_groups: BTreeSet<(ChatGroupId, usize)>,
    /// Chat groups and steps that had no waiting chat and have one now, or the reverse.
    pub(crate) toggled_steps: BTreeSet<(ChatGroupId, usize)>,
    /// Agent groups in which an agent became available or gained capacity.
    pub(crate) agent_groups: GroupSet,
    /// Return times of deferred chats by chat group, cached for one command.
    ///
    /// A group's id is reused, and differs between replicas. An entry must end with its group.
    pub(crate) due: BTreeMap<ChatGroupId, ReturnTime>,
}

impl PendingWork {
    /// Notes that a step got its first waiting chat, or lost its last. Two such changes cancel out.
    pub(crate) fn toggle_step(&mut self, chat_group: ChatGroupId, step: usize) {
        if !self.toggled_steps.remove(&(chat_group, step)) {
            self.toggled_steps.insert((chat_group, step));
        }
    }

    /// Marks cached requests that were added or removed.
    pub(crate) fn mark_requests_dirty(&mut self, numbers: impl IntoIterator<Item = u64>) {
        self.dirty
            .extend(numbers.into_iter().map(EntityKey::Request));
    }

    /// Marks cached rejections that were added or removed.
    pub(crate) fn mark_rejections_dirty(&mut self, numbers: impl IntoIterator<Item = u64>) {
        self.dirty
            .extend(numbers.into_iter().map(EntityKey::Rejection));
    }
}

/// The expected return of a chat that cannot be served now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReturnTime {
    /// At an opening or at the start of a shift.
    At(UtcTime),
    /// An eligible agent is on shift, but busy or away.
    Busy,
    /// No eligible agent has a known upcoming shift.
    Unknown,
}

impl ReturnTime {
    pub(crate) fn known_time(self) -> Option<UtcTime> {
        match self {
            Self::At(at) => Some(at),
            Self::Busy | Self::Unknown => None,
        }
    }
}

impl State {
    /// Returns a state that has these entities, and no indexes yet.
    pub(crate) fn from_entities(entities: impl IntoIterator<Item = Entity>) -> Self {
        let mut state = State::default();
        for entity in entities {
            match entity {
                Entity::Meta(meta) => state.meta = meta,
                Entity::Workspace(workspace) => state.workspace = workspace,
                Entity::Region(region) => drop(state.regions.insert(region.id.clone(), region)),
                Entity::Schedule(s) => drop(state.schedules.insert(s.id.clone(), s)),
                Entity::Queue(queue) => drop(state.queues.insert(queue.id.clone(), queue)),
                Entity::RemovedQueue(q) => drop(state.removed_queues.insert(q.id.clone(), q)),
                Entity::Roster(entry) => state.roster.insert(entry),
                Entity::Agent(a) => drop(state.agents.insert(a.config.id.clone(), a)),
                Entity::Chat(chat) => drop(state.chats.insert(chat.id.clone(), chat)),
                Entity::Visitor(visitor, last) => drop(state.visitors.insert(visitor, last)),
                Entity::Request(number, request) => {
                    state.requests.insert(number, request);
                }
                Entity::Rejection(n, rejection) => drop(state.rejections.insert(n, rejection)),
                Entity::Language(l) => drop(state.languages.insert(l.language.clone(), l)),
                Entity::EmergencyClose(what, c) => drop(state.emergency_closes.insert(what, c)),
                Entity::Block(chat, block) => drop(state.blocks.by_chat.insert(chat, block)),
                Entity::IgnoredEmail(id, email) => drop(state.ignored_emails.insert(id, email)),
                Entity::Stats(queue, stats) => drop(state.statistics.by_queue.insert(queue, stats)),
                Entity::Delivery(id, delivery) => state.outbox.insert(id, delivery),
                Entity::HookCursor(id, cursor) => drop(state.hooks.by_id.insert(id, cursor)),
                Entity::ApiKey(key) => drop(state.keyring.api_keys.insert(key.id.clone(), key)),
                Entity::RevokedCertificates(revoked) => {
                    let name = revoked.name.clone();
                    state.keyring.revoked_certificates.insert(name, revoked);
                }
                Entity::RestoredKey(key) => state.keyring.restored_keys.extend([key]),
                Entity::RevokedSessions(name, revoked) => {
                    state.keyring.revoked_sessions.insert(name, revoked);
                }
                Entity::Account(name, account) => {
                    drop(state.accounts.by_name.insert(name, account))
                }
                Entity::TeamSession(s) => drop(state.team_sessions.insert(s.team.clone(), s)),
                Entity::TokenSecret(secret) => {
                    state.keyring.set_token_secret(secret, true);
                }
            }
        }
        state
    }

    /// Returns an entity, or `None` if it was removed and must be deleted from storage.
    pub fn entity(&self, key: &EntityKey) -> Option<Entity> {
        Some(match key {
            EntityKey::Meta => Entity::Meta(self.meta.clone()),
            EntityKey::Workspace => Entity::Workspace(self.workspace.clone()),
            EntityKey::Region(id) => Entity::Region(self.regions.get(id)?.clone()),
            EntityKey::Schedule(id) => Entity::Schedule(self.schedules.get(id)?.clone()),
            EntityKey::Queue(id) => Entity::Queue(self.queues.get(id)?.clone()),
            EntityKey::RemovedQueue(id) => {
                Entity::RemovedQueue(self.removed_queues.get(id)?.clone())
            }
            EntityKey::Roster(key) => Entity::Roster(self.roster.get(key)?),
            EntityKey::Agent(id) => Entity::Agent(self.agents.get(id)?.clone()),
            EntityKey::Chat(id) => Entity::Chat(self.chats.get(id)?.clone()),
            EntityKey::Visitor(v) => Entity::Visitor(v.clone(), self.visitors.get(v)?.clone()),
            EntityKey::Request(n) => Entity::Request(*n, self.requests.by_number().get(n)?.clone()),
            EntityKey::Rejection(n) => {
                Entity::Rejection(*n, self.rejections.by_number().get(n)?.clone())
            }
            EntityKey::Language(tag) => Entity::Language(self.languages.get(tag)?.clone()),
            EntityKey::EmergencyClose(what) => {
                Entity::EmergencyClose(what.clone(), self.emergency_closes.get(what)?.clone())
            }
            EntityKey::Block(id) => Entity::Block(id.clone(), self.blocks.by_chat.get(id)?.clone()),
            EntityKey::IgnoredEmail(id) => {
                Entity::IgnoredEmail(id.clone(), self.ignored_emails.get(id)?.clone())
            }
            EntityKey::Stats(id) => {
                Entity::Stats(id.clone(), self.statistics.by_queue.get(id)?.clone())
            }
            EntityKey::HookCursor(id) => {
                Entity::HookCursor(id.clone(), self.hooks.by_id.get(id)?.clone())
            }
            EntityKey::Delivery(id) => {
                Entity::Delivery(id.clone(), self.outbox.deliveries().get(id)?.clone())
            }
            EntityKey::ApiKey(id) => Entity::ApiKey(self.keyring.api_keys().get(id)?.clone()),
            EntityKey::TokenSecret => Entity::TokenSecret(self.keyring.token_secret()?),
            EntityKey::RestoredKey(key) => {
                Entity::RestoredKey(*self.keyring.restored_keys().get(key)?)
            }
            EntityKey::RevokedCertificates(name) => {
                Entity::RevokedCertificates(self.keyring.revoked_certificates().get(name)?.clone())
            }
            EntityKey::TeamSession(id) => Entity::TeamSession(self.team_sessions.get(id)?.clone()),
            EntityKey::Account(name) => {
                Entity::Account(name.clone(), self.accounts.by_name.get(name)?.clone())
            }
            EntityKey::RevokedSessions(name) => {
                let revoked = self.keyring.revoked_sessions().get(name)?;
                Entity::RevokedSessions(name.clone(), revoked.clone())
            }
        })
    }

    /// Returns the keys of all entities, in order.
    pub fn keys(&self) -> Vec<EntityKey> {
        let mut keys = vec![EntityKey::Meta, EntityKey::Workspace];
        add_keys(&mut keys, &self.regions, EntityKey::Region);
        add_keys(&mut keys, &self.schedules, EntityKey::Schedule);
        add_keys(&mut keys, &self.queues, EntityKey::Queue);
        add_keys(&mut keys, &self.removed_queues, EntityKey::RemovedQueue);
        keys.extend(self.roster.keys().map(EntityKey::Roster));
        add_keys(&mut keys, &self.agents, EntityKey::Agent);
        add_keys(&mut keys, &self.chats, EntityKey::Chat);
        add_keys(&mut keys, &self.visitors, EntityKey::Visitor);
        add_keys(&mut keys, self.requests.by_number(), EntityKey::Request);
        add_keys(&mut keys, self.rejections.by_number(), EntityKey::Rejection);
        add_keys(&mut keys, &self.languages, EntityKey::Language);
        add_keys(&mut keys, &self.statistics.by_queue, EntityKey::Stats);
        add_keys(&mut keys, &self.emergency_closes, EntityKey::EmergencyClose);
        add_keys(&mut keys, &self.blocks.by_chat, EntityKey::Block);
        add_keys(&mut keys, &self.ignored_emails, EntityKey::IgnoredEmail);
        add_keys(&mut keys, self.outbox.deliveries(), EntityKey::Delivery);
        add_keys(&mut keys, &self.hooks.by_id, EntityKey::HookCursor);
        add_keys(&mut keys, self.keyring.api_keys(), EntityKey::ApiKey);
        let clients = self.keyring.revoked_certificates();
        add_keys(&mut keys, clients, EntityKey::RevokedCertificates);
        keys.extend(self.keyring.token_secret().map(|_| EntityKey::TokenSecret));
        let restored = self.keyring.restored_keys().iter().copied();
        keys.extend(restored.map(EntityKey::RestoredKey));
        let people = self.keyring.revoked_sessions();
        add_keys(&mut keys, people, EntityKey::RevokedSessions);
        add_keys(&mut keys, self.accounts(), EntityKey::Account);
        add_keys(&mut keys, &self.team_sessions, EntityKey::TeamSession);
        keys
    }

    /// Returns the cluster-wide metadata.
    pub fn meta(&self) -> &Meta {
        &self.meta
    }
    /// The organisation's settings.
    pub fn workspace(&self) -> &Workspace {
        &self.workspace
    }
    /// Regions by id.
    pub fn regions(&self) -> &BTreeMap<RegionId, Region> {
        &self.regions
    }
    /// Schedules by id.
    pub fn schedules(&self) -> &BTreeMap<ScheduleId, Schedule> {
        &self.schedules
    }
    /// Queues by id.
    pub fn queues(&self) -> &BTreeMap<QueueId, Queue> {
        &self.queues
    }
    /// Returns the removed queues, whose last settings say who may see their past.
    pub fn removed_queues(&self) -> &BTreeMap<QueueId, Queue> {
        &self.removed_queues
    }
    /// Returns the current queues, and then the removed ones.
    pub fn queues_ever(&self) -> impl Iterator<Item = &Queue> {
        self.queues.values().chain(self.removed_queues.values())
    }
    /// Returns the teams, absences, extra shifts and saved replies.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }
    /// Agents by id.
    pub fn agents(&self) -> &BTreeMap<AgentId, Arc<AgentState>> {
        &self.agents
    }
    /// Returns the locale data by tag.
    pub fn languages(&self) -> &BTreeMap<Language, ResolvedLanguage> {
        &self.languages
    }
    /// Chats by id: all that are not closed, and those closed within
    /// [`crate::limits::CLOSED_KEPT_MS`]. A closed chat also stays while its answers are mailed.
    pub fn chats(&self) -> &BTreeMap<ChatId, Arc<Chat>> {
        &self.chats
    }
    /// Returns the API keys and the signing key.
    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }
    /// Returns the deliveries that are not finished.
    pub fn outbox(&self) -> &Outbox {
        &self.outbox
    }
    /// Returns the progress of each hook, by id.
    pub fn hook_cursors(&self) -> &BTreeMap<HookId, HookCursor> {
        &self.hooks.by_id
    }
    /// Returns the accounts by name.
    pub fn accounts(&self) -> &BTreeMap<String, Account> {
        &self.accounts.by_name
    }
    /// Returns the active blocks, by the chats that caused them.
    pub fn blocks(&self) -> &BTreeMap<ChatId, VisitorBlock> {
        &self.blocks.by_chat
    }
    /// Returns the emails that reached no chat, by their digests.
    pub fn ignored_emails(&self) -> &BTreeMap<String, IgnoredEmail> {
        &self.ignored_emails
    }
    /// Returns the cached answers to recent requests.
    pub fn requests(&self) -> &RequestCache {
        &self.requests
    }
    /// Returns the earliest deadline. The leader proposes a `Tick` at that time.
    pub fn next_deadline(&self) -> Option<UtcTime> {
        self.index.deadlines.first().map(|(at, _)| *at)
    }
    /// Capacity units the agent's offers, chats and wrap-ups take.
    pub fn load(&self, agent: &AgentId) -> u32 {
        self.index.holdings.get(agent).map_or(0, |h| h.load)
    }
    /// Chats offered to or held by the agent.
    pub fn held_chats(&self, agent: &AgentId) -> impl Iterator<Item = &Chat> {
        let held = self.index.holdings.get(agent);
        held.into_iter()
            .flat_map(|h| &h.chats)
            .filter_map(|id| self.chat(id).ok())
    }
    /// Returns the pending and escalated chats that the agent owned last.
    pub fn parked_chats(&self, agent: &AgentId) -> impl Iterator<Item = &Chat> {
        let ids = self.index.parked.get(agent).into_iter().flatten();
        ids.filter_map(|id| self.chat(id).ok())
    }
    /// Returns the queue's chat counts by phase.
    pub fn queue_counts(&self, queue: &QueueId) -> QueueCounts {
        self.index.counts.get(queue).copied().unwrap_or_default()
    }
    /// Returns the earliest start of a wait among the queue's present visitors.
    pub fn oldest_waiting(&self, queue: &QueueId) -> Option<UtcTime> {
        self.index.arrivals.get(queue)?.first().map(|(at, _)| *at)
    }
    /// Returns the earliest start of a wait in the queue's backlog.
    pub fn oldest_in_backlog(&self, queue: &QueueId) -> Option<UtcTime> {
        self.index.backlog.get(queue)?.first().map(|(at, _)| *at)
    }
    /// Counts the queue's people who can take a chat now. Bots do not count.
    pub fn agents_ready(&self, queue: &QueueId) -> u32 {
        self.index.ready_count(queue)
    }
    /// Agents whose session the node holds.
    pub fn sessions_of(&self, node: NodeId) -> impl Iterator<Item = &AgentState> {
        let ids = self.index.nodes.get(&node);
        ids.into_iter()
            .flatten()
            .filter_map(|id| self.agents.get(id).map(Arc::as_ref))
    }

    /// Nodes that hold sessions of agents or pages of visitors.
    pub fn session_nodes(&self) -> impl Iterator<Item = NodeId> {
        let nodes = self.index.nodes.keys().chain(self.index.pages.keys());
        nodes.copied().collect::<BTreeSet<_>>().into_iter()
    }

    /// Returns a chat, or the error for an unknown id.
    pub(crate) fn chat(&self, id: &ChatId) -> Result<&Chat, Reject> {
        let chat = self.chats.get(id).map(|chat| &**chat);
        chat.ok_or_else(|| unknown_object("chat_id", "chat", id.as_str()))
    }

    /// Returns true if the agent is a bot.
    pub(crate) fn is_bot(&self, agent: &AgentId) -> bool {
        self.agents.get(agent).is_some_and(|agent| agent.config.bot)
    }

    /// Returns true if the chats that the API starts in a queue are external.
    pub fn is_external_queue(&self, id: &QueueId) -> bool {
        self.queues.get(id).is_some_and(|queue| queue.external)
    }

    /// Returns the assists of a chat in request order.
    pub fn assists_of(&self, chat: &ChatId) -> impl Iterator<Item = &Chat> {
        let ids = self.index.assists.get(chat);
        ids.into_iter()
            .flatten()
            .filter_map(|(_, id)| self.chat(id).ok())
    }

    /// Returns a queue's statistics for the last [`crate::limits::SERVICE_MINUTES`], as of the
    /// last command.
    pub fn recent_stats(&self, queue: &QueueId) -> MinuteStats {
        self.recent_stats_at(queue, self.meta.now)
    }

    /// Returns a queue's recent statistics as of `now`, which may be later than the last command.
    pub fn recent_stats_at(&self, queue: &QueueId, now: UtcTime) -> MinuteStats {
        let mut stats = self.statistics.window_total(queue, now.max(self.meta.now));
        stats.missed += self.index.late.get(queue).map_or(0, BTreeSet::len) as u32;
        stats
    }

    /// Returns the most specific capacity cost for a channel and a kind.
    pub(crate) fn find_capacity_cost(
        &self,
        channel: &ChannelId,
        kind: Option<&str>,
    ) -> Option<&CapacityCost> {
        let costs = self.workspace.capacity_costs.iter();
        costs
            .filter(|cost| cost.channel == *channel)
            .filter(|cost| cost.kind.is_none() || cost.kind.as_deref() == kind)
            .max_by_key(|cost| cost.kind.is_some())
    }
}

/// Adds the key of each entity of a map.
fn add_keys<K: Clone, V>(keys: &mut Vec<EntityKey>, map: &BTreeMap<K, V>, key: fn(K) -> EntityKey) {
    keys.extend(map.keys().cloned().map(key));
}
