//! Keeps a store within the room that it may use, by deleting its oldest backups early.

use crate::encryption::parts_folder;
use crate::thinning::select_spared;
use crate::{BackupJob, BackupKind, BackupPart, BackupStore, BackupStoreError, StoredFile};

/// A file takes whole blocks of a disk.
const BLOCK_BYTES: u64 = 4_096;

/// The limits of a store that shares its disk with more important data.
#[derive(Clone, Copy, Debug)]
pub struct StoreRoom {
    /// Maximum size of the whole store.
    pub bytes_max: u64,
    /// The disk's free space.
    pub free_bytes: u64,
    /// The free space that the store must leave.
    pub floor_bytes: u64,
}

impl BackupStore {
    /// Deletes the cluster's oldest backups until `job` fits. Manual backups stay, and so do those
    /// that thinning with `keep_ms` never deletes.
    ///
    /// # Errors
    /// [`BackupStoreError::NoRoom`] if the job still does not fit, or any error of the store.
    pub async fn make_room(
        &self,
        job: &BackupJob,
        room: StoreRoom,
        keep_ms: i64,
    ) -> Result<(), BackupStoreError> {
        let used = self.measure_store().await?;
        let above_floor = (used + room.free_bytes).saturating_sub(room.floor_bytes);
        let allowed = room.bytes_max.min(above_floor);
        let mut excess = (used + self.measure_job(job).await?).saturating_sub(allowed);
        if excess == 0 {
            return Ok(());
        }

        let backups = self.list_of_cluster(&job.id.cluster).await?;
        let spared = select_spared(&backups, job.id.at_ms, keep_ms);
        for backup in &backups {
            if excess > 0 && backup.kind != BackupKind::Manual && !spared.contains(&backup) {
                self.delete_backups(&[backup]).await?;
                excess = excess.saturating_sub(round_to_blocks(backup.file.bytes));
            }
        }
        self.sweep_parts(&job.id.to_string()).await?;

        let needed = self.measure_job(job).await?;
        if self.measure_store().await? + needed <= allowed {
            return Ok(());
        }
        Err(BackupStoreError::NoRoom {
            place: self.full_name(""),
            needed,
            allowed,
        })
    }

    async fn measure_store(&self) -> Result<u64, BackupStoreError> {
        let mut bytes = 0;
        let add = |file: StoredFile| bytes += round_to_blocks(file.bytes);
        self.blobs.visit_tree("", add).await?;
        Ok(bytes)
    }

    /// Returns the bytes of the job's state, and of its parts that the store lacks.
    async fn measure_job(&self, job: &BackupJob) -> Result<u64, BackupStoreError> {
        let stored = self.list_parts(&parts_folder(&job.recipients)).await?;
        let missing = job.parts.subtract(&stored)?;

        let mut bytes = round_to_blocks(job.state_bytes);
        for name in missing.lines() {
            let part = name?.parse::<BackupPart>();
            bytes += part.map_or(0, |part| round_to_blocks(part.bytes()));
        }
        Ok(bytes)
    }
}

fn round_to_blocks(bytes: u64) -> u64 {
    bytes.next_multiple_of(BLOCK_BYTES)
}
