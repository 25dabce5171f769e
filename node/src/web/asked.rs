//! What is asked in JSON, made gRPC. That takes two steps, since what comes in between, the gate, counts and times what is asked
//! as it comes ([`crate::gate::calls`]): first the call is told from the address and the headers, then its message is read.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http_body::Frame;
use meridian_proto::livechat::v1::admin_service_server;
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor};
use serde_path_to_error::{Deserializer, Track};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, header};
use tonic::metadata::GRPC_CONTENT_TYPE;

use super::api;
use super::errors::JSON;
use crate::access::tokens;
use crate::services::{ADMIN_BYTES_MAX, MESSAGE_BYTES_MAX, invalid};

/// How long a caller waits, in ms, as the Connect protocol has it.
const PATIENCE: HeaderName = HeaderName::from_static("connect-timeout-ms");

/// A call that was asked in JSON.
pub(super) struct Call {
    /// Of which method.
    pub(super) method: MethodDescriptor,
    /// The answer must come within that time, where a time was given.
    pub(super) within: Option<Duration>,
}

/// Whether a message comes as JSON.
pub(crate) fn is_json(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    let kind = kind.and_then(|kind| kind.split(|b| *b == b';').next());
    kind.is_some_and(|kind| kind.trim_ascii().eq_ignore_ascii_case(JSON.as_bytes()))
}

/// Finds out what is asked. From then on the request has its JSON as its body, wherever that was.
pub(super) fn call(mut request: Request<Body>) -> Result<(Request<Body>, Call), Status> {
    let path = request.uri().path();
    let Some(method) = api::method(path) else {
        return Err(Status::unimplemented(format!(
            "there is no method '{path}': /openapi.json lists them"
        )));
    };
    if method.is_client_streaming() {
        return Err(Status::unimplemented(format!(
            "{} takes a stream of messages, which JSON and browsers have no way to send: call it by gRPC",
            method.name()
        )));
    }
    match *request.method() {
        Method::POST if is_json(request.headers()) => {}
        Method::POST => return Err(invalid("content-type", "must be application/json")),
        Method::GET if api::watches(&method) => request = in_address(request)?,
        _ => {
            return Err(Status::unimplemented(
                "send the request as the body of a POST; GET only watches",
            ));
        }
    }
    let within = match request.headers().get(PATIENCE) {
        Some(ms) => {
            let ms = ms.to_str().ok().and_then(|ms| ms.parse().ok());
            let ms = ms.ok_or_else(|| {
                invalid(PATIENCE.as_str(), "must be a whole number of milliseconds")
            })?;
            Some(Duration::from_millis(ms))
        }
        None => None,
    };
    Ok((request, Call { method, within }))
}

/// Reads what a browser's `EventSource` can only put into the address: the message, and the token of a visitor.
fn in_address(request: Request<Body>) -> Result<Request<Body>, Status> {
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
                        "came beside an authorization header; send one of them",
                    ));
                }
                // Addresses are written into logs on their way. What such a token opens is one chat, for a day.
                if !tokens::is_chat_token(&value) {
                    return Err(invalid(
                        "access_token",
                        "must be the token of a chat; send any other as `authorization: Bearer`",
                    ));
                }
                let bearer = HeaderValue::try_from(format!("Bearer {value}"));
                let mut bearer =
                    bearer.map_err(|_| invalid("access_token", "has letters that no token has"))?;
                bearer.set_sensitive(true);
                parts.headers.insert(header::AUTHORIZATION, bearer);
            }
            other => {
                let problem = "is not known here; give the request as message={...}";
                return Err(invalid(other, problem));
            }
        }
    }
    // Nobody behind this needs the rest of the address, and nobody is to write it down.
    if let Ok(bare) = parts.uri.path().parse() {
        parts.uri = bare;
    }
    parts.headers.insert(header::CONTENT_TYPE, JSON);
    Ok(Request::from_parts(parts, Body::new(message)))
}

/// Makes gRPC of a request in JSON; any other stays as it is.
pub fn as_grpc(mut request: Request<Body>) -> Request<Body> {
    if !is_json(request.headers()) {
        return request;
    }
    let Some(method) = api::method(request.uri().path()) else {
        return request;
    };
    let headers = request.headers_mut();
    headers.insert(header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
    headers.remove(header::CONTENT_LENGTH);
    let bytes_max = match method.parent_service().full_name() {
        admin_service_server::SERVICE_NAME => ADMIN_BYTES_MAX,
        _ => MESSAGE_BYTES_MAX,
    };
    request.map(|json| {
        Body::new(Question {
            json,
            read: Vec::new(),
            bytes_max,
            input: Some(method.input()),
        })
    })
}

/// One message of gRPC, as soon as all of its JSON has come.
struct Question {
    json: Body,
    read: Vec<u8>,
    bytes_max: usize,
    /// What it is to become, until it has.
    input: Option<MessageDescriptor>,
}

impl http_body::Body for Question {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.input.is_none() {
            return Poll::Ready(None);
        }
        while let Some(frame) = ready!(Pin::new(&mut self.json).poll_frame(cx)).transpose()? {
            let came = frame.into_data().unwrap_or_default();
            if self.read.len() + came.len() > self.bytes_max {
                let problem = format!("is longer than {} bytes", self.bytes_max);
                return Poll::Ready(Some(Err(Status::out_of_range(problem))));
            }
            self.read.extend_from_slice(&came);
        }
        let read = std::mem::take(&mut self.read);
        let message = self.input.take().map(|input| message(&read, input));
        Poll::Ready(message.map(|message| Ok(Frame::data(framed(&message?)))))
    }
}

