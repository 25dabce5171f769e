//! Tests attachments, transcripts and email on real nodes, with curl as the client.

mod attachments;
mod bounces;
mod correspondents;
mod delivery;
mod disaster;
mod email;
mod held;
mod journal;
mod letters;
mod recipients;
mod replies;
mod samples;
mod senders;
pub mod smtp;
mod stores;
mod support;
mod survey;
mod transcripts;
mod undelivered;
mod unverified;
mod verification;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use meridian_proto::livechat::v1::{Agent, Queue, SupportAddress};
use meridian_proto::time::to_duration;
use serde_json::{Value, json};

use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, start_cluster_with_each, wait_until};
use crate::curl::{CurlResponse, curl};

/// The `staff` field of a visitor's request.
const VISITOR: Value = Value::Null;
const SUPPORT_ADDRESS: &str = "support@example.com";

/// Three nodes with one attachment store, and agent `anna` at the first.
struct FilesFixture {
    nodes: Vec<Process>,
    anna: Desktop,
    dir: PathBuf,
}

fn unique_id() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("files-request-{:020}", NEXT.fetch_add(1, Ordering::Relaxed))
}

fn text_of(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is no text"))
        .to_owned()
}

#[track_caller]
fn assert_fails(response: CurlResponse, status: u16, part: &str) {
    assert!(
        response.status == status && response.body.contains(part),
        "{response:?}"
    );
}

/// Checks that an email was listed as ignored, and that its mail server got no error.
#[track_caller]
fn assert_refused(response: CurlResponse, reason: &str) {
    let expected = json!({"result": "EMAIL_RESULT_REFUSED", "reason": reason});
    assert_eq!(expect_json(response), expected);
}

/// Starts nodes that send and receive email.
async fn start_mailing(dir: &Path) -> (FilesFixture, smtp::SmtpServer) {
    let mut smtp = smtp::SmtpServer::new(dir);
    smtp.listen("starttls", "smtp").await;
    let mut flags = smtp.node_flags("smtp");
    flags.push("--email-reply-to=reply@example.com".into());
    (FilesFixture::start(dir, &flags, 1).await, smtp)
}

#[track_caller]
fn expect_json(response: CurlResponse) -> Value {
    assert_eq!(response.status, 200, "{response:?}");
    response.json()
}

impl FilesFixture {
    /// Starts the nodes with extra `flags`. A flag that begins with `3:` is for node 3 only.
    async fn start(dir: &Path, flags: &[String], email_unread_after_ms: u64) -> Self {
        let nodes = start_cluster_with_each(dir, |id| {
            let own = flags
                .iter()
                .filter(|flag| id == 3 || !flag.starts_with("3:"));
            let own = own.map(|flag| flag.trim_start_matches("3:").to_owned());
            let store = format!("--attachments={}/store", dir.display());
            own.chain(["--fsync-p999-ms=300".to_owned(), store])
                .collect()
        })
        .await;
        let anna = Agent {
            name: "Anna B".into(),
            ..support_agent("anna", "r1", "en", 9)
        };
        let bot = Agent {
            bot: true,
            ..support_agent("bot", "r1", "en", 9)
        };
        let mut config = always_open(Queue::default(), vec![anna, bot]);
        let workspace = config.workspace.as_mut().unwrap();
        workspace.email_unread_after = to_duration(email_unread_after_ms);
        workspace.support_addresses = vec![SupportAddress {
            address: SUPPORT_ADDRESS.into(),
            queue: "support".into(),
            ..SupportAddress::default()
        }];
        apply_config(&nodes[..2], config).await;
        let mut anna = Desktop::open(&nodes[0], 0).await.unwrap();
        anna.set_available().await;
        let fixture = Self {
            nodes,
            anna,
            dir: dir.to_owned(),
        };
        wait_until("all nodes use the store", async || {
            fixture.list_store("clusters").len() == 3
        })
        .await;
        fixture
    }

    /// Returns the URL of a path on a node, or on the last one if there are fewer nodes.
    fn url(&self, node: usize, path: &str) -> String {
        let node = node.min(self.nodes.len() - 1);
        format!("http://{}{path}", self.nodes[node].listen)
    }

    fn as_anna(&self) -> Value {
        json!({"agentId": "anna", "epoch": self.anna.epoch})
    }

