//! Runs RabbitMQ from its Debian package, with quorum queues.
//!
//! A chat is a message that passes through three queues: waiting, talking and done. Each queue is
//! replicated to all three nodes. It confirms a publish once a majority has it on disk.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use futures::StreamExt as _;
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions,
    ConfirmSelectOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Confirmation, Connection, ConnectionProperties};
use meridian_local_cluster::free_ports;
use tempfile::TempDir;
use tokio::process::Command;

use super::{ProcessGroup, kill, retry_until_ok, run, spawn};
use crate::measures::BenchContext;
use crate::measures::chats::{AgentTasks, ChatEndNotifier, ChatSource};

const WAITING: &str = "waiting";
const TALKING: &str = "talking";
const DONE: &str = "done";
/// Debian's directory of binaries. The wrappers on `PATH` drop root and lose access to the data
/// directory.
const PROGRAMS: &str = "/usr/lib/rabbitmq/bin";
const NODES: usize = 3;
/// Maximum length of the `done` queue.
const DONE_MAX: i64 = 1_000;
/// AMQP delivery mode that writes messages to disk.
const PERSISTENT: u8 = 2;

/// A RabbitMQ cluster.
pub struct Rabbit {
    processes: Vec<ProcessGroup>,
    uris: Vec<String>,
    dir: TempDir,
    epmd: u16,
    // Dropping a connection would close its channels.
    connections: Vec<Connection>,
}

impl Rabbit {
    /// Starts three nodes and declares the queues.
    ///
    /// # Errors
    /// RabbitMQ is not installed or does not start.
    pub async fn start(bench: &BenchContext) -> anyhow::Result<Self> {
        let dir = bench.temp_dir()?;
        let ports = free_ports(2 * NODES + 1)?;
        let mut rabbit = Self {
            processes: Vec::new(),
            uris: Vec::new(),
            dir,
            epmd: ports[2 * NODES].port(),
            connections: Vec::new(),
        };
        let path = rabbit.dir.path().to_owned();
        // A private epmd avoids leaking a daemon or using the system's.
        let mut epmd = Command::new("epmd");
        epmd.args(["-port", &rabbit.epmd.to_string(), "-address", "127.0.0.1"]);
        rabbit
            .processes
            .push(spawn(&mut epmd, &path.join("epmd.log"))?);
        std::fs::write(path.join("plugins"), "[].\n")?;
        for n in 0..NODES {
            let mut conf = format!(
                "listeners.tcp.1 = {}\ncluster_formation.peer_discovery_backend = classic_config\n",
                ports[n]
            );
            for other in 0..NODES {
                conf += &format!(
                    "cluster_formation.classic_config.nodes.{} = {}\n",
                    other + 1,
                    name(other)
                );
            }
            let file = path.join(format!("n{n}.conf"));
            std::fs::write(&file, conf)?;
            let mut command = rabbit.program("rabbitmq-server", n);
            command
                .env("RABBITMQ_DIST_PORT", ports[NODES + n].port().to_string())
                .env("RABBITMQ_CONFIG_FILE", &file);
            rabbit
                .processes
                .push(spawn(&mut command, &path.join(format!("n{n}.out")))?);
            rabbit
                .uris
                .push(format!("amqp://guest:guest@{}/%2f", ports[n]));
            // Start nodes sequentially. Nodes that start together back off for a random time.
            retry_until_ok("a RabbitMQ node", async || {
                let mut ctl = rabbit.program("rabbitmqctl", n);
                run(ctl.args(["await_online_nodes", &(n + 1).to_string()])).await
            })
            .await?;
        }
        let connection = rabbit.connect(0).await?;
        let channel = connection.create_channel().await?;
        for queue in [WAITING, TALKING, DONE] {
            let mut arguments = FieldTable::default();
            let quorum = AMQPValue::LongString("quorum".into());
            arguments.insert("x-queue-type".into(), quorum);
            if queue == DONE {
                arguments.insert("x-max-length".into(), AMQPValue::LongLongInt(DONE_MAX));
            }
            let options = QueueDeclareOptions {
                durable: true,
                ..Default::default()
            };
            let declared = channel
                .queue_declare(queue.into(), options, arguments)
                .await;
            declared.with_context(|| format!("queue {queue}"))?;
        }
        Ok(rabbit)
    }

