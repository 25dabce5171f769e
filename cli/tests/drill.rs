//! Drills on real nodes: what is felt is told, and everything is as before.

mod support;

use std::io::{BufRead as _, BufReader};
use std::process::Output;

use serde_json::{Value, json};
use support::real::RealNode;
use support::{command, err, meridian, out};
use tokio::sync::{Mutex, MutexGuard};

/// What users feel is timed: one cluster at a time has the machine.
static MACHINE: Mutex<()> = Mutex::const_new(());

/// Three nodes, one of `eu`, and two of `us`, which has the majority. Node 1 leads.
struct Cluster {
    nodes: Vec<RealNode>,
    urls: Vec<String>,
    /// Where the process of each node is told of, for what stops it.
    pids: tempfile::TempDir,
    _machine: MutexGuard<'static, ()>,
}

impl Cluster {
    async fn start() -> Self {
        let machine = MACHINE.lock().await;
        let places = [(1, "eu"), (2, "us"), (3, "us")];
        let nodes = places.map(|(id, place)| RealNode::start_as(id, place));
        let member =
            |((id, place), node): (_, &RealNode)| format!("--member={id}={place}@{}", node.peer);
        let members: Vec<String> = places.into_iter().zip(&nodes).map(member).collect();
        let cluster = Self {
            urls: nodes.iter().map(RealNode::url).collect(),
            nodes: nodes.into(),
            pids: tempfile::tempdir().unwrap(),
            _machine: machine,
        };
        for (id, node) in (1..).zip(&cluster.nodes) {
            let file = cluster.pids.path().join(format!("{id}"));
            std::fs::write(file, node.pid().to_string()).unwrap();
        }
        let init = ["cluster", "init", &members[0], &members[1], &members[2]];
        let formed = cluster.ask(&init).await;
        assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));
        // Another one may, where nodes were slow to start.
        if cluster.leader().await != 1 {
            let moved = cluster.ask(&["cluster", "leader", "--move-to", "1"]).await;
            assert_eq!(moved.status.code(), Some(0), "{}", err(&moved));
        }
        assert_eq!(cluster.leader().await, 1);
        cluster
    }

    /// The arguments with what every command is given.
    fn with(&self, args: &[&str]) -> Vec<String> {
        let mut all: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
        all.extend([
            "--timeout=30s".to_owned(),
            format!("--endpoint={}", self.urls.join(",")),
        ]);
        all
    }

    async fn ask(&self, args: &[&str]) -> Output {
        let args = self.with(args);
        meridian(&args.iter().map(String::as_str).collect::<Vec<_>>()).await
    }

    /// What a drill reports.
    async fn drill(&self, args: &[&str]) -> Value {
        let drilled = self
            .ask(&[&["drill"], args, &["--yes", "-o", "json"]].concat())
            .await;
        let report = out(&drilled);
        serde_json::from_str(&report).unwrap_or_else(|e| panic!("{e}: {report}{}", err(&drilled)))
    }

    /// Expects that a drill is not begun, and why.
    async fn refuses(&self, args: &[&str], why: &str) {
        let refused = self.ask(&[&["drill"], args, &["--yes"]].concat()).await;
        let told = err(&refused);
        assert_eq!(refused.status.code(), Some(2), "{told}");
        assert!(told.contains(why), "{told}");
        assert_eq!(self.leader().await, 1);
    }

    /// By whom nodes are drained.
    async fn drained_by(&self) -> Vec<String> {
        let asked = self.ask(&["cluster", "members", "-o", "json"]).await;
        let told: Value = serde_json::from_str(&out(&asked)).unwrap_or_default();
        let by = told.as_array().into_iter().flatten();
        let by = by.filter_map(|member| member["drained_by"].as_str());
        by.map(str::to_owned).collect()
    }

    async fn leader(&self) -> u64 {
        let asked = self.ask(&["cluster", "leader", "-o", "json"]).await;
        let told: Value = serde_json::from_str(&out(&asked)).unwrap_or_default();
        told["leader_id"].as_u64().unwrap_or(0)
    }

    /// The command that sends a signal to the node that a drill names.
    fn signal(&self, name: &str) -> String {
        let pids = self.pids.path().display();
        format!("kill -{name} $(cat {pids}/$MERIDIAN_NODE_ID)")
    }
}

