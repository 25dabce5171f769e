//! Runs drills on real nodes. Checks that they report latency and restore the cluster.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Output};

use meridian_local_cluster::{Signal, send_signal};
use serde_json::{Value, json};

use crate::support::real::RealNode;
use crate::support::{command, err, meridian, out, read_millis, read_u64, repeat_until};

/// Three nodes: one in `eu` and a majority of two in `us`. Node 1 leads.
struct DrillTestCluster {
    nodes: Vec<RealNode>,
    urls: Vec<String>,
    /// One pid file per node, for the stop and start commands.
    pids: tempfile::TempDir,
}

impl DrillTestCluster {
    async fn start() -> Self {
        Self::start_with(RealNode::start_as).await
    }

    async fn start_with(start_node: fn(u64, &str) -> RealNode) -> Self {
        let places = [(1, "eu"), (2, "us"), (3, "us")];
        let nodes = places.map(|(id, place)| start_node(id, place));
        let member =
            |((id, place), node): (_, &RealNode)| format!("--member={id}={place}@{}", node.peer);
        let members: Vec<String> = places.into_iter().zip(&nodes).map(member).collect();
        let cluster = Self {
            urls: nodes.iter().map(RealNode::url).collect(),
            nodes: nodes.into(),
            pids: tempfile::tempdir().unwrap(),
        };
        for (id, node) in (1..).zip(&cluster.nodes) {
            let file = cluster.pids.path().join(format!("{id}"));
            std::fs::write(file, node.pid().to_string()).unwrap();
        }
        let init = ["cluster", "init", &members[0], &members[1], &members[2]];
        let formed = cluster.run_cli(&init).await;
        assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));
        // Another node may lead if the nodes started slowly.
        if cluster.leader_id().await != 1 {
            let moved = cluster
                .run_cli(&["cluster", "leader", "--move-to", "1"])
                .await;
            assert_eq!(moved.status.code(), Some(0), "{}", err(&moved));
        }
        assert_eq!(cluster.leader_id().await, 1);
        cluster
    }

    /// Appends the timeout and endpoint arguments.
    fn with_common_args(&self, args: &[&str]) -> Vec<String> {
        let mut all: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
        all.extend([
            "--timeout=30s".to_owned(),
            format!("--endpoint={}", self.urls.join(",")),
        ]);
        all
    }

    async fn run_cli(&self, args: &[&str]) -> Output {
        let args = self.with_common_args(args);
        meridian(&args.iter().map(String::as_str).collect::<Vec<_>>()).await
    }

    /// Runs a drill and returns its report.
    async fn run_drill(&self, args: &[&str]) -> Value {
        let drilled = self
            .run_cli(&[&["drill"], args, &["--yes", "-o", "json"]].concat())
            .await;
        let report = out(&drilled);
        serde_json::from_str(&report).unwrap_or_else(|e| panic!("{e}: {report}{}", err(&drilled)))
    }

    /// Starts a drill that drains until it is interrupted, and waits for the drain to begin.
    async fn start_drain_drill(&self, kind: &str, id: &str) -> Child {
        let drill = self.with_common_args(&["drill", kind, id, "--yes", "--down-for=1h"]);
        let mut drill = command(&drill.iter().map(String::as_str).collect::<Vec<_>>());
        let mut drill = drill.spawn().unwrap();

        while self.drained_by().await.is_empty() {
            assert!(drill.try_wait().unwrap().is_none(), "it ended");
        }
        drill
    }

    /// Asserts that a drill is rejected with the message `why`.
    async fn assert_rejected(&self, args: &[&str], why: &str) {
        let rejected = self.run_cli(&[&["drill"], args, &["--yes"]].concat()).await;
        let printed = err(&rejected);
        assert_eq!(rejected.status.code(), Some(2), "{printed}");
        assert!(printed.contains(why), "{printed}");
        assert_eq!(self.leader_id().await, 1);
    }

    /// Returns the actor that drained each drained node.
    async fn drained_by(&self) -> Vec<String> {
        let output = self.run_cli(&["cluster", "members", "-o", "json"]).await;
        let printed: Value = serde_json::from_str(&out(&output)).unwrap_or_default();
        let by = printed.as_array().into_iter().flatten();
        let by = by.filter_map(|member| member["drain"]["by"].as_str());
        by.map(str::to_owned).collect()
    }

    async fn leader_id(&self) -> u64 {
        let output = self.run_cli(&["cluster", "leader", "-o", "json"]).await;
        let printed: Value = serde_json::from_str(&out(&output)).unwrap_or_default();
        read_u64(&printed["leaderId"]).unwrap_or(0)
    }

    /// Returns a shell command that signals the node selected by the drill.
    fn signal_command(&self, name: &str) -> String {
        let pids = self.pids.path().display();
        format!("kill -{name} $(cat {pids}/$MERIDIAN_NODE_ID)")
    }
}

