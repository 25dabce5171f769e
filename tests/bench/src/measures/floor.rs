//! Compares single-client commit latency with etcd, and with the floor for any replicated log.
//!
//! The floor is two chained gRPC calls and one fsync.

use std::fs::File;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};

use super::durable::{ratios, reference_table, stats_row, stats_table};
use super::visitor::{BenchVisitor, TOPIC_BYTES};
use crate::clients::{OperationStats, closed_loop_with_cpu};
use crate::cluster::{BenchCluster, connect};
use crate::etcd::kv_client::KvClient;
use crate::etcd::kv_server::{Kv, KvServer};
use crate::etcd::{PutRequest, PutResponse};
use crate::measures::BenchContext;
use crate::peers::etcd::{Etcd, Putter};
use crate::report::{GoalResult, Section, format_rounds};

/// Maximum latency relative to the floor.
const GOAL: f64 = 1.8;
/// Bytes per write, about the size of a command.
const BYTES: usize = 200;

/// Options of one of the two chained servers.
#[derive(Args, Debug)]
pub struct Server {
    /// Server to forward writes to
    #[arg(long, conflicts_with = "file")]
    next: Option<String>,
    /// File to write and fsync
    #[arg(long)]
    file: Option<PathBuf>,
}

impl Server {
    /// Prints the listen address and serves until killed.
    ///
    /// # Errors
    /// The port or the file cannot be opened.
    pub async fn serve(self) -> anyhow::Result<()> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        println!("{}", listener.local_addr()?);
        let next = match self.next {
            Some(uri) => {
                let endpoint = Endpoint::from_shared(uri)?.tcp_nodelay(true);
                WriteTarget::Server(KvClient::new(endpoint.connect().await?))
            }
            None => {
                let path = self.file.context("--next or --file")?;
                WriteTarget::Disk(Mutex::new(File::create(path)?))
            }
        };
        // Nagle's algorithm would delay responses.
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        tonic::transport::Server::builder()
            .add_service(KvServer::new(next))
            .serve_with_incoming(incoming)
            .await?;
        Ok(())
    }
}

/// A server's destination for writes.
enum WriteTarget {
    Server(KvClient<Channel>),
    Disk(Mutex<File>),
}

#[tonic::async_trait]
impl Kv for WriteTarget {
    async fn put(&self, put: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        match self {
            Self::Server(next) => next.clone().put(put.into_inner()).await,
            Self::Disk(file) => {
                let value = put.into_inner().value;
                tokio::task::block_in_place(|| {
                    let mut file = file.lock();
                    file.write_all(&value)?;
                    file.sync_data()
                })?;
                Ok(Response::new(PutResponse {}))
            }
        }
    }
}

/// The two servers, killed when dropped.
struct Floor {
    servers: [Child; 2],
    uri: String,
    // Deletes the file on drop.
    _dir: tempfile::TempDir,
}

impl Floor {
    fn pids(&self) -> Vec<u32> {
        self.servers.iter().filter_map(Child::id).collect()
    }

    async fn start(bench: &BenchContext) -> anyhow::Result<Self> {
        let dir = bench.temp_dir()?;
        let file = dir.path().join("floor").display().to_string();
        let (last, at) = serve(bench, ["--file", &file]).await?;
        let (first, uri) = serve(bench, ["--next", &at]).await?;
        Ok(Self {
            servers: [first, last],
            uri,
            _dir: dir,
        })
    }
}

async fn serve(bench: &BenchContext, arguments: [&str; 2]) -> anyhow::Result<(Child, String)> {
    let mut child = Command::new(&bench.own)
        .arg("floor")
        .args(arguments)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let out = child.stdout.take().context("the server has no stdout")?;
    let mut line = String::new();
    BufReader::new(out).read_line(&mut line).await?;
    let address: SocketAddr = line.trim().parse().context("invalid server address")?;
    Ok((child, format!("http://{address}")))
}

/// Measures the floor, Meridian and etcd in alternating rounds.
///
/// # Errors
/// A server or the cluster does not start.
pub async fn measure_floor(bench: &BenchContext) -> anyhow::Result<Section> {
    let over = bench.window().min(Duration::from_secs(5));
    let (mut own, mut floor, mut at_follower): (
        Vec<OperationStats>,
        Vec<OperationStats>,
        Vec<OperationStats>,
    ) = Default::default();
    let mut etcd_leader = Vec::new();
    let mut etcd_follower = Vec::new();
    for _ in 0..bench.rounds() {
        let servers = Floor::start(bench).await?;
        let putters = Putter::each(vec![connect(&servers.uri).await?], BYTES);
        floor.push(closed_loop_with_cpu(&servers.pids(), putters, bench.warm_up(), over).await?);
        drop(servers);

        let cluster = BenchCluster::start_local(bench, 3, &[]).await?;
        cluster.add_agents(1, 1).await?;
        let leader = cluster.leader().await?;
        for (at, stats) in [(leader, &mut own), ((leader + 1) % 3, &mut at_follower)] {
            // Use a unique name, because repeated request IDs get cached responses.
            let channel = connect(&cluster.uris()[at]).await?;
            let visitor = BenchVisitor::new(channel, format!("visitor{at}"), TOPIC_BYTES);
            stats.push(
                closed_loop_with_cpu(&cluster.pids(), vec![visitor], bench.warm_up(), over).await?,
            );
        }
        cluster.stop().await;

        let etcd = Etcd::start(bench, 3).await?;
        let leader = etcd.leader().await?;
        for (at, stats) in [
            (leader, &mut etcd_leader),
            ((leader + 1) % 3, &mut etcd_follower),
        ] {
            let putters = Putter::each(vec![connect(&etcd.uris()[at]).await?], BYTES);
            stats.push(closed_loop_with_cpu(&etcd.pids(), putters, bench.warm_up(), over).await?);
        }
        etcd.stop().await?;
    }
    let mut table = stats_table("clients", "ops/s");
    for (name, stats) in [
        ("the floor", &floor),
        ("Meridian, at the leader", &own),
        ("Meridian, at a follower", &at_follower),
        ("etcd, at the leader", &etcd_leader),
        ("etcd, at a follower", &etcd_follower),
    ] {
        table.row(stats_row(1, name, stats));
    }

    let median_ms = |stats: &OperationStats| stats.percentile_ms(50.0);
    let mut references = reference_table();
    for (place, own, etcd) in [
        ("the leader", &own, &etcd_leader),
        ("a follower", &at_follower, &etcd_follower),
    ] {
        let label = format!("commit p50 relative to etcd, at {place}");
        references.row([label, format_rounds(&ratios(own, etcd, median_ms))]);
    }

    let label = "commit p50 relative to the floor";
    let goal = GoalResult::ratio_at_most(label, &ratios(&own, &floor, median_ms), GOAL);
    Ok(Section {
        title: "Single-client latency".to_owned(),
        how: format!(
            "One closed-loop client. The floor: two chained calls, then a write and fsync of \
             {BYTES} bytes. Meridian: a visitor starts and leaves chats on three nodes. etcd: \
             puts of that size on three members."
        ),
        tables: vec![table, references],
        reaches: vec![goal],
        ..Default::default()
    })
}
