//! The routing core as a Raft state machine: decodes commands, applies them, and notifies
//! subscribers.
//!
//! # Problem
//! Raft knows only bytes, and the core does no IO. The state between them must reach the disk and
//! the streams, and be comparable between replicas. None of that may cost a pass over the state.
//!
//! # Idea
//! The core names the entities that a command has changed, and this module collects their keys. It
//! encodes an entity only when Raft flushes the state or a hash is needed. Many changes to one chat
//! thus cost one encoding. Effects wait until the end of Raft's batch, and then wake the streams.
//!
//! The state hash is the sum of one fingerprint per entity. A sum has no order, so a change
//! subtracts the old fingerprint and adds the new one. It detects accidents, not attacks.
//!
//! Busy replicas are rarely at the same index. So each keeps its hash from the end of the last
//! minute, as a [`HashCheckpoint`]. The stamps in the log define that minute, so all choose the
//! same index. `docs/internals/cluster.md` says what happens if the hashes differ.
//!
//! # Rejected alternatives
//! - Hashing the whole state for each comparison. No command could be applied meanwhile.
//! - Skipping a command that does not decode. This replica would silently differ from the others,
//!   so it stops instead.

use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use meridian_core::command::{Command, StampedCommand, Wake};
use meridian_core::model::effect::Effect;
use meridian_core::state::{EntityKey, State};
use meridian_environment::env::{ApplyEvent, ApplyObserver};
use meridian_mutants::{self as mutants, Mutant};
use meridian_raft::{ApplyOutput, RulesId, StateMachine, WriteSet};
use meridian_telemetry::metrics;
use meridian_time::{Millis, UtcTime};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::apply_watch::ApplyWatch;
use crate::cluster_time::LogTime;
use crate::command_trace::CommandTracer;
use crate::convert::{command, entity, history, journal};
use crate::subscriptions::Subscriptions;

/// The rules of this build: a digest of the sources that decide the result of a command.
pub const RULES: RulesId = RulesId(include!(concat!(env!("OUT_DIR"), "/rules.rs")));

/// Returns the rules of this build, or those of an imaginary next build for tests.
pub fn select_rules(imitate_next: bool) -> RulesId {
    RulesId(RULES.0 ^ u64::from(imitate_next))
}

/// The state that services read. Only the state machine writes it.
pub type SharedState = Arc<RwLock<State>>;

/// Applies the log to the routing core.
pub struct RoutingStateMachine {
    shared: SharedState,
    subscriptions: Arc<Subscriptions>,
    /// Publishes the applied index and the next deadline.
    progress: watch::Sender<ReplicaProgress>,
    /// Hash of each entity by key. Their sum is the state hash, which is updated incrementally.
    hashes: HashMap<Vec<u8>, u64>,
    hash: u64,
    /// Keys changed since they were last persisted. The value is true if the state hash includes
    /// the change.
    changed: BTreeMap<EntityKey, bool>,
    pending: Vec<Effect>,
    /// The minute of the last command.
    minute: i64,
    checkpoint: Option<HashCheckpoint>,
    node: u64,
    rules: RulesId,
    apply_observer: Option<Arc<dyn ApplyObserver>>,
    /// Set if this process exports traces.
    pub(crate) tracer: Option<CommandTracer>,
    pub(crate) apply_watch: Arc<ApplyWatch>,
    /// True if an unflushed entry was stuck. A recovery would blame it, although it has finished.
    has_slow_command: bool,
}

/// The progress of the state machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaProgress {
    /// Last index applied.
    pub index: u64,
    /// The moment at which that index was applied or restored.
    pub applied_at: Option<Instant>,
    /// Time of the earliest deadline.
    pub next_deadline: Option<UtcTime>,
    /// The time of the last command.
    pub log_time: LogTime,
    /// The hash to compare with other replicas. `None` until a minute has ended since this replica
    /// started.
    pub checkpoint: Option<HashCheckpoint>,
    /// True if the state refuses some commands. Without any, a proposal need not lock the state.
    pub has_refusals: bool,
}

