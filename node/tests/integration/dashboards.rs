//! Tests `deploy/observe` against real nodes and a real Prometheus. Every dashboard and alert query
//! must use existing metrics.
//!
//! `REWRITE=1 cargo test --test integration dashboards -- --include-ignored` regenerates the
//! metrics table in docs/operate/observability.md.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;

use crate::cluster::desktop::Desktop;
use crate::cluster::{Process, start_cluster_with_each, world};
use crate::prometheus;
use crate::prometheus::{Prometheus, promtool, selectors};

/// Replicas are compared only after a full minute of log, and round-trip measurements also take
/// time.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Values for Grafana's variables.
const VARIABLES: [(&str, &str); 3] = [
    ("$__rate_interval", "10s"),
    ("$cluster", "meridian"),
    ("$queue", ".*"),
];

fn project() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read_project_file(path: impl AsRef<Path>) -> String {
    let path = project().join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// A query of a panel, and the labels that name its lines.
struct Query {
    panel: String,
    expression: String,
    legend: Vec<String>,
}

/// Returns all dashboard queries. Asserts that each panel has a description and a unit.
fn panel_queries() -> Vec<Query> {
    let mut queries = Vec::new();
    let files = std::fs::read_dir(project().join("deploy/observe/dashboards")).expect("dashboards");
    for file in files {
        let path = file.expect("a file").path();
        let board: Value = serde_json::from_str(&read_project_file(&path)).expect("JSON");
        for panel in board["panels"].as_array().expect("panels") {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let place = format!("{}: {}", text(&board["title"]), text(&panel["title"]));
            assert!(
                text(&panel["description"]).len() > 5,
                "{place} has no description"
            );
            let unit = &panel["fieldConfig"]["defaults"]["unit"];
            assert!(!text(unit).is_empty(), "{place} has no unit");
            for target in panel["targets"].as_array().expect("targets") {
                let mut expression = text(&target["expr"]);
                for (variable, value) in VARIABLES {
                    expression = expression.replace(variable, value);
                }
                let legend = text(&target["legendFormat"]);
                let labels = legend.split("{{").skip(1);
                let labels = labels.filter_map(|rest| Some(rest.split_once("}}")?.0.to_owned()));
                queries.push(Query {
                    panel: place.clone(),
                    expression,
                    legend: labels.collect(),
                });
            }
        }
    }
    queries
}

/// Starts a chat, on a different node each time.
async fn start_next_chat(
    nodes: &[Channel],
    number: &mut usize,
    language: &str,
) -> (VisitorServiceClient<Channel>, String) {
    *number += 1;
    let request = StartChatRequest {
        request_id: format!("c{number}"),
        visitor_id: format!("c{number}"),
        queue_id: "support".into(),
        languages: vec![language.into()],
        ..Default::default()
    };
    let mut visitor = VisitorServiceClient::new(nodes[*number % nodes.len()].clone());
    let started = visitor
        .start_chat(request)
        .await
        .expect("a chat")
        .into_inner();
    (visitor, started.chat.expect("present").chat_id)
}

async fn end_chat(anna: &mut Desktop, chat_id: String) {
    anna.send_action(Action::EndChat(EndChat {
        chat_id,
        last_seen_number: None,
    }))
    .await;
    assert_eq!(anna.reply().await.code, 0);
}

/// Starts, answers and abandons chats until aborted.
async fn generate_traffic(nodes: Vec<Channel>, mut anna: Desktop) {
    let mut number = 0;
    anna.set_available().await;
    // No agent speaks Finnish, so this chat keeps waiting.
    start_next_chat(&nodes, &mut number, "fi").await;
    loop {
        start_next_chat(&nodes, &mut number, "en-GB").await;
        let first = anna.accept_next().await;
        anna.greet_visitor(&nodes[0], &first).await;
        // The second chat waits for the first to end, and gets an estimated wait.
        start_next_chat(&nodes, &mut number, "en").await;
        end_chat(&mut anna, first).await;
        let second = anna.accept_next().await;
        end_chat(&mut anna, second).await;
        let (mut visitor, chat_id) = start_next_chat(&nodes, &mut number, "fi").await;
        let leave = LeaveChatRequest {
            request_id: format!("leave {chat_id}"),
            chat_id,
        };
        visitor.leave_chat(leave).await.expect("the visitor leaves");
        sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_panels_and_alerts_query_existing_metrics() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = meridian_local_cluster::free_ports(4).expect("ports");
    let recipient = meridian_blob_store::create_key_file(&dir.path().join("backup.key"));
    let recipient = recipient.expect("a key");
    let metrics = |id: u64| {
        vec![
            format!("--backup-to={}/backups", dir.path().display()),
            format!("--backup-recipient={recipient}"),
            "--metrics-listen".to_owned(),
            ports[id as usize].to_string(),
        ]
    };
    let nodes = start_cluster_with_each(dir.path(), metrics).await;
    let queue = Queue {
        service_level_target: 80,
        steps: world::first_language_only(),
        ..Default::default()
    };
    let anna = world::support_agent("anna", "r1", "en", 1);
    let mut config = world::always_open(queue, vec![anna]);
    // Only a configured hook has metrics. The traffic gives this one nothing to send.
    config.workspace.as_mut().expect("a workspace").hooks = vec![Hook {
        id: "crm".into(),
        url: "https://crm.example/events".into(),
        signing_secrets: vec!["key".into()],
        events: vec!["chat_erased".into()],
        ..Default::default()
    }];
    world::apply_config(&nodes, config).await;
    let anna = Desktop::open_on_any(&nodes, 0).await;
    let channels = nodes.iter().map(|n: &Process| n.channel.clone()).collect();
    let mut traffic = tokio::spawn(generate_traffic(channels, anna));
    let prometheus = Prometheus::start(dir.path(), ports[0], &ports[1..]).await;

    // Poll until every panel has data.
    let began = Instant::now();
    let mut left = panel_queries();
    assert!(left.len() > 50, "{} queries", left.len());
    while !left.is_empty() {
        let mut empty = Vec::new();
        for query in left {
            let series = prometheus.query(&query.expression).await;
            let series =
                series.unwrap_or_else(|e| panic!("{}: {e}: {}", query.panel, query.expression));
            match series.iter().find(|s| s.value.is_finite()) {
                None => empty.push(query),
                Some(shown) => {
                    let lacks = query
                        .legend
                        .iter()
                        .find(|label| !shown.labels.contains_key(*label));
                    assert_eq!(lacks, None, "{}: no such label in {shown:?}", query.panel);
                }
            }
        }
        left = empty;
        if began.elapsed() > TIMEOUT {
            let left: Vec<_> = left
                .iter()
                .map(|q| format!("{}: {}", q.panel, q.expression))
                .collect();
            panic!("no data for\n{}", left.join("\n"));
        }
        tokio::select! {
            ended = &mut traffic => panic!("traffic ended: {ended:?}"),
            () = sleep(Duration::from_millis(500)) => {}
        }
    }

    let tested = read_project_file("deploy/observe/alerts_test.yml");
    for alert in prometheus.alerts().await {
        let name = alert["name"].as_str().expect("a name");
        assert_eq!(alert["health"], "ok", "{name}: {alert}");
        let severity = &alert["labels"]["severity"];
        assert!(
            severity == "critical" || severity == "warning",
            "{name}: {severity}"
        );
        assert!(alert["annotations"]["summary"].is_string(), "{name}");
        let runbook = alert["annotations"]["runbook_url"].as_str().expect(name);
        assert!(
            read_project_file(runbook).starts_with(&format!("# {name}\n")),
            "{runbook}"
        );
        let cases = tested.matches(&format!("alertname: {name}\n")).count();
        assert_eq!(cases, 1, "{name} has no test that it fires");
        // An alert returns nothing on a healthy cluster, so query each of its metrics and labels
        // separately.
        for selector in selectors(alert["query"].as_str().expect("a query")) {
            // These nodes have no certificates. `cli/tests/integration/tls.rs` covers this metric.
            if selector.starts_with("meridian_certificate_left_seconds") {
                continue;
            }
            wait_for_series(&prometheus, &selector, began).await;
        }
        assert_ne!(alert["state"], "firing", "{alert}");
    }
    check_metrics_documented(&prometheus, &ports[1..]).await;
    traffic.abort();
}

async fn wait_for_series(prometheus: &Prometheus, selector: &str, began: Instant) {
    while prometheus
        .query(selector)
        .await
        .expect("a query")
        .is_empty()
    {
        assert!(began.elapsed() < TIMEOUT, "there is no {selector}");
        sleep(Duration::from_millis(500)).await;
    }
}

const TABLE: (&str, &str) = ("<!-- metrics -->\n", "<!-- end of metrics -->\n");

/// Type, help and labels of each metric seen so far, by name. Some appear only after an event.
type MetricCatalog = BTreeMap<String, (String, String, BTreeSet<String>)>;

/// Checks that the table in docs/operate/observability.md matches the metrics that nodes export.
async fn check_metrics_documented(prometheus: &Prometheus, nodes: &[std::net::SocketAddr]) {
    let began = Instant::now();
    let path = "docs/operate/observability.md";
    let text = read_project_file(path);
    let (before, rest) = text.split_once(TABLE.0).expect("where the table begins");
    let (written, after) = rest.split_once(TABLE.1).expect("where the table ends");
    let written: BTreeSet<_> = written.lines().map(str::to_owned).collect();
    let mut metrics = MetricCatalog::new();
    loop {
        scrape_catalog(&mut metrics, prometheus, nodes).await;
        let generated = render_metrics_table(&metrics);
        let lines: BTreeSet<_> = generated.lines().map(str::to_owned).collect();
        if lines == written {
            return;
        }
        if began.elapsed() > TIMEOUT {
            if std::env::var_os("REWRITE").is_some() {
                let text = format!("{before}{}{generated}{}{after}", TABLE.0, TABLE.1);
                std::fs::write(project().join(path), text).expect("written");
                return;
            }
            let differ: Vec<_> = lines.symmetric_difference(&written).collect();
            panic!("the table in {path} is out of date; regenerate it with REWRITE=1: {differ:#?}");
        }
        sleep(Duration::from_millis(500)).await;
    }
}

async fn scrape_catalog(
    metrics: &mut MetricCatalog,
    prometheus: &Prometheus,
    nodes: &[std::net::SocketAddr],
) {
    for node in nodes {
        let page = prometheus::http_get(*node, "/metrics").await;
        for line in page.lines() {
            let mut words = line.splitn(4, ' ');
            match (words.next(), words.next(), words.next(), words.next()) {
                (Some("#"), Some("TYPE"), Some(name), Some(kind)) => {
                    metrics.entry(name.to_owned()).or_default().0 = kind.to_owned();
                }
                (Some("#"), Some("HELP"), Some(name), Some(help)) => {
                    metrics.entry(name.to_owned()).or_default().1 = help.to_owned();
                }
                _ => {}
            }
        }
    }
    // Labels common to all metrics.
    let common = [
        "__name__",
        "instance",
        "job",
        "le",
        "meridian_cluster",
        "meridian_node",
        "meridian_region",
    ];
    for (name, (kind, _, labels)) in metrics {
        let suffix = if kind == "histogram" { "_count" } else { "" };
        let series = prometheus.query(&format!("{name}{suffix}")).await;
        for series in series.expect("a query") {
            let own = series.labels.into_keys();
            labels.extend(own.filter(|label| !common.contains(&label.as_str())));
        }
    }
}

fn render_metrics_table(metrics: &MetricCatalog) -> String {
    let mut table = String::from("| metric | kind | labels | description |\n|---|---|---|---|\n");
    for (name, (kind, help, labels)) in metrics {
        let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
        table += &format!("| `{name}` | {kind} | {} | {help} |\n", labels.join(", "));
    }
    table
}

#[test]
#[ignore = "slow"]
fn slow_every_alert_fires_when_it_should_and_not_before() {
    promtool(&["check", "config", "deploy/observe/prometheus.yml"]);
    promtool(&["test", "rules", "deploy/observe/alerts_test.yml"]);
}

/// No real collector is available, so check only that pipelines use exactly the defined components.
#[test]
fn collector_pipelines_match_its_components() {
    let config: Value =
        serde_saphyr::from_str(&read_project_file("deploy/observe/collector.yaml")).expect("YAML");
    let names = |value: &Value| -> BTreeSet<String> {
        let map = value.as_object().expect("a map");
        map.keys().cloned().collect()
    };
    let list = |value: &Value| -> BTreeSet<String> {
        let all = value.as_array().expect("a list").iter();
        all.map(|name| name.as_str().expect("a name").to_owned())
            .collect()
    };
    let pipelines = config["service"]["pipelines"]
        .as_object()
        .expect("pipelines");
    assert_eq!(
        names(&config["service"]["pipelines"]),
        BTreeSet::from(["metrics".into(), "traces".into()])
    );
    for kind in ["receivers", "processors", "exporters"] {
        let used: BTreeSet<_> = pipelines.values().flat_map(|p| list(&p[kind])).collect();
        assert_eq!(used, names(&config[kind]), "{kind}");
    }
    assert_eq!(
        list(&config["service"]["extensions"]),
        names(&config["extensions"])
    );
}
