//! Whole chats: arrive, offer, accept, end, each a durable step, beside RabbitMQ and PostgreSQL.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

use super::durable::{ratios, stats_row, stats_table};
use super::visitor::{TOPIC_BYTES, failure_reason, start_chat_request};
use crate::clients::{BenchClient, OperationStats, closed_loop_with_cpu};
use crate::cluster::{BenchCluster, agent_id};
use crate::measures::BenchContext;
use crate::peers::postgres::Postgres;
use crate::peers::rabbit::Rabbit;
use crate::report::{GoalResult, Section};

/// Concurrent visitors. Each starts a new chat when the previous one ends.
const VISITORS: usize = 64;
/// Number of agents, each with capacity 1.
const AGENTS: usize = 64;
/// Target throughput relative to the other systems.
const GOAL: f64 = 3.0;

/// Notifies visitors that their chats have ended.
pub struct ChatEndNotifier(Vec<mpsc::UnboundedSender<()>>);

impl ChatEndNotifier {
    /// Creates a notifier and one receiver per visitor.
    pub fn new(visitors: usize) -> (Arc<Self>, Vec<mpsc::UnboundedReceiver<()>>) {
        let (tell, hear) = (0..visitors).map(|_| mpsc::unbounded_channel()).unzip();
        (Arc::new(Self(tell)), hear)
    }

    /// The chat with this topic has ended.
    pub fn ended(&self, topic: &str) {
        let visitor = topic.split(' ').next().and_then(|n| n.parse().ok());
        if let Some(tell) = visitor.and_then(|n: usize| self.0.get(n)) {
            // A visitor whose time is over hears nothing any more.
            let _ = tell.send(());
        }
    }
}

/// A client that starts chats.
pub trait ChatSource: Send + 'static {
    /// Starts a chat and waits until it is durable.
    ///
    /// # Errors
    /// A short reason, used to group failures.
    fn arrive(&mut self, topic: String) -> impl Future<Output = Result<(), String>> + Send;
}

/// Asks, and waits until the chat has ended.
struct FullChatClient<A> {
    number: usize,
    arrive: A,
    ended: mpsc::UnboundedReceiver<()>,
}

impl<A: ChatSource> BenchClient for FullChatClient<A> {
    async fn run_operation(&mut self) -> Result<(), String> {
        let topic = format!("{} ", self.number);
        let topic = topic.clone() + &"x".repeat(TOPIC_BYTES - topic.len());
        self.arrive.arrive(topic).await?;
        self.ended.recv().await.ok_or("nobody is left".to_owned())
    }
}

/// Agent tasks. They run until aborted, so an early exit is a failure.
pub type AgentTasks = JoinSet<anyhow::Result<()>>;

async fn run_chats<A: ChatSource>(
    bench: &BenchContext,
    servers: &[u32],
    mut agents: AgentTasks,
    visitors: Vec<A>,
    ended: Vec<mpsc::UnboundedReceiver<()>>,
) -> anyhow::Result<OperationStats> {
    let whole = visitors.into_iter().zip(ended).enumerate();
    let clients = whole.map(|(number, (arrive, ended))| FullChatClient {
        number,
        arrive,
        ended,
    });
    let felt = tokio::select! {
        felt = closed_loop_with_cpu(servers, clients.collect(), bench.warm_up(), bench.window()) => felt?,
        Some(left) = agents.join_next() => {
            left?.context("an agent")?;
            bail!("an agent left")
        }
    };
    agents.shutdown().await;
    Ok(felt)
}

/// Benchmarks the three systems in turn.
///
/// # Errors
/// A system does not start, or a client fails.
pub async fn measure_chats(bench: &BenchContext) -> anyhow::Result<Section> {
    let (mut own, mut rabbits, mut postgreses) = (Vec::new(), Vec::new(), Vec::new());
    let mut versions = (String::new(), String::new());
    for _ in 0..bench.rounds() {
        own.push(meridian(bench).await.context("Meridian")?);

        let mut rabbit = Rabbit::start(bench).await.context("RabbitMQ")?;
        versions.0 = rabbit.version().await?;
        let (board, ended) = ChatEndNotifier::new(VISITORS);
        let agents = rabbit.start_agents(AGENTS, &board).await?;
        let visitors = rabbit.visitors(VISITORS).await?;
        let felt = run_chats(bench, &rabbit.pids(), agents, visitors, ended).await;
        rabbits.push(felt.context("RabbitMQ")?);
        rabbit.stop().await?;

        let postgres = Postgres::start(bench).await.context("PostgreSQL")?;
        versions.1 = postgres.version().await?;
        let (board, ended) = ChatEndNotifier::new(VISITORS);
        let agents = postgres.start_agents(AGENTS, &board).await?;
        let visitors = postgres.visitors(VISITORS).await?;
        let felt = run_chats(bench, &postgres.pids(), agents, visitors, ended).await;
        postgreses.push(felt.context("PostgreSQL")?);
        postgres.stop().await?;
    }
    let mut table = stats_table("visitors", "chats a second");
    let mut reaches = Vec::new();
    table.row(stats_row(VISITORS, "Meridian", &own));
    for (name, felt) in [("RabbitMQ", &rabbits), ("PostgreSQL", &postgreses)] {
        table.row(stats_row(VISITORS, name, felt));
        let ratios = ratios(&own, felt, OperationStats::per_second);
        let what = format!("whole chats a second over {name}'s");
        reaches.push(GoalResult::ratio_at_least(&what, &ratios, GOAL));
    }
    Ok(Section {
        title: "Whole chats a second".to_owned(),
        how: format!(
            "Three local nodes, {VISITORS} visitors and {AGENTS} agents, each with its own \
             connection. A visitor starts a chat, an agent accepts and ends it, and the visitor \
             repeats. Meridian: three commands; the first also makes the offer. RabbitMQ {} \
             (Debian): quorum queues on all nodes. Start, accept and end are one \
             majority-confirmed publish each; consumed messages are acknowledged. PostgreSQL {} \
             (Debian): one commit per step, with offers by FOR UPDATE SKIP LOCKED. One of two \
             standbys must fsync each commit, and agents do not poll. Latency is from the start \
             of a chat to its end.",
            versions.0, versions.1
        ),
        tables: vec![table],
        reaches,
        ..Default::default()
    })
}

