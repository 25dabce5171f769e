//! Sends a visitor's calls as the widget does: JSON, a cookie, and server-sent events.
//!
//! It converts gRPC requests and responses, so the simulated visitor is the same on both paths.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use futures::{Stream, StreamExt as _, stream};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use meridian_proto::json::JsonMessage;
use meridian_traffic::draw::Draw;
use parking_lot::Mutex;
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor};
use serde::Deserialize;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::{HeaderMap, Request, Response, Uri, header};
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::calls::CallCounter;
use super::connection::send_request;

/// The id of the load test's widget.
pub const WIDGET: &str = "load";
/// Size of the flag and length before a gRPC message.
const PREFIX_BYTES: usize = 5;
/// Interval between the events of a stream, until the node announces another.
const ALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// Delay of an event after which the widget replaces its stream.
const LATENESS_MAX: Duration = Duration::from_millis(3_500);
/// The first source address on loopback.
const LOOPBACK_FIRST: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 0);
/// The first forwarded address. The range is reserved, so it names no real visitor.
const FORWARDED_FIRST: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 0);
/// Number of addresses in each range.
const ADDRESSES: u64 = 1 << 23;
/// The random stream for the delay after a break. The visitor's number is its seed.
const BREAK_STREAM: u64 = 1 << 31;

/// Opens a new connection to an endpoint, without credentials, from an optional local address.
pub type BrowserConnector = Arc<dyn Fn(&str, Option<IpAddr>) -> Channel + Send + Sync>;

/// One visitor's browser. All its calls share one connection, and move together.
pub struct Browser {
    connector: BrowserConnector,
    /// The nodes, nearest first.
    endpoints: Vec<(Arc<str>, CallCounter)>,
    /// Selects the visitor's own network address.
    number: u64,
    state: Mutex<BrowserState>,
}

#[derive(Default)]
struct BrowserState {
    /// Counts the connections that were given up.
    turn: usize,
    channel: Option<Channel>,
    cuts: usize,
    cookie: Option<String>,
}

/// Moves the browser to the next node when dropped, unless the node has worked.
struct FailoverGuard {
    browser: Arc<Browser>,
    turn: usize,
    is_armed: bool,
}

/// The server-sent events of one response.
struct EventReader {
    body: Body,
    unread: Vec<u8>,
    interval: Duration,
    output: MessageDescriptor,
    guard: FailoverGuard,
}

impl Browser {
    /// Creates a browser, which connects on first use. `endpoints` must not be empty.
    pub fn new(
        connector: BrowserConnector,
        endpoints: Vec<(Arc<str>, CallCounter)>,
        number: u64,
    ) -> Arc<Self> {
        Arc::new(Self {
            connector,
            endpoints,
            number,
            state: Mutex::default(),
        })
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

        let (channel, mut guard) = self.connect(cuts);
        let response = send_request(channel, self.build_request(&path, json, guard.turn)?).await?;
        self.store_cookie(response.headers());
        let status = response.status();

        let counter = &self.endpoints[guard.turn % self.endpoints.len()].1;
        if status.is_success() {
            counter.count_response(None);
        }

        if status.is_success() && method.is_server_streaming() {
            guard.is_armed = false;
            let events = EventReader {
                body: response.into_body(),
                unread: Vec::new(),
                interval: ALIVE_INTERVAL,
                output: method.output(),
                guard,
            };
            return Ok(build_response(events.into_messages()));
        }

        let json = response.into_body().collect().await?.to_bytes();
        guard.is_armed = status.is_server_error();
        if !status.is_success() {
            let error = decode_error(&json);
            counter.count_response(Some(&error));
            return Err(error);
        }
        let message = decode_message(&json, method.output());
        Ok(build_response(stream::iter([message])))
    }

    fn connect(self: &Arc<Self>, cuts: usize) -> (Channel, FailoverGuard) {
        let mut state = self.state.lock();
        if cuts > state.cuts {
            // The nearest node was not at fault.
            state.turn = (state.turn + 1).next_multiple_of(self.endpoints.len());
            state.channel = None;
            state.cuts = cuts;
        }

        let turn = state.turn;
        let channel = state.channel.get_or_insert_with(|| {
            let endpoint = self.endpoint_of(turn);
            let source = is_loopback(endpoint).then(|| self.address_in(LOOPBACK_FIRST));
            (self.connector)(endpoint, source)
        });
        let guard = FailoverGuard {
            browser: self.clone(),
            turn,
            is_armed: true,
        };
        (channel.clone(), guard)
    }

