//! Tests backup and restore with an S3-compatible store on loopback. A mock node injects the
//! faults.

use std::path::Path;
use std::process::{Command, Output};

use meridian_local_cluster::{Signal, send_signal};
use meridian_mock_node::store::{BUCKET, KEY_ID, MockS3, SECRET, set_s3_env};
use meridian_mock_node::{BACKUP_ID, MockNode, Script, dead_url};
use meridian_proto::livechat::v1::BackupHead;
use serde_json::Value;

use crate::support;
use crate::support::real::{RealNode, node_binary};
use crate::support::{command, err, out, read_u64, run};

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

/// Runs `meridian` with the store's credentials.
async fn meridian(store: &MockS3, args: &[&str]) -> Output {
    let mut command = command(args);
    store.configure_command(&mut command);
    run(command).await
}

/// Runs `meridian-node` with the store's credentials. Downloads go to `temporary`.
async fn run_node_binary(store: &MockS3, temporary: &Path, args: &[&str]) -> Output {
    let mut command = Command::new(node_binary());
    command.args(args).env("TMPDIR", temporary);
    store.configure_command(&mut command);
    run(command).await
}

fn count_files(dir: &Path) -> usize {
    std::fs::read_dir(dir).unwrap().count()
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_a_cluster_from_s3() {
    let (store, dir) = (MockS3::start(), tempfile::tempdir().unwrap());
    let temporary = tempfile::tempdir().unwrap();
    let node = RealNode::start();
    let url = node.url();
    let member = format!("1=eu-west@{}", node.peer);
    for args in [
        &["cluster", "init", "--member", &member][..],
        &["apply", "-f", &support::test_config_path()],
        &["chats", "start", "--queue", "support", "--language", "en"],
    ] {
        let common = ["--endpoint", &url, "--timeout", "30s"];
        let done = meridian(&store, &[args, &common].concat()).await;
        assert_eq!(done.status.code(), Some(0), "{}", err(&done));
    }

    let place = format!("s3://{BUCKET}/eu/daily");
    let keys = tempfile::tempdir().unwrap();
    let identity = keys.path().join("backup.key").display().to_string();
    let recipient = out(&meridian(&store, &["backup", "keygen", &identity]).await);
    let create = ["backup", "create", &place, "--endpoint", &url, "-o", "json"];
    let create = [&create[..], &["--recipient", recipient.trim()]].concat();
    let created = meridian(&store, &create).await;
    assert_eq!(created.status.code(), Some(0), "{}", err(&created));
    let created = parse_json(&out(&created));
    let file = created["file"].as_str().unwrap();
    assert!(file.starts_with(&format!("{place}/meridian-")), "{file}");
    let key = file.strip_prefix(&format!("s3://{BUCKET}/")).unwrap();
    assert!(store.lock_state().objects[key].starts_with(b"age-encryption.org/"));

    let listed = parse_json(&out(&meridian(
        &store,
        &["backup", "list", &place, "-o", "json"],
    )
    .await));
    let first = &listed.as_array().unwrap()[0];
    for field in ["file", "logIndex"] {
        assert_eq!(first[field], created[field], "{field}");
    }
    assert_eq!(first["kind"], "manual");
    // Only backups directly under the prefix are listed.
    let above = format!("s3://{BUCKET}/eu");
    let above = meridian(&store, &["backup", "list", &above, "-o", "json"]).await;
    assert_eq!(out(&above), "[]\n", "{}", err(&above));

    let verify = ["verify", &place, "--identity", &identity];
    let verified = run_node_binary(&store, temporary.path(), &verify).await;
    assert!(verified.status.success(), "{}", err(&verified));
    let hash = format!("{:016x}", read_u64(&created["stateHash"]).unwrap());
    assert!(out(&verified).contains(&hash), "{}", out(&verified));
    assert!(out(&verified).starts_with(file), "{}", out(&verified));

    let data = dir.path().join("2");
    let data_given = data.display().to_string();
    let first = [
        "--data-dir",
        &data_given,
        "--node-id",
        "2",
        "--region",
        "eu-west",
    ];
    let first = [&first[..], &["--peer-address", "127.0.0.1:1"]].concat();
    let first = [&first[..], &["--identity", &identity]].concat();
    let restore = [&["restore", "--from", file], &first[..]].concat();
    let restored = run_node_binary(&store, temporary.path(), &restore).await;
    assert!(restored.status.success(), "{}", err(&restored));
    assert_eq!(
        (count_files(dir.path()), count_files(temporary.path())),
        (1, 0),
        "the download was not removed"
    );
    let again = run_node_binary(&store, temporary.path(), &restore).await;
    assert!(err(&again).contains("is not empty"), "{}", err(&again));

    let restored = RealNode::start_on(2, "eu-west", &data);
    let url = restored.url();
    let list = ["chats", "list", "--fresh", "-o", "json", "--endpoint", &url];
    // Wait for the node to start and elect itself.
    let mut shown = meridian(&store, &list).await;
    for _ in 0..300 {
        if shown.status.code() == Some(0) {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        shown = meridian(&store, &list).await;
    }
    assert_eq!(shown.status.code(), Some(0), "{}", err(&shown));
    let chats = parse_json(&out(&shown));
    assert_eq!(chats.as_array().map(Vec::len), Some(1), "{chats}");

    let status = meridian(&store, &["cluster", "status", "--endpoint", &url]).await;
    let expected = format!("from {file}, as a trial that stops no old node: cluster 'meridian'");
    assert!(out(&status).contains(&expected), "{}", out(&status));

    // A flipped bit is detected, and nothing is restored.
    let mut bytes = store.lock_state().objects[key].to_vec();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    store.lock_state().objects.insert(key.into(), bytes.into());
    let third = dir.path().join("3").display().to_string();
    let mut restore = restore.clone();
    restore[4] = &third;
    for args in [&verify[..], &restore] {
        let rejected = run_node_binary(&store, temporary.path(), args).await;
        assert!(!rejected.status.success());
        assert!(err(&rejected).contains(file), "{}", err(&rejected));
    }
    let missing = run_node_binary(
        &store,
        temporary.path(),
        &["verify", &format!("{place}/none.backup")],
    )
    .await;
    assert!(
        err(&missing).contains("does not exist"),
        "{}",
        err(&missing)
    );
    assert_eq!(
        (count_files(dir.path()), count_files(temporary.path())),
        (1, 0)
    );
}

/// Returns data that needs more than two upload parts.
fn multipart_data() -> Vec<u8> {
    (0..20u32 << 18)
        .flat_map(|n| n.wrapping_mul(2_654_435_761).to_le_bytes())
        .collect()
}

/// Starts a mock node that serves this backup.
async fn mock_with_backup(data: Vec<u8>, change: impl FnOnce(&mut Script)) -> MockNode {
    let mut script = Script {
        backup: BackupHead {
            cluster_id: "meridian".to_owned(),
            log_index: 7,
            bytes: data.len() as u64,
            crc32c: crc32c::crc32c(&data),
            ..Default::default()
        },
        backup_data: data,
        ..Default::default()
    };
    change(&mut script);
    MockNode::start(script).await
}

async fn create_backup(store: &MockS3, node: &MockNode) -> Output {
    let place = format!("s3://{BUCKET}/p/");
    meridian(
        store,
        &["backup", "create", &place, "--endpoint", &node.url()],
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn multipart_backup_survives_a_lost_response() {
    let store = MockS3::start();
    let node = mock_with_backup(multipart_data(), |_| {}).await;
    // The upload completes, but the response is lost.
    store.lock_state().swallow_completion = true;
    let created = create_backup(&store, &node).await;
    assert_eq!(created.status.code(), Some(0), "{}", err(&created));
    let holds = store.lock_state();
    let key = format!("p/{BACKUP_ID}-manual.backup");
    assert_eq!(holds.objects[&key], multipart_data());
    assert_eq!((holds.uploads_started, holds.uploads.len()), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn another_node_replaces_one_with_damaged_data() {
    let store = MockS3::start();
    let healthy = mock_with_backup(b"state".to_vec(), |_| {}).await;
    let faults: [fn(&mut Script); 4] = [
        |s| s.backup_parts = vec!["archive.00.1".to_owned()],
        |s| s.backup_problem = "an archive file is damaged".to_owned(),
        |s| s.backup_end = Some(tonic::Status::internal("the state is damaged")),
        |s| s.backup.crc32c ^= 1,
    ];

    for (case, fault) in faults.into_iter().enumerate() {
        let damaged = mock_with_backup(b"other".to_vec(), fault).await;
        let endpoints = format!("{},{}", damaged.url(), healthy.url());
        let place = format!("s3://{BUCKET}/{case}");
        let create = ["backup", "create", &place, "--endpoint", &endpoints];
        let created = meridian(&store, &create).await;

        let notes = err(&created);
        assert_eq!(created.status.code(), Some(0), "{case}: {notes}");
        assert!(notes.contains("trying another node"), "{case}: {notes}");
        let key = format!("{case}/{BACKUP_ID}-manual.backup");
        assert_eq!(store.lock_state().objects[&key], b"state".to_vec());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_incomplete_backup_leaves_nothing() {
    let store = MockS3::start();
    let lost = tonic::Status::unavailable("the node is gone");
    type Change = Box<dyn FnOnce(&mut Script)>;
    let changes: [(&str, Change); 4] = [
        (
            "is incomplete or corrupt",
            Box::new(|s| s.backup.crc32c ^= 1),
        ),
        (
            "is incomplete or corrupt",
            Box::new(|s| s.backup.bytes += 1),
        ),
        (
            "is incomplete or corrupt",
            Box::new(|s| s.backup.bytes -= 1),
        ),
        ("the node is gone", Box::new(|s| s.backup_end = Some(lost))),
    ];
    for (expected, change) in changes {
        let node = mock_with_backup(multipart_data(), change).await;
        let failed = create_backup(&store, &node).await;
        assert_ne!(failed.status.code(), Some(0), "{expected}");
        assert!(err(&failed).contains(expected), "{}", err(&failed));
    }
    // Interrupt the upload.
    let node = mock_with_backup(multipart_data(), |_| {}).await;
    store.lock_state().silent = true;
    let place = format!("s3://{BUCKET}/p");
    let mut stopped = command(&["backup", "create", &place, "--endpoint", &node.url()]);
    store.configure_command(&mut stopped);
    let mut stopped = stopped.spawn().unwrap();
    store.wait_for_parts(1).await;
    send_signal(stopped.id(), Signal::INT).unwrap();
    let status = tokio::task::spawn_blocking(move || stopped.wait().unwrap())
        .await
        .unwrap();
    assert_eq!(status.code(), Some(130));
    let holds = store.lock_state();
    assert_eq!(
        (
            holds.uploads_started,
            holds.uploads.len(),
            holds.objects.len()
        ),
        (1, 0, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn store_errors_name_the_fix() {
    let store = MockS3::start();
    let node = mock_with_backup(multipart_data(), |_| {}).await;
    let (url, dead) = (store.url(), dead_url().await);
    let (there, https) = (format!("s3://{BUCKET}/p"), url.replace("http:", "https:"));
    let none = "there is no bucket 'nowhere'";
    for (place, endpoint, key_id, secret, exit, expected) in [
        (&there[..], &url, "nobody", SECRET, 1, "InvalidAccessKeyId"),
        (&there, &url, KEY_ID, "wrong", 1, "SignatureDoesNotMatch"),
        (
            &there,
            &url,
            KEY_ID,
            "",
            2,
            "AWS_SECRET_ACCESS_KEY is not set",
        ),
        ("s3://nowhere/p", &url, KEY_ID, SECRET, 1, none),
        (&there, &dead, KEY_ID, SECRET, 1, "cannot be reached"),
        // An HTTPS URL does not fall back to plain HTTP.
        (&there, &https, KEY_ID, SECRET, 1, "cannot be reached"),
        (
            &there,
            &"store:1".to_owned(),
            KEY_ID,
            SECRET,
            2,
            "AWS_ENDPOINT_URL is not a URL",
        ),
        ("s3://", &url, KEY_ID, SECRET, 2, "names no bucket"),
        (
            "s3://kept/a//b",
            &url,
            KEY_ID,
            SECRET,
            2,
            "give s3://BUCKET/PREFIX",
        ),
    ] {
        for verb in ["create", "list"] {
            let mut cli = command(&["backup", verb, place, "--endpoint", &node.url()]);
            set_s3_env(&mut cli, endpoint, key_id, secret);
            let rejected = run(cli).await;
            let why = err(&rejected);
            assert_eq!(rejected.status.code(), Some(exit), "{why}");
            assert!(why.contains(expected) && !why.contains(SECRET), "{why}");
        }
    }
    assert_eq!(
        node.script().requests,
        0,
        "no request should reach the node"
    );

    // The store disappears during the upload. The error mentions the parts that may remain.
    let mut cli = command(&["backup", "create", &there, "--endpoint", &node.url()]);
    store.configure_command(&mut cli);
    store.lock_state().silent = true;
    let running = tokio::spawn(run(cli));
    store.wait_for_parts(1).await;
    store.crash();
    let failed = running.await.unwrap();
    assert_eq!(failed.status.code(), Some(1), "{}", out(&failed));
    let why = err(&failed);
    assert!(
        why.contains("cannot be reached") && why.contains("could not be aborted"),
        "{why}"
    );
}
