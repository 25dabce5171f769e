//! The caller's machine under Raft: applied in batches, kept in the database, snapshotted.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::{FutureExt, Stream, StreamExt};
use meridian_proto::log::v1 as pb;
use meridian_routing::mutants::{self, Mutant};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::backup::{self, ReplayedState, BackupView};
use super::convert::{self, Malformed};
use super::log_store::LogStore;
use super::machine::{Machine, Writes};
use super::replay::ReplayLog;
use super::applied_index::Reached;
use super::log_cache::bytes_of;
use super::snapshots::{self, SnapshotBuilder, SnapshotDir};
use super::types::{Config, Entry, LogId, Node, NodeId, Reply, SnapshotMeta, StoredMembership};
use crate::blocking::{spawn_blocking, block_in_place};
use crate::storage::keys::{self, Meta};
use crate::storage::snapshot::{SnapshotFile, Temporary};
use crate::storage::{Batch, Db, StorageError, record};

/// The state on disk is behind by at most so many commands and about so many bytes of them and of history. What changes
/// again within them is written once, and at a restart they are carried out again from the log.
const BEHIND_MAX: usize = 512;
const BEHIND_BYTES_MAX: usize = 1 << 20;

/// A snapshot and what it covers.
pub type StoredSnapshot = openraft::type_config::alias::SnapshotOf<Config, SnapshotFile>;

/// Entries are applied in runs of at most about this many bytes; between two runs the thread may
/// turn to other work.
const RUN_BYTES_MAX: usize = 256 << 10;

/// The machine and what goes with it. Held for as long as entries are applied or a state is
/// restored: only those who do that may wait for it.
struct Live {
    machine: Box<dyn Machine>,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    /// Whose keys the state has on disk: another with every snapshot that came in.
    generation: u64,
    behind: Behind,
}

/// By how much the state on disk is behind.
#[derive(Default)]
struct Behind {
    entries: usize,
    bytes: usize,
    members: bool,
}

impl Behind {
    /// Members are written at once: a directory whose node does not run is asked for them.
    fn is_far(&self) -> bool {
        self.members || self.entries >= BEHIND_MAX || self.bytes >= BEHIND_BYTES_MAX
    }
}

/// What every handle of one group's state shares.
struct Shared {
    db: Arc<Db>,
    group: u32,
    dir: SnapshotDir,
    live: Mutex<Live>,
    /// What `live` says, apart from it, so that readers never wait for the machine.
    last_applied: Mutex<Option<LogId>>,
    /// History that is not on disk yet.
    history: Mutex<BTreeMap<Vec<u8>, Option<Vec<u8>>>>,
    /// Why the state can no longer be written, once it cannot: nothing may build on it then.
    failure: OnceLock<String>,
    current: Mutex<Option<SnapshotFile>>,
    /// Why the last snapshot that failed was not written.
    snapshot_failure: watch::Sender<String>,
    applied: Reached,
    past: OnceLock<ReplayLog>,
}

/// The state of one group, as openraft drives it.
pub struct StateMachine {
    shared: Arc<Shared>,
}

/// A view into the state for reading; holds neither Raft nor the database open for writing.
#[derive(Clone)]
pub struct StateReader(Arc<Shared>);

impl StateReader {
    /// The index last applied and the state's hash at that index. Waits for what is being applied.
    pub fn hash(&self) -> (u64, u64) {
        let mut live = self.0.live.lock();
        let index = live.last_applied.map_or(0, |id| id.index);
        (index, live.machine.hash())
    }

    /// Changes whenever a snapshot cannot be written, to the reason.
    pub fn snapshot_failure(&self) -> watch::Receiver<String> {
        self.0.snapshot_failure.subscribe()
    }

    /// How far the log is applied here.
    pub fn last_applied(&self) -> Option<LogId> {
        *self.0.last_applied.lock()
    }

    /// How far the log is certainly committed and on this node's disk: what was applied when asked, after a sync that
    /// covers the log up to there. `None` if nothing is, or the disk fails.
    pub async fn durable(&self) -> Option<LogId> {
        let last_applied = self.last_applied()?;
        self.0.db.synced().await.ok()?;
        Some(last_applied)
    }

