//! Plays whole chats, as a load for other benchmarks.
//!
//! Each step of a chat is durable: arrive, offer, accept and end.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::try_join_all;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

use super::visitor::{TOPIC_BYTES, failure_reason, start_chat_request};
use crate::clients::{BenchClient, OperationStats, PAUSE};
use crate::cluster::{BenchCluster, agent_id};
use crate::measures::BenchContext;

/// Concurrent visitors. Each starts a new chat when the previous one ends.
const VISITORS: usize = 64;
/// Number of agents, each with capacity 1.
pub(super) const AGENTS: usize = 64;
/// Agents do not end chats with this topic.
pub(super) const LASTING_TOPIC: &str = "lasting";

/// Notifies visitors that their chats have ended.
pub struct ChatEndNotifier(Vec<mpsc::UnboundedSender<()>>);

impl ChatEndNotifier {
    /// Creates a notifier and one receiver per visitor.
    pub fn new(visitors: usize) -> (Arc<Self>, Vec<mpsc::UnboundedReceiver<()>>) {
        let (senders, receivers) = (0..visitors).map(|_| mpsc::unbounded_channel()).unzip();
        (Arc::new(Self(senders)), receivers)
    }

    /// Notifies the visitor of the chat with this topic.
    pub fn ended(&self, topic: &str) {
        let visitor = topic.split(' ').next().and_then(|n| n.parse().ok());
        if let Some(sender) = visitor.and_then(|n: usize| self.0.get(n)) {
            // Visitors drop their receivers after the measurement window.
            let _ = sender.send(());
        }
    }
}

/// A client that starts a chat and waits until it ends.
struct FullChatClient {
    number: usize,
    visitor: MeridianVisitor,
    ended: mpsc::UnboundedReceiver<()>,
}

impl BenchClient for FullChatClient {
    async fn run_operation(&mut self) -> Result<(), String> {
        let topic = format!("{} ", self.number);
        let topic = topic.clone() + &"x".repeat(TOPIC_BYTES - topic.len());
        self.visitor.arrive(topic).await?;
        self.ended
            .recv()
            .await
            .ok_or("all agents have stopped".to_owned())
    }
}

/// Agent tasks. They run until aborted, so an early exit is a failure.
pub type AgentTasks = JoinSet<anyhow::Result<()>>;

fn build_clients(
    visitors: Vec<MeridianVisitor>,
    ended: Vec<mpsc::UnboundedReceiver<()>>,
) -> Vec<FullChatClient> {
    let numbered = visitors.into_iter().zip(ended).enumerate();
    let clients = numbered.map(|(number, (visitor, ended))| FullChatClient {
        number,
        visitor,
        ended,
    });
    clients.collect()
}

/// Awaits a load, and then stops the agents. Fails if an agent exits earlier.
async fn run_beside_agents(
    mut agents: AgentTasks,
    load: impl Future<Output = anyhow::Result<OperationStats>>,
) -> anyhow::Result<OperationStats> {
    let stats = tokio::select! {
        stats = load => stats?,
        Some(exited) = agents.join_next() => {
            exited?.context("an agent failed")?;
            bail!("an agent exited early")
        }
    };
    agents.shutdown().await;
    Ok(stats)
}

/// Runs chats back to back on a new cluster, and measures until they are indexed.
pub(super) async fn saturate_cluster(
    bench: &BenchContext,
    window: Duration,
) -> anyhow::Result<OperationStats> {
    let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
    let (notifier, ended) = ChatEndNotifier::new(VISITORS);
    let agents = start_agents(&cluster, 1, &notifier).await?;
    let visitors = connect_visitors(&cluster).await?;
    let load = cluster.run_until_indexed(build_clients(visitors, ended), window);
    let stats = run_beside_agents(agents, load).await?;
    cluster.stop().await;
    Ok(stats)
}

