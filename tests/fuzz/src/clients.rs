//! What any client of the API may send beside messages: page tokens of lists, contexts of traces, the frames that messages come in,
//! JSON in their place, and addresses that ask for a stream.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::future::ready;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use http_body::{Body as _, Frame};
use meridian_node::ingress::calls::CallLimitLayer;
use meridian_node::services::pagination::{self, Paginator};
use meridian_node::telemetry;
use meridian_node::web::settings::WebSettings;
use meridian_node::web::{WebLayer, transcode_request};
use meridian_proto::livechat::v1::{ApplyRequest, StartChatRequest, WatchChatRequest};
use meridian_routing::model::{Region, Workspace};
use meridian_routing::state::{Entity, State};
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::trace::SdkTracerProvider;
use prost::Message;
use tokio::runtime::Runtime;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::{HeaderValue, Request, Response};
use tonic::{Code, Status};
use tower::{Layer as _, Service as _, service_fn};
use tracing::Dispatch;
use tracing_subscriber::layer::SubscriberExt as _;

use crate::names;
use crate::source::Source;

fn text(source: &mut Source<'_>, most: usize) -> String {
    String::from_utf8_lossy(source.bytes(most)).into_owned()
}

fn refused(field: &str, status: &Status) {
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    assert!(status.message().starts_with(field), "{status}");
}

/// Lists of anything in pages: each object is on one of them, and a token is good where it comes from alone. One that somebody
/// made up is refused, or leads to a place in the list.
pub fn tokens(data: &[u8]) {
    let mut source = Source::new(data);
    let calls = ["agents", "queues", "chats", "versions", "configuration"];
    let (call, size) = (source.of(&calls), 1 + source.below(4) as u32);
    let filter = source.some(3, |s| text(s, 8));
    let filter: Vec<&str> = filter.iter().map(String::as_str).collect();
    let ids = source.some(12, |s| text(s, 12));
    let ids: BTreeSet<String> = ids.into_iter().filter(|id| !id.is_empty()).collect();

    let (mut told, mut token, mut last) = (Vec::new(), String::new(), String::new());
    loop {
        let listing = Paginator::new(call, &filter, size, &token).expect("a token of its own");
        let rest = ids.range(listing.remaining_range::<String>());
        let (page, next) = listing.take_page(rest, |id| id.as_str());
        assert!(page.len() <= size as usize);
        told.extend(page);
        if next.is_empty() {
            break;
        }
        (last, token) = (next.clone(), next);
    }
    assert!(told.iter().copied().eq(&ids), "{told:?} of {ids:?}");

    let foreign = text(&mut source, 64);
    let at = source.below(last.len() + 1);
    let changed = [last.get(..at).unwrap_or(&last), &foreign].concat();
    for token in [&foreign, &changed] {
        match Paginator::new(call, &filter, size, token) {
            Ok(listing) => assert!(token.ends_with(listing.after())),
            Err(status) => refused("page_token: ", &status),
        }
    }
    if !last.is_empty() {
        let other = [&filter[..], &["more"]].concat();
        let elsewhere = Paginator::new(call, &other, size, &last).err();
        refused("page_token: ", &elsewhere.expect("it has another filter"));
    }
    STATE.with(|state| configuration(state, size, &foreign));
}

thread_local! {
    static STATE: State = State::restore(
        ["a", "b", "c", "d"]
            .map(|id| Entity::Region(Region {
                id: id.into(),
                zone: "Etc/UTC".into(),
                schedule: "always".into(),
                neighbours: Vec::new(),
            }))
            .into_iter()
            .chain([Entity::Workspace(Workspace {
                name: "w".into(),
                ..Workspace::default()
            })]),
    );
}

