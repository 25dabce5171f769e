//! Tests the permission to read, for each kind of caller.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn visitors_websites_and_supervisors_stay_in_their_scope() {
    let fixture = AuthFixture::with_bank(&[]).await;
    for (id, role, queue) in [("shop", "visitor", "q"), ("lead", "supervisor", "bank")] {
        let request = CreateApiKeyRequest {
            request_id: id.into(),
            api_key: Some(ApiKey {
                api_key_id: id.into(),
                role: role.into(),
                queue_ids: vec![queue.into()],
                ..Default::default()
            }),
            secret_sha256: Sha256::digest("secret").to_vec(),
            ..Default::default()
        };
        let mut client = AccessServiceClient::new(fixture.channel.clone());
        client
            .create_api_key(with_token(request, Some("operator")))
            .await
            .expect("a key");
    }
    for name in ["sam", "sue"] {
        fixture.put_key(name, AccessRole::Supervisor, name).await;
    }
    let shopper = fixture.open_chat(json!({})).await;
    let customer = fixture.open_chat(json!({"queueId": "bank"})).await;
    let (all, public, none) = ((true, true), (true, false), (false, false));
    let as_sam = json!({"actor": "sam"});
    for (token, staff, expected) in [
        (&*shopper.token, &Value::Null, [public, none]),
        (&*shopper.token, &as_sam, [none, none]),
        ("shop", &Value::Null, [public, none]),
        ("visitor", &Value::Null, [public, public]),
        ("auditor", &as_sam, [none, none]),
        ("sam", &as_sam, [all, all]),
        ("sue", &as_sam, [all, none]),
        ("lead", &as_sam, [none, all]),
        ("operator", &json!({}), [all, all]),
        ("operator", &Value::Null, [public, public]),
    ] {
        for (chat, expected) in [&shopper, &customer].into_iter().zip(expected) {
            let caller = fixture.chat_caller(token, chat, staff.clone());
            assert_eq!(caller.probe_lists().await, expected, "{token} as {staff}");
        }
    }

    let foreign = |token| fixture.json_caller(token, customer.fields.clone());
    for (token, method, body) in [
        (&*shopper.token, SEND, message_body(1, &["hi"])),
        (
            &*customer.token,
            REMOVE,
            json!({"number": 1, "internal": true}),
        ),
        ("shop", SEND, message_body(1, &["hi"])),
        ("shop", MESSAGES, json!({"chatId": "unknown"})),
        ("shop", "ConversationService/WatchConversation", json!({})),
        ("shop", "ConversationService/SetTyping", json!({})),
        ("shop", "ConversationService/MarkRead", json!({"number": 1})),
        ("shop", "VisitorService/IssueToken", json!({})),
        (
            "sue",
            "SupervisorService/MoveChat",
            json!({"requestId": "m", "to": {"queueId": "q"}}),
        ),
    ] {
        assert_eq!(
            foreign(token).call_rejected(method, body).await,
            DENIED,
            "{method}"
        );
    }
    let start = json!({"requestId": "s", "visitorId": "v", "queueId": "bank"});
    assert_eq!(
        fixture
            .json_caller("shop", json!({}))
            .call_rejected("VisitorService/StartChat", start)
            .await,
        DENIED
    );

    let as_anna = fixture.json_caller("lead", json!({"agentId": "anna"}));
    for method in ["AgentService/PerformAction", "AgentService/Subscribe"] {
        assert_eq!(as_anna.call_rejected(method, json!({})).await, DENIED);
    }

    close_chat(&customer).await;
    for (token, reads) in [("sam", true), ("sue", false), ("auditor", false)] {
        let (caller, chat) = (foreign(token), &customer.fields);
        for (method, body) in [
            ("GetChat", chat),
            ("WatchChat", chat),
            ("ExplainChat", chat),
            ("ListChats", &json!({"queueId": "bank"})),
        ] {
            let url = format!("{}SupervisorService/{method}", caller.url);
            let view = curl(&[
                "-H",
                &caller.build_header(),
                "--json",
                &body.to_string(),
                &url,
            ])
            .await
            .body;
            assert!(view.contains("CHAT_PHASE_CLOSED"), "{view}");
            assert_eq!(view.contains("first words"), reads, "{token}: {method}");
        }
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn used_request_id_gives_a_supervisor_no_foreign_chat() {
    const MOVE: &str = "SupervisorService/MoveChat";
    let fixture = AuthFixture::with_bank(&[]).await;
    fixture.put_key("sue", AccessRole::Supervisor, "sue").await;
    let customer = fixture.open_chat(json!({"queueId": "bank"})).await;
    // A card number changes the digest of the request.
    for note in ["urgent", "4111111111111111"] {
        let id = fixture.open_chat(json!({})).await.chat_id();
        let request =
            json!({"requestId": id, "chatId": id, "to": {"queueId": "bank"}, "note": note});
        let sue = fixture.json_caller("sue", request);
        for _attempt in 0..2 {
            let chat = &sue.call_ok(MOVE, json!({})).await["chat"];
            assert_eq!(chat["queueId"], "bank");
            assert!(chat["topic"].is_null() && chat["note"].is_null(), "{chat}");
        }
        let foreign = json!({"chatId": customer.chat_id(), "to": {"queueId": "q"}});
        assert_eq!(sue.call_rejected(MOVE, foreign.clone()).await, "CONFLICT");

        let mut fresh = foreign;
        fresh["requestId"] = format!("{id}-fresh").into();
        assert_eq!(sue.call_rejected(MOVE, fresh).await, DENIED);
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_read_the_chats_that_concern_them_and_bots_no_notes() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let probe = async |agent: &str, chat: &JsonCaller| {
        fixture
            .chat_caller("agent", chat, json!({"agentId": agent}))
            .probe_lists()
            .await
    };
    let (all, none) = ((true, true), (false, false));
    let earlier = fixture.open_chat(json!({"visitorId": "vera"})).await;
    close_chat(&earlier).await;
    fixture.evict_closed_chats().await;
    let other = fixture
        .open_chat(json!({"queueId": "bank", "visitorId": "otto"}))
        .await;
    let visitor = fixture.open_chat(json!({"visitorId": "vera"})).await;
    let id = visitor.chat_id();
    assert_eq!(probe("anna", &visitor).await, none);

    let mut anna = fixture.log_in("anna").await;
    assert_eq!(probe("anna", &visitor).await, all, "offered");
    assert_eq!(probe("anna", &earlier).await, none, "not accepted yet");
    anna.accept_offer(&fixture).await;
    assert_eq!(probe("anna", &earlier).await, all);
    assert_eq!(probe("anna", &other).await, none);
    let owner = fixture.chat_caller("of-anna", &visitor, anna.to_staff());
    owner.call_ok(SEND, note_body(1, "secret")).await;
    owner.call_ok(SEND, message_body(2, &["hello"])).await;
    let seen = &visitor.call_ok(MESSAGES, json!({})).await["entries"][2];
    assert_eq!(
        seen["author"],
        json!({"role": "AUTHOR_ROLE_AGENT", "name": "anna"})
    );
    assert!(seen["text"] == "hello" && seen["senderId"].is_null() && seen["sequence"].is_null());

    let mut bruno = fixture.log_in("bruno").await;
    let consult =
        json!({"chatId": id, "purpose": "ASSIST_PURPOSE_CONSULT", "to": {"agentId": "bruno"}});
    anna.perform_action(&fixture, json!({"requestAssist": consult}))
        .await;
    let assist = bruno.accept_offer(&fixture).await;
    assert_eq!(
        fixture
            .chat_caller("of-anna", &visitor, bruno.to_staff())
            .probe_lists()
            .await,
        none,
        "another agent's key"
    );
    let mut stream = fixture
        .watch_as_agent("bruno", &[&other, &visitor])
        .await
        .expect("a stream");
    let refused = read_until(&mut stream, Some).await;
    assert!(refused.chat_id == other.chat_id() && refused.last && refused.messages.is_none());
    assert_eq!(
        read_until(&mut stream, |update| update.notes).await.entries[0].text,
        "secret"
    );
    bruno
        .perform_action(&fixture, json!({"endChat": {"chatId": assist.chat_id}}))
        .await;
    read_until(&mut stream, |update| update.last.then_some(())).await;
    assert_eq!(
        error_code(fixture.watch_as_agent("bruno", &[&visitor]).await),
        Code::PermissionDenied
    );

    let mut robo = fixture.log_in("robo").await;
    let transfer = json!({"chatId": id, "agentId": "robo", "note": "secret"});
    anna.perform_action(&fixture, json!({"transferChat": transfer}))
        .await;
    assert_eq!(robo.accept_offer(&fixture).await.note, "");
    assert_eq!(probe("robo", &visitor).await, (true, false));
    let mut stream = fixture
        .watch_as_agent("robo", &[&visitor])
        .await
        .expect("a stream");
    let update = read_until(&mut stream, Some).await;
    assert!(update.messages.is_some() && update.notes.is_none() && update.event_id.ends_with(".0"));
    assert_eq!(probe("anna", &visitor).await, all, "she answered it");
    assert_eq!(probe("anna", &earlier).await, none);
    assert_eq!(
        owner.call_rejected(SEND, message_body(3, &["late"])).await,
        "NOT_PARTICIPANT"
    );
    fixture.node.stop().await;
}
