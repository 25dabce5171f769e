//! Checks invalid, deferred and queued turns, and the call of a model, against a scripted server.

use meridian_proto::livechat::v1::bot_service_client::BotServiceClient;
use serde_json::json;

use super::*;
use crate::cluster::world::leader_index;

/// Longer than any wait of the test, so that no deadline causes a hand-over.
const TIMEOUT_SECONDS: u64 = 300;

fn format_completion(content: &str) -> String {
    json!({"choices": [{"finish_reason": "stop", "message": {"content": content}}]}).to_string()
}

async fn check_invalid_answers(node: &Process, server: &mut BotServer, anna: &mut Desktop) {
    let answers = [
        ("not JSON", "<html>"),
        (
            "unknown queue",
            r#"{"then": "hand_over", "queueId": "nowhere"}"#,
        ),
    ];
    for (topic, body) in answers {
        let chat = TestChat::start(node, "robo", topic).await;
        server.next_call().await.respond(200, body);
        assert_eq!(anna.accept_next().await, chat.id);
        chat.wait_failure().await;
    }
}

async fn check_model(node: &Process, server: &mut BotServer, anna: &mut Desktop) {
    let chat = TestChat::start(node, "sage", "What are your opening hours?").await;
    let call = server.next_call().await;
    assert_eq!(call.headers["authorization"], format!("Bearer {API_KEY}"));
    assert_eq!(call.body["response_format"]["type"], "json_schema");
    let system = call.body["messages"][0]["content"].to_string();
    assert!(system.contains("bicycle") && system.contains("We open at nine."));
    assert!(!system.contains("door code"), "{system}");

    let output = r#"{"say": "At **nine**.", "then": "answered"}"#;
    call.respond(200, format_completion(output));
    let answer = chat.wait_entry(is_from_bot).await;
    assert_eq!(answer.choices[0].id, "solved");
    assert_eq!(answer.text, "At nine.");
    assert_eq!(answer.spans[0].style(), SpanStyle::Bold);

    chat.send_text("And on Sunday?").await;
    server
        .next_call()
        .await
        .respond(200, format_completion("Sure!"));
    assert_eq!(anna.accept_next().await, chat.id);
    chat.wait_failure().await;
}

async fn check_model_hand_over(node: &Process, server: &mut BotServer, anna: &mut Desktop) {
    for skill in ["claims", "astrology"] {
        let chat = TestChat::start(node, "sage", skill).await;
        let call = server.next_call().await;
        let schema = &call.body["response_format"]["json_schema"]["schema"];
        assert_eq!(
            schema["properties"]["skill"]["enum"],
            json!(["none", "claims"])
        );

        let output = json!({"say": "", "then": "hand_over", "skill": skill, "note": "Lost parcel"});
        call.respond(200, format_completion(&output.to_string()));
        assert_eq!(anna.accept_next().await, chat.id);
        assert_eq!(chat.read().await.note, "Lost parcel");
    }
}

/// The bot takes one call at a time, and an overtaken turn gives up its call.
async fn check_concurrency(node: &Process, server: &mut BotServer) {
    let first = TestChat::start(node, "robo", "first").await;
    let mut overtaken = server.next_call().await;
    let second = TestChat::start(node, "robo", "second").await;

    // Another bot is not held up.
    let other = TestChat::start(node, "own", "opening hours").await;
    other.wait_entry(is_from_bot).await;
    assert!(server.calls.is_empty());

    first.send_text("more").await;
    let closed = timeout(Duration::from_secs(60), overtaken.response.closed());
    closed.await.expect("the overtaken call ends");
    for (chat, last) in [(second, "second"), (first, "more")] {
        let call = server.next_call().await;
        let messages = call.body["messages"].as_array().unwrap();
        assert_eq!(messages.last().unwrap()["text"], last);
        call.respond(200, r#"{"say": "Yes"}"#);
        chat.wait_entry(is_from_bot).await;
    }
}

async fn answer_later(node: &Process, turn: &Value, say: &str) -> Result<(), tonic::Status> {
    let request = AnswerTurnRequest {
        request_id: say.into(),
        chat_id: turn["chatId"].as_str().unwrap().into(),
        agent_id: turn["agentId"].as_str().unwrap().into(),
        turn: turn["turn"].as_u64().unwrap() as u32,
        say: say.into(),
        ..Default::default()
    };
    let mut client = BotServiceClient::new(node.channel.clone());
    client.answer_turn(request).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_turns_fail_at_once_wait_for_a_call_and_survive_the_leader() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = start_bot_cluster(dir.path()).await;
    let mut server = BotServer::start().await;
    let webhook = BotResponder {
        concurrency: 1,
        ..build_webhook("robo", &server.url)
    };
    let own = BotResponder {
        agent: "own".into(),
        kind: BotKind::Answers.into(),
        ..Default::default()
    };
    allow_api_key(dir.path(), &[server.url.as_str()]);
    let bots = [webhook, build_model("sage", &server.url), own];
    configure_bots(&nodes, bots.map(|bot| (bot, TIMEOUT_SECONDS)).into()).await;

    let mut anna = sign_on_anna(&nodes).await;
    check_invalid_answers(&nodes[0], &mut server, &mut anna).await;
    check_model(&nodes[0], &mut server, &mut anna).await;
    check_model_hand_over(&nodes[0], &mut server, &mut anna).await;
    check_concurrency(&nodes[0], &mut server).await;

    let mut leader = nodes.remove(leader_index(&nodes).await);
    let chat = TestChat::start(&nodes[0], "robo", "across leaders").await;
    let before = server.next_call().await;
    assert_eq!(before.body["availability"], "open");
    leader.kill();

    let after = server.next_call().await;
    assert_eq!(after.headers["webhook-id"], before.headers["webhook-id"]);
    let turn = after.body.clone();
    after.respond(202, "");

    // The deferred turn does not keep the only call.
    TestChat::start(&nodes[0], "robo", "next").await;
    assert_eq!(server.next_call().await.body["messages"][0]["text"], "next");

    answer_later(&nodes[1], &turn, "Later").await.unwrap();
    answer_later(&nodes[1], &turn, "Twice").await.unwrap_err();
    assert_eq!(chat.wait_entry(is_from_bot).await.text, "Later");

    let logs: String = nodes.iter().chain([&leader]).map(Process::log).collect();
    assert!(logs.contains("a bot's turn failed"));
    assert!(!logs.contains(API_KEY));
}
