//! Tests the conversation service on a real node that requires authentication.

mod actions;
mod contacts;
mod desk;
mod events;
mod expiry;
mod figures;
mod formatting;
mod inbox;
mod invitations;
mod now;
mod oversight;
mod permissions;
mod quality;
mod races;
mod scope;
mod search;
mod session_records;
mod sessions;
mod streams;
mod team;
mod tickets;
mod waiting;

use meridian_engine::convert::command::{self, RequestKey};
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_time::Millis;
use serde_json::{Value, json};
use tonic::Streaming;

use super::*;

const SEND: &str = "ConversationService/SendMessages";
const MESSAGES: &str = "ConversationService/ListMessages";
const NOTES: &str = "ConversationService/ListNotes";
const REMOVE: &str = "ConversationService/RemoveMessage";
const DENIED: &str = "PERMISSION_DENIED";

/// A client that calls in JSON with one credential.
struct JsonCaller {
    url: String,
    /// A token, or the id of an API key.
    token: String,
    /// Fields of every request.
    fields: Value,
}

impl JsonCaller {
    fn build_header(&self) -> String {
        let request = with_token((), Some(&self.token));
        let value = request.metadata().get("authorization").expect("a header");
        format!("authorization: {}", value.to_str().expect("text"))
    }

    /// Returns the response, or the reason of the error.
    async fn try_call(&self, method: &str, mut body: Value) -> Result<Value, String> {
        for (name, value) in self.fields.as_object().expect("fields") {
            body.as_object_mut()
                .expect("fields")
                .entry(name)
                .or_insert(value.clone());
        }
        let (url, body) = (format!("{}{method}", self.url), body.to_string());
        let response = curl(&["-H", &self.build_header(), "--json", &body, &url])
            .await
            .json();
        let mut details = response["details"].as_array().into_iter().flatten();
        match details.find_map(|detail| detail["debug"]["reason"].as_str()) {
            Some(reason) => Err(reason.to_owned()),
            None => {
                assert!(response["code"].is_null(), "{response}");
                Ok(response)
            }
        }
    }

    async fn call_ok(&self, method: &str, body: Value) -> Value {
        self.try_call(method, body).await.expect(method)
    }

    async fn call_rejected(&self, method: &str, body: Value) -> String {
        self.try_call(method, body).await.expect_err(method)
    }

    /// Returns whether the caller may list messages, and notes.
    async fn probe_lists(&self) -> (bool, bool) {
        let probe = async |method| {
            let listed = self.try_call(method, json!({})).await;
            listed
                .inspect_err(|reason| assert_eq!(reason, DENIED))
                .is_ok()
        };
        (probe(MESSAGES).await, probe(NOTES).await)
    }

    fn chat_id(&self) -> String {
        self.fields["chatId"].as_str().expect("a chat").to_owned()
    }
}

/// An available agent's session.
struct AgentLogin {
    id: &'static str,
    epoch: u64,
    events: Streaming<ServerMessage>,
}

impl AgentLogin {
    fn to_staff(&self) -> Value {
        json!({"agentId": self.id, "epoch": self.epoch})
    }

    async fn perform_action(&self, fixture: &AuthFixture, mut message: Value) {
        message["requestId"] = fixture.node.driver().new_id().into();
        let agent = fixture.json_caller("agent", self.to_staff());
        agent
            .call_ok("AgentService/PerformAction", json!({"message": message}))
            .await;
    }

    async fn wait_offer(&mut self) -> Offer {
        read_until(&mut self.events, |message| match message.event {
            Some(Event::Offer(offer)) => Some(offer),
            _ => None,
        })
        .await
    }

    async fn accept_offer(&mut self, fixture: &AuthFixture) -> Chat {
        let offer = self.wait_offer().await;
        let chat = offer.chat.expect("a chat");
        let accept = json!({"chatId": chat.chat_id, "assignment": offer.assignment});
        self.perform_action(fixture, json!({"acceptOffer": accept}))
            .await;
        chat
    }
}

impl AuthFixture {
    /// Starts a node that also has the bot `robo` and the queue `bank`, which only `sam`
    /// supervises.
    async fn with_bank(flags: &[&str]) -> Self {
        let fixture = Self::new(flags).await;
        let put = json!({
            "queues": [{"id": "bank", "supervisors": ["sam"], "keepCardNumbers": true}],
            "agents": [{
                "id": "robo", "name": "Robo", "bot": true, "region": "eu", "queues": ["q"], "capacity": 1,
                "languages": [{"language": "en", "level": "LANGUAGE_LEVEL_NATIVE"}],
            }],
        });
        let operator = fixture.json_caller("operator", json!({"requestId": "bank"}));
        operator
            .call_ok("AdminService/ApplyConfiguration", json!({"put": put}))
            .await;
        fixture
    }

