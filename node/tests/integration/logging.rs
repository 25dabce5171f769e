//! Tests that a running node's log filter can be changed, and that its log never blocks it.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use meridian_local_cluster::{PATIENCE, free_ports};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_nonzero_duration};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::Channel;
use tonic_types::StatusExt as _;

use crate::cluster::desktop::start_chat;
use crate::cluster::world::apply_anna_config;
use crate::cluster::{PROGRAM, Process, spawn_node, wait_until};

/// The message logged on each filter change, if the new filter allows it.
const CHANGED: &str = "log filter changed by an operator";

async fn set_filter(
    admin: &mut AdminServiceClient<Channel>,
    filter: &str,
    for_ms: u32,
) -> LogFilter {
    let filter = filter.to_owned();
    let set = admin.set_log_filter(SetLogFilterRequest {
        filter,
        duration: to_nonzero_duration(u64::from(for_ms)),
    });
    set.await
        .expect("set")
        .into_inner()
        .log_filter
        .expect("present")
}

#[tokio::test]
async fn log_filter_changes_at_runtime_and_reverts() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = free_ports(2).expect("ports");
    let node = spawn_node(dir.path(), 1, ports[0], ports[1], &[]);
    let admin = AdminServiceClient::new(node.channel.clone());
    let now = async || {
        let result = admin.clone().get_log_filter(GetLogFilterRequest {}).await;
        result
            .ok()
            .and_then(|response| response.into_inner().log_filter)
    };
    wait_until("the node answers", async || now().await.is_some()).await;
    let usual = now().await.expect("a filter");
    assert_eq!(usual.expires_in, None);
    let mut admin = admin.clone();
    let count_logged = || node.log().matches(CHANGED).count();
    assert!(!node.log().contains('\u{1b}'), "{}", node.log());

    let off = set_filter(&mut admin, "off", 60_000).await;
    assert_eq!(off.filter, format!("{},off", usual.filter));
    assert!(
        (1..=60_000).contains(&off.expires_in.to_millis()),
        "{off:?}"
    );
    assert_eq!(count_logged(), 0, "logging was off during the change");
    assert_eq!(set_filter(&mut admin, "", 0).await, usual);
    wait_until("the change is logged", async || count_logged() == 1).await;

    let more = set_filter(&mut admin, "meridian_node=debug", 1).await;
    assert!(more.filter.ends_with("meridian_node=debug"), "{more:?}");
    wait_until("the filter reverts", async || {
        now().await.as_ref() == Some(&usual)
    })
    .await;

    for (filter, for_ms, field) in [
        ("debugg", 0, "filter"),
        ("debug", 90_000_000_u32, "duration"),
    ] {
        let filter = filter.to_owned();
        let rejected = admin
            .set_log_filter(SetLogFilterRequest {
                filter,
                duration: to_nonzero_duration(u64::from(for_ms)),
            })
            .await;
        let rejected = rejected.expect_err("it is wrong");
        assert_eq!(rejected.code(), Code::InvalidArgument);
        let details = rejected.get_error_details();
        let violations = &details.bad_request().expect("a field").field_violations;
        assert_eq!(violations[0].field, field);
    }
    assert_eq!(now().await, Some(usual));
}

#[test]
fn a_closed_pipe_changes_no_exit_code() {
    let closed_pipe = || std::io::pipe().expect("a pipe").1;

    for (args, code) in [(vec!["rules"], 0), (vec!["verify", "/no/such/backup"], 1)] {
        let mut command = Command::new(PROGRAM);
        command.args(&args).stdout(closed_pipe());
        let status = command.stderr(closed_pipe()).status().expect("it runs");
        assert_eq!(status.code(), Some(code), "{args:?}");
    }
}

/// Returns the node's count of dropped log lines, if it serves its metrics.
async fn scrape_dropped_lines(metrics: SocketAddr) -> Option<f64> {
    let client = reqwest::Client::builder().no_proxy().timeout(PATIENCE);
    let request = client
        .build()
        .ok()?
        .get(format!("http://{metrics}/metrics"));
    let page = request.send().await.ok()?.text().await.ok()?;

    let mut lines = page.lines();
    let line = lines.find(|line| line.starts_with("meridian_log_lines_dropped_total"))?;
    line.rsplit(' ').next()?.parse().ok()
}

/// Starts a cluster of one node that logs to a pipe, and logs until it drops lines. Returns the
/// node and the pipe, which nothing has read.
async fn start_with_full_pipe(dir: &Path) -> (Process, File) {
    let path = dir.join("1.log");
    let made = Command::new("mkfifo").arg(&path).status();
    assert!(made.expect("mkfifo runs").success());
    // Opening only one end would wait for the other.
    let both_ends = File::options().read(true).write(true).open(&path);
    let both_ends = both_ends.expect("a pipe");
    let pipe = File::open(&path).expect("a pipe");

    let ports = free_ports(3).expect("ports");
    let metrics = ports[2];
    let flag = format!("--metrics-listen={metrics}");
    let node = spawn_node(dir, 1, ports[0], ports[1], &[&flag]);
    drop(both_ends);
    // A failing test would otherwise hang while it reads the log.
    std::fs::remove_file(&path).expect("removed");

    let mut admin = AdminServiceClient::new(node.channel.clone());
    let request = InitializeClusterRequest {
        members: vec![Member {
            node_id: 1,
            region_id: "r1".into(),
            peer_address: node.peer_listen.to_string(),
            ..Default::default()
        }],
    };
    wait_until("the cluster is initialized", async || {
        let mut admin = admin.clone();
        admin.initialize_cluster(request.clone()).await.is_ok()
    })
    .await;
    apply_anna_config(std::slice::from_ref(&node)).await;
    assert_eq!(scrape_dropped_lines(metrics).await, Some(0.0));

    set_filter(&mut admin, "h2=trace", 600_000).await;
    wait_until("lines are dropped", async || {
        let mut admin = admin.clone();
        for _ in 0..50 {
            let filter = admin.get_log_filter(GetLogFilterRequest {}).await;
            filter.expect("a filter");
        }
        scrape_dropped_lines(metrics).await > Some(0.0)
    })
    .await;
    (node, pipe)
}

#[tokio::test]
async fn unread_log_delays_neither_a_chat_nor_the_exit() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut node, _pipe) = start_with_full_pipe(dir.path()).await;

    let started = timeout(PATIENCE, start_chat(&node, "unread")).await;
    started.expect("the chat starts in time");
    node.stop_cleanly().await;
}

#[tokio::test]
async fn returning_reader_gets_the_number_of_dropped_lines_and_the_last_lines() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut node, pipe) = start_with_full_pipe(dir.path()).await;
    set_filter(&mut AdminServiceClient::new(node.channel.clone()), "", 0).await;

    let (report, reported) = oneshot::channel();
    let reader = tokio::task::spawn_blocking(move || {
        let mut lines = BufReader::new(pipe).lines().map_while(Result::ok);
        let _ = report.send(lines.find(|line| line.contains("log lines were dropped")));
        Vec::from_iter(lines)
    });
    let warning = timeout(PATIENCE, reported).await.expect("in time");
    let warning = warning.expect("a reader").expect("a warning");
    assert!(warning.contains("dropped="), "{warning}");

    node.stop_cleanly().await;
    let rest = reader.await.expect("a reader");
    let has_stop = rest.iter().any(|line| line.ends_with("stopping"));
    assert!(has_stop, "{rest:?}");
}
