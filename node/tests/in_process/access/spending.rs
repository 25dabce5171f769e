//! Tests that an anonymous visitor can cause only a bounded amount of work and cost.

use std::sync::Arc;

use futures::future::join_all;
use meridian_core::ids::ChatId;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_time::{Millis, UtcTime};
use parking_lot::Mutex;
use serde_json::json;
use tokio::net::TcpListener;

use super::*;

/// Starts a talkative language model. Returns its URL, and the size of each request that it gets.
async fn start_model() -> (String, Arc<Mutex<Vec<usize>>>) {
    let output = json!({"say": "word ".repeat(400), "then": "wait"}).to_string();
    let choice = json!({"finish_reason": "stop", "message": {"content": output}});
    let completion = json!({"choices": [choice]}).to_string();

    let sizes = Arc::new(Mutex::new(Vec::new()));
    let recorded = sizes.clone();
    let router = axum::Router::new().fallback(move |body: String| {
        recorded.lock().push(body.len());
        std::future::ready(completion.clone())
    });

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, router).await });
    (url, sizes)
}

async fn add_model_bot(fixture: &AuthFixture, url: String) {
    let responder = BotResponder {
        agent: "sage".into(),
        kind: BotKind::Openai.into(),
        url,
        model: "small".into(),
        ..Default::default()
    };
    let bot = Agent {
        id: "sage".into(),
        name: "Sage".into(),
        bot: true,
        region: "eu".into(),
        languages: vec![SpokenLanguage {
            language: "en".into(),
            level: LanguageLevel::Native.into(),
        }],
        queues: vec!["q".into()],
        capacity: 200,
        ..Default::default()
    };
    let config = Configuration {
        workspace: Some(Workspace {
            name: "test".into(),
            bots: vec![responder],
            ..Default::default()
        }),
        agents: vec![bot],
        ..Default::default()
    };

    let apply = ApplyConfigurationRequest {
        request_id: "bot".into(),
        put: Some(config),
        ..Default::default()
    };
    let mut admin = AdminServiceClient::new(fixture.channel.clone());
    let applied = admin
        .apply_configuration(with_token(apply, Some("operator")))
        .await;
    applied.expect("a bot");
}

/// The chat of an anonymous visitor.
struct StrangerChat<'a> {
    fixture: &'a AuthFixture,
    id: String,
    token: String,
}

impl<'a> StrangerChat<'a> {
    async fn start(fixture: &'a AuthFixture, address: &str, number: u32) -> Self {
        let mut request = Request::new(chat_request(&format!("{address}-{number}")));
        let client = address.parse().expect("a header");
        request.metadata_mut().insert("x-forwarded-for", client);

        let started = fixture.visitor().start_chat(request).await;
        let started = started.expect("a chat").into_inner();
        Self {
            fixture,
            id: started.chat.expect("a chat").chat_id,
            token: started.token,
        }
    }

    fn sign<T>(&self, message: T) -> Request<T> {
        with_token(message, Some(&self.token))
    }

    fn read(&self) -> Arc<meridian_core::state::Chat> {
        let id = ChatId::from(self.id.as_str());
        let state = self.fixture.node.driver().state();
        state.chats().get(&id).expect("a chat").clone()
    }

