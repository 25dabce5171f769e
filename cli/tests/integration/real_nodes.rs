//! Runs the CLI against a real node.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, Read as _};
use std::process::Command;

use meridian_local_cluster::PATIENCE;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::settings_service_client::SettingsServiceClient;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::support::real::{RealNode, steady_node_command};
use crate::support::{command, err, meridian, out, read_u64, repeat_until, run, test_config_path};

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn applies_config_and_explains_a_chat() {
    let node = RealNode::start();
    let url = node.url();
    let cli = async |args: &[&str]| {
        let common = ["--endpoint", &url, "--timeout", "30s"];
        meridian(&[args, &common].concat()).await
    };
    // The node may still be starting; this waits for it.
    let member = format!("1=eu-west@{}", node.peer);
    let formed = cli(&["cluster", "init", "--member", &member]).await;
    assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));

    let leader = parse_json(&out(&cli(&["cluster", "leader", "-o", "json"]).await));
    let who = (&leader["leaderId"], &leader["regionId"]);
    assert_eq!(who, (&"1".into(), &"eu-west".into()), "{leader}");
    assert_eq!(leader["followsSun"], true, "{leader}");
    let rejected = cli(&["cluster", "leader", "--pin", "mars"]).await;
    let printed = err(&rejected);
    assert!(
        printed.contains("region_id: the cluster has no node"),
        "{printed}"
    );
    assert!(
        printed.contains("name a region with a voter: eu-west"),
        "{printed}"
    );

    let file = test_config_path();
    let first = cli(&["apply", "-f", &file, "-o", "json"]).await;
    assert_eq!(first.status.code(), Some(0), "{}", err(&first));
    let changes = parse_json(&out(&first));
    let kinds = changes["changes"].as_array().unwrap().iter();
    let kinds: Vec<_> = kinds
        .filter_map(|change| change["change"].as_str())
        .collect();
    let added = kinds.iter().filter(|kind| **kind == "CHANGE_KIND_ADDED");
    assert_eq!(added.count(), 9, "{changes}");
    assert!(!kinds.contains(&"CHANGE_KIND_REMOVED"), "{changes}");
    assert!(read_u64(&changes["logIndex"]) > Some(0), "{changes}");
    let again = cli(&["apply", "-f", &file]).await;
    assert_eq!(out(&again), "nothing to change\n", "{}", err(&again));

    // Applying the shown configuration changes nothing.
    let dir = tempfile::tempdir().unwrap();
    let shown = dir.path().join("shown.yaml");
    std::fs::write(&shown, out(&cli(&["config", "show"]).await)).unwrap();
    let shown = shown.display().to_string();
    let same = cli(&["apply", "-f", &shown, "--prune", "--yes"]).await;
    assert_eq!(out(&same), "nothing to change\n", "{}", err(&same));

    // Only the node knows which languages exist. Its error is mapped to a line and column of the
    // file.
    let bad = dir.path().join("bad.yaml");
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text.replace("language: pt-PT", "language: qq");
    let line = 1 + text.lines().position(|l| l.contains("qq")).unwrap();
    std::fs::write(&bad, text).unwrap();
    let bad = bad.display().to_string();
    let rejected = cli(&["apply", "-f", &bad]).await;
    assert_eq!(rejected.status.code(), Some(4), "{}", out(&rejected));
    let named = format!("error: {bad}:{line}:");
    let printed = err(&rejected);
    assert!(printed.contains(&named), "{printed}");
    assert!(printed.contains("agents[0].languages[0]"), "{printed}");
    assert_eq!(
        out(&cli(&["apply", "-f", &file]).await),
        "nothing to change\n"
    );

    let ask_for = [
        "chats",
        "start",
        "--queue",
        "support",
        "--language",
        "pt-BR",
        "-q",
    ];
    let started = cli(&ask_for).await;
    let id = out(&started).trim().to_owned();
    let explained = cli(&["chats", "explain", &id, "--fresh", "-o", "json"]).await;
    assert_eq!(explained.status.code(), Some(0), "{}", err(&explained));
    let timeline = parse_json(&out(&explained));
    let arrived = &timeline["events"][0];
    assert_eq!(arrived["kind"], "CHAT_EVENT_KIND_ARRIVED", "{timeline}");
    assert!(read_u64(&arrived["logIndex"]) > Some(0), "{timeline}");
    let candidates = timeline["candidates"].as_array().unwrap();
    let bruno = candidates.iter().find(|c| c["agentId"] == "bruno");
    assert_eq!(bruno.unwrap()["rule"], "presence", "{timeline}");
    let page = cli(&["chats", "explain", &id, "--fresh"]).await;
    assert!(out(&page).contains("Timeline"), "{}", out(&page));

    // Each version is listed, can be shown and can be restored.
    let changed = dir.path().join("changed.yaml");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&changed, text.replace("name: \"12\"", "name: Bruno")).unwrap();
    let changed = changed.display().to_string();
    let by_ann = ["apply", "-f", &changed, "--actor", "ann"];
    let applied = cli(&by_ann).await;
    assert!(out(&applied).contains("1 changed"), "{}", out(&applied));
    let history = cli(&["config", "history", "-o", "json"]).await;
    assert_eq!(history.status.code(), Some(0), "{}", err(&history));
    let history = parse_json(&out(&history));
    assert_eq!(history[0]["version"], "2", "{history}");
    assert_eq!(history[0]["actor"], "operator:ann", "{history}");
    assert_eq!(history[0]["changes"][0]["id"], "bruno", "{history}");
    assert_eq!(history[1]["changed"], 9, "{history}");
    let former = out(&cli(&["config", "show", "--version", "1"]).await);
    assert_eq!(former, std::fs::read_to_string(&shown).unwrap());
    assert_eq!(
        out(&cli(&["config", "show", "--version", "0"]).await).trim(),
        "{}"
    );
    let never = cli(&["config", "show", "--version", "3"]).await;
    assert!(err(&never).contains("version"), "{}", err(&never));
    let back = cli(&["apply", "-f", &shown, "--prune", "--yes"]).await;
    assert!(out(&back).contains("name: Bruno -> 12"), "{}", out(&back));
    // Each event records its configuration version.
    let timeline = parse_json(&out(&cli(&["chats", "explain", &id, "-o", "json"]).await));
    assert_eq!(timeline["events"][0]["version"], "1", "{timeline}");

    // A field that a file leaves out stays, also when several files change one object at once.
    let write = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let renamed = write("renamed.yaml", "workspace: {name: Renamed}\n");
    let renamed = out(&cli(&["apply", "-f", &renamed]).await);
    let only = "~ workspace\n    name: Example Airlines -> Renamed\n0 added, 1 changed, 0 removed";
    assert!(renamed.starts_with(only), "{renamed}");
    let fields = [
        "priority: 3",
        "max_size: 77",
        "sticky: 1h",
        "simultaneous_offers: 2",
    ];
    let files = fields.map(|field| write(field, &format!("queues: [{{id: support, {field}}}]\n")));
    let [a, b, c, d] = files.each_ref().map(|file| ["apply", "-f", file]);
    let all = tokio::join!(cli(&a), cli(&b), cli(&c), cli(&d));
    for applied in [all.0, all.1, all.2, all.3] {
        assert_eq!(applied.status.code(), Some(0), "{}", err(&applied));
    }
    let support = out(&cli(&["config", "show", "queue", "support"]).await);
    for field in fields {
        assert!(support.contains(field), "{field} is lost: {support}");
    }

    // The doctor reports likely mistakes with a fix. A single voter is a warning, not a notice.
    let lonely = dir.path().join("lonely.yaml");
    std::fs::write(&lonely, "queues: [{id: lonely}]\n").unwrap();
    let lonely = lonely.display().to_string();
    let applied = cli(&["apply", "-f", &lonely]).await;
    assert_eq!(applied.status.code(), Some(0), "{}", err(&applied));
    let found = cli(&["doctor", "-o", "json"]).await;
    assert_eq!(found.status.code(), Some(1), "{}", out(&found));
    let found = parse_json(&out(&found));
    let about = |about: &str| {
        let mut found = found.as_array().into_iter().flatten();
        found.find(|f| f["subject"] == about).cloned()
    };
    let queue = about("queue lonely").expect("a finding for the queue without agents");
    assert_eq!(queue["severity"], "warning", "{queue}");
    assert!(queue["fix"].as_str().is_some_and(|c| c.contains("queues")));
    let voter = about("membership").expect("one voter alone");
    assert_eq!(voter["severity"], "warning", "{voter}");
    let backups = about("backups").expect("no backups");
    assert_eq!(backups["severity"], "warning", "{backups}");
    assert!(
        about("state").is_none() && about("queue support").is_none(),
        "{found}"
    );

    // Complete backups can be taken of the current state and of an earlier index.
    let backup_dir = dir.path().join("backups").display().to_string();
    let now = parse_json(&out(
        &cli(&["backup", "create", &backup_dir, "-o", "json"]).await
    ));
    let file = now["file"].as_str().unwrap();
    assert_eq!(
        std::fs::metadata(file).unwrap().len(),
        read_u64(&now["bytes"]).unwrap(),
        "{now}"
    );
    let index = arrived["logIndex"].as_str().unwrap().to_owned();
    let then = [
        "backup",
        "create",
        &backup_dir,
        "--at-index",
        &index,
        "-o",
        "json",
    ];
    let then = parse_json(&out(&cli(&then).await));
    assert_eq!(then["logIndex"], arrived["logIndex"], "{then}");
    assert_ne!(then["stateHash"], now["stateHash"]);
    let long_ago = ["backup", "create", &backup_dir, "--at", "2001-01-01T00:00Z"];
    let rejected = cli(&long_ago).await;
    assert_ne!(rejected.status.code(), Some(0), "{}", out(&rejected));
    let store = meridian_blob_store::BackupStore::new(backup_dir.as_ref()).unwrap();
    let attempts = store.list_attempts().await.unwrap();
    assert_eq!(attempts.len(), 2, "the failed backup left a file");

    let status = cli(&["cluster", "status", "-o", "json"]).await;
    assert_eq!(status.status.code(), Some(0), "{}", out(&status));
    assert_eq!(parse_json(&out(&status))["status"]["leaderId"], "1");
    let ready = cli(&["wait", "cluster", "--for", "ready"]).await;
    assert_eq!(ready.status.code(), Some(0), "{}", err(&ready));
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_can_accept_a_requeued_chat() {
    let node = RealNode::start();
    let url = node.url();
    let common = ["--endpoint", &url, "--timeout", "30s"];
    let cli = async |args: &[&str]| {
        let done = meridian(&[args, &common].concat()).await;
        assert_eq!(done.status.code(), Some(0), "{args:?}: {}", err(&done));
        out(&done).trim().to_owned()
    };
    let member = format!("1=eu-west@{}", node.peer);
    cli(&["cluster", "init", "--member", &member]).await;
    cli(&["apply", "-f", &test_config_path()]).await;
    let work = ["agents", "work", "--agent", "bruno", "--talk", "1h"];
    let mut agent = command(&[&work[..], &common[..]].concat()).spawn().unwrap();
    let stdout = agent.stdout.take().unwrap();
    let (sender, mut lines) = tokio::sync::mpsc::unbounded_channel();
    std::thread::spawn(move || {
        let lines = std::io::BufReader::new(stdout).lines();
        lines
            .map_while(Result::ok)
            .try_for_each(|line| sender.send(line))
    });
    let mut wait_for_line = async |words: &str| {
        let line = async {
            loop {
                let line = lines.recv().await.expect("the session goes on");
                if line.contains(words) {
                    return;
                }
            }
        };
        let heard = tokio::time::timeout(PATIENCE, line).await;
        heard.unwrap_or_else(|_| panic!("'{words}' never came"));
    };

    let start = ["chats", "start", "--queue", "support", "-q", "--language"];
    let chat = cli(&[&start[..], &["pt-BR"]].concat()).await;
    for _ in 0..2 {
        wait_for_line(&format!("offer of {chat}")).await;
        wait_for_line(&format!("chat {chat} is active")).await;
        // A supervisor moves the chat back to the queue, where this agent is the only one.
        cli(&["chats", "move", &chat, "--queue", "support"]).await;
    }
    kill_process(Pid::from_child(&agent), Signal::TERM).unwrap();
    wait_for_line("signed off").await;
    agent.wait().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn shipped_examples_apply() {
    let node = RealNode::start();
    let url = node.url();
    let member = format!("1=eu-west@{}", node.peer);
    let example = |name: &str| format!("{}/../deploy/examples/{name}", env!("CARGO_MANIFEST_DIR"));
    let (world, policy) = (example("config.yaml"), example("policy.yaml"));
    for args in [
        &["cluster", "init", "--member", &member][..],
        &["apply", "-f", &world],
        &["apply", "-f", &policy, "--prune", "--yes"],
    ] {
        operate(&url, args).await;
    }

    check_saves_keep_other_settings(&url).await;
    let team = example("team.yaml");
    operate(
        &url,
        &["apply", "-f", &team, "--prune", "--yes", "--overwrite"],
    )
    .await;
}

async fn operate(url: &str, args: &[&str]) -> String {
    let output = meridian(&[args, &["--endpoint", url, "--timeout", "30s"]].concat()).await;
    assert_eq!(output.status.code(), Some(0), "{args:?}: {}", err(&output));
    out(&output)
}

/// Saves the settings unchanged. Then renames every object, and undoes that.
async fn check_saves_keep_other_settings(url: &str) {
    let shown = operate(url, &["config", "show"]).await;
    let mut client = SettingsServiceClient::connect(url.to_owned())
        .await
        .unwrap();
    let read = client.get_settings(api::GetSettingsRequest {}).await;
    let read = read.unwrap().into_inner();
    let before = read.settings.unwrap();
    let build_request = |id: &str, after: api::Configuration| api::EditSettingsRequest {
        request_id: id.into(),
        edit: Some(api::SettingsEdit {
            before: Some(before.clone()),
            after: Some(after),
        }),
        ..Default::default()
    };

    let unchanged = client.edit_settings(build_request("same", before.clone()));
    assert_eq!(unchanged.await.unwrap().into_inner().version, read.version);

    let mut after = before.clone();
    let workspace = after.workspace.as_mut().unwrap();
    let mut names = vec![&mut workspace.name];
    names.extend(workspace.widgets.iter_mut().map(|w| &mut w.title));
    names.extend(workspace.topics.iter_mut().map(|t| &mut t.name));
    names.extend(after.queues.iter_mut().map(|q| &mut q.name));
    let own = after
        .schedules
        .iter_mut()
        .filter(|s| !s.id.contains(".break-"));
    names.extend(own.map(|s| &mut s.name));
    names.into_iter().for_each(|name| name.push('!'));
    let saved = client.edit_settings(build_request("rename", after)).await;
    let saved = saved.unwrap().into_inner();
    let fields: BTreeSet<_> = saved.changes.iter().map(|c| c.field.as_str()).collect();
    assert_eq!(fields, BTreeSet::from(["name", "title"]));

    let undo = api::UndoSettingsRequest {
        request_id: "undo".into(),
        version: saved.version,
        ..Default::default()
    };
    client.undo_settings(undo).await.unwrap();
    let without_comments = |text: &str| -> Vec<String> {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines.map(str::to_owned).collect()
    };
    let restored = operate(url, &["config", "show"]).await;
    assert_eq!(without_comments(&restored), without_comments(&shown));
}

/// Returns the contents of a support bundle, by file name.
fn unpack_bundle(file: &std::path::Path) -> BTreeMap<String, String> {
    let file = std::fs::File::open(file).unwrap();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
    let entries = archive.entries().unwrap().map(|entry| {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().file_name().unwrap().to_owned();
        let mut text = String::new();
        entry.read_to_string(&mut text).unwrap();
        (name.into_string().unwrap(), text)
    });
    entries.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn support_bundle_has_no_personal_data() {
    let node = RealNode::start();
    let url = node.url();
    let dir = tempfile::tempdir().unwrap();
    let cli = async |args: &[&str]| {
        let common = ["--endpoint", &url, "--timeout", "30s"];
        let output = meridian(&[args, &common].concat()).await;
        assert_eq!(output.status.code(), Some(0), "{args:?}: {}", err(&output));
        output
    };
    let member = format!("1=eu-west@{}", node.peer);
    cli(&["cluster", "init", "--member", &member]).await;
    cli(&["wait", "cluster", "--for", "healthy"]).await;
    cli(&["keys", "create", "early", "--role", "visitor"]).await;

    // Put names, messages and addresses everywhere that they can be stored.
    let world = dir.path().join("config.yaml");
    let text = std::fs::read_to_string(test_config_path()).unwrap();
    let text = text.replace("id: ana", "id: zelda.quux");
    let text = text.replace("Ana Sousa", "Zelda Quuxfeather");
    std::fs::write(&world, text).unwrap();
    let world = world.display().to_string();
    cli(&["apply", "-f", &world, "--actor", "wilhelmina"]).await;
    let start = [
        "chats",
        "start",
        "--queue",
        "support",
        "--language",
        "pt-BR",
    ];
    let visitor = [
        "--visitor",
        "visitor-kowalski",
        "--topic",
        "my word is hunter2",
    ];
    let id = out(&cli(&[&start[..], &visitor, &["-q"]].concat()).await);
    let id = id.trim();
    cli(&["wait", "queue", "sales", "--for", "empty"]).await;
    let details = json!({"requestId": "phone", "chatId": id, "phone": "+4722987654"});
    let mut curl = Command::new("curl");
    curl.args(["-sf", "--json", &details.to_string()])
        .arg(format!(
            "{url}/livechat.v1.VisitorService/SetContactDetails"
        ));
    assert!(run(curl).await.status.success());
    let away = ["emergency", "close", "--queue", "sales", "--reason"];
    cli(&[&away[..], &["Zelda is ill, 203.0.113.9"]].concat()).await;
    let key = ["keys", "create", "quux-laptop", "--role", "visitor"];
    let key = out(&cli(&[&key[..], &["--for", "xaver"]].concat()).await);
    cli(&["config", "delete", "agent", "zelda.quux", "--yes"]).await;

    let file = dir.path().join("bundle.tar.gz");
    let named = file.display().to_string();
    let token = ["--token", key.trim()];
    let rejected = [&["support-bundle", &named, "--endpoint", &url], &token[..]].concat();
    let written = meridian(&rejected).await;
    assert_eq!(written.status.code(), Some(0), "{}", err(&written));
    let parts = unpack_bundle(&file);
    let whole: String = parts.values().map(String::as_str).collect();
    let lower = whole.to_lowercase();
    for gone in [
        "zelda",
        "quux",
        "wilhelmina",
        "kowalski",
        "hunter2",
        "4722987654",
        "203.0.113",
        "xaver",
        "is ill",
        "mkey",
        key.trim().rsplit('.').next().unwrap(),
        id,
    ] {
        assert!(!lower.contains(gone), "{gone} is in {whole}");
    }
    // The bundle keeps nodes and actions, and uses one pseudonym per person.
    let status = parse_json(&parts["status.json"]);
    assert_eq!(status["nodes"][0]["endpoint"], url, "{status}");
    let audit = parse_json(&parts["audit.json"]);
    let printed = audit.as_array().unwrap().iter().map(|r| &r["action"]);
    let printed: Vec<_> = printed.filter_map(Value::as_str).collect();
    let removed = printed
        .iter()
        .find_map(|what| what.split_once("removed agent "));
    let (_, person) = removed.expect("what was removed");
    let person = person.trim_matches('\'');
    assert!(person.starts_with("person-"), "{printed:?}");
    assert!(parts["configuration-history.json"].contains(person));
    assert!(parts["configuration.json"].contains("lisbon-day"));
    assert!(parts["doctor.json"].contains("only one voter"));
    // An existing file is not overwritten.
    let again = meridian(&["support-bundle", &named, "--endpoint", &url]).await;
    assert_eq!(again.status.code(), Some(1), "{}", err(&again));

    // A part that could not be fetched records each endpoint's error.
    let dead = meridian_mock_node::dead_url().await;
    let file = dir.path().join("dead.tar.gz");
    let named = file.display().to_string();
    let written = meridian(&["support-bundle", &named, "--endpoint", &dead]).await;
    assert_eq!(written.status.code(), Some(0), "{}", err(&written));
    let status = parse_json(&unpack_bundle(&file)["status.json"]);
    let tried = &status["error"]["tried"][0];
    assert_eq!(tried["endpoint"], dead, "{status}");
    assert!(
        tried["error"].as_str().is_some_and(|why| !why.is_empty()),
        "{status}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_init_respects_the_timeout() {
    let dead = meridian_mock_node::dead_url().await;
    let init = ["cluster", "init", "--member", "1=eu@127.0.0.1:7101"];
    let began = std::time::Instant::now();
    let args = [&init[..], &["--endpoint", &dead, "--timeout", "700ms"]].concat();
    let output = meridian(&args).await;
    assert_eq!(output.status.code(), Some(3), "{}", err(&output));
    // The command retried instead of failing immediately.
    assert!(began.elapsed() >= std::time::Duration::from_millis(300));
}

/// Forming a cluster changes nothing until a majority answers, so wrong members can be corrected.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_has_a_leader_after_init() {
    let dir = tempfile::tempdir().unwrap();
    let first = RealNode::start_steady(1, "eu-west");
    let other = meridian_local_cluster::free_ports(2).unwrap();
    let members = [
        format!("--member=1=eu-west@{}", first.peer),
        format!("--member=2=us@{}", other[1]),
    ];
    let (url, late) = (first.url(), format!("http://{}", other[0]));
    let init = async |timeout: &str, endpoints: &str| {
        let args = ["cluster", "init", "-o", "json", "--timeout", timeout];
        let args = [
            &args[..],
            &[&members[0], &members[1], "--endpoint", endpoints],
        ];
        meridian(&args.concat()).await
    };

    // The second member is not running, or its address is wrong.
    let wrong = ["cluster", "init", "--timeout", "1s", "--endpoint", &url];
    let wrong = [&wrong[..], &[&members[0], "--member=2=us@localhost:9"]].concat();
    let names_cause = |output: &std::process::Output| {
        output.status.success() || err(output).contains("node 2 at ")
    };
    for refused in [
        repeat_until(async || init("2s", &url).await, names_cause).await,
        repeat_until(async || meridian(&wrong).await, names_cause).await,
    ] {
        assert_eq!(refused.status.code(), Some(3), "{}", err(&refused));
        let printed = err(&refused);
        assert!(printed.contains("nothing was changed"), "{printed}");
        assert!(printed.contains("node 2 at "), "{printed}");
        assert!(printed.contains("refused"), "{printed}");
    }

    let _second = RealNode::start_command(
        steady_node_command(),
        2,
        "us",
        dir.path(),
        (other[0], other[1]),
    );
    // Both members report success and are ready for the next command.
    for url in [&url, &late] {
        let formed = init("30s", url).await;
        let printed = err(&formed);
        assert!(
            printed.contains("the cluster is formed; node 1 leads"),
            "{printed}"
        );
        let leader = ["cluster", "leader", "-o", "json", "--endpoint", url];
        let leader = parse_json(&out(&meridian(&leader).await));
        assert_eq!(leader["leaderId"], "1", "{leader}");
        assert_eq!(leader["members"].as_array().map(Vec::len), Some(2));
    }
    let another = [
        "cluster",
        "init",
        "--member",
        &members[0][9..],
        "--endpoint",
        &url,
    ];
    let rejected = meridian(&another).await;
    assert_eq!(rejected.status.code(), Some(4), "{}", err(&rejected));
    assert!(err(&rejected).contains("add-learner"), "{}", err(&rejected));
}
