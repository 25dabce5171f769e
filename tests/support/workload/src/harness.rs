//! State and helpers shared by all clients of the workload.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_client::NodeRotation;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Response, Status};

use crate::conversation_checker::ConversationChecker;
use crate::fixture::RunCalendar;
use crate::history_checker::HistoryChecker;
use crate::promises::ChatJourney;
use crate::trace::Trace;

/// Time limit for one response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of latest chats that count as recent. Many of them are still open.
const RECENT_CHATS: usize = 100;

/// Connects clients to nodes.
pub trait ClusterChannels: Send + Sync + 'static {
    /// Returns a channel from the client's region to a node.
    fn channel(&self, from: ClientHost, node: u64) -> Channel;
}

/// The identity and location of a client.
#[derive(Clone, Copy, Debug)]
pub struct ClientHost {
    /// A unique number.
    pub number: u64,
    /// The client's region.
    pub region: usize,
}

/// The results that clients received.
#[derive(Default)]
pub struct ClientResults {
    /// Request id and chat id of each admitted chat, in order.
    pub chats: Vec<(String, String)>,
    /// The agents that saw each chat assigned to them.
    pub accepted: BTreeMap<String, Vec<String>>,
    /// Requests with an unknown outcome.
    pub unknown: u64,
    /// The messages that clients sent and saw, by chat.
    pub conversations: BTreeMap<String, ConversationChecker>,
    /// The requests that decide what each chat's visitor is owed.
    pub journeys: BTreeMap<String, ChatJourney>,
}

/// The phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunPhase {
    /// Visitors arrive and faults are injected.
    Faults,
    /// Arrivals and faults have stopped. Agents finish the open chats.
    Cooldown,
    /// All clients stop.
    Done,
}

/// State shared by all clients.
#[derive(Clone)]
pub struct WorkloadHarness {
    /// Connections to the nodes.
    pub channels: Arc<dyn ClusterChannels>,
    /// The event log of the run.
    pub trace: Trace,
    /// The results that clients received.
    pub results: Arc<Mutex<ClientResults>>,
    /// Checks responses against the log.
    pub checker: Arc<HistoryChecker>,
    /// The ids of the current nodes.
    pub nodes: Arc<Mutex<Vec<u64>>>,
    /// The number of agents.
    pub agents: u64,
    /// The times of the run and its shifts.
    pub calendar: RunCalendar,
    /// The current phase.
    pub phase: watch::Receiver<RunPhase>,
}

impl WorkloadHarness {
    /// Returns the id of a random node.
    pub fn random_node(&self, random: &mut ChaCha8Rng) -> u64 {
        let nodes = self.nodes.lock();
        nodes[random.random_range(0..nodes.len())]
    }

    /// Returns a rotation that opens a new connection to a random node after each failure.
    pub fn random_rotation(&self, host: ClientHost, random: &mut ChaCha8Rng) -> NodeRotation {
        let (harness, seed) = (self.clone(), random.random::<u64>());
        let nodes = NodeRotation::from_fn(move |turn| {
            let node = harness.random_node(&mut ChaCha8Rng::seed_from_u64(seed ^ turn as u64));
            harness.channels.channel(host, node)
        });
        nodes
            .with_attempt_timeout(RESPONSE_TIMEOUT)
            .with_seed(random.random())
    }

    /// Returns a rotation that stays with one node, and reconnects after each failure.
    pub fn pinned_rotation(&self, host: ClientHost, node: u64) -> NodeRotation {
        let channels = self.channels.clone();
        NodeRotation::from_fn(move |_| channels.channel(host, node))
            .with_attempt_timeout(RESPONSE_TIMEOUT)
    }

    /// Gives access to the checker of a chat's conversation.
    pub(crate) fn with_conversation<T>(
        &self,
        chat: &str,
        access: impl FnOnce(&mut ConversationChecker) -> T,
    ) -> T {
        access(
            self.results
                .lock()
                .conversations
                .entry(chat.to_owned())
                .or_default(),
        )
    }

    /// Gives access to the record of a chat's requests.
    pub(crate) fn with_journey<T>(
        &self,
        chat: &str,
        access: impl FnOnce(&mut ChatJourney) -> T,
    ) -> T {
        let mut results = self.results.lock();
        access(results.journeys.entry(chat.to_owned()).or_default())
    }

    /// Runs a check of a chat's conversation, and records its violation.
    pub(crate) fn check_conversation(
        &self,
        chat: &str,
        check: impl FnOnce(&mut ConversationChecker) -> anyhow::Result<()>,
    ) {
        if let Err(violation) = self.with_conversation(chat, check) {
            self.checker
                .record_violation(format!("{violation}, in {chat}"));
        }
    }

    /// Records that a request created this chat.
    pub fn record_admitted(&self, request: &str, chat: &str) {
        let chats = &mut self.results.lock().chats;
        chats.push((request.to_owned(), chat.to_owned()));
    }

    /// Returns a random, recently admitted chat.
    pub fn random_recent_chat(&self, random: &mut ChaCha8Rng) -> Option<String> {
        let results = self.results.lock();
        let late = results.chats.len().saturating_sub(RECENT_CHATS);
        let chats = &results.chats[late..];
        let which = (!chats.is_empty()).then(|| random.random_range(0..chats.len()))?;
        Some(chats[which].1.clone())
    }

    /// Returns the current phase.
    pub fn current_phase(&self) -> RunPhase {
        *self.phase.borrow()
    }

    /// Waits until the run reaches a phase.
    pub async fn wait_for_phase(&self, phase: RunPhase) {
        let mut phases = self.phase.clone();
        // An error means that the sender is gone.
        let _ = phases.wait_for(|now| *now >= phase).await;
    }

    /// Sleeps for `pause` or until the run reaches a phase. Returns true if it reached the phase.
    pub async fn sleep_or_phase(&self, pause: Duration, phase: RunPhase) -> bool {
        tokio::select! {
            biased;
            () = self.wait_for_phase(phase) => true,
            () = sleep(pause) => false,
        }
    }
}

/// Returns a random duration of `least..most` milliseconds.
pub fn random_delay(random: &mut ChaCha8Rng, least: u64, most: u64) -> Duration {
    Duration::from_millis(random.random_range(least..most))
}

/// Waits for a response for at most [`RESPONSE_TIMEOUT`].
pub async fn await_response<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    match timeout(RESPONSE_TIMEOUT, call).await {
        Ok(answer) => answer.map(Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("no response in time")),
    }
}
