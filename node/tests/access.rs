//! Who may call what, on a real node, by keys and tokens; certificates are tried in the command line's own tests.

#[allow(dead_code)] // each test uses its part
mod curl;
mod visits;

use std::collections::BTreeMap;
use std::time::Duration;

use curl::curl;
use meridian_node::access::AccessRole;
use meridian_node::access::methods::{AccessRule, AccessRules};
use meridian_node::driver::WriteOrigin;
use meridian_node::env::Environment;
use meridian_node::node::{Node, NodeError};
use meridian_node::raft::StartError;
use meridian_node::settings::NodeSettings;
use meridian_node::storage::StorageError;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_routing::access::ApiKey as Kept;
use meridian_routing::command::Command;
use meridian_routing::limits::TIME_MAX;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use tokio::time::{sleep, timeout};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

const PATIENCE: Duration = Duration::from_secs(30);

struct World {
    node: Node,
    channel: Channel,
    _dir: tempfile::TempDir,
}

impl World {
    /// A node that asks who calls, with a queue `q`, agents `anna` and `bruno`, and a key for every role.
    async fn new(more: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let data = format!("--data={}", dir.path().join("data").display());
        let base = [
            "meridian-node",
            "--node-id=1",
            "--region=eu",
            "--listen=127.0.0.1:0",
            "--peer-listen=127.0.0.1:0",
            &data,
        ];
        let settings = |more: &[&str]| -> NodeSettings {
            clap::Parser::parse_from(base.iter().chain(more).copied())
        };
        // The first key can only be made where nobody is asked.
        let open = start(&settings(&[])).await;
        form(&open).await;
        let world = Self {
            channel: channel(&open),
            node: open,
            _dir: dir,
        };
        for role in AccessRole::ALL {
            world.put_key(role.as_str(), role, "").await;
        }
        world.put_key("of-anna", AccessRole::Agent, "anna").await;
        let dir = world._dir;
        world.node.stop().await;
        let node = start(&settings(&[&["--check-access"], more].concat())).await;
        let mut ready = node.driver().readiness();
        let joined = timeout(PATIENCE, ready.wait_for(|ready| *ready)).await;
        joined.expect("in time").expect("a driver");
        let secret = async {
            while node.driver().state().token_secret().is_none() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, secret)
            .await
            .expect("tokens can be signed");
        Self {
            channel: channel(&node),
            node,
            _dir: dir,
        }
    }

    async fn put_key(&self, id: &str, role: AccessRole, acts_for: &str) {
        let driver = self.node.driver();
        let key = Kept {
            id: id.to_owned(),
            role: role.as_str().to_owned(),
            acts_for: acts_for.to_owned(),
            secret: Sha256::digest("secret").into(),
            until: TIME_MAX,
            by: String::new(),
            at: 0,
        };
        let command = Command::PutApiKey(key);
        let (id, operator) = (driver.new_id().into(), "operator:test".into());
        let put = driver.write(id, operator, WriteOrigin::default(), command);
        put.await.expect("a key");
    }

    fn visitor(&self) -> VisitorServiceClient<Channel> {
        VisitorServiceClient::new(self.channel.clone())
    }

    /// Calls a method with an empty message.
    async fn code(&self, path: &str, token: Option<&str>) -> Code {
        let mut client = tonic::client::Grpc::new(self.channel.clone());
        client.ready().await.expect("a connection");
        let path = PathAndQuery::try_from(path).expect("a path");
        let codec = tonic_prost::ProstCodec::<(), ()>::default();
        let asked = client.server_streaming(shows((), token), path, codec);
        let answered = async { asked.await?.into_inner().message().await };
        match timeout(Duration::from_secs(5), answered).await {
            Ok(Err(status)) => status.code(),
            // Answered, or a stream that is open.
            _ => Code::Ok,
        }
    }
}

async fn start(settings: &NodeSettings) -> Node {
    let started = async {
        loop {
            match Node::start(settings, Environment::real()).await {
                // The last connections to a node that stopped in this process let its database go a moment later.
                Err(NodeError::Raft(StartError::Storage(StorageError::Locked { .. }))) => {
                    sleep(Duration::from_millis(10)).await;
                }
                started => return started,
            }
        }
    };
    let started = timeout(PATIENCE, started).await.expect("in time");
    started.expect("a node")
}

fn channel(node: &Node) -> Channel {
    let at = format!("http://{}", node.listen);
    Channel::from_shared(at).expect("an address").connect_lazy()
}