/// The configuration from a place that somebody made up: it has an end, and tells nothing twice.
fn configuration(state: &State, size: u32, place: &str) {
    let first = pagination::configuration_page(state, 1, "").expect("the first page");
    let head = first.1.strip_suffix("workspace ").expect("after that");
    let (mut token, mut told) = (format!("{head}{place}"), BTreeSet::new());
    for _ in 0..=5 {
        let (page, next) = match pagination::configuration_page(state, size, &token) {
            Ok(page) => page,
            Err(status) => return refused("page_token: ", &status),
        };
        for region in page.regions {
            assert!(told.insert(region.id), "told twice, from '{place}'");
        }
        if next.is_empty() {
            return;
        }
        token = next;
    }
    panic!("the configuration has no end from '{place}'");
}

thread_local! {
    /// Records every span, and sends none.
    static TRACED: (Dispatch, SdkTracerProvider) = {
        let provider = SdkTracerProvider::builder().build();
        let spans = tracing_opentelemetry::layer().with_tracer(provider.tracer("fuzz"));
        (Dispatch::new(tracing_subscriber::registry().with(spans)), provider)
    };
}

/// The id of the trace, where a parent is one by the letter of W3C's first version.
fn trace_id(parent: &str) -> Option<&str> {
    let parts: Vec<&str> = parent.split('-').collect();
    let hex = |text: &str, length| {
        let digit = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        text.len() == length && text.bytes().all(digit)
    };
    let [version, trace, span, flags] = parts[..] else {
        return None;
    };
    let sound = version == "00" && hex(trace, 32) && hex(span, 16) && hex(flags, 2);
    let named = |id: &str| id.bytes().any(|b| b != b'0');
    (sound && named(trace) && named(span)).then_some(trace)
}

/// Contexts of traces, as headers and as the log brings them: a good one is followed, any other ignored.
pub fn trace(data: &[u8]) {
    let mut lines = data.splitn(2, |b| *b == b'\n');
    let headers = ["traceparent", "tracestate"].map(|name| {
        let value = lines.next().and_then(|l| HeaderValue::from_bytes(l).ok());
        (name, value)
    });
    let headers = BTreeMap::from(headers);
    let carried = telemetry::extract_context(|name| headers[name].as_ref()?.to_str().ok());
    // It goes into the log with every command.
    assert!(carried.len() <= 128 + 1 + 512 && carried.lines().count() <= 2);
    let follows = |context: &str| {
        TRACED.with(|(dispatch, _)| {
            tracing::dispatcher::with_default(dispatch, || {
                let span = tracing::info_span!("work");
                telemetry::set_parent(&span, context);
                telemetry::traceparent(&span)
            })
        })
    };
    // Other nodes may have taken what this one would not.
    for context in [carried.as_str(), &String::from_utf8_lossy(data)] {
        let told = follows(context);
        let own = told.lines().next().and_then(trace_id);
        let own = own.unwrap_or_else(|| panic!("a span without a trace: '{told}'"));
        let parent = context.split('\n').next().and_then(trace_id);
        assert!(parent.is_none_or(|parent| parent == own), "{told}");
    }
}

/// A body in pieces.
struct Pieces(VecDeque<Bytes>);

impl http_body::Body for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.pop_front().map(|piece| Ok(Frame::data(piece))))
    }
}

/// All that a body brings.
async fn whole(mut body: Body) -> Result<Vec<u8>, Status> {
    let mut all = Vec::new();
    while let Some(frame) = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        all.extend(frame?.into_data().unwrap_or_default());
    }
    Ok(all)
}

thread_local! {
    /// Room for a single call: one that did not give back its place would be the last.
    static GATE: (CallLimitLayer, Runtime) = {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        (CallLimitLayer::new(1), runtime.expect("a runtime"))
    };
}

/// How many messages are complete in what came, by gRPC's "Length-Prefixed-Message".
fn complete(mut bytes: &[u8]) -> usize {
    let mut count = 0;
    while let [_, a, b, c, d, rest @ ..] = bytes {
        let length = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
        let Some(rest) = rest.get(length..) else {
            break;
        };
        (count, bytes) = (count + 1, rest);
    }
    count
}

