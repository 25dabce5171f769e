//! Plays the actions whose work is counted.

use anyhow::{Context as _, ensure};
use http_body_util::BodyExt as _;
use meridian_proto::livechat::v1 as pb;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::codegen::http;
use tonic::transport::Channel;
use tonic::{Request, Streaming};
use tower::ServiceExt as _;

pub const OPERATOR_KEY: &str = "mkey.operator.secret";
const AGENT_KEY: &str = "mkey.agent.secret";
const VISITOR_KEY: &str = "mkey.visitor.secret";
const AGENT: &str = "anna";
const QUEUE: &str = "support";
const QUESTION: &str = "Where is my parcel?";
const ANSWER: &str = "It left our warehouse today, and should reach you tomorrow.";

#[derive(Clone, Copy)]
pub enum BudgetScript {
    /// A browser with one earlier chat opens the widget, starts a chat and leaves it, in JSON.
    ReturningVisitor,
    /// A new contact starts and watches a chat. The agent accepts, answers and ends it.
    Chat,
    /// The agent writes in an open chat, and the visitor's stream delivers the message.
    Message,
}

/// A chat that the agent has accepted.
struct WatchedChat {
    id: String,
    updates: Streaming<pb::ConversationUpdate>,
    /// The sequence of the agent's last message.
    sequence: u32,
}

/// One agent and all visitors.
pub struct ScriptPlayer {
    channel: Channel,
    last_id: u32,
    epoch: u64,
    agent_events: Streaming<pb::ServerMessage>,
    /// The cookies of the browsers that have yet to return.
    cookies: Vec<String>,
    /// The chat of [`BudgetScript::Message`].
    open_chat: Option<WatchedChat>,
}

impl ScriptPlayer {
    /// Configures the cluster, and opens the agent's session.
    pub async fn start(channel: Channel) -> anyhow::Result<Self> {
        let apply = pb::ApplyConfigurationRequest {
            request_id: "configure".into(),
            put: Some(build_configuration()),
            ..Default::default()
        };
        let mut admin = AdminServiceClient::new(channel.clone());
        admin
            .apply_configuration(build_request(apply, OPERATOR_KEY))
            .await?;

        let hello = pb::Hello {
            agent_id: AGENT.into(),
            ..Default::default()
        };
        let mut desk = AgentServiceClient::new(channel.clone());
        let session = desk.subscribe(build_request(hello, AGENT_KEY)).await?;
        let mut agent_events = session.into_inner();
        let epoch = loop {
            if let Some(Event::Welcome(welcome)) = read_next(&mut agent_events).await?.event {
                break welcome.epoch;
            }
        };

        Ok(Self {
            channel,
            last_id: 0,
            epoch,
            agent_events,
            cookies: Vec::new(),
            open_chat: None,
        })
    }

    /// Plays the first visit of a browser, which can then return once.
    pub async fn add_browser(&mut self) -> anyhow::Result<()> {
        let mut cookie = String::new();
        self.visit_widget(&mut cookie).await?;

        ensure!(!cookie.is_empty(), "the browser got no cookie");
        self.cookies.push(cookie);
        Ok(())
    }

    /// Makes the agent available.
    pub async fn start_shift(&mut self) -> anyhow::Result<()> {
        let available = pb::SetPresence {
            presence: pb::Presence::Available.into(),
            ..Default::default()
        };
        self.perform_action(Action::SetPresence(available)).await
    }

    /// Plays a script once.
    pub async fn play_script(&mut self, script: BudgetScript) -> anyhow::Result<()> {
        match script {
            BudgetScript::ReturningVisitor => {
                let mut cookie = self.cookies.pop().context("all browsers have returned")?;
                let widget = self.visit_widget(&mut cookie).await?;
                ensure!(widget["earlierChats"].is_array(), "not known: {widget}");
            }
            BudgetScript::Chat => {
                let mut chat = self.start_chat().await?;
                self.deliver_message(&mut chat).await?;

                let end = pb::EndChat {
                    chat_id: chat.id.clone(),
                    last_seen_number: None,
                };
                self.perform_action(Action::EndChat(end)).await?;
            }
            BudgetScript::Message => {
                let mut chat = match self.open_chat.take() {
                    Some(chat) => chat,
                    None => self.start_chat().await?,
                };
                self.deliver_message(&mut chat).await?;
                self.open_chat = Some(chat);
            }
        }
        Ok(())
    }

    /// Returns a new id, which nodes accept as unguessable.
    fn new_id(&mut self) -> String {
        self.last_id += 1;
        format!("0123456789abcdefghijklmn{:08}", self.last_id)
    }

    /// Starts a chat, watches it, and lets the agent accept it.
    async fn start_chat(&mut self) -> anyhow::Result<WatchedChat> {
        let start = pb::StartChatRequest {
            request_id: self.new_id(),
            visitor_id: self.new_id(),
            queue_id: QUEUE.into(),
            languages: vec!["en".into()],
            topic: QUESTION.into(),
            ..Default::default()
        };
        let mut visitor = VisitorServiceClient::new(self.channel.clone());
        let request = build_request(start, VISITOR_KEY);
        let started = visitor.start_chat(request).await?.into_inner();
        let id = started.chat.context("no chat was started")?.chat_id;

        let watch = pb::WatchConversationRequest {
            chat_id: id.clone(),
            ..Default::default()
        };
        let mut reader = ConversationServiceClient::new(self.channel.clone());
        let request = build_request(watch, &started.token);
        let updates = reader.watch_conversation(request).await?.into_inner();

        let accept = pb::AcceptOffer {
            chat_id: id.clone(),
            assignment: self.wait_offer(&id).await?,
        };
        self.perform_action(Action::AcceptOffer(accept)).await?;

        Ok(WatchedChat {
            id,
            updates,
            sequence: 0,
        })
    }

