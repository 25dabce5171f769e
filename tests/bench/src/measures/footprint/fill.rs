//! Sends a fixed number of commands as fast as possible.

use std::path::Path;

use anyhow::Context as _;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use prost::Message as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::clients::{PAUSE, RESPONSE_TIMEOUT};
use crate::cluster::BenchCluster;
use crate::machine::read_proc_field;
use crate::measures::visitor::{TOPIC_BYTES, start_chat_request};

/// Clients a connection.
const A_CONNECTION: usize = 16;

/// The command mix.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FillMode {
    /// Only starts chats.
    Chats,
    /// A chat, which is left again with the next command.
    ChatsLeft,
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
    asked: FillMode,
) -> anyhow::Result<u64> {
    let channels = cluster
        .channels(clients.div_ceil(A_CONNECTION), None)
        .await?;
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        // The first ones make what does not come out even.
        let own = commands / clients + usize::from(client < commands % clients);
        let channel = channels[client % channels.len()].clone();
        tasks.spawn(send_commands(
            channel,
            format!("{name}{client}"),
            own,
            asked,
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
    asked: FillMode,
) -> anyhow::Result<u64> {
    let mut service = VisitorServiceClient::new(channel);
    let mut bytes = 0;
    let mut chat = None;
    for n in 0..commands {
        let request_id = format!("{name}-{n}");
        let until = Instant::now() + RESPONSE_TIMEOUT;
        let (sent, began) = loop {
            // Retries reuse the request ID, so the command applies only once.
            match command(&mut service, &request_id, chat.as_ref()).await {
                Ok(done) => break done,
                Err(status) if is_retryable(&status) && Instant::now() < until => {
                    sleep(PAUSE).await
                }
                Err(status) => return Err(status.into()),
            }
        };
        bytes += sent;
        chat = began.filter(|_| asked == FillMode::ChatsLeft);
    }
    Ok(bytes as u64)
}

/// Leaves this chat, or asks for one. Returns the bytes of the request, and the new chat.
async fn command(
    service: &mut VisitorServiceClient<Channel>,
    request_id: &str,
    leaves: Option<&String>,
) -> Result<(usize, Option<String>), Status> {
    if let Some(chat_id) = leaves {
        let leave = api::LeaveChatRequest {
            request_id: request_id.to_owned(),
            chat_id: chat_id.clone(),
        };
        let bytes = leave.encoded_len();
        service.leave_chat(leave).await?;
        Ok((bytes, None))
    } else {
        let ask = start_chat_request(request_id.to_owned(), "x".repeat(TOPIC_BYTES));
        let bytes = ask.encoded_len();
        let started = service.start_chat(ask).await?.into_inner();
        Ok((bytes, started.chat.map(|chat| chat.chat_id)))
    }
}

/// Returns true if the cluster is overloaded or has no leader.
fn is_retryable(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::ResourceExhausted)
}

/// Bytes that the first node's process has had written to disk so far.
///
/// # Errors
/// It does not run.
pub fn bytes_written(cluster: &BenchCluster) -> anyhow::Result<u64> {
    let pid = cluster.nodes.pid(0).context("the node does not run")?;
    read_proc_field(&format!("/proc/{pid}/io"), "write_bytes")
}

/// Bytes of all files in and below a directory whose names the filter lets through. Files that go
/// meanwhile count nothing.
///
/// # Errors
/// The directory cannot be read.
pub fn size(dir: &Path, counts: &dyn Fn(&Path) -> bool) -> anyhow::Result<u64> {
    let mut bytes = 0;
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(&dir).with_context(|| dir.display().to_string())? {
            let path = entry?.path();
            match std::fs::metadata(&path) {
                Ok(about) if about.is_dir() => dirs.push(path),
                Ok(about) if counts(&path) => bytes += about.len(),
                _ => {}
            }
        }
    }
    Ok(bytes)
}

/// In MiB.
pub fn mib(bytes: u64) -> f64 {
    bytes as f64 / 1_048_576.0
}