async fn form(node: &Node) {
    let member = Member {
        node_id: 1,
        region_id: "eu".into(),
        peer_address: node.peer_listen.to_string(),
        ..Default::default()
    };
    let mut admin = AdminServiceClient::new(channel(node));
    let members = vec![member];
    let formed = admin.initialize_cluster(InitializeClusterRequest { members });
    formed.await.expect("a cluster");
    let mut ready = node.driver().readiness();
    let joined = timeout(PATIENCE, ready.wait_for(|ready| *ready)).await;
    joined.expect("in time").expect("a driver");
    let agent = |id: &str| Agent {
        id: id.into(),
        name: id.into(),
        region: "eu".into(),
        languages: vec![SpokenLanguage {
            language: "en".into(),
            level: LanguageLevel::Native.into(),
        }],
        queues: vec!["q".into()],
        capacity: 1,
        ..Default::default()
    };
    let world = Configuration {
        workspace: Some(Workspace {
            name: "test".into(),
            ..Default::default()
        }),
        schedules: vec![Schedule {
            id: "always".into(),
            zone: "Etc/UTC".into(),
            spans: vec![UtcSpan {
                from_ms: 0,
                to_ms: 1 << 47,
            }],
            ..Default::default()
        }],
        regions: vec![Region {
            id: "eu".into(),
            zone: "Etc/UTC".into(),
            schedule: "always".into(),
            ..Default::default()
        }],
        queues: vec![Queue {
            id: "q".into(),
            ..Default::default()
        }],
        agents: vec![agent("anna"), agent("bruno")],
    };
    let apply = ApplyRequest {
        request_id: "world".into(),
        put: Some(world),
        ..Default::default()
    };
    admin.apply(apply).await.expect("a world");
}

/// A request with a token, or the key of a role.
fn shows<T>(message: T, token: Option<&str>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(token) = token {
        let token = match token.contains('.') {
            true => token.to_owned(),
            false => format!("mkey.{token}.secret"),
        };
        let value = format!("Bearer {token}").parse().expect("a header");
        request.metadata_mut().insert("authorization", value);
    }
    request
}

/// A chat under a request id that nobody can guess, the same for each name.
fn chat(name: &str) -> StartChatRequest {
    let random = Sha256::digest(name).to_vec();
    StartChatRequest {
        request_id: random[..16].iter().map(|b| format!("{b:02x}")).collect(),
        queue_id: "q".into(),
        languages: vec!["en".into()],
        ..Default::default()
    }
}