    /// Waits for the offer of a chat, and returns its assignment number.
    async fn wait_offer(&mut self, id: &str) -> anyhow::Result<u64> {
        loop {
            if let Some(Event::Offer(offer)) = read_next(&mut self.agent_events).await?.event
                && offer.chat.as_ref().is_some_and(|chat| chat.chat_id == id)
            {
                return Ok(offer.assignment);
            }
        }
    }

    async fn perform_action(&mut self, action: Action) -> anyhow::Result<()> {
        let message = pb::AgentAction {
            request_id: self.new_id(),
            action: Some(action),
        };
        let perform = pb::PerformActionRequest {
            agent_id: AGENT.into(),
            epoch: self.epoch,
            message: Some(message),
        };

        let mut desk = AgentServiceClient::new(self.channel.clone());
        let request = build_request(perform, AGENT_KEY);
        let reply = desk.perform_action(request).await?.into_inner();
        ensure!(reply.code == 0, "an action was rejected: {reply:?}");
        Ok(())
    }

    /// Sends a message as the agent, and waits until the visitor's stream has it.
    async fn deliver_message(&mut self, chat: &mut WatchedChat) -> anyhow::Result<()> {
        chat.sequence += 1;
        let send = pb::SendMessagesRequest {
            chat_id: chat.id.clone(),
            staff: Some(pb::StaffMember {
                agent_id: AGENT.into(),
                epoch: self.epoch,
                ..Default::default()
            }),
            sender_id: "desk".into(),
            first_sequence: chat.sequence,
            messages: vec![pb::OutgoingMessage {
                text: ANSWER.into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut writer = ConversationServiceClient::new(self.channel.clone());
        let request = build_request(send, AGENT_KEY);
        let number = writer.send_messages(request).await?.get_ref().last_number;

        loop {
            let update = read_next(&mut chat.updates).await?;
            let entries = update.messages.unwrap_or_default().entries;
            if entries.iter().any(|entry| entry.number == number) {
                return Ok(());
            }
        }
    }

    /// Opens the widget, starts a chat and leaves it. Returns the response of `GetWidget`.
    async fn visit_widget(&mut self, cookie: &mut String) -> anyhow::Result<Value> {
        let widget = self
            .call_widget(cookie, "PageService/GetWidget", json!({}))
            .await?;

        let start = json!({"requestId": self.new_id(), "queueId": QUEUE, "topic": QUESTION});
        let started = self
            .call_widget(cookie, "VisitorService/StartChat", start)
            .await?;

        let leave = json!({"requestId": self.new_id(), "chatId": started["chat"]["chatId"]});
        self.call_widget(cookie, "VisitorService/LeaveChat", leave)
            .await?;
        Ok(widget)
    }

    /// Calls a method as the widget does, and keeps the newest cookie.
    async fn call_widget(
        &mut self,
        cookie: &mut String,
        method: &str,
        message: Value,
    ) -> anyhow::Result<Value> {
        let request = http::Request::post(format!("/embed/shop/api/livechat.v1.{method}"))
            .header("content-type", "application/json")
            .header("sec-fetch-site", "same-origin")
            .header("cookie", cookie.as_str())
            .body(Body::new(message.to_string()))?;
        let (head, body) = self.channel.clone().oneshot(request).await?.into_parts();

        if let Some(line) = head.headers.get("set-cookie") {
            let pair = line.to_str()?.split(';').next().unwrap_or_default();
            pair.clone_into(cookie);
        }

        let response: Value = serde_json::from_slice(&body.collect().await?.to_bytes())?;
        ensure!(head.status.is_success(), "{method}: {response}");
        Ok(response)
    }
}

pub fn build_request<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {token}").parse().expect("a header");
    request.metadata_mut().insert("authorization", value);
    request
}

async fn read_next<T>(stream: &mut Streaming<T>) -> anyhow::Result<T> {
    stream.message().await?.context("a stream has ended")
}

pub fn build_configuration() -> pb::Configuration {
    pb::Configuration {
        workspace: Some(pb::Workspace {
            name: "test".into(),
            widgets: vec![pb::Widget {
                id: "shop".into(),
                origins: vec!["https://shop.example".into()],
                queues: vec![QUEUE.into()],
                ..Default::default()
            }],
            ..Default::default()
        }),
        schedules: vec![pb::Schedule {
            id: "always".into(),
            time_zone: "Etc/UTC".into(),
            spans: vec![pb::UtcSpan::from_millis(0, 1 << 47)],
            ..Default::default()
        }],
        regions: vec![pb::Region {
            id: "eu".into(),
            time_zone: "Etc/UTC".into(),
            schedule: "always".into(),
            ..Default::default()
        }],
        queues: vec![pb::Queue {
            id: QUEUE.into(),
            ..Default::default()
        }],
        agents: vec![pb::Agent {
            id: AGENT.into(),
            name: AGENT.into(),
            region: "eu".into(),
            languages: vec![pb::SpokenLanguage {
                language: "en".into(),
                level: pb::LanguageLevel::Native.into(),
            }],
            queues: vec![QUEUE.into()],
            capacity: 1,
            ..Default::default()
        }],
        ..Default::default()
    }
}
