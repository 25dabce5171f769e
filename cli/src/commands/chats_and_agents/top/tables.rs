//! Builds, filters and sorts the rows of the dashboard's tables.

use std::cmp::Reverse;

use jiff::Timestamp;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;
use serde::Serialize;

use super::daylight::Sun;
use super::model::{
    ActivityCounts, AgentActivity, DEFAULT_TARGET_MS, DashboardModel, DashboardRegion,
};
use super::nodes::DashboardNode;
use crate::output::{DisplayClock, TableCell, Tabular as _, Tone, encode_yaml, printable};
use crate::render::{NodeStatus, role_cell};
use crate::time::format_rough;

/// One of the dashboard's tables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TableKind {
    /// Queues and their backlog.
    #[default]
    Queues,
    /// Waiting and offered chats.
    Chats,
    /// Regions, with their time and agents.
    Regions,
    /// Agents.
    Agents,
    /// Nodes of the cluster.
    Nodes,
}

impl TableKind {
    /// All tables, from top to bottom.
    pub const ALL: [Self; 5] = [
        Self::Queues,
        Self::Chats,
        Self::Regions,
        Self::Agents,
        Self::Nodes,
    ];

    /// Returns the column headings.
    pub fn header(self) -> &'static [&'static str] {
        match self {
            Self::Queues => &[
                "queue",
                "state",
                "waiting",
                "oldest",
                "level",
                "agents ready",
                "active",
                "wait",
                "deferred",
            ],
            Self::Chats => &[
                "place", "queue", "language", "waited", "state", "region", "chat",
            ],
            Self::Regions => &["region", "time", "waiting", "ready", "busy", "sun"],
            Self::Agents => api::AgentState::HEADER,
            Self::Nodes => &["node", "region", "role", "behind", "state"],
        }
    }
}

/// The sort order of a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SortOrder {
    /// Most urgent first.
    #[default]
    Urgency,
    /// By id.
    Name,
    /// Descending by waiting chats, wait time, agent load or replication lag.
    Largest,
}

impl SortOrder {
    /// Returns the next sort order, wrapping around.
    pub fn cycle(self) -> Self {
        match self {
            Self::Urgency => Self::Name,
            Self::Name => Self::Largest,
            Self::Largest => Self::Urgency,
        }
    }

    /// Returns the label for this order in the given table.
    pub fn label(self, list: TableKind) -> &'static str {
        match (self, list) {
            (Self::Urgency, _) => "urgent first",
            (Self::Name, TableKind::Chats) => "by queue and place",
            (Self::Name, _) => "by name",
            (Self::Largest, TableKind::Queues | TableKind::Regions) => "most waiting first",
            (Self::Largest, TableKind::Chats) => "longest wait first",
            (Self::Largest, TableKind::Agents) => "highest load first",
            (Self::Largest, TableKind::Nodes) => "farthest behind first",
        }
    }
}

/// The object that a row shows.
enum RowData<'a> {
    Queue(&'a api::QueueState),
    Chat(&'a api::Chat),
    Region(Option<&'a DashboardRegion>, ActivityCounts),
    Agent(&'a api::AgentState),
    Node(DashboardNode),
}

/// A table row. Cells are built on demand, because there may be thousands of rows.
pub struct DashboardRow<'a> {
    /// An id that is unique within the table.
    pub id: String,
    urgency: u64,
    magnitude: u64,
    data: RowData<'a>,
}

/// Returns a table's rows that match the filter, sorted.
pub fn build_rows<'a>(
    model: &'a DashboardModel,
    list: TableKind,
    (order, filter): (SortOrder, &str),
    clock: &DisplayClock,
) -> Vec<DashboardRow<'a>> {
    let mut rows: Vec<DashboardRow> = match list {
        TableKind::Queues => {
            let queues = model.queues.values();
            queues.map(|q| queue_row(model, q, clock)).collect()
        }
        TableKind::Chats => model
            .chats
            .iter()
            .map(|c| chat_row(model, c, clock))
            .collect(),
        TableKind::Regions => region_rows(model),
        TableKind::Agents => model.agents.values().map(agent_row).collect(),
        TableKind::Nodes => model
            .nodes
            .list_nodes(clock.now_ms)
            .into_iter()
            .map(node_row)
            .collect(),
    };
    if !filter.is_empty() {
        let filter = filter.to_lowercase();
        let holds = |field: &TableCell| field.0.to_lowercase().contains(&filter);
        rows.retain(|row| row.cells(model, clock).iter().any(holds));
    }
    match order {
        SortOrder::Urgency => rows.sort_by_key(|row| Reverse(row.urgency)),
        SortOrder::Largest => rows.sort_by_key(|row| Reverse(row.magnitude)),
        // The rows are already in this order.
        SortOrder::Name => {}
    }
    rows
}

