//! Measures snapshot duration and size.

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use tokio::time::Instant;
use tonic::Code;

use super::FootprintResult;
use super::fill::{FillMode, fill, mib, size};
use crate::cluster::{BenchCluster, connect};
use crate::measures::BenchContext;
use crate::report::{Table, figure, median};

/// Method description for the report.
pub const HOW: &str = "Snapshots: taken on request, with configured agents and waiting chats. \
    The file also contains their history.";
/// Commands in flight.
const CLIENTS: usize = 256;
/// Maximum calls for one snapshot. Each waits up to a minute.
const CALLS: usize = 10;

/// Measures snapshot duration and size on a single node.
pub async fn measure_snapshots(bench: &BenchContext) -> anyhow::Result<FootprintResult> {
    let agents = bench.either(1_000, 100_000);
    let chats = bench.either(1_000, 10_000);
    let cluster = BenchCluster::start_local(bench, 1, &[]).await?;
    cluster.add_agents(agents, 3).await?;
    fill(&cluster, "w", CLIENTS, chats, FillMode::Chats).await?;
    let mut took = Vec::new();
    for n in 0..bench.rounds() {
        // Change the state, so that a new snapshot is needed.
        fill(&cluster, &format!("another{n}-"), 1, 1, FillMode::Chats).await?;
        took.push(snapshot(&cluster).await?);
    }
    let dir = cluster.nodes.nodes[0].data.join("snapshots");
    let bytes = size(&dir, &|path| path.extension().is_some_and(|e| e == "snap"))?;
    ensure!(bytes > 0, "there is no snapshot in {}", dir.display());
    cluster.stop().await;
    let mut table = Table::new(
        "Snapshots",
        &["agents", "waiting chats", "median, s", "max, s", "MiB"],
    );
    table.row([
        agents.to_string(),
        (chats + took.len()).to_string(),
        figure(median(&took)),
        figure(took.iter().copied().fold(0.0, f64::max)),
        figure(mib(bytes)),
    ]);
    Ok((table, Vec::new()))
}

/// Requests a snapshot and returns its duration, in seconds.
async fn snapshot(cluster: &BenchCluster) -> anyhow::Result<f64> {
    let node = &cluster.nodes.nodes[0];
    let status = node.status().await.map_err(anyhow::Error::msg)?;
    let mut admin = AdminServiceClient::new(connect(&node.client).await?);
    let began = Instant::now();
    let mut written = None;
    for _ in 0..CALLS {
        match admin.create_snapshot(api::CreateSnapshotRequest {}).await {
            Ok(response) => {
                written = Some(response.into_inner().log_index);
                break;
            }
            // The snapshot continues, and the next call waits for it.
            Err(status) if status.code() == Code::DeadlineExceeded => {}
            Err(status) => return Err(status).context("the snapshot failed"),
        }
    }
    let took = began.elapsed().as_secs_f64();
    let last_index = written.context("the snapshot timed out")?;
    ensure!(
        last_index >= status.applied_index,
        "the snapshot ends at {last_index}, before {}",
        status.applied_index
    );
    Ok(took)
}
