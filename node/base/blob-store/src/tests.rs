//! Tests writing, reading and thinning backups in a directory.

mod journal;
mod manifests;

use std::fs::File;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt as _, stream};
use tempfile::TempDir;

use crate::thinning::select_obsolete;
use crate::*;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
const KEEP_MS: i64 = 30 * DAY_MS;
/// The content of the state and of every part.
const CONTENT: &[u8] = b"a confidential word";

fn content() -> BlobStream {
    stream::iter([Ok(CONTENT.to_vec())]).boxed()
}

fn archive(number: u8) -> BackupPart {
    BackupPart::Archive {
        digest: vec![number],
        bytes: CONTENT.len() as u64,
    }
}

fn attachment(chat: &str) -> BackupPart {
    BackupPart::attachment(chat, "visitor-1", CONTENT.len() as u64).unwrap()
}

fn id_at(at_ms: i64) -> BackupId {
    BackupId {
        cluster: "eu-1".into(),
        at_ms,
        log_index: at_ms as u64 / 1_000,
        lineage: "aaaa".into(),
        nonce: "n".into(),
    }
}

fn job_at(at_ms: i64, parts: &[BackupPart]) -> BackupJob {
    let mut names = ListSorter::new(&std::env::temp_dir());
    for part in parts {
        names.add_line(part.to_string());
    }

    BackupJob {
        id: id_at(at_ms),
        kind: BackupKind::Scheduled,
        recipients: Vec::new(),
        parts: names.finish().unwrap(),
        attachments_problem: None,
        state_bytes: CONTENT.len() as u64,
        stop: Default::default(),
    }
}

fn stored_at(at_ms: i64, kind: BackupKind) -> StoredBackup {
    let file = StoredFile {
        key: id_at(at_ms).file_name(kind),
        bytes: 1,
        written_ms: at_ms,
    };
    StoredBackup::of_file(&file).unwrap()
}

struct StoreFixture {
    dir: TempDir,
    path: PathBuf,
    store: BackupStore,
}

impl StoreFixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/backups");
        let store = BackupStore::new(&path).unwrap();
        store.prepare().await.unwrap();
        Self { dir, path, store }
    }

    async fn write(&self, job: &BackupJob) -> WrittenBackup {
        let written = self
            .store
            .write_backup(job, content(), async |_| Ok(Some(content())));
        written.await.unwrap()
    }

    /// Writes a backup whose parts no longer exist at their source.
    async fn write_without_parts(&self, job: &BackupJob) -> WrittenBackup {
        let written = self.store.write_backup(job, content(), async |_| Ok(None));
        written.await.unwrap()
    }

    async fn write_and_thin(&self, job: &BackupJob) {
        self.write(job).await;
        self.store.thin_backups(&job.id, KEEP_MS).await.unwrap();
    }

    async fn open(&self, key: Option<&Path>) -> Result<BackupReader, BackupStoreError> {
        let identity = key.map(|key| BackupIdentity::read_file(key).unwrap());
        BackupReader::open(&self.path, identity, self.dir.path(), None).await
    }

    async fn list_files(&self) -> Vec<String> {
        let mut keys = Vec::new();
        let listed = self.store.blobs.visit_tree("", |file| keys.push(file.key));
        listed.await.unwrap();
        keys
    }

    fn has_part(&self, part: &BackupPart) -> bool {
        self.path.join(format!("parts-plain/{part}")).exists()
    }
}

#[tokio::test]
async fn a_limited_store_gives_up_its_oldest_backups_but_not_the_newest() {
    const BLOCK: u64 = 4_096;
    let fixture = StoreFixture::new().await;
    let list_hours = async || {
        let backups = fixture.store.list().await.unwrap();
        Vec::from_iter(backups.iter().map(|backup| backup.taken_ms() / HOUR_MS))
    };
    let make_room = async |job: &BackupJob, blocks_max: u64| {
        let room = StoreRoom {
            bytes_max: blocks_max * BLOCK,
            free_bytes: 1 << 30,
            floor_bytes: 0,
        };
        fixture.store.make_room(job, room, KEEP_MS).await
    };
    let manual = BackupJob {
        kind: BackupKind::Manual,
        ..job_at(HOUR_MS, &[])
    };
    fixture.write(&manual).await;
    for hour in 2..=4 {
        fixture.write(&job_at(hour * HOUR_MS, &[])).await;
    }

    // Each backup takes one block, and so does each part.
    make_room(&job_at(5 * HOUR_MS, &[]), 5).await.unwrap();
    assert_eq!(list_hours().await, [1, 2, 3, 4]);
    let job = job_at(5 * HOUR_MS, &[attachment("a")]);
    make_room(&job, 5).await.unwrap();
    assert_eq!(list_hours().await, [1, 3, 4]);
    let error = make_room(&job, 1).await.unwrap_err();
    assert!(matches!(error, BackupStoreError::NoRoom { .. }), "{error}");
    assert_eq!(list_hours().await, [1, 4]);
}

