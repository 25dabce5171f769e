//! Recovers a cluster from one simulated node.

use std::collections::BTreeSet;

use meridian_core::ids::Actor;
use meridian_maintenance::backup::{
    PoisonArgs, ReplayInputs, RestoreAudit, RestoreInputs, VerifiedBackup, salvage,
};
use meridian_raft::RaftNode;
use meridian_raft::backup::SeedNode;
use meridian_runtime::clock::Clock as _;
use meridian_storage::{MemoryStorage, archive};
use meridian_workload::fixture::region_name;

use super::{SimNode, peer_address};

impl SimNode {
    /// Makes a stopped node the first node of a new cluster, as `meridian cluster recover` does.
    ///
    /// # Errors
    /// The node's data cannot be recovered.
    pub fn recover_cluster(&mut self) -> anyhow::Result<()> {
        let name = format!("recovered-{}-{}", self.id, self.incarnation);
        let copy = self.environment.dir.join(format!("{name}-copy"));
        let salvaged = salvage(&self.disk, &self.dir, copy, &PoisonArgs::default())?;
        let backup = VerifiedBackup::open(salvaged.file.path())?;

        let dir = self.environment.dir.join(&name);
        let seed = SeedNode {
            cluster_id: self.environment.settings.cluster.clone(),
            node_id: self.id,
            node: RaftNode {
                address: peer_address(self.id).to_string(),
                region: region_name(self.region),
                cluster_uuid: name,
            },
        };
        let audit = RestoreAudit {
            actor: Actor::new("operator", "sim"),
            from: "survivor".to_owned(),
            loss_accepted: true,
            replaces_source: true,
            at: self.clock.now(),
        };
        let archive_folder = &archive::directory_in(&self.dir);
        let replayed = backup.replay_journal(&ReplayInputs {
            journal: &Default::default(),
            archive_folder,
            actor: &audit.actor,
            until: None,
        })?;
        let inputs = RestoreInputs {
            archive_folder,
            erased: &BTreeSet::new(),
            replayed: &replayed,
        };
        backup.restore(&self.disk, &dir, &seed, &audit, &inputs)?;

        // The command's process ends, which releases the database.
        self.dir = dir;
        self.carry_over_disk(MemoryStorage::kill, None);
        Ok(())
    }
}
