//! The requests of the real pages.
//!
//! Each module follows some files of `node/helpdesk/pages`. Change both sides together:
//! `tests/pages/load-driver.test.js` fails if their requests differ.
//!
//! | module | follows | sends |
//! |---|---|---|
//! | `loader` | `widget.js` | a page view of the website |
//! | [`widget`] | `embed/` | the frame, the outlook and the start of a chat |
//! | [`staff`] | `desk/main.js`, `desk/state.js` | the sign-in, and the refresh of any desk |
//! | `desk` | `desk/work.js`, `desk/inbox/` | an agent's session, actions and inbox |
//! | `feed` | `desk/feed.js` | the stream of an agent's conversations |
//! | `now` | `manage/now/` | a supervisor's streams and polls |
//! | `chat` | `shared/conversation.js` | messages, typing notices and read marks |
//! | `hosts` | `shared/nodes.js` | probes of the nodes, and a cookie for each |
//!
//! The pages' timers run in real time, whatever the scenario's speed.

pub(super) mod chat;
pub mod crowd;
pub(super) mod desk;
mod feed;
pub(super) mod hosts;
mod loader;
mod now;
pub mod staff;
pub mod traffic;
pub mod widget;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http_body_util::BodyExt as _;
use meridian_client::error_reason;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep};
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::request::Builder;
use tonic::codegen::http::{Request, Uri, header};
use tonic::{Code, Response, Status, Streaming};

use self::traffic::{PageTraffic, TrafficMeter};
use super::browser::{Browser, BrowserConnector};
use super::connection::{ClientRotation, send_request};
use super::talker::RACE_REASONS;

/// Pause before a page replaces a stream that has ended.
const STREAM_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns a future that calls a method until it gets a final answer.
macro_rules! call {
    ($nodes:expr, $client:ident::$method:ident, $request:expr) => {{
        let mut nodes = $crate::clients::connection::ClientRotation::clone($nodes);
        let request = $request;
        async move {
            let response = nodes.call(request, |channel, request| async move {
                $client::new(channel).$method(request).await
            });
            response.await
        }
    }};
}
use call;

/// The page that a simulated browser shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PageKind {
    /// The website of a passer-by, who never opens the chat.
    Loader,
    /// The website and the chat of a visitor.
    Widget,
    /// An agent's desk.
    Desk,
    /// A supervisor's Now page.
    Now,
}

impl PageKind {
    pub(super) const ALL: [Self; 4] = [Self::Loader, Self::Widget, Self::Desk, Self::Now];
}

/// The facts about a cluster's pages that all its simulated browsers share.
pub struct PageSite {
    pub(super) connector: BrowserConnector,
    pub(super) widget: String,
    /// True if the nodes have their own addresses, so that each page knows all of them.
    pub(super) has_choice: bool,
    /// True if the staff signs in by link, and not at an identity provider.
    pub(crate) has_links: bool,
    /// The files that the widget's frame names, once a browser has read it.
    frame_files: OnceLock<Vec<String>>,
    /// The meters, in the order of [`PageKind::ALL`].
    meters: [TrafficMeter; 4],
    report_error: Box<dyn Fn(String) + Send + Sync>,
}

impl PageSite {
    /// Reads the desk's document, which describes the nodes and the sign-in.
    ///
    /// `report_error` hears of rejected calls that no person waits for.
    ///
    /// # Errors
    /// The node does not respond.
    pub async fn discover(
        connector: BrowserConnector,
        endpoint: &str,
        widget: &str,
        report_error: impl Fn(String) + Send + Sync + 'static,
    ) -> Result<Arc<Self>, Status> {
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = Uri::from_static("/desk");
        let response = send_request(connector(endpoint, None), request).await?;
        let html = response.into_body().collect().await?.to_bytes();
        let html = String::from_utf8_lossy(&html);

        Ok(Arc::new(Self {
            connector,
            widget: widget.to_owned(),
            has_choice: html.contains("data-nodes=\"http"),
            has_links: html.contains("data-oidc=\"false\""),
            frame_files: OnceLock::new(),
            meters: Default::default(),
            report_error: Box::new(report_error),
        }))
    }

    /// Sets the period in which the traffic counts. Call it before any page opens.
    pub(crate) fn measure_during(&self, period: &Range<Instant>) {
        for meter in &self.meters {
            meter.set_period(period.clone());
        }
    }

    /// Returns the traffic of each kind of page that had any.
    pub(crate) fn read_traffic(&self) -> BTreeMap<PageKind, PageTraffic> {
        let all = PageKind::ALL.map(|kind| (kind, self.find_meter(kind).read_traffic()));
        let used = all
            .into_iter()
            .filter(|(_, t)| *t != PageTraffic::default());
        used.collect()
    }

    pub(super) fn find_meter(&self, kind: PageKind) -> &TrafficMeter {
        &self.meters[kind as usize]
    }

    /// Returns the response of a call that no person waits for. Reports a lasting rejection.
    fn check_call<T>(&self, call: &str, result: Result<T, Status>) -> Option<T> {
        if let Some(problem) = result
            .as_ref()
            .err()
            .and_then(|e| describe_rejection(call, e))
        {
            (self.report_error)(problem);
        }
        result.ok()
    }
}

/// Describes the error of a call that can never succeed, because the test would omit its load.
///
/// Other errors are ignored, as on a page.
fn describe_rejection(call: &str, status: &Status) -> Option<String> {
    let is_lasting = matches!(
        status.code(),
        Code::Unauthenticated | Code::PermissionDenied | Code::InvalidArgument
    );
    let is_race = RACE_REASONS.contains(&error_reason(status).as_str());
    (is_lasting && !is_race).then(|| format!("a node rejected {call}: {}", status.message()))
}

/// Returns the request for a file, which the node compresses.
fn request_file(path: &str) -> Builder {
    Request::get(path).header(header::ACCEPT_ENCODING, "gzip, deflate, br, zstd")
}

/// Repeats a request outside the API, like a call, until it gets a final answer.
async fn fetch_patiently(
    browser: &Arc<Browser>,
    nodes: &ClientRotation,
    build_request: impl Fn() -> Builder,
) -> Result<Bytes, Status> {
    let fetch = |_, _| {
        let request = build_request();
        async move { browser.fetch(request).await.map(Response::new) }
    };
    nodes.clone().call((), fetch).await
}

/// Starts a page's timer. People open their pages at different times, so `number` sets its phase.
fn start_timer(period: Duration, number: u64) -> Interval {
    // Multiples of the golden ratio spread evenly, however many there are.
    let phase = (number as f64 * 0.618_033_988_75).fract();
    let mut timer = interval_at(Instant::now() + period.mul_f64(phase), period);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    timer
}

/// Reads a stream whose updates only fill the screen, and replaces it when it ends. Returns only
/// once a node rejects it.
async fn keep_watching<T, F>(open_stream: impl Fn() -> F) -> Result<(), Status>
where
    F: Future<Output = Result<Streaming<T>, Status>>,
{
    loop {
        let mut updates = open_stream().await?;
        while let Ok(Some(_)) = updates.message().await {}
        sleep(STREAM_RETRY_DELAY).await;
    }
}