fn queue_row<'a>(
    model: &DashboardModel,
    queue: &'a api::QueueState,
    clock: &DisplayClock,
) -> DashboardRow<'a> {
    let target = u64::from(model.target_ms(&queue.queue_id)).max(1);
    let customers = queue.customers.unwrap_or_default();
    let low = queue
        .service_level
        .is_some_and(|level| level < queue.service_level_target);
    let urgency = match waited_ms(queue, clock) {
        // Rank by the elapsed fraction of the service level threshold.
        Some(waited) => 2 + waited.saturating_mul(1_000) / target,
        None => u64::from(low || customers.late_backlog > 0),
    };
    DashboardRow {
        id: queue.queue_id.clone(),
        urgency,
        magnitude: customers.total.into(),
        data: RowData::Queue(queue),
    }
}

fn chat_row<'a>(
    model: &DashboardModel,
    chat: &'a api::Chat,
    clock: &DisplayClock,
) -> DashboardRow<'a> {
    let waited = chat_waited_ms(chat, clock);
    let target = u64::from(model.target_ms(&chat.queue_id)).max(1);
    DashboardRow {
        id: chat.chat_id.clone(),
        urgency: waited.saturating_mul(1_000) / target,
        magnitude: waited,
        data: RowData::Chat(chat),
    }
}

fn region_rows(model: &DashboardModel) -> Vec<DashboardRow<'_>> {
    let known = model.regions.keys();
    let ids = known.chain(
        model
            .waiting
            .keys()
            .filter(|id| !model.regions.contains_key(*id)),
    );
    let row = |id: &String| {
        let agents = model.agents_by_state(Some(id));
        let waiting = model.waiting.get(id).copied().unwrap_or_default();
        let ready = agents
            .get(&AgentActivity::Ready)
            .copied()
            .unwrap_or_default();
        DashboardRow {
            id: id.clone(),
            urgency: u64::from(waiting) * 1_000 / (1 + u64::from(ready)),
            magnitude: waiting.into(),
            data: RowData::Region(model.regions.get(id), agents),
        }
    };
    ids.map(row).collect()
}

fn agent_row(agent: &api::AgentState) -> DashboardRow<'_> {
    DashboardRow {
        id: agent.agent_id.clone(),
        urgency: u64::MAX - AgentActivity::from_agent(agent) as u64,
        magnitude: agent.load.into(),
        data: RowData::Agent(agent),
    }
}

fn node_row(node: DashboardNode) -> DashboardRow<'static> {
    DashboardRow {
        id: node.name.clone(),
        urgency: (node.state.1 == Tone::Bad).into(),
        magnitude: node.lag_entries.unwrap_or_default(),
        data: RowData::Node(node),
    }
}

/// Returns the longest wait in the queue's live chats; `None` if no customer waits.
fn waited_ms(queue: &api::QueueState, clock: &DisplayClock) -> Option<u64> {
    let at = queue.customers?.oldest_live_at.to_millis();
    (at != 0).then(|| u64::try_from(clock.now_ms - at).unwrap_or(0))
}

fn chat_waited_ms(chat: &api::Chat, clock: &DisplayClock) -> u64 {
    u64::try_from(clock.now_ms - chat.arrived_at.to_millis()).unwrap_or(0)
}

/// Returns the longest wait in any queue, in ms.
pub fn longest_wait_ms(model: &DashboardModel, clock: &DisplayClock) -> Option<u64> {
    let waits = model.queues.values().filter_map(|q| waited_ms(q, clock));
    waits.max()
}

impl DashboardRow<'_> {
    /// Returns one cell per column.
    pub fn cells(&self, model: &DashboardModel, clock: &DisplayClock) -> Vec<TableCell> {
        match &self.data {
            RowData::Queue(queue) => queue_cells(model, queue, clock),
            RowData::Chat(chat) => chat_cells(model, chat, clock),
            RowData::Region(region, agents) => self.region_cells(model, (*region, agents), clock),
            RowData::Agent(agent) => agent.row(clock),
            RowData::Node(node) => node_cells(node),
        }
    }

    fn region_cells(
        &self,
        model: &DashboardModel,
        (region, agents): (Option<&DashboardRegion>, &ActivityCounts),
        clock: &DisplayClock,
    ) -> Vec<TableCell> {
        let count = |doing| agents.get(&doing).copied().unwrap_or_default();
        let (ready, waiting) = (count(AgentActivity::Ready), self.magnitude);
        let more = if model.chats_truncated { "+" } else { "" };
        let id = match self.id.as_str() {
            "" => "unknown",
            id => id,
        };
        let time = region.and_then(|r| local_time(r, clock));
        let sun = region.and_then(|r| daylight(r, clock));
        let tone = match ready {
            0 if waiting > 0 => Tone::Bad,
            _ => Tone::Plain,
        };
        vec![
            TableCell::from(id),
            TableCell::from(time.unwrap_or("-".to_owned())),
            TableCell::from(format!("{waiting}{more}")),
            TableCell(ready.to_string(), tone),
            TableCell::from(count(AgentActivity::Busy)),
            TableCell::from(sun.unwrap_or("-")),
        ]
    }

    /// Returns all fields of the object, as `-o yaml` prints them.
    pub fn details(&self, model: &DashboardModel, clock: &DisplayClock) -> String {
        let text = match &self.data {
            RowData::Queue(queue) => encode_yaml(queue),
            RowData::Chat(chat) => encode_yaml(chat),
            RowData::Agent(agent) => encode_yaml(agent),
            RowData::Region(region, agents) => encode_yaml(&RegionDetails {
                region: &self.id,
                time_zone: region.map_or("", |r| &r.time_zone),
                local_time: region.and_then(|r| local_time(r, clock)),
                sun: region.and_then(|r| daylight(r, clock)),
                waiting: self.magnitude,
                agents: agents
                    .iter()
                    .map(|(doing, n)| (doing.label(), *n))
                    .collect(),
            }),
            RowData::Node(node) => {
                let answer = node
                    .endpoint
                    .as_ref()
                    .and_then(|e| model.nodes.last_result(e));
                match answer {
                    Some((endpoint, answer)) => {
                        encode_yaml(&NodeStatus::new(endpoint.clone(), answer.clone()))
                    }
                    None => {
                        Ok("This node's endpoint is unknown. Pass it with --endpoint.".to_owned())
                    }
                }
            }
        };
        text.unwrap_or_else(|failure| failure.to_string())
    }
}

