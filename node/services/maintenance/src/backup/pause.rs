//! Pauses the deliveries and the shorter retentions in a backup's state during a restore.
//!
//! The original cluster may have made the deliveries already, or may still run. A shorter retention
//! may be the very reason for the restore, and its wait may be over by now.

use meridian_core::state::Entity;
use meridian_engine::convert::entity;
use meridian_proto::log::v1 as log;
use meridian_raft::backup::{RestoreError, StateRecord};
use meridian_storage::snapshot::SnapshotFile;
use meridian_time::UtcTime;

/// Returns the state with deliveries paused, and with the waits of retentions counted from `now`.
/// A cluster without destinations and deliveries is not paused.
#[deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]
pub(super) fn pause_work(mut records: Vec<StateRecord>, now: UtcTime) -> Vec<StateRecord> {
    let mut delivers = false;
    let mut meta_record = None;
    for (_, value) in &mut records {
        // The verification has decoded every record.
        let Ok(entity) = entity::decode(value) else {
            continue;
        };
        match entity {
            Entity::Delivery(..) | Entity::HookCursor(..) => delivers = true,
            Entity::Meta(meta) => {
                delivers |= !meta.outbox.email_nodes.is_empty();
                meta_record = Some((value, meta));
            }
            Entity::Workspace(_)
            | Entity::Region(_)
            | Entity::Schedule(_)
            | Entity::Queue(_)
            | Entity::RemovedQueue(_)
            | Entity::Roster(_)
            | Entity::Agent(_)
            | Entity::Chat(_)
            | Entity::Visitor(..)
            | Entity::Request(..)
            | Entity::Rejection(..)
            | Entity::Language(_)
            | Entity::Stats(..)
            | Entity::EmergencyClose(..)
            | Entity::Block(..)
            | Entity::TeamSession(_)
            | Entity::ApiKey(_)
            | Entity::RevokedCertificates(_)
            | Entity::TokenSecret(_)
            | Entity::RestoredKey(_)
            | Entity::RevokedSessions(..)
            | Entity::Account(..)
            | Entity::IgnoredEmail(..) => {}
        }
    }

    if let Some((value, mut meta)) = meta_record
        && (delivers || !meta.archive.shortenings.is_empty())
    {
        meta.outbox.paused |= delivers;
        meta.archive.restart_waits(now.max(meta.now));
        *value = entity::encode(&Entity::Meta(meta));
    }
    records
}

pub(super) fn read_state(backup: &SnapshotFile) -> Result<Vec<StateRecord>, RestoreError> {
    let mut records = Vec::new();
    backup.read_records(|frame| {
        if frame.family() == log::Family::State {
            records.extend(frame.records.into_iter().map(|r| (r.key, r.value)));
        }
        Ok(())
    })?;
    Ok(records)
}
