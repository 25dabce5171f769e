//! Destroys every node's disk and the attachment store, and restores the newest scheduled backup.

use std::process::Output;

use data_encoding::BASE64;
use meridian_blob_store::{BackupKind, BackupStore, create_key_file};

use super::*;
use crate::backup::{output_text, run_offline};
use crate::cluster::spawn_node;

/// A word in every message and file.
const WORD: &str = "confidential";

/// A cluster that has been destroyed, and what its operator still has.
struct DisasterFixture {
    f: FilesFixture,
    store: BackupStore,
    location: String,
    identity: String,
    /// The flags for scheduled backups.
    flags: Vec<String>,
    /// The download query and the content of each file that must come back.
    files: Vec<(String, String)>,
    /// A backup from before a chat was erased and an API key was replaced.
    early_backup: String,
}

/// Waits for a scheduled backup of all that `node` has applied, and returns its full name.
pub(super) async fn wait_for_backup(store: &BackupStore, node: &Process) -> String {
    let applied = node.wait_status().await.applied_index;
    let find = async || {
        let backups = store.list().await.unwrap_or_default();
        backups.into_iter().find(|backup| {
            let is_recent = backup.id.as_ref().is_some_and(|id| id.log_index > applied);
            is_recent && backup.kind == BackupKind::Scheduled
        })
    };

    wait_until("a scheduled backup", async || find().await.is_some()).await;
    store.full_name(&find().await.unwrap().file.key)
}

pub(super) fn list_files(path: &Path) -> Vec<PathBuf> {
    match path.read_dir() {
        Ok(entries) => entries
            .flatten()
            .flat_map(|e| list_files(&e.path()))
            .collect(),
        Err(_) => Vec::from_iter(path.exists().then(|| path.to_owned())),
    }
}

#[track_caller]
pub(super) fn assert_prints(output: &Output, succeeds: bool, part: &str) {
    let text = output_text(output);
    assert!(
        output.status.success() == succeeds && text.contains(part),
        "{text}"
    );
}

impl FilesFixture {
    /// Starts a chat with a message and a file. Returns its id and the file's download query.
    pub(super) async fn start_chat_with_file(
        &mut self,
        name: &str,
        content: &str,
    ) -> (String, String) {
        let chat = self.start_chat(name, "").await;
        self.send_text(&chat, &VISITOR, WORD).await;
        let number = self.send_file(&chat, &format!("{name}.txt"), content).await;

        let query = format!("chat_id={chat}&number={number}");
        (chat, query)
    }

    async fn create_api_key(&self, name: &str, secret: u8) {
        let request = json!({
            "requestId": unique_id(), "secretSha256": BASE64.encode(&[secret; 32]),
            "apiKey": {"apiKeyId": name, "role": "auditor"},
        });
        self.call("AccessService/CreateApiKey", request).await;
    }
}

impl DisasterFixture {
    /// Runs a cluster with scheduled backups to `location`, then destroys it. `large_bytes` is the
    /// least size of one file.
    async fn run_and_destroy(dir: &Path, location: String, large_bytes: usize) -> Self {
        let identity = dir.join("backup.key");
        let recipient = create_key_file(&identity).unwrap();
        let flags = vec![
            format!("--backup-to={location}"),
            format!("--backup-recipient={recipient}"),
            "--backup-interval-seconds=2".to_owned(),
            "--archive-interval-ms=2000".to_owned(),
        ];
        let cluster = dir.join("cluster");
        std::fs::create_dir(&cluster).unwrap();
        let mut f = FilesFixture::start(&cluster, &flags, 0).await;
        let store = BackupStore::new(location.as_ref()).unwrap();

        let small = format!("a {WORD} file");
        let large = WORD.repeat(large_bytes.div_ceil(WORD.len()));
        let (archived, archived_file) = f.start_chat_with_file("archived", &small).await;
        f.close_chat(&archived).await;
        let (erased, _) = f.start_chat_with_file("erased", WORD).await;
        f.create_api_key("kept", 1).await;
        f.create_api_key("leaked", 2).await;
        wait_until("every node has archived the chat", async || {
            let folders = [1, 2, 3].map(|id| cluster.join(format!("{id}/archive")));
            folders.iter().all(|folder| !list_files(folder).is_empty())
        })
        .await;
        let early_backup = wait_for_backup(&store, &f.nodes[0]).await;

        let (_, open_file) = f.start_chat_with_file("open", &large).await;
        f.call("PrivacyService/EraseVisitor", json!({"chatId": erased}))
            .await;
        let delete = json!({"requestId": unique_id(), "apiKeyId": "leaked"});
        f.call("AccessService/DeleteApiKey", delete).await;
        f.create_api_key("leaked", 3).await;
        wait_until("doctor knows a backup", async || {
            f.read_findings().await.contains("backupAge")
        })
        .await;
        wait_until("the store knows of the erasure", async || {
            store.read_erased_chats().await.unwrap().contains(&erased)
        })
        .await;
        let findings = f.read_findings().await;
        assert!(!findings.contains("backup-overdue"), "{findings}");

        // The first node has the first turn. Backups go on without it.
        f.nodes.remove(0);
        wait_for_backup(&store, &f.nodes[0]).await;
        wait_until("a backup copies no part again", async || {
            let logs = f.read_logs();
            // Either node may have written the newest backup. Each line begins with its time.
            let completions = logs.lines().filter(|l| l.contains("a backup is complete"));
            let newest = completions.max();
            newest.is_some_and(|line| line.contains("copied_parts=0"))
        })
        .await;

        f.nodes.clear();
        std::fs::remove_dir_all(&cluster).unwrap();
        f.dir = dir.to_owned();
        Self {
            f,
            store,
            location,
            identity: identity.display().to_string(),
            flags,
            files: vec![(archived_file, small), (open_file, large)],
            early_backup,
        }
    }

