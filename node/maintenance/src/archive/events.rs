//! Packs event rows into archive files, and expires those files. Every step blocks and is safe to
//! repeat.
//!
//! The files hold the oldest events and the rows hold the rest, without a gap.

use meridian_core::model::retention::{ArchivePlan, day_of};
use meridian_engine::convert::event::{
    BUNDLE_EVENTS, EVENT_PREFIX, bundle_id, event_key, number_of_key,
};
use meridian_proto::log::v1 as log;
use meridian_raft::state_machine::ArchiveEditor;
use meridian_storage::StorageError;
use meridian_storage::archive::{ArchiveWriter, HistoryView, RecordBundle};

/// Maximum events in a file. It bounds the time for which a step blocks a snapshot's installation.
const FILE_EVENTS: u64 = 1 << 20;

/// Packs the next events through the plan's last one into a file. Returns false if none is left.
pub(super) fn pack_events(
    editor: &ArchiveEditor,
    plan: &ArchivePlan,
) -> Result<bool, StorageError> {
    let view = editor.view_flushed()?;
    let oldest = view.read_rows(&[EVENT_PREFIX], &[], 1)?;
    let oldest = oldest.keys().find_map(|key| number_of_key(key));
    let Some(first) = oldest.filter(|first| *first <= plan.last_event) else {
        return Ok(false);
    };

    // A crash or a snapshot came between packing the events and deleting their rows.
    let files = view.list_files()?;
    let packed = files.iter().map(|file| file.last_event).max().unwrap_or(0);
    if first <= packed {
        visit_rows(&view, first, packed, |rows| editor.delete_rows(&rows))?;
        return Ok(true);
    }

    let last = plan.last_event.min(first + FILE_EVENTS - 1);
    let mut writer = editor.start_file()?;
    visit_rows(&view, first, last, |rows| add_events(&mut writer, rows))?;
    let file = log::ArchiveFile {
        day: day_of(plan.pack_before),
        last_index: plan.index,
        first_event: first,
        last_event: last,
        ..Default::default()
    };
    if let Some(file) = editor.add_file(writer, file)? {
        editor.delete_packed_rows(&file)?;
    }
    Ok(true)
}

/// Passes the rows of the events from `first` through `last` to `each`, one bundle at a time.
fn visit_rows(
    view: &HistoryView,
    first: u64,
    last: u64,
    mut each: impl FnMut(Vec<log::KeyValue>) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    let mut next = first;
    while next <= last {
        let count = (BUNDLE_EVENTS - next % BUNDLE_EVENTS).min(last - next + 1);
        let rows = view.read_rows(&[EVENT_PREFIX], &event_key(next - 1), count as usize)?;

        let rows = rows.into_iter();
        each(
            rows.map(|(key, value)| log::KeyValue { key, value })
                .collect(),
        )?;
        next += count;
    }
    Ok(())
}

/// Appends event rows to a file, each in the bundle of its number.
pub(super) fn add_events(
    writer: &mut ArchiveWriter,
    rows: Vec<log::KeyValue>,
) -> Result<(), StorageError> {
    for records in rows.chunk_by(|a, b| bundle_of_row(a) == bundle_of_row(b)) {
        writer.add_bundle(RecordBundle {
            key: log::BundleKey {
                id: bundle_of_row(&records[0]),
                ..Default::default()
            },
            records: records.to_vec(),
        })?;
    }
    Ok(())
}

fn bundle_of_row(row: &log::KeyValue) -> Vec<u8> {
    bundle_id(number_of_key(&row.key).unwrap_or(0))
}

/// Unlists the files of events that are past their retention.
pub(super) fn expire_events(
    editor: &ArchiveEditor,
    plan: &ArchivePlan,
) -> Result<(), StorageError> {
    let files = editor.view_flushed()?.list_files()?;

    for file in select_expired(files, plan) {
        editor.unlist_file(file)?;
    }
    Ok(())
}

/// Returns the expired files of events, oldest first. The remaining events have no gap.
fn select_expired(mut files: Vec<log::ArchiveFile>, plan: &ArchivePlan) -> Vec<log::ArchiveFile> {
    files.retain(|file| file.first_event > 0);
    files.sort_by_key(|file| file.first_event);

    // A file from a time that was set back has a future day. It expires with the next file.
    let kept_days = plan.first_event_day..=day_of(plan.pack_before);
    let older = files
        .iter()
        .take_while(|file| !kept_days.contains(&file.day));
    let expired = older
        .enumerate()
        .filter(|(_, file)| file.day < plan.first_event_day);
    let count = expired.last().map_or(0, |(position, _)| position + 1);

    files.truncate(count);
    files
}

#[cfg(test)]
mod tests {

    use meridian_time::{Millis, UtcTime};

    use super::*;

    /// Returns the days of the expired files on day 500, when day 100 is the first that is kept.
    fn expired_days(days: &[i64]) -> Vec<i64> {
        let plan = ArchivePlan {
            pack_before: UtcTime::from_period(500, Millis::DAY),
            first_event_day: 100,
            ..ArchivePlan::default()
        };
        // The first file holds chats.
        let files = [0].iter().chain(days).zip(0..);
        let files = files.map(|(day, first_event)| log::ArchiveFile {
            day: *day,
            first_event,
            ..Default::default()
        });

        let expired = select_expired(files.collect(), &plan);
        expired.iter().map(|file| file.day).collect()
    }

    #[test]
    fn only_the_oldest_events_expire_even_after_a_wrong_time() {
        assert_eq!(expired_days(&[98, 99, 100, 101]), [98, 99]);
        assert_eq!(expired_days(&[98, 9_000, 99, 100]), [98, 9_000, 99]);
        assert_eq!(expired_days(&[99, 9_000, 100]), [99]);
        assert_eq!(expired_days(&[99, 100, 3, 101]), [99]);
    }
}
