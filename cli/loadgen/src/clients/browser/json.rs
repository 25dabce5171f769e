//! Converts between gRPC messages and the pages' protocol: JSON and server-sent events.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use futures::{Stream, StreamExt as _, stream};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use meridian_proto::json::JsonMessage;
use meridian_traffic::draw::Draw;
use prost::Message as _;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor, MethodDescriptor};
use serde::Deserialize;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::{HeaderMap, Response};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::FailoverGuard;

/// Size of the flag and length before a gRPC message.
const PREFIX_BYTES: usize = 5;
/// Interval between the events of a stream, until the node announces another.
const ALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// Delay of an event after which a page replaces its stream.
const LATENESS_MAX: Duration = Duration::from_millis(3_500);
/// The random stream for the delay after a break. The visitor's number is its seed.
const BREAK_STREAM: u64 = 1 << 31;

/// The server-sent events of one response.
pub(super) struct EventReader {
    body: Body,
    unread: Vec<u8>,
    interval: Duration,
    /// The number of streams that take turns to send the event of each interval.
    streams: u32,
    output: MessageDescriptor,
    guard: FailoverGuard,
}

impl EventReader {
    pub(super) fn new(body: Body, output: MessageDescriptor, guard: FailoverGuard) -> Self {
        Self {
            body,
            unread: Vec::new(),
            interval: ALIVE_INTERVAL,
            streams: 1,
            output,
            guard,
        }
    }

    pub(super) fn into_messages(self) -> impl Stream<Item = Result<Bytes, Status>> {
        stream::try_unfold(self, |mut events| async move {
            let message = events.read_message().await;
            events
                .guard
                .settle(message.as_ref().is_err_and(is_node_failure));
            Ok(message?.map(|message| (message, events)))
        })
    }

    /// Returns the next gRPC message, or `None` at the end of the stream.
    async fn read_message(&mut self) -> Result<Option<Bytes>, Status> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Alive {
            interval_ms: u64,
            streams: Option<u32>,
        }

        loop {
            let event = self.read_event().await?;
            self.guard.browser.traffic().count_event(event.len());

            let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
            let data = field("data:").unwrap_or_default().as_bytes();

            match field("event:").map(str::trim) {
                None => return decode_message(data, self.output.clone()).map(Some),
                Some("end") => return Ok(None),
                Some("alive") => {
                    let alive: Alive = serde_json::from_slice(data).map_err(malformed)?;
                    self.interval = Duration::from_millis(alive.interval_ms);
                    self.streams = alive.streams.unwrap_or(1);
                }
                // A run changes no desk's data, so no summary causes a refresh.
                Some("summary") => {}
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

            let frame = timeout(
                self.interval * self.streams + LATENESS_MAX,
                self.body.frame(),
            )
            .await;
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

pub(super) fn find_method(path: &str) -> Option<MethodDescriptor> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let any_message = meridian_schema::find_message("StartChatRequest");
    let service = any_message.parent_pool().get_service_by_name(service)?;
    service.methods().find(|known| known.name() == method)
}

pub(super) async fn encode_request(
    body: Body,
    method: &MethodDescriptor,
) -> Result<String, Status> {
    let frame = body.collect().await?.to_bytes();
    let bytes = frame.get(PREFIX_BYTES..).unwrap_or_default();

    let message = DynamicMessage::decode(method.input(), bytes).map_err(malformed)?;
    serde_json::to_string(&JsonMessage(message)).map_err(malformed)
}

/// Converts JSON to a length-prefixed gRPC message.
pub(super) fn decode_message(json: &[u8], output: MessageDescriptor) -> Result<Bytes, Status> {
    let mut json = serde_json::Deserializer::from_slice(json);
    // Like a page, it ignores the fields of a newer node.
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let message = DynamicMessage::deserialize_with_options(output, &mut json, &options);
    let message = message.map_err(malformed)?;

    let bytes = message.encode_to_vec();
    let length = u32::try_from(bytes.len()).map_err(malformed)?;
    Ok([&[0][..], &length.to_be_bytes(), &bytes].concat().into())
}

/// Converts an error of the Connect protocol. Any other body counts as an unavailable node.
pub(super) fn decode_error(json: &[u8]) -> Status {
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

pub(super) fn build_response(
    messages: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
) -> Response<Body> {
    let mut trailers = HeaderMap::new();
    trailers.insert(Status::GRPC_STATUS, 0.into());

    let frames = messages.map(|message| message.map(Frame::data));
    let frames = frames.chain(stream::iter([Ok(Frame::trailers(trailers))]));
    Response::new(Body::new(StreamBody::new(frames)))
}

pub(super) fn malformed(error: impl std::fmt::Display) -> Status {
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