    /// Follows the index last applied; 0 before the first.
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.0.applied.follow()
    }

    /// Returns once that is applied.
    pub async fn wait_applied(&self, index: u64) {
        self.0.applied.wait(index).await;
    }

    /// Since the newest snapshot was written; `None` while there is none.
    pub fn snapshot_age(&self) -> Option<Duration> {
        let path = self.0.current.lock().as_ref()?.path().to_owned();
        let written = std::fs::metadata(path).and_then(|file| file.modified());
        // A clock that was set back makes it new.
        Some(written.ok()?.elapsed().unwrap_or_default())
    }

    /// The database that the state is in.
    pub fn db(&self) -> &Db {
        &self.0.db
    }

    /// Why the state can no longer be written, if so. openraft is told as well and stops.
    pub fn failure(&self) -> Option<&str> {
        self.0.failure.get().map(String::as_str)
    }

    /// One entry of the history family. Blocks for a read of the disk where it is there already.
    ///
    /// # Errors
    /// [`StorageError`] if it does not read back as written.
    pub fn history(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        // In this order: it is taken out of here only when it is on disk.
        if let Some(value) = self.0.history.lock().get(key) {
            return Ok(value.clone());
        }
        let Shared { db, group, .. } = &*self.0;
        // One view: an install between two reads would make the old generation vanish under us.
        let view = db.view();
        let generation = snapshots::applied(db, &*view, *group)?.generation;
        let place = keys::data(*group, generation, key);
        db.get_in(&*view, keys::HISTORY, &place, key)
    }

    /// What this node keeps of the past; `None` = it was never asked to.
    pub fn past(&self) -> Option<&ReplayLog> {
        self.0.past.get()
    }

    /// Writes a backup of this moment, or of a former one. Blocks for as long as that takes. `None` = a snapshot that
    /// came in is being read: what is on disk is not yet what is told of it.
    ///
    /// # Errors
    /// [`StorageError`]; nothing is left of it then.
    pub fn backup(
        &self,
        former: Option<&ReplayedState>,
        backup: pb::Backup,
    ) -> Result<Option<SnapshotFile>, StorageError> {
        let Shared { db, group, .. } = &*self.0;
        let (view, last_applied, hash) = {
            let mut live = self.0.live.lock();
            self.0.write(&mut live)?;
            (db.view(), live.last_applied, live.machine.hash())
        };
        let applied = snapshots::applied(db, &*view, *group)?;
        if convert::log_id_opt_in(applied.last_applied.as_ref()) != last_applied {
            return Ok(None);
        }
        let membership = applied.membership;
        let source = BackupView {
            db,
            view: &*view,
            group: *group,
            last_applied,
            membership,
            hash,
        };
        backup::write_backup(&source, former, backup, self.0.dir.incoming()).map(Some)
    }

    /// The members, as far as the state says.
    pub fn members(&self) -> BTreeMap<NodeId, Node> {
        let live = self.0.live.lock();
        let nodes = live.membership.membership().nodes();
        nodes.map(|(id, node)| (*id, node.clone())).collect()
    }

    /// A name of its own for a snapshot on its way in.
    pub fn incoming_snapshot(&self) -> Temporary {
        self.0.dir.incoming()
    }
}

