//! Measures messages beside a steady flow of routed chats.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_local_cluster::{Distance, NodePlacement, free_ports};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::time::{Instant, Interval, interval_at, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::chats::{self, ChatEndNotifier, LASTING_TOPIC, MeridianVisitor};
use super::visitor::{TOPIC_BYTES, failure_reason, start_chat_request};
use crate::clients::{
    BenchClient, OperationStats, PAUSE, RESPONSE_TIMEOUT, closed_loop, closed_loop_with_cpu,
};
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure, median};

/// New chats per second: a million per hour.
const CHAT_RATE: u32 = 278;
/// Routed writes per chat: start, accept and end.
const WRITES_PER_CHAT: f64 = 3.0;
/// Offered messages per second. A million chats per hour need the last rate.
const MESSAGE_RATES: [u32; 5] = [0, 500, 1_000, 2_000, 7_000];
/// Conversations that carry the messages.
pub(super) const CONVERSATIONS: usize = 256;
/// Capacity of each agent. It leaves room for new chats beside the conversations.
pub(super) const CAPACITY: u32 = 12;
/// Lets each person send at the benchmark's rates.
pub(super) const RATE_LIMIT: &str = "--messages-per-second=1000";
/// A message of typical length.
pub(super) const TEXT: &str = "My order 48213 has not arrived yet. Could you please check?";

/// Limits a client to a fixed rate. After a delay it catches up.
pub(super) struct PacedClient<C>(C, Interval);

impl<C: BenchClient> BenchClient for PacedClient<C> {
    async fn wait_turn(&mut self) {
        self.1.tick().await;
    }

    async fn run_operation(&mut self) -> Result<(), String> {
        self.0.run_operation().await
    }
}

/// Spreads `rate` operations per second evenly over clients and time.
pub(super) fn pace_clients<C>(clients: Vec<C>, rate: u32) -> Vec<PacedClient<C>> {
    let (now, gap) = (Instant::now(), Duration::from_secs(1) / rate);
    let period = gap * clients.len() as u32;
    let pace = |(client, n)| PacedClient(client, interval_at(now + gap * n, period));
    clients.into_iter().zip(0..).map(pace).collect()
}

impl BenchClient for MeridianVisitor {
    async fn run_operation(&mut self) -> Result<(), String> {
        self.arrive("x".repeat(TOPIC_BYTES)).await
    }
}

/// Sends a message, and waits until a stream on another node delivers it.
pub(super) struct MessageClient {
    service: ConversationServiceClient<Channel>,
    request: api::SendMessagesRequest,
    batches: BoxStream<'static, Result<Option<api::EntryBatch>, Status>>,
}