#[test]
fn names_round_trip_and_never_leave_their_folder() {
    let id = BackupId {
        cluster: BackupId::cluster_label("a/b c-d"),
        ..id_at(DAY_MS + 7_000)
    };
    let name = id.file_name(BackupKind::Manual);
    assert_eq!(
        name,
        "a_b_c-d-19700102T000007Z-000000086407-aaaa-n-manual.backup"
    );
    assert_eq!(
        BackupId::of_file(&name),
        Some((id.clone(), BackupKind::Manual))
    );
    assert_eq!(BackupId::of_file("mine.backup"), None);
    assert!(format!("../{id}").parse::<BackupId>().is_err());

    for part in [archive(7), attachment("c1")] {
        assert_eq!(part.to_string().parse::<BackupPart>().unwrap(), part);
    }
    for name in ["attachment.../x.y.1", "attachment.a/b.c.1", "archive./.1"] {
        assert!(name.parse::<BackupPart>().is_err(), "{name}");
    }
}

#[tokio::test]
async fn only_the_private_key_opens_a_backup() {
    let f = StoreFixture::new().await;
    let [key, other] = ["key", "other"].map(|name| f.dir.path().join(name));
    let mut job = job_at(DAY_MS, &[archive(1), attachment("c1")]);
    job.recipients = vec![create_key_file(&key).unwrap()];
    let next_recipient = create_key_file(&other).unwrap();
    assert!(create_key_file(&key).is_err(), "a key is never replaced");
    f.write(&job).await;

    let files = f.list_files().await;
    for path in files
        .iter()
        .map(|file| f.path.join(file))
        .chain([key.clone()])
    {
        let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap()).into_owned();
        assert!(!text.contains("confidential"), "{path:?}");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    let copy = f.dir.path().join("copy");
    for (key, expected) in [(None, "is encrypted: give"), (Some(&*other), "another key")] {
        let reader = f.open(key).await.unwrap();
        let error = reader.download_state(&copy).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let reader = f.open(Some(&key)).await.unwrap();
    reader.download_state(&copy).await.unwrap();
    assert_eq!(std::fs::read(&copy).unwrap(), CONTENT);

    // After a change of keys, the new key alone is enough.
    job.id = id_at(2 * DAY_MS);
    job.recipients = vec![next_recipient];
    assert_eq!(f.write(&job).await.copied_parts, 2);
    let reader = f.open(Some(&other)).await.unwrap();
    let mut read = Vec::new();
    reader.read_part(&archive(1), &mut read).await.unwrap();
    assert_eq!(read, CONTENT);
}

#[tokio::test]
async fn copies_each_part_once() {
    let f = StoreFixture::new().await;
    let parts = [archive(1), attachment("c1"), attachment("c2")];

    assert_eq!(f.write(&job_at(1_000, &parts[..2])).await.copied_parts, 2);
    assert_eq!(f.write(&job_at(2_000, &parts[..2])).await.copied_parts, 0);
    assert_eq!(f.write(&job_at(3_000, &parts)).await.copied_parts, 1);
}

#[tokio::test]
async fn a_lost_archive_file_fails_the_backup_and_a_lost_attachment_does_not() {
    let f = StoreFixture::new().await;
    let job = job_at(1_000, &[archive(1)]);
    let gone = f.store.write_backup(&job, content(), async |_| Ok(None));
    assert!(gone.await.is_err());
    let mut job = job_at(1_000, &[]);
    job.state_bytes += 1;
    let short = f.store.write_backup(&job, content(), async |_| Ok(None));
    assert!(matches!(
        short.await,
        Err(BackupStoreError::Incomplete { .. })
    ));
    f.store.sweep_parts("n").await.unwrap();
    assert_eq!(f.list_files().await, [""; 0]);

    let job = job_at(2_000, &[attachment("c1")]);
    let deleted = f.store.write_backup(&job, content(), async |_| Ok(None));
    assert!(deleted.await.unwrap().name.ends_with("-lossy.backup"));
    let job = job_at(3_000, &[attachment("c1")]);
    let unreadable = f
        .store
        .write_backup(&job, content(), async |_| Err(io::Error::other("no mount")));
    let unreadable = unreadable.await.unwrap();
    assert!(unreadable.name.ends_with("-partial.backup"));
    assert!(unreadable.attachments_problem.unwrap().contains("no mount"));
}

#[tokio::test]
async fn a_lost_attachment_keeps_its_copy_or_makes_the_backup_partial() {
    let f = StoreFixture::new().await;
    let parts = [attachment("c1")];
    f.write(&job_at(0, &parts)).await;

    let later = job_at(40 * DAY_MS, &parts);
    let written = f.write_without_parts(&later).await;
    assert_eq!(written.attachments_problem, None);
    let deleted = f.store.thin_backups(&later.id, KEEP_MS).await.unwrap();
    assert_eq!(deleted.len(), 1);
    assert!(f.has_part(&parts[0]));

    let mut new_key = job_at(41 * DAY_MS, &parts);
    new_key.recipients = vec![create_key_file(&f.dir.path().join("key")).unwrap()];
    let mut manual = job_at(42 * DAY_MS, &[attachment("c2")]);
    manual.kind = BackupKind::Manual;
    for job in [new_key, manual] {
        let name = f.write_without_parts(&job).await.name;
        assert!(name.ends_with("-partial.backup"), "{name}");
    }
}

#[tokio::test]
async fn a_lossy_backup_lets_the_last_complete_one_expire() {
    let f = StoreFixture::new().await;
    f.write(&job_at(0, &[])).await;

    let later = job_at(40 * DAY_MS, &[attachment("c1")]);
    assert_eq!(f.write_without_parts(&later).await.lost_attachments, 1);
    f.store.thin_backups(&later.id, KEEP_MS).await.unwrap();

    let kept = f.store.list().await.unwrap();
    let kinds = Vec::from_iter(kept.iter().map(|backup| backup.kind));
    assert_eq!(kinds, [BackupKind::Lossy]);
}

#[tokio::test]
async fn a_deleted_attachment_that_another_writer_has_just_copied_leaves_no_gap() {
    for kind in [BackupKind::Scheduled, BackupKind::Manual] {
        let f = StoreFixture::new().await;
        let parts = [attachment("c1")];
        let other = job_at(1_000, &parts);
        let mut job = job_at(2_000, &parts);
        job.kind = kind;

        let written = f.store.write_backup(&job, content(), async |_| {
            f.write(&other).await;
            Ok(None)
        });
        assert_eq!(written.await.unwrap().attachments_problem, None);
    }
}

/// Thins `kept` as the newest of them would.
fn thin(kept: &mut Vec<StoredBackup>) {
    let now_ms = kept.last().unwrap().taken_ms();
    let obsolete = select_obsolete(kept, now_ms, KEEP_MS).into_iter();
    let obsolete: Vec<_> = obsolete.cloned().collect();
    kept.retain(|backup| !obsolete.contains(backup));
}

#[test]
fn a_hundred_days_of_backups_stay_few_and_leave_no_gap() {
    let mut kept = Vec::new();
    for now_ms in (0..100 * DAY_MS).step_by(15 * MINUTE_MS as usize) {
        kept.push(stored_at(now_ms, BackupKind::Scheduled));
        thin(&mut kept);

        assert!(kept.len() <= 60, "{}", kept.len());
        let oldest_age_ms = now_ms - kept[0].taken_ms();
        assert!(oldest_age_ms < KEEP_MS && oldest_age_ms >= now_ms.min(KEEP_MS) - DAY_MS);
        for pair in kept.windows(2) {
            let gap_max_ms = match now_ms - pair[0].taken_ms() {
                ..HOUR_MS => 15 * MINUTE_MS,
                HOUR_MS..DAY_MS => HOUR_MS,
                _ => DAY_MS,
            };
            assert!(pair[1].taken_ms() - pair[0].taken_ms() <= gap_max_ms);
        }
    }
}

#[test]
fn thinning_spares_manual_backups_other_lineages_and_the_last_complete_one() {
    let mut restored = stored_at(3 * MINUTE_MS, BackupKind::Scheduled);
    restored.id.as_mut().unwrap().lineage = "bbbb".into();
    let mut kept = vec![
        stored_at(0, BackupKind::Manual),
        stored_at(MINUTE_MS, BackupKind::Manual),
        stored_at(2 * MINUTE_MS, BackupKind::Scheduled),
        restored,
        stored_at(2 * DAY_MS, BackupKind::Scheduled),
    ];
    thin(&mut kept);
    assert_eq!(kept.len(), 5);

    kept.push(stored_at(90 * DAY_MS, BackupKind::Partial));
    thin(&mut kept);
    let days: Vec<i64> = kept.iter().map(|b| b.taken_ms() / DAY_MS).collect();
    assert_eq!(days, [2, 90]);
}

/// Returns the backup of a cluster that began empty at `began_ms`, and has since added an entry per
/// second.
fn stored_by_idle_cluster(lineage: &str, began_ms: i64, at_ms: i64) -> StoredBackup {
    let mut backup = stored_at(at_ms, BackupKind::Scheduled);
    let id = backup.id.as_mut().unwrap();
    id.lineage = lineage.into();
    id.log_index = 4 + (at_ms - began_ms) as u64 / 1_000;
    backup
}

#[test]
fn an_empty_new_cluster_spares_the_last_backup_of_its_predecessor() {
    let last = stored_at(2 * HOUR_MS, BackupKind::Scheduled);
    let mut kept = vec![stored_at(HOUR_MS, BackupKind::Scheduled), last.clone()];

    // Its log is the longer one after two hours.
    let began_ms = 40 * DAY_MS;
    for now_ms in (began_ms..=began_ms + KEEP_MS).step_by(HOUR_MS as usize) {
        kept.push(stored_by_idle_cluster("bbbb", began_ms, now_ms));
        thin(&mut kept);
        assert_eq!(kept[0] == last, now_ms < began_ms + KEEP_MS, "{now_ms}");
    }
}

#[test]
fn a_second_empty_cluster_spares_the_last_backup_of_the_real_one() {
    let last = stored_at(HOUR_MS, BackupKind::Scheduled);
    let mut kept = vec![last.clone()];

    for (lineage, first_day) in [("bbbb", 40), ("cccc", 45)] {
        let began_ms = first_day * DAY_MS;
        for day in first_day..first_day + 5 {
            kept.push(stored_by_idle_cluster(lineage, began_ms, day * DAY_MS));
            thin(&mut kept);
        }
    }
    assert_eq!(kept[0], last);
}

#[tokio::test]
async fn a_cluster_time_far_ahead_expires_nothing() {
    let f = StoreFixture::new().await;
    let now_ms = UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;

    f.write(&job_at(now_ms - DAY_MS, &[])).await;
    f.write_and_thin(&job_at(now_ms + 400 * DAY_MS, &[])).await;
    let ahead_ms = now_ms + 400 * DAY_MS;
    let thinned = f.store.thin_after_failure("eu-1", "n", ahead_ms, KEEP_MS);
    thinned.await.unwrap();
    assert_eq!(f.store.list().await.unwrap().len(), 2);
}

#[tokio::test]
async fn backups_expire_without_a_new_one_except_the_newest_good_one() {
    for problem in [None, Some("no mount".to_owned())] {
        let f = StoreFixture::new().await;
        let parts = [attachment("erased"), attachment("c1")];
        for mut job in [job_at(0, &parts), job_at(DAY_MS, &parts[1..])] {
            job.attachments_problem.clone_from(&problem);
            f.write(&job).await;
        }

        for (day, kept) in [(29, 2), (30, 1), (90, 1)] {
            let thinned = f
                .store
                .thin_after_failure("eu-1", "n", day * DAY_MS, KEEP_MS);
            thinned.await.unwrap();
            assert_eq!(f.store.list().await.unwrap().len(), kept, "day {day}");
            assert_eq!(f.has_part(&parts[0]), day < 30, "day {day}");
            assert!(f.has_part(&parts[1]), "day {day}");
        }
    }
}

#[tokio::test]
async fn a_part_stays_exactly_as_long_as_a_backup_needs_it() {
    let f = StoreFixture::new().await;
    let [erased, lasting, foreign] = [attachment("erased"), archive(1), archive(2)];
    let mut other = job_at(0, std::slice::from_ref(&foreign));
    other.id.cluster = "other".into();
    f.write(&other).await;
    f.write(&job_at(0, &[erased.clone(), lasting.clone()]))
        .await;
    let leftovers = [".unfinished-1".to_owned(), id_at(1_000).manifest_name()];
    for name in &leftovers {
        let file = File::create(f.path.join(name)).unwrap();
        file.set_modified(UNIX_EPOCH).unwrap();
    }

    for day in 1..=30 {
        assert!(f.has_part(&erased), "day {day}");
        f.write_and_thin(&job_at(day * DAY_MS, std::slice::from_ref(&lasting)))
            .await;
    }
    assert!(!f.has_part(&erased));
    assert!(f.has_part(&lasting) && f.has_part(&foreign));
    assert!(leftovers.iter().all(|name| !f.path.join(name).exists()));
}

#[tokio::test]
async fn a_renamed_backup_keeps_its_parts() {
    let f = StoreFixture::new().await;
    let name = f.write(&job_at(0, &[archive(1)])).await.name;
    std::fs::rename(f.path.join(name), f.path.join("mine.backup")).unwrap();

    let job = job_at(40 * DAY_MS, &[]);
    f.write(&job).await;
    let error = f.store.thin_backups(&job.id, KEEP_MS).await.unwrap_err();
    assert!(error.to_string().contains("mine.backup has no"), "{error}");
    assert!(f.has_part(&archive(1)));
}

#[tokio::test]
async fn a_sweep_spares_the_parts_of_a_backup_in_progress() {
    let f = StoreFixture::new().await;
    let parts = [archive(1), attachment("c1")];
    let job = job_at(0, &parts);

    let written = f.store.write_backup(&job, content(), async |_| {
        f.store.sweep_parts("other").await.unwrap();
        Ok(Some(content()))
    });
    written.await.unwrap();
    assert!(parts.iter().all(|part| f.has_part(part)));
}

#[tokio::test]
async fn a_backup_does_not_rely_on_a_part_that_a_sweep_is_deleting() {
    let f = StoreFixture::new().await;
    f.write(&job_at(0, &[archive(1)])).await;
    let marker = f.path.join("other.sweep");
    File::create(&marker).unwrap();

    let job = job_at(1_000, &[archive(1)]);
    let sweep = async {
        // This lets a writer that ignores the marker get ahead.
        tokio::time::sleep(Duration::from_millis(100)).await;
        std::fs::remove_file(f.path.join(format!("parts-plain/{}", archive(1)))).unwrap();
        std::fs::remove_file(&marker).unwrap();
    };
    tokio::join!(f.write(&job), sweep);
    assert!(f.has_part(&archive(1)));
}

#[tokio::test]
async fn an_empty_new_cluster_does_not_pass_for_the_newest_backup() {
    let f = StoreFixture::new().await;
    assert!(matches!(
        f.open(None).await,
        Err(BackupStoreError::Empty(_))
    ));
    f.write(&job_at(DAY_MS, &[])).await;
    let newest = f.write(&job_at(2 * DAY_MS, &[])).await.name;
    assert!(f.open(None).await.unwrap().full_name().ends_with(&newest));

    // The leader's probes make the empty cluster's log grow.
    for (day, log_index) in [(3, 4), (30, 1_000_000)] {
        let mut empty = job_at(day * DAY_MS, &[]);
        empty.id.log_index = log_index;
        empty.id.lineage = "bbbb".into();
        f.write(&empty).await;

        let error = f.open(None).await.err().unwrap().to_string();
        assert!(error.contains(&newest), "{error}");
    }
}

#[tokio::test]
async fn a_restored_cluster_has_the_newest_backup() {
    let f = StoreFixture::new().await;
    f.write(&job_at(DAY_MS, &[])).await;

    let mut restored = job_at(2 * DAY_MS, &[]);
    restored.id.lineage = "bbbb".into();
    let newest = f.write(&restored).await.name;
    assert!(f.open(None).await.unwrap().full_name().ends_with(&newest));
}
