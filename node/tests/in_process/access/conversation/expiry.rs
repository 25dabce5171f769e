//! Tests that open streams end when their key expires.

use meridian_core::model::Presence as CorePresence;
use meridian_proto::livechat::v1::team_service_client::TeamServiceClient;

use super::*;

/// The lifetime of the keys, which no pause of a busy machine reaches.
const LIFETIME: Millis = Millis::from_mins(10);

async fn wait_end<M>(mut stream: Streaming<M>) -> Code {
    let ended = async {
        while stream.message().await?.is_some() {}
        Ok::<(), Status>(())
    };
    // The regular check of a session would take a minute.
    let ended = timeout(Duration::from_secs(45), ended).await;
    error_code(ended.expect("the stream ends"))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_streams_of_a_key_and_of_its_sessions_end_when_it_expires() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let driver = fixture.node.driver();
    super::team::put_member(&fixture, "bruno", "red").await;

    let expiry = driver.now() + LIFETIME;
    for (id, role, subject) in [
        ("anna", "agent", Some("anna")),
        ("red", "agent", Some("team:red")),
        ("screen", "wallboard", None),
    ] {
        let key = meridian_core::model::access::ApiKey {
            id: id.to_owned(),
            role: role.to_owned(),
            subject: subject.map(str::to_owned),
            until: expiry,
            ..driver.state().keyring().api_keys()["agent"].clone()
        };
        let put = driver.write_as_node(Command::PutApiKey(key));
        put.await.expect("a key");
    }

    let hello = Hello {
        agent_id: "anna".into(),
        available: true,
        ..Hello::default()
    };
    let mut agents = AgentServiceClient::new(fixture.channel.clone());
    let own = agents.subscribe(with_token(hello, Some("anna"))).await;

    let request = SubscribeTeamRequest {
        team_id: "red".into(),
        instance_id: "one".into(),
        ..Default::default()
    };
    let mut teams = TeamServiceClient::new(fixture.channel.clone());
    let team = teams.subscribe_team(with_token(request, Some("red"))).await;
    let backend = fixture.json_caller("red", json!({"teamId": "red", "instanceId": "one"}));
    let sign_on = super::team::build_sign_on("bruno");
    backend
        .call_ok("TeamService/PerformTeamAction", sign_on)
        .await;

    let (_, cookie) = super::sessions::sign_in(&fixture, "anna").await;
    let boards = [
        super::sessions::open_stream(&fixture, "screen").await,
        super::sessions::open_stream(&fixture, &cookie).await,
    ];

    // The deletion of another key makes the streams notice the jump, shortly before the expiry.
    let left = expiry.since(driver.now());
    fixture.advance_time(left.as_millis() - 1_000).await;
    let delete = Command::RemoveApiKey {
        id: "auditor".into(),
    };
    driver.write_as_node(delete).await.expect("a deletion");

    let ended = Code::Unauthenticated;
    assert_eq!(wait_end(own.expect("a stream").into_inner()).await, ended);
    assert!(driver.now() >= expiry);
    assert_eq!(wait_end(team.expect("a stream").into_inner()).await, ended);
    for board in boards {
        assert_eq!(wait_end(board).await, ended);
    }

    wait_until("nobody is available", async || {
        let state = driver.state();
        let mut agents = state.agents().values();
        agents.all(|agent| agent.presence != CorePresence::Available)
    })
    .await;
    fixture.node.stop().await;
}
