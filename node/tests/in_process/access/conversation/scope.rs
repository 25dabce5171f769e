//! Tests that a session has the scope of its key.

use super::*;

/// Creates a key as an operator does. Its secret is that of the fixture's other keys.
pub(super) async fn create_key(fixture: &AuthFixture, key: Value) {
    let request = json!({
        "requestId": key["apiKeyId"],
        "apiKey": key,
        "secretSha256": data_encoding::BASE64.encode(&Sha256::digest("secret")),
    });
    let operator = fixture.json_caller("operator", json!({}));
    operator
        .call_ok("AccessService/CreateApiKey", request)
        .await;
}

/// Opens a session in which `anna` is available. Its client keeps sending open.
async fn work_as_anna(fixture: &AuthFixture, key: &str, id: &str) -> Streaming<ServerMessage> {
    let hello = AgentAction {
        request_id: id.into(),
        action: Some(Action::Hello(Hello {
            agent_id: "anna".into(),
            available: true,
            ..Hello::default()
        })),
    };
    let actions = futures::stream::iter([hello]);
    let actions = futures::StreamExt::chain(actions, futures::stream::pending());

    let mut client = AgentServiceClient::new(fixture.channel.clone());
    let opened = client.work(with_token(actions, Some(key))).await;
    opened.expect("a session").into_inner()
}

async fn wait_offered_chat(events: &mut Streaming<ServerMessage>) -> String {
    read_until(events, |message| match message.event {
        Some(Event::Offer(offer)) => Some(offer.chat?.chat_id),
        _ => None,
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_queue_is_not_offered_the_chats_of_another() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let anna = json!({"id": "anna", "queues": ["q", "bank"], "capacity": 1});
    super::team::put_agent(&fixture, anna).await;
    let key =
        json!({"apiKeyId": "narrow", "role": "supervisor", "subject": "anna", "queueIds": ["q"]});
    create_key(&fixture, key).await;

    let secret = fixture
        .open_chat(json!({"queueId": "bank"}))
        .await
        .chat_id();
    let general = fixture.open_chat(json!({})).await.chat_id();
    let mut narrow = work_as_anna(&fixture, "narrow", "first").await;
    assert_eq!(wait_offered_chat(&mut narrow).await, general);

    let mut wide = work_as_anna(&fixture, "of-anna", "second").await;
    assert_eq!(wait_offered_chat(&mut wide).await, secret);

    // A hello with the same request id counts as a retry, but must not share the wider session.
    let mut copy = work_as_anna(&fixture, "narrow", "second").await;
    assert_eq!(error_code(copy.message().await), Code::PermissionDenied);
    fixture.node.stop().await;
}