/// The state hash at the end of a minute, which is the same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashCheckpoint {
    /// Minutes since 1970, by the stamps in the log. The hash follows that minute's last command.
    pub minute: i64,
    /// The last log index that the hash covers.
    pub index: u64,
    /// The hash.
    pub hash: u64,
}

impl RoutingStateMachine {
    /// Creates an empty state machine.
    pub fn new(
        node: u64,
        rules: RulesId,
        subscriptions: Arc<Subscriptions>,
        apply_observer: Option<Arc<dyn ApplyObserver>>,
    ) -> (Self, SharedState, watch::Receiver<ReplicaProgress>) {
        let shared = SharedState::default();
        let (progress, receiver) = watch::channel(ReplicaProgress::default());

        let machine = Self {
            shared: shared.clone(),
            subscriptions,
            progress,
            hashes: HashMap::new(),
            hash: 0,
            changed: BTreeMap::new(),
            pending: Vec::new(),
            minute: 0,
            checkpoint: None,
            node,
            rules,
            apply_observer,
            tracer: None,
            apply_watch: Arc::default(),
            has_slow_command: false,
        };
        (machine, shared, receiver)
    }

    fn put_hash(&mut self, key: &[u8], value: Option<&[u8]>) {
        let old = match value {
            Some(value) => {
                let new = fingerprint(key, value);
                self.hash = self.hash.wrapping_add(new);
                self.hashes.insert(key.to_vec(), new)
            }
            None => self.hashes.remove(key),
        };
        self.hash = self.hash.wrapping_sub(old.unwrap_or(0));
    }

    /// Brings the state hash up to date and returns it.
    fn refresh_hash(&mut self, state: &State) -> u64 {
        let mut changed = std::mem::take(&mut self.changed);
        for (key, hashed) in &mut changed {
            // The key stays in `changed`, because the next flush must still write it.
            if !std::mem::replace(hashed, true) {
                let value = state.entity(key).map(|e| entity::encode(&e));
                self.put_hash(&entity::encode_key(key), value.as_deref());
            }
        }
        self.changed = changed;
        self.hash
    }

    /// Records the hash before the command at `index`, if that is the first of a new minute.
    fn checkpoint_hash(&mut self, index: u64, at: UtcTime) {
        let minute = at.period(Millis::MINUTE);
        if minute <= self.minute {
            return;
        }

        let ended = std::mem::replace(&mut self.minute, minute);
        // Before the first command there was no minute.
        if ended > 0 {
            let hash = self.state_hash();
            self.checkpoint = Some(HashCheckpoint {
                minute: ended,
                index: index.saturating_sub(1),
                hash,
            });
        }
    }

    /// Decodes a committed command and its trace context. Panics if this node cannot apply it,
    /// because skipping it would make this replica diverge.
    fn decode_or_panic(&self, index: u64, bytes: &[u8]) -> (StampedCommand, String) {
        match command::decode(index, bytes) {
            Ok(decoded) => decoded,
            Err(error) => panic!("{error}"),
        }
    }

    /// Marks keys as neither hashed nor persisted.
    fn mark_changed<'a>(&mut self, keys: impl IntoIterator<Item = &'a EntityKey>) {
        for key in keys {
            match self.changed.get_mut(key) {
                Some(hashed) => *hashed = false,
                None => drop(self.changed.insert(key.clone(), false)),
            }
        }
    }

    fn publish_progress(&self) {
        let last = *self.progress.borrow();
        let before = last.log_time;
        let state = self.shared.read();

        let mut log_time = LogTime {
            now: state.meta().now,
            correction: state.meta().correction,
            applied: before.applied,
        };
        // Cluster time continues from `applied`. Renewing it without a new time would lose time.
        if log_time != before || before.applied.is_none() {
            log_time.applied = Some(Instant::now());
        }
        let index = state.meta().index;
        let applied_at = last.applied_at.filter(|_| last.index == index);
        let now = ReplicaProgress {
            index,
            applied_at: applied_at.or_else(|| Some(Instant::now())),
            next_deadline: state.next_deadline(),
            log_time,
            checkpoint: self.checkpoint,
            has_refusals: !state.meta().refused_commands.is_empty(),
        };

        let drain = state.meta().drains.get(&self.node);
        self.subscriptions
            .set_drain_deadline(drain.map(|drain| drain.until));
        drop(state);

        self.progress
            .send_if_modified(|p| std::mem::replace(p, now) != now);
    }
}

