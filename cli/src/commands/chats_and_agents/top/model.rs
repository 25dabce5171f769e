//! The dashboard's model of the cluster. It has no network or terminal I/O.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use meridian_calendar::zone_coordinates;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::nodes::{NodePoll, NodeTracker};
use crate::output::Tabular;

/// The default service level threshold, used until a queue's configuration is loaded.
pub const DEFAULT_TARGET_MS: u32 = 46_000;
/// Maximum age of data that counts as live, in ms. A poll with an unresponsive node takes five
/// seconds.
const FRESH_MS: i64 = 7_000;

/// A data source that is fetched, and can fail, independently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DataSource {
    /// The stream of agents.
    Agents,
    /// The stream of queues.
    Queues,
    /// The list of waiting chats.
    Waiting,
    /// The configuration, for regions and service level thresholds.
    Config,
}

/// An update from a watch stream.
#[derive(Clone, Debug)]
pub enum StreamUpdate<T> {
    /// The stream's endpoint and all current items.
    Snapshot(String, Vec<T>),
    /// An item that changed or was removed.
    Changed(T),
}

/// A message from the poller.
#[derive(Clone, Debug)]
pub enum ModelUpdate {
    /// An update of agents.
    Agents(StreamUpdate<api::AgentState>),
    /// An update of queues.
    Queues(StreamUpdate<api::QueueState>),
    /// Waiting and offered chats, and true if the list is truncated.
    Waiting(Vec<api::Chat>, bool),
    /// The configuration, or `None` if it is unchanged.
    Config(Option<Box<api::Configuration>>),
    /// The status of every endpoint.
    Nodes(Vec<NodePoll>),
    /// The user is not allowed to read node status.
    NodesDenied,
    /// A data source failed with this error.
    Failed(DataSource, String),
}

/// A region of the organisation.
#[derive(Clone, Debug, Default)]
pub struct DashboardRegion {
    /// Name of the time zone; empty if unknown.
    pub time_zone: String,
    /// The time zone, if this binary's zone data has it.
    pub clock: Option<TimeZone>,
    /// Degrees north and east, if the zone has a location.
    pub place: Option<(f64, f64)>,
}

/// The last known state of the cluster.
#[derive(Debug, Default)]
pub struct DashboardModel {
    /// Agents by id.
    pub agents: BTreeMap<String, api::AgentState>,
    /// Queues by id.
    pub queues: BTreeMap<String, api::QueueState>,
    /// Configured regions by id.
    pub regions: BTreeMap<String, DashboardRegion>,
    /// The nodes.
    pub nodes: NodeTracker,
    /// True if the user is not allowed to read node status.
    pub nodes_denied: bool,
    /// Waiting and offered chats, sorted by queue and position.
    pub chats: Vec<api::Chat>,
    /// Number of waiting chats per visitor region. The empty key counts unknown regions.
    pub waiting: BTreeMap<String, u32>,
    /// True if the list of chats is truncated.
    pub chats_truncated: bool,
    /// Service level thresholds of queues, in ms.
    targets: BTreeMap<String, u32>,
    /// The endpoint that serves each stream.
    stream_endpoints: BTreeMap<DataSource, String>,
    /// Failing sources, with the time of the first failure and the latest error.
    failures: BTreeMap<DataSource, (i64, String)>,
}

impl DashboardModel {
    /// Applies an update from the poller.
    pub fn apply_update(&mut self, update: ModelUpdate, now_ms: i64) {
        let part = match update {
            ModelUpdate::Agents(news) => {
                self.record_endpoint(DataSource::Agents, &news);
                apply_stream_update(&mut self.agents, news);
                DataSource::Agents
            }
            ModelUpdate::Queues(news) => {
                self.record_endpoint(DataSource::Queues, &news);
                apply_stream_update(&mut self.queues, news);
                DataSource::Queues
            }
            ModelUpdate::Waiting(chats, more) => {
                self.set_chats(chats);
                self.chats_truncated = more;
                DataSource::Waiting
            }
            ModelUpdate::Config(plan) => {
                if let Some(plan) = plan {
                    self.set_config(*plan);
                }
                DataSource::Config
            }
            ModelUpdate::Nodes(polls) => return self.nodes.record_poll(polls, now_ms),
            ModelUpdate::NodesDenied => {
                self.nodes_denied = true;
                return;
            }
            ModelUpdate::Failed(part, why) => {
                let since = self.failures.get(&part).map_or(now_ms, |(since, _)| *since);
                self.failures.insert(part, (since, why));
                return;
            }
        };
        self.failures.remove(&part);
    }

    fn record_endpoint<T>(&mut self, part: DataSource, news: &StreamUpdate<T>) {
        if let StreamUpdate::Snapshot(endpoint, _) = news {
            self.stream_endpoints.insert(part, endpoint.clone());
        }
    }

