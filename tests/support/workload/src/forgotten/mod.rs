//! Checks invariant 26 from outside: no customer is forgotten.
//!
//! Agents greet and fall silent, write only notes, or vanish. Visitors ask again, or wait in
//! silence. The other workload cannot check this, because its chats end within seconds, and its
//! faults excuse almost any delay.

mod agent;
mod checker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_client::{ChatParticipant, EntryList, MessageSender, NodeRotation};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::inbox_service_client::InboxServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::agent::{MANNERS, Manner, NeglectfulAgent};
pub use self::checker::Signal;
use self::checker::{ChatRecord, WaitChecker};
use crate::fixture::RunCalendar;
use crate::harness::{ClientHost, ClusterChannels, random_delay};

/// The queue's `reply_timeout`. All times of the guard derive from it.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
const GRACE: Duration = Duration::from_secs(15);
const QUEUE: &str = "q";
/// Enough agents that a colleague is always free.
const AGENTS: u64 = 20;

/// The parts that all people share.
#[derive(Clone)]
struct NeglectWorld {
    channels: Arc<dyn ClusterChannels>,
    checker: Arc<Mutex<WaitChecker>>,
    /// The manner of each chat's first owner. Each meets both kinds of visitor.
    first_manners: Arc<Mutex<BTreeMap<String, Manner>>>,
}

/// The running people of a cluster with the nodes 1 to 3.
pub struct NeglectWorkload {
    world: NeglectWorld,
    calendar: RunCalendar,
    people: JoinSet<()>,
}

impl NeglectWorkload {
    /// Configures the cluster, and starts the agents, the visitors and a supervisor.
    ///
    /// # Errors
    /// The cluster rejects the configuration or a chat.
    pub async fn start(
        channels: Arc<dyn ClusterChannels>,
        calendar: RunCalendar,
        seed: u64,
    ) -> anyhow::Result<Self> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let world = NeglectWorld {
            channels,
            checker: Arc::default(),
            first_manners: Arc::default(),
        };
        world.configure(&mut random).await?;

        let mut people = JoinSet::new();
        for manner in MANNERS {
            for asks_again in [true, false] {
                let page = world.start_chat(&mut random).await?;
                let id = page.chat_id().to_owned();
                world.first_manners.lock().insert(id, manner);
                if asks_again {
                    people.spawn(world.clone().ask_again(page, random.fork()));
                }
            }
        }
        for number in 0..AGENTS {
            let agent = NeglectfulAgent::new(world.clone(), format!("a{number}"), random.fork());
            people.spawn(agent.work());
        }
        people.spawn(world.clone().supervise(random));

        Ok(Self {
            world,
            calendar,
            people,
        })
    }

    /// Checks all signals once per second.
    ///
    /// # Errors
    /// A signal is late or wrong.
    pub async fn check_for(&self, time: Duration) -> anyhow::Result<()> {
        for _ in 0..time.as_secs() {
            sleep(Duration::from_secs(1)).await;
            self.world.checker.lock().check_signals(&self.calendar)?;
        }
        Ok(())
    }

    /// Lets the signals lag by the time of a failover from now on.
    pub fn expect_failover(&self) {
        self.world.checker.lock().has_node_failed = true;
    }

    /// Stops the people. Returns the seconds for which each signal was rightly on.
    pub async fn stop(mut self) -> BTreeMap<Signal, u64> {
        self.people.shutdown().await;
        std::mem::take(&mut self.world.checker.lock().seen)
    }
}

impl NeglectWorld {
    /// Returns the connections of a new client, beginning at a random node.
    fn rotate(&self, random: &mut ChaCha8Rng) -> NodeRotation {
        let channels = self.channels.clone();
        let first = random.random_range(0..3);
        let host = ClientHost {
            number: random.random_range(1..1_000_000),
            region: random.random_range(0..3),
        };

        let connect = move |turn: usize| channels.channel(host, 1 + (first + turn as u64) % 3);
        NodeRotation::from_fn(connect).with_seed(random.random())
    }

