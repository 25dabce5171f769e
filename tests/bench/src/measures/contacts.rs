//! Measures start and snapshot times and memory against the number of contacts.

use anyhow::{Context as _, ensure};
use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::time::Instant;
use tonic::Streaming;
use tonic::transport::Channel;

use super::BenchContext;
use super::growth::fill;
use super::restart::launch;
use super::visitor::start_chat_request;
use crate::cluster::{BenchCluster, agent_id, connect};
use crate::machine::resident_mib;
use crate::report::{GoalResult, Section, Table, figure, median};

const HOW: &str = "An agent makes the same number of chats pending on two single nodes. Contacts with a \
    name, an address and one closed chat are then written straight into the archive of each stopped \
    node, as after its daily run. A start is timed from launch after SIGKILL until the node accepts \
    a chat. Memory is the resident size after the snapshot and the return of one contact.";
const BASELINE_CONTACTS: usize = 1_000;
const ROUNDS: usize = 9;
const TIME_RATIO_GOAL: f64 = 2.0;
/// Allows for the variation of the allocator and the database's caches.
const MEMORY_RATIO_GOAL: f64 = 1.1;

/// Sizes of the contacts benchmark.
#[derive(Clone, Copy, Debug, Args)]
#[command(about = None, long_about = None)]
pub struct ContactSizes {
    /// Contacts of the larger node in the contacts benchmark [default: 1000000]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    contacts: Option<u32>,
    /// Pending chats of both nodes in the contacts benchmark [default: 10000]
    #[arg(long)]
    pending_chats: Option<u32>,
}

/// A one-node cluster with contacts and pending chats, and its measurements.
struct ContactNode {
    cluster: BenchCluster,
    contacts: usize,
    pending: u32,
    starts_ms: Vec<f64>,
    snapshots_ms: Vec<f64>,
    memory_mib: Vec<f64>,
}

/// Compares a node with many contacts to one with few.
pub async fn measure_contacts(bench: &BenchContext) -> anyhow::Result<Section> {
    let sizes = bench.contact_sizes;
    let contacts = sizes.contacts.unwrap_or(bench.either(20_000, 1_000_000));
    let pending = sizes.pending_chats.unwrap_or(bench.either(200, 10_000));

    // Both fills end before the rounds, so that both nodes have cached requests of the same age.
    let (mut few, mut many) = tokio::try_join!(
        ContactNode::create(bench, BASELINE_CONTACTS, pending),
        ContactNode::create(bench, contacts as usize, pending),
    )?;
    for node in [&few, &many] {
        let began = Instant::now();
        fill::fill_archive(&node.cluster.nodes.nodes[0].data, node.contacts, 1).await?;
        eprintln!(
            "wrote {} contacts in {:.1?}",
            node.contacts,
            began.elapsed()
        );
    }
    for round in 0..ROUNDS {
        few.measure_round(round).await?;
        many.measure_round(round).await?;
    }

    let columns = [
        "contacts",
        "pending chats",
        "start, ms",
        "snapshot, ms",
        "memory, MiB",
    ];
    let mut table = Table::new("", &columns);
    for node in [&few, &many] {
        let sizes = [node.contacts as f64, f64::from(pending)];
        let results = [&node.starts_ms, &node.snapshots_ms, &node.memory_mib].map(|r| median(r));
        table.row(sizes.into_iter().chain(results).map(figure));
    }
    let compared = [
        ("start", &many.starts_ms, &few.starts_ms, TIME_RATIO_GOAL),
        (
            "snapshot",
            &many.snapshots_ms,
            &few.snapshots_ms,
            TIME_RATIO_GOAL,
        ),
        (
            "memory",
            &many.memory_mib,
            &few.memory_mib,
            MEMORY_RATIO_GOAL,
        ),
    ];
    let reaches = compared.map(|(what, large, small, goal)| {
        let ratios: Vec<f64> = large.iter().map(|value| value / median(small)).collect();
        let label = format!("{what} with {contacts} contacts, against {BASELINE_CONTACTS}");
        GoalResult::ratio_at_most(&label, &ratios, goal)
    });

    few.cluster.stop().await;
    many.cluster.stop().await;
    Ok(Section {
        title: "Growth with contacts".to_owned(),
        how: HOW.to_owned(),
        tables: vec![table],
        reaches: reaches.into(),
        ..Default::default()
    })
}

