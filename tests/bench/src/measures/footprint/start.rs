//! Measures restart time after SIGKILL with a long log, and with many open chats.

use std::time::Duration;

use anyhow::{Context as _, bail};
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::FootprintResult;
use super::fill::{FillMode, MESSAGES, bytes_written, fill, mib, size};
use crate::cluster::{BenchCluster, connect};
use crate::measures::BenchContext;
use crate::measures::visitor::{failure_reason, start_chat_request};
use crate::report::{GoalResult, Section, Table, figure, median};

/// Method description for the report.
pub const HOW: &str = "Restarts: a single node processes chats, gets SIGKILL, and is timed from launch until it \
     accepts a chat. By default it takes a snapshot every 50,000 entries and retains up to 1 GiB \
     of older log for replay. Without snapshots Raft keeps every entry. In both cases the state \
     loads from the database, not from the log. It includes cached responses and chats that ended \
     in the last ten minutes.";
/// Commands in flight.
const CLIENTS: usize = 256;
/// Maximum restart time, in s.
const GOAL_S: f64 = 3.0;
/// Clients that open chats. They divide the chats evenly, so that each chat gets its messages.
const OPENING_CLIENTS: usize = 200;
/// Maximum restart time with open chats, in s.
const GOAL_OPEN_S: f64 = 5.0;
/// Interval between attempts to reach a starting node.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// Timeout for one restart.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// Measures restart time with and without snapshots.
pub async fn measure_restarts(bench: &BenchContext) -> anyhow::Result<FootprintResult> {
    let entries = bench.either(50_000, 1_000_000);
    let times = bench.either(1, 3);
    let mut table = Table::new(
        "Restart time after SIGKILL",
        &[
            "",
            "entries",
            "newest snapshot",
            "on disk, MiB",
            "write amplification",
            "start, s",
        ],
    );
    let mut reaches = Vec::new();
    let without = ["--snapshot-every", "1000000000"].map(str::to_owned);
    for (name, arguments) in [
        ("default settings", &[][..]),
        ("without snapshots", &without),
    ] {
        let mut cluster = BenchCluster::start_local(bench, 1, arguments).await?;
        let before = bytes_written(&cluster)?;
        let request_bytes = fill(&cluster, "v", CLIENTS, entries, FillMode::ChatsLeft).await?;
        let amplification = (bytes_written(&cluster)? - before) as f64 / request_bytes as f64;
        let status = cluster.nodes.nodes[0].status().await;
        let status = status.map_err(anyhow::Error::msg)?;
        let mut durations = Vec::new();
        let mut on_disk = 0;
        for n in 0..times {
            cluster.nodes.kill(0).await?;
            on_disk = size(&cluster.nodes.nodes[0].data, &|_| true)?;
            durations.push(launch(&mut cluster, n).await?.as_secs_f64());
        }
        table.row([
            name.to_owned(),
            status.last_log_index.to_string(),
            match status.snapshot_index {
                0 => "none".to_owned(),
                index => index.to_string(),
            },
            figure(mib(on_disk)),
            figure(amplification),
            figure(median(&durations)),
        ]);
        let label = format!("start with {} log entries, {name}", status.last_log_index);
        reaches.push(GoalResult::from_rounds(
            &label, &durations, "s", GOAL_S, false,
        ));
        cluster.stop().await;
    }
    Ok((table, reaches))
}

/// Measures restart time with many open chats.
///
/// # Errors
/// The node does not start, or rejects a command.
pub async fn measure_open_chats(bench: &BenchContext) -> anyhow::Result<Section> {
    let chats = bench.either(2_000, 20_000);
    let mut durations = Vec::new();
    // A second start of the same node could gain from the first one's work.
    for _ in 0..bench.rounds() {
        let mut cluster = BenchCluster::start_local(bench, 1, &[]).await?;
        let mode = FillMode::ChatsWithMessages;
        fill(&cluster, "v", OPENING_CLIENTS, 2 * chats, mode).await?;

        cluster.nodes.kill(0).await?;
        durations.push(launch(&mut cluster, 0).await?.as_secs_f64());
        cluster.stop().await;
    }

    let label = format!("start after SIGKILL with {chats} open chats");
    Ok(Section {
        title: "Start with open chats".to_owned(),
        how: format!(
            "A new single node accepts {chats} chats, which wait. Each gets {MESSAGES} more \
             messages in one call. The node gets SIGKILL at once, and is timed from its launch \
             until it accepts a chat."
        ),
        reaches: vec![GoalResult::from_rounds(
            &label,
            &durations,
            "s",
            GOAL_OPEN_S,
            false,
        )],
        ..Default::default()
    })
}

/// Launches the only node and returns the time until it accepts a chat.
pub async fn launch(cluster: &mut BenchCluster, time: usize) -> anyhow::Result<Duration> {
    let uri = cluster.uris()[0].clone();
    let began = Instant::now();
    cluster.nodes.launch(0)?;
    let mut last = String::new();
    while began.elapsed() < START_TIMEOUT {
        cluster.nodes.check_running()?;
        match connect(&uri).await {
            Ok(channel) => {
                let request = start_chat_request(format!("start-{time}"), String::new());
                match VisitorServiceClient::new(channel).start_chat(request).await {
                    Ok(_) => return Ok(began.elapsed()),
                    Err(status) if status.code() == Code::Unavailable => {
                        last = failure_reason(&status)
                    }
                    Err(status) => return Err(status).context("the first chat failed"),
                }
            }
            Err(error) => last = error.to_string(),
        }
        sleep(RETRY_INTERVAL).await;
    }
    bail!("the node is not serving after {START_TIMEOUT:?}: {last}")
}