    /// Sends a message. Returns true if the bot answers, and false if people have the chat.
    async fn ask(&self, sequence: u32, text: &str) -> bool {
        let request = SendMessagesRequest {
            chat_id: self.id.clone(),
            sender_id: "page".into(),
            first_sequence: sequence,
            messages: vec![OutgoingMessage {
                text: text.into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut client = ConversationServiceClient::new(self.fixture.channel.clone());
        let sent = client.send_messages(self.sign(request)).await;
        sent.expect("a message");

        while self.read().bot.turn.is_some() {
            sleep(Duration::from_millis(5)).await;
        }
        !self.read().people_only
    }

    /// Repeats a text until people have the chat, and once more.
    async fn flood(&self, text: &str) {
        let mut sequence = 1;
        while self.ask(sequence, text).await {
            sequence += 1;
            assert!(sequence < 100, "the bot never stops");
        }

        assert!(!self.ask(sequence + 1, text).await);
        let note = self.read().note.clone();
        assert!(note.contains("spending limit"), "{note}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_one_address_sends_a_language_model_at_most_200_calls_and_4_mb() {
    let fixture = AuthFixture::new(&[
        "--allow-anonymous-visitors",
        "--allow-private-destinations=127.0.0.1",
        // The attacks do not pause between their messages.
        "--messages-per-second=1000",
        "--calls-per-second=1000",
    ])
    .await;
    let (url, sizes) = start_model().await;
    add_model_bot(&fixture, url).await;

    let long = "buy ".repeat(4_000) + "it";
    let attacks = [
        ("192.0.2.1", 10, "?"),
        ("192.0.2.2", 10, long.as_str()),
        ("192.0.2.3", 1, "?"),
        ("192.0.2.4", 1, long.as_str()),
    ];
    for (address, count, text) in attacks {
        let starts = (0..count).map(|number| StrangerChat::start(&fixture, address, number));
        let chats = join_all(starts).await;
        join_all(chats.iter().map(|chat| chat.flood(text))).await;

        let calls = std::mem::take(&mut *sizes.lock());
        let bytes: usize = calls.iter().sum();
        let attack = format!("{count} chats with messages of {} bytes", text.len());
        println!("{attack}: {} calls, {bytes} bytes", calls.len());
        assert!((10..=200).contains(&calls.len()), "{attack}");
        assert!(bytes <= 4_000_000, "{attack}");
    }

    let honest = StrangerChat::start(&fixture, "192.0.2.9", 0).await;
    assert!(honest.ask(1, "When do you open?").await);
    assert_eq!(sizes.lock().len(), 1);
    fixture.node.stop().await;
}

/// Makes change number `round` of one kind. Its value alternates.
async fn change_chat(chat: &StrangerChat<'_>, kind: &str, round: usize) -> Result<(), Status> {
    let mut visitor = chat.fixture.visitor();
    let request_id = format!("{kind}-{round}");
    let chat_id = chat.id.clone();

    match kind {
        "language" => {
            let request = ChooseLanguageRequest {
                request_id,
                chat_id,
                language: ["de", "en"][round % 2].into(),
            };
            visitor.choose_language(chat.sign(request)).await.map(drop)
        }
        "contact" => {
            let request = SetContactDetailsRequest {
                request_id,
                chat_id,
                phone: Some(["+4930123456", "+4930654321"][round % 2].into()),
                ..Default::default()
            };
            let changed = visitor.set_contact_details(chat.sign(request)).await;
            changed.map(drop)
        }
        "callback" => {
            let in_an_hour = chat.fixture.node.driver().now() + Millis::HOUR;
            let request = RequestCallBackRequest {
                request_id,
                chat_id,
                call_back_at: to_timestamp([in_an_hour, UtcTime::EPOCH][round % 2]),
            };
            let changed = visitor.request_call_back(chat.sign(request)).await;
            changed.map(drop)
        }
        _ => {
            let request = RateChatRequest {
                request_id,
                chat_id,
                rating: [1, 5][round % 2],
                ..Default::default()
            };
            visitor.rate_chat(chat.sign(request)).await.map(drop)
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_visitor_repeats_each_change_to_a_chat_only_a_few_times() {
    let flags = ["--allow-anonymous-visitors", "--calls-per-second=1000"];
    let fixture = AuthFixture::new(&flags).await;
    let chat = StrangerChat::start(&fixture, "192.0.2.1", 0).await;

    for kind in ["language", "contact", "callback", "rating"] {
        for round in 0..12 {
            let changed = change_chat(&chat, kind, round).await;
            let error = changed.err().map(|status| status.message().to_owned());
            let is_limited = error.as_ref().is_some_and(|e| e.contains("too often"));
            assert_eq!(is_limited, round >= 8, "{kind} {round}: {error:?}");
        }
    }

    let retried = change_chat(&chat, "language", 7).await;
    retried.expect("a retry is free");
    let other = StrangerChat::start(&fixture, "192.0.2.1", 1).await;
    let changed = change_chat(&other, "language", 0).await;
    changed.expect("another chat has its own limit");
    fixture.node.stop().await;
}
