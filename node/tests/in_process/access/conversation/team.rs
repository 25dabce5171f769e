//! Tests a backend that acts for its whole team.

use meridian_proto::livechat::v1::team_service_client::TeamServiceClient;

use super::*;

pub(super) const ACT: &str = "TeamService/PerformTeamAction";
const SUBSCRIBE: &str = "TeamService/SubscribeTeam";

/// One run of the backend of the team `red`.
pub(super) struct BackendRun {
    pub(super) caller: JsonCaller,
    updates: Streaming<TeamUpdate>,
}

impl BackendRun {
    pub(super) async fn subscribe(fixture: &AuthFixture, instance: &str) -> Self {
        Self::subscribe_with(fixture, "red", instance).await
    }

    async fn subscribe_with(fixture: &AuthFixture, key: &str, instance: &str) -> Self {
        let request = SubscribeTeamRequest {
            team_id: "red".into(),
            instance_id: instance.into(),
            ..Default::default()
        };
        let mut client = TeamServiceClient::new(fixture.channel.clone());
        let response = client.subscribe_team(with_token(request, Some(key))).await;

        Self {
            caller: fixture.json_caller(key, json!({"teamId": "red", "instanceId": instance})),
            updates: response.expect("a stream").into_inner(),
        }
    }

    async fn wait_member(&mut self, is_wanted: fn(&AgentState, &MemberWork) -> bool) -> MemberWork {
        read_until(&mut self.updates, |update| {
            let mut members = update.members.into_iter();
            members.find(|work| is_wanted(work.state.as_ref().expect("a state"), work))
        })
        .await
    }
}

/// Starts a node on which `anna` is in the team `red`, and `bruno` in `blue`. Both serve the
/// external queue `q`, and the restricted queue `bank`.
pub(super) async fn start_with_teams() -> AuthFixture {
    let fixture = AuthFixture::new(&[]).await;
    let queues = json!([{"id": "q", "external": true}, {"id": "bank", "supervisors": ["sam"]}]);
    let put = json!({"requestId": "queues", "put": {"queues": queues}});
    let operator = fixture.json_caller("operator", put);
    operator
        .call_ok("AdminService/ApplyConfiguration", json!({}))
        .await;
    fixture.put_key("red", AccessRole::Agent, "team:red").await;
    put_member(&fixture, "anna", "red").await;
    put_member(&fixture, "bruno", "blue").await;
    fixture
}

pub(super) async fn put_member(fixture: &AuthFixture, id: &str, team: &str) {
    let agent = json!({"id": id, "team": team, "queues": ["q", "bank"], "capacity": 2});
    put_agent(fixture, agent).await;
}

/// Stores an agent, as a native speaker of English in `eu` who is named by their id.
pub(super) async fn put_agent(fixture: &AuthFixture, mut agent: Value) {
    agent["name"] = agent["id"].clone();
    agent["region"] = "eu".into();
    agent["languages"] = json!([{"language": "en", "level": "LANGUAGE_LEVEL_NATIVE"}]);

    let body = json!({"requestId": fixture.node.driver().new_id(), "put": {"agents": [agent]}});
    let operator = fixture.json_caller("operator", json!({}));
    operator
        .call_ok("AdminService/ApplyConfiguration", body)
        .await;
}

fn build_action(agent: &str, mut message: Value) -> Value {
    message["requestId"] = uuid::Uuid::now_v7().to_string().into();
    json!({"agentId": agent, "message": message})
}