    /// Restores `from` as node `id`.
    fn restore(&self, from: &str, id: u64, more: &[&str]) -> Output {
        let data = format!("--data-dir={}/{id}", self.f.dir.display());
        let node = format!("--node-id={id}");
        let first = [&*data, &node, "--region=r1", "--peer-address=127.0.0.1:1"];
        run_offline(&[&["restore", "--from", from], &first[..], more].concat())
    }

    fn verify(&self) -> Output {
        run_offline(&["verify", &self.location, "--identity", &self.identity])
    }

    async fn start_restored(&mut self, id: u64, flags: &[&str]) {
        let ports = meridian_local_cluster::free_ports(2).unwrap();
        let node = spawn_node(&self.f.dir, id, ports[0], ports[1], flags);
        wait_until("the restored node leads", async || {
            node.status().await.is_some_and(|s| s.leader_id == id)
        })
        .await;
        self.f.nodes = vec![node];
    }

    /// Restores the newest backup with its files into `attachments`, and reads everything back.
    async fn check_newest_backup(&mut self, attachments: &str) {
        let identity = format!("--identity={}", self.identity);
        let attachments = format!("--attachments={attachments}");
        assert_prints(&self.verify(), true, "Attachments: 2 intact");
        let keyless = self.restore(&self.location, 7, &[&attachments]);
        assert_prints(&keyless, false, "is encrypted");
        let fileless = self.restore(&self.location, 7, &[&identity]);
        assert_prints(&fileless, false, "--attachments is missing");

        let restored = self.restore(&self.location, 7, &[&identity, &attachments]);
        assert_prints(&restored, true, "Attachments: 2 of 2");
        assert_prints(&restored, true, "work in the new cluster: kept, leaked.");
        let flags = [self.flags.clone(), vec![attachments]].concat();
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        self.start_restored(7, &flags).await;
        for (query, content) in &self.files {
            let download = self.f.download_file(query).await;
            assert!(download.body == *content, "{query}: {}", download.status);
        }
        for visitor in ["archived", "open"] {
            let chats = self.export_visitor(visitor).await;
            assert!(chats.contains(WORD), "{visitor}: {chats}");
        }

        // The new cluster continues in the same store.
        let next = wait_for_backup(&self.store, &self.f.nodes[0]).await;
        self.f.nodes.clear();
        let verified = run_offline(&["verify", &next, &identity]);
        assert_prints(&verified, true, "Attachments: 2 intact");
    }

    /// Checks that an old backup revives neither an erased chat nor a deleted key.
    async fn check_early_backup(&mut self) {
        let identity = format!("--identity={}", self.identity);
        let restored = self.restore(&self.early_backup, 8, &[&identity, "--skip-attachments"]);
        assert_prints(&restored, true, "Attachments: 1 skipped");
        assert_prints(&restored, true, "API key 'leaked' is deleted");

        self.start_restored(8, &[]).await;
        let keys = self.f.call("AccessService/ListApiKeys", json!({})).await;
        let keys = keys.to_string();
        assert!(keys.contains("kept") && !keys.contains("leaked"), "{keys}");
        assert!(self.export_visitor("archived").await.contains(WORD));
        assert!(!self.export_visitor("erased").await.contains(WORD));
    }

