//! The routing core as the state machine Raft drives: bytes in, bytes out, and word of what changed.

use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use meridian_routing::command::Command;
use meridian_routing::effect::Effect;
use meridian_routing::mutants::{self, Mutant};
use meridian_routing::state::{Entity, Key, State};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::cluster_time::LogTime;
use crate::convert::{command, entity, history};
use crate::delivery::Delivery;
use crate::env::{Moment, Witness};
use crate::raft::{Applied, Machine, Writes};

/// The state every service reads; only the machine writes it.
pub type Shared = Arc<RwLock<State>>;

/// Applies the log to the routing core.
pub struct RoutingMachine {
    shared: Shared,
    delivery: Arc<Delivery>,
    /// Where the state stands, for whoever waits for an index or the next deadline.
    progress: watch::Sender<Progress>,
    /// Hash of every entity by its key; their sum is the state's hash, kept up entry by entry.
    hashes: HashMap<Vec<u8>, u64>,
    hash: u64,
    /// What has changed since it was last asked for, and whether its hash is in the sum.
    changed: BTreeMap<Key, bool>,
    pending: Vec<Effect>,
    /// The minute of the last command, and the state's hash when an earlier one ended.
    minute: i64,
    sum: Option<Sum>,
    node: u64,
    /// The newest feature level it supports.
    supported_feature_level: u32,
    witness: Option<Arc<dyn Witness>>,
}

/// How far the state has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Last index applied.
    pub index: u64,
    /// When the earliest deadline falls due.
    pub next_deadline: Option<i64>,
    /// The time of the last command.
    pub logged: LogTime,
    /// What to compare with other replicas; `None` until a minute has ended since this one started.
    pub sum: Option<Sum>,
}

/// The state's hash at a moment that every replica comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sum {
    /// The minute since 1970 after whose last command it was taken, by the time of the log.
    pub minute: i64,
    /// The hash.
    pub hash: u64,
}

const MINUTE_MS: i64 = 60_000;

impl RoutingMachine {
    /// An empty state of a node, which supports feature levels up to the one given; [`Machine::restore`] fills it.
    pub fn new(
        (node, supported_feature_level): (u64, u32),
        delivery: Arc<Delivery>,
        witness: Option<Arc<dyn Witness>>,
    ) -> (Self, Shared, watch::Receiver<Progress>) {
        let shared = Shared::default();
        let (progress, seen) = watch::channel(Progress::default());
        let machine = Self {
            shared: shared.clone(),
            delivery,
            progress,
            hashes: HashMap::new(),
            hash: 0,
            changed: BTreeMap::new(),
            pending: Vec::new(),
            minute: 0,
            sum: None,
            node,
            supported_feature_level,
            witness,
        };
        (machine, shared, seen)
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

    /// The hash of the state it has come to.
    fn hash_now(&mut self, state: &State) -> u64 {
        let mut changed = std::mem::take(&mut self.changed);
        for (key, hashed) in &mut changed {
            if !std::mem::replace(hashed, true) {
                let value = state.entity(key).map(|e| entity::encode(&e));
                self.put_hash(&entity::key(key), value.as_deref());
            }
        }
        self.changed = changed;
        self.hash
    }

    /// Takes the hash before the first command of another minute.
    fn sum_up(&mut self, at: i64) {
        let minute = at.div_euclid(MINUTE_MS);
        if minute > self.minute {
            let ended = std::mem::replace(&mut self.minute, minute);
            // Before the first command there was no minute.
            if ended > 0 {
                let hash = self.hash();
                self.sum = Some(Sum {
                    minute: ended,
                    hash,
                });
            }
        }
    }

    fn publish_progress(&self) {
        let before = self.progress.borrow().logged;
        let state = self.shared.read();
        let mut logged = LogTime {
            now: state.meta().now,
            correction: state.meta().correction,
            applied: before.applied,
        };
        if logged != before || before.applied.is_none() {
            logged.applied = Some(Instant::now());
        }
        let now = Progress {
            index: state.meta().index,
            next_deadline: state.next_deadline(),
            logged,
            sum: self.sum,
        };
        let drain = state.meta().drains.get(&self.node);
        self.delivery.drain(drain.map(|drain| drain.until));
        drop(state);
        self.progress
            .send_if_modified(|p| std::mem::replace(p, now) != now);
    }
}

/// Every part of a state, as it is kept, one after another: all at once take as much memory as the state.
pub fn records(state: &State) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let part = move |key| Some((entity::key(&key), entity::encode(&state.entity(&key)?)));
    state.keys().into_iter().filter_map(part)
}

/// The hash of a state by its parts as they are kept, in any order.
pub fn hash_of(records: impl IntoIterator<Item = impl Borrow<(Vec<u8>, Vec<u8>)>>) -> u64 {
    let hashes = records.into_iter().map(|record| {
        let (key, value): &(Vec<u8>, Vec<u8>) = record.borrow();
        fingerprint(key, value)
    });
    hashes.fold(0, u64::wrapping_add)
}