impl StateMachine {
    /// Reads the state of `group` and hands it to `machine`. Blocks for as long as that takes.
    ///
    /// # Errors
    /// [`StorageError`] if anything does not read back as written, or the machine refuses it.
    pub fn open(
        db: Arc<Db>,
        group: u32,
        snapshot_dir: PathBuf,
        machine: Box<dyn Machine>,
    ) -> Result<Self, StorageError> {
        let applied: pb::Applied = db.meta(group, Meta::Applied)?.unwrap_or_default();
        let corrupt = |what: String| StorageError::Corrupt {
            place: db.place(&Meta::Applied.key(group), Meta::Applied.name()),
            what,
        };
        let membership = convert::stored_membership_in(applied.membership)
            .map_err(|Malformed(what)| corrupt(what))?;
        let last_applied = convert::log_id_opt_in(applied.last_applied.as_ref());
        let dir = SnapshotDir::new(snapshot_dir, group, db.files().clone());
        let current = dir.find()?;
        let checked = LogStore::new(db.clone(), group).check(last_applied)?;
        let end = checked.last;
        // Only right after an install is the state ahead of the log: until openraft has deleted
        // what the snapshot replaces.
        let installed = current.as_ref().map(|file| file.header().last_applied);
        if last_applied.map(|id| id.index) > end.map(|id| id.index)
            && installed != Some(applied.last_applied)
        {
            return Err(corrupt(format!(
                "the state stands at {}, but the log ends at {}",
                last_applied.map_or(0, |id| id.index),
                end.map_or(0, |id| id.index),
            )));
        }
        let shared = Arc::new(Shared {
            live: Mutex::new(Live {
                machine,
                last_applied: None,
                membership: StoredMembership::default(),
                generation: applied.generation,
                behind: Behind::default(),
            }),
            last_applied: Mutex::default(),
            history: Mutex::default(),
            failure: OnceLock::new(),
            current: Mutex::new(current),
            snapshot_failure: watch::Sender::default(),
            applied: Reached::default(),
            past: OnceLock::new(),
            dir,
            db,
            group,
        });
        let generation = applied.generation;
        // What an install left behind when the node crashed before or after the switch.
        snapshots::delete_other_generations(&shared.db, group, generation)?;
        shared.restore(generation, last_applied, membership)?;
        shared.check_state(checked.command)?;
        Ok(Self { shared })
    }

    /// Keeps at most so many bytes of the past, with what Raft has done with in `log`; 0 = nothing.
    pub fn keep_past(&self, log: &LogStore, bytes_max: u64) {
        let shared = &self.shared;
        let past = ReplayLog::open(log.clone(), shared.group, shared.dir.path(), bytes_max);
        let current = shared.current.lock().clone();
        if let Some(current) = current {
            past.retain_snapshot(&current, &shared.dir);
        }
        drop(shared.past.set(past));
    }

    /// A view for readers outside Raft.
    pub fn reader(&self) -> StateReader {
        StateReader(self.shared.clone())
    }

    /// Brings the state on disk up to what is applied.
    #[cfg(test)]
    pub(super) fn write_out(&self) -> Result<(), StorageError> {
        self.shared.write(&mut self.shared.live.lock())
    }

    /// Starts to write a snapshot of this moment.
    async fn build(&self, needed: bool) -> SnapshotBuilder {
        let shared = self.shared.clone();
        let dir = shared.dir.path().to_owned();
        let (taken, view_taken) = oneshot::channel();
        // The view must be of this moment and the file is written while entries go on being
        // applied: the thread takes the view at once, reports, and writes from it at leisure.
        let file = spawn_blocking(move || {
            let written = shared.write_snapshot(taken);
            written.inspect_err(|error| {
                shared.snapshot_failure.send_replace(error.to_string());
            })
        });
        // An error here means that the thread failed, which the builder will report.
        let _ = view_taken.await;
        SnapshotBuilder::new(file, needed, dir)
    }

    /// Applies entries that came together, then tells what came of them.
    fn run(&self, entries: Vec<EntryResponder<Config>>) -> Result<(), StorageError> {
        let shared = &self.shared;
        let mut live = shared.live.lock();
        let mut answers = Vec::new();
        for (entry, responder) in entries {
            let reply = shared.apply(&mut live, entry);
            if let Some(responder) = responder {
                answers.push((responder, reply));
            }
            if live.behind.is_far() {
                shared.write(&mut live)?;
            }
        }
        live.machine.committed();
        shared.publish_position(&live);
        drop(live);
        for (responder, reply) in answers {
            responder.send(Reply(reply));
        }
        Ok(())
    }
}

