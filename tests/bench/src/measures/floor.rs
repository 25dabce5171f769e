//! One client alone: how long a commit takes beside what no replicated log can go below.
//!
//! The floor is made of the same parts: a call from the client to one server, in it a call from
//! that to another, which writes what it was given and has it on disk before it answers.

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

use super::durable::{ratios, row, table};
use super::visitor::{TOPIC_BYTES, Visitor};
use crate::clients::{Felt, watched};
use crate::cluster::{Cluster, connect};
use crate::etcd::kv_client::KvClient;
use crate::etcd::kv_server::{Kv, KvServer};
use crate::etcd::{PutRequest, PutResponse};
use crate::measures::Bench;
use crate::peers::etcd::Putter;
use crate::report::{Reach, Section};

/// Times the floor.
const GOAL: f64 = 1.3;
/// Bytes written, about as many as a command takes.
const BYTES: usize = 200;

/// One of the two servers.
#[derive(Args, Debug)]
pub struct Server {
    /// Hands what it is given on to this one
    #[arg(long, conflicts_with = "file")]
    next: Option<String>,
    /// Writes what it is given into this file, and has it on disk
    #[arg(long)]
    file: Option<PathBuf>,
}

impl Server {
    /// Serves until it is killed, and prints where.
    ///
    /// # Errors
    /// There is no port, or no file.
    pub async fn serve(self) -> anyhow::Result<()> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        println!("{}", listener.local_addr()?);
        let next = match self.next {
            Some(uri) => {
                let endpoint = Endpoint::from_shared(uri)?.tcp_nodelay(true);
                Next::Server(KvClient::new(endpoint.connect().await?))
            }
            None => {
                let path = self.file.context("--next or --file")?;
                Next::Disk(Mutex::new(File::create(path)?))
            }
        };
        // Without it an answer waits for what comes next.
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        tonic::transport::Server::builder()
            .add_service(KvServer::new(next))
            .serve_with_incoming(incoming)
            .await?;
        Ok(())
    }
}

/// What a server does with what it is given.
enum Next {
    Server(KvClient<Channel>),
    Disk(Mutex<File>),
}

#[tonic::async_trait]
impl Kv for Next {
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
    // Kept: the file ends with it.
    _dir: tempfile::TempDir,
}

impl Floor {
    fn pids(&self) -> Vec<u32> {
        self.servers.iter().filter_map(Child::id).collect()
    }

    async fn start(bench: &Bench) -> anyhow::Result<Self> {
        let dir = bench.ground()?;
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

async fn serve(bench: &Bench, arguments: [&str; 2]) -> anyhow::Result<(Child, String)> {
    let mut child = Command::new(&bench.own)
        .arg("floor")
        .args(arguments)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let out = child.stdout.take().context("its words")?;
    let mut line = String::new();
    BufReader::new(out).read_line(&mut line).await?;
    let address: SocketAddr = line.trim().parse().context("its address")?;
    Ok((child, format!("http://{address}")))
}

/// Measures both in turn.
///
/// # Errors
/// One of them does not start.
pub async fn measure(bench: &Bench) -> anyhow::Result<Section> {
    let over = bench.over().min(Duration::from_secs(5));
    let (mut own, mut floor, mut elsewhere): (Vec<Felt>, Vec<Felt>, Vec<Felt>) = Default::default();
    for _ in 0..bench.rounds() {
        let servers = Floor::start(bench).await?;
        let putters = Putter::each(vec![connect(&servers.uri).await?], BYTES);
        floor.push(watched(&servers.pids(), putters, bench.warm_up(), over).await?);
        drop(servers);

        let cluster = Cluster::near(bench, 3, &[]).await?;
        cluster.hire(1, 1).await?;
        let leader = cluster.leader().await?;
        for (at, felt) in [(leader, &mut own), ((leader + 1) % 3, &mut elsewhere)] {
            // Of a name of its own: whoever repeats another's requests is told what is remembered.
            let channel = connect(&cluster.uris()[at]).await?;
            let visitor = Visitor::new(channel, format!("visitor{at}"), TOPIC_BYTES);
            felt.push(watched(&cluster.pids(), vec![visitor], bench.warm_up(), over).await?);
        }
        cluster.stop().await;
    }
    let mut table = table("clients", "a second");
    for (name, felt) in [
        ("the floor", &floor),
        ("Meridian, at the leader", &own),
        ("Meridian, at another node", &elsewhere),
    ] {
        table.row(row(1, name, felt));
    }
    let ratios = ratios(&own, &floor, |felt| felt.ms(50.0));
    Ok(Section {
        title: "One client alone".to_owned(),
        how: format!(
            "One client, one request after the other. The floor: a call to a server, in it a call to another, which writes \
             {BYTES} bytes and has them on disk before it answers. Meridian: a visitor asks for help and leaves again, on \
             three nodes."
        ),
        tables: vec![table],
        reaches: vec![Reach::ratio_at_most(
            "half of the commits took no longer, over the floor",
            &ratios,
            GOAL,
        )],
        ..Default::default()
    })
}
