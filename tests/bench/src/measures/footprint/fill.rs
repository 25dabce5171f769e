//! Commands in a number that is set, as fast as a cluster takes them.

use std::path::Path;

use anyhow::Context as _;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use prost::Message as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::clients::{PATIENCE, PAUSE};
use crate::cluster::Cluster;
use crate::machine::told;
use crate::measures::visitor::{TOPIC_BYTES, start};

/// Clients a connection.
const A_CONNECTION: usize = 16;

/// What clients ask for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// A chat, and nobody leaves.
    Chats,
    /// A chat, which is left again with the next command.
    ChatsLeft,
}

/// So many clients make so many commands together, each one after the other. Returns the bytes of
/// their requests.
///
/// # Errors
/// Something was refused, and not only for now.
pub async fn fill(
    cluster: &Cluster,
    name: &str,
    clients: usize,
    commands: usize,
    asked: Asked,
) -> anyhow::Result<u64> {
    let channels = cluster
        .channels(clients.div_ceil(A_CONNECTION), None)
        .await?;
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        // The first ones make what does not come out even.
        let own = commands / clients + usize::from(client < commands % clients);
        let channel = channels[client % channels.len()].clone();
        tasks.spawn(ask(channel, format!("{name}{client}"), own, asked));
    }
    let mut bytes = 0;
    while let Some(sent) = tasks.join_next().await {
        bytes += sent??;
    }
    Ok(bytes)
}

async fn ask(channel: Channel, name: String, commands: usize, asked: Asked) -> anyhow::Result<u64> {
    let mut service = VisitorServiceClient::new(channel);
    let mut bytes = 0;
    let mut chat = None;
    for n in 0..commands {
        let request_id = format!("{name}-{n}");
        let until = Instant::now() + PATIENCE;
        let (sent, began) = loop {
            // The same request each time, so that what was done after all is not done twice.
            match command(&mut service, &request_id, chat.as_ref()).await {
                Ok(done) => break done,
                Err(status) if is_for_now(&status) && Instant::now() < until => sleep(PAUSE).await,
                Err(status) => return Err(status.into()),
            }
        };
        bytes += sent;
        chat = began.filter(|_| asked == Asked::ChatsLeft);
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
        let ask = start(request_id.to_owned(), "x".repeat(TOPIC_BYTES));
        let bytes = ask.encoded_len();
        let started = service.start_chat(ask).await?.into_inner();
        Ok((bytes, started.chat.map(|chat| chat.chat_id)))
    }
}

/// Whether the cluster is only busy, or has no leader at the moment.
fn is_for_now(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::ResourceExhausted)
}

/// Bytes that the first node's process has had written to disk so far.
///
/// # Errors
/// It does not run.
pub fn written(cluster: &Cluster) -> anyhow::Result<u64> {
    let pid = cluster.nodes.pid(0).context("the node does not run")?;
    told(&format!("/proc/{pid}/io"), "write_bytes")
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