impl Shared {
    fn apply(&self, live: &mut Live, entry: Entry) -> Vec<u8> {
        live.behind.entries += 1;
        live.behind.bytes += bytes_of(&entry);
        live.last_applied = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => Vec::new(),
            EntryPayload::Normal(proposal) => {
                let applied = live.machine.apply(entry.log_id.index, &proposal.0);
                if !applied.history.is_empty() {
                    let bytes = applied.history.iter().map(|(key, value)| {
                        let value = value.as_ref().map_or(0, Vec::len);
                        key.len() + value
                    });
                    live.behind.bytes += bytes.sum::<usize>();
                    self.history.lock().extend(applied.history);
                }
                applied.reply
            }
            EntryPayload::Membership(membership) => {
                live.behind.members = true;
                live.membership = StoredMembership::new(Some(entry.log_id), membership);
                Vec::new()
            }
        }
    }

    /// Brings the state on disk up to what is applied: one batch, on disk with the next sync. A failure is final.
    fn write(&self, live: &mut Live) -> Result<(), StorageError> {
        let Some(last) = live.last_applied.filter(|_| live.behind.entries > 0) else {
            return Ok(());
        };
        let history: Writes = {
            let history = self.history.lock();
            let all = history.iter();
            all.map(|(key, value)| (key.clone(), value.clone()))
                .collect()
        };
        let mut batch = Batch::default();
        let families = [
            (keys::STATE, live.machine.changes()),
            (keys::HISTORY, history),
        ];
        for (family, writes) in families {
            for (own, value) in writes {
                let key = keys::data(self.group, live.generation, &own);
                match value {
                    // Sealed under the machine's key: the generation may change.
                    Some(value) => batch.put(family, key, record::seal(&own, &value)),
                    None => batch.delete(family, key),
                }
            }
        }
        let applied = pb::Applied {
            last_applied: Some(convert::log_id_out(&last)),
            membership: Some(convert::stored_membership_out(&live.membership)),
            generation: live.generation,
        };
        if live.behind.members || !mutants::is(Mutant::AppliedTwice) {
            self.db
                .put_meta(&mut batch, self.group, Meta::Applied, &applied);
        }
        let written = self.db.write(batch);
        written.inspect_err(|error| self.fail(&error.to_string()))?;
        self.db.push();
        self.history.lock().clear();
        live.behind = Behind::default();
        Ok(())
    }

    /// Writes a snapshot of this moment. Reports as soon as what comes later cannot change it.
    fn write_snapshot(&self, taken: oneshot::Sender<()>) -> Result<StoredSnapshot, StorageError> {
        let view = {
            let mut live = self.live.lock();
            self.write(&mut live)?;
            self.db.view()
        };
        let _ = taken.send(());
        let file = snapshots::write(&self.db, &*view, &self.dir)?;
        self.publish(&file);
        self.snapshot(file)
    }

    /// Gives the machine the state of `generation`, which is that at `last_applied`.
    fn restore(
        &self,
        generation: u64,
        last_applied: Option<LogId>,
        membership: StoredMembership,
    ) -> Result<(), StorageError> {
        let from = keys::generation(self.group, generation);
        let to = keys::generation(self.group, generation + 1);
        let mut entries = Vec::new();
        for item in self.db.range(keys::STATE, &from, &to) {
            let (key, value) = item?;
            let own = keys::data_key(&key).to_vec();
            let value = record::open(&own, &value, || self.db.place(&key, "the state"))?.to_vec();
            entries.push((own, value));
        }
        let mut live = self.live.lock();
        live.machine
            .restore(entries)
            .map_err(|what| StorageError::Corrupt {
                place: format!("the state in {}", self.db.dir().display()),
                what,
            })?;
        live.machine.committed();
        live.last_applied = last_applied;
        live.membership = membership;
        live.generation = generation;
        live.behind = Behind::default();
        self.publish_position(&live);
        Ok(())
    }

    /// A restored state has seen exactly the commands up to the index it is said to stand at.
    /// `command` is the last of them that is still in the log.
    fn check_state(&self, command: Option<u64>) -> Result<(), StorageError> {
        let live = self.live.lock();
        let Some(seen) = live.machine.index() else {
            return Ok(());
        };
        let applied = live.last_applied.map_or(0, |id| id.index);
        // Else this would refuse it, and nobody see whether the tests notice what comes of it.
        if mutants::is(Mutant::AppliedTwice) {
            return Ok(());
        }
        if seen <= applied && command.is_none_or(|command| command <= seen) {
            return Ok(());
        }
        Err(StorageError::Corrupt {
            place: format!("the state in {}", self.db.dir().display()),
            what: format!("it is said to stand at {applied}, but its last command is {seen}"),
        })
    }

    /// From here on nothing is applied any more.
    fn fail(&self, what: &str) {
        tracing::error!(what, "the state cannot be written; this node stops");
        // The first failure is the one to tell of.
        let _ = self.failure.set(what.to_owned());
    }

    fn publish_position(&self, live: &Live) {
        *self.last_applied.lock() = live.last_applied;
        let index = live.last_applied.map_or(0, |id| id.index);
        self.applied.reach(index);
    }

    fn snapshot(&self, file: SnapshotFile) -> Result<StoredSnapshot, StorageError> {
        Ok(Snapshot {
            meta: meta_of(&file)?,
            snapshot: file,
        })
    }

    /// Makes `file` the snapshot others are given, unless a newer one is in place already.
    fn publish(&self, file: &SnapshotFile) {
        if let Some(past) = self.past.get() {
            past.retain_snapshot(file, &self.dir);
        }
        let mut current = self.current.lock();
        let index = |file: &SnapshotFile| file.header().last_applied.map_or(0, |id| id.index);
        if current.as_ref().is_some_and(|c| index(c) > index(file)) {
            return;
        }
        *current = Some(file.clone());
        if let Err(error) = self.dir.delete_older(index(file)) {
            tracing::warn!(%error, "an old snapshot stays until the next one");
        }
    }
}