    fn json_caller(&self, token: &str, fields: Value) -> JsonCaller {
        JsonCaller {
            url: format!("http://{}/livechat.v1.", self.node.listen),
            token: token.to_owned(),
            fields,
        }
    }

    /// Returns a caller for the chat of `visitor`.
    fn chat_caller(&self, token: &str, visitor: &JsonCaller, staff: Value) -> JsonCaller {
        self.json_caller(token, json!({"chatId": visitor.chat_id(), "staff": staff}))
    }

    /// Starts a chat and returns a caller with its token.
    async fn open_chat(&self, fields: Value) -> JsonCaller {
        let id = uuid::Uuid::now_v7().to_string();
        let defaults = json!({"requestId": id, "queueId": "q", "topic": "first words"});
        let started = self
            .json_caller("visitor", defaults)
            .call_ok("VisitorService/StartChat", fields)
            .await;
        self.json_caller(
            started["token"].as_str().expect("a token"),
            json!({"chatId": started["chat"]["chatId"]}),
        )
    }

    async fn log_in(&self, id: &'static str) -> AgentLogin {
        self.open_agent_session(id, false).await
    }

    async fn open_agent_session(&self, id: &'static str, pulls_mail: bool) -> AgentLogin {
        let hello = Hello {
            agent_id: id.into(),
            pulls_mail,
            ..Default::default()
        };
        let mut client = AgentServiceClient::new(self.channel.clone());
        let mut events = client
            .subscribe(with_token(hello, Some("agent")))
            .await
            .expect("a session")
            .into_inner();
        let epoch = read_until(&mut events, |message| match message.event {
            Some(Event::Welcome(welcome)) => Some(welcome.epoch),
            _ => None,
        })
        .await;
        let login = AgentLogin { id, epoch, events };
        login
            .perform_action(
                self,
                json!({"setPresence": {"presence": "PRESENCE_AVAILABLE"}}),
            )
            .await;
        login
    }

    async fn watch_as_agent(
        &self,
        agent: &str,
        chats: &[&JsonCaller],
    ) -> Result<Streaming<StaffUpdate>, Status> {
        let cursors = chats.iter().map(|chat| ConversationCursor {
            chat_id: chat.chat_id(),
            ..Default::default()
        });
        let request = WatchStaffConversationsRequest {
            chats: cursors.collect(),
            staff: Some(StaffMember {
                agent_id: agent.into(),
                ..Default::default()
            }),
        };
        let mut client = ConversationServiceClient::new(self.channel.clone());
        Ok(client
            .watch_staff_conversations(with_token(request, Some("agent")))
            .await?
            .into_inner())
    }

    /// Advances the cluster time until closed chats have left memory.
    async fn evict_closed_chats(&self) {
        self.skip_time(15 * 60_000).await;
    }

    /// Advances the cluster time, by at least the time that closed chats stay in memory.
    async fn skip_time(&self, ms: i64) {
        self.advance_time(ms).await;

        let state = self.node.driver().state();
        assert!(state.chats().values().all(|chat| !chat.is_closed()));
    }

    async fn advance_time(&self, ms: i64) {
        let driver = self.node.driver();
        let later = driver.now() + Millis::new(ms);
        let tick = command::encode(
            later,
            &RequestKey::default(),
            &"".into(),
            "",
            &Command::Tick,
        );
        driver
            .group()
            .expect("a group")
            .propose_batch(vec![tick])
            .await
            .expect("a commit");
    }
}

/// Returns the first message of a stream that `pick` accepts.
async fn read_until<M, T>(stream: &mut Streaming<M>, mut pick: impl FnMut(M) -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = pick(
                stream
                    .message()
                    .await
                    .expect("no error")
                    .expect("a message"),
            ) {
                return found;
            }
        }
    };
    timeout(TIMEOUT, found).await.expect("in time")
}

fn message_body(sequence: u32, texts: &[&str]) -> Value {
    let messages: Vec<_> = texts.iter().map(|text| json!({"text": text})).collect();
    json!({"senderId": "page", "firstSequence": sequence, "messages": messages})
}

