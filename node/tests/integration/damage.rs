//! Damages the files of a killed node, and checks that only the damaged part is lost.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use jiff::Timestamp;
use meridian_local_cluster::free_ports;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::*;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;
use tonic::{Code, Status};

use crate::backup::{output_text, run_offline, start_chat};
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{PROGRAM, Process, spawn_node, start_steady_cluster, wait_ready, wait_until};

const CHATS: usize = 30;

/// The contents of a directory's files, by their paths in it.
type FileTree = BTreeMap<PathBuf, Vec<u8>>;

/// A chat whose message the node has acknowledged.
struct SentChat {
    id: String,
    message: ConversationEntry,
    /// The length of the last write-ahead log after the acknowledgement; 0 = before that log.
    log_bytes: usize,
}

/// The data of a single node that was killed.
struct KilledNode {
    /// Holds its backups.
    dir: TempDir,
    files: FileTree,
    chats: Vec<SentChat>,
}

#[derive(Clone, Copy, Debug)]
enum DamageKind {
    Flip { at: usize, bit: u8 },
    Cut { at: usize },
    Delete,
}

/// The end of one trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TrialOutcome {
    /// The node starts, and serves every chat.
    Harmless,
    /// A recovery has every chat.
    Recovered,
    /// A recovery has the chats before the damage, and says from when on it lost the others.
    PartlyRecovered,
    /// The recovery names the backup.
    BackupNamed,
}

fn read_tree(root: &Path) -> FileTree {
    let mut files = FileTree::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let name = path.strip_prefix(root).unwrap().to_owned();
                files.insert(name, std::fs::read(path).unwrap());
            }
        }
    }
    files
}

fn write_tree(root: &Path, files: &FileTree) {
    for (name, content) in files {
        let path = root.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
}

/// Lists the files in a folder whose names contain `part`, in the order of their names.
fn list_files(folder: &Path, part: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.file_name().unwrap().to_string_lossy().contains(part));
    paths.sort();
    paths
}

fn has_name(file: &Path, part: &str) -> bool {
    file.to_string_lossy().contains(part)
}

fn spawn_alone(dir: &Path, flags: &[&str]) -> Process {
    let ports = free_ports(2).unwrap();
    spawn_node(dir, 1, ports[0], ports[1], flags)
}

/// Starts a cluster of one node in `dir/1`, and waits for its first backup in `dir/backups`.
async fn start_with_backups(dir: &Path, interval_seconds: u32) -> Process {
    let recipient = meridian_blob_store::create_key_file(&dir.join("key")).unwrap();
    let flags = [
        format!("--backup-to={}", dir.join("backups").display()),
        format!("--backup-recipient={recipient}"),
        format!("--backup-interval-seconds={interval_seconds}"),
    ];
    let node = spawn_alone(dir, &flags.each_ref().map(String::as_str));

    let members = vec![Member {
        node_id: 1,
        region_id: "r1".into(),
        peer_address: node.peer_listen.to_string(),
        ..Default::default()
    }];
    let request = InitializeClusterRequest { members };
    wait_until("the cluster is formed", async || {
        let mut admin = AdminServiceClient::new(node.channel.clone());
        admin.initialize_cluster(request.clone()).await.is_ok()
    })
    .await;

    configure_team(std::slice::from_ref(&node)).await;
    let has_backup = async || !list_files(&dir.join("backups"), ".backup").is_empty();
    wait_until("the first backup is written", has_backup).await;
    node
}

async fn configure_team(nodes: &[Process]) {
    let anna = support_agent("anna", "r1", "en", 1);
    apply_config(nodes, always_open(Queue::default(), vec![anna])).await;
}

async fn read_message(node: &Process, chat_id: &str) -> Result<Option<ConversationEntry>, Status> {
    let request = ListEntriesRequest {
        chat_id: chat_id.to_owned(),
        ..Default::default()
    };
    let mut client = ConversationServiceClient::new(node.channel.clone());
    match client.list_messages(request).await {
        Ok(page) => {
            let mut entries = page.into_inner().entries.into_iter();
            Ok(entries.find(|entry| !entry.text.is_empty()))
        }
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(status),
    }
}