/// The steps of a report at the nodes that were stopped themselves, and at the others.
fn parted<'a>(report: &'a Value, step: &str) -> (Vec<&'a Value>, Vec<&'a Value>) {
    let steps = report["steps"].as_array().into_iter().flatten();
    let of_it = steps.filter(|row| row["step"] == step);
    of_it.partition(|row| row["stopped"] == true)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_that_cannot_be_watched_survived_or_led_is_not_begun() {
    let cluster = Cluster::start().await;
    let (stop, start) = ("--stop=false", "--start=false");
    let blind = ["drill", "leader", "--yes", "--endpoint", &cluster.urls[0]];
    let blind = meridian(&blind).await;
    assert_eq!(blind.status.code(), Some(2), "{}", out(&blind));
    assert!(err(&blind).contains("node 2"), "{}", err(&blind));
    let nowhere = "region 'mars' has no nodes";
    cluster
        .refuses(&["region", "mars", stop, start], nowhere)
        .await;
    let lost = "of 3 voters 1 would remain, too few for a failover";
    cluster.refuses(&["region", "us", stop, start], lost).await;
    cluster.refuses(&["region", "us"], lost).await;

    // Where leadership is pinned, nobody else is to lead, not even for a drill.
    let pin = async || cluster.ask(&["cluster", "leader", "--pin", "eu"]).await;
    let pinned = pin().await;
    assert_eq!(pinned.status.code(), Some(0), "{}", err(&pinned));
    let elsewhere =
        "pinned to 'eu' by operator:tester, but the drill would move it to node 2 in 'us'";
    cluster.refuses(&["leader"], elsewhere).await;
    cluster.refuses(&["leader"], "--unpin").await;
    cluster
        .refuses(&["region", "eu", stop, start], elsewhere)
        .await;
    cluster.refuses(&["region", "eu"], elsewhere).await;
    // One that has nobody else lead on purpose goes on.
    let (stop, start) = (cluster.signal("STOP"), cluster.signal("CONT"));
    let power = ["--down-for=1s", "--stop", &stop, "--start", &start];
    let report = cluster.drill(&[&["node", "3"], &power[..]].concat()).await;
    assert_eq!(
        (&report["failed"], &report["left"]),
        (&Value::Null, &json!([])),
        "{report}"
    );

    // Whoever works on a machine had it drained, and is to find it so.
    let drained = cluster.ask(&["cluster", "drain", "3"]).await;
    assert_eq!(drained.status.code(), Some(0), "{}", err(&drained));
    let worked_on = "operator:tester drained node 3";
    cluster.refuses(&["node", "3"], worked_on).await;
    assert_eq!(cluster.drained_by().await, ["operator:tester"]);
    let undone = cluster.ask(&["cluster", "drain", "3", "--undo"]).await;
    assert_eq!(undone.status.code(), Some(0), "{}", err(&undone));

    // Whom the nodes refuse to drain for is told so at once, and not after the drill.
    let actor = format!("--actor={}", "x".repeat(200));
    let refused = cluster.ask(&["drill", "node", "3", "--yes", &actor]).await;
    assert_eq!(refused.status.code(), Some(4), "{}", out(&refused));
    assert!(err(&refused).contains("actor"), "{}", err(&refused));

    let dead = meridian_stand_in::dead_url().await;
    let endpoints = format!("--endpoint={},{dead}", cluster.urls[..2].join(","));
    let refused = meridian(&["drill", "leader", "--yes", "--timeout=30s", &endpoints]).await;
    assert_eq!(refused.status.code(), Some(1), "{}", err(&refused));
    let why = format!("{dead} does not answer (");
    assert!(err(&refused).contains(&why), "{}", err(&refused));

    let unpinned = cluster.ask(&["cluster", "leader", "--unpin"]).await;
    assert_eq!(unpinned.status.code(), Some(0), "{}", err(&unpinned));
    let report = cluster.drill(&["leader"]).await;
    // Two others lead, then the first again, and each is felt at three nodes.
    let steps = report["steps"].as_array().unwrap();
    assert_eq!(steps.len(), 9, "{report}");
    assert!(
        steps.iter().all(|s| s["answered"].as_u64() > Some(0)),
        "{report}"
    );
    assert_eq!(
        (&report["failed"], &report["left"]),
        (&Value::Null, &json!([])),
        "{report}"
    );
    assert_eq!(cluster.leader().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_tells_what_users_felt_and_undoes_itself() {
    let cluster = Cluster::start().await;
    let (stop, start) = (cluster.signal("STOP"), cluster.signal("CONT"));
    let power = ["--down-for", "4s", "--stop", &stop, "--start", &start];

    // The leader is frozen for longer than an election takes.
    let report = cluster.drill(&[&["node", "1"], &power[..]].concat()).await;
    let (own, others) = parted(&report, "node 1 is stopped");
    assert_eq!((own.len(), others.len()), (1, 2), "{report}");
    assert!(own[0]["longest_ms"].as_u64() > Some(3_000), "{report}");
    for other in others {
        let longest = other["longest_ms"].as_u64();
        assert!(longest > Some(200) && longest < Some(4_500), "{report}");
    }
    assert_eq!(report["left"], json!([]), "{report}");
    assert_eq!(cluster.leader().await, 1);

    // Its whole region is, after another one leads: nobody elsewhere waits for an election.
    let report = cluster
        .drill(&[&["region", "eu"], &power[..]].concat())
        .await;
    assert_eq!(
        parted(&report, "node 2 is made the leader").1.len(),
        3,
        "{report}"
    );
    let (own, others) = parted(&report, "node 1 is stopped");
    assert_eq!((own.len(), others.len()), (1, 2), "{report}");
    for other in others {
        assert!(other["answered"].as_u64() > Some(20), "{report}");
        assert!(other["longest_ms"].as_u64() < Some(2_000), "{report}");
    }
    assert_eq!(
        (&report["failed"], &report["left"]),
        (&Value::Null, &json!([])),
        "{report}"
    );
    assert_eq!(cluster.leader().await, 1);

    // It is drained in place of that: nobody feels it, not even there, and leadership goes by itself.
    let report = cluster.drill(&["region", "eu", "--down-for=3s"]).await;
    let (own, all) = parted(&report, "node 1 is drained");
    assert_eq!((own.len(), all.len()), (0, 3), "{report}");
    for one in all {
        assert!(one["answered"].as_u64() > Some(20), "{report}");
        assert!(one["longest_ms"].as_u64() < Some(2_000), "{report}");
    }
    let back = parted(&report, "node 1 accepts clients again").1;
    assert_eq!(back.len(), 3, "{report}");
    assert_eq!(
        (&report["failed"], &report["left"]),
        (&Value::Null, &json!([])),
        "{report}"
    );
    assert!(cluster.drained_by().await.is_empty());
    assert_eq!(cluster.leader().await, 1);

    // What fails is told, and undone: nothing was stopped.
    let fails = [
        "drill",
        "node",
        "1",
        "--stop=echo no >&2; false",
        "--start=true",
    ];
    let fails = cluster.ask(&[&fails[..], &["--yes"]].concat()).await;
    assert_eq!(fails.status.code(), Some(1), "{}", out(&fails));
    let told = "the drill was not finished: 'echo no >&2; false' for node";
    assert!(err(&fails).contains(told), "{}", err(&fails));
    assert!(
        out(&fails).contains("all changes were undone"),
        "{}",
        out(&fails)
    );
    assert_eq!(cluster.leader().await, 1);
}

/// Ctrl-C in the middle: the region is started again, and leads again.
#[tokio::test(flavor = "multi_thread")]
async fn a_drill_that_is_interrupted_undoes_what_it_did() {
    let cluster = Cluster::start().await;
    let (stop, start) = (cluster.signal("STOP"), cluster.signal("CONT"));
    let stop = format!("{stop}; echo it is down >&2");
    let drill = [
        "drill",
        "region",
        "eu",
        "--yes",
        "--down-for=1h",
        "--stop",
        &stop,
        "--start",
        &start,
    ];
    let drill = cluster.with(&drill);
    let mut drill = command(&drill.iter().map(String::as_str).collect::<Vec<_>>());
    let interrupted = tokio::task::spawn_blocking(move || {
        let mut child = drill.spawn().unwrap();
        let mut said = BufReader::new(child.stderr.take().unwrap()).lines();
        said.find(|line| line.as_ref().unwrap() == "it is down")
            .unwrap()
            .unwrap();
        let pid = child.id().to_string();
        let sent = std::process::Command::new("kill")
            .args(["-INT", &pid])
            .status();
        assert!(sent.unwrap().success());
        let told: Vec<String> = said.map(Result::unwrap).collect();
        (child.wait_with_output().unwrap(), told.join("\n"))
    });
    let (ended, told) = interrupted.await.unwrap();
    assert_eq!(ended.status.code(), Some(1), "{told}");
    assert!(
        told.contains("the drill was not finished: it was interrupted"),
        "{told}"
    );
    assert!(told.contains("node 1 is started"), "{told}");
    assert!(
        out(&ended).contains("all changes were undone"),
        "{}",
        out(&ended)
    );
    assert_eq!(cluster.leader().await, 1);
    let status = cluster.ask(&["cluster", "status"]).await;
    assert_eq!(status.status.code(), Some(0), "{}", err(&status));
}

/// The same while a region is drained: it takes people in again.
#[tokio::test(flavor = "multi_thread")]
async fn a_drain_that_is_interrupted_is_undone() {
    let cluster = Cluster::start().await;
    let drill = cluster.with(&["drill", "region", "eu", "--yes", "--down-for=1h"]);
    let mut drill = command(&drill.iter().map(String::as_str).collect::<Vec<_>>());
    let mut drill = drill.spawn().unwrap();
    while cluster.drained_by().await.is_empty() {
        assert!(drill.try_wait().unwrap().is_none(), "it ended");
    }
    let sent = std::process::Command::new("kill")
        .args(["-INT", &drill.id().to_string()])
        .status();
    assert!(sent.unwrap().success());
    let ended = tokio::task::spawn_blocking(|| drill.wait_with_output());
    let ended = ended.await.unwrap().unwrap();
    let told = err(&ended);
    assert_eq!(ended.status.code(), Some(1), "{told}");
    assert!(
        told.contains("the drill was not finished: it was interrupted"),
        "{told}"
    );
    let page = out(&ended);
    assert!(page.contains("all changes were undone"), "{page}");
    assert!(cluster.drained_by().await.is_empty());
    assert_eq!(cluster.leader().await, 1);
}
