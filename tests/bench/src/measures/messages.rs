//! Sends messages, as a load for other benchmarks.

use std::time::Duration;

use anyhow::Context as _;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::time::{Instant, Interval, interval_at, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::chats::{self, ChatEndNotifier, LASTING_TOPIC};
use super::visitor::{failure_reason, start_chat_request};
use crate::clients::{BenchClient, OperationStats, PAUSE, RESPONSE_TIMEOUT};
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;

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