async fn send_chat(node: &Process, number: usize) -> SentChat {
    let visitor = format!("visitor-{number}");
    let id = start_chat(std::slice::from_ref(node), &visitor)
        .await
        .chat_id;
    let request = SendMessagesRequest {
        chat_id: id.clone(),
        sender_id: "page".into(),
        first_sequence: 1,
        messages: vec![OutgoingMessage {
            text: format!("Where is parcel number {number}?"),
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut client = ConversationServiceClient::new(node.channel.clone());
    client.send_messages(request).await.unwrap();

    SentChat {
        message: read_message(node, &id).await.unwrap().expect("the message"),
        id,
        log_bytes: 0,
    }
}

/// Waits until a node is ready, or has exited. Returns true if it is ready.
async fn wait_started(node: &mut Process) -> bool {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let url = format!("http://{}/readyz", node.listen);
    let ready = wait_until("the node is ready or exits", async || {
        let response = client.get(&url).send().await;
        response.is_ok_and(|response| response.status() == 200)
    });

    tokio::select! {
        () = ready => true,
        status = node.exit() => {
            assert_eq!(status.code(), Some(1), "{}", node.log_tail());
            false
        }
    }
}

impl KilledNode {
    /// Leaves a third of the chats in tables and a snapshot, and the rest in the write-ahead log.
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("1");
        let mut node = start_with_backups(dir.path(), 86_400).await;
        let mut chats = Vec::new();
        for number in 0..CHATS / 3 {
            chats.push(send_chat(&node, number).await);
        }
        let mut admin = AdminServiceClient::new(node.channel.clone());
        let request = CreateSnapshotRequest::default();
        admin.create_snapshot(request).await.unwrap();
        node.stop_cleanly().await;
        node.restart();
        wait_ready(&node).await;

        for number in CHATS / 3..CHATS {
            let chat = send_chat(&node, number).await;
            let log = list_files(&data.join("db"), ".log").pop().unwrap();
            let log_bytes = log.metadata().unwrap().len() as usize;
            chats.push(SentChat { log_bytes, ..chat });
        }
        node.kill();

        let files = read_tree(&data);
        Self { dir, files, chats }
    }

    /// Lists the names and lengths of the files that are not empty, and have `part` in their path.
    fn find_files(&self, part: &str) -> Vec<(&Path, usize)> {
        let files = self.files.iter();
        let found = files.filter(|(name, content)| has_name(name, part) && !content.is_empty());
        found
            .map(|(name, content)| (name.as_path(), content.len()))
            .collect()
    }

    fn run_recovery(&self, from: &Path, to: &Path) -> Output {
        let mut command = Command::new(PROGRAM);
        command.args(["recover", "--accept-loss", "--node-id=1", "--region=r1"]);
        command.args(["--peer-address=127.0.0.1:7101", "--actor=ann"]);
        command.arg("--from").arg(from).arg("--data-dir").arg(to);
        command.env("MERIDIAN_BACKUP_TO", self.dir.path().join("backups"));
        command.output().unwrap()
    }

    /// Starts a node on damaged files, and recovers them if it does not serve every chat.
    async fn play_trial(&self, file: &Path, damage: DamageKind) -> TrialOutcome {
        println!("{}: {damage:?}", file.display());
        let mut files = self.files.clone();
        match damage {
            DamageKind::Flip { at, bit } => files.get_mut(file).unwrap()[at] ^= 1 << bit,
            DamageKind::Cut { at } => files.get_mut(file).unwrap().truncate(at),
            DamageKind::Delete => drop(files.remove(file)),
        }
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("1");
        write_tree(&data, &files);

        let mut node = spawn_alone(dir.path(), &[]);
        if wait_started(&mut node).await {
            let mut has_error = false;
            for chat in &self.chats {
                match read_message(&node, &chat.id).await {
                    Ok(found) => assert_eq!(found.as_ref(), Some(&chat.message)),
                    Err(_) => has_error = true,
                }
            }
            if !has_error {
                return TrialOutcome::Harmless;
            }
            node.kill();
        } else if !node.log().contains("node started") {
            let error = node.log_tail();
            assert!(read_tree(&data) == files, "the start has written: {error}");
            let is_snapshot = has_name(file, "snapshots/");
            assert!(is_snapshot || error.contains("--accept-loss"), "{error}");
        }

        self.recover_and_check(dir.path(), file, damage).await
    }

    async fn recover_and_check(&self, dir: &Path, file: &Path, damage: DamageKind) -> TrialOutcome {
        let data = dir.join("1");
        let new = dir.join("new");
        let before = read_tree(&data);
        let recovered = self.run_recovery(&data, &new.join("1"));
        let summary = output_text(&recovered);
        assert!(read_tree(&data) == before, "the recovery has written");

        let is_table = has_name(file, ".sst") || has_name(file, "MANIFEST");
        if !recovered.status.success() {
            let backup = list_files(&self.dir.path().join("backups"), ".backup").pop();
            assert!(
                summary.contains(backup.unwrap().to_str().unwrap()),
                "{summary}"
            );
            assert!(is_table, "nothing was recovered: {summary}");
            return TrialOutcome::BackupNamed;
        }

        let intact_bytes = match damage {
            _ if !has_name(file, ".log") => usize::MAX,
            DamageKind::Flip { at, .. } | DamageKind::Cut { at } => at,
            DamageKind::Delete => 0,
        };
        let node = spawn_alone(&new, &[]);
        wait_ready(&node).await;
        let mut outcome = TrialOutcome::Recovered;
        for chat in &self.chats {
            let sent_at = chat.message.created_at.unwrap();
            let sent_at = Timestamp::new(sent_at.seconds, sent_at.nanos).unwrap();
            let lost_from = parse_loss(&summary);

            if let Some(found) = read_message(&node, &chat.id).await.unwrap() {
                assert_eq!(found, chat.message);
                assert!(lost_from.is_none_or(|from| sent_at <= from), "{summary}");
            } else {
                assert!(is_table || chat.log_bytes > intact_bytes, "{summary}");
                assert!(lost_from.is_some_and(|from| sent_at >= from), "{summary}");
                outcome = TrialOutcome::PartlyRecovered;
            }
        }
        outcome
    }
}

/// Returns the time from which a recovery says that it has lost writes.
fn parse_loss(summary: &str) -> Option<Timestamp> {
    let (_, rest) = summary.split_once("the readable data ends at ")?;
    Some(rest.split_once(',')?.0.parse().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_log_loses_only_the_writes_after_the_damage() {
    let killed = KilledNode::new().await;
    let (log, _) = killed.find_files(".log")[0];
    let at = killed.chats[CHATS / 2].log_bytes + 10;

    for damage in [
        DamageKind::Flip { at, bit: 0 },
        DamageKind::Cut { at },
        DamageKind::Delete,
    ] {
        let outcome = killed.play_trial(log, damage).await;
        assert_eq!(outcome, TrialOutcome::PartlyRecovered);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_damaged_files_are_recovered_or_lead_to_the_backup() {
    let killed = KilledNode::new().await;
    let flip = |at| DamageKind::Flip { at, bit: 1 };

    for (name, damage, expected) in [
        (
            "CURRENT",
            DamageKind::Cut { at: 0 },
            TrialOutcome::Recovered,
        ),
        ("synced", flip(0), TrialOutcome::Recovered),
        (".snap", flip(200), TrialOutcome::Recovered),
        ("MANIFEST", flip(20), TrialOutcome::BackupNamed),
    ] {
        let (file, _) = killed.find_files(name)[0];
        assert_eq!(killed.play_trial(file, damage).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-variants"]
async fn variant_a_hundred_flipped_bits_and_twenty_cut_logs() {
    let killed = KilledNode::new().await;
    let mut random = StdRng::seed_from_u64(126);

    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for round in 0..120 {
        // Most files are of little consequence, so the others get rounds of their own.
        let is_flip = round < 100;
        let part = ["", "", ".sst", "MANIFEST", ".log"][if is_flip { round % 5 } else { 4 }];
        let files = killed.find_files(part);
        let (file, length) = files[random.random_range(0..files.len())];
        let at = random.random_range(0..length);
        let bit = random.random_range(0..8);
        let damage = if is_flip {
            DamageKind::Flip { at, bit }
        } else {
            DamageKind::Cut { at }
        };

        let outcome = killed.play_trial(file, damage).await;
        println!("  {outcome:?}");
        *counts.entry(outcome).or_default() += 1;
    }

    println!("{counts:?}");
    assert_eq!(counts.len(), 4, "an outcome never occurred: {counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_node_with_other_voters_is_told_to_be_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = start_steady_cluster(dir.path(), &[]).await;
    configure_team(&nodes).await;
    let node = &mut nodes[2];
    let data = dir.path().join("3");
    let verify = || run_offline(&["verify", data.to_str().unwrap()]);

    start_chat(std::slice::from_ref(&*node), "early").await;
    let log = list_files(&data.join("db"), ".log").pop().unwrap();
    let intact_bytes = log.metadata().unwrap().len() as usize;
    for visitor in ["late", "later", "last"] {
        start_chat(std::slice::from_ref(&*node), visitor).await;
    }
    let running = output_text(&verify());
    assert!(running.contains("in use by another process"), "{running}");

    node.stop_cleanly().await;
    let content = std::fs::read(&log).unwrap();
    std::fs::write(&log, &content[..intact_bytes]).unwrap();
    node.restart();
    assert!(!wait_started(node).await);
    let error = node.log_tail();
    assert!(error.contains("join-token NEW_ID --replaces 3"), "{error}");
    assert!(!error.contains("--accept-loss"), "{error}");

    let verified = verify();
    let summary = output_text(&verified);
    assert!(!verified.status.success(), "{summary}");
    assert!(parse_loss(&summary).is_some(), "{summary}");
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_on_the_nodes_disk_give_way_when_it_fills() {
    let dir = tempfile::tempdir().unwrap();
    let list_backups = || list_files(&dir.path().join("backups"), ".backup");
    let has_finding = async |node: &Process, text: &str| {
        let mut admin = AdminServiceClient::new(node.channel.clone());
        let response = admin.diagnose(DiagnoseRequest {}).await;
        response.is_ok_and(|response| format!("{response:?}").contains(text))
    };

    let mut node = start_with_backups(dir.path(), 1).await;
    wait_until("there are two backups", async || list_backups().len() >= 2).await;
    assert!(has_finding(&node, "are lost with that disk").await);
    node.stop_cleanly().await;
    let newest = list_backups().pop().unwrap();

    // No disk has this reserve free.
    node.arguments.push("--disk-reserve-mib=1000000000".into());
    node.restart();
    let has_no_room = async || has_finding(&node, "has no room for a backup").await;
    wait_until("doctor names the cause", has_no_room).await;
    assert_eq!(list_backups(), [newest]);
}