    fn endpoint_of(&self, turn: usize) -> &str {
        &self.endpoints[turn % self.endpoints.len()].0
    }

    /// Returns this visitor's address in a range. Nodes limit each address.
    fn address_in(&self, first: Ipv4Addr) -> IpAddr {
        Ipv4Addr::from_bits(first.to_bits() + (self.number % ADDRESSES) as u32).into()
    }

    fn build_request(
        &self,
        path: &str,
        json: String,
        turn: usize,
    ) -> Result<Request<Body>, Status> {
        let endpoint = self.endpoint_of(turn);
        let mut request = Request::post(format!("/embed/{WIDGET}/api{path}"))
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::ORIGIN, endpoint.trim_end_matches('/'))
            .header("sec-fetch-site", "same-origin");

        if let Some(cookie) = &self.state.lock().cookie {
            request = request.header(header::COOKIE, cookie);
        }
        if !is_loopback(endpoint) {
            let address = self.address_in(FORWARDED_FIRST).to_string();
            request = request.header("x-forwarded-for", address);
        }
        request.body(Body::new(json)).map_err(malformed)
    }

    fn store_cookie(&self, response: &HeaderMap) {
        let line = response.get(header::SET_COOKIE);
        if let Some(cookie) = line.and_then(|line| line.to_str().ok()?.split(';').next()) {
            self.state.lock().cookie = Some(cookie.to_owned());
        }
    }
}

impl Drop for FailoverGuard {
    fn drop(&mut self) {
        let mut state = self.browser.state.lock();
        if self.is_armed && state.turn == self.turn {
            state.turn += 1;
            state.channel = None;
        }
    }
}

impl EventReader {
    fn into_messages(self) -> impl Stream<Item = Result<Bytes, Status>> {
        stream::try_unfold(self, |mut events| async move {
            let message = events.read_message().await;
            events.guard.is_armed = message.as_ref().is_err_and(is_node_failure);
            Ok(message?.map(|message| (message, events)))
        })
    }

    /// Returns the next gRPC message, or `None` at the end of the stream.
    async fn read_message(&mut self) -> Result<Option<Bytes>, Status> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Alive {
            interval_ms: u64,
        }

        loop {
            let event = self.read_event().await?;
            let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
            let data = field("data:").unwrap_or_default().as_bytes();

            match field("event:").map(str::trim) {
                None => return decode_message(data, self.output.clone()).map(Some),
                Some("end") => return Ok(None),
                Some("alive") => {
                    let alive: Alive = serde_json::from_slice(data).map_err(malformed)?;
                    self.interval = Duration::from_millis(alive.interval_ms);
                }
                Some(_) => return Err(decode_error(data)),
            }
        }
    }

    async fn read_event(&mut self) -> Result<String, Status> {
        loop {
            if let Some(end) = self.unread.windows(2).position(|pair| pair == b"\n\n") {
                let rest = self.unread.split_off(end + 2);
                let event = std::mem::replace(&mut self.unread, rest);
                return String::from_utf8(event).map_err(malformed);
            }

            let frame = timeout(self.interval + LATENESS_MAX, self.body.frame()).await;
            let frame = frame.map_err(|_| Status::unavailable("the stream is silent"))?;
            let Some(Ok(frame)) = frame else {
                return Err(describe_break(self.interval, self.guard.browser.number));
            };
            self.unread.extend(frame.into_data().unwrap_or_default());
        }
    }
}

/// Returns the error of a visitor's broken stream. Widgets of a busy node return at random times
/// within its announced `interval`. The error asks for that delay, so it counts as reconnect time.
fn describe_break(interval: Duration, visitor: u64) -> Status {
    let spread = interval.saturating_sub(ALIVE_INTERVAL);
    let mut details = ErrorDetails::new();
    if !spread.is_zero() {
        let share = Draw::new(visitor, BREAK_STREAM).unit();
        details.set_retry_info(Some(spread.mul_f64(share)));
        details.set_error_info("OVERLOADED", "", []);
    }

    Status::with_error_details(Code::Unavailable, "the stream broke", details)
}

fn is_node_failure(status: &Status) -> bool {
    status.code() == Code::Unavailable
}

