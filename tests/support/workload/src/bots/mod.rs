//! Bots that are late, silent, double and dead, their visitors, and invariant 15 from outside.
//!
//! The bots serve a queue of their own, which overflows to the people's.

mod checker;
mod stream_bot;
mod visitor;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use meridian_client::{ChatParticipant, EntryList};
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use parking_lot::Mutex;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::checker::BotRecords;
use crate::audit::AUDIT_TIMEOUT;
use crate::fixture::{LANGUAGES, QUEUES, capacity, region_name};
use crate::harness::WorkloadHarness;
use crate::observers::supervisor_staff;
use crate::operator::{OPERATOR, put_objects};

/// The queue of the bots.
const BOT_QUEUE: &str = "front";
/// The numbers in the bots' names. They decide the capacity, as for people.
const BOT_NUMBERS: [u64; 2] = [1, 3];
/// The time of a turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(4);

/// The running bots and their visitors.
pub struct BotWorkload {
    harness: WorkloadHarness,
    records: Arc<Mutex<BotRecords>>,
    clients: JoinSet<()>,
}

impl BotWorkload {
    /// Configures the bots, and runs them and their visitors until the cooldown.
    ///
    /// # Errors
    /// The configuration cannot be applied.
    pub async fn start(harness: &WorkloadHarness, mut random: ChaCha8Rng) -> anyhow::Result<Self> {
        put_objects(harness, "bots", build_configuration()).await?;

        let records = Arc::<Mutex<BotRecords>>::default();
        let mut clients = JoinSet::new();
        for number in BOT_NUMBERS {
            let seed = random.random();
            clients.spawn(stream_bot::run_bot(
                harness.clone(),
                records.clone(),
                number,
                seed,
            ));
        }
        clients.spawn(visitor::run_arrivals(
            harness.clone(),
            records.clone(),
            random,
        ));

        Ok(Self {
            harness: harness.clone(),
            records,
            clients,
        })
    }

    /// Waits until the bots and their visitors have stopped. Call it in the cooldown.
    ///
    /// # Errors
    /// A client panicked.
    pub async fn wait_stopped(&mut self) -> anyhow::Result<()> {
        while let Some(ended) = self.clients.join_next().await {
            ended.context("a bot or its visitor panicked")?;
        }
        Ok(())
    }

    /// Checks the conversations of the bots' chats. Returns the number of each kind of incident.
    ///
    /// # Errors
    /// A conversation is unreadable, or violates invariant 15.
    pub async fn check_conversations(self) -> anyhow::Result<BTreeMap<&'static str, u64>> {
        let mut records = std::mem::take(&mut *self.records.lock());
        let erased = self.harness.checker.erased_chats();
        let node = self.harness.nodes.lock().first().copied();
        let node = node.context("there are no nodes")?;

        for id in records
            .list_chats()
            .iter()
            .filter(|id| !erased.contains(*id))
        {
            let nodes = self.harness.pinned_rotation(OPERATOR, node);
            let mut reader = ChatParticipant::new(nodes, id, Some(supervisor_staff()));
            let listing = reader.list_entries(EntryList::Public, 0, 0);
            let entries = timeout(AUDIT_TIMEOUT, listing).await??;

            let checked = records.check_chat(id, &entries);
            checked.with_context(|| format!("the conversation of {id}"))?;
        }
        Ok(records.counts)
    }
}

fn build_configuration() -> Configuration {
    let queue = Queue {
        id: BOT_QUEUE.to_owned(),
        offer_timeout: to_duration(5_000),
        bot_turn_timeout: to_duration(TURN_TIMEOUT.as_secs() * 1_000),
        wrap_up: to_duration(3_000),
        reoffer_after: to_duration(5_000),
        pending_timeout: to_duration(10_000),
        overflow: vec![Overflow {
            queue: QUEUES[0].to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let languages = LANGUAGES.map(|language| SpokenLanguage {
        language: language.to_owned(),
        level: LanguageLevel::Native.into(),
    });
    let bots = BOT_NUMBERS.map(|number| Agent {
        id: format!("b{number}"),
        name: format!("b{number}"),
        region: region_name(0),
        languages: languages.to_vec(),
        queues: vec![BOT_QUEUE.to_owned()],
        capacity: capacity(number),
        bot: true,
        ..Default::default()
    });

    Configuration {
        queues: vec![queue],
        agents: bots.into(),
        ..Default::default()
    }
}
