//! A simulated browser: its connections, its cookie, and its choice of a node.
//!
//! It sends gRPC calls as JSON, so a simulated person is the same with and without a page. The
//! modules of [`pages`](super::pages) decide which requests it sends.

mod json;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use futures::stream;
use http_body_util::BodyExt as _;
use meridian_client::generate_request_id;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::request::Builder;
use tonic::codegen::http::{HeaderMap, Method, Request, Response, Uri, header};
use tonic::transport::Channel;

use self::json::{
    EventReader, build_response, decode_error, decode_message, encode_request, find_method,
    malformed,
};
use super::calls::CallCounter;
use super::connection::send_request;
use super::pages::traffic::TrafficMeter;
use super::pages::{PageKind, PageSite, hosts};

/// The id of the load test's widget.
pub const WIDGET: &str = "load";
/// The origin of the website that embeds the widget.
pub const WIDGET_ORIGIN: &str = "https://load.example";
/// The first source address on loopback.
const LOOPBACK_FIRST: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 0);
/// The first forwarded address. The range is reserved, so it names no real visitor.
const FORWARDED_FIRST: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 0);
/// Number of addresses in each range.
const ADDRESSES: u64 = 1 << 23;
/// A node has failed if a request is given up after this time without a response.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time limit for a request other than a call of the API.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens a new connection to an endpoint, without credentials, from an optional local address.
pub type BrowserConnector = Arc<dyn Fn(&str, Option<IpAddr>) -> Channel + Send + Sync>;

/// One person's browser. All calls of its page share one connection, and move together.
pub struct Browser {
    pub(super) site: Arc<PageSite>,
    pub(super) kind: PageKind,
    /// The nodes, nearest first.
    endpoints: Vec<(Arc<str>, CallCounter)>,
    /// The person's number among those with the same kind of page.
    pub(super) number: u64,
    state: Mutex<BrowserState>,
}

#[derive(Default)]
struct BrowserState {
    /// Counts the nodes that were given up.
    turn: usize,
    /// The page's connection to each node.
    channels: Vec<Option<Channel>>,
    cuts: usize,
    cookie: Option<String>,
    /// The id of the page's streams. It changes after a failure, because a node may go on giving
    /// heartbeats to a lost stream.
    page_id: Option<String>,
}

/// An open page. Dropping it closes the page's connections, and forgets its cookie.
pub(super) struct BrowserTab(Arc<Browser>);

/// Moves the browser to the next node when dropped, if the node has failed.
struct FailoverGuard {
    browser: Arc<Browser>,
    turn: usize,
    /// The start of a request that has no response yet. A page may cancel it for its own reasons.
    waits_since: Option<Instant>,
    has_failed: bool,
}

impl Browser {
    /// Creates a browser, which connects on first use. `endpoints` must not be empty.
    pub fn new(
        site: Arc<PageSite>,
        kind: PageKind,
        endpoints: Vec<(Arc<str>, CallCounter)>,
        number: u64,
    ) -> Arc<Self> {
        let state = BrowserState {
            channels: vec![None; endpoints.len()],
            ..BrowserState::default()
        };
        Arc::new(Self {
            site,
            kind,
            endpoints,
            number,
            state: Mutex::new(state),
        })
    }

    /// Returns a browser at another endpoint, with a copy of this one's cookie.
    pub fn copy_to(&self, endpoint: &str) -> Arc<Self> {
        let endpoints = vec![(endpoint.into(), CallCounter::default())];
        let copy = Self::new(self.site.clone(), self.kind, endpoints, self.number);
        copy.state.lock().cookie = self.state.lock().cookie.clone();
        copy
    }

    pub(super) fn open_tab(self: &Arc<Self>) -> BrowserTab {
        self.traffic().count_open_pages(1);
        BrowserTab(self.clone())
    }

    /// Lists the nodes that the page addresses: all if it has a choice, or else the current one.
    pub(super) fn list_hosts(&self) -> Vec<usize> {
        match self.site.has_choice {
            true => (0..self.endpoints.len()).collect(),
            false => vec![self.current_node()],
        }
    }

    fn current_node(&self) -> usize {
        self.state.lock().turn % self.endpoints.len()
    }