fn meta_of(file: &SnapshotFile) -> Result<SnapshotMeta, StorageError> {
    convert::snapshot_in(file.header().clone()).map_err(|Malformed(what)| {
        StorageError::CorruptSnapshot {
            path: file.path().to_owned(),
            what,
        }
    })
}

/// Runs what may block for long away from the threads that run everything else.
pub(super) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> io::Result<T> {
    Ok(spawn_blocking(work).await.map_err(io::Error::other)??)
}

impl RaftStateMachine<Config> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let live = self.shared.live.lock();
        Ok((live.last_applied, live.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Config>>> + Unpin + OptionalSend,
    {
        if let Some(what) = self.shared.failure.get() {
            return Err(StorageError::WriteFailed { what: what.clone() }.into());
        }
        let mut entries = entries.fuse();
        while let Some(first) = entries.next().await {
            let first = first?;
            let mut bytes = bytes_of(&first.0);
            let mut run = vec![first];
            // What is there already; nobody waits for what is not.
            while bytes < RUN_BYTES_MAX
                && let Some(Some(next)) = entries.next().now_or_never()
            {
                let next = next?;
                bytes += bytes_of(&next.0);
                run.push(next);
            }
            block_in_place(|| self.run(run))?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.build(true).await
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        Some(self.build(force).await)
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        file: SnapshotFile,
    ) -> io::Result<()> {
        let shared = self.shared.clone();
        let meta = meta.clone();
        off_thread(move || {
            if meta_of(&file)? != meta {
                return Err(StorageError::CorruptSnapshot {
                    path: file.path().to_owned(),
                    what: "it covers something else than the leader said".to_owned(),
                });
            }
            let next = {
                // Nothing must be left to write over what comes in.
                let mut live = shared.live.lock();
                shared.write(&mut live)?;
                live.generation + 1
            };
            if mutants::is(Mutant::InstalledInPieces) {
                snapshots::switch(&shared.db, &file, shared.group, next)?;
            }
            // Reads the file to its end: only a sound one gets its name.
            snapshots::load(&shared.db, &file, shared.group, next)?;
            let file = shared.dir.adopt(&file)?;
            snapshots::switch(&shared.db, &file, shared.group, next)?;
            shared.restore(next, meta.last_log_id, meta.last_membership)?;
            snapshots::delete_other_generations(&shared.db, shared.group, next)?;
            shared.publish(&file);
            Ok(())
        })
        .await
        .inspect_err(|error| self.shared.fail(&error.to_string()))
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<StoredSnapshot>> {
        let current = self.shared.current.lock().clone();
        Ok(current.map(|file| self.shared.snapshot(file)).transpose()?)
    }
}
