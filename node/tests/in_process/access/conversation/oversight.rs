//! Tests restricted queues, escalations, previous chats and the audit of reads.

use super::*;
use crate::support::wait_until;

const ALL: (bool, bool) = (true, true);
const NONE: (bool, bool) = (false, false);

async fn probe_as_agent(fixture: &AuthFixture, agent: &str, chat: &JsonCaller) -> (bool, bool) {
    let caller = fixture.chat_caller("agent", chat, json!({"agentId": agent}));
    caller.probe_lists().await
}

/// Returns the audit records about a chat, as "actor action".
pub(super) async fn list_records(fixture: &AuthFixture, chat: &JsonCaller) -> Vec<String> {
    let auditor = fixture.json_caller("auditor", json!({}));
    let page = auditor
        .call_ok("AccessService/ListAuditRecords", json!({}))
        .await;

    let suffix = format!(" chat '{}'", chat.chat_id());
    let records = page["records"].as_array().unwrap().iter();
    let lines = records.filter_map(|record| {
        let action = record["action"].as_str()?.strip_suffix(&suffix)?;
        Some(format!("{} {action}", record["actor"].as_str()?))
    });
    lines.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_to_a_restricted_queue_ends_the_agents_access() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let mut anna = fixture.log_in("anna").await;
    let visitor = fixture.open_chat(json!({"visitorId": "vera"})).await;
    anna.accept_offer(&fixture).await;
    let mut stream = fixture.watch_as_agent("anna", &[&visitor]).await.unwrap();

    let transfer = json!({"chatId": visitor.chat_id(), "queueId": "bank"});
    anna.perform_action(&fixture, json!({"transferChat": transfer}))
        .await;
    read_until(&mut stream, |update| update.last.then_some(())).await;
    assert_eq!(probe_as_agent(&fixture, "anna", &visitor).await, NONE);

    close_chat(&visitor).await;
    let later = fixture.open_chat(json!({"visitorId": "vera"})).await;
    anna.accept_offer(&fixture).await;
    assert_eq!(probe_as_agent(&fixture, "anna", &later).await, ALL);
    assert_eq!(probe_as_agent(&fixture, "anna", &visitor).await, NONE);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_its_own_agent_resolves_an_escalated_chat() {
    let fixture = AuthFixture::new(&[]).await;
    let mut anna = fixture.log_in("anna").await;
    let id = fixture.open_chat(json!({})).await.chat_id();
    anna.accept_offer(&fixture).await;
    let escalate = json!({"chatId": id, "channel": "phone", "reference": "T-1"});
    anna.perform_action(&fixture, json!({"escalate": escalate}))
        .await;

    let bruno = fixture.log_in("bruno").await;
    let resolve = json!({"requestId": "r", "resolveEscalation": {"chatId": id}});
    let stranger = fixture.json_caller("agent", bruno.to_staff());
    let request = json!({"message": resolve});
    let reason = stranger.call_rejected("AgentService/PerformAction", request);
    assert_eq!(reason.await, "CONFLICT");

    anna.perform_action(&fixture, resolve).await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_previous_chat_must_be_the_same_visitors() {
    const START: &str = "VisitorService/StartChat";
    let fixture = AuthFixture::new(&["--allow-anonymous-visitors"]).await;
    fixture.put_key("blog", AccessRole::Visitor, "").await;
    let own = fixture.open_chat(json!({"visitorId": "vera"})).await;
    let nameless = fixture.open_chat(json!({})).await.chat_id();
    close_chat(&own).await;
    fixture.evict_closed_chats().await;

    let own = own.chat_id();
    for (key, visitor, previous) in [
        ("visitor", "otto", own.as_str()),
        ("visitor", "", &own),
        ("blog", "vera", &own),
        ("visitor", "vera", "unknown"),
    ] {
        let id = chat_request("foreign").request_id;
        let caller = fixture.json_caller(key, json!({"requestId": id, "queueId": "q"}));
        let request = json!({"visitorId": visitor, "previousChatId": previous});
        let reason = caller.call_rejected(START, request).await;
        assert_eq!(reason, "INVALID_FIELD", "{key} {visitor} {previous}");
    }
    let anonymous = StartChatRequest {
        previous_chat_id: nameless,
        ..chat_request("anonymous")
    };
    let started = fixture.visitor().start_chat(anonymous).await;
    assert_eq!(error_code(started), Code::InvalidArgument);

    fixture
        .open_chat(json!({"visitorId": "vera", "previousChatId": own}))
        .await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outsiders_reads_and_all_sharing_by_the_staff_are_audited() {
    const LINK: &str = "FileService/CreateTranscriptLink";
    const MAIL: &str = "FileService/EmailTranscript";
    let flags = [
        "--smtp=smtp://127.0.0.1:1",
        "--email-from=help@example.com",
        "--public-url=https://chat.example.com",
    ];
    let fixture = AuthFixture::new(&flags).await;
    let driver = fixture.node.driver();
    wait_until("the node sends email", async || {
        driver.state().sends_email()
    })
    .await;
    fixture.put_key("sue", AccessRole::Supervisor, "sue").await;
    // Reads are merged within periods of ten minutes, so begin one.
    fixture
        .skip_time(600_000 - driver.now().as_millis() % 600_000)
        .await;
    let mut anna = fixture.log_in("anna").await;
    let visitor = fixture.open_chat(json!({"visitorId": "vera"})).await;
    anna.accept_offer(&fixture).await;

    let owner = fixture.chat_caller("of-anna", &visitor, anna.to_staff());
    owner.call_ok(SEND, message_body(1, &["hello"])).await;
    for participant in [&owner, &visitor] {
        participant.call_ok(MESSAGES, json!({})).await;
    }
    visitor.call_ok(LINK, json!({})).await;
    assert_eq!(list_records(&fixture, &visitor).await, [""; 0]);

    let sue = fixture.chat_caller("sue", &visitor, json!({"actor": "sam"}));
    for method in [MESSAGES, NOTES, "FileService/GetTranscript", LINK] {
        sue.call_ok(method, json!({})).await;
    }
    let mail = json!({"requestId": "mail", "address": "sue@example.com"});
    for _attempt in 0..2 {
        sue.call_ok(MAIL, mail.clone()).await;
    }
    owner.call_ok(LINK, json!({})).await;
    let impostor = fixture.json_caller("operator", visitor.fields.clone());
    for method in [MESSAGES, "VisitorService/IssueToken"] {
        impostor.call_ok(method, json!({})).await;
    }

    let expected = [
        "supervisor:sue read",
        "supervisor:sue made a transcript link for",
        "supervisor:sue mailed the transcript of",
        "agent:anna made a transcript link for",
        "operator:operator read",
        "operator:operator issued a token for",
    ];
    assert_eq!(list_records(&fixture, &visitor).await, expected);
    fixture.node.stop().await;
}
