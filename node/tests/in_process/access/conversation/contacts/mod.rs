//! Tests contacts, identities and threads over the wire.

mod abuse;
mod handover;
mod identity;
mod inheritance;
mod links;
mod records;
mod restricted;
mod retention;
mod table;
mod team;

use meridian_engine::grants::issue_chat_link;
use meridian_time::Millis;

use super::super::pages::WebsiteKey;
use super::*;
use crate::browser::Browser;

const DAY_MS: i64 = 86_400_000;
const SHOP: &str = "embed/shop";
const START: &str = "VisitorService/StartChat";
const GET_WIDGET: &str = "PageService/GetWidget";
const SET_DETAILS: &str = "VisitorService/SetContactDetails";
const UPDATE_CONTACT: &str = "ContactService/UpdateContact";

/// A node with the widgets `shop` and `blog`, and with `app`, which shares the shop's contacts.
struct Website {
    fixture: AuthFixture,
    key: WebsiteKey,
}

impl Website {
    async fn start(flags: &[&str]) -> Self {
        let limits = ["--anonymous-chats-per-minute=999", "--calls-per-second=999"];
        let fixture = AuthFixture::new(&[&limits, flags].concat()).await;
        let key = WebsiteKey::generate();

        let widgets =
            [("shop", ""), ("blog", ""), ("app", "widget.shop")].map(|(id, namespace)| {
                json!({
                    "id": id, "namespace": namespace, "origins": ["https://shop.example"],
                    "queues": ["q"], "publicKeys": [key.public_pem()], "preChatForm": ["name"],
                    "showTeam": id == "blog",
                })
            });
        let put = json!({"workspace": {"name": "test", "widgets": widgets}});
        let site = Self { fixture, key };
        site.operate(
            "AdminService/ApplyConfiguration",
            json!({"requestId": "site", "put": put}),
        )
        .await;
        site
    }

    async fn operate(&self, method: &str, request: Value) -> Value {
        let operator = self.fixture.json_caller("operator", json!({}));
        operator.call_ok(method, request).await
    }

    fn open_browser(&self) -> Browser {
        Browser::new(self.fixture.node.listen)
    }

    /// Returns a copy of a browser whose page has a token with these claims.
    fn sign_in(&self, browser: &Browser, mut claims: Value) -> Browser {
        let now_s = self.fixture.node.driver().now().as_millis() / 1_000;
        let fields = claims.as_object_mut().unwrap();
        fields.entry("aud").or_insert("shop".into());
        fields.entry("exp").or_insert((now_s + 3_600).into());
        browser.with_header("meridian-visitor", &self.key.sign(&claims))
    }

    /// Returns the page of a mail's link, and a new browser that has opened it.
    fn open_link(&self, chat: &Value, lifetime_ms: i64) -> (String, Browser) {
        let driver = self.fixture.node.driver();
        let until = driver.now() + Millis::new(lifetime_ms);
        let state = driver.state();
        let chat = &state.chats()[&chat.as_str().unwrap().into()];
        let link = issue_chat_link(chat, &state, until).unwrap();

        let (page, token) = link.split_once("#link=").unwrap();
        (
            page[1..].to_owned(),
            with_bearer(&self.open_browser(), token),
        )
    }

    async fn get_contact(&self, chat: &Value) -> Value {
        let request = json!({"chatId": chat});
        self.operate("ContactService/GetContact", request).await["contact"].take()
    }

    async fn get_chat(&self, chat: &Value) -> Value {
        let request = json!({"chatId": chat});
        self.operate("SupervisorService/GetChat", request).await["chat"].take()
    }

    /// Moves all closed chats to archive files.
    async fn pack_chats(&self) {
        self.fixture.skip_time(DAY_MS).await;
        let driver = self.fixture.node.driver();
        let before = driver.now();
        let run = driver.write_as_node(Command::ArchiveChats { before }).await;
        let index = run.expect("a run").index;

        let reader = driver.group().expect("a group").state_reader();
        crate::support::wait_until("the run is complete", async || {
            reader.read_archive_progress().expect("progress").0.index >= index
        })
        .await;
    }
}