impl ContactNode {
    /// Returns a stopped node with its pending chats.
    async fn create(bench: &BenchContext, contacts: usize, pending: u32) -> anyhow::Result<Self> {
        let mut cluster = BenchCluster::start_local(bench, 1, &[]).await?;
        cluster.add_agents(1, 1).await?;

        let channel = connect(&cluster.uris()[0]).await?;
        let mut agent = ParkingAgent::sign_on(channel.clone()).await?;
        for number in 0..pending {
            let request = start_chat_request(format!("pending-{number}"), "question".to_owned());
            VisitorServiceClient::new(channel.clone())
                .start_chat(request)
                .await?;
            agent.park_next_chat().await?;
        }
        cluster.nodes.kill(0).await?;

        Ok(Self {
            cluster,
            contacts,
            pending,
            starts_ms: Vec::new(),
            snapshots_ms: Vec::new(),
            memory_mib: Vec::new(),
        })
    }

    async fn measure_round(&mut self, round: usize) -> anyhow::Result<()> {
        let start = launch(&mut self.cluster, round).await?;
        self.starts_ms.push(start.as_secs_f64() * 1e3);

        let channel = connect(&self.cluster.uris()[0]).await?;
        let mut admin = AdminServiceClient::new(channel.clone());
        let began = Instant::now();
        admin.create_snapshot(api::CreateSnapshotRequest {}).await?;
        self.snapshots_ms.push(began.elapsed().as_secs_f64() * 1e3);

        self.check_data(channel, round).await?;
        let pid = self
            .cluster
            .nodes
            .pid(0)
            .context("the node is not running")?;
        self.memory_mib.push(resident_mib(pid)?);
        self.cluster.nodes.kill(0).await?;
        Ok(())
    }

    /// Checks that the node has its pending chats, and recognises a contact who returns.
    async fn check_data(&self, channel: Channel, round: usize) -> anyhow::Result<()> {
        let mut supervisor = SupervisorServiceClient::new(channel.clone());
        let queues = supervisor
            .list_queues(api::ListQueuesRequest::default())
            .await?;
        let pending: u32 = queues.get_ref().queues.iter().map(|q| q.pending).sum();
        ensure!(pending == self.pending, "{pending} chats are pending");

        let number = (self.contacts - 1) * (round + 1) / ROUNDS;
        let request = api::StartChatRequest {
            visitor_id: fill::visitor_id(number),
            ..start_chat_request(format!("return-{round}"), String::new())
        };
        let started = VisitorServiceClient::new(channel)
            .start_chat(request)
            .await?;
        let details = started.into_inner().chat.and_then(|c| c.contact_details);
        ensure!(
            details.is_some_and(|details| details.email == fill::email_address(number)),
            "contact {number} was not recognised"
        );
        Ok(())
    }
}

/// An agent who makes every offered chat pending.
struct ParkingAgent {
    client: AgentServiceClient<Channel>,
    events: Streaming<api::ServerMessage>,
    epoch: u64,
    actions: u64,
}

impl ParkingAgent {
    async fn sign_on(channel: Channel) -> anyhow::Result<Self> {
        let mut client = AgentServiceClient::new(channel);
        let hello = api::Hello {
            agent_id: agent_id(0),
            ..Default::default()
        };
        let events = client.subscribe(hello).await?.into_inner();
        let mut agent = Self {
            client,
            events,
            epoch: 0,
            actions: 0,
        };

        while agent.epoch == 0 {
            if let Some(Event::Welcome(welcome)) = agent.read_event().await? {
                agent.epoch = welcome.epoch;
            }
        }
        let available = api::SetPresence {
            presence: api::Presence::Available.into(),
            ..Default::default()
        };
        agent.perform_action(Action::SetPresence(available)).await?;
        Ok(agent)
    }

    async fn park_next_chat(&mut self) -> anyhow::Result<()> {
        let offer = loop {
            if let Some(Event::Offer(offer)) = self.read_event().await? {
                break offer;
            }
        };
        let chat_id = offer.chat.context("an offer has no chat")?.chat_id;

        let accept = api::AcceptOffer {
            chat_id: chat_id.clone(),
            assignment: offer.assignment,
        };
        self.perform_action(Action::AcceptOffer(accept)).await?;
        let park = api::SetPending {
            chat_id,
            snooze_until: None,
            last_seen_number: None,
        };
        self.perform_action(Action::SetPending(park)).await
    }

    async fn read_event(&mut self) -> anyhow::Result<Option<Event>> {
        let message = self.events.message().await?;
        Ok(message.context("the agent's session has ended")?.event)
    }

    async fn perform_action(&mut self, action: Action) -> anyhow::Result<()> {
        self.actions += 1;
        let request = api::PerformActionRequest {
            agent_id: agent_id(0),
            epoch: self.epoch,
            message: Some(api::AgentAction {
                request_id: self.actions.to_string(),
                action: Some(action),
            }),
        };
        self.client.perform_action(request).await?;
        Ok(())
    }
}
