//! Lets real nodes call bots: the documented Python bot, a scripted server and a language model.

mod email;
mod embeddings;
mod model;
mod python;
mod scripted;
mod secrets;

use std::path::Path;
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode};
use data_encoding::BASE64;
use meridian_proto::livechat::v1::bot_test_service_client::BotTestServiceClient;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, retry_on_nodes, start_cluster_with, wait_until};

const API_KEY: &str = "sk-T0PSECRET";

/// Writes the secrets `key` and `api-key` into `dir/secrets`.
fn write_bot_secrets(dir: &Path) {
    let secrets = dir.join("secrets");
    std::fs::create_dir_all(&secrets).unwrap();
    let key = format!("whsec_{}\n", BASE64.encode(&[7; 32]));
    std::fs::write(secrets.join("key"), key).unwrap();
    std::fs::write(secrets.join("api-key"), API_KEY).unwrap();
}

/// Lets the nodes send `api-key` to these URLs.
fn allow_api_key(dir: &Path, urls: &[&str]) {
    std::fs::write(dir.join("secrets/api-key.urls"), urls.join("\n")).unwrap();
}

async fn start_bot_cluster(dir: &Path) -> Vec<Process> {
    write_bot_secrets(dir);

    let secrets = format!("--secrets={}", dir.join("secrets").display());
    start_cluster_with(dir, &[&secrets, "--allow-private-destinations=127.0.0.1"]).await
}

fn build_webhook(agent: &str, url: &str) -> BotResponder {
    BotResponder {
        agent: agent.into(),
        url: url.into(),
        signing_secrets: vec!["key".into()],
        ..Default::default()
    }
}

fn build_model(agent: &str, url: &str) -> BotResponder {
    BotResponder {
        agent: agent.into(),
        kind: BotKind::Openai.into(),
        url: url.into(),
        model: "small".into(),
        instructions: "You answer for Acme, a bicycle shop.".into(),
        api_key_secret: "api-key".into(),
        ..Default::default()
    }
}

/// Gives each bot a queue of its own name, with a turn timeout in seconds. `anna` serves them all.
async fn configure_bots(nodes: &[Process], bots: Vec<(BotResponder, u64)>) {
    let mut config = always_open(
        Queue::default(),
        vec![support_agent("anna", "r1", "en", 20)],
    );
    config.workspace.as_mut().unwrap().email_unread_after = to_duration(1);
    config.workspace.as_mut().unwrap().support_addresses = vec![SupportAddress {
        address: "bot@example.com".into(),
        queue: bots[0].0.agent.clone(),
        ..Default::default()
    }];
    config.agents[0].skills = vec![SkillLevel {
        skill: "claims".into(),
        level: 5,
    }];
    for (bot, seconds) in bots {
        config.queues.push(Queue {
            id: bot.agent.clone(),
            bot_turn_timeout: to_duration(seconds * 1_000),
            ..Default::default()
        });
        config.agents[0].queues.push(bot.agent.clone());
        config.agents.push(Agent {
            bot: true,
            queues: vec![bot.agent.clone()],
            ..support_agent(&bot.agent, "r1", "en", 20)
        });
        config.workspace.as_mut().unwrap().bots.push(bot);
    }

    let replies = [
        (
            "hours",
            "Opening hours",
            "We open at nine {{visitor_name}}.",
            true,
        ),
        (
            "door",
            "Opening hours for staff",
            "The door code is 4711.",
            false,
        ),
    ];
    for (id, title, text, public) in replies {
        config.saved_replies.push(SavedReply {
            id: id.into(),
            title: title.into(),
            text: text.into(),
            public,
            ..Default::default()
        });
    }
    apply_config(nodes, config).await;
}

async fn sign_on_anna(nodes: &[Process]) -> Desktop {
    let mut anna = Desktop::open_on_any(nodes, 0).await;
    anna.set_available().await;
    anna
}