fn new_id() -> String {
    uuid::Uuid::now_v7().to_string()
}

fn with_bearer(browser: &Browser, token: &str) -> Browser {
    browser.with_header("authorization", &format!("Bearer {token}"))
}

/// Returns a request about a chat, with more fields.
fn about(chat: &Value, mut fields: Value) -> Value {
    fields["requestId"] = new_id().into();
    fields["chatId"] = chat.clone();
    fields
}

fn start_request(details: Value) -> Value {
    json!({"requestId": new_id(), "queueId": "q", "topic": "secret", "contactDetails": details})
}

/// Starts a chat in the shop's widget, and returns its id.
async fn start_chat(browser: &mut Browser, details: Value) -> Value {
    let mut started = browser.call(SHOP, START, start_request(details)).await;
    assert!(started["chat"].is_object(), "{started}");
    started["chat"]["chatId"].take()
}

async fn leave_chat(browser: &mut Browser, chat: &Value) {
    let left = browser.call(SHOP, "VisitorService/LeaveChat", about(chat, json!({})));
    assert_eq!(left.await["chat"]["phase"], "CHAT_PHASE_CLOSED");
}

/// Starts and closes a chat, and returns its id.
async fn play_chat(browser: &mut Browser, details: Value) -> Value {
    let chat = start_chat(browser, details).await;
    leave_chat(browser, &chat).await;
    chat
}

/// Returns the ids of the open chat and the earlier chats that a widget shows.
async fn list_thread(browser: &mut Browser, page: &str) -> Value {
    let widget = browser.call(page, GET_WIDGET, json!({})).await;
    assert!(widget["code"].is_null(), "{widget}");

    let earlier = widget["earlierChats"].as_array().into_iter().flatten();
    let chats = widget.get("chat").into_iter().chain(earlier);
    chats.map(|chat| chat["chatId"].clone()).collect()
}

/// Returns true if a browser can read a chat. Otherwise checks that every kind of call is refused.
async fn can_open(browser: &Browser, page: &str, chat: &Value) -> bool {
    let mut browser = browser.clone();
    let named = json!({"chatId": chat});
    if browser.call(page, MESSAGES, named.clone()).await["entries"].is_array() {
        return true;
    }

    let mut message = message_body(1, &["hi"]);
    message["chatId"] = chat.clone();
    let is_refusal = |text: &str| text.contains("permission_denied") || text.contains("unauthent");
    for (method, request) in [
        (MESSAGES, named.clone()),
        (SEND, message),
        (SET_DETAILS, about(chat, json!({"email": "x@example.com"}))),
        ("VisitorService/LeaveChat", about(chat, json!({}))),
        ("VisitorService/WatchChat", named.clone()),
        ("ConversationService/WatchConversation", named.clone()),
        (
            "ConversationService/MarkRead",
            json!({"chatId": chat, "number": 1}),
        ),
        ("FileService/CreateTranscriptLink", named),
    ] {
        let path = format!("/{page}/api/livechat.v1.{method}");
        let response = browser.post(&path, request).await.text().await.unwrap();
        assert!(is_refusal(&response), "{method}: {response}");
    }
    false
}

/// Opens both streams of a chat, and reads their first updates.
async fn watch_chat(browser: &mut Browser, chat: &Value) -> Vec<reqwest::Response> {
    try_watch_chat(browser, chat).await.expect("an update")
}

/// Opens a chat's streams. Returns `None` if one ends before its first update.
async fn try_watch_chat(browser: &mut Browser, chat: &Value) -> Option<Vec<reqwest::Response>> {
    let mut streams = Vec::new();
    for method in [
        "VisitorService/WatchChat",
        "ConversationService/WatchConversation",
    ] {
        let path = format!("/{SHOP}/api/livechat.v1.{method}");
        let mut stream = browser.post(&path, json!({"chatId": chat})).await;
        let mut text = String::new();
        while !text.contains("CHAT_PHASE") {
            text += &String::from_utf8_lossy(&stream.chunk().await.unwrap()?);
        }
        streams.push(stream);
    }
    Some(streams)
}