    fn set_chats(&mut self, mut chats: Vec<api::Chat>) {
        chats.sort_by(|a, b| {
            let key = |c: &api::Chat| (c.position, c.arrived_at.to_millis());
            a.queue_id.cmp(&b.queue_id).then(key(a).cmp(&key(b)))
        });
        self.waiting.clear();
        let waits = |c: &&api::Chat| c.phase() == api::ChatPhase::Waiting;
        for chat in chats.iter().filter(waits) {
            *self.waiting.entry(chat.region_id.clone()).or_default() += 1;
        }
        self.chats = chats;
    }

    fn set_config(&mut self, config: api::Configuration) {
        let region = |region: api::Region| {
            let known = DashboardRegion {
                clock: meridian_calendar::zone(&region.time_zone).ok(),
                place: zone_coordinates(&region.time_zone),
                time_zone: region.time_zone,
            };
            (region.id, known)
        };
        self.regions = config.regions.into_iter().map(region).collect();
        let queues = config.queues.into_iter();
        self.targets = queues
            .map(|q| {
                (
                    q.id,
                    u32::try_from(q.service_level_threshold.to_millis()).unwrap_or(u32::MAX),
                )
            })
            .collect();
    }

    /// Returns a queue's service level threshold in ms.
    pub fn target_ms(&self, queue: &str) -> u32 {
        self.targets
            .get(queue)
            .copied()
            .unwrap_or(DEFAULT_TARGET_MS)
    }

    /// Returns the time when queues and agents were last current; `None` if they are live.
    pub fn stale_since(&self, now_ms: i64) -> Option<i64> {
        let known = |part| match (self.failures.get(&part), self.stream_endpoints.get(&part)) {
            (Some((since, _)), _) => Some(*since),
            (None, Some(endpoint)) => self.nodes.current_at(endpoint),
            (None, None) => None,
        };
        let oldest = [DataSource::Agents, DataSource::Queues]
            .into_iter()
            .filter_map(known)
            .min();
        // Ignore brief interruptions.
        oldest.filter(|at| now_ms - at > FRESH_MS)
    }

    /// Returns the current problems, most severe first.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.nodes.problems().to_vec();
        for (_, why) in self.failures.values() {
            // Several sources often fail with the same error.
            if !problems.contains(why) {
                problems.push(why.clone());
            }
        }
        problems
    }

    /// True until the first stream, node status or error arrives.
    pub fn is_loading(&self) -> bool {
        self.stream_endpoints.is_empty() && self.failures.is_empty() && !self.nodes.has_polled()
    }

    /// Counts agents by activity, in one region or in all.
    pub fn agents_by_state(&self, region: Option<&str>) -> ActivityCounts {
        let mut counts = ActivityCounts::new();
        let of = |agent: &&api::AgentState| region.is_none_or(|id| agent.region_id == id);
        for agent in self.agents.values().filter(of) {
            *counts.entry(AgentActivity::from_agent(agent)).or_default() += 1;
        }
        counts
    }
}

fn apply_stream_update<T: Tabular>(all: &mut BTreeMap<String, T>, news: StreamUpdate<T>) {
    match news {
        StreamUpdate::Snapshot(_, items) => {
            let items = items.into_iter().map(|item| (item.id(), item));
            *all = items.collect();
        }
        StreamUpdate::Changed(item) if item.is_removed() => drop(all.remove(&item.id())),
        StreamUpdate::Changed(item) => drop(all.insert(item.id(), item)),
    }
}

/// An agent's activity. Variants that need attention sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AgentActivity {
    /// Disconnected, but still within the grace period.
    Disconnected,
    /// Connected, but missed several offers.
    NotResponding,
    /// Not signed on, though their shift has begun.
    Missing,
    /// Available, with free capacity.
    Ready,
    /// Available, but at capacity.
    Busy,
    /// Finishing open chats and taking no new ones.
    Finishing,
    /// On a break.
    Break,
    /// Available, but off shift.
    OffShift,
    /// Not signed on.
    Offline,
}

impl AgentActivity {
    /// Classifies an agent.
    pub fn from_agent(agent: &api::AgentState) -> Self {
        match agent.presence() {
            api::Presence::Disconnected => Self::Disconnected,
            api::Presence::NotResponding => Self::NotResponding,
            api::Presence::Finishing => Self::Finishing,
            api::Presence::Break => Self::Break,
            api::Presence::Available if !agent.on_shift && !agent.overtime => Self::OffShift,
            api::Presence::Available if agent.load < agent.capacity => Self::Ready,
            api::Presence::Available => Self::Busy,
            // An agent without a schedule is always on shift and has no shift edge.
            api::Presence::Offline if agent.on_shift && agent.shift_changes_at.is_some() => {
                Self::Missing
            }
            api::Presence::Offline | api::Presence::Unspecified => Self::Offline,
        }
    }

    /// Returns the label shown after a count of agents.
    pub fn label(self) -> &'static str {
        match self {
            Self::Disconnected => "disconnected",
            Self::NotResponding => "not responding",
            Self::Missing => "missing",
            Self::Ready => "ready",
            Self::Busy => "busy",
            Self::Finishing => "finishing",
            Self::Break => "on a break",
            Self::OffShift => "off shift",
            Self::Offline => "offline",
        }
    }
}

/// Number of agents per activity.
pub type ActivityCounts = BTreeMap<AgentActivity, u32>;
