//! Tests the staff's transcripts and the visitor's links.

use meridian_proto::time::ToMillis as _;

use super::*;

fn parse_created_ms(line: &Value) -> i64 {
    let created_at: prost_types::Timestamp = text_of(&line["entry"]["createdAt"]).parse().unwrap();
    created_at.to_millis()
}

#[tokio::test(flavor = "multi_thread")]
async fn transcripts_merge_notes_across_pages_and_links_expire() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--messages-per-second=1000", "3:--require-auth"].map(String::from);
    let mut f = FilesFixture::start(dir.path(), &flags, 0).await;
    let (chat, anna) = (f.start_chat("v1", "").await, f.as_anna());
    let mut expected = vec![json!("my question"), Value::Null];
    for (staff, internal) in [(&anna, false), (&anna, true), (&VISITOR, false)].repeat(4) {
        let texts: Vec<_> = (0..20).map(|_| json!(unique_id())).collect();
        let messages = texts.iter().map(|text| json!({"text": text})).collect();
        expect_json(f.try_send(&chat, staff, internal, messages).await);
        expected.extend(texts);
    }

    let (mut lines, mut token) = (Vec::new(), Value::Null);
    for _ in 0..3 {
        let request = json!({"chatId": chat, "pageToken": token});
        let page = f.call("FileService/GetTranscript", request).await;
        lines.extend(page["lines"].as_array().unwrap().clone());
        token = page["nextPageToken"].clone();
        assert_eq!(
            text_of(&page["text"]).contains("First response"),
            token.is_null()
        );
    }
    let texts: Vec<_> = lines
        .iter()
        .map(|line| line["entry"]["text"].clone())
        .collect();
    assert_eq!((texts, token), (expected, Value::Null));
    // Each response counts from the previous one, and the first from the question.

    let mut previous = parse_created_ms(&lines[0]);
    lines.retain(|line| !line["responseTime"].is_null());
    assert_eq!(lines.len(), 8);
    for line in lines {
        let response_time: prost_types::Duration = text_of(&line["responseTime"]).parse().unwrap();
        previous += response_time.to_millis().cast_signed();
        assert_eq!(parse_created_ms(&line), previous);
    }

    let create_link = async |lifetime: Option<&str>| {
        let request = json!({"chatId": chat, "lifetime": lifetime});
        text_of(&f.call("FileService/CreateTranscriptLink", request).await["url"])
    };
    let (link, brief) = (create_link(None).await, create_link(Some("0.001s")).await);
    f.send_text(&chat, &anna, "after the link").await;
    let text = f.follow_link(&link).await.body;
    assert!(
        text.contains("(times in Asia/Tokyo)") && !text.contains("after"),
        "{text}"
    );
    assert_eq!(text.matches("files-request").count(), 160);
    assert_fails(f.follow_link(&format!("{link}A")).await, 401, "not valid");
    wait_until("the link expires", async || {
        f.follow_link(&brief).await.status == 401
    })
    .await;
    f.call("AccessService/RevokeTokens", json!({"requestId": "revoke"}))
        .await;
    wait_until("the link is revoked", async || {
        f.follow_link(&link).await.status == 401
    })
    .await;

    assert_fails(
        f.email_transcript(&chat, "v1@example.com").await,
        400,
        "sends no email",
    );
}
