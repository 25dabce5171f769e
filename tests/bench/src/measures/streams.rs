//! Measures a node's memory per idle stream and connection.

use std::ops::Range;

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::cluster::{BenchCluster, agent_id, connect};
use crate::machine::resident_mib;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure};

/// Streams per shared connection.
const STREAMS_PER_CONNECTION: usize = 100;
/// Streams opened before the baseline measurement. They stay open.
const WARM_UP_STREAMS: usize = 200;
/// Connections that open streams concurrently.
const CONCURRENCY: usize = 16;
/// Maximum memory per stream, in KiB.
const GOAL_KIB: f64 = 16.0;

/// A stream that is held open; it ends when dropped.
struct IdleStream {
    _sender: mpsc::Sender<api::AgentAction>,
    _responses: Streaming<api::ServerMessage>,
}

/// Measures idle streams on shared and on dedicated connections.
///
/// # Errors
/// The node does not start, or a stream does not open.
pub async fn measure_idle_streams(bench: &BenchContext) -> anyhow::Result<Section> {
    let streams = bench.either(1_000, 10_000);
    let connections = bench.either(200, 2_000);
    let mut table = Table::new(
        "Memory of idle streams",
        &[
            "streams",
            "per connection",
            "before, MiB",
            "after, MiB",
            "per stream, KiB",
        ],
    );
    let mut reaches = Vec::new();
    for (streams, shared) in [(streams, STREAMS_PER_CONNECTION), (connections, 1)] {
        let (before, after) = measure_growth(bench, streams, shared).await?;
        let each = (after - before) * 1_024.0 / streams as f64;
        table.row([
            streams.to_string(),
            shared.to_string(),
            figure(before),
            figure(after),
            figure(each),
        ]);
        if shared > 1 {
            let label = format!("resident memory per idle stream, {streams} streams");
            reaches.push(GoalResult::from_rounds(
                &label,
                &[each],
                "KiB",
                GOAL_KIB,
                false,
            ));
        }
    }
    Ok(Section {
        title: "Idle streams".to_owned(),
        how: "Growth of a single node's resident memory with idle agent streams, including \
              session state and RocksDB buffers."
            .to_owned(),
        tables: vec![table],
        reaches,
        ..Default::default()
    })
}

/// Returns the node's resident memory before and after opening the streams, in MiB.
async fn measure_growth(
    bench: &BenchContext,
    streams: usize,
    shared: usize,
) -> anyhow::Result<(f64, f64)> {
    // All clients share one address, which may use half of each limit.
    let limits = ["--max-calls", "200000", "--max-connections", "100000"];
    let cluster = BenchCluster::start_local(bench, 1, &limits.map(str::to_owned)).await?;
    cluster.add_agents(WARM_UP_STREAMS + streams, 3).await?;
    let pid = cluster.nodes.pid(0).context("the node is not running")?;
    let _first = open(&cluster, 0..WARM_UP_STREAMS, STREAMS_PER_CONNECTION).await?;
    let before = resident_mib(pid)?;
    let open = open(&cluster, WARM_UP_STREAMS..WARM_UP_STREAMS + streams, shared).await?;
    ensure!(open.len() == streams, "streams were lost");
    let after = resident_mib(pid)?;
    cluster.stop().await;
    Ok((before, after))
}

/// Opens one stream per agent, with `shared` streams per connection.
async fn open(
    cluster: &BenchCluster,
    agents: Range<usize>,
    shared: usize,
) -> anyhow::Result<Vec<IdleStream>> {
    let uri = &cluster.uris()[0];
    let mut all = Vec::new();
    let mut tasks: JoinSet<anyhow::Result<Vec<IdleStream>>> = JoinSet::new();
    for first in agents.clone().step_by(shared) {
        if tasks.len() == CONCURRENCY
            && let Some(opened) = tasks.join_next().await
        {
            all.extend(opened??);
        }
        let batch = first..agents.end.min(first + shared);
        let uri = uri.clone();
        tasks.spawn(async move {
            let mut service = AgentServiceClient::new(connect(&uri).await?);
            let mut opened = Vec::new();
            for n in batch {
                opened.push(sign_in(&mut service, n).await?);
            }
            Ok(opened)
        });
    }
    while let Some(opened) = tasks.join_next().await {
        all.extend(opened??);
    }
    Ok(all)
}

/// Opens the stream of agent `n` and waits for `Welcome`.
async fn sign_in(
    service: &mut AgentServiceClient<tonic::transport::Channel>,
    n: usize,
) -> anyhow::Result<IdleStream> {
    let (sender, receiver) = mpsc::channel(1);
    let hello = api::Hello {
        agent_id: agent_id(n),
        ..Default::default()
    };
    sender
        .send(api::AgentAction {
            request_id: "1".to_owned(),
            action: Some(Action::Hello(hello)),
        })
        .await?;
    let mut responses = service
        .work(ReceiverStream::new(receiver))
        .await?
        .into_inner();
    let first = responses.message().await?.and_then(|m| m.event);
    ensure!(
        matches!(first, Some(Event::Welcome(_))),
        "agent {n} received no Welcome: {first:?}"
    );
    Ok(IdleStream {
        _sender: sender,
        _responses: responses,
    })
}
