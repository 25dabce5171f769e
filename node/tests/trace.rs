//! What real nodes send to a collector, and what stands neither there nor in their logs.

#[allow(dead_code)] // each test uses its part
mod cluster;
mod otlp;
#[allow(dead_code)]
mod curl;

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::desktop::{Desktop, start_chat};
use cluster::world::{annas, leader};
use cluster::{persist, until};
use otlp::{Collector, hex, otlp, spans, tell};
use curl::curl;
use meridian_node::env::Environment;
use meridian_node::node::Node;
use meridian_node::settings::NodeSettings;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_tls::ca::CertificateAuthority;
use meridian_tls::config;
use meridian_tls::files::Pem;
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;
use tonic::{Code, Request};

const PATIENCE: Duration = Duration::from_secs(60);

/// The trace that the visitor's page is in, and its span there.
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const PAGE: &str = "b7ad6b7169203331";

/// The spans beneath one, a line each, and beneath each what is beneath it.
fn tree(spans: &[(&str, otlp::Span)], parent: &str, depth: usize) -> String {
    let beneath = spans.iter().filter(|(_, span)| hex(&span.parent) == parent);
    let lines = beneath.map(|(region, span)| {
        let command = otlp::value(&span.attributes, "command");
        let command = command.map(|c| format!(" {}", c.text)).unwrap_or_default();
        let told = format!("{}{}{command}", "  ".repeat(depth), span.name);
        let rest = tree(spans, &hex(&span.id), depth + 1);
        format!("{told:<38}{region}\n{rest}")
    });
    lines.collect()
}