    fn program(&self, program: &str, n: usize) -> Command {
        let path = self.dir.path();
        let mut command = Command::new(Path::new(PROGRAMS).join(program));
        command
            // Crash dumps go here.
            .current_dir(path)
            .env("HOME", path)
            .env("RABBITMQ_NODENAME", name(n))
            .env("RABBITMQ_MNESIA_BASE", path.join("data"))
            .env("RABBITMQ_LOG_BASE", path.join("log"))
            .env("RABBITMQ_ENABLED_PLUGINS_FILE", path.join("plugins"))
            .env("RABBITMQ_CONF_ENV_FILE", "/dev/null")
            .env("RABBITMQ_PID_FILE", path.join(format!("n{n}.pid")))
            .env("ERL_EPMD_PORT", self.epmd.to_string());
        command
    }

    async fn connect(&self, n: usize) -> anyhow::Result<Connection> {
        let uri = &self.uris[n % self.uris.len()];
        let connected = Connection::connect(uri, ConnectionProperties::default()).await;
        connected.context("cannot connect to RabbitMQ")
    }

    async fn channel(&mut self, n: usize) -> anyhow::Result<Channel> {
        let connection = self.connect(n).await?;
        let channel = connection.create_channel().await?;
        channel
            .confirm_select(ConfirmSelectOptions::default())
            .await?;
        channel.basic_qos(1, BasicQosOptions::default()).await?;
        self.connections.push(connection);
        Ok(channel)
    }

    /// Starts agents that handle one chat at a time.
    ///
    /// # Errors
    /// A connection fails.
    pub async fn start_agents(
        &mut self,
        agents: usize,
        notifier: &Arc<ChatEndNotifier>,
    ) -> anyhow::Result<AgentTasks> {
        let mut all = AgentTasks::new();
        for n in 0..agents {
            // Use one channel per queue, so that an agent prefetches one message from each.
            for queue in [WAITING, TALKING] {
                let channel = self.channel(n).await?;
                let options = BasicConsumeOptions::default();
                let arguments = FieldTable::default();
                let consumer = channel
                    .basic_consume(
                        queue.into(),
                        format!("{queue}{n}").into(),
                        options,
                        arguments,
                    )
                    .await?;
                all.spawn(work(channel, consumer, queue == WAITING, notifier.clone()));
            }
        }
        Ok(all)
    }

    /// Creates visitors with one connection each.
    ///
    /// # Errors
    /// A connection fails.
    pub async fn visitors(&mut self, visitors: usize) -> anyhow::Result<Vec<Publisher>> {
        let mut all = Vec::new();
        for n in 0..visitors {
            all.push(Publisher(self.channel(n).await?));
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

    /// Returns the RabbitMQ version.
    ///
    /// # Errors
    /// The version query fails.
    pub async fn version(&self) -> anyhow::Result<String> {
        let output = run(self.program("rabbitmqctl", 0).arg("version")).await?;
        Ok(output.trim().to_owned())
    }

    /// Stops the cluster.
    ///
    /// # Errors
    /// A process cannot be killed.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        self.connections.clear();
        kill(&mut self.processes).await
    }
}

fn name(n: usize) -> String {
    format!("bench{n}@localhost")
}

/// Publishes each chat to the next queue, then acknowledges it in the source queue.
async fn work(
    channel: Channel,
    mut chats: lapin::Consumer,
    is_waiting: bool,
    notifier: Arc<ChatEndNotifier>,
) -> anyhow::Result<()> {
    let to = if is_waiting { TALKING } else { DONE };
    while let Some(chat) = chats.next().await {
        let chat = chat?;
        let moved = publish(&channel, to, &chat.data).await;
        moved.map_err(anyhow::Error::msg)?;
        chat.ack(BasicAckOptions::default()).await?;
        if !is_waiting {
            notifier.ended(&String::from_utf8_lossy(&chat.data));
        }
    }
    Ok(())
}

async fn publish(channel: &Channel, queue: &'static str, chat: &[u8]) -> Result<(), String> {
    let properties = BasicProperties::default().with_delivery_mode(PERSISTENT);
    let options = BasicPublishOptions::default();
    let confirmed = async {
        channel
            .basic_publish("".into(), queue.into(), options, chat, properties)
            .await?
            .await
    };
    match confirmed.await {
        Ok(Confirmation::Ack(_)) => Ok(()),
        Ok(_) => Err("not confirmed".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// A visitor that starts chats by publishing messages.
pub struct Publisher(Channel);

impl ChatSource for Publisher {
    async fn arrive(&mut self, topic: String) -> Result<(), String> {
        publish(&self.0, WAITING, topic.as_bytes()).await
    }
}
