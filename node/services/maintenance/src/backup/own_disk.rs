//! Limits a backup store that lies on the disk of the node's data, so that it never stops a chat.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use meridian_blob_store::{BackupJob, BackupStore, StoreRoom};
use meridian_core::model::retention::BACKUP_DAYS;
use meridian_time::Millis;

use super::source::BackupSource;

/// The store's share of the disk, as a divisor. The data that it copies needs as much again.
const SHARE_DIVISOR: u64 = 3;

/// Returns true if the store is a directory on the file system of the node's data. Blocks.
pub(super) fn shares_disk(store: &BackupStore, source: &BackupSource) -> bool {
    let find_device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    // The location of an S3 store is no path.
    let device = find_device(Path::new(&store.full_name("")));
    device.is_some() && device == find_device(&source.scratch)
}

/// Makes room for `job` if the store is on the node's disk. Fails if there is none.
pub(super) async fn make_room(
    store: &BackupStore,
    source: &BackupSource,
    job: &BackupJob,
) -> anyhow::Result<()> {
    let disk = source.driver.read_disk_space()?;
    if disk.size == 0 || !shares_disk(store, source) {
        return Ok(());
    }

    let room = StoreRoom {
        bytes_max: disk.size / SHARE_DIVISOR,
        free_bytes: disk.free,
        floor_bytes: source.driver.find_highest_floor(disk),
    };
    let keep_ms = Millis::from_days(BACKUP_DAYS).as_millis();
    Ok(store.make_room(job, room, keep_ms).await?)
}
