//! Tests the backlog, pending chats and late notes through the public API.

use super::*;
use crate::support::wait_until;

async fn get_chat(fixture: &AuthFixture, visitor: &JsonCaller) -> Value {
    let operator = fixture.json_caller("operator", json!({"chatId": visitor.chat_id()}));
    let response = operator.call_ok("SupervisorService/GetChat", json!({}));
    response.await["chat"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_question_outlives_its_page_and_returns_to_its_agent() {
    let fixture = AuthFixture::new(&[]).await;
    let operator = fixture.json_caller("operator", json!({}));
    let visitor = fixture.open_chat(json!({"reconnectTimeout": "5s"})).await;
    let id = visitor.chat_id();

    wait_until("the chat joins the backlog", async || {
        get_chat(&fixture, &visitor).await["backlog"] == true
    })
    .await;
    let list = "SupervisorService/ListChats";
    let backlog = operator.call_ok(list, json!({"backlog": true})).await;
    assert_eq!(backlog["chats"][0]["chatId"], id);
    let live = operator.call_ok(list, json!({"backlog": false})).await;
    assert!(live["chats"].is_null(), "{live}");
    let queues = operator
        .call_ok("SupervisorService/ListQueues", json!({}))
        .await;
    let queue = &queues["queues"][0];
    assert_eq!(
        json!([queue["waiting"], queue["backlog"], queue["abandoned"]]),
        json!([null, 1, null])
    );

    let mut anna = fixture.log_in("anna").await;
    assert!(!anna.accept_offer(&fixture).await.visitor_present);
    let desk = fixture.chat_caller("agent", &visitor, anna.to_staff());
    desk.call_ok(SEND, message_body(1, &["which order?"])).await;
    let tags = json!({"setTags": {"chatId": id, "tags": ["refund"]}});
    anna.perform_action(&fixture, tags).await;
    anna.perform_action(&fixture, json!({"setPending": {"chatId": id}}))
        .await;

    let own = operator
        .call_ok("PageService/GetDesk", json!({"agentId": "anna"}))
        .await;
    assert_eq!(own["pendingChats"][0]["phase"], "CHAT_PHASE_PENDING");
    assert_eq!(own["pendingChats"][0]["tags"], json!(["refund"]));

    visitor.call_ok(SEND, message_body(1, &["4711"])).await;
    let returned = anna.accept_offer(&fixture).await;
    assert!(returned.visitor_present);
    assert_ne!(returned.waiting_since, returned.arrived_at);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_agent_saves_a_note_after_the_close() {
    let fixture = AuthFixture::new(&[]).await;
    let visitor = fixture.open_chat(json!({})).await;
    let mut anna = fixture.log_in("anna").await;
    anna.accept_offer(&fixture).await;
    let desk = fixture.chat_caller("agent", &visitor, anna.to_staff());

    let close = json!({"requestId": "close", "chatId": visitor.chat_id(), "supervisorId": "sam"});
    let operator = fixture.json_caller("operator", close);
    let closed = operator
        .call_ok("SupervisorService/CloseChat", json!({}))
        .await;
    assert_eq!(closed["chat"]["closeReason"], "CLOSE_REASON_DISMISSED");

    let mut note = message_body(1, &["unfinished"]);
    assert_eq!(desk.call_rejected(SEND, note.clone()).await, "CHAT_CLOSED");
    note["internal"] = true.into();
    desk.call_ok(SEND, note).await;
    let notes = desk.call_ok(NOTES, json!({})).await;
    assert_eq!(notes["entries"][0]["text"], "unfinished");
}