    fn traffic(&self) -> &TrafficMeter {
        self.site.find_meter(self.kind)
    }

    /// Returns a path below the page's own, such as `/desk/session` for `/session`.
    pub(super) fn locate(&self, rest: &str) -> String {
        match self.kind {
            PageKind::Loader | PageKind::Widget => format!("/embed/{}{rest}", self.site.widget),
            PageKind::Desk | PageKind::Now => format!("/desk{rest}"),
        }
    }

    /// Sends a gRPC call as JSON. `cuts` counts the network failures so far.
    pub(super) async fn send_call(
        self: Arc<Self>,
        call: Request<Body>,
        cuts: usize,
    ) -> Result<Response<Body>, Status> {
        let path = call.uri().path().to_owned();
        let method = find_method(&path).ok_or_else(|| Status::unimplemented(path.clone()))?;
        let json = encode_request(call.into_body(), &method).await?;
        let mut request = Request::post(self.locate(&format!("/api{path}")))
            .header(header::CONTENT_TYPE, "application/json");

        self.apply_cuts(cuts);
        if method.is_server_streaming() {
            request = request.header(header::ACCEPT, self.format_stream_type());
        }
        let (response, mut guard) = self.send_to_current(request, json).await?;
        let counter = &self.endpoints[guard.node()].1;

        if response.status().is_success() && method.is_server_streaming() {
            counter.count_response(None);
            guard.settle(false);
            let events = EventReader::new(response.into_body(), method.output(), guard);
            return Ok(build_response(events.into_messages()));
        }

        let json = guard.read_body(response).await;
        counter.count_response(json.as_ref().err());
        let message = decode_message(&json?, method.output());
        Ok(build_response(stream::iter([message])))
    }

    /// Returns the `Accept` header with which a page asks for lean streams and one heartbeat.
    fn format_stream_type(&self) -> String {
        let mut state = self.state.lock();
        let id = state.page_id.get_or_insert_with(generate_request_id);
        format!("text/event-stream; form=lean; page={id}")
    }

    /// Sends a request to the current node, and returns the response's body.
    pub(super) async fn fetch(self: &Arc<Self>, request: Builder) -> Result<Bytes, Status> {
        limit_fetch(async {
            let (response, mut guard) = self.send_to_current(request, String::new()).await?;
            guard.read_body(response).await
        })
        .await
    }

    /// Sends a request over the page's connection to a node. A failure does not move the page.
    pub(super) async fn fetch_from(
        &self,
        node: usize,
        request: Builder,
        body: String,
    ) -> Result<Bytes, Status> {
        let request = self.add_page_headers(node, request);
        self.fetch_over(self.find_channel(node), node, request, body)
            .await
    }

    /// Sends a request as it is, over a connection that the caller holds.
    pub(super) async fn fetch_over(
        &self,
        channel: Channel,
        node: usize,
        request: Builder,
        body: String,
    ) -> Result<Bytes, Status> {
        limit_fetch(async {
            let response = self.send_over(channel, node, request, body).await?;
            self.read_body(response).await
        })
        .await
    }

    /// Opens a further connection to a node.
    pub(super) fn connect(&self, node: usize) -> Channel {
        let endpoint = &self.endpoints[node].0;
        let source = is_loopback(endpoint).then(|| self.address_in(LOOPBACK_FIRST));
        (self.site.connector)(endpoint, source)
    }

    /// Returns the page's connection to a node.
    pub(super) fn find_channel(&self, node: usize) -> Channel {
        let channel = &mut self.state.lock().channels[node];
        channel.get_or_insert_with(|| self.connect(node)).clone()
    }

    /// Returns to the nearest node after a failure of the browser's own network.
    fn apply_cuts(&self, cuts: usize) {
        let mut state = self.state.lock();
        if cuts > state.cuts {
            state.turn = (state.turn + 1).next_multiple_of(self.endpoints.len());
            state.channels.fill(None);
            state.cuts = cuts;
            state.page_id = None;
        }
    }

