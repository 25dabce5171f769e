//! Converts JSON requests to gRPC, in two steps.
//!
//! [`parse_call`] reads the URL and headers, and [`transcode_request`] converts the body. In
//! between, [`meridian_admission::ingress::receive`] limits the body as it arrives.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http_body::Frame;
use meridian_admission::ingress::lists::check_json_lists;
use meridian_identity::credentials::tokens;
use meridian_rpc::protocol::{is_json, request_bytes_max};
use meridian_rpc::status::invalid;
use prost::Message as _;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use serde_path_to_error::{Deserializer, Track};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::{HeaderName, HeaderValue, Method, Request, header};
use tonic::metadata::GRPC_CONTENT_TYPE;

use crate::api;
use crate::errors::JSON;

/// The Connect protocol's timeout header, in ms.
const TIMEOUT_HEADER: HeaderName = HeaderName::from_static("connect-timeout-ms");

/// A call made in JSON.
pub(super) struct JsonCall {
    /// The called method.
    pub(super) method: MethodDescriptor,
    /// The client's timeout, if any.
    pub(super) timeout: Option<Duration>,
}

/// Identifies the call. The returned request has its JSON in the body, even for GET.
pub(super) fn parse_call(mut request: Request<Body>) -> Result<(Request<Body>, JsonCall), Status> {
    let path = request.uri().path();
    let Some(method) = api::find_method(path) else {
        return Err(Status::unimplemented(format!(
            "there is no method '{path}': /openapi.json lists them"
        )));
    };
    if method.is_client_streaming() {
        return Err(Status::unimplemented(format!(
            "{} takes a stream of messages, which JSON and browsers cannot send; use gRPC",
            method.name()
        )));
    }
    match *request.method() {
        Method::POST if is_json(request.headers()) => {}
        Method::GET if api::is_watch(&method) => request = parse_query(request)?,
        _ => return Err(invalid("content-type", "must be application/json")),
    }
    let timeout = match request.headers().get(TIMEOUT_HEADER) {
        Some(ms) => {
            let ms = ms.to_str().ok().and_then(|ms| ms.parse().ok());
            let ms = ms.ok_or_else(|| {
                invalid(
                    TIMEOUT_HEADER.as_str(),
                    "must be a whole number of milliseconds",
                )
            })?;
            Some(Duration::from_millis(ms))
        }
        None => None,
    };
    Ok((request, JsonCall { method, timeout }))
}

/// Reads the message and the chat token from the query. A browser's `EventSource` can send no body
/// or headers.
fn parse_query(request: Request<Body>) -> Result<Request<Body>, Status> {
    let (mut parts, _) = request.into_parts();
    let mut message = String::new();
    let query = parts.uri.query().unwrap_or_default();
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        match &*name {
            "message" => message = value.into_owned(),
            "encoding" if value == "json" => {}
            "encoding" => return Err(invalid("encoding", "must be json")),
            "connect" => {}
            "access_token" => {
                if parts.headers.contains_key(header::AUTHORIZATION) {
                    return Err(invalid(
                        "access_token",
                        "conflicts with the authorization header; send only one",
                    ));
                }
                // URLs end up in logs, so accept only tokens that are limited to one chat.
                if !tokens::is_chat_token(&value) {
                    return Err(invalid(
                        "access_token",
                        "must be the token of a chat; send any other as `authorization: Bearer`",
                    ));
                }
                let bearer = HeaderValue::try_from(format!("Bearer {value}"));
                let mut bearer =
                    bearer.map_err(|_| invalid("access_token", "contains invalid characters"))?;
                bearer.set_sensitive(true);
                parts.headers.insert(header::AUTHORIZATION, bearer);
            }
            other => {
                let problem = "is not a known parameter; pass the request as message={...}";
                return Err(invalid(other, problem));
            }
        }
    }
    // Strip the query, so that services cannot log it.
    if let Ok(bare) = parts.uri.path().parse() {
        parts.uri = bare;
    }
    parts.headers.insert(header::CONTENT_TYPE, JSON);
    Ok(Request::from_parts(parts, Body::new(message)))
}

/// Converts a JSON request to gRPC. Leaves other requests unchanged.
pub fn transcode_request(mut request: Request<Body>) -> Request<Body> {
    if !is_json(request.headers()) {
        return request;
    }
    let Some(method) = api::find_method(request.uri().path()) else {
        return request;
    };
    let headers = request.headers_mut();
    headers.insert(header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
    headers.remove(header::CONTENT_LENGTH);
    let bytes_max = request_bytes_max(method.parent_service().full_name());
    request.map(|json| {
        Body::new(JsonToGrpcBody {
            json,
            buffer: Vec::new(),
            bytes_max,
            method: Some(method),
        })
    })
}

/// A body that yields one gRPC message once all JSON has arrived.
struct JsonToGrpcBody {
    json: Body,
    buffer: Vec<u8>,
    bytes_max: usize,
    /// The called method. `None` after the conversion.
    method: Option<MethodDescriptor>,
}

impl http_body::Body for JsonToGrpcBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.method.is_none() {
            return Poll::Ready(None);
        }
        while let Some(frame) = ready!(Pin::new(&mut self.json).poll_frame(cx)).transpose()? {
            let chunk = frame.into_data().unwrap_or_default();
            if self.buffer.len() + chunk.len() > self.bytes_max {
                let problem = format!("is longer than {} bytes", self.bytes_max);
                return Poll::Ready(Some(Err(Status::out_of_range(problem))));
            }
            self.buffer.extend_from_slice(&chunk);
        }
        let read = std::mem::take(&mut self.buffer);
        let message = self
            .method
            .take()
            .map(|method| parse_message(&read, &method));
        Poll::Ready(message.map(|message| Ok(Frame::data(encode_frame(&message?)))))
    }
}

