//! Tests `meridian load` on three real nodes: scenarios, shares, thresholds and the guard for
//! configured clusters.

mod faults;
mod own_config;

use std::path::Path;
use std::process::{Child, Output};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support;
use crate::support::real::RealNode;
use crate::support::{err, meridian, out, repeat_until};

/// A few seconds of traffic, with all agents on shift.
///
/// The visitors wait until the run ends. At this speed, their usual patience would be under a
/// second, so the number of answers would measure the machine.
const SHORT: &str = "
name = 'Short'
about = 'For a test.'
thresholds = ['timed_out.percent <= 0%', 'start.p99 <= 30s', 'sign_on.max <= 30s']
[time]
duration = '4s'
client_speed = 200.0
[arrivals]
chats = 24
shape = 'flat'
[[bursts]]
name = 'rush'
after = '12h'
duration = '3h'
times = 3.0
[agents]
count = 12
languages = 1
capacity = 20
shifts = 'always'
[visitors]
patience = { median = '1h', deviation = 0.0 }
";

struct LoadTestCluster {
    nodes: Vec<RealNode>,
    endpoints: String,
    dir: tempfile::TempDir,
}

impl LoadTestCluster {
    /// Starts three nodes that take no pause of a busy machine for a failure.
    async fn start() -> Self {
        Self::start_nodes(&["eu", "us", "ap"], RealNode::start_steady).await
    }

    /// Starts one node in each of these regions. They replace a failed leader quickly.
    async fn start_in(places: &[&str]) -> Self {
        Self::start_nodes(places, RealNode::start_as).await
    }

