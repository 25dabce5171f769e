//! Tests recovering a cluster from a data directory and restoring one from a backup.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use meridian_blob_store::{BackupIdentity, BackupPart, BackupReader};
use serde_json::Value;

use crate::support;
use crate::support::real::{RealNode, node_binary};
use crate::support::{command, err, meridian, out, repeat_until, test_config_path};

pub fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

pub async fn run_cli(node: &RealNode, args: &[&str]) -> Output {
    let url = node.url();
    let done = meridian(&[args, &["--endpoint", &url, "--timeout", "30s"]].concat()).await;
    assert_eq!(done.status.code(), Some(0), "{}", err(&done));
    done
}

/// Starts a node, creates a chat and a backup, and kills the node. Returns the chat id and backup
/// path.
async fn back_up_and_kill(dir: &Path, old: &Path) -> (String, String) {
    let node = RealNode::start_on(1, "eu-west", old);
    let member = format!("1=eu-west@{}", node.peer);
    run_cli(&node, &["cluster", "init", "--member", &member]).await;
    run_cli(&node, &["apply", "-f", &test_config_path()]).await;
    let start = [
        "chats",
        "start",
        "--queue",
        "support",
        "--language",
        "en",
        "-q",
    ];
    let chat = out(&run_cli(&node, &start).await).trim().to_owned();
    let backup_dir = dir.join("backups").display().to_string();
    let backup = run_cli(&node, &["backup", "create", &backup_dir, "-o", "json"]).await;
    let backup = parse_json(&out(&backup))["file"]
        .as_str()
        .unwrap()
        .to_owned();
    (chat, backup)
}

/// Starts a node on `data`, asserts that it has the chat, and returns the cluster status.
async fn recovered_status(id: u64, data: &Path, chat: &str) -> Value {
    let node = RealNode::start_on(id, "eu-west", data);
    // The cluster already exists; this waits for a leader.
    let member = format!("{id}=eu-west@127.0.0.1:7101");
    run_cli(&node, &["cluster", "init", "--member", &member]).await;
    let status = run_cli(&node, &["cluster", "status", "-o", "json"]).await;
    let timeline = run_cli(&node, &["chats", "explain", chat, "--fresh", "-o", "json"]).await;
    assert_eq!(
        parse_json(&out(&timeline))["events"][0]["kind"],
        "CHAT_EVENT_KIND_ARRIVED"
    );
    parse_json(&out(&status))
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_needs_confirmation_and_keeps_chats() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new, second] = ["old", "new", "second"].map(|name| dir.path().join(name));
    let (chat, backup) = back_up_and_kill(dir.path(), &old).await;
    let (from, to) = (old.display().to_string(), new.display().to_string());
    let recover = [
        ["cluster", "recover"],
        ["--from", &from],
        ["--data-dir", &to],
        ["--node-id", "1"],
        ["--region", "eu-west"],
        ["--peer-address", "127.0.0.1:7101"],
    ];
    let recover = recover.as_flattened();
    let assert_rejected = async |more: &[&str], code: i32, why: &str| {
        let rejected = meridian(&[recover, more].concat()).await;
        assert_eq!(rejected.status.code(), Some(code), "{}", err(&rejected));
        let printed = err(&rejected);
        assert!(
            printed.starts_with("error: ") && printed.contains(why),
            "{printed}"
        );
        assert!(!new.exists(), "nothing is made");
    };

    // Data loss must be accepted explicitly, with or without a terminal.
    assert_rejected(&[], 1, "--accept-loss is missing").await;
    assert_rejected(&["--yes"], 1, "start those nodes instead").await;
    assert_rejected(
        &["--accept-loss"],
        2,
        "Cannot prompt without a terminal; give --yes",
    )
    .await;
    let nowhere = ["--accept-loss", "--yes", "--node-binary", "/nowhere"];
    assert_rejected(&nowhere, 2, "--node-binary: /nowhere does not exist").await;
    // The node binary's error and exit code are passed through.
    let actor = ["--accept-loss", "--yes", "--actor", ""];
    assert_rejected(&actor, 1, "--actor: must be 1 to 119 bytes").await;

    // On a terminal the old cluster must be named.
    let prompted = run_on_terminal(&[recover, &["--accept-loss"]].concat(), "meridian-2\n").await;
    let printed = out(&prompted);
    assert_eq!(prompted.status.code(), Some(1), "{printed}");
    assert!(
        printed.contains("cluster 'meridian' up to log index"),
        "{printed}"
    );
    assert!(printed.contains("start them instead"), "{printed}");
    assert!(
        printed.contains("nothing was changed") && !new.exists(),
        "{printed}"
    );
    let named = run_on_terminal(&[recover, &["--accept-loss"]].concat(), "meridian\n").await;
    let printed = out(&named);
    assert_eq!(named.status.code(), Some(0), "{printed}");
    assert!(
        printed.contains("holds node 1 of the new cluster 'meridian'"),
        "{printed}"
    );

    let made = &recovered_status(1, &new, &chat).await["status"]["origins"][0];
    assert_eq!(made["actor"], "operator:tester", "{made}");
    assert_eq!(
        (&made["from"], &made["lossAccepted"]),
        (&from.as_str().into(), &true.into())
    );
    let again = meridian(&[recover, &["--accept-loss", "--yes"]].concat()).await;
    assert_eq!(again.status.code(), Some(1), "{}", out(&again));
    assert!(err(&again).contains("is not empty"), "{}", err(&again));

    let to = second.display().to_string();
    let restore = [
        ["backup", "restore"],
        ["--from", &backup],
        ["--data-dir", &to],
        ["--node-id", "8"],
        ["--region", "eu-west"],
        ["--peer-address", "127.0.0.1:7101"],
        ["--cluster", "second"],
        ["--actor", "ann"],
        ["-o", "json"],
    ];
    let restored = meridian(restore.as_flattened()).await;
    assert_eq!(restored.status.code(), Some(0), "{}", err(&restored));
    let printed = parse_json(&out(&restored));
    assert_eq!(
        (&printed["nodeId"], &printed["dataDir"]),
        (&"8".into(), &to.into()),
        "{printed}"
    );
    assert!(
        printed["message"]
            .as_str()
            .unwrap()
            .contains("new cluster 'second'"),
        "{printed}"
    );
}

