//! Tests that all three uses of the matcher get the meaning, except in restricted queues.

use std::sync::Arc;

use meridian_proto::livechat::v1::bot_test_service_client::BotTestServiceClient;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use meridian_proto::livechat::v1::topic_service_client::TopicServiceClient;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::*;

const EXAMPLE: &str = "I was charged twice";
/// It shares no word with the example.
const QUESTION: &str = "doppelt abgebucht";

/// Starts a model that knows one meaning. Returns its URL, and the texts that it gets.
async fn start_model() -> (String, Arc<Mutex<Vec<String>>>) {
    let texts = Arc::new(Mutex::new(Vec::new()));
    let recorded = texts.clone();
    let router = axum::Router::new().fallback(move |body: String| {
        let body: Value = serde_json::from_str(&body).unwrap();
        let input: Vec<String> = serde_json::from_value(body["input"].clone()).unwrap();

        let mut data = Vec::new();
        for text in input {
            let is_known = text == EXAMPLE || text.starts_with(QUESTION);
            let mut vector = vec![0.0; 64];
            vector[if is_known { 0 } else { 1 + text.len() % 63 }] = 1.0;
            data.push(json!({"embedding": vector}));
            recorded.lock().push(text);
        }
        std::future::ready(json!({"data": data}).to_string())
    });

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/v1", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, router).await });
    (url, texts)
}

fn build_configuration(url: String) -> Configuration {
    let workspace = Workspace {
        name: "test".into(),
        embeddings_url: url,
        embeddings_model: "small".into(),
        topics: vec![Topic {
            id: "billing".into(),
            examples: vec![EXAMPLE.into()],
            ..Default::default()
        }],
        bots: vec![BotResponder {
            agent: "robin".into(),
            kind: BotKind::Answers.into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let bot = Agent {
        id: "robin".into(),
        name: "Robin".into(),
        bot: true,
        region: "eu".into(),
        languages: vec![SpokenLanguage {
            language: "en".into(),
            level: LanguageLevel::Native.into(),
        }],
        queues: vec!["q".into()],
        capacity: 1,
        ..Default::default()
    };
    let legal = Queue {
        id: "legal".into(),
        supervisors: vec!["judge".into()],
        ..Default::default()
    };
    let refund = SavedReply {
        id: "refund".into(),
        title: EXAMPLE.into(),
        text: "We will refund it.".into(),
        public: true,
        ..Default::default()
    };
    let settlement = SavedReply {
        id: "settlement".into(),
        title: "A secret settlement".into(),
        queues: vec!["legal".into()],
        ..refund.clone()
    };

    Configuration {
        workspace: Some(workspace),
        queues: vec![legal],
        agents: vec![bot],
        saved_replies: vec![refund, settlement],
        ..Default::default()
    }
}

fn as_operator<T>(message: T) -> Request<T> {
    with_token(message, Some("operator"))
}

async fn start_chat(fixture: &AuthFixture, queue: &str, topic: &str) -> String {
    let request = StartChatRequest {
        queue_id: queue.into(),
        topic: topic.into(),
        ..chat_request(queue)
    };
    let started = fixture.visitor().start_chat(as_operator(request)).await;
    started.expect("a chat").into_inner().chat.unwrap().chat_id
}

async fn has_suggestion(fixture: &AuthFixture, chat: &str, question: &str) -> bool {
    let request = SuggestRepliesRequest {
        chat_id: chat.into(),
        question: question.into(),
        ..Default::default()
    };
    let mut client = PageServiceClient::new(fixture.channel.clone());
    let suggested = client.suggest_replies(as_operator(request)).await;
    let replies = suggested.expect("suggestions").into_inner().replies;
    replies.iter().any(|reply| reply.reply_id == "refund")
}

async fn has_topic(fixture: &AuthFixture) -> bool {
    let request = TestTopicRequest {
        text: QUESTION.into(),
        queue_id: "q".into(),
    };
    let mut client = TopicServiceClient::new(fixture.channel.clone());
    let tested = client.test_topic(as_operator(request)).await;
    tested.expect("a result").into_inner().topic_id == "billing"
}

async fn has_bot_answer(fixture: &AuthFixture) -> bool {
    let request = TestBotRequest {
        agent_id: "robin".into(),
        text: QUESTION.into(),
        ..Default::default()
    };
    let mut client = BotTestServiceClient::new(fixture.channel.clone());
    let tested = client.test_bot(as_operator(request)).await;
    let choices = tested.expect("a result").into_inner().choices;
    choices.iter().any(|choice| choice == EXAMPLE)
}

#[tokio::test(flavor = "multi_thread")]
async fn meaning_finds_topics_and_replies_outside_restricted_queues() {
    let flags = [
        "--allow-private-destinations=127.0.0.1",
        "--calls-per-second=1000",
    ];
    let fixture = AuthFixture::new(&flags).await;
    let (url, texts) = start_model().await;
    let apply = ApplyConfigurationRequest {
        request_id: "meaning".into(),
        put: Some(build_configuration(url)),
        ..Default::default()
    };
    let mut admin = AdminServiceClient::new(fixture.channel.clone());
    let applied = admin.apply_configuration(as_operator(apply)).await;
    applied.expect("a configuration");

    // Words decide until the examples are embedded, and after a late call.
    wait_until("a topic", async || has_topic(&fixture).await).await;
    wait_until("an answer", async || has_bot_answer(&fixture).await).await;
    let open = start_chat(&fixture, "q", "").await;
    wait_until("a suggestion", async || {
        has_suggestion(&fixture, &open, QUESTION).await
    })
    .await;

    let secret = format!("{QUESTION} secret");
    let restricted = start_chat(&fixture, "legal", &secret).await;
    assert!(!has_suggestion(&fixture, &restricted, &secret).await);

    let texts = texts.lock().clone();
    assert!(
        !texts.iter().any(|text| text.contains("secret")),
        "{texts:?}"
    );
    assert_eq!(texts.iter().filter(|text| *text == EXAMPLE).count(), 1);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_sample_is_rejected_with_its_size_in_bytes() {
    let fixture = AuthFixture::new(&[]).await;
    let mut bots = BotTestServiceClient::new(fixture.channel.clone());
    let mut topics = TopicServiceClient::new(fixture.channel.clone());

    for (text, language, expected) in [
        (513, 0, "text: has 1026 bytes; give 1 to 1024"),
        (1, 18, "language: has 36 bytes; give 0 to 35"),
    ] {
        let request = TestBotRequest {
            agent_id: "robin".into(),
            text: "ü".repeat(text),
            language: "ü".repeat(language),
        };
        let status = bots.test_bot(as_operator(request)).await.unwrap_err();
        assert_eq!(status.message(), expected);
    }

    let request = TestTopicRequest {
        text: "ü".repeat(2049),
        ..Default::default()
    };
    let status = topics.test_topic(as_operator(request)).await.unwrap_err();
    assert_eq!(status.message(), "text: has 4098 bytes; give 1 to 4096");
}
