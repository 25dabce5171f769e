//! Opens the data directory and restores the backup of each release in tests/samples.

mod rich;

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use meridian_local_cluster::free_ports;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::{InitializeClusterRequest, Member};

use super::disaster::{assert_prints, list_files};
use super::*;
use crate::archive::{find_word, list_audit_log};
use crate::backup::{download_backup, restore_and_start, run_offline};
use crate::browser::Browser;
use crate::cluster::spawn_node;

/// Each of these visitors has one chat, whose state the id describes.
const VISITORS: [&str; 3] = ["packed", "closed", "open"];
/// The content of the file in the chat of visitor `packed`.
const FILE: &str = "the sample's file";

fn list_samples() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/samples");
    let paths = root.read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.is_dir()).collect()
}

fn is_rich(sample: &Path) -> bool {
    sample.to_string_lossy().ends_with("-rich")
}

/// Makes a call that must succeed.
async fn call_api(caller: &Browser, method: &str, request: Value) -> Value {
    let path = format!("/livechat.v1.{method}");
    let response = caller.clone().post(&path, request).await;
    let status = response.status();
    let body = response.text().await.unwrap();

    assert_eq!(status, 200, "{method}: {body}");
    serde_json::from_str(&body).unwrap()
}

pub(super) fn spawn_server(dir: &Path, flags: &[&str]) -> Process {
    let ports = free_ports(2).unwrap();
    spawn_node(dir, 1, ports[0], ports[1], flags)
}

/// Returns the content of each file under `dir`, by its relative path.
pub(super) fn read_tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = list_files(dir).into_iter().map(|path| {
        let name = path.strip_prefix(dir).unwrap().to_owned();
        (name, std::fs::read(&path).unwrap())
    });
    files.collect()
}

pub(super) fn write_tree(dir: &Path, files: BTreeMap<PathBuf, Vec<u8>>) {
    for (name, bytes) in files {
        let path = dir.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }
}

impl FilesFixture {
    /// Signs Anna on at a single server, which proves that it accepts writes.
    pub(super) async fn sign_on(dir: &Path, node: Process) -> Self {
        wait_until("the server accepts agents", async || {
            Desktop::open(&node, 0).await.is_ok()
        })
        .await;

        Self {
            anna: Desktop::open(&node, 0).await.unwrap(),
            nodes: vec![node],
            dir: dir.to_owned(),
        }
    }

    /// Checks the chats of a sample. They are kept forever, so today's date does not matter.
    async fn check_sample_chats(&self) {
        for visitor in VISITORS {
            let request = json!({"visitorId": visitor});
            let export = self.try_call("PrivacyService/ExportVisitor", request).await;
            let text = format!("a message of {visitor}");
            assert!(export.body.contains(&text), "{export:?}");
        }
    }

    /// Checks that the team owes the open chat a reply, and that its customer has a clock.
    async fn check_open_chat(&self) {
        let listed = self.call("SupervisorService/ListChats", json!({})).await;
        // While a sample is new, the list also has the chats that it has just closed.
        let mut open = listed["chats"].as_array().unwrap().clone();
        open.retain(|chat| chat["phase"] != "CHAT_PHASE_CLOSED");
        let [chat] = open.as_slice() else {
            panic!("one chat is open: {listed}");
        };

        assert_eq!(chat["status"], "CHAT_STATUS_OPEN");
        assert_eq!(chat["customerWait"]["startedAt"], chat["arrivedAt"]);
    }
}

/// Starts a new cluster of one node, with a queue and Anna.
pub(super) async fn start_new_server(dir: &Path, flags: &[&str]) -> FilesFixture {
    let node = spawn_server(dir, flags);
    let members = vec![Member {
        node_id: 1,
        region_id: "r1".into(),
        peer_address: node.peer_listen.to_string(),
        ..Default::default()
    }];
    wait_until("the cluster is initialized", async || {
        let members = members.clone();
        let mut admin = AdminServiceClient::new(node.channel.clone());
        let initialized = admin.initialize_cluster(InitializeClusterRequest { members });
        initialized.await.is_ok()
    })
    .await;

    let anna = support_agent("anna", "r1", "en", 9);
    let config = always_open(Queue::default(), vec![anna]);
    apply_config(std::slice::from_ref(&node), config).await;
    FilesFixture::sign_on(dir, node).await
}

