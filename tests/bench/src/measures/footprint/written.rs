//! Measures write amplification.

use super::FootprintResult;
use super::fill::{FillMode, bytes_written, fill, mib};
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{Table, figure};

/// Method description for the report.
pub const HOW: &str = "Write amplification: bytes written by the node's process, divided by \
    request bytes. The kernel counts whole pages. A single entry costs one fsync and one page; \
    batched entries share them.";

/// Measures write amplification at several client counts.
pub async fn measure_write_amplification(bench: &BenchContext) -> anyhow::Result<FootprintResult> {
    let mut table = Table::new(
        "Bytes written by a node",
        &[
            "clients",
            "commands",
            "requests, MiB",
            "written, MiB",
            "write amplification",
        ],
    );
    for (clients, commands) in [
        (1, bench.either(500, 5_000)),
        (64, bench.either(10_000, 100_000)),
        (256, bench.either(10_000, 100_000)),
    ] {
        let cluster = BenchCluster::start_local(bench, 1, &[]).await?;
        let before = bytes_written(&cluster)?;
        let request_bytes = fill(&cluster, "v", clients, commands, FillMode::ChatsLeft).await?;
        let bytes = bytes_written(&cluster)? - before;
        cluster.stop().await;
        table.row([
            clients.to_string(),
            commands.to_string(),
            figure(mib(request_bytes)),
            figure(mib(bytes)),
            figure(bytes as f64 / request_bytes as f64),
        ]);
    }
    Ok((table, Vec::new()))
}