    /// Lists the files two levels below a folder of the store.
    fn list_store(&self, folder: &str) -> Vec<PathBuf> {
        let list = |path: PathBuf| {
            path.read_dir()
                .into_iter()
                .flatten()
                .flatten()
                .map(|e| e.path())
        };
        list(self.dir.join("store").join(folder))
            .flat_map(list)
            .collect()
    }

    async fn try_call(&self, method: &str, request: Value) -> CurlResponse {
        let url = self.url(0, &format!("/livechat.v1.{method}"));
        curl(&["--json", &request.to_string(), &url]).await
    }

    async fn call(&self, method: &str, request: Value) -> Value {
        expect_json(self.try_call(method, request).await)
    }

    /// Starts a chat that Anna accepts. Entry 1 is the visitor's question, and entry 2 her joining.
    async fn start_chat(&mut self, visitor: &str, contact: &str) -> String {
        let request = json!({
            "requestId": unique_id(), "queueId": "support", "languages": ["en"],
            "visitorId": visitor, "topic": "my question", "timeZone": "Asia/Tokyo",
        });
        let started = self.call("VisitorService/StartChat", request).await;
        if !contact.is_empty() {
            let chat = &started["chat"]["chatId"];
            let request = json!({"requestId": unique_id(), "chatId": chat, "email": contact});
            self.call("VisitorService/SetContactDetails", request).await;
        }
        self.anna.accept_next().await
    }

    async fn close_chat(&self, chat: &str) {
        let request = json!({"requestId": unique_id(), "chatId": chat});
        self.call("VisitorService/LeaveChat", request).await;
    }

    async fn try_send(
        &self,
        chat: &str,
        staff: &Value,
        internal: bool,
        messages: Value,
    ) -> CurlResponse {
        let request = json!({
            "chatId": chat, "staff": staff, "internal": internal, "messages": messages,
            "senderId": unique_id(), "firstSequence": 1,
        });
        self.try_call("ConversationService/SendMessages", request)
            .await
    }

    /// Sends a public message and returns its number.
    async fn send_text(&self, chat: &str, staff: &Value, text: &str) -> Value {
        let sent = self.try_send(chat, staff, false, json!([{"text": text}]));
        expect_json(sent.await)["lastNumber"].take()
    }

    /// Uploads through the second node.
    async fn upload_file(&self, query: &str, content: &str) -> CurlResponse {
        let file = self.dir.join(unique_id());
        std::fs::write(&file, content).unwrap();
        let (data, url) = (
            format!("@{}", file.display()),
            self.url(1, &format!("/attachments?{query}")),
        );
        curl(&["--http2-prior-knowledge", "--data-binary", &data, &url]).await
    }

    /// Uploads and sends a visitor's file. Returns the entry number.
    async fn send_file(&self, chat: &str, name: &str, content: &str) -> Value {
        let query = format!("chat_id={chat}&name={name}");
        let upload = expect_json(self.upload_file(&query, content).await);
        let messages = json!([{"attachmentReceipt": upload["receipt"]}]);
        expect_json(self.try_send(chat, &VISITOR, false, messages).await)["lastNumber"].take()
    }

    async fn download_file(&self, query: &str) -> CurlResponse {
        curl(&[&self.url(0, &format!("/attachments?{query}"))]).await
    }

    async fn email_transcript(&self, chat: &str, address: &str) -> CurlResponse {
        let request = json!({"requestId": address, "chatId": chat, "address": address});
        self.try_call("FileService/EmailTranscript", request).await
    }

    /// Opens the link at the end of `text` on the third node, as a click in webmail does.
    async fn follow_link(&self, text: &str) -> CurlResponse {
        let path = text[text.find("/transcript?").expect("a link")..].trim();
        curl(&["-H", "sec-fetch-site: cross-site", &self.url(2, path)]).await
    }

    async fn read_findings(&self) -> String {
        self.call("AdminService/Diagnose", json!({}))
            .await
            .to_string()
    }

    fn read_logs(&self) -> String {
        self.nodes.iter().map(Process::log).collect()
    }

    async fn wait_logged(&self, part: &str) {
        wait_until(part, async || self.read_logs().contains(part)).await;
    }
}
