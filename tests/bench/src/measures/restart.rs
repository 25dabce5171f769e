//! Measures restart time after SIGKILL with many open chats.

mod fill;

use std::time::Duration;

use anyhow::{Context as _, bail};
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::time::{Instant, sleep};
use tonic::Code;

use self::fill::{MESSAGES, open_chats};
use crate::cluster::{BenchCluster, connect};
use crate::measures::BenchContext;
use crate::measures::visitor::{failure_reason, start_chat_request};
use crate::report::{GoalResult, Section};

/// Clients that open chats.
const OPENING_CLIENTS: usize = 200;
/// Maximum restart time with open chats, in s.
const GOAL_OPEN_S: f64 = 5.0;
/// Interval between attempts to reach a starting node.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// Timeout for one restart.
const START_TIMEOUT: Duration = Duration::from_secs(300);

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
        open_chats(&cluster, OPENING_CLIENTS, chats).await?;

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
