//! Tests that a chat's reference grants no access.

use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;

use super::*;

async fn send_ticket(
    fixture: &AuthFixture,
    key: Option<&str>,
    attempt: &str,
    visitor: &str,
) -> Result<StartChatResponse, Status> {
    let request = StartChatRequest {
        reference: "T-1".into(),
        visitor_id: visitor.into(),
        ..chat_request(attempt)
    };
    let started = fixture
        .visitor()
        .start_chat(with_token(request, key))
        .await?;
    Ok(started.into_inner())
}

fn get_chat_id(started: &StartChatResponse) -> &str {
    &started.chat.as_ref().expect("a chat").chat_id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reference_opens_no_chat_of_another_key_or_visitor() {
    let fixture = AuthFixture::new(&["--allow-anonymous-visitors"]).await;
    fixture.put_key("other", AccessRole::Visitor, "").await;
    fixture.put_key("of-jo", AccessRole::Visitor, "jo").await;
    let own = Some("visitor");
    let first = send_ticket(&fixture, own, "first", "jo").await.unwrap();

    let retry = send_ticket(&fixture, own, "first", "jo").await.unwrap();
    assert!(!retry.resumed && !retry.token.is_empty());
    let repeat = send_ticket(&fixture, own, "second", "jo").await.unwrap();
    assert!(repeat.resumed && repeat.token.is_empty());
    assert_eq!(get_chat_id(&repeat), get_chat_id(&first));

    let foreign = send_ticket(&fixture, Some("other"), "third", "jo").await;
    assert_ne!(get_chat_id(&foreign.unwrap()), get_chat_id(&first));
    for (key, visitor, problem) in [
        (own, "kim", "another chat has this reference"),
        (own, "", "another chat has this reference"),
        (Some("of-jo"), "", "only by your server"),
        (None, "", "only by your server"),
    ] {
        let status = send_ticket(&fixture, key, "guess", visitor)
            .await
            .unwrap_err();
        assert!(status.message().contains(problem), "{status}");
    }

    for reference in [
        "T-1\n",
        "T-1\0",
        "\u{1b}[2JT-1",
        "T-\u{202e}21",
        "T-\u{200b}1",
    ] {
        let request = StartChatRequest {
            reference: reference.into(),
            ..chat_request("unreadable")
        };
        let started = fixture.visitor().start_chat(with_token(request, own)).await;
        let status = started.unwrap_err();
        assert!(status.message().contains("invisible"), "{status}");
    }

    let driver = fixture.node.driver();
    let mut elsewhere = driver.state().queues()[&"q".into()].clone();
    elsewhere.id = "tickets".into();
    elsewhere.external = true;
    elsewhere.supervisors = vec!["sam".into()];
    let change = meridian_core::command::ConfigChange::PutQueue(elsewhere);
    driver
        .write_as_node(Command::Configure(vec![change]))
        .await
        .unwrap();

    let mut request = StartChatRequest {
        queue_id: "tickets".into(),
        ..chat_request("restricted")
    };
    let anonymous = fixture.visitor().start_chat(request.clone()).await;
    assert!(anonymous.unwrap_err().message().contains("is external"));

    request.reference = "T-2".into();
    let started = fixture
        .visitor()
        .start_chat(with_token(request, own))
        .await
        .unwrap();
    let mut supervisor = SupervisorServiceClient::new(fixture.channel.clone());
    for (key, shown) in [("operator", "T-2"), ("supervisor", "")] {
        let request = GetChatRequest {
            chat_id: get_chat_id(started.get_ref()).into(),
            ..Default::default()
        };
        let read = supervisor.get_chat(with_token(request, Some(key))).await;
        assert_eq!(read.unwrap().into_inner().chat.unwrap().reference, shown);
    }
    fixture.node.stop().await;
}