/// Encodes the state as key-value records. Lazy, because all records together need as much memory
/// as the state.
pub fn encode_records(state: &State) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    state.keys().into_iter().filter_map(move |key| {
        let value = entity::encode(&state.entity(&key)?);
        Some((entity::encode_key(&key), value))
    })
}

/// Computes the state hash from encoded records, in any order.
pub fn hash_records(records: impl IntoIterator<Item = impl Borrow<(Vec<u8>, Vec<u8>)>>) -> u64 {
    let hashes = records.into_iter().map(|record| {
        let (key, value): &(Vec<u8>, Vec<u8>) = record.borrow();
        fingerprint(key, value)
    });
    hashes.fold(0, u64::wrapping_add)
}

/// FNV-1a over the key's length, the key and the value, then mixed so that sums do not cancel.
pub fn fingerprint(key: &[u8], value: &[u8]) -> u64 {
    let length = (key.len() as u64).to_be_bytes();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in length.iter().chain(key).chain(value) {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash ^ (hash >> 33)
}

/// Wakes the tasks that a command concerns, although it has no [`Effect`] for them.
fn notify_command(subscriptions: &Subscriptions, command: &Command) {
    match command.find_tasks_to_wake() {
        Some(Wake::Credentials) => subscriptions.notify_credentials(),
        Some(Wake::Sessions(name)) => subscriptions.notify_sessions(name),
        Some(Wake::Outbox) => subscriptions.notify_outbox(),
        None => {}
    }
}

/// Returns true if a change to the entity can give the senders of the outbox or the hooks work.
#[deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]
fn concerns_outbox(key: &EntityKey) -> bool {
    match key {
        EntityKey::Delivery(_) | EntityKey::HookCursor(_) => true,
        EntityKey::Meta
        | EntityKey::Workspace
        | EntityKey::Region(_)
        | EntityKey::Schedule(_)
        | EntityKey::Queue(_)
        | EntityKey::RemovedQueue(_)
        | EntityKey::Roster(_)
        | EntityKey::Agent(_)
        | EntityKey::Chat(_)
        | EntityKey::Visitor(_)
        | EntityKey::Request(_)
        | EntityKey::Rejection(_)
        | EntityKey::Language(_)
        | EntityKey::Stats(_)
        | EntityKey::EmergencyClose(_)
        | EntityKey::Block(_)
        | EntityKey::TeamSession(_)
        | EntityKey::ApiKey(_)
        | EntityKey::RevokedCertificates(_)
        | EntityKey::TokenSecret
        | EntityKey::RestoredKey(_)
        | EntityKey::RevokedSessions(_)
        | EntityKey::Account(_)
        | EntityKey::IgnoredEmail(_) => false,
    }
}

impl StateMachine for RoutingStateMachine {
    fn rules(&self) -> RulesId {
        self.rules
    }

    fn apply(&mut self, index: u64, bytes: &[u8]) -> ApplyOutput {
        let (mut stamped, traceparent) = self.decode_or_panic(index, bytes);
        let apply_watch = self.apply_watch.clone();
        let _running = apply_watch.begin_entry(index, stamped.command.name());
        if mutants::is(Mutant::ReplicasDiffer) {
            stamped.at += Millis::new(self.node as i64);
        }
        // A minute is known to be over only at the next one's first command, so hash before it.
        self.checkpoint_hash(index, stamped.at);

        let began = std::time::Instant::now();
        let shared = self.shared.clone();
        let mut state = shared.write();
        let tracer = self.tracer.as_ref();
        let trace = tracer.and_then(|tracer| tracer.start_trace(&stamped, traceparent, &state));
        let outcome = mutants::run_as_build(self.rules != RULES, || state.apply(&stamped));

        if let Some(trace) = trace {
            trace.finish(&stamped, &outcome, &state);
        }
        metrics::observe_answers(&state, &outcome.events);
        metrics::observe_messages(&state, &outcome);

        self.mark_changed(&outcome.dirty);
        if let Some(observer) = self.apply_observer.clone()
            && let Err(broken) = observer.on_apply(ApplyEvent {
                node: self.node,
                entry: bytes,
                command: &stamped,
                outcome: &outcome,
                state: &state,
                hash: &mut || self.refresh_hash(&state),
            })
        {
            panic!("an invariant is broken: {broken}");
        }
        if state.untranslated_chats().next().is_some() {
            self.subscriptions.notify_translations();
        }
        let journal_row = journal::encode_row(&stamped.command, &outcome, &state);
        drop(state);

        notify_command(&self.subscriptions, &stamped.command);
        // The removal of an agent ends their sessions.
        if outcome.version.is_some() {
            self.subscriptions.notify_credentials();
        }
        if outcome.dirty.iter().any(concerns_outbox) {
            self.subscriptions.notify_outbox();
        }

        let history = history::encode_outcome(&outcome).chain(journal_row);
        let history = history.map(|(k, v)| (k, Some(v))).collect();
        self.pending.extend(outcome.effects);
        self.has_slow_command |= apply_watch.find_stuck().is_some();

        metrics::observe_apply(stamped.command.name(), began.elapsed());
        ApplyOutput {
            reply: command::encode_reply(&outcome.result),
            history,
        }
    }

    fn name_command(&self, bytes: &[u8]) -> &'static str {
        command::decode_name(bytes)
    }

    fn count_changes(&self) -> usize {
        self.changed.len()
    }

    fn has_slow_command(&self) -> bool {
        self.has_slow_command
    }

    fn take_changes(&mut self) -> WriteSet {
        self.has_slow_command = false;
        let shared = self.shared.clone();
        let state = shared.read();

        let changed = std::mem::take(&mut self.changed).into_iter();
        let writes = changed.map(|(key, hashed)| {
            let encoded_key = entity::encode_key(&key);
            let value = state.entity(&key).map(|e| entity::encode(&e));
            if !hashed {
                self.put_hash(&encoded_key, value.as_deref());
            }
            (encoded_key, value)
        });
        writes.collect()
    }

    fn restore(&mut self, entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<(), String> {
        self.hashes.clear();
        self.hash = 0;
        self.changed.clear();

        let mut entities = Vec::with_capacity(entries.len());
        let skipped = usize::from(mutants::is(Mutant::RestartLacks));
        let count = entries.len().saturating_sub(skipped);
        for (key, value) in &entries[..count] {
            let entity = entity::decode(value)
                .map_err(|e| format!("state entry {}: {e}", String::from_utf8_lossy(key)))?;
            entities.push(entity);
            self.put_hash(key, Some(value));
        }

        let state = State::restore(entities);
        // Use the leaders' stamps, which a time correction does not set back.
        let last = state.meta().stamp_of(state.meta().now);
        self.minute = last.period(Millis::MINUTE);
        self.checkpoint = None;
        *self.shared.write() = state;

        // The effects describe the replaced state, and any stream's data may have changed.
        self.pending.clear();
        self.subscriptions.notify_all();
        self.publish_progress();
        Ok(())
    }

    fn last_index(&self) -> Option<u64> {
        Some(self.shared.read().meta().index)
    }

    fn state_hash(&mut self) -> u64 {
        let shared = self.shared.clone();
        let state = shared.read();
        self.refresh_hash(&state)
    }

    fn publish_effects(&mut self) {
        self.publish_progress();
        self.subscriptions
            .notify_effects(&std::mem::take(&mut self.pending));
    }
}