/// Splits the rows of one step into those of stopped nodes and the others.
fn partition_step<'a>(report: &'a Value, step: &str) -> (Vec<&'a Value>, Vec<&'a Value>) {
    let steps = report["steps"].as_array().into_iter().flatten();
    let of_it = steps.filter(|row| row["step"] == step);
    of_it.partition(|row| row["stopped"] == true)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_rejects_unsafe_drills() {
    let cluster = DrillTestCluster::start().await;
    let (stop, start) = ("--stop=false", "--start=false");
    let blind = ["drill", "leader", "--yes", "--endpoint", &cluster.urls[0]];
    let blind = meridian(&blind).await;
    assert_eq!(blind.status.code(), Some(2), "{}", out(&blind));
    assert!(err(&blind).contains("node 2"), "{}", err(&blind));
    let nowhere = "region 'mars' has no nodes";
    cluster
        .assert_rejected(&["region", "mars", stop, start], nowhere)
        .await;
    let lost = "of 3 voters 1 would remain, too few for a failover";
    cluster
        .assert_rejected(&["region", "us", stop, start], lost)
        .await;
    cluster.assert_rejected(&["region", "us"], lost).await;

    // A drill must not move pinned leadership.
    let pin = async || cluster.run_cli(&["cluster", "leader", "--pin", "eu"]).await;
    let pinned = pin().await;
    assert_eq!(pinned.status.code(), Some(0), "{}", err(&pinned));
    let elsewhere =
        "pinned to 'eu' by operator:tester, but the drill would move it to node 2 in 'us'";
    cluster.assert_rejected(&["leader"], elsewhere).await;
    cluster.assert_rejected(&["leader"], "--unpin").await;
    cluster
        .assert_rejected(&["region", "eu", stop, start], elsewhere)
        .await;
    cluster.assert_rejected(&["region", "eu"], elsewhere).await;
    // A drill that does not transfer leadership is allowed.
    let (stop, start) = (
        cluster.signal_command("STOP"),
        cluster.signal_command("CONT"),
    );
    let power = ["--down-for=1s", "--stop", &stop, "--start", &start];
    let report = cluster
        .run_drill(&[&["node", "3"], &power[..]].concat())
        .await;
    assert_eq!(
        (&report["failed"], &report["notUndone"]),
        (&Value::Null, &json!([])),
        "{report}"
    );

    // A node that an operator drained for maintenance must stay drained.
    let drained = cluster.run_cli(&["cluster", "drain", "3"]).await;
    assert_eq!(drained.status.code(), Some(0), "{}", err(&drained));
    let worked_on = "operator:tester drained node 3";
    cluster.assert_rejected(&["node", "3"], worked_on).await;
    assert_eq!(cluster.drained_by().await, ["operator:tester"]);
    let undone = cluster.run_cli(&["cluster", "drain", "3", "--undo"]).await;
    assert_eq!(undone.status.code(), Some(0), "{}", err(&undone));

    // A rejected drain request is reported immediately, not after the drill.
    let actor = format!("--actor={}", "x".repeat(200));
    let rejected = cluster
        .run_cli(&["drill", "node", "3", "--yes", &actor])
        .await;
    assert_eq!(rejected.status.code(), Some(4), "{}", out(&rejected));
    assert!(err(&rejected).contains("actor"), "{}", err(&rejected));

    let dead = meridian_mock_node::dead_url().await;
    let endpoints = format!("--endpoint={},{dead}", cluster.urls[..2].join(","));
    let rejected = meridian(&["drill", "leader", "--yes", "--timeout=30s", &endpoints]).await;
    assert_eq!(rejected.status.code(), Some(1), "{}", err(&rejected));
    let why = format!("{dead} does not answer (");
    assert!(err(&rejected).contains(&why), "{}", err(&rejected));

    let unpinned = cluster.run_cli(&["cluster", "leader", "--unpin"]).await;
    assert_eq!(unpinned.status.code(), Some(0), "{}", err(&unpinned));
    let report = cluster.run_drill(&["leader"]).await;
    // Three transfers (to both other nodes and back), each measured at three nodes.
    let steps = report["steps"].as_array().unwrap();
    assert_eq!(steps.len(), 9, "{report}");
    assert!(
        steps.iter().all(|s| s["answered"].as_u64() > Some(0)),
        "{report}"
    );
    assert_eq!(
        (&report["failed"], &report["notUndone"]),
        (&Value::Null, &json!([])),
        "{report}"
    );
    assert_eq!(cluster.leader_id().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_drill_reports_latency_and_rolls_back() {
    let cluster = DrillTestCluster::start().await;
    let (stop, start) = (
        cluster.signal_command("STOP"),
        cluster.signal_command("CONT"),
    );
    let power = ["--down-for", "4s", "--stop", &stop, "--start", &start];

    // The leader is frozen for longer than an election takes.
    let report = cluster
        .run_drill(&[&["node", "1"], &power[..]].concat())
        .await;
    let (own, others) = partition_step(&report, "node 1 is stopped");
    assert_eq!((own.len(), others.len()), (1, 2), "{report}");
    assert!(read_millis(&own[0]["longest"]) > Some(3_000), "{report}");
    for other in others {
        let longest = read_millis(&other["longest"]);
        assert!(longest > Some(200) && longest < Some(4_500), "{report}");
    }
    assert_eq!(report["notUndone"], json!([]), "{report}");
    assert_eq!(cluster.leader_id().await, 1);

    // A region drill transfers leadership first, so other regions do not wait for an election.
    let report = cluster
        .run_drill(&[&["region", "eu"], &power[..]].concat())
        .await;
    assert_eq!(
        partition_step(&report, "node 2 is made the leader").1.len(),
        3,
        "{report}"
    );
    let (own, others) = partition_step(&report, "node 1 is stopped");
    assert_eq!((own.len(), others.len()), (1, 2), "{report}");
    for other in others {
        assert!(other["answered"].as_u64() > Some(20), "{report}");
        assert!(read_millis(&other["longest"]) < Some(2_000), "{report}");
    }
    assert_eq!(
        (&report["failed"], &report["notUndone"]),
        (&Value::Null, &json!([])),
        "{report}"
    );
    assert_eq!(cluster.leader_id().await, 1);

    // Draining the region disturbs no client, even in that region. Leadership moves automatically.
    let report = cluster.run_drill(&["region", "eu", "--down-for=3s"]).await;
    let (own, all) = partition_step(&report, "node 1 is drained");
    assert_eq!((own.len(), all.len()), (0, 3), "{report}");
    for one in all {
        assert!(one["answered"].as_u64() > Some(20), "{report}");
        assert!(read_millis(&one["longest"]) < Some(2_000), "{report}");
    }
    let back = partition_step(&report, "node 1 accepts clients again").1;
    assert_eq!(back.len(), 3, "{report}");
    assert_eq!(
        (&report["failed"], &report["notUndone"]),
        (&Value::Null, &json!([])),
        "{report}"
    );
    assert!(cluster.drained_by().await.is_empty());
    assert_eq!(cluster.leader_id().await, 1);

    // A failed stop command is reported and rolled back.
    let fails = [
        "drill",
        "node",
        "1",
        "--stop=echo no >&2; false",
        "--start=true",
    ];
    let fails = cluster.run_cli(&[&fails[..], &["--yes"]].concat()).await;
    assert_eq!(fails.status.code(), Some(1), "{}", out(&fails));
    let printed = "the drill was not finished: 'echo no >&2; false' for node";
    assert!(err(&fails).contains(printed), "{}", err(&fails));
    assert!(
        out(&fails).contains("all changes were undone"),
        "{}",
        out(&fails)
    );
    assert_eq!(cluster.leader_id().await, 1);
}

/// After Ctrl-C during a drill, the region is restarted and regains leadership.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_interrupted_drill_rolls_back() {
    let cluster = DrillTestCluster::start().await;
    let (stop, start) = (
        cluster.signal_command("STOP"),
        cluster.signal_command("CONT"),
    );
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
    let drill = cluster.with_common_args(&drill);
    let mut drill = command(&drill.iter().map(String::as_str).collect::<Vec<_>>());
    let interrupted = tokio::task::spawn_blocking(move || {
        let mut child = drill.spawn().unwrap();
        let mut stderr_lines = BufReader::new(child.stderr.take().unwrap()).lines();
        stderr_lines
            .find(|line| line.as_ref().unwrap() == "it is down")
            .unwrap()
            .unwrap();
        send_signal(child.id(), Signal::INT).unwrap();
        let printed: Vec<String> = stderr_lines.map(Result::unwrap).collect();
        (child.wait_with_output().unwrap(), printed.join("\n"))
    });
    let (ended, printed) = interrupted.await.unwrap();
    assert_eq!(ended.status.code(), Some(1), "{printed}");
    assert!(
        printed.contains("the drill was not finished: it was interrupted"),
        "{printed}"
    );
    assert!(printed.contains("node 1 is started"), "{printed}");
    assert!(
        out(&ended).contains("all changes were undone"),
        "{}",
        out(&ended)
    );
    assert_eq!(cluster.leader_id().await, 1);
    let status = cluster.run_cli(&["cluster", "status"]).await;
    assert_eq!(status.status.code(), Some(0), "{}", err(&status));

    // One follower is enough to judge the cluster, once its pings reach node 1 again.
    let via_follower = ["cluster", "status", "--endpoint", &cluster.urls[1]];
    let is_healthy = |output: &Output| output.status.success();
    let status = repeat_until(async || meridian(&via_follower).await, is_healthy).await;
    assert_eq!(status.status.code(), Some(0), "{}", err(&status));
}

/// After Ctrl-C during a drain drill, the region accepts clients again.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_drain_rolls_back() {
    let cluster = DrillTestCluster::start_with(RealNode::start_steady).await;
    let drill = cluster.start_drain_drill("region", "eu").await;
    send_signal(drill.id(), Signal::INT).unwrap();
    let ended = tokio::task::spawn_blocking(|| drill.wait_with_output());
    let ended = ended.await.unwrap().unwrap();
    let printed = err(&ended);
    assert_eq!(ended.status.code(), Some(1), "{printed}");
    assert!(
        printed.contains("the drill was not finished: it was interrupted"),
        "{printed}"
    );
    let page = out(&ended);
    assert!(page.contains("all changes were undone"), "{page}");
    assert!(cluster.drained_by().await.is_empty());
    assert_eq!(cluster.leader_id().await, 1);
}

/// A leader that was deposed during a stall still reports itself as the leader when it resumes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_drill_restores_a_leader_that_stalled_during_the_undo() {
    let cluster = DrillTestCluster::start().await;
    let leader = cluster.nodes[0].pid();
    let mut drill = cluster.start_drain_drill("node", "3").await;
    send_signal(leader, Signal::STOP).unwrap();
    send_signal(drill.id(), Signal::INT).unwrap();

    // The drain ends under a new leader. The drill then asks the old one who leads.
    let ended = tokio::task::spawn_blocking(move || {
        for line in BufReader::new(drill.stderr.take().unwrap()).lines() {
            if line.unwrap() == "node 3 accepts clients again" {
                send_signal(leader, Signal::CONT).unwrap();
            }
        }
        drill.wait_with_output().unwrap()
    });

    let page = out(&ended.await.unwrap());
    assert!(page.contains("all changes were undone"), "{page}");
    assert_eq!(cluster.leader_id().await, 1);
}
