//! Runs etcd from its Debian package.

use std::net::SocketAddr;

use anyhow::{Context as _, bail, ensure};
use futures::{StreamExt as _, stream};
use meridian_local_cluster::free_ports;
use tempfile::TempDir;
use tokio::process::Command;
use tonic::Streaming;
use tonic::transport::Channel;

use super::{ProcessGroup, kill, retry_until_ok, run, spawn};
use crate::clients::BenchClient;
use crate::cluster::connect;
use crate::etcd::kv_client::KvClient;
use crate::etcd::maintenance_client::MaintenanceClient;
use crate::etcd::watch_client::WatchClient;
use crate::etcd::{PutRequest, StatusRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use crate::measures::BenchContext;
use crate::measures::visitor::failure_reason;

/// Number of keys that each client cycles through.
const KEYS: u64 = 1_000;

/// An etcd cluster.
pub struct Etcd {
    members: Vec<ProcessGroup>,
    uris: Vec<String>,
    _dir: TempDir,
}

impl Etcd {
    /// Starts the members and waits until each accepts a put.
    ///
    /// # Errors
    /// etcd is not installed or does not start.
    pub async fn start(bench: &BenchContext, members: usize) -> anyhow::Result<Self> {
        let dir = bench.temp_dir()?;
        let ports = free_ports(members * 2)?;
        let (clients, peers) = ports.split_at(members);
        let url = |at: &SocketAddr| format!("http://{at}");
        let all: Vec<String> = peers
            .iter()
            .enumerate()
            .map(|(n, at)| format!("m{n}={}", url(at)))
            .collect();
        let mut etcd = Self {
            members: Vec::new(),
            uris: clients.iter().map(url).collect(),
            _dir: dir,
        };
        for n in 0..members {
            let data = etcd._dir.path().join(format!("m{n}"));
            let mut command = Command::new("etcd");
            for (flag, value) in [
                ("--name", format!("m{n}")),
                ("--data-dir", data.display().to_string()),
                ("--listen-client-urls", url(&clients[n])),
                ("--advertise-client-urls", url(&clients[n])),
                ("--listen-peer-urls", url(&peers[n])),
                ("--initial-advertise-peer-urls", url(&peers[n])),
                ("--initial-cluster", all.join(",")),
                ("--initial-cluster-state", "new".to_owned()),
                ("--log-level", "warn".to_owned()),
            ] {
                command.args([flag.to_owned(), value]);
            }
            let log = etcd._dir.path().join(format!("m{n}.log"));
            etcd.members.push(spawn(&mut command, &log)?);
        }
        for uri in etcd.uris.clone() {
            retry_until_ok("etcd to accept a put", async || {
                let mut kv = KvClient::new(connect(&uri).await?);
                let put = PutRequest {
                    key: b"first".to_vec(),
                    value: Vec::new(),
                };
                kv.put(put).await?;
                Ok(())
            })
            .await?;
        }
        Ok(etcd)
    }

    /// Returns the client URIs.
    pub fn uris(&self) -> Vec<String> {
        self.uris.clone()
    }

    /// Returns the server process IDs, without their children.
    pub fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(ProcessGroup::pid).collect()
    }

    /// Returns the leader's index.
    ///
    /// # Errors
    /// No member leads.
    pub async fn leader(&self) -> anyhow::Result<usize> {
        for (index, uri) in self.uris.iter().enumerate() {
            let mut member = MaintenanceClient::new(connect(uri).await?);
            let status = member.status(StatusRequest {}).await?.into_inner();
            if status.header.map(|header| header.member_id) == Some(status.leader) {
                return Ok(index);
            }
        }
        bail!("etcd has no leader")
    }

    /// Returns the etcd version.
    ///
    /// # Errors
    /// The version query fails.
    pub async fn version(&self) -> anyhow::Result<String> {
        let output = run(Command::new("etcd").arg("--version")).await?;
        let first = output.lines().next().and_then(|l| l.rsplit(' ').next());
        Ok(first.context("no version")?.to_owned())
    }

    /// Stops the cluster.
    ///
    /// # Errors
    /// A process cannot be killed.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        kill(&mut self.members).await
    }
}

/// A client that sends puts sequentially.
pub struct Putter {
    kv: KvClient<Channel>,
    number: usize,
    put: u64,
    bytes: usize,
}

impl Putter {
    /// Creates a client with the keys of `number`. `bytes` is the combined size of key and value.
    pub fn new(channel: Channel, number: usize, bytes: usize) -> Self {
        Self {
            kv: KvClient::new(channel),
            number,
            put: 0,
            bytes,
        }
    }

    /// Creates one client per connection.
    pub fn each(channels: Vec<Channel>, bytes: usize) -> Vec<Self> {
        channels
            .into_iter()
            .enumerate()
            .map(|(number, channel)| Self::new(channel, number, bytes))
            .collect()
    }
}

impl BenchClient for Putter {
    async fn run_operation(&mut self) -> Result<(), String> {
        self.put += 1;
        let key = format!("chat/{:04}/{:04}", self.number, self.put % KEYS).into_bytes();
        let value = vec![b'x'; self.bytes.saturating_sub(key.len())];
        let put = self.kv.put(PutRequest { key, value }).await;
        put.map(drop).map_err(|status| failure_reason(&status))
    }
}

/// Sends a put, and waits until a watcher reports it.
pub struct WatchedPutter {
    putter: Putter,
    changes: Streaming<WatchResponse>,
}

impl WatchedPutter {
    /// Watches the keys of `putter` on the connection `reader`.
    ///
    /// # Errors
    /// etcd does not confirm the watcher.
    pub async fn open(putter: Putter, reader: Channel) -> anyhow::Result<Self> {
        let request = WatchRequest {
            create_request: Some(WatchCreateRequest {
                key: format!("chat/{:04}/", putter.number).into_bytes(),
                // In ASCII, `0` follows `/`.
                range_end: format!("chat/{:04}0", putter.number).into_bytes(),
            }),
        };
        let requests = stream::iter([request]).chain(stream::pending());
        let mut changes = WatchClient::new(reader).watch(requests).await?.into_inner();

        let first = changes.message().await?;
        ensure!(first.is_some_and(|first| first.created), "no watcher");
        Ok(Self { putter, changes })
    }
}

impl BenchClient for WatchedPutter {
    async fn run_operation(&mut self) -> Result<(), String> {
        self.putter.run_operation().await?;

        let change = self.changes.message().await;
        match change.map_err(|status| failure_reason(&status))? {
            Some(change) if !change.events.is_empty() => Ok(()),
            _ => Err("the watcher ended".to_owned()),
        }
    }
}
