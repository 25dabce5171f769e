//! Tests a real node's metrics, reflection and admin calls.

use std::net::SocketAddr;
use std::time::Duration;

use meridian_local_cluster::free_ports;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::event_service_client::EventServiceClient;
use meridian_proto::livechat::v1::report_service_client::ReportServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::cluster::{Process, spawn_node, wait_ready, wait_until};

const TIMEOUT: Duration = meridian_local_cluster::PATIENCE;

struct SingleNodeFixture {
    node: Process,
    channel: Channel,
    metrics: SocketAddr,
    dir: tempfile::TempDir,
}

impl SingleNodeFixture {
    async fn start() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let ports = free_ports(3).expect("ports");
        let metrics = ports[2];
        let flags = ["--cluster=test", &format!("--metrics-listen={metrics}")];
        let node = spawn_node(dir.path(), 1, ports[0], ports[1], &flags);
        wait_until("the node starts", async || {
            node.log().contains("node started")
        })
        .await;

        Self {
            channel: node.channel.clone(),
            node,
            metrics,
            dir,
        }
    }

    fn admin(&self) -> AdminServiceClient<Channel> {
        AdminServiceClient::new(self.channel.clone())
    }

    fn supervisor(&self) -> SupervisorServiceClient<Channel> {
        SupervisorServiceClient::new(self.channel.clone())
    }

    /// Initializes a single-node cluster and waits until it accepts agents.
    async fn initialize(&self) {
        let member = Member {
            node_id: 1,
            region_id: "r1".into(),
            peer_address: self.node.peer_listen.to_string(),
            ..Default::default()
        };
        let request = InitializeClusterRequest {
            members: vec![member],
        };
        self.admin()
            .initialize_cluster(request)
            .await
            .expect("a cluster");
        wait_ready(&self.node).await;
    }

    async fn http_get(&self, path: &str) -> String {
        let mut stream = tokio::net::TcpStream::connect(self.metrics)
            .await
            .expect("HTTP");
        let request = format!("GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut page = String::new();
        stream.read_to_string(&mut page).await.expect("a page");
        page
    }
}