async fn test_bot(node: &Process, bot: &str, text: &str) -> TestBotResponse {
    let request = TestBotRequest {
        agent_id: bot.into(),
        text: text.into(),
        ..Default::default()
    };
    let mut client = BotTestServiceClient::new(node.channel.clone());
    client.test_bot(request).await.unwrap().into_inner()
}

/// A chat, and the node through which its visitor writes.
struct TestChat<'a> {
    node: &'a Process,
    id: String,
}

impl<'a> TestChat<'a> {
    /// Starts a chat whose first message is `topic`.
    async fn start(node: &'a Process, queue: &str, topic: &str) -> Self {
        let name = format!("{queue}-{}", topic.replace([' ', '?'], ""));
        let request = StartChatRequest {
            request_id: name.clone(),
            visitor_id: name,
            queue_id: queue.into(),
            languages: vec!["en".into()],
            topic: topic.into(),
            ..Default::default()
        };
        let started = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
            VisitorServiceClient::new(channel)
                .start_chat(request.clone())
                .await
        });

        let id = started.await.unwrap().into_inner().chat.unwrap().chat_id;
        Self { node, id }
    }

    async fn send_text(&self, text: &str) {
        let request = SendMessagesRequest {
            chat_id: self.id.clone(),
            sender_id: text.into(),
            first_sequence: 1,
            messages: vec![OutgoingMessage {
                text: text.into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut client = ConversationServiceClient::new(self.node.channel.clone());
        client.send_messages(request).await.unwrap();
    }

    async fn read(&self) -> Chat {
        let request = GetChatRequest {
            chat_id: self.id.clone(),
            consistency: Consistency::Linearizable.into(),
        };
        let mut client = SupervisorServiceClient::new(self.node.channel.clone());
        client
            .get_chat(request)
            .await
            .unwrap()
            .into_inner()
            .chat
            .unwrap()
    }

    async fn list_entries(&self) -> Vec<ConversationEntry> {
        let request = ListEntriesRequest {
            chat_id: self.id.clone(),
            ..Default::default()
        };
        let mut client = ConversationServiceClient::new(self.node.channel.clone());
        client
            .list_messages(request)
            .await
            .unwrap()
            .into_inner()
            .entries
    }

    /// Waits for the first entry that matches.
    async fn wait_entry(&self, matches: impl Fn(&ConversationEntry) -> bool) -> ConversationEntry {
        wait_until("the entry is stored", async || {
            self.list_entries().await.iter().any(&matches)
        })
        .await;
        self.list_entries().await.into_iter().find(matches).unwrap()
    }

    async fn wait_failure(&self) -> ConversationEntry {
        self.wait_entry(|entry| entry.kind() == EntryKind::BotFailed)
            .await
    }
}

fn is_from_bot(entry: &ConversationEntry) -> bool {
    let role = entry.author.as_ref().map(Author::role);
    entry.kind() == EntryKind::Message && role == Some(AuthorRole::Bot)
}

/// A call that waits for the test's response.
struct BotCall {
    headers: HeaderMap,
    body: Value,
    response: oneshot::Sender<(StatusCode, String)>,
}

impl BotCall {
    fn respond(self, status: u16, body: impl Into<String>) {
        let status = StatusCode::from_u16(status).unwrap();
        self.response.send((status, body.into())).unwrap();
    }
}

/// An HTTP server that passes each call to the test.
struct BotServer {
    url: String,
    calls: mpsc::UnboundedReceiver<BotCall>,
}

impl BotServer {
    async fn start() -> Self {
        let (sender, calls) = mpsc::unbounded_channel();
        let router = axum::Router::new().fallback(move |headers: HeaderMap, body: String| {
            let (response, responded) = oneshot::channel();
            let _ = sender.send(BotCall {
                headers,
                body: serde_json::from_str(&body).unwrap(),
                response,
            });
            async { responded.await.unwrap_or((StatusCode::GONE, String::new())) }
        });

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async { axum::serve(listener, router).await });
        Self { url, calls }
    }

    async fn next_call(&mut self) -> BotCall {
        let call = timeout(Duration::from_secs(60), self.calls.recv()).await;
        call.expect("a call in time").unwrap()
    }
}
