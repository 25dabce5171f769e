//! New clusters made of what real nodes left, and of their backups.

mod support;

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use support::real::{RealNode, node_binary};
use support::{command, err, meridian, out, world_file};

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

async fn ask(node: &RealNode, args: &[&str]) -> Output {
    let url = node.url();
    let done = meridian(&[args, &["--endpoint", &url, "--timeout", "30s"]].concat()).await;
    assert_eq!(done.status.code(), Some(0), "{}", err(&done));
    done
}

/// A node that took a chat in, was backed up, and is gone; gives the chat and the backup.
async fn lose_a_cluster(dir: &Path, old: &Path) -> (String, String) {
    let node = RealNode::start_on(1, "eu-west", old);
    let member = format!("1=eu-west@{}", node.peer);
    ask(&node, &["cluster", "init", "--member", &member]).await;
    ask(&node, &["apply", "-f", &world_file()]).await;
    let start = [
        "chats",
        "start",
        "--queue",
        "support",
        "--language",
        "en",
        "-q",
    ];
    let chat = out(&ask(&node, &start).await).trim().to_owned();
    let kept = dir.join("backups").display().to_string();
    let backup = ask(&node, &["backup", "create", &kept, "-o", "json"]).await;
    let backup = json(&out(&backup))["file"].as_str().unwrap().to_owned();
    (chat, backup)
}

/// Whether a node on this directory has the chat, and how its cluster was made.
async fn founding(id: u64, data: &Path, chat: &str) -> Value {
    let node = RealNode::start_on(id, "eu-west", data);
    // It is formed already; this waits until it is led.
    let member = format!("{id}=eu-west@127.0.0.1:7101");
    ask(&node, &["cluster", "init", "--member", &member]).await;
    let status = ask(&node, &["cluster", "status", "-o", "json"]).await;
    let story = ask(&node, &["chats", "explain", chat, "--fresh", "-o", "json"]).await;
    assert_eq!(json(&out(&story))["events"][0]["what"], "arrived");
    json(&out(&status))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_given_up_only_by_who_says_so_and_goes_on_with_its_chats() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new, second] = ["old", "new", "second"].map(|name| dir.path().join(name));
    let (chat, backup) = lose_a_cluster(dir.path(), &old).await;
    let (from, to) = (old.display().to_string(), new.display().to_string());
    let recover = [
        ["cluster", "recover"],
        ["--from", &from],
        ["--data", &to],
        ["--node-id", "7"],
        ["--region", "eu-west"],
        ["--peer-address", "127.0.0.1:7101"],
    ];
    let recover = recover.as_flattened();
    let refuses = async |more: &[&str], code: i32, why: &str| {
        let refused = meridian(&[recover, more].concat()).await;
        assert_eq!(refused.status.code(), Some(code), "{}", err(&refused));
        let told = err(&refused);
        assert!(told.starts_with("error: ") && told.contains(why), "{told}");
        assert!(!new.exists(), "nothing is made");
    };

    // The loss is accepted in so many words, with or without anybody to ask.
    refuses(&[], 1, "--accept-loss is missing").await;
    refuses(&["--yes"], 1, "start those nodes instead").await;
    refuses(
        &["--accept-loss"],
        2,
        "Cannot prompt without a terminal; give --yes",
    )
    .await;
    let nowhere = ["--accept-loss", "--yes", "--node-binary", "/nowhere"];
    refuses(&nowhere, 2, "--node-binary: /nowhere does not exist").await;
    // What the node's program refuses is told as it says, with its code.
    let actor = ["--accept-loss", "--yes", "--actor", ""];
    refuses(&actor, 1, "--actor: must be 1 to 119 bytes").await;

    // On a terminal the old cluster must be named.
    let asked = typed(&[recover, &["--accept-loss"]].concat(), "meridian-2\n").await;
    let told = out(&asked);
    assert_eq!(asked.status.code(), Some(1), "{told}");
    assert!(
        told.contains("cluster 'meridian' up to log index"),
        "{told}"
    );
    assert!(told.contains("start them instead"), "{told}");
    assert!(
        told.contains("nothing was changed") && !new.exists(),
        "{told}"
    );
    let named = typed(&[recover, &["--accept-loss"]].concat(), "meridian\n").await;
    let told = out(&named);
    assert_eq!(named.status.code(), Some(0), "{told}");
    assert!(
        told.contains("holds node 7 of the new cluster 'meridian'"),
        "{told}"
    );

    let made = &founding(7, &new, &chat).await["foundings"][0];
    assert_eq!(made["actor"], "operator:tester", "{made}");
    assert_eq!(
        (&made["from"], &made["loss_accepted"]),
        (&from.as_str().into(), &true.into())
    );
    let again = meridian(&[recover, &["--accept-loss", "--yes"]].concat()).await;
    assert_eq!(again.status.code(), Some(1), "{}", out(&again));
    assert!(err(&again).contains("is not empty"), "{}", err(&again));

    let to = second.display().to_string();
    let restore = [
        ["cluster", "restore"],
        ["--from", &backup],
        ["--data", &to],
        ["--node-id", "8"],
        ["--region", "eu-west"],
        ["--peer-address", "127.0.0.1:7101"],
        ["--cluster", "second"],
        ["--actor", "ann"],
        ["-o", "json"],
    ];
    let restored = meridian(restore.as_flattened()).await;
    assert_eq!(restored.status.code(), Some(0), "{}", err(&restored));
    let told = json(&out(&restored));
    assert_eq!(
        (&told["node_id"], &told["data"]),
        (&8.into(), &to.into()),
        "{told}"
    );
    assert!(
        told["told"]
            .as_str()
            .unwrap()
            .contains("new cluster 'second'"),
        "{told}"
    );
}

/// Runs the command on a terminal, where `answer` is typed once it asks; all that it says is in its output.
async fn typed(args: &[&str], answer: &str) -> Output {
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
async fn what_a_node_left_is_told_as_a_backup_is() {
    let dir = tempfile::tempdir().unwrap();
    let old = dir.path().join("old");
    let (_, backup) = lose_a_cluster(dir.path(), &old).await;
    let temporary = tempfile::tempdir().unwrap();
    for what in [backup, old.display().to_string()] {
        let mut verify = Command::new(node_binary());
        let told = support::run({
            verify.env("TMPDIR", temporary.path());
            verify.args(["verify", &what]).stdout(Stdio::piped());
            verify
        });
        let told = told.await;
        let whole = format!("{what} is intact: cluster 'meridian' up to log index ");
        assert!(
            out(&told).starts_with(&whole),
            "{}{}",
            out(&told),
            err(&told)
        );
        assert!(out(&told).contains("written by node 1"), "{}", out(&told));
        let mut copies = temporary.path().read_dir().unwrap();
        assert!(copies.next().is_none(), "a copy of {what} is left");
    }
}