fn minimal_config() -> Configuration {
    Configuration {
        workspace: Some(Workspace {
            name: "test".into(),
            ..Default::default()
        }),
        schedules: vec![Schedule {
            id: "always".into(),
            time_zone: "Etc/UTC".into(),
            week: vec![WeeklyShift {
                days: ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
                    .map(str::to_owned)
                    .into(),
                from: "00:00".into(),
                to: "24:00".into(),
            }],
            ..Default::default()
        }],
        regions: vec![Region {
            id: "r1".into(),
            time_zone: "Europe/Berlin".into(),
            schedule: "always".into(),
            ..Default::default()
        }],
        queues: vec![Queue {
            id: "q".into(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn apply_request(request_id: &str, put: Configuration) -> ApplyConfigurationRequest {
    ApplyConfigurationRequest {
        request_id: request_id.into(),
        actor: "test".into(),
        put: Some(put),
        ..Default::default()
    }
}

fn reason(status: &Status) -> String {
    let details = status.get_error_details();
    details
        .error_info()
        .map(|i| i.reason.clone())
        .unwrap_or_default()
}

fn field(status: &Status) -> String {
    let details = status.get_error_details();
    let request = details.bad_request().expect("a field");
    request.field_violations[0].field.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_line_turns_every_signal_red() {
    let fixture = SingleNodeFixture::start().await;
    fixture.initialize().await;
    let mut config = minimal_config();
    config.queues[0].service_level_threshold = to_duration(1);
    let request = apply_request("a", config);
    let mut admin = fixture.admin();
    admin.apply_configuration(request).await.expect("applied");

    let chat = StartChatRequest {
        request_id: "c".into(),
        visitor_id: "c".into(),
        queue_id: "q".into(),
        topic: "Hello".into(),
        ..Default::default()
    };
    let mut visitor = VisitorServiceClient::new(fixture.channel.clone());
    visitor.start_chat(chat).await.expect("a chat");

    wait_until("the report counts a miss", async || {
        let mut client = ReportServiceClient::new(fixture.channel.clone());
        let report = client.get_report(GetReportRequest::default()).await;
        let totals = report.ok().and_then(|report| report.into_inner().totals);
        totals.is_some_and(|totals| totals.service_level == Some(0.0))
    })
    .await;
    wait_until("the queue counts a miss", async || {
        let mut client = fixture.supervisor();
        let listed = client.list_queues(ListQueuesRequest::default()).await;
        let queue = listed.expect("queues").into_inner().queues.remove(0);
        queue.service_level == Some(0) && queue.customers.is_some_and(|c| c.late_live == 1)
    })
    .await;

    let mut client = EventServiceClient::new(fixture.channel.clone());
    let listed = client.list_events(ListEventsRequest::default()).await;
    let events = listed.expect("events").into_inner().events;
    let is_overdue = |e: &&Event| matches!(e.fact, Some(event::Fact::ReplyOverdue(_)));
    assert_eq!(events.iter().filter(is_overdue).count(), 1, "{events:?}");

    let page = fixture.http_get("/metrics").await;
    let read_metric = |series: &str| -> f64 {
        let line = page.lines().find(|line| line.starts_with(series));
        let (_, value) = line.and_then(|line| line.rsplit_once(' ')).expect(series);
        value.parse().expect("a number")
    };
    assert!(read_metric(r#"meridian_queue_customer_wait_seconds{kind="live""#) > 0.0);
    let values = [
        r#"meridian_queue_late_customers{kind="live""#,
        r#"meridian_queue_late_customers{kind="backlog""#,
        "meridian_queue_service_level_ratio{",
    ];
    assert_eq!(values.map(read_metric), [1.0, 0.0, 0.0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_the_metrics_that_dashboards_use() {
    let fixture = SingleNodeFixture::start().await;
    let why = fixture.http_get("/readyz").await;
    assert!(why.starts_with("HTTP/1.1 503"), "{why}");
    assert!(
        why.contains(
            "not ready: it belongs to no cluster yet: create one with `meridian cluster init`"
        ),
        "{why}"
    );
    fixture.initialize().await;
    fixture
        .admin()
        .apply_configuration(apply_request("a", minimal_config()))
        .await
        .expect("applied");
    let chat = StartChatRequest {
        request_id: "c".into(),
        visitor_id: "c".into(),
        queue_id: "q".into(),
        languages: vec!["en".into()],
        ..Default::default()
    };
    let mut visitor = VisitorServiceClient::new(fixture.channel.clone());
    let given_up = StartChatRequest {
        request_id: "d".into(),
        ..chat.clone()
    };
    let given_up = visitor.start_chat(given_up).await.expect("a chat");
    let leave = LeaveChatRequest {
        request_id: "e".into(),
        chat_id: given_up.into_inner().chat.expect("present").chat_id,
    };
    visitor.leave_chat(leave).await.expect("the visitor leaves");
    let chat = visitor.start_chat(chat).await.expect("a chat").into_inner();
    let watch = WatchChatRequest {
        chat_id: chat.chat.expect("present").chat_id,
    };
    let mut stream = visitor.watch_chat(watch).await.expect("open").into_inner();
    stream
        .message()
        .await
        .expect("a message")
        .expect("the chat");

    assert!(
        fixture
            .http_get("/readyz")
            .await
            .starts_with("HTTP/1.1 200")
    );
    let page = fixture.http_get("/metrics").await;
    let format = "\r\ncontent-type: text/plain; version=0.0.4; charset=utf-8\r\n";
    assert!(
        page.contains(format),
        "Prometheus 3 needs the format: {page}"
    );
    // Every series has labels that identify the node.
    let node_labels = r#"meridian_cluster="test",meridian_node="1",meridian_region="r1"}"#;
    for line in [
        r#"meridian_chats{phase="waiting",queue="q",} 1"#,
        r#"meridian_chats{phase="escalated",queue="q",} 0"#,
        r#"meridian_queue_language_waiting{language="en",queue="q",} 1"#,
        r#"meridian_queue_language_uncovered{language="en",queue="q",} 1"#,
        r#"meridian_queue_recent_abandoned{queue="q",} 1"#,
        r#"meridian_queue_service_level_ratio{queue="q",} 0"#,
        r#"meridian_subscriptions{kind="chat",} 1"#,
        r#"meridian_raft_role{group="1",role="leader",} 1"#,
        r#"meridian_raft_role{group="1",role="follower",} 0"#,
        r#"meridian_raft_fault_tolerance{group="1",} 0"#,
        r#"meridian_raft_leader_changes_total{group="1",} 1"#,
        r#"meridian_rejected_total{kind="call",reason="node",} 0"#,
        r#"meridian_rejected_total{kind="call",reason="waiting_limit",} 0"#,
        r#"meridian_region_sun_rank{region="r1",} 1"#,
        r#"meridian_ready{} 1"#,
        r#"meridian_sessions{} 0"#,
        r#"meridian_chats_received_total{} 2"#,
    ] {
        let line = line.replace('}', node_labels);
        assert!(page.lines().any(|l| l == line), "no '{line}' in\n{page}");
    }
    for (method, calls) in [
        ("AdminService/ApplyConfiguration", 1),
        ("VisitorService/StartChat", 2),
    ] {
        let labels = format!(
            r#"rpc_method="livechat.v1.{method}",rpc_response_status_code="OK",rpc_system_name="grpc",{node_labels} {calls}"#
        );
        let line = format!("rpc_server_call_duration_seconds_count{{{labels}");
        assert!(page.lines().any(|l| l == line), "no '{line}' in\n{page}");
    }
    // The number of entries depends on Raft, so do not check it.
    assert!(
        page.contains("\nmeridian_apply_duration_seconds_count{"),
        "{page}"
    );

    drop(stream);
    let released = r#"meridian_subscriptions{kind="chat",} 0"#.replace('}', node_labels);
    wait_until("the stream is released", async || {
        let page = fixture.http_get("/metrics").await;
        page.lines().any(|line| line == released)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_lists_only_the_public_api() {
    let fixture = SingleNodeFixture::start().await;
    let services = ["grpc.reflection.v1", "grpc.reflection.v1alpha"];
    let response = (
        reflected::v1(fixture.channel.clone()).await,
        reflected::v1alpha(fixture.channel.clone()).await,
    );
    for (response, own) in [response.0, response.1].into_iter().zip(services) {
        let own = format!("{own}.ServerReflection");
        assert_eq!(
            response,
            [
                own.as_str(),
                "grpc.health.v1.Health",
                "livechat.v1.AccessService",
                "livechat.v1.AccountService",
                "livechat.v1.AdminService",
                "livechat.v1.AgentService",
                "livechat.v1.BotService",
                "livechat.v1.BotTestService",
                "livechat.v1.ChannelService",
                "livechat.v1.ContactService",
                "livechat.v1.ConversationService",
                "livechat.v1.DeliveryService",
                "livechat.v1.EmailService",
                "livechat.v1.EventService",
                "livechat.v1.FileService",
                "livechat.v1.HistoryService",
                "livechat.v1.HookService",
                "livechat.v1.InboxService",
                "livechat.v1.InvitationService",
                "livechat.v1.PageService",
                "livechat.v1.PlanService",
                "livechat.v1.PrivacyService",
                "livechat.v1.QualityService",
                "livechat.v1.ReportService",
                "livechat.v1.RosterService",
                "livechat.v1.SettingsService",
                "livechat.v1.SupervisorService",
                "livechat.v1.TeamService",
                "livechat.v1.TicketService",
                "livechat.v1.TopicService",
                "livechat.v1.VisitorService",
            ]
            .into_iter()
            .collect::<std::collections::BTreeSet<_>>()
            .into_iter()
            .collect::<Vec<_>>()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_describes_error_details() {
    use tonic_reflection::pb::v1::ServerReflectionRequest;
    use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
    use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
    use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

    let fixture = SingleNodeFixture::start().await;
    let mut client = ServerReflectionClient::new(fixture.channel.clone());

    for name in [
        "ErrorInfo",
        "BadRequest",
        "ResourceInfo",
        "QuotaFailure",
        "RetryInfo",
    ] {
        let symbol = format!("google.rpc.{name}");
        let request = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(MessageRequest::FileContainingSymbol(symbol)),
        };
        let call = client.server_reflection_info(tokio_stream::once(request));
        let mut responses = call.await.expect(name).into_inner();
        let response = responses.message().await.expect(name);

        let found = response.and_then(|response| response.message_response);
        let is_described = matches!(found, Some(MessageResponse::FileDescriptorResponse(_)));
        assert!(is_described, "{name}: {found:?}");
    }
}

/// Lists the services with each version of the reflection API.
mod reflected {
    use super::*;

    macro_rules! version {
        ($version:ident) => {
            pub async fn $version(channel: Channel) -> Vec<String> {
                use tonic_reflection::pb::$version::server_reflection_client::ServerReflectionClient;
                use tonic_reflection::pb::$version::server_reflection_request::MessageRequest;
                use tonic_reflection::pb::$version::server_reflection_response::MessageResponse;
                use tonic_reflection::pb::$version::ServerReflectionRequest;
                let ask = ServerReflectionRequest {
                    host: String::new(),
                    message_request: Some(MessageRequest::ListServices(String::new())),
                };
                let asked = ServerReflectionClient::new(channel)
                    .server_reflection_info(tokio_stream::once(ask))
                    .await;
                let answer = asked.expect("reflection").into_inner().message().await;
                let answer = answer.expect("an answer").expect("one");
                let Some(MessageResponse::ListServicesResponse(list)) = answer.message_response
                else {
                    panic!("{answer:?}");
                };
                let mut names: Vec<_> = list.service.into_iter().map(|s| s.name).collect();
                names.sort();
                names
            }
        };
    }
    version!(v1);
    version!(v1alpha);
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_apply_returns_the_original_index() {
    let fixture = SingleNodeFixture::start().await;
    fixture.initialize().await;
    let mut admin = fixture.admin();
    let first = admin
        .apply_configuration(apply_request("one", minimal_config()))
        .await
        .expect("applied");
    let first = first.into_inner();
    assert!(!first.already_applied && first.log_index > 0 && !first.changes.is_empty());
    let mut changed = minimal_config();
    changed.queues[0].offer_timeout = to_duration(30_000);
    let second = admin
        .apply_configuration(apply_request("two", changed.clone()))
        .await;
    let second = second.expect("applied").into_inner();
    assert_eq!(second.changes[0].fields, ["offer_timeout: 20s -> 30s"]);
    // A retry of the first request must not undo the second.
    let again = admin
        .apply_configuration(apply_request("one", minimal_config()))
        .await
        .expect("answered");
    let again = again.into_inner();
    assert!(again.already_applied && again.changes.is_empty());
    assert_eq!(again.log_index, first.log_index);
    let mut pages = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = GetConfigurationRequest {
            page_size: 2,
            page_token,
            ..Default::default()
        };
        let page = admin
            .get_configuration(request)
            .await
            .expect("a page")
            .into_inner();
        pages.push(page.configuration.expect("objects"));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    assert_eq!(pages.len(), 2);
    assert_eq!(pages[1].queues[0].offer_timeout, to_duration(30_000));
    let whole = admin
        .get_configuration(GetConfigurationRequest::default())
        .await
        .expect("the whole")
        .into_inner();
    let whole = whole.configuration.expect("objects");
    assert_eq!(whole.regions, pages[0].regions);
    assert_eq!(whole.schedules, pages[1].schedules);

    let rejected = admin
        .apply_configuration(apply_request("one", Configuration::default()))
        .await;
    assert_eq!(reason(&rejected.expect_err("another request")), "CONFLICT");
    let prune = ApplyConfigurationRequest {
        request_id: "three".into(),
        prune: true,
        ..Default::default()
    };
    let rejected = admin.apply_configuration(prune).await.expect_err("no put");
    assert_eq!(field(&rejected), "prune");
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_name_the_unknown_or_invalid_field() {
    let fixture = SingleNodeFixture::start().await;
    fixture.initialize().await;
    let (mut admin, mut supervisor) = (fixture.admin(), fixture.supervisor());
    admin
        .apply_configuration(apply_request("a", minimal_config()))
        .await
        .expect("applied");

    let unknown = [
        admin
            .promote_member(PromoteMemberRequest { node_id: 9 })
            .await
            .map(drop),
        admin
            .transfer_leader(TransferLeaderRequest { node_id: 9 })
            .await
            .map(drop),
        supervisor
            .list_agents(ListAgentsRequest {
                region_id: "mars".into(),
                ..Default::default()
            })
            .await
            .map(drop),
        supervisor
            .list_chats(ListChatsRequest {
                queue_id: "x".into(),
                ..Default::default()
            })
            .await
            .map(drop),
        supervisor
            .list_chats(ListChatsRequest {
                agent_id: "x".into(),
                ..Default::default()
            })
            .await
            .map(drop),
    ];
    let fields: Vec<_> = unknown
        .into_iter()
        .map(|rejected| {
            let rejected = rejected.expect_err("unknown");
            assert_eq!(
                (rejected.code(), reason(&rejected)),
                (Code::NotFound, "NOT_FOUND".into())
            );
            field(&rejected)
        })
        .collect();
    assert_eq!(
        fields,
        ["node_id", "node_id", "region_id", "queue_id", "agent_id"]
    );

    let wrong = [
        supervisor
            .list_agents(ListAgentsRequest {
                presence: 99,
                ..Default::default()
            })
            .await
            .map(drop),
        supervisor
            .list_chats(ListChatsRequest {
                phase: 99,
                ..Default::default()
            })
            .await
            .map(drop),
        supervisor
            .list_queues(ListQueuesRequest {
                consistency: 99,
                ..Default::default()
            })
            .await
            .map(drop),
        supervisor
            .list_queues(ListQueuesRequest {
                page_token: "q".into(),
                ..Default::default()
            })
            .await
            .map(drop),
    ];
    let fields: Vec<_> = wrong
        .into_iter()
        .map(|rejected| {
            let rejected = rejected.expect_err("wrong");
            assert_eq!(rejected.code(), Code::InvalidArgument);
            field(&rejected)
        })
        .collect();
    assert_eq!(fields, ["presence", "phase", "consistency", "page_token"]);

    // Removing a non-member succeeds, so that retries are safe.
    let gone = admin
        .remove_member(RemoveMemberRequest { node_id: 9 })
        .await;
    assert_eq!(gone.expect("nothing to do").into_inner().members.len(), 1);
    let last = admin
        .remove_member(RemoveMemberRequest { node_id: 1 })
        .await;
    assert_eq!(reason(&last.expect_err("the last voter")), "CONFLICT");
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_reports_removals() {
    let fixture = SingleNodeFixture::start().await;
    fixture.initialize().await;
    let mut admin = fixture.admin();
    admin
        .apply_configuration(apply_request("a", minimal_config()))
        .await
        .expect("applied");
    let mut watch = fixture
        .supervisor()
        .watch_queues(WatchQueuesRequest::default())
        .await
        .expect("a watch")
        .into_inner();
    let mut next = async || {
        let response = timeout(TIMEOUT, watch.message()).await.expect("in time");
        response.expect("a message").expect("a queue")
    };
    let first = next().await;
    assert!(first.queue_id == "q" && !first.removed && first.log_index > 0);
    let remove = ApplyConfigurationRequest {
        request_id: "b".into(),
        remove_queues: vec!["q".into()],
        ..Default::default()
    };
    let removed = admin
        .apply_configuration(remove)
        .await
        .expect("removed")
        .into_inner();
    let gone = next().await;
    assert!(gone.queue_id == "q" && gone.removed, "{gone:?}");
    assert!(gone.log_index >= removed.log_index);
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_fails_fast_on_a_full_disk() {
    let fixture = SingleNodeFixture::start().await;
    fixture.initialize().await;
    let file = "1/snapshots/1-incoming-0.tmp";
    std::os::unix::fs::symlink("/dev/full", fixture.dir.path().join(file)).expect("a link");
    let mut admin = fixture.admin();
    let rejected = timeout(TIMEOUT, admin.create_snapshot(CreateSnapshotRequest {})).await;
    let rejected = rejected.expect("at once").expect_err("the disk is full");
    assert!(rejected.message().contains("No space left"), "{rejected}");
    assert_eq!(reason(&rejected), "INTERNAL");
    // The disk has space again.
    let written = admin
        .create_snapshot(CreateSnapshotRequest {})
        .await
        .expect("written");
    assert!(written.into_inner().log_index > 0);
}
