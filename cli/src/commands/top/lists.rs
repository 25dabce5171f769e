//! What is listed: queues, regions, agents and nodes as rows, with what needs somebody first.

use std::cmp::Reverse;

use jiff::Timestamp;
use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::daylight::Sun;
use super::model::{Counts, Doing, Model, Region, USUAL_TARGET_MS};
use super::nodes::Node;
use crate::output::{DisplayClock, TableCell, Tabular as _, Tone, printable, encode_yaml};
use crate::time::format_rough;
use crate::view::{Agent, Chat, NodeStatus, Queue, role};

/// A list on the screen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum List {
    /// Queues and what waits in them.
    #[default]
    Queues,
    /// Chats that wait.
    Chats,
    /// Regions, with their time and agents.
    Regions,
    /// Agents.
    Agents,
    /// Nodes of the cluster.
    Nodes,
}

impl List {
    /// From top to bottom.
    pub const ALL: [Self; 5] = [
        Self::Queues,
        Self::Chats,
        Self::Regions,
        Self::Agents,
        Self::Nodes,
    ];

    /// What its columns are called.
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
            Self::Agents => Agent::HEADER,
            Self::Nodes => &["node", "region", "role", "behind", "state"],
        }
    }
}

/// What a list is ordered by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// What needs somebody comes first.
    #[default]
    Need,
    /// By id.
    Name,
    /// Most first: chats that wait, an agent's load, entries that a node is behind.
    Most,
}

impl Order {
    /// The next one, round and round.
    pub fn next(self) -> Self {
        match self {
            Self::Need => Self::Name,
            Self::Name => Self::Most,
            Self::Most => Self::Need,
        }
    }

    /// For people.
    pub fn words(self, list: List) -> &'static str {
        match (self, list) {
            (Self::Need, _) => "by need",
            (Self::Name, List::Chats) => "by queue and place",
            (Self::Name, _) => "by name",
            (Self::Most, List::Queues | List::Regions) => "most waiting first",
            (Self::Most, List::Chats) => "longest wait first",
            (Self::Most, List::Agents) => "highest load first",
            (Self::Most, List::Nodes) => "farthest behind first",
        }
    }
}

/// What a row is of.
enum Of<'a> {
    Queue(&'a api::QueueState),
    Chat(&'a api::Chat),
    Region(Option<&'a Region>, Counts),
    Agent(&'a api::AgentState),
    Node(Node),
}

/// A row. Its cells are made when they are shown: there may be thousands.
pub struct Row<'a> {
    /// Tells it from the others of its list.
    pub id: String,
    need: u64,
    most: u64,
    of: Of<'a>,
}

/// The rows of a list whose cells hold the text looked for, in order.
pub fn rows<'a>(
    model: &'a Model,
    list: List,
    (order, filter): (Order, &str),
    clock: &DisplayClock,
) -> Vec<Row<'a>> {
    let mut rows: Vec<Row> = match list {
        List::Queues => {
            let queues = model.queues.values();
            queues.map(|q| queue(model, q, clock)).collect()
        }
        List::Chats => model.chats.iter().map(|c| chat(model, c, clock)).collect(),
        List::Regions => regions(model),
        List::Agents => model.agents.values().map(agent).collect(),
        List::Nodes => model
            .nodes
            .list(clock.now_ms)
            .into_iter()
            .map(node)
            .collect(),
    };
    if !filter.is_empty() {
        let filter = filter.to_lowercase();
        let holds = |field: &TableCell| field.0.to_lowercase().contains(&filter);
        rows.retain(|row| row.cells(model, clock).iter().any(holds));
    }
    match order {
        Order::Need => rows.sort_by_key(|row| Reverse(row.need)),
        Order::Most => rows.sort_by_key(|row| Reverse(row.most)),
        // So they come.
        Order::Name => {}
    }
    rows
}