/// FNV-1a over key and value, with the key's length between, then mixed so that sums do not cancel.
fn fingerprint(key: &[u8], value: &[u8]) -> u64 {
    let length = (key.len() as u64).to_be_bytes();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in length.iter().chain(key).chain(value) {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash ^ (hash >> 33)
}

/// Checks that a program which supports feature levels up to `supported` can apply commands at `level`.
///
/// # Errors
/// The level is newer.
pub fn check_feature_level(supported: u32, level: u32) -> Result<(), String> {
    if level <= supported {
        return Ok(());
    }
    Err(format!(
        "the data has feature level {level}, this version supports up to {supported}: start a newer version"
    ))
}

impl Machine for RoutingMachine {
    fn apply(&mut self, index: u64, bytes: &[u8]) -> Applied {
        let (mut stamped, traceparent) = match command::decode(index, bytes) {
            Ok(decoded) => decoded,
            // Going on would make this replica differ from those that know the command.
            Err(e) => {
                tracing::error!(index, error = %e, "a committed command cannot be read; this node must not go on");
                std::process::abort();
            }
        };
        if let Command::SetFeatureLevel { level } = stamped.command
            && let Err(error) = check_feature_level(self.supported_feature_level, level)
        {
            tracing::error!(index, error, "this node cannot go on");
            std::process::abort();
        }
        if mutants::is(Mutant::ReplicasDiffer) {
            stamped.at += self.node as i64;
        }
        self.sum_up(stamped.at);
        let began = std::time::Instant::now();
        let span = tracing::info_span!("apply", index, request_id = %stamped.request_id);
        crate::telemetry::follow(&span, &traceparent);
        let _entered = span.enter();
        let shared = self.shared.clone();
        let mut state = shared.write();
        let outcome = state.apply(&stamped);
        // Before anybody can see the chat, and tell of it.
        if let (Command::StartChat(new), Ok(_)) = (&stamped.command, &outcome.result) {
            self.delivery.traces().go_on(&new.chat, &span);
        }
        crate::metrics::observe_answers(&state, &stamped, &outcome.dirty);
        for key in &outcome.dirty {
            match self.changed.get_mut(key) {
                Some(hashed) => *hashed = false,
                None => drop(self.changed.insert(key.clone(), false)),
            }
        }
        if let Some(witness) = self.witness.clone()
            && let Err(broken) = witness.applied(Moment {
                node: self.node,
                entry: bytes,
                command: &stamped,
                outcome: &outcome,
                state: &state,
                hash: &mut || self.hash_now(&state),
            })
        {
            tracing::error!(index, command = ?stamped.command, broken, "an invariant is broken; this node must not go on");
            std::process::abort();
        }
        drop(state);
        let history = history::encode_outcome(&outcome);
        let history = history.map(|(k, v)| (k, Some(v))).collect();
        self.pending.extend(outcome.effects);
        crate::metrics::observe_apply(began.elapsed());
        Applied {
            reply: command::encode_reply(&outcome.result),
            history,
        }
    }

    fn changes(&mut self) -> Writes {
        let shared = self.shared.clone();
        let state = shared.read();
        let changed = std::mem::take(&mut self.changed).into_iter();
        let writes = changed.map(|(key, hashed)| {
            let own = entity::key(&key);
            let value = state.entity(&key).map(|e| entity::encode(&e));
            if !hashed {
                self.put_hash(&own, value.as_deref());
            }
            (own, value)
        });
        writes.collect()
    }

    fn restore(&mut self, entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<(), String> {
        let mut entities = Vec::with_capacity(entries.len());
        self.hashes.clear();
        self.hash = 0;
        self.changed.clear();
        let lacks = usize::from(mutants::is(Mutant::RestartLacks));
        let count = entries.len().saturating_sub(lacks);
        for (key, value) in &entries[..count] {
            let entity = entity::decode(value)
                .map_err(|e| format!("state entry {}: {e}", String::from_utf8_lossy(key)))?;
            if let Entity::Meta(meta) = &entity {
                check_feature_level(self.supported_feature_level, meta.feature_level)?;
            }
            entities.push(entity);
            self.put_hash(key, Some(value));
        }
        let state = State::restore(entities);
        // By the leaders' stamps, which a correction of the time does not set back.
        let last = state.meta().stamp_of(state.meta().now);
        self.minute = last.div_euclid(MINUTE_MS);
        self.sum = None;
        *self.shared.write() = state;
        self.pending.clear();
        self.delivery.everything_changed();
        self.publish_progress();
        Ok(())
    }

    fn index(&self) -> Option<u64> {
        Some(self.shared.read().meta().index)
    }

    fn hash(&mut self) -> u64 {
        let shared = self.shared.clone();
        let state = shared.read();
        self.hash_now(&state)
    }

    fn committed(&mut self) {
        self.publish_progress();
        self.delivery.deliver(&std::mem::take(&mut self.pending));
    }
}
