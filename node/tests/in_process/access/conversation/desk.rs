//! Tests the data that saves the desk a call, and the names of supervisors.

use super::*;

const GET_DESK: &str = "PageService/GetDesk";
const SET_NAME: &str = "AccountService/SetDisplayName";

#[tokio::test(flavor = "multi_thread")]
async fn the_desk_gets_previews_changes_and_names() {
    let fixture = AuthFixture::with_bank(&["--calls-per-second=1000"]).await;
    for name in ["sam", "anna"] {
        fixture.put_key(name, AccessRole::Supervisor, name).await;
    }

    let visitor = fixture.open_chat(json!({})).await;
    let question = message_body(1, &["Where is\nmy lamp?"]);
    visitor.call_ok(SEND, question).await;
    let mut anna = fixture.log_in("anna").await;
    let preview = anna.wait_offer().await.preview.expect("a preview");
    assert_eq!(preview.text, "Where is my lamp?");

    check_changes(&fixture).await;
    check_names(&fixture, &visitor).await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_staff_sees_the_page_of_the_newest_message() {
    let fixture = AuthFixture::new(&["--calls-per-second=1000"]).await;
    let first = "https://shop.example/";
    let visitor = fixture.open_chat(json!({"pageUrl": first})).await;
    let operator = fixture.json_caller("operator", json!({"chatId": visitor.chat_id()}));
    let cart = "https://shop.example/cart";

    for (sequence, page, latest) in [
        (1, cart, json!(cart)),
        // A message without a page, and a late retry, change nothing.
        (2, "", json!(cart)),
        (1, "https://shop.example/old", json!(cart)),
        (
            3,
            "/pay?cc=4111111111111111",
            json!("/pay?cc=************1111"),
        ),
        (4, first, Value::Null),
    ] {
        let mut message = message_body(sequence, &["Hello"]);
        message["pageUrl"] = page.into();
        visitor.call_ok(SEND, message).await;

        let found = operator
            .call_ok("SupervisorService/GetChat", json!({}))
            .await;
        assert_eq!(found["chat"]["pageUrl"], first);
        assert_eq!(found["chat"]["latestPageUrl"], latest, "{page}");
    }

    let mut message = message_body(5, &["Hello"]);
    message["pageUrl"] = "x".repeat(1025).into();
    assert_eq!(visitor.call_rejected(SEND, message).await, "INVALID_FIELD");
    fixture.node.stop().await;
}

async fn check_changes(fixture: &AuthFixture) {
    let operator = fixture.json_caller("operator", json!({}));
    let apply = "AdminService/ApplyConfiguration";
    let reply = json!({"id": "iban", "text": "Our account is…", "queues": ["bank"]});
    let request = json!({"requestId": "reply", "put": {"savedReplies": [reply]}});
    operator.call_ok(apply, request).await;

    let sam = fixture.json_caller("sam", json!({}));
    let whole = sam.call_ok(GET_DESK, json!({})).await;
    let known = json!({"known": whole["digests"]});
    let unchanged = sam.call_ok(GET_DESK, known.clone()).await;
    for part in ["queues", "names", "savedReplies", "regionIds", "colleagues"] {
        assert!(
            !whole[part].is_null() && unchanged[part].is_null(),
            "{part}"
        );
    }
    assert_eq!(unchanged["digests"], whole["digests"]);

    let live = json!({"known": whole["digests"], "live": true});
    let live = sam.call_ok(GET_DESK, live).await;
    assert_eq!(live["colleagues"][0]["agentId"], "anna");
    assert!(live["queues"].is_array() && live["savedReplies"].is_null());

    // Sam loses the queue, and with it the reply.
    let bank = json!({"id": "bank", "supervisors": ["sue"]});
    let request = json!({"requestId": "rights", "put": {"queues": [bank]}});
    operator.call_ok(apply, request).await;
    let changed = sam.call_ok(GET_DESK, known).await;
    assert_eq!(changed["queues"][0]["queueId"], "bank");
    assert!(changed["queues"][0]["supervised"].is_null());
    assert!(changed["savedReplies"].is_null() && changed["names"].is_null());
    assert_ne!(
        changed["digests"]["savedReplies"],
        whole["digests"]["savedReplies"]
    );
}

async fn check_names(fixture: &AuthFixture, visitor: &JsonCaller) {
    let rename = |name: &str| json!({"requestId": name, "name": name, "displayName": " Sam Lee "});
    let sam = fixture.json_caller("sam", json!({}));
    assert_eq!(sam.call_rejected(SET_NAME, rename("sue")).await, DENIED);

    // An agent's name comes first.
    for (name, shown) in [("sam", "Sam Lee"), ("anna", "anna")] {
        let caller = fixture.json_caller(name, json!({}));
        caller.call_ok(SET_NAME, rename(name)).await;
        let me = caller.call_ok("PageService/WhoAmI", json!({})).await;
        assert_eq!(me["displayName"], shown);
    }

    let barge = json!({
        "requestId": "barge", "chatId": visitor.chat_id(), "mode": "SUPERVISION_MODE_BARGE",
    });
    let joined = sam.call_ok("SupervisorService/SuperviseChat", barge).await;
    assert_eq!(joined["chat"]["supervisions"][0]["displayName"], "Sam Lee");

    let writer = fixture.chat_caller("sam", visitor, json!({}));
    writer.call_ok(SEND, message_body(1, &["I can help"])).await;
    let page = visitor.call_ok(MESSAGES, json!({})).await;
    let newest = page["entries"].as_array().and_then(|all| all.last());
    assert_eq!(
        newest.expect("an entry")["author"],
        json!({"role": "AUTHOR_ROLE_SUPERVISOR", "name": "Sam Lee"})
    );
}
