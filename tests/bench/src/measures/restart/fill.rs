//! Opens a fixed number of chats as fast as possible.

use anyhow::Context as _;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::clients::{PAUSE, RESPONSE_TIMEOUT};
use crate::cluster::BenchCluster;
use crate::measures::messages::TEXT;
use crate::measures::visitor::{TOPIC_BYTES, start_chat_request};

/// Clients per connection.
const CLIENTS_PER_CONNECTION: usize = 16;
/// Messages per chat, after its first one.
pub const MESSAGES: usize = 3;

/// Starts `chats` chats from `clients` closed-loop clients, and sends messages to each.
///
/// # Errors
/// A request fails permanently.
pub async fn open_chats(
    cluster: &BenchCluster,
    clients: usize,
    chats: usize,
) -> anyhow::Result<()> {
    let channels = cluster
        .channels(clients.div_ceil(CLIENTS_PER_CONNECTION), None)
        .await?;
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        let channel = channels[client % channels.len()].clone();
        tasks.spawn(async move {
            for number in (client..chats).step_by(clients) {
                open_chat(channel.clone(), number).await?;
            }
            anyhow::Ok(())
        });
    }

    while let Some(opened) = tasks.join_next().await {
        opened??;
    }
    Ok(())
}

async fn open_chat(channel: Channel, number: usize) -> anyhow::Result<()> {
    let start = start_chat_request(format!("v{number}"), "x".repeat(TOPIC_BYTES));
    let started = retry_call(|| {
        let mut visitors = VisitorServiceClient::new(channel.clone());
        let start = start.clone();
        async move { visitors.start_chat(start).await }
    });
    let chat = started.await?.into_inner().chat.context("no chat")?;

    let message = api::OutgoingMessage {
        text: TEXT.to_owned(),
        ..Default::default()
    };
    let send = api::SendMessagesRequest {
        chat_id: chat.chat_id,
        sender_id: "page".to_owned(),
        first_sequence: 1,
        messages: vec![message; MESSAGES],
        ..Default::default()
    };
    let sent = retry_call(|| {
        let mut conversations = ConversationServiceClient::new(channel.clone());
        let send = send.clone();
        async move { conversations.send_messages(send).await }
    });
    sent.await?;
    Ok(())
}

/// Repeats a call until it succeeds or fails permanently. A repeated request applies only once.
async fn retry_call<T, F: Future<Output = Result<T, Status>>>(
    call: impl Fn() -> F,
) -> Result<T, Status> {
    let deadline = Instant::now() + RESPONSE_TIMEOUT;
    loop {
        match call().await {
            Err(status) if is_retryable(&status) && Instant::now() < deadline => {}
            done => return done,
        }
        sleep(PAUSE).await;
    }
}

/// Returns true if the cluster is overloaded or has no leader.
fn is_retryable(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::ResourceExhausted)
}