/// The same as docs/observability.md shows it.
fn documented() -> &'static str {
    let page = include_str!("../../docs/observability.md");
    let (_, rest) = page.split_once("<!-- trace -->\n```\n").expect("a trace");
    let (shown, _) = rest
        .split_once("```\n<!-- end of trace -->\n")
        .expect("its end");
    shown
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chat_is_one_trace_over_three_nodes_and_figures_are_sent() {
    let mut collector = Collector::start(None).await;
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster::start_with(dir.path(), &["--otlp", &collector.address]).await;
    annas(&nodes).await;
    let leads = leader(&nodes).await;
    let (asked, works) = ((leads + 1) % 3, (leads + 2) % 3);
    let mut anna = Desktop::open_at(&nodes[works..=works], 0).await;
    anna.be_available().await;

    let mut ask = Request::new(StartChatRequest {
        request_id: "traced".into(),
        visitor_id: "traced".into(),
        queue_id: "support".into(),
        languages: vec!["en".into()],
        ..Default::default()
    });
    let parent = format!("00-{TRACE}-{PAGE}-01");
    let headers = ask.metadata_mut();
    headers.insert("traceparent", parent.parse().expect("a header"));
    headers.insert("tracestate", "vendor=1".parse().expect("a header"));
    let mut visitor = VisitorServiceClient::new(nodes[asked].channel.clone());
    visitor.start_chat(ask).await.expect("a chat");
    anna.accept_next().await;

    let regions = BTreeMap::from([
        (nodes[asked].id as i64, "eu"),
        (nodes[leads].id as i64, "us"),
        (nodes[works].id as i64, "ap"),
    ]);
    let shown = |kept: &[Vec<u8>]| {
        let found = spans(kept, TRACE).into_iter();
        let mut found: Vec<_> = found.map(|(node, span)| (regions[&node], span)).collect();
        found.sort_by_key(|(region, _)| *region);
        tree(&found, PAGE, 0)
    };
    let whole = collector
        .traces
        .wait_for(|kept| shown(kept) == documented());
    // What is missing then is told below.
    drop(timeout(PATIENCE, whole).await);
    let kept = collector.traces.borrow().clone();
    println!("{}", shown(&kept));
    assert_eq!(shown(&kept), documented());
    let found = spans(&kept, TRACE);
    assert!(found.iter().all(|(_, span)| span.state == "vendor=1"));

    // Whoever stops sends what it has.
    nodes.iter().for_each(|node| node.signal("TERM"));
    let all = collector
        .figures
        .wait_for(|kept| tell(kept, "meridian.apply.duration") == [1, 2, 3]);
    let all = timeout(PATIENCE, all).await;
    all.expect("figures of all three").expect("the collector");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collector_is_sent_to_over_tls_and_knows_which_nodes_send() {
    let dir = tempfile::tempdir().expect("a directory");
    let (authority, own) = CertificateAuthority::new("meridian", 1).expect("an authority");
    own.write_files(dir.path(), "ca", false).expect("written");
    let own = authority.issue_node(("meridian", 1), &[], 1).expect("its own");
    own.write_files(dir.path(), "node", false).expect("written");
    let files = ["ca.pem", "node.pem", "node.key"].map(|file| dir.path().join(file));
    let [ca, cert, key] = files
        .each_ref()
        .map(|file| Pem::read(file).expect("a file"));
    // Whoever shows no certificate of the cluster's is refused.
    let own = cert.with_key(&key).expect("a certificate");
    let tls = config::server_config(own, ca.root_store().expect("one"), true, &["h2"]);
    let collector = Collector::start(Some(tls.expect("TLS"))).await;

    let [ca, cert, key] = files.map(Some);
    let settings = NodeSettings {
        data: dir.path().join("data"),
        listen: "127.0.0.1:0".parse().expect("an address"),
        peer_listen: "127.0.0.1:0".parse().expect("an address"),
        ca,
        cert,
        key,
        otlp: collector.address.clone(),
        ..<NodeSettings as clap::Parser>::parse_from(["meridian-node", "--node-id=1", "--data=."])
    };
    let node = Node::start(&settings, Environment::real()).await;
    node.expect("a node").stop().await;
    let told = tell(&collector.figures.borrow(), "process.uptime");
    assert_eq!(told, [1]);
}

/// As `RUST_LOG=trace` has it: also of those parts that log less by default.
const EVERYTHING: &str = "trace,openraft=trace,h2=trace,hyper=trace,tower=trace";
const KEY: &str = "s3cret0fTheWebsite";
const MISTYPED: &str = "s3cret0fTheWebsit3";
const INVITATION: &str = "s3cret0fTheNewNode";

fn shows<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {token}").parse().expect("a header");
    request.metadata_mut().insert("authorization", value);
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn no_secret_is_logged_or_sent_to_a_collector() {
    let collector = Collector::start(None).await;
    let dir = tempfile::tempdir().expect("a directory");
    let ports = meridian_cluster::free_ports(2).expect("ports");
    let more = ["--otlp", &collector.address];
    let mut node = cluster::node(dir.path(), 1, ports[0], ports[1], &more);
    let ways = [node.channel.clone()];
    let mut admin = AdminServiceClient::new(node.channel.clone());
    let member = |node_id, peer_address: String| Member {
        node_id,
        region_id: "r1".into(),
        peer_address,
        ..Default::default()
    };
    let members = vec![member(1, ports[1].to_string())];
    until("there is a cluster", async || {
        let members = members.clone();
        let ask = InitializeClusterRequest { members };
        admin.clone().initialize_cluster(ask).await.is_ok()
    })
    .await;
    annas(std::slice::from_ref(&node)).await;
    let chat_id = start_chat(&node, "chat").await.chat_id;
    let create = CreateApiKeyRequest {
        request_id: "key".into(),
        api_key: Some(ApiKey {
            api_key_id: "site".into(),
            role: "operator".into(),
            ..Default::default()
        }),
        secret_sha256: Sha256::digest(KEY).to_vec(),
        ..Default::default()
    };
    until("keys can be made", async || {
        let mut access = AccessServiceClient::new(node.channel.clone());
        access.create_api_key(create.clone()).await.is_ok()
    })
    .await;
    // The first key can only be made where nobody is asked.
    node.kill();
    node.arguments.push("--check-access".into());
    node.restart();

    let site = format!("mkey.site.{KEY}");
    until("everything is logged", async || {
        let filter = EVERYTHING.into();
        let ask = SetLogFilterRequest { filter, for_ms: 0 };
        let set = admin.clone().set_log_filter(shows(ask, &site)).await;
        set.is_ok()
    })
    .await;
    let issued = persist(&ways, 0, async |way| {
        let chat_id = chat_id.clone();
        let ask = shows(IssueTokenRequest { chat_id }, &site);
        VisitorServiceClient::new(way).issue_token(ask).await
    });
    let token = issued.await.expect("a token").into_inner().token;
    let leave = LeaveChatRequest {
        request_id: "leave".into(),
        chat_id: chat_id.clone(),
    };
    let left = persist(&ways, 0, async |way| {
        let ask = shows(leave.clone(), &token);
        VisitorServiceClient::new(way).leave_chat(ask).await
    });
    left.await.expect("it is theirs");
    let mistyped = format!("mkey.site.{MISTYPED}");
    until("a key that there is not is refused", async || {
        let ask = shows(leave.clone(), &mistyped);
        let mut visitor = VisitorServiceClient::new(node.channel.clone());
        let refused = visitor.leave_chat(ask).await;
        refused.is_err_and(|status| status.code() == Code::Unauthenticated)
    })
    .await;
    // As a page follows its chat.
    let address = format!(
        "http://{}/livechat.v1.VisitorService/WatchChat?access_token={token}",
        node.listen
    );
    let message = format!("message={{\"chatId\":\"{chat_id}\"}}");
    let followed = curl(&["-G", "--data-urlencode", &message, &address]).await;
    assert_eq!(followed.status, 200, "{followed:?}");
    let clock_ms = jiff::Timestamp::now().as_millisecond();
    let invite = InviteNodeRequest {
        request_id: "invite".into(),
        node_id: 4,
        until_ms: clock_ms + 600_000,
        secret_sha256: Sha256::digest(INVITATION).to_vec(),
        ..Default::default()
    };
    let invited = admin.invite_node(shows(invite, &site)).await;
    invited.expect("invited");
    let join = JoinRequest {
        member: Some(member(4, "127.0.0.1:4".into())),
        clock_ms,
        cluster_id: "meridian".to_owned(),
    };
    let invitation = format!("mjoin.4.{INVITATION}");
    let joined = admin.join(shows(join, &invitation)).await;
    joined.expect("it is invited");

    // Whoever stops sends what it has.
    node.signal("TERM");
    let ended = node.exit().await;
    assert!(ended.success(), "{}", node.last_words());
    let sent = |kept: &[Vec<u8>]| String::from_utf8_lossy(&kept.concat()).into_owned();
    let log = node.log();
    let (traces, figures) = (
        sent(&collector.traces.borrow()),
        sent(&collector.figures.borrow()),
    );
    // There is something to look through.
    assert!(log.contains("h2::codec"), "{}", node.last_words());
    for told in [&traces, &figures] {
        assert!(told.contains("livechat.v1.AdminService/Join"));
    }
    let signature = token.rsplit('.').next().expect("its end");
    for secret in [KEY, MISTYPED, INVITATION, signature] {
        for (place, text) in [("log", &log), ("traces", &traces), ("figures", &figures)] {
            assert!(!text.contains(secret), "{secret} is in the {place}");
        }
    }
}
