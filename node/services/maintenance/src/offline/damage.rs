//! Tells the operator what a damaged data directory has lost, and which backup could replace it.

use std::path::Path;

use jiff::Timestamp;
use meridian_blob_store::{BackupKind, BackupStore, StoredBackup};
use meridian_raft::backup::RestoreError;

use super::OfflineError;
use crate::backup::{SalvageError, SalvagedBackup};

/// Returns the summary's lines about a directory's damage, if it has any. `backups` comes from
/// [`describe_newest_backup`].
pub(super) fn describe_damage(salvaged: &SalvagedBackup, backups: &str) -> Option<String> {
    let damage = salvaged.damage.as_ref()?;
    let cause = &damage.cause;
    if damage.is_complete {
        return Some(format!("\nDamage: {cause}.\nIt has cost no write."));
    }

    let metadata = salvaged.file.header().backup.as_ref();
    let time = format_time(metadata.map_or(0, |backup| backup.at_ms));
    Some(format!(
        "\nDamage: {cause}.\nWARNING: the readable data ends at {time}, and any later write is \
         lost. If a backup is newer, restore that instead. {backups}"
    ))
}

/// Points to the backups if damage has caused `error`.
pub(super) fn point_to_backup(error: OfflineError, backups: &str) -> OfflineError {
    match error {
        OfflineError::Restore(RestoreError::Storage(damage))
        | OfflineError::Salvage(SalvageError::Data(RestoreError::Storage(damage)))
            if damage.is_damage() =>
        {
            let backups = backups.to_owned();
            OfflineError::Unreadable { damage, backups }
        }
        other => other,
    }
}

/// Names the newest complete backup in the node's store, or else the way to find it.
pub(super) async fn describe_newest_backup() -> String {
    let Some(location) = std::env::var_os("MERIDIAN_BACKUP_TO").filter(|to| !to.is_empty()) else {
        return "`meridian backup list STORE` shows the backups in the node's --backup-to."
            .to_owned();
    };

    let named = async {
        let store = BackupStore::new(Path::new(&location))?;
        let is_complete = |backup: &StoredBackup| backup.kind != BackupKind::Partial;
        anyhow::Ok(match store.list().await?.into_iter().rfind(is_complete) {
            Some(newest) => format!(
                "The newest backup is {}, of {}.",
                store.full_name(&newest.file.key),
                format_time(newest.taken_ms())
            ),
            None => format!("{} holds no complete backup.", location.display()),
        })
    };
    let named = named.await;
    named.unwrap_or_else(|error| format!("The backups cannot be listed: {error}."))
}

fn format_time(at_ms: i64) -> String {
    let time = Timestamp::from_millisecond(at_ms).unwrap_or_default();
    format!("{time:.3}")
}