/// Parses a method's request from JSON. Empty input gives the default message.
fn parse_message(json: &[u8], method: &MethodDescriptor) -> Result<DynamicMessage, Status> {
    let input = method.input();
    if json.is_empty() {
        return Ok(DynamicMessage::new(input));
    }
    check_json_lists(method.parent_service().full_name(), method.name(), json)?;

    let (mut text, mut track) = (serde_json::Deserializer::from_slice(json), Track::new());
    let read = DynamicMessage::deserialize(input, Deserializer::new(&mut text, &mut track));
    read.and_then(|read| text.end().map(|()| read))
        .map_err(|error| {
            let field = match track.path().to_string() {
                // The error is at the top level, an unknown field, or truncated input.
                whole if whole == "." || whole == "?" => "message".to_owned(),
                field => field,
            };
            invalid(&field, &format!("{error}; /openapi.json has every field"))
        })
}

/// Encodes a message as an uncompressed, length-prefixed gRPC frame.
fn encode_frame(message: &DynamicMessage) -> Bytes {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(length + 5);
    frame.push(0);
    // The size limit on the JSON keeps this far below `u32::MAX`.
    frame.extend_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    message.encode_raw(&mut frame);
    frame.into()
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::to_nonzero_duration;

    use super::*;
    use http_body::Body as _;
    use meridian_proto::livechat::v1::StartChatRequest;
    use meridian_rpc::protocol::MESSAGE_BYTES_MAX;
    use tonic::Code;
    use tonic_types::StatusExt as _;

    const START: &str = "/livechat.v1.VisitorService/StartChat";
    const WATCH: &str = "/livechat.v1.VisitorService/WatchChat";

    fn post(path: &str, body: impl Into<String>) -> Request<Body> {
        let request = Request::post(path).header(header::CONTENT_TYPE, JSON);
        request.body(Body::new(body.into())).expect("a request")
    }

    async fn grpc(request: Request<Body>) -> Result<Vec<u8>, Status> {
        read_grpc_body(parse_call(request)?.0).await
    }

    /// Returns the gRPC bytes of a request that has passed `parse_call`.
    async fn read_grpc_body(request: Request<Body>) -> Result<Vec<u8>, Status> {
        let mut body = transcode_request(request).into_body();
        let mut bytes = Vec::new();
        while let Some(frame) = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await
        {
            bytes.extend(frame?.into_data().expect("data"));
        }
        Ok(bytes)
    }

    #[tokio::test]
    async fn json_becomes_one_message_of_grpc() {
        let json = r#"{"queueId": "support", "request_id": "a", "languages": ["en"], "reconnectTimeout": "5s"}"#;
        let bytes = grpc(post(START, json)).await.expect("gRPC");
        let (head, message) = bytes.split_at(5);
        assert_eq!(head, [0, 0, 0, 0, message.len() as u8]);
        let expected = StartChatRequest {
            request_id: "a".into(),
            queue_id: "support".into(),
            languages: vec!["en".into()],
            reconnect_timeout: to_nonzero_duration(5_000),
            ..Default::default()
        };
        assert_eq!(StartChatRequest::decode(message), Ok(expected));
        let nothing = grpc(post(START, "")).await.expect("gRPC");
        assert_eq!(nothing, [0; 5], "all that is left out has its default");
    }

    #[tokio::test]
    async fn errors_name_the_invalid_field() {
        for (json, field) in [
            ("{", "message"),
            ("[]", "message"),
            (r#"{"queue": "support"}"#, "message"),
            (r#"{} {}"#, "message"),
            (r#"{"priority": "high"}"#, "priority"),
            (r#"{"reconnectTimeout": 5000}"#, "reconnectTimeout"),
            (r#"{"reconnectTimeout": "5 min"}"#, "reconnectTimeout"),
            (
                r#"{"skills": [{"skill": "a"}, {"level": -1}]}"#,
                "skills[1].level",
            ),
        ] {
            let refused = grpc(post(START, json)).await.expect_err(json);
            let wrong = refused.get_details_bad_request().expect("a field");
            assert_eq!(wrong.field_violations[0].field, field, "{refused}");
        }
        let long = grpc(post(START, " ".repeat(MESSAGE_BYTES_MAX + 1))).await;
        assert_eq!(long.expect_err("too long").code(), Code::OutOfRange);
    }

    #[tokio::test]
    async fn watch_accepts_query_parameters() {
        let get = |query: &str| {
            let request = Request::get(format!("{WATCH}?{query}")).body(Body::empty());
            parse_call(request.expect("a request"))
        };
        let parsed = get("message=%7B%22chatId%22%3A%22c1%22%7D&access_token=mchat.c1.5.aa");
        let (request, _) = parsed.expect("a call");
        assert_eq!(request.uri(), WATCH, "the token is stripped");
        assert_eq!(
            request.headers()[header::AUTHORIZATION],
            "Bearer mchat.c1.5.aa"
        );
        let bytes = read_grpc_body(request)
            .await
            .map_err(|refused| refused.to_string());
        assert_eq!(bytes.as_deref(), Ok(&b"\0\0\0\0\x04\x0a\x02c1"[..]));
        for wrong in ["access_token=mkey.a.b", "chatId=c1", "encoding=proto"] {
            assert!(get(wrong).is_err(), "{wrong}");
        }
        let single = Request::get(START).body(Body::empty()).expect("a request");
        assert!(parse_call(single).is_err(), "a link must start nothing");
    }
}