fn queue<'a>(model: &Model, queue: &'a api::QueueState, clock: &DisplayClock) -> Row<'a> {
    let target = u64::from(model.target_ms(&queue.queue_id)).max(1);
    let low = queue
        .service_level
        .is_some_and(|level| level < queue.service_level_target);
    let need = match waited_ms(queue, clock) {
        // By how much of the time that was promised is over.
        Some(waited) => 2 + waited.saturating_mul(1_000) / target,
        None => u64::from(low),
    };
    Row {
        id: queue.queue_id.clone(),
        need,
        most: queue.waiting.into(),
        of: Of::Queue(queue),
    }
}

fn chat<'a>(model: &Model, chat: &'a api::Chat, clock: &DisplayClock) -> Row<'a> {
    let waited = chat_waited_ms(chat, clock);
    let target = u64::from(model.target_ms(&chat.queue_id)).max(1);
    Row {
        id: chat.chat_id.clone(),
        need: waited.saturating_mul(1_000) / target,
        most: waited,
        of: Of::Chat(chat),
    }
}

fn regions(model: &Model) -> Vec<Row<'_>> {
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
        let ready = agents.get(&Doing::Ready).copied().unwrap_or_default();
        Row {
            id: id.clone(),
            need: u64::from(waiting) * 1_000 / (1 + u64::from(ready)),
            most: waiting.into(),
            of: Of::Region(model.regions.get(id), agents),
        }
    };
    ids.map(row).collect()
}

fn agent(agent: &api::AgentState) -> Row<'_> {
    Row {
        id: agent.agent_id.clone(),
        need: u64::MAX - Doing::of(agent) as u64,
        most: agent.load.into(),
        of: Of::Agent(agent),
    }
}

fn node(node: Node) -> Row<'static> {
    Row {
        id: node.name.clone(),
        need: (node.state.1 == Tone::Bad).into(),
        most: node.lacks.unwrap_or_default(),
        of: Of::Node(node),
    }
}

/// How long the chat that has waited longest has done so; `None` when none waits.
fn waited_ms(queue: &api::QueueState, clock: &DisplayClock) -> Option<u64> {
    let at = queue.oldest_arrival_ms;
    (at != 0).then(|| u64::try_from(clock.now_ms - at).unwrap_or(0))
}

fn chat_waited_ms(chat: &api::Chat, clock: &DisplayClock) -> u64 {
    u64::try_from(clock.now_ms - chat.arrived_ms).unwrap_or(0)
}

/// The longest wait of all queues, in ms.
pub fn longest_wait_ms(model: &Model, clock: &DisplayClock) -> Option<u64> {
    let waits = model.queues.values().filter_map(|q| waited_ms(q, clock));
    waits.max()
}

impl Row<'_> {
    /// One cell a column.
    pub fn cells(&self, model: &Model, clock: &DisplayClock) -> Vec<TableCell> {
        match &self.of {
            Of::Queue(queue) => queue_cells(model, queue, clock),
            Of::Chat(chat) => chat_cells(model, chat, clock),
            Of::Region(region, agents) => self.region_cells(model, (*region, agents), clock),
            Of::Agent(agent) => Agent::from((*agent).clone()).row(clock),
            Of::Node(node) => node_cells(node),
        }
    }

    fn region_cells(
        &self,
        model: &Model,
        (region, agents): (Option<&Region>, &Counts),
        clock: &DisplayClock,
    ) -> Vec<TableCell> {
        let count = |doing| agents.get(&doing).copied().unwrap_or_default();
        let (ready, waiting) = (count(Doing::Ready), self.most);
        let more = if model.more_wait { "+" } else { "" };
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
            TableCell::from(count(Doing::Busy)),
            TableCell::from(sun.unwrap_or("-")),
        ]
    }

    /// Everything that is known of it, as the commands tell it with `-o yaml`.
    pub fn details(&self, model: &Model, clock: &DisplayClock) -> String {
        let text = match &self.of {
            Of::Queue(queue) => encode_yaml(&Queue::from((*queue).clone())),
            Of::Chat(chat) => encode_yaml(&Chat::from((*chat).clone())),
            Of::Agent(agent) => encode_yaml(&Agent::from((*agent).clone())),
            Of::Region(region, agents) => encode_yaml(&Details {
                region: &self.id,
                zone: region.map_or("", |r| &r.zone),
                local_time: region.and_then(|r| local_time(r, clock)),
                sun: region.and_then(|r| daylight(r, clock)),
                waiting: self.most,
                agents: agents.iter().map(|(doing, n)| (doing.word(), *n)).collect(),
            }),
            Of::Node(node) => {
                let answer = node.endpoint.as_ref().and_then(|e| model.nodes.answered(e));
                match answer {
                    Some((endpoint, Ok(said))) => {
                        encode_yaml(&NodeStatus::reached(endpoint.clone(), said))
                    }
                    Some((endpoint, Err(why))) => {
                        encode_yaml(&NodeStatus::silent(endpoint.clone(), why.clone()))
                    }
                    None => Ok(
                        "No endpoint of this node is known here: name it with --endpoint."
                            .to_owned(),
                    ),
                }
            }
        };
        text.unwrap_or_else(|failure| failure.to_string())
    }
}

