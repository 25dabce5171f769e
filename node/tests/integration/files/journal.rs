//! Tests that real nodes tell their backup store of what is taken away, within seconds.

use meridian_blob_store::{BackupStore, create_key_file};

use super::disaster::{assert_prints, list_files, wait_for_backup};
use super::*;
use crate::archive::find_word;
use crate::backup::run_offline;
use crate::cluster::spawn_node;

const EVE: &str = "eve@example.com";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_restore_keeps_removed_files_people_and_members_away() {
    let dir = tempfile::tempdir().unwrap();
    let [backups, key, old] = ["backups", "key", "old"].map(|name| dir.path().join(name));
    std::fs::create_dir(&old).unwrap();
    let mut flags = smtp::SmtpServer::new(&old).node_flags("smtp");
    flags.extend([
        "--email-reply-to=reply@example.com".to_owned(),
        format!("--backup-to={}", backups.display()),
        format!("--backup-recipient={}", create_key_file(&key).unwrap()),
        "--archive-interval-ms=2000".to_owned(),
        "--backup-interval-seconds=2".to_owned(),
    ]);
    let mut f = FilesFixture::start(&old, &flags, 0).await;
    let store = BackupStore::new(&backups).unwrap();

    let email = format!("Cc: {EVE}\n\nKimQuestion");
    let archived = f.deliver_email("kim@example.com", SUPPORT_ADDRESS, &email);
    let archived = archived.await;
    f.anna.accept_next().await;
    f.close_chat(&archived).await;
    let open = f.start_chat("visitor", "").await;
    let text = f.send_text(&open, &VISITOR, "SecretText").await;
    let file = f.send_file(&open, "secret.txt", "SecretFile").await;
    f.send_file(&open, "kept.txt", "KeptFile").await;
    wait_until("the chat is archived", async || {
        let folders = [1, 2, 3].map(|id| old.join(format!("{id}/archive")));
        folders.iter().all(|path| !find_word(path, EVE).is_empty())
    })
    .await;
    let backup = wait_for_backup(&store, &f.nodes[0]).await;

    // From here on, no backup is due.
    for node in &mut f.nodes {
        node.kill();
        node.arguments
            .retain(|flag| !flag.contains("backup-interval"));
        node.restart();
    }
    let ask = async |method: &str, request: Value| {
        let is_done = async || f.try_call(method, request.clone()).await.status == 200;
        wait_until(method, is_done).await;
    };
    for number in [text, file] {
        let removal = json!({"chatId": open, "number": number});
        ask("ConversationService/RemoveMessage", removal).await;
    }
    ask("PrivacyService/EraseVisitor", json!({"email": EVE})).await;
    let removal = json!({"requestId": unique_id(), "removeAgents": ["bot"]});
    ask("AdminService/ApplyConfiguration", removal).await;
    ask("AdminService/RemoveMember", json!({"nodeId": 3})).await;

    let restore = |data: &Path| {
        let flags = [
            format!("--identity={}", key.display()),
            format!("--attachments={}/files", data.display()),
            format!("--data-dir={}/1", data.display()),
        ];
        let node = ["--node-id=1", "--region=r1", "--peer-address=127.0.0.1:1"];
        let flags = flags.each_ref().map(String::as_str);
        run_offline(&[&["restore", "--from", &backup][..], &flags, &node].concat())
    };
    wait_until("the journal has the last removal", async || {
        let trial = tempfile::tempdir().unwrap();
        String::from_utf8_lossy(&restore(trial.path()).stdout).contains("node 3 is removed")
    })
    .await;
    f.nodes.clear();
    for file in list_files(&backups.join("journal")) {
        assert!(std::fs::read(file).unwrap().starts_with(b"age-encryption"));
    }

    let new = dir.path().join("new");
    let restored = restore(&new);
    assert_prints(&restored, true, "Attachments: 1 of 1");
    assert_prints(&restored, true, "agent 'bot' is removed");
    for (word, is_there) in [
        ("SecretText", false),
        ("SecretFile", false),
        ("KeptFile", true),
    ] {
        assert_eq!(!find_word(&new, word).is_empty(), is_there, "{word}");
    }

    let ports = meridian_local_cluster::free_ports(2).unwrap();
    let flags = ["--archive-interval-ms=2000"];
    f.nodes = vec![spawn_node(&new, 1, ports[0], ports[1], &flags)];
    wait_until("the restored node leads", async || {
        f.nodes[0].status().await.is_some_and(|s| s.leader_id == 1)
    })
    .await;
    let chat = f.export_person("", &archived).await;
    assert!(
        chat.contains("KimQuestion") && !chat.contains(EVE),
        "{chat}"
    );
    wait_until("an archive run has deleted the old copy", async || {
        find_word(&new.join("1/archive"), EVE).is_empty()
    })
    .await;

    let member = json!({"member": {"nodeId": 3, "regionId": "r3", "peerAddress": "127.0.0.1:2"}});
    let joined = f.try_call("AdminService/AddLearner", member).await;
    assert!(joined.body.contains("was removed"), "{joined:?}");
}
