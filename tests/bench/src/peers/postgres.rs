//! Runs PostgreSQL from its Debian package.
//!
//! Agents take chats from a table with `FOR UPDATE SKIP LOCKED`. One of two standbys must fsync
//! each commit before the response. This is a majority of three, as in the other systems.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use meridian_local_cluster::free_ports;
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::sync::Semaphore;
use tokio_postgres::{Client, NoTls, Statement};

use super::{ProcessGroup, kill, retry_until_ok, run, spawn};
use crate::measures::BenchContext;
use crate::measures::chats::{AgentTasks, ChatEndNotifier, ChatSource};

const STANDBYS: usize = 2;
/// Debian's directory of binaries, by version.
const PROGRAMS: &str = "/usr/lib/postgresql";
/// The user to run as, because PostgreSQL does not run as root.
const USER: &str = "postgres";
const TABLE: &str = "CREATE TABLE chats (id bigserial PRIMARY KEY, topic text NOT NULL, state smallint NOT NULL, \
     agent int, arrived timestamptz NOT NULL DEFAULT now()); CREATE INDEX ON chats (arrived) WHERE state = 0";
const ARRIVE: &str = "INSERT INTO chats (topic, state) VALUES ($1, 0)";
const OFFER: &str = "UPDATE chats SET state = 1, agent = $1 WHERE id = (SELECT id FROM chats WHERE state = 0 \
     ORDER BY arrived LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id, topic";
const ACCEPT: &str = "UPDATE chats SET state = 2 WHERE id = $1 AND agent = $2 AND state = 1";
const END: &str = "UPDATE chats SET state = 3 WHERE id = $1 AND agent = $2 AND state = 2";

/// A primary and its standbys.
pub struct Postgres {
    processes: Vec<ProcessGroup>,
    port: u16,
    programs: PathBuf,
    dir: TempDir,
    /// One permit per waiting chat, so that agents need not poll.
    waiting: Arc<Semaphore>,
}

impl Postgres {
    /// Starts the primary and standbys, and creates the table.
    ///
    /// # Errors
    /// PostgreSQL is not installed or does not start.
    pub async fn start(bench: &BenchContext) -> anyhow::Result<Self> {
        let dir = bench.temp_dir()?;
        std::fs::set_permissions(dir.path(), PermissionsExt::from_mode(0o777))?;
        let ports: Vec<u16> = free_ports(1 + STANDBYS)?
            .iter()
            .map(SocketAddr::port)
            .collect();
        let mut postgres = Self {
            processes: Vec::new(),
            port: ports[0],
            programs: programs()?,
            dir,
            waiting: Arc::new(Semaphore::new(0)),
        };
        let primary = postgres.dir.path().join("primary");
        let mut init = postgres.program("initdb");
        init.args(["-U", USER, "--auth=trust", "-D"]).arg(&primary);
        run(&mut init).await?;
        let names: Vec<String> = (0..STANDBYS).map(|n| format!("standby{n}")).collect();
        postgres.serve(&primary, ports[0])?;
        retry_until_ok("PostgreSQL", async || {
            let client = postgres.connect().await?;
            Ok(client.batch_execute(TABLE).await?)
        })
        .await?;
        for (name, port) in names.iter().zip(&ports[1..]) {
            let data = postgres.dir.path().join(name);
            let from = format!(
                "host=127.0.0.1 port={} user={USER} application_name={name}",
                ports[0]
            );
            let mut copy = postgres.program("pg_basebackup");
            copy.args(["-R", "-X", "stream", "-c", "fast", "-d", &from, "-D"])
                .arg(&data);
            run(&mut copy).await?;
            postgres.serve(&data, *port)?;
        }
        // Enable synchronous replication last, because commits would block without standbys.
        let client = postgres.connect().await?;
        let enable_quorum = format!(
            "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 ({})'",
            names.join(", ")
        );
        client.batch_execute(&enable_quorum).await?;
        client.batch_execute("SELECT pg_reload_conf()").await?;
        retry_until_ok("the standbys", async || {
            let row = client
                .query_one(
                    "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'",
                    &[],
                )
                .await?;
            ensure!(row.get::<_, i64>(0) == STANDBYS as i64, "the standbys are not streaming yet");
            Ok(())
        })
        .await?;
        Ok(postgres)
    }

    /// Builds a command for a PostgreSQL binary. It runs as [`USER`] if this process is root.
    fn program(&self, program: &str) -> Command {
        let program = self.programs.join(program);
        if rustix::process::geteuid().is_root() {
            let mut command = Command::new("setpriv");
            command
                .args(["--reuid", USER, "--regid", USER, "--init-groups"])
                .arg(program);
            command.current_dir("/");
            command
        } else {
            Command::new(program)
        }
    }

