//! A visitor who makes the widget's calls: a first chat, a second one, and a sign-out.

use anyhow::{Context as _, ensure};
use meridian_proto::livechat::v1 as api;
use reqwest::header::{CONTENT_TYPE, COOKIE, SET_COOKIE};
use reqwest::{Client, Response};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::cluster::{BenchCluster, QUEUE};

const WIDGET: &str = "shop";
const GET_WIDGET: &str = "PageService/GetWidget";
const START_CHAT: &str = "VisitorService/StartChat";
const LIST_MESSAGES: &str = "ConversationService/ListMessages";

/// The duration of a chat's start, in ms.
#[derive(Clone, Copy)]
pub struct StartTimes {
    /// `StartChat` alone.
    pub call_ms: f64,
    /// All calls from the visitor's first message until the widget shows the chat.
    pub whole_ms: f64,
}

/// The results of one visitor.
pub struct VisitResult {
    /// The start without a cookie.
    pub new: StartTimes,
    /// The start with the cookie of a closed chat.
    pub returning: StartTimes,
    /// The calls that still showed a chat after the sign-out.
    pub leaks: usize,
}

/// Configures the widget, and waits until every node has it.
///
/// # Errors
/// The cluster rejects the configuration.
pub async fn add_widget(cluster: &BenchCluster) -> anyhow::Result<()> {
    let workspace = api::Workspace {
        name: "Benchmark".to_owned(),
        widgets: vec![api::Widget {
            id: WIDGET.to_owned(),
            origins: vec!["https://shop.example".to_owned()],
            queues: vec![QUEUE.to_owned()],
            ..Default::default()
        }],
        ..Default::default()
    };
    let configuration = api::Configuration {
        workspace: Some(workspace),
        ..Default::default()
    };
    cluster.put(configuration).await?;
    cluster.wait_indexed().await
}

/// Plays visitor `number` at the URI `node`. The sign-out goes to `sign_out_node`.
///
/// # Errors
/// A call fails before the sign-out.
pub async fn play_visit(
    number: usize,
    node: &str,
    sign_out_node: &str,
) -> anyhow::Result<VisitResult> {
    let mut browser = WidgetBrowser {
        client: Client::builder().no_proxy().build()?,
        node: node.to_owned(),
        cookie: String::new(),
    };
    // A page loads the widget before its visitor writes. That also opens the connection.
    browser.call_ok(GET_WIDGET, json!({})).await?;

    let (first, new) = browser.start_chat(&format!("first-{number}")).await?;
    let leave = json!({"requestId": format!("leave-{number}"), "chatId": first});
    browser.call_ok("VisitorService/LeaveChat", leave).await?;

    let (second, returning) = browser.start_chat(&format!("second-{number}")).await?;
    let thread = browser.call_ok(GET_WIDGET, json!({})).await?;
    let is_known = thread["earlierChats"][0]["chatId"] == first;
    ensure!(is_known, "the visitor was not recognised: {thread}");
    let read = json!({"chatId": second});
    browser.call_ok(LIST_MESSAGES, read.clone()).await?;

    // Each clone keeps the revoked cookie, as a thief would.
    let sign_out = format!("{sign_out_node}/embed/{WIDGET}/sign-out");
    let signed_out = browser.clone().post(&sign_out, &json!({})).await?;
    signed_out.error_for_status().context("the sign-out")?;

    let mut reader = browser.clone();
    let mut starter = browser.clone();
    let (thread, started) = tokio::try_join!(
        reader.call(GET_WIDGET, json!({})),
        starter.call(START_CHAT, describe_chat(&format!("third-{number}"))),
    )?;
    let messages = browser.call(LIST_MESSAGES, read).await?;

    let leaks = [
        thread["chat"].is_object() || thread["earlierChats"].is_array(),
        started["chat"]["chatId"] == second,
        messages["entries"].is_array(),
    ];
    Ok(VisitResult {
        new,
        returning,
        leaks: leaks.into_iter().map(usize::from).sum(),
    })
}

fn describe_chat(request_id: &str) -> Value {
    json!({
        // A browser's request id must be long and varied, or the node rejects it as guessable.
        "requestId": format!("{request_id}-abcdefghijklmnopqrstuvwxyz"),
        "queueId": QUEUE,
        "languages": ["en"],
        "topic": "Where is my order?",
        "timeZone": "Asia/Tokyo",
        "reconnectTimeout": "30s",
    })
}

/// A browser that shows the widget.
#[derive(Clone)]
struct WidgetBrowser {
    client: Client,
    node: String,
    /// The widget's cookie as `name=value`; empty = none.
    cookie: String,
}

impl WidgetBrowser {
    /// Makes the calls of `deliverWaiting` in node/pages/embed/sending.js. Returns the chat's id.
    async fn start_chat(&mut self, request_id: &str) -> anyhow::Result<(Value, StartTimes)> {
        let began = Instant::now();
        let thread = self.call_ok(GET_WIDGET, json!({})).await?;
        let has_thread = thread["chat"].is_object() || thread["earlierChats"].is_array();

        let sent = Instant::now();
        let started = self.call_ok(START_CHAT, describe_chat(request_id)).await?;
        let call_ms = sent.elapsed().as_secs_f64() * 1e3;

        // The widget checks that the browser has kept the cookie, unless a thread has shown that.
        if started["token"].is_string() && !has_thread {
            self.call_ok(GET_WIDGET, json!({})).await?;
        }
        let whole_ms = began.elapsed().as_secs_f64() * 1e3;
        Ok((
            started["chat"]["chatId"].clone(),
            StartTimes { call_ms, whole_ms },
        ))
    }

    async fn call_ok(&mut self, method: &str, request: Value) -> anyhow::Result<Value> {
        let response = self.call(method, request).await?;
        ensure!(response["code"].is_null(), "{method}: {response}");
        Ok(response)
    }

    /// Returns a method's response or error.
    async fn call(&mut self, method: &str, request: Value) -> anyhow::Result<Value> {
        let url = format!("{}/embed/{WIDGET}/api/livechat.v1.{method}", self.node);
        let body = self.post(&url, &request).await?.bytes().await?;
        Ok(serde_json::from_slice(&body)?)
    }

    async fn post(&mut self, url: &str, body: &Value) -> anyhow::Result<Response> {
        let request = self
            .client
            .post(url)
            .header(CONTENT_TYPE, "application/json")
            .header(COOKIE, self.cookie.as_str())
            .header("sec-fetch-site", "same-origin");
        let response = request.body(body.to_string()).send().await?;

        if let Some(line) = response.headers().get(SET_COOKIE) {
            let pair = line.to_str()?.split(';').next();
            self.cookie = pair.unwrap_or_default().to_owned();
        }
        Ok(response)
    }
}