    async fn start_nodes(places: &[&str], start_node: fn(u64, &str) -> RealNode) -> Self {
        let nodes: Vec<RealNode> = (1..)
            .zip(places)
            .map(|(id, place)| start_node(id, place))
            .collect();
        let members = (1..).zip(&nodes).zip(places);
        let members =
            members.map(|((id, node), place)| format!("--member={id}={place}@{}", node.peer));
        let urls: Vec<String> = nodes.iter().map(RealNode::url).collect();
        let mut init = vec!["cluster".to_owned(), "init".to_owned()];
        init.extend(members);
        init.extend([
            "--timeout=30s".to_owned(),
            format!("--endpoint={}", urls[0]),
        ]);
        let init: Vec<&str> = init.iter().map(String::as_str).collect();
        let formed = meridian(&init).await;
        assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));
        let cluster = Self {
            nodes,
            endpoints: format!("--endpoint={}", urls.join(",")),
            dir: tempfile::tempdir().unwrap(),
        };

        // A node that is still starting would send its region's agents to another.
        cluster.operate(&["wait", "cluster", "--for=ready"]).await;
        cluster
    }

    fn temp_path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    fn write_scenario(&self, name: &str, text: &str) -> String {
        let path = self.temp_path(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    async fn run_load(&self, args: &[&str]) -> Output {
        meridian(&[&["load"], args, &[&self.endpoints]].concat()).await
    }

    /// Runs a scenario that must pass, and returns its report.
    async fn run_scenario(&self, text: &str, options: &[&str]) -> Value {
        let scenario = self.write_scenario("scenario.toml", text);
        let json = self.temp_path("report.json");

        let files = ["--scenario", scenario.as_str(), "--json", json.as_str()];
        let output = self.run_load(&[files.as_slice(), options].concat()).await;
        assert_eq!(output.status.code(), Some(0), "{}", err(&output));
        read_report(&json)
    }

    /// Starts a run, and returns once an agent has answered a chat.
    async fn start_load(&self, args: &[&str]) -> Child {
        let args = [&["load"], args, &[&self.endpoints]].concat();
        let child = support::command(&args).spawn().unwrap();

        let list = ["chats", "list", "--phase=active", "-q", &self.endpoints];
        let listed = repeat_until(
            async || meridian(&list).await,
            |listed| !listed.stdout.is_empty(),
        );
        assert!(!listed.await.stdout.is_empty(), "no chat became active");
        child
    }

    /// Runs a command that must succeed, and returns its output.
    async fn operate(&self, args: &[&str]) -> String {
        let output = meridian(&[args, &[&self.endpoints, "--timeout=30s"]].concat()).await;
        assert_eq!(output.status.code(), Some(0), "{args:?}: {}", err(&output));
        out(&output)
    }
}

async fn wait_output(child: Child) -> Output {
    let ended = tokio::task::spawn_blocking(move || child.wait_with_output());
    ended.await.unwrap().unwrap()
}

fn read_report(path: &str) -> Value {
    let text = std::fs::read_to_string(Path::new(path)).unwrap();
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_runs_a_scenario_and_writes_all_report_formats() {
    let cluster = LoadTestCluster::start().await;
    let scenario = cluster.write_scenario("short.toml", SHORT);
    let json = cluster.temp_path("report.json");
    let html = cluster.temp_path("report.html");
    let output = cluster
        .run_load(&[
            "--scenario",
            &scenario,
            "--json",
            &json,
            "--html",
            &html,
            "--keep",
        ])
        .await;
    let (stdout, stderr) = (out(&output), err(&output));
    assert_eq!(output.status.code(), Some(0), "{stdout}{stderr}");
    for expected in ["start: a visitor is admitted", "answered on time", "passed"] {
        assert!(stdout.contains(expected), "{expected} in {stdout}");
    }
    let report = read_report(&json);
    let count = |name: &str| report["counts"][name].as_u64().unwrap();
    // The burst triples the arrivals for 3 of 24 hours.
    assert_eq!(count("arrived"), 24 + 6, "{report}");
    assert_eq!(count("admitted"), count("arrived"), "{report}");
    let became = ["answered", "abandoned", "deferred"].map(count);
    assert_eq!(became.iter().sum::<u64>(), count("arrived"), "{report}");
    assert!(became[0] > 20, "{report}");
    let times = |operation: &str| {
        report["operations"][operation]["all"]["count"]
            .as_u64()
            .unwrap_or(0)
    };
    assert_eq!(times("start"), count("admitted"));
    assert_eq!(times("answer"), count("answered"));
    assert_eq!(times("sign_on"), 12 + count("sessionsBroken"));
    assert!(
        times("accept") >= count("answered") && times("notice") > 0,
        "{report}"
    );
    let seconds = report["seconds"].as_array().unwrap();
    let arrived: u64 = seconds.iter().map(|s| s["arrived"].as_u64().unwrap()).sum();
    assert_eq!(arrived, count("arrived"));

    // Each region's clients call its node, and have their own latencies.
    for region in ["eu", "us", "ap"] {
        let calls = report["calls"].as_array().unwrap().iter();
        let own = calls.filter(|calls| calls["clientRegion"] == region);
        let most = own.max_by_key(|calls| calls["served"].as_u64()).unwrap();
        assert_eq!(most["nodeRegion"], region, "{report}");
        assert!(
            stdout.contains(most["endpoint"].as_str().unwrap()),
            "{stdout}"
        );
        assert_eq!(
            report["operations"]["start"]["regions"][region]["count"],
            report["regions"][region]["admitted"]
        );
    }
    let page = std::fs::read_to_string(&html).unwrap();
    assert!(page.contains("For a test."));

    // The clients leave no chat open, even without a cleanup.
    for phase in ["waiting", "offered", "active", "wrap_up"] {
        let listed = [
            "chats",
            "list",
            "--phase",
            phase,
            "-q",
            "--fresh",
            &cluster.endpoints,
        ];
        let listed = meridian(&listed).await;
        assert_eq!(listed.status.code(), Some(0), "{}", err(&listed));
        assert_eq!(out(&listed), "", "{phase}");
    }

    cluster.operate(&["load", "--clean-up"]).await;
    assert_eq!(cluster.operate(&["agents", "list", "-q"]).await, "");

    // Two processes share the scenario, on the same cluster.
    let shares = ["1/2", "2/2"].map(|share| {
        let json = cluster.temp_path(&share.replace('/', "-"));
        (share, json)
    });
    let start = jiff::Timestamp::now() + std::time::Duration::from_secs(8);
    let start = start.to_string();
    let play = |(share, json): &(&str, String)| {
        let args = [
            "--scenario",
            &scenario,
            "--start-at",
            &start,
            "--share",
            share,
            "--json",
            json,
        ];
        let args = args.map(str::to_owned);
        let cluster = &cluster;
        async move { cluster.run_load(&args.each_ref().map(String::as_str)).await }
    };
    let (one, two) = tokio::join!(play(&shares[0]), play(&shares[1]));
    for share in [&one, &two] {
        assert_eq!(share.status.code(), Some(0), "{}{}", out(share), err(share));
    }
    let whole = cluster
        .run_load(&["--add", &shares[0].1, &shares[1].1, "-o", "json"])
        .await;
    assert_eq!(whole.status.code(), Some(0), "{}", err(&whole));
    let whole: Value = serde_json::from_str(&out(&whole)).unwrap();
    assert_eq!(whole["counts"]["arrived"], 30);
    assert_eq!(whole["shares"], serde_json::json!([1, 2]));
    let broken = whole["counts"]["sessionsBroken"].as_u64().unwrap();
    assert_eq!(whole["operations"]["sign_on"]["all"]["count"], 12 + broken);

    // A missed threshold fails the run and is named in the error.
    let strict = SHORT.replace("start.p99 <= 30s", "start.p50 <= 0ms");
    let strict = cluster.write_scenario("strict.toml", &strict);
    let failed = cluster
        .run_load(&["--scenario", &strict, "--chats", "3"])
        .await;
    assert_eq!(failed.status.code(), Some(1), "{}", out(&failed));
    assert!(
        err(&failed).contains("failed: start.p50 <= 0s"),
        "{}",
        err(&failed)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_an_interrupted_ramp_still_reports() {
    let cluster = LoadTestCluster::start().await;
    let long = format!("{}[ramp]\n", SHORT.replace("'4s'", "'10m'"));
    let scenario = cluster.write_scenario("long.toml", &long);
    let json = cluster.temp_path("report.json");
    let args = ["--scenario", &scenario, "--chats=1200", "--json", &json];
    let child = cluster.start_load(&args).await;
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let output = wait_output(child).await;

    assert_eq!(output.status.code(), Some(130), "{}", err(&output));
    assert!(out(&output).contains("No rate held."), "{}", out(&output));
    let report = read_report(&json);
    assert_eq!(report["ramp"]["end"], "interrupted");
    assert!(report["counts"]["arrived"].as_u64() > Some(0), "{report}");
    assert_eq!(report["counts"]["timedOut"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_a_configured_cluster() {
    let cluster = LoadTestCluster::start().await;
    let config = support::test_config_path();
    let applied = meridian(&["apply", "-f", &config, &cluster.endpoints]).await;
    assert_eq!(applied.status.code(), Some(0), "{}", err(&applied));
    let scenario = cluster.write_scenario("short.toml", SHORT);
    let rejected = cluster.run_load(&["--scenario", &scenario]).await;
    assert_eq!(rejected.status.code(), Some(2), "{}", out(&rejected));
    assert!(
        err(&rejected).contains("--allow-existing-config"),
        "{}",
        err(&rejected)
    );
    let agents = meridian(&["agents", "list", "-q", &cluster.endpoints]).await;
    assert!(!out(&agents).contains("load-"), "{}", out(&agents));
}

#[tokio::test]
async fn validates_arguments_before_connecting() {
    let dead = meridian_mock_node::dead_url().await;
    let load =
        async |args: &[&str]| meridian(&[&["load"], args, &["--endpoint", &dead]].concat()).await;
    for (args, code, expected) in [
        (
            &["--scenario", "no-such-file.toml"][..],
            2,
            "no-such-file.toml: No such file",
        ),
        (
            &["--scenario", "quick", "--chats", "0"],
            2,
            "arrivals.chats: is 0; give 1 to",
        ),
        (&["--scenario", "quick", "--share", "1/2"], 2, "--start-at"),
        (
            &[
                "--scenario",
                "quick",
                "--share",
                "3/2",
                "--start-at",
                "2026-01-01T00:00:00Z",
            ],
            2,
            "invalid share",
        ),
        (
            &["--add", "no-such-report.json"],
            2,
            "no-such-report.json: No such file",
        ),
        (
            &["--scenario=quick", "--html=no-such-folder/a.html"],
            2,
            "--html: cannot write",
        ),
        (
            &["--scenario=quick", "--threshold=asia.start.p95<=1s"],
            2,
            "no region 'asia'",
        ),
        (
            &["--scenario=ramp", "--start-at=2026-01-01T00:00:00Z"],
            2,
            "a ramp runs in one process",
        ),
        (&["--scenario", "quick"], 3, "cannot reach the cluster"),
        (&[], 2, "--scenario"),
    ] {
        let rejected = load(args).await;
        assert_eq!(
            rejected.status.code(),
            Some(code),
            "{args:?}: {}",
            err(&rejected)
        );
        assert!(
            err(&rejected).contains(expected),
            "{args:?}: {}",
            err(&rejected)
        );
    }
    let printed = load(&["--scenario", "outage", "--seed", "9", "--print"]).await;
    assert_eq!(printed.status.code(), Some(0), "{}", err(&printed));
    assert!(out(&printed).contains("seed = 9") && out(&printed).contains("[[bursts]]"));
}

#[tokio::test]
async fn prints_no_zero_for_what_a_run_did_not_measure() {
    // That run sent messages, but its release neither counted calls nor audited chats.
    let saved = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/load-0.1.0.json");
    let text = out(&meridian(&["load", "--add", saved]).await);

    for (name, expected) in [
        ("messages lost", "0 of "),
        ("chats lost", "not measured"),
        ("failed calls", "-"),
        ("sessions broken", "0 of "),
    ] {
        let value = text.lines().find_map(|line| line.strip_prefix(name));
        assert!(value.unwrap().trim().starts_with(expected), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-variants"]
async fn variant_sends_messages_on_request() {
    let cluster = LoadTestCluster::start().await;
    let report = cluster
        .run_scenario(SHORT, &["--chats=8", "--messages"])
        .await;
    let sent = report["operations"]["send"]["all"]["count"].as_u64();
    assert!(sent > report["counts"]["arrived"].as_u64(), "{report}");
    // The scenario's burst adds two chats.
    assert_eq!(report["audit"]["chats"], 10, "{report}");
    assert_eq!(
        report["audit"]["messages"],
        report["counts"]["messagesSent"]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_browsers_talk_and_return_after_a_disconnect() {
    let cluster = LoadTestCluster::start().await;
    let text = "
        name = 'Browsers'
        time = { duration = '6s', client_speed = 100.0, cooldown = '4s' }
        arrivals = { chats = 12, shape = 'flat' }
        disconnects = [{ after = '24h' }]
        visitors.patience = { median = '30m', deviation = 0.0 }
        pages.passers_by = 1.0
        agents.count = 15
        agents.languages = 1
        agents.shifts = 'always'
        agents.talk = { median = '1h', deviation = 0.0 }
        [messages]
    ";

    let report = cluster.run_scenario(text, &["--browser"]).await;
    let times = |operation: &str| report["operations"][operation]["all"]["count"].as_u64();
    assert_eq!(times("start"), Some(12), "{report}");
    assert!(times("leave") > Some(6), "{report}");
    assert!(times("deliver") > Some(12), "{report}");
    assert!(times("deliver") <= times("send"), "{report}");
    assert!(times("reconnect") > Some(6), "{report}");
    assert!(times("page_view") > Some(6), "{report}");
    for page in ["widget", "desk", "now"] {
        assert!(
            report["pages"][page]["events"].as_u64() > Some(0),
            "{report}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_browsers_keep_the_stream_of_a_quiet_chat() {
    let cluster = LoadTestCluster::start().await;
    // The chats stay quiet for longer than a gRPC client would wait for an update.
    let text = "
        name = 'Quiet'
        time = { duration = '2s', client_speed = 1.0, cooldown = '25s' }
        arrivals = { chats = 4, shape = 'flat' }
        visitors.patience = { median = '1h', deviation = 0.0 }
        pages = { passers_by = 0.0, supervisors = 0 }
        agents.count = 5
        agents.languages = 1
        agents.shifts = 'always'
        agents.accept_delay = { median = '100ms', deviation = 0.0 }
        agents.talk = { median = '1h', deviation = 0.0 }
    ";

    let report = cluster.run_scenario(text, &["--browser"]).await;
    let times = |operation: &str| report["operations"][operation]["all"]["count"].as_u64();
    assert_eq!(times("start"), Some(4), "{report}");
    assert!(times("reconnect") < Some(3), "{report}");
}