/// Reads a message; nothing at all is one of which nothing is said.
fn message(json: &[u8], input: MessageDescriptor) -> Result<DynamicMessage, Status> {
    if json.is_empty() {
        return Ok(DynamicMessage::new(input));
    }
    let (mut text, mut track) = (serde_json::Deserializer::from_slice(json), Track::new());
    let read = DynamicMessage::deserialize(input, Deserializer::new(&mut text, &mut track));
    read.and_then(|read| text.end().map(|()| read))
        .map_err(|error| {
            let field = match track.path().to_string() {
                // The whole of it, a field that there is not, or where the text breaks off.
                whole if whole == "." || whole == "?" => "message".to_owned(),
                field => field,
            };
            invalid(&field, &format!("{error}; /openapi.json has every field"))
        })
}

/// As gRPC sends a message: behind a flag, which says that it is not compressed, and its length.
fn framed(message: &DynamicMessage) -> Bytes {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(length + 5);
    frame.push(0);
    // Its JSON was far shorter than that, and so is it.
    frame.extend_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    message.encode_raw(&mut frame);
    frame.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body::Body as _;
    use meridian_proto::livechat::v1::StartChatRequest;
    use tonic::Code;
    use tonic_types::StatusExt as _;

    const START: &str = "/livechat.v1.VisitorService/StartChat";
    const WATCH: &str = "/livechat.v1.VisitorService/WatchChat";

    fn post(path: &str, body: impl Into<String>) -> Request<Body> {
        let request = Request::post(path).header(header::CONTENT_TYPE, JSON);
        request.body(Body::new(body.into())).expect("a request")
    }

    async fn grpc(request: Request<Body>) -> Result<Vec<u8>, Status> {
        read(call(request)?.0).await
    }

    /// The gRPC that a request becomes whose call is known.
    async fn read(request: Request<Body>) -> Result<Vec<u8>, Status> {
        let mut body = as_grpc(request).into_body();
        let mut bytes = Vec::new();
        while let Some(frame) = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await
        {
            bytes.extend(frame?.into_data().expect("data"));
        }
        Ok(bytes)
    }

    #[tokio::test]
    async fn json_becomes_one_message_of_grpc() {
        let json =
            r#"{"queueId": "support", "request_id": "a", "languages": ["en"], "leaseMs": 5000}"#;
        let bytes = grpc(post(START, json)).await.expect("gRPC");
        let (head, message) = bytes.split_at(5);
        assert_eq!(head, [0, 0, 0, 0, message.len() as u8]);
        let asked = StartChatRequest {
            request_id: "a".into(),
            queue_id: "support".into(),
            languages: vec!["en".into()],
            lease_ms: 5_000,
            ..Default::default()
        };
        assert_eq!(StartChatRequest::decode(message), Ok(asked));
        let nothing = grpc(post(START, "")).await.expect("gRPC");
        assert_eq!(nothing, [0; 5], "all that is left out has its default");
    }

    #[tokio::test]
    async fn what_is_wrong_is_named() {
        for (json, field) in [
            ("{", "message"),
            ("[]", "message"),
            (r#"{"queue": "support"}"#, "message"),
            (r#"{} {}"#, "message"),
            (r#"{"priority": "high"}"#, "priority"),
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
    async fn a_stream_may_be_asked_for_in_the_address() {
        let get = |query: &str| {
            let request = Request::get(format!("{WATCH}?{query}")).body(Body::empty());
            call(request.expect("a request"))
        };
        let asked = get("message=%7B%22chatId%22%3A%22c1%22%7D&access_token=mchat.c1.5.aa");
        let (request, _) = asked.expect("a call");
        assert_eq!(request.uri(), WATCH, "nobody behind this sees the token");
        assert_eq!(
            request.headers()[header::AUTHORIZATION],
            "Bearer mchat.c1.5.aa"
        );
        let bytes = read(request).await.map_err(|refused| refused.to_string());
        assert_eq!(bytes.as_deref(), Ok(&b"\0\0\0\0\x04\x0a\x02c1"[..]));
        for wrong in ["access_token=mkey.a.b", "chatId=c1", "encoding=proto"] {
            assert!(get(wrong).is_err(), "{wrong}");
        }
        let single = Request::get(START).body(Body::empty()).expect("a request");
        assert!(call(single).is_err(), "a link must start nothing");
    }
}