/// Runs the command on a terminal and types `answer` at the prompt. All its output goes to stdout.
async fn run_on_terminal(args: &[&str], answer: &str) -> Output {
    let plain = command(args);
    let words = std::iter::once(plain.get_program()).chain(plain.get_args());
    let words: Vec<&str> = words.map(|word| word.to_str().unwrap()).collect();
    let line = shlex::try_join(words).unwrap();
    let answer = answer.to_owned();
    let run = move || {
        let mut terminal = Command::new("script");
        terminal.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        terminal.env("USER", "tester").env("SHELL", "/bin/sh");
        let terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut terminal = terminal.spawn().unwrap();
        terminal
            .stdin
            .take()
            .unwrap()
            .write_all(answer.as_bytes())
            .unwrap();
        terminal.wait_with_output().unwrap()
    };
    tokio::task::spawn_blocking(run).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn verifies_backups_and_data_directories() {
    let dir = tempfile::tempdir().unwrap();
    let old = dir.path().join("old");
    let (_, backup) = back_up_and_kill(dir.path(), &old).await;
    let temporary = tempfile::tempdir().unwrap();
    for what in [backup, old.display().to_string()] {
        let mut verify = Command::new(node_binary());
        let printed = support::run({
            verify.env("TMPDIR", temporary.path());
            verify.args(["verify", &what]).stdout(Stdio::piped());
            verify
        });
        let printed = printed.await;
        let whole = format!("{what} is intact: cluster 'meridian' up to log index ");
        assert!(
            out(&printed).starts_with(&whole),
            "{}{}",
            out(&printed),
            err(&printed)
        );
        assert!(
            out(&printed).contains("written by node 1"),
            "{}",
            out(&printed)
        );
        let mut copies = temporary.path().read_dir().unwrap();
        assert!(copies.next().is_none(), "a copy of {what} is left");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_node_gives_a_backup_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let data = |id: u64| dir.path().join(id.to_string());
    let [first, second, third] = [1, 2, 3].map(|id| RealNode::start_on(id, "eu-west", &data(id)));
    let members = [(1, &first), (2, &second), (3, &third)]
        .map(|(id, node)| format!("--member={id}=eu-west@{}", node.peer));
    let init = ["cluster", "init", &members[0], &members[1], &members[2]];
    run_cli(&first, &init).await;
    run_cli(&first, &["apply", "-f", &test_config_path()]).await;
    let backups = dir.path().join("backups").display().to_string();
    let create = ["backup", "create", &backups, "-o", "json"];
    run_cli(&first, &create).await;

    // The first node returns on another peer port, and reaches no other node.
    drop(first);
    let mut isolated = Command::new(node_binary());
    isolated.arg("--peer-address-override=2=127.0.0.1:1,3=127.0.0.1:1");
    let ports = meridian_local_cluster::free_ports(2).unwrap();
    let first = RealNode::start_command(isolated, 1, "eu-west", &data(1), (ports[0], ports[1]));
    let start = ["chats", "start", "--queue=support", "--language=en", "-q"];
    let chat = out(&run_cli(&second, &start).await);
    let show = ["chats", "show", chat.trim(), "--fresh", "-o", "json"];
    let shown = parse_json(&out(&run_cli(&second, &show).await));
    let chat_index = support::read_u64(&shown["logIndex"]).unwrap();
    let listening = async {
        while tokio::net::TcpStream::connect(first.client).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let listening = tokio::time::timeout(Duration::from_secs(60), listening);
    listening.await.unwrap();

    let both = format!("--endpoint={},{}", first.url(), second.url());
    let current = meridian(&[&create[..], &[&both, "--allow-stale"]].concat()).await;
    let current = parse_json(&out(&current));
    assert_eq!(current["endpoint"], second.url());
    assert_eq!(current["stale"], false);
    assert!(support::read_u64(&current["logIndex"]) >= Some(chat_index));

    let alone = format!("--endpoint={}", first.url());
    let alone = [&create[..], &[&alone, "--timeout=2s"]].concat();
    let is_decided = |output: &std::process::Output| {
        output.status.success() || err(output).contains("--allow-stale")
    };
    let refused = repeat_until(async || meridian(&alone).await, is_decided).await;
    assert!(!refused.status.success(), "{}", out(&refused));
    assert!(err(&refused).contains("--allow-stale"), "{}", err(&refused));
    let insist = async || meridian(&[&alone[..], &["--allow-stale"]].concat()).await;
    let stale = repeat_until(insist, |output| output.status.success()).await;
    assert!(stale.status.success(), "{}", err(&stale));
    let stale = parse_json(&out(&stale));
    assert_eq!(stale["stale"], true);
    assert!(support::read_u64(&stale["logIndex"]).unwrap() < chat_index);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manual_backup_has_the_key_and_the_files_of_a_scheduled_one() {
    let dir = tempfile::tempdir().unwrap();
    let [key, files, scheduled, manual] = ["key", "files", "scheduled", "manual"]
        .map(|name| dir.path().join(name).display().to_string());
    let recipient = out(&meridian(&["backup", "keygen", &key]).await);
    let mut start = Command::new(node_binary());
    start.args(["--attachments", &files, "--backup-to", &scheduled]);
    start.env("MERIDIAN_BACKUP_RECIPIENT", recipient);
    let ports = meridian_local_cluster::free_ports(2).unwrap();
    let data = dir.path().join("data");
    let node = RealNode::start_command(start, 1, "eu-west", &data, (ports[0], ports[1]));
    let member = format!("1=eu-west@{}", node.peer);
    run_cli(&node, &["cluster", "init", "--member", &member]).await;
    run_cli(&node, &["apply", "-f", &test_config_path()]).await;
    let start = ["chats", "start", "--queue=support", "--language=en", "-q"];
    let chat = out(&run_cli(&node, &start).await);
    let folder = Path::new(&files).join("chats").join(chat.trim());
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("visitor-1"), "a file").unwrap();

    for copied in [1, 0] {
        let created = run_cli(&node, &["backup", "create", &manual, "-o", "json"]).await;
        let created = parse_json(&out(&created));
        assert_eq!(created["encrypted"], true, "{created}");
        assert_eq!(created["parts"], 1, "{created}");
        assert_eq!(created["copiedParts"], copied, "{created}");
    }
    let identity = BackupIdentity::read_file(key.as_ref()).unwrap();
    let reader = BackupReader::open(manual.as_ref(), Some(identity), dir.path(), None).await;
    let reader = reader.unwrap();
    let part = BackupPart::attachment(chat.trim(), "visitor-1", 6).unwrap();
    let mut content = Vec::new();
    reader.read_part(&part, &mut content).await.unwrap();
    assert_eq!(content, b"a file");

    let doctor = ["doctor", "--endpoint", &node.url()];
    let aged = async { while !err(&meridian(&doctor).await).contains("the newest backup is") {} };
    let aged = tokio::time::timeout(Duration::from_secs(60), aged);
    aged.await.expect("doctor shows the backup's age");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_rejects_a_private_key_without_printing_it() {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key");
    meridian(&["backup", "keygen", key.to_str().unwrap()]).await;
    let text = std::fs::read_to_string(&key).unwrap();
    let private = text.lines().last().unwrap();

    let mut start = Command::new(node_binary());
    start.args(["--node-id=1", "--data-dir=/dev/null"]);
    start.env("MERIDIAN_BACKUP_RECIPIENT", private);
    let printed = err(&support::run(start).await);
    assert!(printed.contains("is not a public key"), "{printed}");
    assert!(!printed.contains(private));
}