    fn serve(&mut self, data: &Path, port: u16) -> anyhow::Result<()> {
        let mut command = self.program("postgres");
        command.arg("-D").arg(data);
        for set in [
            format!("port={port}"),
            "listen_addresses=127.0.0.1".to_owned(),
            "unix_socket_directories=".to_owned(),
            "max_connections=600".to_owned(),
            "shared_buffers=512MB".to_owned(),
            "max_wal_size=8GB".to_owned(),
            "synchronous_commit=on".to_owned(),
            "fsync=on".to_owned(),
        ] {
            command.args(["-c".to_owned(), set]);
        }
        let log = data.with_extension("log");
        let mut process = spawn(&mut command, &log)?;
        // On SIGQUIT the server stops its children, frees shared memory and exits immediately. The
        // children have their own process groups.
        process.stop_signal = Signal::QUIT;
        self.processes.push(process);
        Ok(())
    }

    async fn connect(&self) -> anyhow::Result<Client> {
        let to = format!(
            "host=127.0.0.1 port={} user={USER} dbname=postgres",
            self.port
        );
        let (client, connection) = tokio_postgres::connect(&to, NoTls).await?;
        // The task ends with the client. Queries report connection errors.
        tokio::spawn(connection);
        Ok(client)
    }

    /// Starts agents that handle one chat at a time.
    ///
    /// # Errors
    /// A connection fails.
    pub async fn start_agents(
        &self,
        agents: usize,
        notifier: &Arc<ChatEndNotifier>,
    ) -> anyhow::Result<AgentTasks> {
        let mut all = AgentTasks::new();
        for n in 0..agents {
            let client = self.connect().await?;
            let statements = [
                client.prepare(OFFER).await?,
                client.prepare(ACCEPT).await?,
                client.prepare(END).await?,
            ];
            let agent = i32::try_from(n)?;
            let work = work(
                client,
                statements,
                agent,
                self.waiting.clone(),
                notifier.clone(),
            );
            all.spawn(work);
        }
        Ok(all)
    }

    /// Creates visitors with one connection each.
    ///
    /// # Errors
    /// A connection fails.
    pub async fn visitors(&self, visitors: usize) -> anyhow::Result<Vec<Inserter>> {
        let mut all = Vec::new();
        for _ in 0..visitors {
            let client = self.connect().await?;
            let arrive = client.prepare(ARRIVE).await?;
            all.push(Inserter {
                client,
                arrive,
                waiting: self.waiting.clone(),
            });
        }
        Ok(all)
    }

    /// Returns the server process IDs, without their children.
    pub fn pids(&self) -> Vec<u32> {
        self.processes
            .iter()
            .filter_map(ProcessGroup::pid)
            .collect()
    }

    /// Returns the PostgreSQL version.
    ///
    /// # Errors
    /// The version query fails.
    pub async fn version(&self) -> anyhow::Result<String> {
        let client = self.connect().await?;
        let row = client.query_one("SHOW server_version", &[]).await?;
        let reported: String = row.get(0);
        Ok(reported.split(' ').next().unwrap_or_default().to_owned())
    }

    /// Stops all servers.
    ///
    /// # Errors
    /// A process cannot be killed.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        kill(&mut self.processes).await
    }
}

/// Returns the binary directory of the newest installed version.
fn programs() -> anyhow::Result<PathBuf> {
    let missing = "PostgreSQL is not installed; `make bench` installs it";
    let mut versions: Vec<(u32, PathBuf)> = std::fs::read_dir(PROGRAMS)
        .context(missing)?
        .filter_map(|entry| {
            let entry = entry.ok()?;
            let version = entry.file_name().to_str()?.parse().ok()?;
            Some((version, entry.path().join("bin")))
        })
        .collect();
    versions.sort_unstable();
    let (_, newest) = versions.pop().context(missing)?;
    Ok(newest)
}

async fn work(
    client: Client,
    [offer, accept, end]: [Statement; 3],
    agent: i32,
    waiting: Arc<Semaphore>,
    notifier: Arc<ChatEndNotifier>,
) -> anyhow::Result<()> {
    loop {
        waiting.acquire().await?.forget();
        let offered = client.query_opt(&offer, &[&agent]).await?;
        let Some(row) = offered else {
            // Another agent has locked the row without taking it yet. Retry immediately.
            waiting.add_permits(1);
            continue;
        };
        let (id, topic): (i64, String) = (row.get(0), row.get(1));
        for statement in [&accept, &end] {
            client.execute(statement, &[&id, &agent]).await?;
        }
        notifier.ended(&topic);
    }
}

/// A visitor that starts chats by inserting rows.
pub struct Inserter {
    client: Client,
    arrive: Statement,
    waiting: Arc<Semaphore>,
}

impl ChatSource for Inserter {
    async fn arrive(&mut self, topic: String) -> Result<(), String> {
        let arrived = self.client.execute(&self.arrive, &[&topic]).await;
        arrived.map_err(|e| e.to_string())?;
        self.waiting.add_permits(1);
        Ok(())
    }
}