/// Messages in frames, cut anywhere: the gate lets them through as they are, and one alone where one is asked for.
pub fn frames(data: &[u8]) {
    let mut source = Source::new(data);
    let one = source.once_in(2);
    let mut pieces = VecDeque::new();
    while !source.is_empty() {
        // What somebody says of the length, mostly the truth.
        let message = source.bytes(40);
        let length = match source.once_in(8) {
            true => source.u64() as u32,
            false => message.len() as u32,
        };
        let message = [&[0], &length.to_be_bytes()[..], message].concat();
        let (head, tail) = message.split_at(source.below(message.len() + 1));
        pieces.extend([head, tail].map(Bytes::copy_from_slice));
    }
    let sent: Vec<u8> = pieces.iter().flatten().copied().collect();
    let method = match one {
        true => "/livechat.v1.VisitorService/StartChat",
        false => "/livechat.v1.AgentService/Work",
    };
    let passed = GATE.with(|(guard, runtime)| {
        runtime.block_on(async {
            let mut inner = guard.layer(service_fn(|request: Request<Body>| async move {
                let read = whole(request.into_body()).await;
                Ok::<_, Infallible>(match read {
                    Ok(read) => Response::new(Body::new(Pieces([read.into()].into()))),
                    Err(status) => status.into_http(),
                })
            }));
            let request = Request::post(method).body(Body::new(Pieces(pieces)));
            let answer = inner.call(request.expect("a request")).await;
            let Ok(answer) = answer;
            match Status::from_header_map(answer.headers()) {
                Some(refusal) => Err(refusal),
                None => whole(answer.into_body()).await,
            }
        })
    });
    match passed {
        Ok(passed) => assert!(passed == sent && !(one && complete(&sent) > 1)),
        Err(refusal) => {
            assert_eq!(refusal.code(), Code::InvalidArgument, "{refusal}");
            assert!(one && complete(&sent) > 1, "{refusal}");
        }
    }
}

/// Requests in JSON, as browsers send them: what is read is one message of gRPC, what is not is refused with the field.
pub fn json(data: &[u8]) {
    asks::<StartChatRequest>("/livechat.v1.VisitorService/StartChat", data);
    asks::<ApplyRequest>("/livechat.v1.AdminService/Apply", data);
}

fn asks<T: Message + Default>(method: &str, json: &[u8]) {
    let body = Body::new(Pieces([Bytes::copy_from_slice(json)].into()));
    let request = Request::post(method).header("content-type", "application/json");
    reads::<T>(request.body(body).expect("a request"));
}

fn reads<T: Message + Default>(request: Request<Body>) {
    let read = whole(transcode_request(request).into_body()).now_or_never();
    match read.expect("nothing is waited for") {
        Ok(frame) => {
            assert_eq!(complete(&frame), 1);
            T::decode(&frame[5..]).expect("a message");
        }
        Err(refusal) => {
            let field = refusal.message().split(':').next().unwrap_or_default();
            names(field, &refusal);
            refused(field, &refusal);
        }
    }
}

const WATCH: &str = "/livechat.v1.VisitorService/WatchChat";

/// What browsers can only put into the address of a stream is read or refused. No token in it counts but that of a chat, and nobody
/// behind sees the address, who might write it down.
pub fn address(data: &[u8]) {
    let asked = Request::get([WATCH.as_bytes(), b"?", data].concat());
    let Ok(asked) = asked.body(Body::empty()) else {
        return;
    };
    let behind = service_fn(|request: Request<Body>| {
        assert_eq!(request.uri(), WATCH);
        let shown = request.headers().get("authorization");
        assert!(shown.is_none_or(|shown| shown.as_bytes().starts_with(b"Bearer mchat.")));
        reads::<WatchChatRequest>(request);
        ready(Ok::<Response<Body>, Infallible>(
            Status::aborted("it came so far").into_http(),
        ))
    });
    let mut web = WebLayer::new(&WebSettings::default(), None).layer(behind);
    let answer = web.call(asked).now_or_never();
    let Ok(answer) = answer.expect("nothing is waited for");
    let status = answer.status();
    assert!(matches!(status.as_u16(), 400 | 409), "{status}");
}