async fn write_sample(sample: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let store = format!("--attachments={}/store", dir.display());
    let mut f = start_new_server(dir, &[&store, "--archive-interval-ms=2000"]).await;
    wait_until("the node uses the store", async || {
        !f.list_store("clusters").is_empty()
    })
    .await;

    f.anna.set_available().await;
    let (packed, file_query) = f.start_chat_with_file("packed", FILE).await;
    f.send_text(&packed, &VISITOR, "a message of packed").await;
    f.close_chat(&packed).await;
    wait_until("the chat is archived", async || {
        !find_word(&dir.join("1/archive"), "a message of packed").is_empty()
    })
    .await;
    f.nodes[0].stop_cleanly().await;

    // Without the short interval, the other chats stay unpacked.
    let mut f = FilesFixture::sign_on(dir, spawn_server(dir, &[&store])).await;
    f.anna.set_available().await;
    let closed = f.start_chat("closed", "kim@example.com").await;
    f.send_text(&closed, &VISITOR, "a message of closed").await;
    f.send_text(&closed, &f.as_anna(), "an answer").await;
    f.close_chat(&closed).await;
    let open = f.start_chat("open", "").await;
    f.send_text(&open, &VISITOR, "a message of open").await;

    std::fs::create_dir(sample).expect("a release's sample is written only once");
    std::fs::create_dir(sample.join("backups")).unwrap();
    download_backup(&f.nodes[0], None, &sample.join("backups/backup")).await;
    std::fs::write(sample.join("file-query"), file_query).unwrap();
    f.nodes[0].stop_cleanly().await;

    // The node and RocksDB write these files anew.
    let derived = ["reporting/", "db/LOG", "db/LOCK", "db/OPTIONS"];
    let mut files = read_tree(&dir.join("1"));
    files.retain(|name, _| {
        let name = name.to_string_lossy();
        !derived.iter().any(|prefix| name.starts_with(prefix))
    });
    write_tree(&sample.join("data"), files);
}

async fn check_data_directory(sample: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("1");
    let files = read_tree(&sample.join("data"));
    write_tree(&data, files.clone());

    let flag = format!("--data-dir={}", data.display());
    let check = ["check-data", flag.as_str()];
    assert_prints(&run_offline(&check), true, "can use the data");
    assert!(read_tree(&data) == files, "the check changed the directory");

    let f = FilesFixture::sign_on(dir.path(), spawn_server(dir.path(), &[])).await;
    f.check_sample_chats().await;
    f.check_open_chat().await;
    check_defaults(&Browser::new(f.nodes[0].listen)).await;
    assert_prints(&run_offline(&check), true, "can use the data");
}

/// Checks that stored objects have the defaults of settings that are newer than they are.
async fn check_defaults(operator: &Browser) {
    let stored = call_api(operator, "AdminService/GetConfiguration", json!({})).await;
    let request = json!({"requestId": "defaults", "put": stored["configuration"], "dryRun": true});

    let applied = call_api(operator, "AdminService/ApplyConfiguration", request).await;
    assert_eq!(
        applied["changes"],
        Value::Null,
        "declare a new setting with a default `optional`"
    );
}

async fn check_backup(sample: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    write_tree(&dir.join("backups"), read_tree(&sample.join("backups")));

    let store = format!("--attachments={}/store", dir.display());
    let restored = run_offline(&[
        "restore",
        &format!("--from={}/backups/backup", dir.display()),
        &format!("--data-dir={}/1", dir.display()),
        &store,
        "--node-id=1",
        "--region=r1",
        "--peer-address=127.0.0.1:1",
    ]);
    assert_prints(&restored, true, "Attachments: 1 of 1");

    let f = FilesFixture::sign_on(dir, spawn_server(dir, &[&store])).await;
    f.check_sample_chats().await;
    let query = std::fs::read_to_string(sample.join("file-query")).unwrap();
    assert_eq!(f.download_file(&query).await.body, FILE);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_stored_sample_opens() {
    if let Some(sample) = std::env::var_os("NEW_SAMPLE") {
        write_sample(Path::new(&sample)).await;
    }

    let mut samples = list_samples();
    samples.retain(|sample| !is_rich(sample));
    assert!(!samples.is_empty(), "no sample: run `make freeze`");
    for sample in &samples {
        println!("checking {}", sample.display());
        tokio::join!(check_data_directory(sample), check_backup(sample));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_audit_log_of_0_2_0_leaves_the_backups_and_keeps_its_checkpoint() {
    // The sample's second record, and its digest as 0.2.0 stored it.
    let action = "requested a backup from node 1";
    let checkpoint = "cb165efd69b6fbaf2adf51eb98b0762105a6bac00cddf4aad5fc920efa7534d0";
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/samples/0.2.0/data");
    write_tree(&dir.join("1"), read_tree(&sample));
    let file = "chats/1mb8vvyn5c2cvejtvvr5xhd/visitor-1mb8vvypz0j9j477f4hcyke";
    write_tree(&dir.join("store"), [(file.into(), FILE.into())].into());

    let store = format!("--attachments={}/store", dir.display());
    let node = spawn_server(dir, &[&store, "--archive-interval-ms=2000"]);
    wait_until("a file has the record", async || {
        !find_word(&dir.join("1/archive"), action).is_empty()
    })
    .await;
    let count_runs = || node.log().matches("the archive run is complete").count();
    let before = count_runs();
    wait_until("its row is deleted", async || count_runs() > before).await;

    let audit = list_audit_log(&node).await;
    assert_eq!(HEXLOWER.encode(&audit[1].digest), checkpoint);

    let backup = dir.join("backup");
    download_backup(&node, None, &backup).await;
    let bytes = std::fs::read(&backup).unwrap();
    let has_row = |number: u64| {
        let key = [&b"a"[..], &number.to_be_bytes()].concat();
        bytes.windows(key.len()).any(|part| part == key)
    };
    assert_eq!([1, 2].map(has_row), [true, false]);

    let from = format!("--from={}", backup.display());
    let (restored, _) = restore_and_start(dir, 2, &["restore", &from, "--skip-attachments"]);
    assert_eq!(list_audit_log(&restored).await[..2], audit[..2]);
}