fn refused<T: std::fmt::Debug>(answer: Result<T, Status>) -> Code {
    answer.expect_err("refused").code()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_answers_the_roles_that_it_is_for_and_nobody_else() {
    let world = World::new(&["--calls-per-second=1000"]).await;
    let set = prost_types::FileDescriptorSet::decode(meridian_proto::FILE_DESCRIPTOR_SET);
    let set = set.expect("descriptors");
    let services = set.file.iter().flat_map(|file| {
        let service = file.service.iter();
        service.map(|service| (format!("{}.{}", file.package(), service.name()), service))
    });
    let rules = AccessRules::default();
    let mut asked = BTreeMap::new();
    for (name, service) in services {
        for method in &service.method {
            let path = format!("/{name}/{}", method.name());
            let Some(AccessRule::Roles(roles)) = rules.find_rule(&path) else {
                panic!("{path} is open to anybody");
            };
            assert_eq!(
                world.code(&path, None).await,
                Code::Unauthenticated,
                "{path}"
            );
            for role in AccessRole::ALL {
                let may = role == AccessRole::Operator || roles.contains(&role);
                let code = world.code(&path, Some(role.as_str())).await;
                let refused = matches!(code, Code::PermissionDenied | Code::Unauthenticated);
                assert_eq!(!refused, may, "{path} by {}: {code:?}", role.as_str());
                *asked.entry((role.as_str(), may)).or_insert(0) += 1;
            }
        }
    }
    // Neither everything nor nothing.
    for role in ["visitor", "agent", "auditor", "supervisor"] {
        assert!(
            asked[&(role, true)] > 0 && asked[&(role, false)] > 0,
            "{asked:?}"
        );
    }
    let health = world.code("/grpc.health.v1.Health/Check", None).await;
    assert_eq!(health, Code::Ok);
    for (who, may) in [
        (None, false),
        (Some("visitor"), false),
        (Some("agent"), true),
    ] {
        let path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
        let code = world.code(path, who).await;
        let refused = matches!(code, Code::PermissionDenied | Code::Unauthenticated);
        assert_eq!(!refused, may, "{who:?}: {code:?}");
    }
    let nothing = world
        .code("/livechat.v1.AdminService/Nothing", Some("operator"))
        .await;
    assert_eq!(nothing, Code::Unimplemented);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_visitors_token_is_good_for_their_chat_alone() {
    let world = World::new(&[]).await;
    let mut visitor = world.visitor();
    let mut start = async |id: &str| {
        // Until the node has what tokens are signed with.
        let token = async {
            for n in 0.. {
                let ask = shows(chat(&format!("{id}{n}")), Some("visitor"));
                let started = visitor.start_chat(ask).await.expect("a chat").into_inner();
                if !started.token.is_empty() {
                    return (started.chat.expect("it").chat_id, started.token);
                }
                sleep(Duration::from_millis(100)).await;
            }
            unreachable!("it goes on for ever")
        };
        timeout(PATIENCE, token).await.expect("a token")
    };
    let (own, token) = start("a").await;
    let (other, _) = start("b").await;
    let leave = |chat_id: &str| LeaveChatRequest {
        request_id: "leave".into(),
        chat_id: chat_id.into(),
    };
    let mut visitor = world.visitor();
    let watch = |chat_id: &str| WatchChatRequest {
        chat_id: chat_id.into(),
    };
    let watched = visitor.watch_chat(shows(watch(&own), Some(&token))).await;
    let mut watched = watched.expect("it is theirs").into_inner();
    let first = watched.message().await.expect("told").expect("the chat");
    assert_eq!(first.chat_id, own);
    // Nor does anybody learn which chats there are.
    for chat in [other.as_str(), "nothing"] {
        let answer = visitor.watch_chat(shows(watch(chat), Some(&token))).await;
        let status = answer.map(drop).expect_err("refused");
        assert_eq!(status.code(), Code::PermissionDenied);
        assert_eq!(status.message(), "this is not your chat");
        let answer = visitor.leave_chat(shows(leave(chat), Some(&token))).await;
        assert_eq!(refused(answer), Code::PermissionDenied);
    }
    let more = visitor.start_chat(shows(chat("c"), Some(&token))).await;
    assert_eq!(
        refused(more),
        Code::PermissionDenied,
        "one chat is not another"
    );
    let again = IssueTokenRequest {
        chat_id: own.clone(),
    };
    let again = visitor.issue_token(shows(again, Some(&token))).await;
    let again = again.expect("a new one").into_inner().token;
    visitor
        .leave_chat(shows(leave(&own), Some(&again)))
        .await
        .expect("they leave");

    // A browser's EventSource can only put it into the address, where nothing else belongs.
    let address = format!(
        "http://{}/livechat.v1.VisitorService/WatchChat",
        world.node.listen
    );
    let follow = async |chat: &str, token: &str| {
        let (chat, token) = (
            format!("message={{\"chatId\":\"{chat}\"}}"),
            format!("access_token={token}"),
        );
        curl(&[
            "-G",
            "--data-urlencode",
            &chat,
            "--data-urlencode",
            &token,
            &address,
        ])
        .await
    };
    let followed = follow(&own, &token).await;
    assert_eq!(followed.status, 200, "{followed:?}");
    assert!(
        followed.body.ends_with("event: end\ndata: {}\n\n"),
        "{followed:?}"
    );
    assert_eq!(follow(&other, &token).await.status, 403);
    assert_eq!(follow(&own, "mchat.forged").await.status, 401);
    assert_eq!(follow(&own, "mkey.visitor.secret").await.status, 400);
    assert_eq!(curl(&["-G", &address]).await.status, 401);

    let mut access = AccessServiceClient::new(world.channel.clone());
    let revoke = RevokeTokensRequest {
        request_id: "revoke".into(),
        ..Default::default()
    };
    access
        .revoke_tokens(shows(revoke, Some("operator")))
        .await
        .expect("revoked");
    let answer = visitor.watch_chat(shows(watch(&own), Some(&again))).await;
    assert_eq!(refused(answer.map(drop)), Code::Unauthenticated);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agents_key_works_as_that_agent_alone() {
    let world = World::new(&[]).await;
    let hello = |agent_id: &str| AgentMessage {
        request_id: "hello".into(),
        action: Some(Action::Hello(Hello {
            agent_id: agent_id.into(),
            ..Default::default()
        })),
    };
    for (key, agent, may) in [
        ("of-anna", "anna", true),
        ("of-anna", "bruno", false),
        // A server through which many people work.
        ("agent", "bruno", true),
        ("operator", "anna", true),
    ] {
        let mut desktop = AgentServiceClient::new(world.channel.clone());
        let messages = tokio_stream::iter([hello(agent)]);
        let opened = desktop.work(shows(messages, Some(key))).await;
        let code = opened.map_or_else(|status| status.code(), |_| Code::Ok);
        let expected = if may {
            Code::Ok
        } else {
            Code::PermissionDenied
        };
        assert_eq!(code, expected, "{key} as {agent}");
        let nothing = ActRequest {
            agent_id: agent.into(),
            ..Default::default()
        };
        let refused = desktop.act(shows(nothing, Some(key))).await;
        let code = refused.expect_err("nothing is asked").code();
        assert_eq!(code != Code::PermissionDenied, may, "{key} as {agent}");
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_may_start_chats_where_they_are_let_in_and_nothing_else() {
    let world = World::new(&["--public-visitors"]).await;
    let mut visitor = world.visitor();
    let started = visitor
        .start_chat(chat("a"))
        .await
        .expect("a chat")
        .into_inner();
    let chat_id = started.chat.expect("it").chat_id;
    let urgent = StartChatRequest {
        priority: 9,
        ..chat("b")
    };
    // A channel may let a chat interrupt others.
    let by_phone = StartChatRequest {
        channel: "phone".to_owned(),
        ..chat("b")
    };
    for (ask, field) in [(urgent, "priority: "), (by_phone, "channel: ")] {
        let question = GetOutlookRequest {
            chat: Some(ask.clone()),
            ..Default::default()
        };
        let started = visitor.start_chat(ask).await.map(drop);
        let asked = visitor.get_outlook(question).await.map(drop);
        for answer in [started, asked] {
            let status = answer.expect_err("refused");
            assert_eq!(status.code(), Code::InvalidArgument);
            assert!(status.message().starts_with(field), "{status}");
        }
    }
    let watch = visitor.watch_chat(WatchChatRequest { chat_id }).await;
    assert_eq!(refused(watch.map(drop)), Code::Unauthenticated);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_cannot_fill_a_queue_and_keep_nobody_else_out() {
    let world = World::new(&["--public-visitors", "--public-chats-per-minute=2"]).await;
    let mut visitor = world.visitor();
    for request in ["a", "b"] {
        let started = visitor.start_chat(chat(request)).await;
        started.expect("a chat");
    }
    let elsewhere = through_proxy(chat("c"), "192.0.2.1");
    let status = visitor.start_chat(elsewhere).await.expect_err("too many");
    assert_eq!(status.code(), Code::ResourceExhausted);
    assert!(
        status.message().contains("--public-chats-per-minute"),
        "{status}"
    );
    let known = visitor.start_chat(shows(chat("d"), Some("visitor"))).await;
    known.expect("the website's own server has its own pace");
    world.node.stop().await;
}

/// A request as a proxy passes it on that was asked by these, one after another.
fn through_proxy<T>(message: T, by: &str) -> Request<T> {
    let mut request = Request::new(message);
    let by = by.parse().expect("letters");
    request.metadata_mut().insert("x-forwarded-for", by);
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_behind_a_trusted_proxy_are_told_apart() {
    let pace = "--public-chats-per-minute=1";
    let world = World::new(&["--public-visitors", pace, "--trusted-proxies=127.0.0.1"]).await;
    let mut visitor = world.visitor();
    for (request, by) in [("a", "192.0.2.1"), ("b", "192.0.2.2, 127.0.0.1")] {
        let started = visitor.start_chat(through_proxy(chat(request), by)).await;
        started.expect("a chat");
    }
    let pretends = through_proxy(chat("c"), "192.0.2.3, 192.0.2.1");
    let status = visitor.start_chat(pretends).await.expect_err("too many");
    assert_eq!(status.code(), Code::ResourceExhausted);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_done_stands_in_the_audit_under_the_name_of_whoever_did_it() {
    let world = World::new(&[]).await;
    let mut access = AccessServiceClient::new(world.channel.clone());
    let create = CreateApiKeyRequest {
        request_id: "create".into(),
        api_key: Some(ApiKey {
            api_key_id: "site".into(),
            role: "visitor".into(),
            ..Default::default()
        }),
        secret_sha256: Sha256::digest("secret").to_vec(),
        actor: "somebody else".into(),
    };
    let made = access
        .create_api_key(shows(create.clone(), Some("operator")))
        .await;
    let made = made.expect("a key").into_inner().api_key.expect("it");
    assert_eq!(made.created_by, "operator:operator");
    access
        .create_api_key(shows(create.clone(), Some("operator")))
        .await
        .expect("a retry");
    let wrong = CreateApiKeyRequest {
        request_id: "wrong".into(),
        secret_sha256: vec![1],
        ..create
    };
    let status = access.create_api_key(shows(wrong, Some("operator"))).await;
    assert!(
        status
            .expect_err("refused")
            .message()
            .contains("32 of a SHA-256")
    );
    let mut visitor = world.visitor();
    visitor
        .start_chat(shows(chat("a"), Some("site")))
        .await
        .expect("it is known");
    let delete = DeleteApiKeyRequest {
        request_id: "delete".into(),
        api_key_id: "site".into(),
        ..Default::default()
    };
    access
        .delete_api_key(shows(delete, Some("operator")))
        .await
        .expect("deleted");
    let gone = visitor.start_chat(shows(chat("b"), Some("site"))).await;
    assert_eq!(refused(gone), Code::Unauthenticated);

    let mut from = 1;
    let mut told = Vec::new();
    loop {
        let ask = ListAuditRecordsRequest {
            from_number: from,
            page_size: 2,
        };
        let page = access.list_audit_records(shows(ask, Some("auditor"))).await;
        let page = page.expect("records").into_inner();
        let Some(last) = page.records.last() else {
            break;
        };
        from = last.number + 1;
        told.extend(page.records);
    }
    let told: Vec<_> = told
        .iter()
        .map(|r| (r.actor.as_str(), r.what.as_str()))
        .collect();
    assert_eq!(
        told[told.len() - 2..],
        [
            ("operator:operator", "made API key 'site' of role visitor"),
            ("operator:operator", "deleted API key 'site'"),
        ]
    );
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_calls_too_often_is_slowed_down_and_others_are_not() {
    let world = World::new(&["--calls-per-second=5"]).await;
    let path = "/livechat.v1.AccessService/ListApiKeys";
    let mut codes = Vec::new();
    for _ in 0..40 {
        codes.push(world.code(path, Some("auditor")).await);
    }
    assert_eq!(codes[0], Code::Ok);
    assert!(codes.contains(&Code::ResourceExhausted), "{codes:?}");
    assert_eq!(world.code(path, Some("operator")).await, Code::Ok);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_comes_in_by_its_invitation_and_does_nothing_else_by_it() {
    let world = World::new(&[]).await;
    let driver = world.node.driver();
    let mut admin = AdminServiceClient::new(world.channel.clone());
    let invite = InviteNodeRequest {
        request_id: "invite".into(),
        node_id: 4,
        until_ms: driver.now() + 60_000,
        secret_sha256: Sha256::digest("secret").to_vec(),
        ..Default::default()
    };
    admin
        .invite_node(shows(invite, Some("operator")))
        .await
        .expect("invited");
    let join = |node_id, ahead_ms| JoinRequest {
        member: Some(Member {
            node_id,
            region_id: "eu".into(),
            peer_address: format!("127.0.0.1:{node_id}"),
            ..Default::default()
        }),
        clock_ms: driver.wall_clock() + ahead_ms,
        cluster_id: "meridian".to_owned(),
    };
    for (node_id, ahead_ms, token, code) in [
        (4, 0, "mjoin.4.other", Code::Unauthenticated),
        (4, 0, "auditor", Code::PermissionDenied),
        (5, 0, "mjoin.4.secret", Code::PermissionDenied),
        (4, 60_000, "mjoin.4.secret", Code::InvalidArgument),
    ] {
        let asked = admin.join(shows(join(node_id, ahead_ms), Some(token)));
        assert_eq!(refused(asked.await), code, "{node_id} by {token}");
    }
    let token = Some("mjoin.4.secret");
    let elsewhere = JoinRequest {
        cluster_id: "other".to_owned(),
        ..join(4, 0)
    };
    let asked = admin.join(shows(elsewhere, token));
    assert_eq!(refused(asked.await), Code::InvalidArgument);
    let joined = admin.join(shows(join(4, 0), token)).await;
    let members = joined.expect("it is invited").into_inner().members;
    let known = members.iter().map(|m| (m.node_id, m.voter));
    assert_eq!(known.collect::<Vec<_>>(), [(1, true), (4, false)]);
    let status = admin.cluster_status(shows(ClusterStatusRequest {}, token));
    assert_eq!(refused(status.await), Code::PermissionDenied);
    world.node.stop().await;
}