/// Starts agents that accept each chat and end it at once.
pub(super) async fn start_agents(
    cluster: &BenchCluster,
    capacity: u32,
    notifier: &Arc<ChatEndNotifier>,
) -> anyhow::Result<AgentTasks> {
    cluster.add_agents(AGENTS, capacity).await?;
    let channels = cluster.channels(AGENTS, None).await?;
    let sessions = channels
        .into_iter()
        .enumerate()
        .map(|(n, channel)| async move {
            let (send, receive) = mpsc::channel(16);
            let mut agent = MeridianAgent {
                send,
                next: 0,
                notifier: notifier.clone(),
                pending: BTreeMap::new(),
                unanswered: BTreeMap::new(),
            };
            agent.sign_in(n).await?;
            let stream = AgentServiceClient::new(channel)
                .work(ReceiverStream::new(receive))
                .await?
                .into_inner();
            anyhow::Ok((agent, stream))
        });

    let mut agents = AgentTasks::new();
    for (agent, stream) in try_join_all(sessions).await? {
        agents.spawn(agent.work(stream));
    }
    Ok(agents)
}

/// Connects the visitors, round-robin.
async fn connect_visitors(cluster: &BenchCluster) -> anyhow::Result<Vec<MeridianVisitor>> {
    let visitors = cluster.channels(VISITORS, None).await?;
    let visitors = visitors
        .into_iter()
        .enumerate()
        .map(|(n, channel)| MeridianVisitor {
            service: VisitorServiceClient::new(channel),
            name: format!("visitor{n}"),
            sequence: 0,
        });
    Ok(visitors.collect())
}

/// A visitor connected to Meridian.
struct MeridianVisitor {
    service: VisitorServiceClient<Channel>,
    name: String,
    sequence: u64,
}

impl MeridianVisitor {
    /// Starts a chat and waits until it is durable. An error is a short reason, to group failures.
    async fn arrive(&mut self, topic: String) -> Result<(), String> {
        self.sequence += 1;
        let request = start_chat_request(format!("{}-{}", self.name, self.sequence), topic);
        let started = self.service.start_chat(request).await;
        started.map(drop).map_err(|status| failure_reason(&status))
    }
}

/// An agent connected to Meridian.
struct MeridianAgent {
    send: mpsc::Sender<api::AgentAction>,
    next: u64,
    notifier: Arc<ChatEndNotifier>,
    /// Requests in flight, by ID.
    pending: BTreeMap<u64, PendingAgentRequest>,
    /// Messages in flight by ID, for retries under overload.
    unanswered: BTreeMap<u64, api::AgentAction>,
}

/// An agent request in flight, with its chat's topic.
enum PendingAgentRequest {
    Accept(String, String),
    End(String),
}

impl MeridianAgent {
    async fn send_action(&mut self, action: Action) -> anyhow::Result<u64> {
        self.next += 1;
        let message = api::AgentAction {
            request_id: self.next.to_string(),
            action: Some(action),
        };
        self.unanswered.insert(self.next, message.clone());
        self.send.send(message).await?;
        Ok(self.next)
    }

    async fn sign_in(&mut self, n: usize) -> anyhow::Result<()> {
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
                // An offer may arrive before the reply to the previous `EndChat`.
                Some(Event::Offer(offer)) => {
                    let chat = offer.chat.context("the offer has no chat")?;
                    let chat_id = chat.chat_id;
                    let accept = api::AcceptOffer {
                        chat_id: chat_id.clone(),
                        assignment: offer.assignment,
                    };
                    let sequence = self.send_action(Action::AcceptOffer(accept)).await?;
                    self.pending
                        .insert(sequence, PendingAgentRequest::Accept(chat_id, chat.topic));
                }
                Some(Event::Reply(reply)) => {
                    let sequence = reply.request_id.parse().unwrap_or(0);
                    if reply.retry_delay.is_some()
                        && let Some(message) = self.unanswered.get(&sequence)
                    {
                        tokio::time::sleep(PAUSE).await;
                        self.send.send(message.clone()).await?;
                        continue;
                    }
                    self.unanswered.remove(&sequence);
                    ensure!(reply.code == 0, "{}", reply.message);
                    match self.pending.remove(&sequence) {
                        Some(PendingAgentRequest::Accept(_, topic)) if topic == LASTING_TOPIC => {}
                        Some(PendingAgentRequest::Accept(chat_id, topic)) => {
                            let sequence = self
                                .send_action(Action::EndChat(api::EndChat {
                                    chat_id,
                                    last_seen_number: None,
                                }))
                                .await?;
                            self.pending
                                .insert(sequence, PendingAgentRequest::End(topic));
                        }
                        Some(PendingAgentRequest::End(topic)) => self.notifier.ended(&topic),
                        None => {}
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
