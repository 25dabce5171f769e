//! Takes the stores away from real nodes, like shares that are not mounted, and brings them back.

use std::fs;

use meridian_blob_store::{BackupStore, create_key_file};

use super::disaster::{assert_prints, list_files, wait_for_backup};
use super::samples::{read_tree, spawn_server, start_new_server, write_tree};
use super::*;
use crate::backup::run_offline;
use crate::cluster::wait_ready;

/// Replaces a directory by an empty mount point.
fn unmount(path: &Path) {
    fs::rename(path, path.with_extension("away")).unwrap();
    fs::create_dir_all(path).unwrap();
}

/// Brings a directory back. Fails if anything was written into its mount point.
fn mount(path: &Path) {
    assert_eq!(list_files(path), [] as [PathBuf; 0]);
    fs::rename(path.with_extension("away"), path).unwrap();
}

/// Starts a single server with the stores `store` and `backups`, in this order of flags.
async fn start_server(dir: &Path) -> FilesFixture {
    let recipient = create_key_file(&dir.join("backup.key")).unwrap();
    let flags = [
        &format!("--backup-recipient={recipient}"),
        "--backup-interval-seconds=1",
        &format!("--attachments={}/store", dir.display()),
        &format!("--backup-to={}/backups", dir.display()),
    ];
    let mut f = start_new_server(dir, &flags).await;
    f.anna.set_available().await;
    f
}

impl FilesFixture {
    /// Kills the first node, runs `change`, and starts the node again.
    async fn restart_after(&mut self, change: impl FnOnce(&mut Process)) {
        let node = &mut self.nodes[0];
        node.kill();
        change(node);
        node.restart();
        wait_ready(node).await;
    }

    async fn wait_finding(&self, part: &str) {
        wait_until(part, async || self.read_findings().await.contains(part)).await;
    }

    async fn wait_backup(&self, store: &str) -> String {
        let store = BackupStore::new(&self.dir.join(store)).unwrap();
        wait_for_backup(&store, &self.nodes[0]).await
    }

    async fn assert_upload_fails(&self, chat: &str) {
        let query = format!("chat_id={chat}&name=a.txt");
        let refused = self.upload_file(&query, "lost").await;
        assert_fails(refused, 503, "FILES_UNAVAILABLE");
    }

    /// Returns the file in a store that `doctor` asks for.
    async fn find_named_identity(&self, store: &str) -> PathBuf {
        let folder = format!("{}/{store}/", self.dir.display());
        self.wait_finding(&folder).await;

        let findings = self.read_findings().await;
        let (_, rest) = findings.split_once(&folder).unwrap();
        let (name, _) = rest.split_once(".store").unwrap();
        format!("{folder}{name}.store").into()
    }