    fn edit<T>(&self, chat: &str, edit: impl FnOnce(&mut ChatRecord) -> T) -> T {
        let mut checker = self.checker.lock();
        edit(checker.chats.entry(chat.to_owned()).or_default())
    }

    async fn configure(&self, random: &mut ChaCha8Rng) -> anyhow::Result<()> {
        let request = ApplyConfigurationRequest {
            request_id: "world".to_owned(),
            put: Some(build_configuration()),
            ..Default::default()
        };

        let mut nodes = self.rotate(random);
        let applying = nodes.call(request, |channel, request| async move {
            let mut admin = AdminServiceClient::new(channel);
            admin.apply_configuration(request).await
        });
        applying.await?;
        Ok(())
    }

    async fn start_chat(&self, random: &mut ChaCha8Rng) -> anyhow::Result<ChatParticipant> {
        let request = StartChatRequest {
            request_id: format!("{:032x}", random.random::<u128>()),
            queue_id: QUEUE.to_owned(),
            languages: vec!["en".to_owned()],
            topic: "Help".to_owned(),
            ..Default::default()
        };

        let mut nodes = self.rotate(random);
        let starting = nodes.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).start_chat(request).await
        });
        let id = starting.await?.chat.context("a chat")?.chat_id;
        self.edit(&id, |record| record.questions.insert(1, Instant::now()));
        Ok(ChatParticipant::new(nodes, &id, None))
    }

    /// Writes again and again, whether or not an answer has come.
    async fn ask_again(self, page: ChatParticipant, mut random: ChaCha8Rng) {
        let id = page.chat_id().to_owned();
        let mut sender = MessageSender::new(page, "page");
        loop {
            sleep(random_delay(&mut random, 5_000, 45_000)).await;
            if let Ok(number) = sender.send_text(EntryList::Public, "Hello?").await {
                self.edit(&id, |record| {
                    record.questions.insert(number, Instant::now())
                });
            }
        }
    }

    async fn supervise(self, mut random: ChaCha8Rng) {
        loop {
            // A stream breaks with its node.
            let _ = self.watch_now(self.rotate(&mut random)).await;
            sleep(random_delay(&mut random, 100, 1_000)).await;
        }
    }

    async fn watch_now(&self, mut nodes: NodeRotation) -> Result<(), tonic::Status> {
        let opening = nodes.call_once(WatchNowRequest::default(), |channel, request| async move {
            InboxServiceClient::new(channel).watch_now(request).await
        });
        let mut updates = opening.await?;

        while let Some(update) = updates.message().await? {
            if update.complete {
                for record in self.checker.lock().chats.values_mut() {
                    record.need = NeedReason::Unspecified;
                }
            }
            for need in update.needs {
                self.edit(&need.chat_id, |record| record.need = need.reason());
            }
        }
        Ok(())
    }
}

fn build_configuration() -> Configuration {
    let always = Schedule {
        id: "always".to_owned(),
        time_zone: "Etc/UTC".to_owned(),
        spans: vec![UtcSpan::from_millis(0, 1 << 47)],
        ..Default::default()
    };
    let region = Region {
        id: "eu".to_owned(),
        time_zone: "Etc/UTC".to_owned(),
        schedule: always.id.clone(),
        ..Default::default()
    };
    let queue = Queue {
        id: QUEUE.to_owned(),
        reply_timeout: to_duration(REPLY_TIMEOUT.as_secs() * 1_000),
        // A chat that went quiet must not become pending within a run.
        idle_warning: to_duration(3_600_000),
        idle_timeout: to_duration(7_200_000),
        ..Default::default()
    };
    let agents = (0..AGENTS).map(|number| Agent {
        id: format!("a{number}"),
        name: format!("a{number}"),
        region: region.id.clone(),
        languages: vec![SpokenLanguage {
            language: "en".to_owned(),
            level: LanguageLevel::Native.into(),
        }],
        queues: vec![QUEUE.to_owned()],
        capacity: 1,
        ..Default::default()
    });

    Configuration {
        agents: agents.collect(),
        schedules: vec![always],
        regions: vec![region],
        queues: vec![queue],
        ..Default::default()
    }
}
