//! How long a node takes to serve again that was killed with a long history behind it.

use std::time::Duration;

use anyhow::{Context as _, bail};
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::Found;
use super::fill::{Asked, fill, mib, size, written};
use crate::cluster::{Cluster, connect};
use crate::measures::Bench;
use crate::measures::visitor::{start, told};
use crate::report::{Reach, Table, figure, median};

/// For the reader.
pub const HOW: &str = "Starts: a cluster of one node takes chats that are left again, is killed (SIGKILL), and is timed from \
    the launch of its process until it has taken a chat. As shipped, there is a snapshot every 50,000 entries, after which Raft \
    is done with the log before (of which up to 1 GiB stays for the past); without snapshots Raft keeps every entry. Either \
    way the state is read from the database, and not made anew from the log. Chats that ended in the last ten minutes are \
    part of it, and so are the answers to requests.";
/// Commands in hand at a time.
const CLIENTS: usize = 256;
/// At most, in s.
const GOAL_S: f64 = 3.0;
/// Between two attempts at a node that is not there yet.
const PAUSE: Duration = Duration::from_millis(5);
/// Gives up after so long.
const PATIENCE: Duration = Duration::from_secs(300);

/// Measures both ways.
pub async fn measure(bench: &Bench) -> anyhow::Result<Found> {
    let entries = bench.either(50_000, 1_000_000);
    let times = bench.either(1, 3);
    let mut table = Table::new(
        "Starts after SIGKILL",
        &[
            "",
            "entries",
            "newest snapshot",
            "on disk, MiB",
            "written, of the requests",
            "start, s",
        ],
    );
    let mut reaches = Vec::new();
    let without = ["--snapshot-every", "1000000000"].map(str::to_owned);
    for (name, arguments) in [("as shipped", &[][..]), ("without snapshots", &without)] {
        let mut cluster = Cluster::near(bench, 1, arguments).await?;
        let before = written(&cluster)?;
        let asked = fill(&cluster, "v", CLIENTS, entries, Asked::ChatsLeft).await?;
        let amplified = (written(&cluster)? - before) as f64 / asked as f64;
        let status = cluster.nodes.nodes[0].status().await;
        let status = status.map_err(anyhow::Error::msg)?;
        let mut took = Vec::new();
        let mut on_disk = 0;
        for n in 0..times {
            cluster.nodes.kill(0).await?;
            on_disk = size(&cluster.nodes.nodes[0].data, &|_| true)?;
            took.push(launch(&mut cluster, n).await?.as_secs_f64());
        }
        table.row([
            name.to_owned(),
            status.last_log_index.to_string(),
            match status.snapshot_index {
                0 => "none".to_owned(),
                index => index.to_string(),
            },
            figure(mib(on_disk)),
            figure(amplified),
            figure(median(&took)),
        ]);
        let what = format!("start with {} log entries, {name}", status.last_log_index);
        reaches.push(Reach::of(&what, &took, "s", GOAL_S, false));
        cluster.stop().await;
    }
    Ok((table, reaches))
}

/// Launches the only node, and returns once it has taken a chat.
async fn launch(cluster: &mut Cluster, time: usize) -> anyhow::Result<Duration> {
    let uri = cluster.uris()[0].clone();
    let began = Instant::now();
    cluster.nodes.launch(0)?;
    let mut last = String::new();
    while began.elapsed() < PATIENCE {
        cluster.nodes.check_running()?;
        match connect(&uri).await {
            Ok(channel) => {
                let ask = start(format!("start-{time}"), String::new());
                match VisitorServiceClient::new(channel).start_chat(ask).await {
                    Ok(_) => return Ok(began.elapsed()),
                    Err(status) if status.code() == Code::Unavailable => last = told(&status),
                    Err(status) => return Err(status).context("the first chat"),
                }
            }
            Err(error) => last = error.to_string(),
        }
        sleep(PAUSE).await;
    }
    bail!("the node does not serve after {PATIENCE:?}: {last}")
}
