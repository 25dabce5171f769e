//! Copies archive files into a backup and out of it. Each block is a record under its file's
//! digest.

use meridian_proto::log::v1 as pb;
use meridian_storage::StorageError;
use meridian_storage::archive::{self, ArchiveDir, ArchiveWriter};
use meridian_storage::snapshot::{SnapshotFile, SnapshotWriter};
use prost::Message as _;

use super::HistoryFilter;

/// Verifies a file and appends its blocks.
pub(super) fn append_blocks(
    dir: &ArchiveDir,
    file: &pb::ArchiveFile,
    writer: &mut SnapshotWriter,
) -> Result<(), StorageError> {
    dir.visit_blocks(&file.digest, |block| {
        writer.add_record(pb::Family::Archive, &file.digest, &block.encode_to_vec())
    })
}

/// Appends the records of a file that pass `filter`, as history rows.
pub(super) fn append_as_rows(
    dir: &ArchiveDir,
    file: &pb::ArchiveFile,
    filter: &HistoryFilter,
    writer: &mut SnapshotWriter,
) -> Result<(), StorageError> {
    let path = dir.file_path(&file.digest);
    dir.visit_blocks(&file.digest, |block| {
        let bundles = archive::unpack_block(&path, block)?;
        for row in bundles.into_iter().flat_map(|bundle| bundle.records) {
            if let Some(value) = filter(&row.key, &row.value) {
                writer.add_record(pb::Family::History, &row.key, &value)?;
            }
        }
        Ok(())
    })
}

/// Writes the backup's archive files into `dir`, with the bundles that `keep` selects. Returns the
/// new manifest.
pub(super) fn extract_files(
    backup: &SnapshotFile,
    dir: &ArchiveDir,
    keep: &dyn Fn(&pb::BundleKey) -> bool,
) -> Result<Vec<pb::ArchiveFile>, StorageError> {
    let mismatch = || StorageError::CorruptSnapshot {
        path: backup.path().to_owned(),
        what: "its archive files do not match its header".to_owned(),
    };
    let mut listed = backup.header().archive.iter();
    let mut extracted = Vec::new();
    let mut open: Option<(ArchiveWriter, &pb::ArchiveFile)> = None;
    let mut finish = |open: Option<(ArchiveWriter, &pb::ArchiveFile)>| {
        if let Some((writer, file)) = open {
            extracted.extend(dir.finish_file(writer, file.clone())?);
        }
        Ok::<(), StorageError>(())
    };
    backup.read_records(|frame| {
        if frame.family() != pb::Family::Archive {
            return Ok(());
        }
        for record in frame.records {
            finish(open.take_if(|(_, file)| file.digest != record.key))?;
            let (writer, _) = match &mut open {
                Some(open) => open,
                None => {
                    let file = listed.next().filter(|file| file.digest == record.key);
                    open.insert((
                        ArchiveWriter::create(dir.temp_file())?,
                        file.ok_or_else(mismatch)?,
                    ))
                }
            };
            let block = archive::decode_block(backup.path(), &record.value)?;
            writer.copy_block(backup.path(), block, keep)?;
        }
        Ok(())
    })?;
    finish(open)?;
    listed.next().map_or(Ok(extracted), |_| Err(mismatch()))
}