/// The details page of a region.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RegionDetails<'a> {
    region: &'a str,
    time_zone: &'a str,
    local_time: Option<String>,
    sun: Option<&'static str>,
    waiting: u64,
    agents: std::collections::BTreeMap<&'static str, u32>,
}

/// Returns the cells of `meridian queues`, with wait and service level compared to their targets.
fn queue_cells(
    model: &DashboardModel,
    queue: &api::QueueState,
    clock: &DisplayClock,
) -> Vec<TableCell> {
    let cells = queue.row(clock);
    let cell = |name: &&str| {
        let place = api::QueueState::HEADER.iter().position(|told| told == name);
        let mut cell = place.map_or(TableCell::from("-"), |place| cells[place].clone());
        let promised = queue.service_level_target;
        match *name {
            "oldest" => oldest_wait_cell(model, queue, clock),
            "level" if queue.service_level.is_some() && promised != 0 => {
                cell.0 += &format!("/{promised}%");
                cell
            }
            _ => cell,
        }
    };
    TableKind::Queues.header().iter().map(cell).collect()
}

fn chat_cells(model: &DashboardModel, chat: &api::Chat, clock: &DisplayClock) -> Vec<TableCell> {
    let place = match chat.position {
        0 => "-".to_owned(),
        place => place.to_string(),
    };
    let state = match chat.phase() {
        api::ChatPhase::Offered => format!("offered to {}", chat.offered_to.join(", ")),
        _ => "waiting".to_owned(),
    };
    let region = match chat.region_id.as_str() {
        "" => "unknown",
        region => region,
    };
    vec![
        TableCell::from(place),
        TableCell::from(&chat.queue_id),
        TableCell::from(chat.languages.join(",")),
        wait_cell(model, &chat.queue_id, chat_waited_ms(chat, clock)),
        TableCell::from(state),
        TableCell::from(region),
        TableCell::from(&chat.chat_id),
    ]
}

fn oldest_wait_cell(
    model: &DashboardModel,
    queue: &api::QueueState,
    clock: &DisplayClock,
) -> TableCell {
    let longest = waited_ms(queue, clock);
    longest.map_or(TableCell::from("-"), |ms| {
        wait_cell(model, &queue.queue_id, ms)
    })
}

/// Formats a wait, highlighted according to the queue's service level threshold.
fn wait_cell(model: &DashboardModel, queue: &str, waited: u64) -> TableCell {
    let target = u64::from(model.target_ms(queue));
    let wait = format_rough(waited);
    match waited {
        _ if waited > target => TableCell(format!("{wait} late"), Tone::Bad),
        _ if waited > DEFAULT_TARGET_MS.into() => TableCell(format!("{wait} long"), Tone::Warn),
        _ => TableCell::from(wait),
    }
}

fn node_cells(node: &DashboardNode) -> Vec<TableCell> {
    let behind = match (node.lag_entries, node.lag_ms) {
        (None, _) => "-".to_owned(),
        (Some(0), _) => "0".to_owned(),
        (Some(lacks), None) => format!("{lacks} entries"),
        (Some(lacks), Some(ms)) => format!("{lacks} entries, {}", format_rough(ms)),
    };
    vec![
        TableCell::from(&node.name),
        TableCell::from(printable(&node.region)),
        role_cell(node.leader, node.voter),
        TableCell::from(behind),
        node.state.clone(),
    ]
}

/// Returns the region's local weekday and time.
fn local_time(region: &DashboardRegion, clock: &DisplayClock) -> Option<String> {
    let at = Timestamp::from_millisecond(clock.now_ms).ok()?;
    let there = at.to_zoned_datetime(region.clock.clone()?);
    Some(there.strftime("%a %H:%M").to_string())
}

fn daylight(region: &DashboardRegion, clock: &DisplayClock) -> Option<&'static str> {
    let up = Sun::position_at(clock.now_ms).is_up(region.place?);
    Some(if up { "day" } else { "night" })
}
