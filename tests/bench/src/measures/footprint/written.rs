//! Measures write amplification.

use super::FootprintResult;
use super::fill::{FillMode, bytes_written, fill, mib};
use crate::cluster::BenchCluster;
use crate::measures::BenchContext;
use crate::report::{Table, figure};

/// Method description for the report.
pub const HOW: &str = "Bytes written: what the kernel counts for the node's process, in whole pages, over the bytes of the \
    requests; one entry alone costs a sync and a page of its own, many at a time share them.";

/// Measures it with few clients and with many.
pub async fn measure_write_amplification(bench: &BenchContext) -> anyhow::Result<FootprintResult> {
    let mut table = Table::new(
        "Bytes written by a node",
        &[
            "clients",
            "commands",
            "requests, MiB",
            "written, MiB",
            "of the requests",
        ],
    );
    for (clients, commands) in [
        (1, bench.either(500, 5_000)),
        (64, bench.either(10_000, 100_000)),
        (256, bench.either(10_000, 100_000)),
    ] {
        let cluster = BenchCluster::start_local(bench, 1, &[]).await?;
        let before = bytes_written(&cluster)?;
        let asked = fill(&cluster, "v", clients, commands, FillMode::ChatsLeft).await?;
        let bytes = bytes_written(&cluster)? - before;
        cluster.stop().await;
        table.row([
            clients.to_string(),
            commands.to_string(),
            figure(mib(asked)),
            figure(mib(bytes)),
            figure(bytes as f64 / asked as f64),
        ]);
    }
    Ok((table, Vec::new()))
}