fn note_body(sequence: u32, text: &str) -> Value {
    let mut body = message_body(sequence, &[text]);
    body["internal"] = true.into();
    body
}

async fn close_chat(visitor: &JsonCaller) {
    visitor
        .call_ok("VisitorService/LeaveChat", json!({"requestId": "leave"}))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_pass_the_rate_limit_and_outlive_the_chat() {
    let fixture = AuthFixture::new(&[]).await;
    let visitor = fixture.open_chat(json!({})).await;
    let burst = |n: u32| message_body(n * 20 + 1, &["hi"; 20]);
    let (mut accepted, mut receipt) = (0, Value::Null);
    let reason = loop {
        match visitor.try_call(SEND, burst(accepted)).await {
            Ok(next) => (accepted, receipt) = (accepted + 1, next),
            Err(reason) => break reason,
        }
        assert!(accepted < 5, "there is no limit");
    };
    assert_eq!(reason, "OVERLOADED");
    assert_eq!(visitor.call_ok(SEND, burst(accepted - 1)).await, receipt);

    close_chat(&visitor).await;
    fixture.evict_closed_chats().await;
    let repeated = visitor.call_ok(SEND, burst(accepted - 1)).await;
    assert_eq!(repeated["lastNumber"], accepted * 20 + 1);
    assert_eq!(
        visitor.call_rejected(SEND, burst(accepted)).await,
        "CHAT_CLOSED"
    );
    visitor.call_ok(MESSAGES, json!({})).await;
    fixture.skip_time(30 * 86_400_000).await;
    assert_eq!(
        visitor.call_rejected(MESSAGES, json!({})).await,
        "UNAUTHENTICATED"
    );
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_message_is_removed_once_and_from_every_view() {
    let fixture = AuthFixture::new(&[]).await;
    let visitor = fixture.open_chat(json!({})).await;
    let before = fixture.node.driver().state().meta().index;
    let remove = || visitor.call_ok(REMOVE, json!({"number": 1}));
    tokio::join!(remove(), remove(), remove());
    assert_eq!(remove().await["newestNumber"], 2);
    let entries = &visitor.call_ok(MESSAGES, json!({})).await["entries"];
    assert!(entries[0]["removed"] == true && entries[0]["text"].is_null());
    assert_eq!(entries[1]["removedNumber"], 1);
    for number in [0, 2, 3, u32::MAX] {
        assert_eq!(
            visitor
                .call_rejected(REMOVE, json!({"number": number}))
                .await,
            "INVALID_FIELD"
        );
    }
    let operator = fixture.json_caller("operator", visitor.fields.clone());
    let replayed = operator
        .call_ok("SupervisorService/ExplainChat", json!({"atIndex": before}))
        .await;
    assert!(!replayed.to_string().contains("first words"), "{replayed}");
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn card_numbers_reach_no_file_unless_the_queue_keeps_them() {
    let (card, kept) = ("4111 1111 1111 1111", "5555 5555 5555 4444");
    let fixture = AuthFixture::with_bank(&[]).await;
    let visitor = fixture.open_chat(json!({"topic": card})).await;
    visitor.call_ok(SEND, message_body(1, &["hi", card])).await;
    let mut anna = fixture.log_in("anna").await;
    anna.accept_offer(&fixture).await;
    let mut bruno = fixture.log_in("bruno").await;
    let transfer = json!({"chatId": visitor.chat_id(), "agentId": "bruno", "note": card});
    anna.perform_action(&fixture, json!({"transferChat": transfer}))
        .await;
    assert_eq!(
        bruno.accept_offer(&fixture).await.note,
        "**** **** **** 1111"
    );
    let owner = fixture.chat_caller("agent", &visitor, bruno.to_staff());
    owner.call_ok(SEND, message_body(1, &["hello"])).await;
    close_chat(&visitor).await;
    let rating = json!({"requestId": "rate", "rating": 1, "comment": card});
    visitor.call_ok("VisitorService/RateChat", rating).await;
    let customer = fixture.open_chat(json!({"queueId": "bank"})).await;
    customer.call_ok(SEND, message_body(1, &[kept])).await;

    for (text, stored) in [(card, false), (kept, true)] {
        let mut grep = std::process::Command::new("grep");
        let found = grep.args(["-rqF", text]).arg(fixture._dir.path()).status();
        assert_eq!(found.expect("grep").success(), stored, "{text}");
    }
    fixture.node.stop().await;
}
