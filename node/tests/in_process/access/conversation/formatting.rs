//! Tests that the node parses the staff's Markdown, and nobody else's.

use super::*;

const MARKDOWN: &str = "TEXT_FORMAT_MARKDOWN";

/// Sends a message, and returns its entry as `list` shows it.
async fn send_and_list(caller: &JsonCaller, list: &str, message: Value) -> Value {
    let request = json!({
        "senderId": uuid::Uuid::now_v7().to_string(),
        "firstSequence": 1,
        "internal": list == NOTES,
        "messages": [message],
    });
    let receipt = caller.call_ok(SEND, request).await;

    let listed = caller.call_ok(list, json!({})).await;
    let mut entries = listed["entries"].as_array().expect("entries").iter();
    let entry = entries.find(|entry| entry["number"] == receipt["lastNumber"]);
    entry.expect("the entry").clone()
}

/// Lists an entry's spans as `STYLE start-end url`.
fn describe_spans(entry: &Value) -> Vec<String> {
    let spans = entry["spans"].as_array().into_iter().flatten();
    let described = spans.map(|span| {
        let style = span["style"].as_str().expect("a style");
        let start = span["start"].as_u64().unwrap_or_default();
        let url = span["url"].as_str().unwrap_or_default();
        let line = format!("{style} {start}-{} {url}", span["end"]);
        line.trim_start_matches("SPAN_STYLE_").trim_end().to_owned()
    });
    described.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_staff_who_ask_for_markdown_get_spans() {
    let fixture = AuthFixture::new(&[]).await;
    let visitor = fixture.open_chat(json!({})).await;
    let mut login = fixture.log_in("anna").await;
    login.accept_offer(&fixture).await;
    let anna = fixture.chat_caller("agent", &visitor, login.to_staff());

    // The emoji has two UTF-16 code units.
    let typed = "😀 **Read** [this](https://a.example)";
    let markdown = json!({"text": typed, "format": MARKDOWN});
    for list in [MESSAGES, NOTES] {
        let entry = send_and_list(&anna, list, markdown.clone()).await;
        assert_eq!(entry["text"], "😀 Read this (https://a.example)");
        let spans = ["BOLD 3-7", "LINK 8-12 https://a.example", "MARKER 12-32"];
        assert_eq!(describe_spans(&entry), spans);
    }

    for (caller, message) in [(&visitor, markdown), (&anna, json!({"text": typed}))] {
        let entry = send_and_list(caller, MESSAGES, message).await;
        assert_eq!(entry["text"], typed);
        assert!(describe_spans(&entry).is_empty());
    }

    // Signs do not hide a card number, and the mask of a wide digit moves no span.
    let card = "**４１１１** **1111** 1111 1111 *ok*";
    let entry = send_and_list(&anna, MESSAGES, json!({"text": card, "format": MARKDOWN})).await;
    assert_eq!(entry["text"], "**** **** **** 1111 ok");
    let spans = ["BOLD 0-4", "BOLD 5-9", "ITALIC 20-22"];
    assert_eq!(describe_spans(&entry), spans);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bots_answer_is_plain_unless_it_asks_for_markdown() {
    let fixture = AuthFixture::with_bank(&[]).await;
    // The turn must stay open on a busy machine.
    let put = json!({"queues": [{"id": "q", "botTurnTimeout": "120s"}]});
    let operator = fixture.json_caller("operator", json!({"requestId": "patient"}));
    let applied = operator.call_ok("AdminService/ApplyConfiguration", json!({"put": put}));
    applied.await;

    let mut robo = fixture.log_in("robo").await;
    let visitor = fixture.open_chat(json!({})).await;
    robo.accept_offer(&fixture).await;
    let bot = fixture.json_caller("agent", robo.to_staff());

    for (format, text, spans) in [
        (MARKDOWN, "At nine.", vec!["BOLD 3-7"]),
        ("TEXT_FORMAT_UNSPECIFIED", "At **nine**.", vec![]),
    ] {
        send_and_list(&visitor, MESSAGES, json!({"text": "When?"})).await;
        let answer = json!({
            "requestId": format,
            "chatId": visitor.chat_id(),
            "turn": find_open_turn(&fixture),
            "say": "At **nine**.",
            "format": format,
        });
        bot.call_ok("BotService/AnswerTurn", answer).await;

        let listed = visitor.call_ok(MESSAGES, json!({})).await;
        let entries = listed["entries"].as_array().expect("entries");
        let entry = entries.last().expect("the answer");
        assert_eq!(entry["text"], text);
        assert_eq!(describe_spans(entry), spans);
    }
    fixture.node.stop().await;
}

/// Returns the number of the only open turn.
fn find_open_turn(fixture: &AuthFixture) -> u32 {
    let state = fixture.node.driver().state();
    let turn = state.chats().values().find_map(|chat| chat.bot.turn);
    turn.expect("an open turn").number
}
