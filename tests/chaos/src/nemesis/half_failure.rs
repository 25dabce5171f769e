//! Runs the rounds in which a node half works.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use meridian_workload::availability::FaultPeriod;
use rand::RngExt as _;
use tokio::time::{Instant, sleep};

use super::{CONVERGENCE_TIMEOUT, ChaosNemesis};
use crate::availability::{self, FAULT_TIME, NodeProbe};
use crate::fault::{ChaosFault, HalfFailure};

/// The delay of an fsync that hangs. It outlasts every round.
const HUNG_DELAY: Duration = Duration::from_secs(3_600);

impl ChaosNemesis {
    /// Lets the node at index `one` half fail, compares all writes with all signals, and heals it.
    pub(super) async fn fail_half(
        &mut self,
        fault: ChaosFault,
        failure: HalfFailure,
        one: usize,
    ) -> anyhow::Result<()> {
        self.wait_ready().await?;
        let id = self.nodes[one].id;
        let mut sound_nodes: BTreeSet<u64> = self.nodes.iter().map(|node| node.id).collect();
        sound_nodes.remove(&id);
        let probes: Vec<NodeProbe> = self
            .nodes
            .iter()
            .map(|node| NodeProbe::new(&self.context.sandbox, node.id, node.region))
            .collect();

        let faults = format!("node {id} {}", self.inject_half_failure(failure, one)?);
        self.log_event(&faults);
        let began = Instant::now();
        let period = FaultPeriod {
            faults,
            began,
            ended: began + FAULT_TIME,
            sound_nodes,
            // Leadership may follow the sun in any round.
            lasting_term: None,
        };
        let pause = availability::check_period(&probes, period).await?;
        self.log_event(format!("writes paused for at most {pause:?}"));
        let longest = self.longest_pauses.entry(fault).or_default();
        *longest = pause.max(*longest);

        if failure == HalfFailure::FsyncHung {
            self.check_fault_reported(id).await?;
        }
        self.heal_all().await?;
        self.wait_ready().await
    }

    /// Injects a half failure, and returns its description.
    fn inject_half_failure(&mut self, failure: HalfFailure, one: usize) -> anyhow::Result<String> {
        match failure {
            HalfFailure::LargePacketsLost => {
                let id = self.nodes[one].id;
                let links: Vec<_> = self.nodes.iter().map(|peer| (id, peer.id)).collect();
                self.context.sandbox.set_narrow_links(&links);
                Ok("loses large packets".to_owned())
            }
            HalfFailure::OneWayLoss => {
                let is_mute = self.random.random_bool(0.5);
                self.install_partitions(&self.isolation_of(&[one], (is_mute, !is_mute)))?;
                let direction = if is_mute { "outbound" } else { "inbound" };
                Ok(format!("loses {direction} packets"))
            }
            HalfFailure::FsyncHung => {
                self.nodes[one].set_fsync_delay(HUNG_DELAY)?;
                Ok("hangs in fsync".to_owned())
            }
            HalfFailure::DiskSlow => {
                let delay = Duration::from_millis(self.random.random_range(100..500));
                self.nodes[one].set_fsync_delay(delay)?;
                Ok(format!("takes {delay:?} for each fsync"))
            }
        }
    }

    /// Checks that a status lists the node among the faulty replicas.
    async fn check_fault_reported(&self, node: u64) -> anyhow::Result<()> {
        let statuses = self.statuses().await.into_iter().flatten();
        let faults: Vec<_> = statuses.flat_map(|status| status.replica_faults).collect();

        let id = node.to_string();
        ensure!(
            faults.iter().any(|fault| fault.id == id),
            "28: no status reports that node {node} syncs nothing: {faults:?}"
        );
        Ok(())
    }

    /// Waits until every node is ready.
    async fn wait_ready(&self) -> anyhow::Result<()> {
        let began = Instant::now();
        loop {
            let statuses = self.statuses().await.into_iter();
            let reasons: Vec<Option<String>> = statuses
                .map(|status| status.map(|status| status.not_ready))
                .collect();
            if reasons.iter().all(|reason| reason.as_deref() == Some("")) {
                return Ok(());
            }

            ensure!(
                began.elapsed() < CONVERGENCE_TIMEOUT,
                "some nodes are not ready {CONVERGENCE_TIMEOUT:?} after the last fault: {reasons:?}"
            );
            sleep(Duration::from_millis(200)).await;
        }
    }
}