/// Returns true if this machine can reach the endpoint from any address of 127.0.0.0/8.
fn is_loopback(endpoint: &str) -> bool {
    let uri = endpoint.parse::<Uri>().unwrap_or_default();
    cfg!(target_os = "linux") && matches!(uri.host(), Some("127.0.0.1" | "localhost"))
}

fn find_method(path: &str) -> Option<MethodDescriptor> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let any_message = meridian_schema::find_message("StartChatRequest");
    let service = any_message.parent_pool().get_service_by_name(service)?;
    service.methods().find(|known| known.name() == method)
}

async fn encode_request(body: Body, method: &MethodDescriptor) -> Result<String, Status> {
    let frame = body.collect().await?.to_bytes();
    let bytes = frame.get(PREFIX_BYTES..).unwrap_or_default();

    let message = DynamicMessage::decode(method.input(), bytes).map_err(malformed)?;
    serde_json::to_string(&JsonMessage(message)).map_err(malformed)
}

/// Converts JSON to a length-prefixed gRPC message.
fn decode_message(json: &[u8], output: MessageDescriptor) -> Result<Bytes, Status> {
    let mut json = serde_json::Deserializer::from_slice(json);
    let message = DynamicMessage::deserialize(output, &mut json).map_err(malformed)?;

    let bytes = message.encode_to_vec();
    let length = u32::try_from(bytes.len()).map_err(malformed)?;
    Ok([&[0][..], &length.to_be_bytes(), &bytes].concat().into())
}

/// Converts an error of the Connect protocol. Any other body counts as an unavailable node.
fn decode_error(json: &[u8]) -> Status {
    #[derive(Deserialize)]
    struct ErrorBody {
        code: String,
        message: String,
        #[serde(default)]
        details: Vec<ErrorDetail>,
    }
    #[derive(Deserialize)]
    struct ErrorDetail {
        r#type: String,
        value: String,
    }

    let Ok(error) = serde_json::from_slice::<ErrorBody>(json) else {
        return Status::unavailable("the response is not an error of a node");
    };
    let name = error.code.replace('_', "");
    let mut codes = (1..=Code::Unauthenticated as i32).map(Code::from);
    let code = codes.find(|code| format!("{code:?}").eq_ignore_ascii_case(&name));

    let details = error.details.into_iter().map(|detail| prost_types::Any {
        type_url: format!("type.googleapis.com/{}", detail.r#type),
        value: STANDARD_NO_PAD.decode(detail.value).unwrap_or_default(),
    });
    let details = tonic_types::Status {
        details: details.collect(),
        ..Default::default()
    };
    let code = code.unwrap_or(Code::Unknown);
    Status::with_details(code, error.message, details.encode_to_vec().into())
}

fn build_response(
    messages: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
) -> Response<Body> {
    let mut trailers = HeaderMap::new();
    trailers.insert(Status::GRPC_STATUS, 0.into());

    let frames = messages.map(|message| message.map(Frame::data));
    let frames = frames.chain(stream::iter([Ok(Frame::trailers(trailers))]));
    Response::new(Body::new(StreamBody::new(frames)))
}

fn malformed(error: impl std::fmt::Display) -> Status {
    Status::data_loss(format!("malformed HTTP message: {error}"))
}

#[cfg(test)]
mod tests {
    use tonic_types::RetryInfo;

    use super::*;

    #[test]
    fn only_a_crowd_spreads_its_return() {
        let calm = describe_break(ALIVE_INTERVAL, 1);
        assert!(calm.get_details_retry_info().is_none());

        let mut per_second = [0; 14];
        for visitor in 0..28_000 {
            let retry = describe_break(Duration::from_secs(15), visitor).get_details_retry_info();
            per_second[retry.unwrap().retry_delay.unwrap().as_secs() as usize] += 1;
        }
        assert!(
            per_second
                .iter()
                .all(|count| (1_800..2_200).contains(count))
        );
    }

    #[test]
    fn errors_keep_their_code_and_retry_delay() {
        let json = r#"{"code": "resource_exhausted", "message": "busy",
            "details": [{"type": "google.rpc.RetryInfo", "value": "CgIIAg"}]}"#;
        let status = decode_error(json.as_bytes());

        assert_eq!(status.code(), Code::ResourceExhausted);
        let retry: RetryInfo = status.get_details_retry_info().expect("a delay");
        assert_eq!(retry.retry_delay, Some(Duration::from_secs(2)));
        assert_eq!(decode_error(b"<html>").code(), Code::Unavailable);
    }
}