/// A region as it is told in full.
#[derive(Serialize)]
struct Details<'a> {
    region: &'a str,
    zone: &'a str,
    local_time: Option<String>,
    sun: Option<&'static str>,
    waiting: u64,
    agents: std::collections::BTreeMap<&'static str, u32>,
}

/// As `meridian queues` tells it, but for waits, which are held against what was promised.
fn queue_cells(model: &Model, queue: &api::QueueState, clock: &DisplayClock) -> Vec<TableCell> {
    let told = Queue::from(queue.clone()).row(clock);
    let cell = |name: &&str| {
        let place = Queue::HEADER.iter().position(|told| told == name);
        let mut cell = place.map_or(TableCell::from("-"), |place| told[place].clone());
        let promised = queue.service_level_target;
        match *name {
            "oldest" => oldest(model, queue, clock),
            "level" if queue.service_level.is_some() && promised != 0 => {
                cell.0 += &format!("/{promised}%");
                cell
            }
            _ => cell,
        }
    };
    List::Queues.header().iter().map(cell).collect()
}

fn chat_cells(model: &Model, chat: &api::Chat, clock: &DisplayClock) -> Vec<TableCell> {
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
        waited(model, &chat.queue_id, chat_waited_ms(chat, clock)),
        TableCell::from(state),
        TableCell::from(region),
        TableCell::from(&chat.chat_id),
    ]
}

fn oldest(model: &Model, queue: &api::QueueState, clock: &DisplayClock) -> TableCell {
    let longest = waited_ms(queue, clock);
    longest.map_or(TableCell::from("-"), |ms| waited(model, &queue.queue_id, ms))
}

/// A wait, held against the answer target of its queue.
fn waited(model: &Model, queue: &str, waited: u64) -> TableCell {
    let target = u64::from(model.target_ms(queue));
    let wait = format_rough(waited);
    match waited {
        _ if waited > target => TableCell(format!("{wait} late"), Tone::Bad),
        _ if waited > USUAL_TARGET_MS.into() => TableCell(format!("{wait} long"), Tone::Warn),
        _ => TableCell::from(wait),
    }
}

fn node_cells(node: &Node) -> Vec<TableCell> {
    let behind = match (node.lacks, node.late_ms) {
        (None, _) => "-".to_owned(),
        (Some(0), _) => "0".to_owned(),
        (Some(lacks), None) => format!("{lacks} entries"),
        (Some(lacks), Some(ms)) => format!("{lacks} entries, {}", format_rough(ms)),
    };
    vec![
        TableCell::from(&node.name),
        TableCell::from(printable(&node.region)),
        role(node.leader, node.voter),
        TableCell::from(behind),
        node.state.clone(),
    ]
}

/// What clocks on the wall of a region say.
pub fn local_time(region: &Region, clock: &DisplayClock) -> Option<String> {
    let at = Timestamp::from_millisecond(clock.now_ms).ok()?;
    let there = at.to_zoned_datetime(region.clock.clone()?);
    Some(there.strftime("%a %H:%M").to_string())
}

fn daylight(region: &Region, clock: &DisplayClock) -> Option<&'static str> {
    let up = Sun::at(clock.now_ms).is_up(region.place?);
    Some(if up { "day" } else { "night" })
}