impl MessageClient {
    /// Starts conversation `n`. Visitor streams and staff streams alternate.
    pub(super) async fn open_conversation(
        n: usize,
        writer: Channel,
        reader: Channel,
    ) -> anyhow::Result<Self> {
        let start = start_chat_request(format!("conversation{n}"), LASTING_TOPIC.to_owned());
        let started = start_patiently(writer.clone(), start).await?;
        let chat_id = started.chat.context("no chat")?.chat_id;
        let request = api::SendMessagesRequest {
            chat_id: chat_id.clone(),
            sender_id: format!("page{n}"),
            first_sequence: 1,
            messages: vec![api::OutgoingMessage {
                text: TEXT.to_owned(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut reader = ConversationServiceClient::new(reader);
        let batches = if n.is_multiple_of(2) {
            let watch = api::WatchConversationRequest {
                chat_id,
                after_number: 0,
            };
            reader
                .watch_conversation(watch)
                .await?
                .into_inner()
                .map_ok(|update| update.messages)
                .boxed()
        } else {
            let chats = vec![api::ConversationCursor {
                chat_id,
                ..Default::default()
            }];
            let watch = api::WatchStaffConversationsRequest { chats, staff: None };
            reader
                .watch_staff_conversations(watch)
                .await?
                .into_inner()
                .map_ok(|update| update.messages)
                .boxed()
        };
        Ok(Self {
            service: ConversationServiceClient::new(writer),
            request,
            batches,
        })
    }
}

/// Starts a chat, and retries while the node is overloaded. A new node admits few writes at once.
async fn start_patiently(
    node: Channel,
    request: api::StartChatRequest,
) -> Result<api::StartChatResponse, Status> {
    let deadline = Instant::now() + RESPONSE_TIMEOUT;
    let mut visitors = VisitorServiceClient::new(node);

    loop {
        match visitors.start_chat(request.clone()).await {
            Err(status)
                if status.code() == Code::ResourceExhausted && Instant::now() < deadline => {}
            started => return started.map(tonic::Response::into_inner),
        }
        sleep(PAUSE).await;
    }
}

impl BenchClient for MessageClient {
    async fn run_operation(&mut self) -> Result<(), String> {
        let sent = self.service.send_messages(self.request.clone()).await;
        let number = sent
            .map_err(|status| failure_reason(&status))?
            .get_ref()
            .last_number;
        self.request.first_sequence += 1;
        while let Some(batch) = self
            .batches
            .try_next()
            .await
            .map_err(|status| failure_reason(&status))?
        {
            if batch.is_some_and(|batch| batch.entries.iter().any(|entry| entry.number == number)) {
                return Ok(());
            }
        }
        Err("the stream ended".to_owned())
    }
}

/// The result of one message rate.
struct MixedLoad {
    chats: OperationStats,
    messages: OperationStats,
    /// Mean time to apply the command that queues and offers a chat.
    decision_us: f64,
}

impl MixedLoad {
    /// Returns the processor time of all nodes, in µs per second.
    fn busy_us_per_second(&self) -> f64 {
        self.chats.busy_us() * self.chats.per_second()
    }

    /// Returns an upper bound for a message's processor time, relative to a routed write of `base`.
    /// It charges the time of the chats to the messages too.
    fn bound_message_cost(&self, base: &Self) -> f64 {
        let message_us = self.busy_us_per_second() / self.messages.per_second();
        message_us / (base.chats.busy_us() / WRITES_PER_CHAT)
    }
}

/// Starts a cluster for mixed loads. Returns it with each node's address for metrics.
async fn start_observed_cluster(
    bench: &BenchContext,
) -> anyhow::Result<(BenchCluster, Vec<SocketAddr>)> {
    let addresses = free_ports(3)?;
    let place = |(address, n)| NodePlacement {
        arguments: vec![format!("--metrics-listen={address}")],
        ..NodePlacement::new(format!("node{n}"), "here")
    };
    let placements: Vec<_> = addresses.iter().zip(1..).map(place).collect();
    let cluster =
        BenchCluster::start(bench, &placements, Distance::None, &[RATE_LIMIT.to_owned()]).await?;
    Ok((cluster, addresses))
}

/// Returns the seconds that all nodes have spent on routing new chats, and the number of decisions.
async fn read_decision_totals(nodes: &[SocketAddr]) -> anyhow::Result<[f64; 2]> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let mut totals = [0.0; 2];
    for node in nodes {
        let page = client
            .get(format!("http://{node}/metrics"))
            .send()
            .await?
            .text()
            .await?;
        for (total, part) in totals.iter_mut().zip(["sum", "count"]) {
            let name = format!("meridian_apply_duration_seconds_{part}");
            let line = page
                .lines()
                .find(|line| line.starts_with(&name) && line.contains("\"start_chat\""));
            let value = line.and_then(|line| line.rsplit(' ').next());
            *total += value.context(name)?.parse::<f64>()?;
        }
    }
    Ok(totals)
}

/// Starts `count` conversations, each with a writer and a reader on different nodes.
pub(super) async fn open_conversations(
    cluster: &BenchCluster,
    count: usize,
) -> anyhow::Result<Vec<MessageClient>> {
    let channels = cluster.channels(2 * count, None).await?;
    let talkers = channels
        .chunks(2)
        .enumerate()
        .map(|(n, pair)| MessageClient::open_conversation(n, pair[0].clone(), pair[1].clone()));
    futures::future::try_join_all(talkers).await
}

/// Sends only messages to a new cluster: `rate` per second, or else as fast as it delivers them.
pub(super) async fn send_only_messages(
    bench: &BenchContext,
    window: Duration,
    rate: Option<u32>,
) -> anyhow::Result<OperationStats> {
    let cluster = BenchCluster::start_local(bench, 3, &[RATE_LIMIT.to_owned()]).await?;
    let mut agents = chats::start_agents(&cluster, CAPACITY, &ChatEndNotifier::new(0).0).await?;
    let talkers = open_conversations(&cluster, CONVERSATIONS).await?;
    // Paced clients would catch up on a later wait for the indexers.
    cluster.wait_indexed().await?;
    let stats = match rate {
        Some(rate) => {
            cluster
                .run_until_indexed(pace_clients(talkers, rate), window)
                .await?
        }
        None => cluster.run_until_indexed(talkers, window).await?,
    };
    agents.shutdown().await;
    cluster.stop().await;
    Ok(stats)
}

/// Compares the processor time of a message and a routed write, each alone on a saturated cluster.
///
/// Subtracting mixed loads cannot show it: messages enlarge the batches, which makes chats cheaper.
async fn compare_costs(bench: &BenchContext) -> anyhow::Result<(Table, GoalResult)> {
    let columns = [
        "messages/s",
        "CPU us/message",
        "routed writes/s",
        "CPU us/write",
    ];
    let mut table = Table::new("Each load alone, saturated", &columns);
    let mut ratios = Vec::new();
    for _ in 0..bench.either(1, 3) {
        let messages = send_only_messages(bench, bench.window(), None).await?;
        let chats = chats::saturate_cluster(bench, bench.window()).await?;
        let (writes, write_us) = (
            chats.per_second() * WRITES_PER_CHAT,
            chats.busy_us() / WRITES_PER_CHAT,
        );
        table.row([messages.per_second(), messages.busy_us(), writes, write_us].map(figure));
        ratios.push(messages.busy_us() / write_us);
    }
    let label = "each load alone: CPU time per message relative to a routed write";
    Ok((table, GoalResult::ratio_at_most(label, &ratios, 0.5)))
}

/// Runs chats and `rate` messages per second on a new cluster.
async fn run_mixed_load(bench: &BenchContext, rate: u32) -> anyhow::Result<MixedLoad> {
    let (cluster, metrics) = start_observed_cluster(bench).await?;
    let mut agents = chats::start_agents(&cluster, CAPACITY, &ChatEndNotifier::new(0).0).await?;
    let talkers = open_conversations(&cluster, CONVERSATIONS).await?;
    let before = read_decision_totals(&metrics).await?;
    let visitors = pace_clients(chats::connect_visitors(&cluster).await?, CHAT_RATE);
    let (warm_up, window) = (bench.warm_up() / 2, bench.window() / 2);
    let messages = async {
        match rate {
            0 => Ok(OperationStats::new(window)),
            _ => closed_loop(pace_clients(talkers, rate), warm_up, window).await,
        }
    };
    let servers = cluster.pids();
    let chats = closed_loop_with_cpu(&servers, visitors, warm_up, window);
    let both = futures::future::try_join(chats, messages);
    let (chats, messages) = tokio::select! {
        both = both => both?,
        Some(exited) = agents.join_next() => bail!("an agent exited early: {exited:?}"),
    };
    let after = read_decision_totals(&metrics).await?;
    let decision_us = (after[0] - before[0]) / (after[1] - before[1]) * 1e6;
    agents.shutdown().await;
    cluster.stop().await;
    Ok(MixedLoad {
        chats,
        messages,
        decision_us,
    })
}

/// Measures each message rate.
///
/// # Errors
/// A node does not start, or a client fails.
pub async fn measure_messages(bench: &BenchContext) -> anyhow::Result<Section> {
    let mut loads = MESSAGE_RATES.map(|_| Vec::new());
    for _ in 0..bench.rounds() {
        for (rounds, rate) in loads.iter_mut().zip(MESSAGE_RATES) {
            rounds.push(run_mixed_load(bench, rate).await?);
        }
    }
    let (costs, cost_goal) = compare_costs(bench).await?;
    let mut table = Table::new(
        "",
        &[
            "messages/s offered",
            "delivered",
            "p50 ms",
            "p99 ms",
            "chats/s",
            "StartChat p50 ms",
            "p99 ms",
            "decision us",
            "cores used",
        ],
    );
    let mut reaches = vec![cost_goal];
    for (rounds, rate) in loads.iter().zip(MESSAGE_RATES) {
        let each = |value: &dyn Fn(&MixedLoad, &MixedLoad) -> f64| -> Vec<f64> {
            rounds
                .iter()
                .zip(&loads[0])
                .map(|(load, base)| value(load, base))
                .collect()
        };
        let cells = [
            vec![rate.into()],
            each(&|load, _| load.messages.per_second()),
            each(&|load, _| load.messages.percentile_ms(50.0)),
            each(&|load, _| load.messages.percentile_ms(99.0)),
            each(&|load, _| load.chats.per_second()),
            each(&|load, _| load.chats.percentile_ms(50.0)),
            each(&|load, _| load.chats.percentile_ms(99.0)),
            each(&|load, _| load.decision_us),
            each(&|load, _| load.busy_us_per_second() / 1e6),
        ];
        table.row(cells.map(|values| figure(median(&values))));
        let shares = each(&|load, base| {
            load.chats.per_second().min(base.chats.per_second()) / f64::from(CHAT_RATE)
        });
        let label = format!("{rate} messages/s offered: share of the chat rate");
        let steady = GoalResult::ratio_at_least(&label, &shares, 0.95);
        // The ratios compare two runs, so both must have routed the same chats.
        if !steady.reached() {
            reaches.push(steady);
        } else if rate > 0 {
            let decision = each(&|load, base| load.decision_us / base.decision_us);
            let label =
                format!("{rate} messages/s offered: routing decision relative to no messages");
            reaches.push(GoalResult::ratio_at_most(&label, &decision, 1.5));
            let delay =
                each(&|load, base| load.chats.percentile_ms(50.0) / base.chats.percentile_ms(50.0));
            let label = format!("{rate} messages/s offered: StartChat p50 relative to no messages");
            reaches.push(GoalResult::ratio_at_most(&label, &delay, 1.5));
            if MESSAGE_RATES.last() == Some(&rate) {
                let label = "beside the chats: CPU time per message relative to a routed write";
                reaches.push(GoalResult::ratio_at_most(
                    label,
                    &each(&MixedLoad::bound_message_cost),
                    0.5,
                ));
            }
        }
    }
    Ok(Section {
        title: "Messages beside routing".to_owned(),
        how: format!(
            "Three local nodes start, offer, accept and end {CHAT_RATE} chats per second. \
             {CONVERSATIONS} visitors send one message per call, which a stream on another node \
             delivers. Each client has its own connection and one call in flight. A decision is \
             the mean time to apply StartChat, which also makes the offer. The latency of \
             StartChat includes the wait for a processor. CPU time is the sum over all nodes. \
             Beside the chats, messages are charged all CPU time at the highest rate. They are \
             compared with the writes at rate 0, whose batches are smaller."
        ),
        tables: vec![table, costs],
        reaches,
        ..Default::default()
    })
}
