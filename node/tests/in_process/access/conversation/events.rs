//! Tests the permissions and the content of `ListEvents`.

use super::*;

const LIST: &str = "EventService/ListEvents";

async fn list_events(fixture: &AuthFixture, token: &str) -> Vec<Value> {
    let caller = fixture.json_caller(token, json!({}));
    let page = caller.call_ok(LIST, json!({})).await;

    assert_eq!(page["nextAfter"], page["lastNumber"]);
    page["events"].as_array().expect("events").clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn events_name_no_visitor_and_reach_only_their_queues_supervisors() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let first = fixture.open_chat(json!({"visitorId": "vera"})).await;
    close_chat(&first).await;
    let second = json!({"visitorId": "vera", "queueId": "bank"});
    let second = fixture.open_chat(second).await.chat_id();

    let all = list_events(&fixture, "auditor").await;
    let start = all.iter().find(|event| event["chatId"] == second.as_str());
    let start = &start.expect("an event")["chatStarted"];
    assert_eq!(start["previousChatId"], first.chat_id().as_str());
    let text = json!(all).to_string();
    assert!(
        !text.contains("vera") && !text.contains("first words"),
        "{text}"
    );

    let own: Vec<_> = all.into_iter().filter(|e| e["queueId"] == "q").collect();
    assert_eq!(list_events(&fixture, "supervisor").await, own);

    let operator = fixture.json_caller("operator", json!({}));
    let reason = operator.call_rejected(LIST, json!({"after": "1000"})).await;
    assert_eq!(reason, "INVALID_FIELD");
    fixture.node.stop().await;
}
