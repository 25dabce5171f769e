//! Tests reading and thinning the journal.

use super::*;

impl StoreFixture {
    async fn add_to_journal(&self, lineage: &str, log_index: u64, kind: JournalKind) {
        let new = NewJournalFile {
            lineage,
            log_index,
            kind,
            content: log_index.to_string().into_bytes(),
            recipients: &[],
        };
        self.store.write_journal(new).await.unwrap();
    }

    async fn list_journal_files(&self) -> Vec<String> {
        let mut keys = self.list_files().await;
        keys.retain(|key| key.starts_with("journal/"));
        keys
    }
}

#[tokio::test]
async fn a_whole_file_replaces_earlier_ones_unless_a_backup_is_older_than_its_entries() {
    let f = StoreFixture::new().await;
    f.write(&job_at(DAY_MS, &[])).await;
    f.add_to_journal("aaaa", 90_000, JournalKind::Recent).await;
    f.add_to_journal("aaaa", 90_001, JournalKind::Whole).await;
    f.add_to_journal("aaaa", 90_002, JournalKind::Recent).await;
    f.add_to_journal("bbbb", 99_999, JournalKind::Whole).await;
    assert_eq!(f.store.find_journal_end("aaaa").await.unwrap(), 90_002);

    // Only the file of the cluster without backups goes.
    f.store.thin_journal(40 * DAY_MS, KEEP_MS).await.unwrap();
    assert_eq!(f.list_journal_files().await.len(), 3);

    f.store.thin_journal(2 * DAY_MS, KEEP_MS).await.unwrap();
    let files = f.open(None).await.unwrap().read_journal().await.unwrap();
    assert_eq!(files, [b"90001", b"90002"]);
}

#[tokio::test]
async fn a_damaged_or_locked_file_is_named_and_never_skipped() {
    let f = StoreFixture::new().await;
    f.write(&job_at(DAY_MS, &[])).await;
    let read = async |key| f.open(key).await.unwrap().read_journal().await;

    let key = f.dir.path().join("key");
    let new = NewJournalFile {
        lineage: "aaaa",
        log_index: 90_000,
        kind: JournalKind::Recent,
        content: CONTENT.to_vec(),
        recipients: &[create_key_file(&key).unwrap()],
    };
    f.store.write_journal(new).await.unwrap();
    assert_eq!(read(Some(&*key)).await.unwrap(), [CONTENT]);
    let locked = read(None).await.unwrap_err().to_string();
    assert!(locked.contains("needs another private key"), "{locked}");

    let name = f.list_journal_files().await.remove(0);
    std::fs::write(f.path.join(&name), "other content").unwrap();
    let damaged = read(Some(&*key)).await.unwrap_err().to_string();
    assert!(
        damaged.contains(&name) && damaged.contains("is damaged"),
        "{damaged}"
    );
}
