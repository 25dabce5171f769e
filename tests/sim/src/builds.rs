//! Two builds whose rules rank agents differently, and the check that they share no log entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_engine::select_rules;
use meridian_environment::env::{ApplyEvent, ApplyObserver};
use meridian_raft::RulesId;
use meridian_workload::history_checker::HistoryChecker;
use parking_lot::Mutex;

/// One of the two builds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SimBuild {
    /// The real rules.
    #[default]
    Present,
    /// Rules that prefer the last of the equally fit agent groups.
    Next,
}

/// Records which build the cluster should run, and which build applied each command.
#[derive(Default)]
pub struct BuildLedger {
    wanted: Mutex<SimBuild>,
    applied: Mutex<BTreeMap<u64, SimBuild>>,
    /// The first index that both builds applied.
    shared_index: Mutex<Option<u64>>,
}

/// Passes a node's commands to the ledger and the checker.
struct BuildObserver {
    build: SimBuild,
    ledger: Arc<BuildLedger>,
    checker: Arc<HistoryChecker>,
}

impl SimBuild {
    /// Returns the other build.
    pub fn other(self) -> Self {
        match self {
            Self::Present => Self::Next,
            Self::Next => Self::Present,
        }
    }

    /// Returns the build's rules.
    pub fn rules(self) -> RulesId {
        select_rules(self == Self::Next)
    }

    /// Returns true if an error of this build names the other build's rules, as an operator reads.
    pub fn is_refusal(self, error: &str) -> bool {
        error.contains(&format!("rules {}", self.other().rules()))
    }
}

impl BuildLedger {
    /// Returns the build that the operator wants on all nodes.
    pub fn wanted(&self) -> SimBuild {
        *self.wanted.lock()
    }

    /// Makes the operator want the other build, and returns it.
    pub fn switch_wanted(&self) -> SimBuild {
        let mut wanted = self.wanted.lock();
        *wanted = wanted.other();
        *wanted
    }

    /// Returns the observer for a node that runs `build`.
    pub fn observe_build(
        self: &Arc<Self>,
        build: SimBuild,
        checker: Arc<HistoryChecker>,
    ) -> Arc<dyn ApplyObserver> {
        Arc::new(BuildObserver {
            build,
            ledger: self.clone(),
            checker,
        })
    }

    /// Returns how often the applying build changed along the log.
    ///
    /// # Errors
    /// Both builds applied one entry.
    pub fn count_switches(&self) -> anyhow::Result<usize> {
        if let Some(index) = *self.shared_index.lock() {
            anyhow::bail!("20: log entry {index} was applied under two sets of rules");
        }

        let builds: Vec<SimBuild> = self.applied.lock().values().copied().collect();
        Ok(builds.windows(2).filter(|pair| pair[0] != pair[1]).count())
    }
}

impl ApplyObserver for BuildObserver {
    fn on_apply(&self, event: ApplyEvent<'_>) -> Result<(), String> {
        let index = event.command.index;
        let first = *self
            .ledger
            .applied
            .lock()
            .entry(index)
            .or_insert(self.build);
        if first != self.build {
            self.ledger.shared_index.lock().get_or_insert(index);
        }
        self.checker.on_apply(event)
    }
}
