//! Looks for damage before a start writes anything, and chooses the cure that fits the cluster.

use std::sync::Arc;

use meridian_proto::log::v1 as pb;
use meridian_storage::keys::{self, MetaKey};
use meridian_storage::{Db, StorageError};

use super::GroupConfig;
use crate::convert;
use crate::error::{DamageCure, StartError};
use crate::log_store::LogStore;
use crate::snapshots::{self, SnapshotDir};

/// Reads all that a start needs from a database that is open for reading only. Blocks.
pub(super) fn check_database(config: &GroupConfig, db: Db) -> Result<(), StorageError> {
    let db = Arc::new(db);
    let group = config.group;
    // The directory has an owner, so this only compares.
    db.claim(&config.identity())?;
    db.range(keys::META, &[], &keys::log_end(u32::MAX))
        .try_for_each(|record| record.map(drop))?;

    let applied: pb::Applied = db.get_meta(group, MetaKey::Applied)?.unwrap_or_default();
    let last_applied = convert::decode_log_id_opt(applied.last_applied.as_ref());
    LogStore::new(db.clone(), group).check_integrity(last_applied)?;
    let state = Some(pb::Family::State);
    snapshots::visit_family(&db, &*db.view(), group, state, &mut |_, _, _| Ok(()))?;

    let snapshots = config.data_dir.join("snapshots");
    if snapshots.is_dir() {
        SnapshotDir::new(snapshots, group, db.files().clone()).read_newest()?;
    }
    Ok(())
}

/// Adds the cure to an error that reports damage. Blocks.
pub(super) fn add_cure(config: &GroupConfig, error: StartError) -> StartError {
    let damage = match error {
        StartError::Storage(damage) if damage.is_damage() => damage,
        other => return other,
    };

    let id = config.node_id;
    let cure = match has_other_voters(config) {
        Some(true) => DamageCure::Replace(id),
        Some(false) => DamageCure::Recover,
        None => DamageCure::Unknown(id),
    };
    StartError::Damaged { damage, cure }
}

/// Returns true if the readable data names another voter, and `None` if it names no voter at all.
fn has_other_voters(config: &GroupConfig) -> Option<bool> {
    let remains = Db::open_remains(&*config.storage, &config.data_dir).ok()??;
    let applied: pb::Applied = remains.db.get_meta(config.group, MetaKey::Applied).ok()??;
    let stored = convert::decode_stored_membership(applied.membership).ok()?;

    let voters = stored.membership().voter_ids();
    voters.map(|id| id != config.node_id).max()
}
