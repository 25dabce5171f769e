//! Reads the nodes' apply traces, across restarts, and feeds them to the history checker.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use meridian_engine::RULES;
use meridian_engine::replica::RoutingStateMachine;
use meridian_engine::subscriptions::Subscriptions;
use meridian_environment::apply_observer::ApplyTraceRecord;
use meridian_raft::StateMachine as _;
use meridian_workload::history_checker::HistoryChecker;
use parking_lot::Mutex;

/// Feeds apply traces to a history checker.
#[derive(Default)]
pub struct TraceReader {
    checker: OnceLock<Arc<HistoryChecker>>,
    state: Mutex<TraceReaderState>,
}

#[derive(Default)]
struct TraceReaderState {
    files: Vec<ApplyTraceFile>,
    replica: Option<ShadowReplica>,
    /// Entries read but not yet applied locally, by log index.
    pending: BTreeMap<u64, Vec<u8>>,
}

/// The apply trace of one incarnation of a node.
struct ApplyTraceFile {
    node: u64,
    path: PathBuf,
    /// `None` until the file exists.
    file: Option<File>,
    /// The bytes of an incomplete record.
    partial: Vec<u8>,
    /// True once the process has exited.
    finished: bool,
}

/// Applies the log like a node, so that the checker sees every state.
struct ShadowReplica {
    machine: RoutingStateMachine,
    index: u64,
}

/// The id of the shadow replica, which no real node has.
const SHADOW_NODE_ID: u64 = 0;

impl TraceReader {
    /// Sets the checker that receives the records.
    pub fn set_checker(&self, checker: Arc<HistoryChecker>) {
        let (machine, ..) = RoutingStateMachine::new(
            SHADOW_NODE_ID,
            RULES,
            Arc::new(Subscriptions::default()),
            Some(checker.clone()),
        );
        self.state.lock().replica = Some(ShadowReplica { machine, index: 0 });
        // This is called only once.
        let _ = self.checker.set(checker);
    }

    /// Adds the trace file of a newly started node.
    pub fn add_file(&self, node: u64, path: PathBuf) {
        self.state.lock().files.push(ApplyTraceFile {
            node,
            path,
            file: None,
            partial: Vec::new(),
            finished: false,
        });
    }

    /// Marks all trace files of a node as finished.
    pub fn mark_finished(&self, node: u64) {
        let mut read = self.state.lock();
        let lives = read.files.iter_mut().filter(|life| life.node == node);
        lives.for_each(|life| life.finished = true);
    }

    /// Feeds the checker all commands applied so far.
    pub fn catch_up(&self) {
        // This blocks, but packets and clients must keep running.
        tokio::task::block_in_place(|| self.read_and_apply());
    }

    fn read_and_apply(&self) {
        let Some(checker) = self.checker.get() else {
            return;
        };
        let mut read = self.state.lock();
        read.read_files(checker);
        let Some(newest) = read.pending.keys().next_back().copied() else {
            return;
        };
        // A node that installed a snapshot has no records before it. Another node wrote those
        // before `newest`, so a second pass finds them.
        read.read_files(checker);
        read.apply_up_to(newest);
    }
}

impl TraceReaderState {
    /// Reads new records from all files.
    fn read_files(&mut self, checker: &HistoryChecker) {
        let done = self.replica.as_ref().map_or(0, |f| f.index);
        for life in &mut self.files {
            for record in life.read_records(checker) {
                let by = format_args!("from the apply trace");
                checker.check_state_hash(life.node, record.index, record.hash, &by);
                if record.index > done {
                    self.pending.entry(record.index).or_insert(record.entry);
                }
            }
        }
        self.files.retain(|life| !life.finished);
    }

    /// Applies the pending entries up to a log index.
    fn apply_up_to(&mut self, newest: u64) {
        let Some(follower) = &mut self.replica else {
            return;
        };
        while let Some(first) = self.pending.first_entry()
            && *first.key() <= newest
        {
            let (index, entry) = first.remove_entry();
            follower.machine.apply(index, &entry);
            follower.machine.publish_effects();
            follower.index = index;
        }
    }
}

impl ApplyTraceFile {
    /// Returns the records written since the last read.
    fn read_records(&mut self, checker: &HistoryChecker) -> Vec<ApplyTraceRecord> {
        if self.file.is_none() {
            match File::open(&self.path) {
                Ok(file) => self.file = Some(file),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => checker.record_violation(format!("{}: {error}", self.path.display())),
            }
        }
        let Some(file) = &mut self.file else {
            return Vec::new();
        };
        if let Err(error) = file.read_to_end(&mut self.partial) {
            checker.record_violation(format!("{}: {error}", self.path.display()));
        }
        let (mut records, mut bytes) = (Vec::new(), self.partial.as_slice());
        loop {
            match ApplyTraceRecord::decode_next(&mut bytes) {
                Ok(Some(record)) => records.push(record),
                Ok(None) => break,
                Err(error) => {
                    checker.record_violation(format!("{}: {error}", self.path.display()));
                    break;
                }
            }
        }
        self.partial = bytes.to_vec();
        records
    }
}
