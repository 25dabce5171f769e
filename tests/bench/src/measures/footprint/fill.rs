//! Sends a fixed number of commands as fast as possible.

use std::path::Path;

use anyhow::Context as _;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use prost::Message as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::clients::{PAUSE, RESPONSE_TIMEOUT};
use crate::cluster::BenchCluster;
use crate::machine::read_proc_field;
use crate::measures::messages::TEXT;
use crate::measures::visitor::{TOPIC_BYTES, start_chat_request};

/// Clients per connection.
const CLIENTS_PER_CONNECTION: usize = 16;
/// Messages per chat in [`FillMode::ChatsWithMessages`], after its first one.
pub const MESSAGES: usize = 3;

/// The command mix.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FillMode {
    /// Only starts chats.
    Chats,
    /// Alternates between starting a chat and leaving it.
    ChatsLeft,
    /// Alternates between starting a chat and sending messages to it.
    ChatsWithMessages,
}

/// Sends `commands` commands from `clients` closed-loop clients. Returns the total request bytes.
///
/// # Errors
/// A request fails permanently.
pub async fn fill(
    cluster: &BenchCluster,
    name: &str,
    clients: usize,
    commands: usize,
    mode: FillMode,
) -> anyhow::Result<u64> {
    let channels = cluster
        .channels(clients.div_ceil(CLIENTS_PER_CONNECTION), None)
        .await?;
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        // The first clients send the remainder.
        let share = commands / clients + usize::from(client < commands % clients);
        let channel = channels[client % channels.len()].clone();
        tasks.spawn(send_commands(
            channel,
            format!("{name}{client}"),
            share,
            mode,
        ));
    }
    let mut bytes = 0;
    while let Some(sent) = tasks.join_next().await {
        bytes += sent??;
    }
    Ok(bytes)
}

async fn send_commands(
    channel: Channel,
    name: String,
    commands: usize,
    mode: FillMode,
) -> anyhow::Result<u64> {
    let mut bytes = 0;
    let mut chat = None;
    for n in 0..commands {
        let request_id = format!("{name}-{n}");
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let (sent, new_chat) = loop {
            // Retries reuse the request ID, so the command applies only once.
            match send_command(channel.clone(), &request_id, chat.as_ref(), mode).await {
                Ok(done) => break done,
                Err(status) if is_retryable(&status) && Instant::now() < deadline => {
                    sleep(PAUSE).await
                }
                Err(status) => return Err(status.into()),
            }
        };
        bytes += sent;
        chat = new_chat.filter(|_| mode != FillMode::Chats);
    }
    Ok(bytes as u64)
}

/// Continues the given chat, or starts one. Returns the request size and any new chat's ID.
async fn send_command(
    channel: Channel,
    request_id: &str,
    chat: Option<&String>,
    mode: FillMode,
) -> Result<(usize, Option<String>), Status> {
    match chat {
        None => {
            let request = start_chat_request(request_id.to_owned(), "x".repeat(TOPIC_BYTES));
            let bytes = request.encoded_len();
            let started = VisitorServiceClient::new(channel)
                .start_chat(request)
                .await?;
            Ok((bytes, started.into_inner().chat.map(|chat| chat.chat_id)))
        }
        Some(chat_id) if mode == FillMode::ChatsWithMessages => {
            let message = api::OutgoingMessage {
                text: TEXT.to_owned(),
                ..Default::default()
            };
            let send = api::SendMessagesRequest {
                chat_id: chat_id.clone(),
                sender_id: "page".to_owned(),
                first_sequence: 1,
                messages: vec![message; MESSAGES],
                ..Default::default()
            };
            let bytes = send.encoded_len();
            ConversationServiceClient::new(channel)
                .send_messages(send)
                .await?;
            Ok((bytes, None))
        }
        Some(chat_id) => {
            let leave = api::LeaveChatRequest {
                request_id: request_id.to_owned(),
                chat_id: chat_id.clone(),
            };
            let bytes = leave.encoded_len();
            VisitorServiceClient::new(channel).leave_chat(leave).await?;
            Ok((bytes, None))
        }
    }
}

/// Returns true if the cluster is overloaded or has no leader.
fn is_retryable(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::ResourceExhausted)
}

/// Returns the bytes that the first node's process has written to disk.
///
/// # Errors
/// The node is not running.
pub fn bytes_written(cluster: &BenchCluster) -> anyhow::Result<u64> {
    let pid = cluster.nodes.pid(0).context("the node is not running")?;
    read_proc_field(&format!("/proc/{pid}/io"), "write_bytes")
}

/// Returns the total size of the files under `dir` that match `include`. Skips files deleted during
/// the scan.
///
/// # Errors
/// The directory cannot be read.
pub fn size(dir: &Path, include: &dyn Fn(&Path) -> bool) -> anyhow::Result<u64> {
    let mut bytes = 0;
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(&dir).with_context(|| dir.display().to_string())? {
            let path = entry?.path();
            match std::fs::metadata(&path) {
                Ok(meta) if meta.is_dir() => dirs.push(path),
                Ok(meta) if include(&path) => bytes += meta.len(),
                _ => {}
            }
        }
    }
    Ok(bytes)
}

/// Converts bytes to MiB.
pub fn mib(bytes: u64) -> f64 {
    bytes as f64 / 1_048_576.0
}
