//! Measures a node's memory per idle stream and connection.

use std::ops::Range;

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::FootprintResult;
use crate::cluster::{BenchCluster, agent_id, connect};
use crate::machine::resident_mib;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Table, figure};

/// Method description for the report.
pub const HOW: &str = "Streams: growth of a single node's resident memory with idle agent streams, including \
     session state and RocksDB buffers.";
/// Streams on one connection, where many share it.
const A_CONNECTION: usize = 100;
/// Opened before anything is measured, and kept.
const FIRST: usize = 200;
/// Connections on which streams are opened at a time.
const AT_ONCE: usize = 16;
/// At most, in KiB.
const GOAL_KIB: f64 = 16.0;

/// A stream that is held open; it ends when dropped.
struct IdleStream {
    _say: mpsc::Sender<api::AgentMessage>,
    _hear: Streaming<api::ServerMessage>,
}

/// Measures both.
pub async fn measure_idle_streams(bench: &BenchContext) -> anyhow::Result<FootprintResult> {
    let streams = bench.either(1_000, 10_000);
    let connections = bench.either(200, 2_000);
    let mut table = Table::new(
        "Memory of idle streams",
        &[
            "streams",
            "a connection",
            "before, MiB",
            "after",
            "each, KiB",
        ],
    );
    let mut reaches = Vec::new();
    for (streams, shared) in [(streams, A_CONNECTION), (connections, 1)] {
        let (before, after) = grown(bench, streams, shared).await?;
        let each = (after - before) * 1_024.0 / streams as f64;
        table.row([
            streams.to_string(),
            shared.to_string(),
            figure(before),
            figure(after),
            figure(each),
        ]);
        if shared > 1 {
            let what = format!("resident for an idle stream, {streams} of them");
            reaches.push(GoalResult::from_rounds(
                &what,
                &[each],
                "KiB",
                GOAL_KIB,
                false,
            ));
        }
    }
    Ok((table, reaches))
}

/// Resident memory of the node without and with such streams, in MiB.
async fn grown(bench: &BenchContext, streams: usize, shared: usize) -> anyhow::Result<(f64, f64)> {
    // All come from one address, which gets half.
    let limits = ["--calls-max", "200000", "--connections-max", "100000"];
    let cluster = BenchCluster::start_local(bench, 1, &limits.map(str::to_owned)).await?;
    cluster.add_agents(FIRST + streams, 3).await?;
    let pid = cluster.nodes.pid(0).context("the node does not run")?;
    let _first = open(&cluster, 0..FIRST, A_CONNECTION).await?;
    let before = resident_mib(pid)?;
    let open = open(&cluster, FIRST..FIRST + streams, shared).await?;
    ensure!(open.len() == streams, "streams were lost");
    let after = resident_mib(pid)?;
    cluster.stop().await;
    Ok((before, after))
}

/// Opens a stream for each of these agents, so many on a connection.
async fn open(
    cluster: &BenchCluster,
    agents: Range<usize>,
    shared: usize,
) -> anyhow::Result<Vec<IdleStream>> {
    let uri = &cluster.uris()[0];
    let mut all = Vec::new();
    let mut tasks: JoinSet<anyhow::Result<Vec<IdleStream>>> = JoinSet::new();
    for first in agents.clone().step_by(shared) {
        if tasks.len() == AT_ONCE
            && let Some(opened) = tasks.join_next().await
        {
            all.extend(opened??);
        }
        let some = first..agents.end.min(first + shared);
        let uri = uri.clone();
        tasks.spawn(async move {
            let mut service = AgentServiceClient::new(connect(&uri).await?);
            let mut opened = Vec::new();
            for n in some {
                opened.push(sign_on(&mut service, n).await?);
            }
            Ok(opened)
        });
    }
    while let Some(opened) = tasks.join_next().await {
        all.extend(opened??);
    }
    Ok(all)
}

/// Returns once the node has welcomed them.
async fn sign_on(
    service: &mut AgentServiceClient<tonic::transport::Channel>,
    n: usize,
) -> anyhow::Result<IdleStream> {
    let (say, said) = mpsc::channel(1);
    let hello = api::Hello {
        agent_id: agent_id(n),
        ..Default::default()
    };
    say.send(api::AgentMessage {
        request_id: "1".to_owned(),
        action: Some(Action::Hello(hello)),
    })
    .await?;
    let mut hear = service.work(ReceiverStream::new(said)).await?.into_inner();
    let first = hear.message().await?.and_then(|m| m.event);
    ensure!(
        matches!(first, Some(Event::Welcome(_))),
        "agent {n} was not welcomed: {first:?}"
    );
    Ok(IdleStream {
        _say: say,
        _hear: hear,
    })
}
