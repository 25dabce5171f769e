//! Tests positions, sizes, leases and the end of streams.

use meridian_core::ids::AgentId;
use meridian_core::limits::MESSAGE_BYTES_MAX;
use meridian_core::model::{PageState, Presence};
use meridian_identity::credentials::sessions::StaffSession;

use super::*;
use crate::support::wait_until;

async fn watch_as_visitor(
    fixture: &AuthFixture,
    visitor: &JsonCaller,
    after_number: u32,
) -> Streaming<ConversationUpdate> {
    let request = WatchConversationRequest {
        chat_id: visitor.chat_id(),
        after_number,
    };
    let mut client = ConversationServiceClient::new(fixture.channel.clone());
    let opened = client
        .watch_conversation(with_token(request, Some(&visitor.token)))
        .await;
    opened.expect("a stream").into_inner()
}

/// Reads server-sent events to their end. Returns each one's id and count of entries, or the HTTP
/// status of an error.
async fn read_events(
    caller: &JsonCaller,
    method: &str,
    last_id: &str,
) -> Result<Vec<(String, usize)>, u16> {
    let url = format!("{}ConversationService/{method}", caller.url);
    let (message, last_id) = (
        format!("message={}", caller.fields),
        format!("Last-Event-ID: {last_id}"),
    );
    let response = curl(&[
        "-G",
        "-H",
        &caller.build_header(),
        "-H",
        &last_id,
        "--data-urlencode",
        &message,
        &url,
    ])
    .await;
    let events = response
        .body
        .strip_suffix("\n\nevent: end\ndata: {}\n\n")
        .ok_or(response.status)?;
    let events = events.split("\n\n").map(|event| {
        let id = event.lines().find_map(|line| line.strip_prefix("id: "));
        (
            id.expect("an id").to_owned(),
            event.matches("ENTRY_KIND_").count(),
        )
    });
    Ok(events.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn last_event_id_resumes_server_sent_events() {
    let fixture = AuthFixture::new(&[]).await;
    let mut first = fixture.open_chat(json!({})).await;
    let second = fixture.open_chat(json!({})).await;
    first
        .call_ok(SEND, message_body(1, &["two\n\nid: 9", "three"]))
        .await;
    close_chat(&first).await;
    close_chat(&second).await;
    first.fields["afterNumber"] = 1.into();
    for (last_id, count) in [
        ("", Ok(3)),
        ("0", Ok(4)),
        ("3", Ok(1)),
        ("4", Ok(0)),
        ("5", Err(400)),
        ("x", Err(400)),
    ] {
        let events = read_events(&first, "WatchConversation", last_id).await;
        assert_eq!(
            events,
            count.map(|count| vec![("4".to_owned(), count)]),
            "{last_id}"
        );
    }

    fixture.evict_closed_chats().await;
    let read = async |chats: [&JsonCaller; 2], last_id: &str| {
        let fields = json!({"chats": chats.map(|chat| &chat.fields)});
        read_events(
            &fixture.json_caller("supervisor", fields),
            "WatchStaffConversations",
            last_id,
        )
        .await
    };
    let events = read([&first, &second], "").await.expect("events");
    assert_eq!((events[0].1, events[1].1), (3, 2));
    let resumed = read([&first, &second], &events[0].0).await.expect("events");
    assert_eq!((resumed[0].1, resumed[1].1), (0, 2));
    assert_eq!(read([&first, &first], &events[0].0).await, Err(400));
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn updates_and_pages_are_bounded_and_complete() {
    let fixture =
        AuthFixture::new(&["--messages-per-second=1000", "--calls-per-second=1000"]).await;
    let visitor = fixture.open_chat(json!({})).await;
    let mut client = ConversationServiceClient::new(fixture.channel.clone());
    for call in 0..11 {
        let text = "x".repeat(if call == 10 { MESSAGE_BYTES_MAX } else { 1 });
        let request = SendMessagesRequest {
            chat_id: visitor.chat_id(),
            sender_id: "page".into(),
            first_sequence: call * 20 + 1,
            messages: vec![
                OutgoingMessage {
                    text,
                    ..Default::default()
                };
                20
            ],
            ..Default::default()
        };
        client
            .send_messages(with_token(request, Some("visitor")))
            .await
            .expect("a receipt");
    }
    close_chat(&visitor).await;
    let (newest, bytes_max) = (222, 100_000);
    for (behind, delivered) in [(200, 200), (201, 50)] {
        let mut stream = watch_as_visitor(&fixture, &visitor, newest - behind).await;
        let (mut numbers, mut skipped) = (Vec::new(), 0);
        read_until(&mut stream, |update| {
            assert!(update.encoded_len() < bytes_max);
            let batch = update.messages?;
            skipped += batch.skipped;
            numbers.extend(batch.entries.iter().map(|entry| entry.number));
            update.chat
        })
        .await;
        assert_eq!(numbers, Vec::from_iter(newest - delivered + 1..=newest));
        assert_eq!(skipped, behind - delivered);
    }
    let mut before = newest + 1;
    while before > 1 {
        let page = visitor
            .call_ok(MESSAGES, json!({"beforeNumber": before, "pageSize": 60}))
            .await;
        let entries = page["entries"].as_array().expect("entries");
        assert!(entries.len() <= 60 && page.to_string().len() < bytes_max);
        for entry in entries.iter().rev() {
            before -= 1;
            assert_eq!(entry["number"], before);
        }
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_holds_the_lease_shows_activity_and_leaves_an_isolated_node() {
    let fixture = AuthFixture::new(&[]).await;
    let driver = fixture.node.driver();
    let visitor = fixture.open_chat(json!({"reconnectTimeout": "600s"})).await;
    let is_connected =
        || driver.state().chats()[&visitor.chat_id().into()].page == PageState::Connected(1);
    let stream = watch_as_visitor(&fixture, &visitor, 0).await;
    wait_until("the page is connected", async || is_connected()).await;
    drop(stream);
    wait_until("the page is gone", async || !is_connected()).await;

    let mut stream = watch_as_visitor(&fixture, &visitor, 0).await;
    let mut anna = fixture.log_in("anna").await;
    anna.accept_offer(&fixture).await;
    let agent = fixture.chat_caller("agent", &visitor, anna.to_staff());
    for (reader, number) in [(&agent, 99), (&agent, 1), (&visitor, 1)] {
        reader
            .call_ok("ConversationService/MarkRead", json!({"number": number}))
            .await;
    }
    agent
        .call_ok("ConversationService/SetTyping", json!({}))
        .await;
    let activity = read_until(&mut stream, |update| {
        update.activity.filter(|a| !a.typing.is_empty())
    })
    .await;
    assert_eq!(
        (activity.visitor_read_number, activity.agent_read_number),
        (1, 2)
    );
    assert_eq!(
        (&*activity.typing[0].name, &*activity.typing[0].id),
        ("anna", "")
    );
    agent.call_ok(SEND, message_body(1, &["hello"])).await;
    let activity = read_until(&mut stream, |update| {
        update.activity.filter(|_| update.event_id == "3")
    })
    .await;
    assert_eq!(activity.typing, []);

    driver.lifecycle().set_not_ready();
    assert_eq!(read_final_code(stream).await, Code::Unavailable);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn read_marks_of_many_clients_share_commands() {
    let fixture = AuthFixture::new(&[]).await;
    let mut requests = Vec::new();
    for _ in 0..20 {
        let chat_id = fixture.open_chat(json!({})).await.chat_id();
        requests.push(MarkReadRequest {
            chat_id,
            staff: None,
            number: 1,
        });
    }
    let driver = fixture.node.driver();
    let before = driver.state().meta().index;
    let calls = requests.into_iter().map(async |request| {
        let mut client = ConversationServiceClient::new(fixture.channel.clone());
        client.mark_read(with_token(request, Some("visitor"))).await
    });
    futures::future::try_join_all(calls).await.expect("marks");
    assert!(
        driver
            .state()
            .chats()
            .values()
            .all(|chat| chat.conversation.visitor_read == 1)
    );
    assert!(driver.state().meta().index - before < 10);
    fixture.node.stop().await;
}

/// Reads a stream to its end and returns its error code.
async fn read_final_code<T: std::fmt::Debug>(stream: Streaming<T>) -> Code {
    let rest = futures::TryStreamExt::try_collect::<Vec<_>>(stream);
    error_code(timeout(TIMEOUT, rest).await.expect("in time"))
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_a_credential_ends_only_its_own_streams() {
    let fixture = AuthFixture::new(&[]).await;
    let driver = fixture.node.driver();
    let mut anna = fixture.log_in("anna").await;
    let visitor = fixture.open_chat(json!({})).await;
    anna.accept_offer(&fixture).await;
    let desk = fixture
        .watch_as_agent("anna", &[&visitor])
        .await
        .expect("a stream");
    let mut page = watch_as_visitor(&fixture, &visitor, 0).await;

    let delete = Command::RemoveApiKey { id: "agent".into() };
    driver.write_as_node(delete).await.expect("deleted");
    assert_eq!(read_final_code(desk).await, Code::Unauthenticated);
    assert_eq!(read_final_code(anna.events).await, Code::Unauthenticated);
    wait_until("the session is over", async || {
        driver
            .state()
            .agents()
            .values()
            .all(|agent| agent.presence != Presence::Available)
    })
    .await;
    visitor
        .call_ok(SEND, message_body(1, &["still here"]))
        .await;
    read_until(&mut page, |update| {
        update
            .messages?
            .entries
            .into_iter()
            .find(|entry| entry.text == "still here")
    })
    .await;

    let operator = fixture.json_caller("operator", json!({"requestId": "revoke"}));
    operator
        .call_ok("AccessService/RevokeTokens", json!({}))
        .await;
    assert_eq!(read_final_code(page).await, Code::Unauthenticated);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revocation_ends_the_session_of_an_agent_who_does_not_read() {
    let fixture = AuthFixture::new(&[]).await;
    let driver = fixture.node.driver();
    let endpoint = Channel::from_shared(format!("http://{}", fixture.node.listen)).expect("a URL");
    let mut client = AgentServiceClient::new(endpoint.initial_stream_window_size(0).connect_lazy());
    let hello = AgentAction {
        request_id: "hello".into(),
        action: Some(Action::Hello(Hello {
            agent_id: "anna".into(),
            ..Default::default()
        })),
    };
    let (actions, requests) = futures::channel::mpsc::unbounded();
    actions.unbounded_send(hello).expect("an open channel");
    let _unread = client
        .work(with_token(requests, Some("of-anna")))
        .await
        .expect("a session");
    let is_lost =
        async || driver.state().agents()[&AgentId::from("anna")].presence == Presence::Disconnected;
    assert!(!is_lost().await);

    let delete = Command::RemoveApiKey {
        id: "of-anna".into(),
    };
    driver.write_as_node(delete).await.expect("deleted");
    wait_until("the session is lost", is_lost).await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_oidc_rejects_signed_sessions() {
    let fixture = AuthFixture::new(&[]).await;
    let driver = fixture.node.driver();
    let now = driver.now();
    let session = StaffSession::new("thief".into(), AccessRole::Supervisor, &driver.state());
    let token = session.sign(&driver.state(), now);
    let path = "/livechat.v1.SupervisorService/WatchQueues";
    let code = fixture
        .call_status(path, Some(&token.expect("a token")))
        .await;
    assert_eq!(code, Code::Unauthenticated);
    fixture.node.stop().await;
}