async fn meridian(bench: &BenchContext) -> anyhow::Result<OperationStats> {
    let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
    cluster.add_agents(AGENTS, 1).await?;
    let (board, ended) = ChatEndNotifier::new(VISITORS);
    let mut agents = AgentTasks::new();
    for (n, channel) in cluster
        .channels(AGENTS, None)
        .await?
        .into_iter()
        .enumerate()
    {
        let (send, receive) = mpsc::channel(16);
        let mut desk = MeridianAgent {
            send,
            next: 0,
            board: board.clone(),
            pending: BTreeMap::new(),
        };
        desk.sign_on(n).await?;
        let stream = AgentServiceClient::new(channel)
            .work(ReceiverStream::new(receive))
            .await?
            .into_inner();
        agents.spawn(desk.work(stream));
    }
    let visitors = cluster.channels(VISITORS, None).await?;
    let visitors = visitors
        .into_iter()
        .enumerate()
        .map(|(n, channel)| MeridianVisitor {
            service: VisitorServiceClient::new(channel),
            name: format!("visitor{n}"),
            asked: 0,
        });
    let felt = run_chats(bench, &cluster.pids(), agents, visitors.collect(), ended).await?;
    cluster.stop().await;
    Ok(felt)
}

/// A visitor.
struct MeridianVisitor {
    service: VisitorServiceClient<Channel>,
    name: String,
    asked: u64,
}

impl ChatSource for MeridianVisitor {
    async fn arrive(&mut self, topic: String) -> Result<(), String> {
        self.asked += 1;
        let ask = start_chat_request(format!("{}-{}", self.name, self.asked), topic);
        let started = self.service.start_chat(ask).await;
        started.map(drop).map_err(|status| failure_reason(&status))
    }
}

/// An agent.
struct MeridianAgent {
    send: mpsc::Sender<api::AgentMessage>,
    next: u64,
    board: Arc<ChatEndNotifier>,
    /// Requests in flight, by ID.
    pending: BTreeMap<u64, PendingAgentRequest>,
}

/// The chat it is about, by its topic.
enum PendingAgentRequest {
    Accept(String, String),
    End(String),
}

impl MeridianAgent {
    async fn send_action(&mut self, action: Action) -> anyhow::Result<u64> {
        self.next += 1;
        let message = api::AgentMessage {
            request_id: self.next.to_string(),
            action: Some(action),
        };
        self.send.send(message).await?;
        Ok(self.next)
    }

    async fn sign_on(&mut self, n: usize) -> anyhow::Result<()> {
        let hello = api::Hello {
            agent_id: agent_id(n),
            ..Default::default()
        };
        self.send_action(Action::Hello(hello)).await?;
        let presence = api::SetPresence {
            presence: api::Presence::Available.into(),
            ..Default::default()
        };
        self.send_action(Action::SetPresence(presence)).await?;
        Ok(())
    }

    async fn work(mut self, mut stream: Streaming<api::ServerMessage>) -> anyhow::Result<()> {
        while let Some(message) = stream.next().await {
            match message?.event {
                // It may come before the answer to the end of the chat before.
                Some(Event::Offer(offer)) => {
                    let chat = offer.chat.context("an offer of no chat")?;
                    let chat_id = chat.chat_id;
                    let accept = api::AcceptOffer {
                        chat_id: chat_id.clone(),
                        assignment: offer.assignment,
                    };
                    let asked = self.send_action(Action::AcceptOffer(accept)).await?;
                    self.pending
                        .insert(asked, PendingAgentRequest::Accept(chat_id, chat.topic));
                }
                Some(Event::Reply(reply)) => {
                    let asked = reply.request_id.parse().unwrap_or(0);
                    ensure!(reply.code == 0, "{}", reply.message);
                    match self.pending.remove(&asked) {
                        Some(PendingAgentRequest::Accept(chat_id, topic)) => {
                            let asked = self
                                .send_action(Action::EndChat(api::EndChat { chat_id }))
                                .await?;
                            self.pending.insert(asked, PendingAgentRequest::End(topic));
                        }
                        Some(PendingAgentRequest::End(topic)) => self.board.ended(&topic),
                        None => {}
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