    async fn send_to_current(
        self: &Arc<Self>,
        request: Builder,
        body: String,
    ) -> Result<(Response<Body>, FailoverGuard), Status> {
        let turn = self.state.lock().turn;
        let mut guard = FailoverGuard {
            browser: self.clone(),
            turn,
            waits_since: Some(Instant::now()),
            has_failed: false,
        };

        let node = guard.node();
        let request = self.add_page_headers(node, request);
        let response = self.send_over(self.find_channel(node), node, request, body);
        let response = response.await.inspect_err(|_| guard.settle(true))?;

        self.store_cookie(response.headers());
        hosts::spread_cookie(self, node, response.headers());
        Ok((response, guard))
    }

    async fn send_over(
        &self,
        channel: Channel,
        node: usize,
        mut request: Builder,
        body: String,
    ) -> Result<Response<Body>, Status> {
        if !is_loopback(&self.endpoints[node].0) {
            let address = self.address_in(FORWARDED_FIRST).to_string();
            request = request.header("x-forwarded-for", address);
        }
        let request = request.body(Body::new(body)).map_err(malformed)?;

        self.traffic().count_request();
        send_request(channel, request).await
    }

    async fn read_body(&self, response: Response<Body>) -> Result<Bytes, Status> {
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        self.traffic().count_bytes(body.len());

        if status.is_success() {
            return Ok(body);
        }
        Err(decode_error(&body))
    }

    /// Returns this person's address in a range. Nodes limit each address.
    fn address_in(&self, first: Ipv4Addr) -> IpAddr {
        let place = self.number * PageKind::ALL.len() as u64 + self.kind as u64;
        Ipv4Addr::from_bits(first.to_bits() + (place % ADDRESSES) as u32).into()
    }

    fn add_page_headers(&self, node: usize, mut request: Builder) -> Builder {
        if request.method_ref() == Some(&Method::POST) {
            let origin = self.endpoints[node].0.trim_end_matches('/');
            request = request.header(header::ORIGIN, origin);
        }
        if let Some(cookie) = &self.state.lock().cookie {
            request = request.header(header::COOKIE, cookie);
        }
        request.header("sec-fetch-site", "same-origin")
    }

    fn store_cookie(&self, response: &HeaderMap) {
        let line = response.get(header::SET_COOKIE);
        if let Some(cookie) = line.and_then(|line| line.to_str().ok()?.split(';').next()) {
            self.state.lock().cookie = Some(cookie.to_owned());
        }
    }
}

impl Drop for BrowserTab {
    fn drop(&mut self) {
        self.0.traffic().count_open_pages(-1);

        let mut state = self.0.state.lock();
        state.channels.fill(None);
        state.cookie = None;
    }
}

impl FailoverGuard {
    fn node(&self) -> usize {
        self.turn % self.browser.endpoints.len()
    }

    /// Records the outcome of the request, or of its stream's newest event.
    fn settle(&mut self, has_failed: bool) {
        self.waits_since = None;
        self.has_failed = has_failed;
    }

    async fn read_body(&mut self, response: Response<Body>) -> Result<Bytes, Status> {
        let status = response.status();
        let body = self.browser.read_body(response).await;

        let has_broken = status.is_success() && body.is_err();
        self.settle(status.is_server_error() || has_broken);
        body
    }
}

impl Drop for FailoverGuard {
    fn drop(&mut self) {
        let is_silent = self.waits_since.is_some_and(|at| at.elapsed() >= PATIENCE);
        let mut state = self.browser.state.lock();
        if (self.has_failed || is_silent) && state.turn == self.turn {
            state.turn += 1;
            state.page_id = None;
            // A real page keeps its connections, and new handshakes would prolong an overload. Only
            // a new connection gets past a frozen node behind a load balancer, though.
            if !self.browser.site.has_choice {
                state.channels[self.node()] = None;
            }
        }
    }
}

async fn limit_fetch(fetch: impl Future<Output = Result<Bytes, Status>>) -> Result<Bytes, Status> {
    let body = timeout(FETCH_TIMEOUT, fetch).await;
    body.map_err(|_| Status::deadline_exceeded("no response in time"))?
}

/// Returns true if this machine can reach the endpoint from any address of 127.0.0.0/8.
fn is_loopback(endpoint: &str) -> bool {
    let uri = endpoint.parse::<Uri>().unwrap_or_default();
    cfg!(target_os = "linux") && matches!(uri.host(), Some("127.0.0.1" | "localhost"))
}