pub(super) fn build_sign_on(agent: &str) -> Value {
    build_action(
        agent,
        json!({"setPresence": {"presence": "PRESENCE_AVAILABLE"}}),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offer_is_explained_as_complete_only_if_it_lists_everybody() {
    let fixture = start_with_teams().await;
    let backend = BackendRun::subscribe(&fixture, "one").await;
    backend.caller.call_ok(ACT, build_sign_on("anna")).await;
    let explain_new_offer = async || {
        let chat = json!({"chatId": fixture.open_chat(json!({})).await.chat_id()});
        let operator = fixture.json_caller("operator", json!({}));
        let mut explained = operator
            .call_ok("SupervisorService/ExplainChat", chat)
            .await;
        let offer = explained["events"][1].take();
        assert_eq!(offer["kind"], "CHAT_EVENT_KIND_OFFERED");
        offer
    };

    // The chat cannot reach this agent's only queue.
    let teller = json!({"id": "erik", "queues": ["bank"], "capacity": 2});
    put_agent(&fixture, teller).await;
    assert_eq!(explain_new_offer().await["complete"], true);

    // An offer records only two absent agents.
    for id in ["carla", "dev"] {
        put_member(&fixture, id, "blue").await;
    }
    assert!(explain_new_offer().await["complete"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_backend_takes_over_the_owners_and_fences_the_first() {
    let fixture = start_with_teams().await;
    let mut first = BackendRun::subscribe(&fixture, "one").await;
    first.caller.call_ok(ACT, build_sign_on("anna")).await;

    let chat = fixture.open_chat(json!({})).await.chat_id();
    let offered = first.wait_member(|_, work| !work.offers.is_empty()).await;
    let offer = json!({"chatId": chat, "assignment": offered.offers[0].assignment});
    let accept = build_action("anna", json!({"acceptOffer": offer}));
    first.caller.call_ok(ACT, accept.clone()).await;

    // The stream breaks, and the backend repeats its last call after it has reconnected.
    drop(first);
    let driver = fixture.node.driver();
    wait_until("the grace begins", async || {
        driver.state().sessions_of(1).count() == 0
    })
    .await;
    let mut first = BackendRun::subscribe(&fixture, "one").await;
    first.caller.call_ok(ACT, accept).await;

    let mut second = BackendRun::subscribe(&fixture, "two").await;
    let anna = second.wait_member(|_, _| true).await;
    assert_eq!(anna.chats[0].chat_id, chat);
    assert_eq!(anna.state.expect("a state").presence(), Presence::Available);

    let ended = async {
        while first.updates.message().await?.is_some() {}
        Ok::<(), Status>(())
    };
    let ended = timeout(TIMEOUT, ended).await.expect("in time");
    assert_eq!(error_code(ended), Code::Aborted);

    let end = build_action("anna", json!({"endChat": {"chatId": chat}}));
    for (method, body) in [(SUBSCRIBE, json!({})), (ACT, end.clone())] {
        assert_eq!(
            first.caller.call_rejected(method, body).await,
            "SESSION_FENCED"
        );
    }
    second.caller.call_ok(ACT, end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_come_and_go_without_fencing_their_backend() {
    let fixture = start_with_teams().await;
    let mut backend = BackendRun::subscribe(&fixture, "one").await;
    let sign_off = || build_action("anna", json!({"signOff": {}}));

    backend.caller.call_ok(ACT, build_sign_on("anna")).await;
    backend.caller.call_ok(ACT, sign_off()).await;
    backend.caller.call_ok(ACT, sign_off()).await;

    let _desk = fixture.log_in("anna").await;
    backend.wait_member(|_, work| work.has_own_session).await;
    assert_eq!(
        backend.caller.call_rejected(ACT, sign_off()).await,
        "CONFLICT"
    );

    put_member(&fixture, "bruno", "red").await;
    backend
        .wait_member(|state, _| state.agent_id == "bruno")
        .await;
    backend.caller.call_ok(ACT, build_sign_on("bruno")).await;

    put_member(&fixture, "bruno", "blue").await;
    backend
        .wait_member(|state, _| state.agent_id == "bruno" && state.removed)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_presence_offline_signs_a_member_off() {
    let fixture = start_with_teams().await;
    let mut backend = BackendRun::subscribe(&fixture, "one").await;
    backend.caller.call_ok(ACT, build_sign_on("anna")).await;
    backend
        .wait_member(|state, _| state.presence() == Presence::Available)
        .await;

    // A helpdesk may report the same presence twice.
    for _ in 0..2 {
        let offline = json!({"setPresence": {"presence": "PRESENCE_OFFLINE"}});
        let action = build_action("anna", offline);
        backend.caller.call_ok(ACT, action).await;
    }

    backend
        .wait_member(|state, _| state.presence() == Presence::Offline)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_teams_key_reaches_only_its_team() {
    let fixture = start_with_teams().await;
    let mut backend = BackendRun::subscribe(&fixture, "one").await;
    let members = read_until(&mut backend.updates, |update| Some(update.members)).await;
    assert_eq!(members.len(), 1);

    for action in [
        build_sign_on("bruno"),
        build_action("bruno", json!({"signOff": {}})),
    ] {
        assert_eq!(backend.caller.call_rejected(ACT, action).await, "NOT_FOUND");
    }

    for (key, method, body) in [
        (
            "red",
            SUBSCRIBE,
            json!({"teamId": "blue", "instanceId": "x"}),
        ),
        ("red", ACT, json!({"teamId": "blue", "instanceId": "x"})),
        ("red", "AgentService/Subscribe", json!({"agentId": "bruno"})),
        ("red", "PageService/WatchWallboard", json!({})),
        (
            "of-anna",
            SUBSCRIBE,
            json!({"teamId": "red", "instanceId": "x"}),
        ),
        (
            "of-anna",
            ACT,
            json!({"teamId": "red", "instanceId": "one"}),
        ),
    ] {
        let caller = fixture.json_caller(key, json!({}));
        assert_eq!(
            caller.call_rejected(method, body).await,
            DENIED,
            "{method} by {key}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_gets_only_external_queues_unless_its_key_names_others() {
    let fixture = start_with_teams().await;
    let mut desk = fixture.log_in("anna").await;
    let secret = fixture
        .open_chat(json!({"queueId": "bank"}))
        .await
        .chat_id();
    desk.accept_offer(&fixture).await;

    // The backend neither sees the chat at her desk, nor gets it by signing her on.
    let mut backend = BackendRun::subscribe(&fixture, "one").await;
    let anna = backend.wait_member(|_, work| work.has_own_session).await;
    assert_eq!(anna.chats, []);
    backend.caller.call_ok(ACT, build_sign_on("anna")).await;
    let ticket = fixture.open_chat(json!({})).await.chat_id();
    let anna = backend.wait_member(|_, work| !work.offers.is_empty()).await;
    let offered = anna.offers.iter().flat_map(|offer| &offer.chat);
    let shown = Vec::from_iter(offered.chain(&anna.chats).map(|chat| &chat.chat_id));
    assert_eq!(shown, [&ticket]);

    for action in [
        json!({"takeChat": {"chatId": secret}}),
        json!({"transferChat": {"chatId": secret, "queueId": "q"}}),
    ] {
        let reason = backend
            .caller
            .call_rejected(ACT, build_action("anna", action));
        assert_eq!(reason.await, "CONFLICT");
    }

    let key = json!({"apiKeyId": "wide", "role": "agent", "subject": "team:red", "queueIds": ["q", "bank"]});
    super::scope::create_key(&fixture, key).await;
    let mut wide = BackendRun::subscribe_with(&fixture, "wide", "two").await;
    wide.wait_member(|_, work| work.offers.len() == 2).await;

    // The first key cannot act through the stream of the second.
    let borrower = fixture.json_caller("red", wide.caller.fields.clone());
    let result = borrower.try_call(ACT, build_sign_on("anna")).await;
    assert!(result.is_err(), "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_records_each_act_of_a_backend_once() {
    let fixture = start_with_teams().await;
    let mut backend = BackendRun::subscribe(&fixture, "one").await;
    backend.caller.call_ok(ACT, build_sign_on("anna")).await;
    let chat = fixture.open_chat(json!({})).await.chat_id();
    let offered = backend.wait_member(|_, work| !work.offers.is_empty()).await;

    for action in [
        json!({"acceptOffer": {"chatId": chat, "assignment": offered.offers[0].assignment}}),
        json!({"transferChat": {"chatId": chat, "queueId": "bank"}}),
        json!({"signOff": {}}),
    ] {
        let action = build_action("anna", action);
        backend.caller.call_ok(ACT, action.clone()).await;
        backend.caller.call_ok(ACT, action).await;
    }

    let auditor = fixture.json_caller("auditor", json!({}));
    let listed = auditor
        .call_ok("AccessService/ListAuditRecords", json!({}))
        .await;
    let records = listed["records"].as_array().expect("records").iter();
    let records = records.filter_map(|record| {
        let actor = record["actor"].as_str()?.strip_prefix("backend:")?;
        Some(format!("{actor} {}", record["action"].as_str()?))
    });
    assert_eq!(
        Vec::from_iter(records),
        [
            "red subscribed to team 'red'".to_owned(),
            "red/anna set the presence: available".to_owned(),
            format!("red/anna accepted chat '{chat}'"),
            format!("red/anna transferred chat '{chat}' to queue 'bank'"),
            "red/anna signed off".to_owned(),
        ]
    );
}