    async fn export_visitor(&self, visitor: &str) -> String {
        let request = json!({"visitorId": visitor});
        let export = self.f.try_call("PrivacyService/ExportVisitor", request);
        export.await.body
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_directory_brings_back_chats_and_files() {
    let dir = tempfile::tempdir().unwrap();
    let backups = dir.path().join("backups");
    let location = backups.display().to_string();
    let mut disaster = DisasterFixture::run_and_destroy(dir.path(), location, 100_000).await;

    let stored = list_files(&backups);
    assert!(
        stored
            .iter()
            .any(|path| path.to_string_lossy().contains("/archive."))
    );
    for path in &stored {
        let bytes = std::fs::read(path).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains(WORD), "{path:?}");
    }
    let attachments = dir.path().join("new-store").display().to_string();
    disaster.check_newest_backup(&attachments).await;
    disaster.check_early_backup().await;

    // A damaged attachment is named, and does not cost the chats.
    let is_large = |path: &&PathBuf| path.to_string_lossy().ends_with(".100008");
    std::fs::write(stored.iter().find(is_large).unwrap(), "damaged").unwrap();
    assert_prints(&disaster.verify(), false, "\"open.txt\" of chat");
    let identity = format!("--identity={}", disaster.identity);
    let attachments = format!("--attachments={attachments}-2");
    let restored = disaster.restore(&disaster.location, 9, &[&identity, &attachments]);
    assert_prints(&restored, true, "Attachments: 1 of 2");
    assert_prints(&restored, true, "\"open.txt\" of chat");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-release ARGS=backup-s3"]
async fn manual_a_real_s3_server_brings_back_chats_and_files() {
    let dir = tempfile::tempdir().unwrap();
    let location = "s3://meridian/backups".to_owned();
    // The large file needs a multipart upload.
    let mut disaster = DisasterFixture::run_and_destroy(dir.path(), location, 9 << 20).await;

    disaster.check_newest_backup("s3://meridian/files").await;
    disaster.check_early_backup().await;
}

/// Returns the names of the parts that a backup needs.
fn read_manifest(backup: &str) -> String {
    let (id, _kind) = backup.rsplit_once('-').unwrap();
    let manifest = std::fs::read_to_string(format!("{id}.pages")).unwrap();
    let store = Path::new(backup).parent().unwrap();

    let pages = manifest.lines().map(|page| store.join(page));
    pages
        .map(|page| std::fs::read_to_string(page).unwrap())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_backups_keep_lost_files_until_they_are_erased() {
    let dir = tempfile::tempdir().unwrap();
    let backups = dir.path().join("backups");
    let recipient = create_key_file(&dir.path().join("backup.key")).unwrap();
    let flags = [
        format!("--backup-to={}", backups.display()),
        format!("--backup-recipient={recipient}"),
        "--backup-interval-seconds=2".to_owned(),
        "--archive-interval-ms=2000".to_owned(),
    ];
    let mut f = FilesFixture::start(dir.path(), &flags, 0).await;
    let store = BackupStore::new(&backups).unwrap();

    let (archived, _) = f.start_chat_with_file("archived", WORD).await;
    f.close_chat(&archived).await;
    let (open, _) = f.start_chat_with_file("open", WORD).await;
    let (erased, _) = f.start_chat_with_file("erased", WORD).await;
    wait_until("every node has archived the chat", async || {
        let folders = [1, 2, 3].map(|id| dir.path().join(format!("{id}/archive")));
        folders.iter().all(|folder| !list_files(folder).is_empty())
    })
    .await;
    wait_for_backup(&store, &f.nodes[0]).await;

    let files = dir.path().join("store/chats");
    std::fs::rename(files, dir.path().join("unmounted")).unwrap();
    wait_until("doctor reports the empty store", async || {
        let findings = f.read_findings().await;
        findings.contains("the attachment store is empty")
    })
    .await;

    // A new file hides the loss.
    f.call("PrivacyService/EraseVisitor", json!({"chatId": erased}))
        .await;
    f.start_chat_with_file("new", WORD).await;
    let manifest = read_manifest(&wait_for_backup(&store, &f.nodes[0]).await);
    let are_kept = [archived, open, erased].map(|chat| manifest.contains(chat.as_str()));
    assert_eq!(are_kept, [true, true, false], "{manifest}");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_a_store_that_fails() {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("backup.key");
    let flags = [
        format!("--backup-recipient={}", create_key_file(&key).unwrap()),
        // A file cannot hold a directory.
        format!("--backup-to={}/backups", key.display()),
    ];
    let f = FilesFixture::start(dir.path(), &flags, 0).await;

    wait_until("doctor reports it", async || {
        let findings = f.read_findings().await;
        findings.contains("its scheduled backups fail") && !findings.contains("backupAge")
    })
    .await;
}