    fn list_backups(&self, kind: &str) -> Vec<PathBuf> {
        let mut files = list_files(&self.dir.join("backups"));
        files.retain(|file| file.to_string_lossy().ends_with(&format!("-{kind}.backup")));
        files
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attachment_store_that_is_away_loses_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let store = dir.path().join("store");
    let mut f = start_server(dir.path()).await;
    let (chat, old_file) = f.start_chat_with_file("old", "OLD").await;

    unmount(&store);
    f.assert_upload_fails(&chat).await;
    f.restart_after(|_| {}).await;
    f.assert_upload_fails(&chat).await;
    assert_fails(f.download_file(&old_file).await, 503, "FILES_UNAVAILABLE");
    f.send_text(&chat, &VISITOR, "chats go on").await;
    f.wait_finding("mount the store").await;
    f.wait_logged("the attachment store failed").await;

    let complete = f.list_backups("scheduled").len();
    let partial = f.list_backups("partial").len();
    wait_until("a partial backup", async || {
        f.list_backups("partial").len() > partial
    })
    .await;
    assert_eq!(f.list_backups("scheduled").len(), complete);

    mount(&store);
    let number = f.send_file(&chat, "new.txt", "NEW").await;
    let new_file = format!("chat_id={chat}&number={number}");
    assert_eq!(f.download_file(&old_file).await.body, "OLD");
    assert_eq!(f.download_file(&new_file).await.body, "NEW");

    let backup = f.wait_backup("backups").await;
    let identity = format!("--identity={}/backup.key", dir.path().display());
    let verified = run_offline(&["verify", &backup, &identity]);
    assert_prints(&verified, true, "Attachments: 2 intact");
    assert!(!f.read_findings().await.contains("mount the store"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_store_that_is_away_gets_no_writes() {
    let dir = tempfile::tempdir().unwrap();
    let backups = dir.path().join("backups");
    let mut f = start_server(dir.path()).await;
    let chat = f.start_chat("v1", "").await;
    f.wait_backup("backups").await;

    f.restart_after(|_| unmount(&backups)).await;
    f.call("PrivacyService/EraseVisitor", json!({"chatId": chat}))
        .await;
    f.wait_finding("mount the store").await;

    mount(&backups);
    f.wait_backup("backups").await;
    wait_until("doctor is content", async || {
        !f.read_findings().await.contains("mount the store")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn emptied_stores_work_again_by_the_runbook() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().display();
    let mut f = start_server(dir.path()).await;
    let (chat, file) = f.start_chat_with_file("old", "OLD").await;
    let backup = f.wait_backup("backups").await;

    unmount(&dir.path().join("store"));
    let restored = run_offline(&[
        "restore",
        &format!("--from={backup}"),
        &format!("--identity={path}/backup.key"),
        &format!("--attachments={path}/store"),
        &format!("--data-dir={path}/spare"),
        "--node-id=1",
        "--region=r1",
        "--peer-address=127.0.0.1:1",
    ]);
    assert_prints(&restored, true, "Attachments: 1 of 1");
    fs::write(f.find_named_identity("store").await, "").unwrap();
    assert_eq!(f.download_file(&file).await.body, "OLD");
    f.send_file(&chat, "new.txt", "NEW").await;

    f.restart_after(|_| unmount(&dir.path().join("backups")))
        .await;
    fs::write(f.find_named_identity("backups").await, "").unwrap();
    f.wait_backup("backups").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stores_move_to_other_locations() {
    let dir = tempfile::tempdir().unwrap();
    let mut f = start_server(dir.path()).await;
    let (chat, file) = f.start_chat_with_file("old", "OLD").await;
    f.wait_backup("backups").await;

    f.restart_after(|node| {
        for flag in node.arguments.iter_mut().rev().take(2) {
            *flag += "-2";
        }
    })
    .await;
    // The files have not arrived yet.
    f.assert_upload_fails(&chat).await;
    f.wait_finding("is empty although chats have files").await;

    // `deploy` copies only the files of chats.
    let files = read_tree(&dir.path().join("store/chats"));
    write_tree(&dir.path().join("store-2/chats"), files);
    f.send_file(&chat, "new.txt", "NEW").await;
    assert_eq!(f.download_file(&file).await.body, "OLD");
    f.wait_backup("backups-2").await;

    unmount(&dir.path().join("store-2"));
    f.assert_upload_fails(&chat).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_adopts_no_empty_store_while_the_archive_has_files() {
    let dir = tempfile::tempdir().unwrap();
    let store = dir.path().join("store");
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/samples/0.4.0");
    write_tree(&dir.path().join("1"), read_tree(&sample.join("data")));
    // Release 0.4.0 wrote a node's marker file even if the share was not mounted, so a directory
    // with only that file must still count as empty.
    write_tree(&store, [("clusters/old/1".into(), Vec::new())].into());

    let node = spawn_server(dir.path(), &[&format!("--attachments={}", store.display())]);
    let f = FilesFixture::sign_on(dir.path(), node).await;
    let start = json!({"requestId": unique_id(), "queueId": "support", "languages": ["en"]});
    let started = f.call("VisitorService/StartChat", start).await;
    let chat = text_of(&started["chat"]["chatId"]);
    f.assert_upload_fails(&chat).await;
    assert_eq!(list_files(&store).len(), 1);

    fs::write(f.find_named_identity("store").await, "").unwrap();
    f.send_file(&chat, "new.txt", "NEW").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_lacks_a_file_is_not_called_complete() {
    let dir = tempfile::tempdir().unwrap();
    let mut f = start_server(dir.path()).await;
    // No backup may copy the files before they are lost.
    f.wait_backup("backups").await;
    unmount(&dir.path().join("backups"));
    f.wait_finding("mount the store").await;
    let (chat, _) = f.start_chat_with_file("cut", "CUT").await;
    f.send_file(&chat, "gone.txt", "GONE").await;
    for file in f.list_store("chats") {
        if fs::read(&file).unwrap() == b"CUT" {
            fs::write(file, "C").unwrap();
        } else {
            fs::remove_file(file).unwrap();
        }
    }

    let count_complete = || f.read_logs().matches("a backup is complete").count();
    let complete = count_complete();
    fs::remove_dir_all(dir.path().join("backups")).unwrap();
    mount(&dir.path().join("backups"));
    f.wait_finding("the newest backup lacks attachments").await;
    f.wait_logged("-lossy.backup\" count=2").await;
    assert!(!f.list_backups("lossy").is_empty());
    assert_eq!(count_complete(), complete);

    f.call("PrivacyService/EraseVisitor", json!({"chatId": chat}))
        .await;
    f.wait_backup("backups").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_email_with_a_file_waits_for_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let store = dir.path().join("store");
    let mut flags = smtp::SmtpServer::new(dir.path()).node_flags("smtp");
    flags.push("--email-reply-to=reply@example.com".into());
    let mut f = FilesFixture::start(dir.path(), &flags, 0).await;
    let email = "Message-ID: <1@kim.example>\nContent-Type: multipart/mixed; boundary=b\n\n\
        --b\n\nMy bill\n--b\nContent-Disposition: attachment; filename=bill.txt\n\nBILL\n--b--";

    unmount(&store);
    let postponed = f.post_email(0, "kim@example.com", SUPPORT_ADDRESS, email);
    assert_fails(postponed.await, 503, "FILES_UNAVAILABLE");

    mount(&store);
    let stored = f.ask_support(0, "kim@example.com", email).await;
    assert_eq!(stored["result"], "EMAIL_RESULT_STORED");
    let chat = f.anna.accept_next().await;
    let entries = f.list_emailed_entries(&chat).await;
    let file = format!("chat_id={chat}&number={}", entries[1]["number"]);
    assert_eq!(f.download_file(&file).await.body, "BILL");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_backup_store_of_its_own_remembers_it_through_a_rebuild() {
    let dir = tempfile::tempdir().unwrap();
    let backups = dir.path().join("backups");
    let recipient = create_key_file(&dir.path().join("backup.key")).unwrap();
    let flags = [
        format!("--backup-recipient={recipient}"),
        "--backup-interval-seconds=1".to_owned(),
    ];
    let mut f = FilesFixture::start(dir.path(), &flags, 0).await;
    f.start_chat_with_file("old", "OLD").await;

    // Like a new member, the node first sees its store when the cluster has a history.
    let node = &mut f.nodes[2];
    node.kill();
    node.arguments
        .push(format!("--backup-to={}", backups.display()));
    node.restart();
    f.wait_backup("backups").await;

    f.nodes.rotate_right(1);
    f.restart_after(|_| {
        unmount(&backups);
        fs::create_dir(dir.path().join("3/rebuilding")).unwrap();
    })
    .await;
    f.wait_logged("rebuilding this replica").await;
    f.wait_finding("mount the store").await;
    mount(&backups);
}
