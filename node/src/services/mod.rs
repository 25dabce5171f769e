//! The gRPC services, a file each. They know the driver and the state, and nothing of storage.

pub mod access;
mod actions;
pub mod admin;
pub mod agent;
mod backup;
mod chat_stream;
mod diff;
mod leadership;
mod members;
mod nodes;
pub mod pages;
mod place_limit;
pub mod plan;
mod status;
pub mod supervisor;
mod time;
pub mod visitor;

pub(crate) use self::status::invalid;

use std::sync::Arc;

use futures::StreamExt as _;
use meridian_proto::livechat::v1::Consistency;
use meridian_routing::access::Digest;
use meridian_routing::limits::{NAME_BYTES_MAX, REQUEST_ID_BYTES_MAX};
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status};

use crate::access::Principal;
use crate::convert::command::RequestKey;
use crate::driver::{WriteError, WriteOrigin};
use crate::ingress::CallSource;
use crate::telemetry;

/// Largest message of anybody else: texts and lists are far below it. What is too large is refused before it is read.
pub const MESSAGE_BYTES_MAX: usize = 128 << 10;
/// Largest message of an operator, either way: a configuration of a whole organisation.
pub const ADMIN_BYTES_MAX: usize = 32 << 20;

/// What a stream is sent through a channel. A channel sets room aside for 32 messages at once and mostly holds none, so what
/// goes through those that many clients have is boxed.
type Unboxed<T> = futures::stream::Map<ReceiverStream<Box<T>>, fn(Box<T>) -> T>;

fn unboxed<T: 'static>(receive: mpsc::Receiver<Box<T>>) -> Unboxed<T> {
    let open: fn(Box<T>) -> T = |boxed| *boxed;
    ReceiverStream::new(receive).map(open)
}

/// Checks a caller's request id, and notes with it what the request says.
fn request_key(id: &str, request: &impl Message) -> Result<RequestKey, Status> {
    if (1..=REQUEST_ID_BYTES_MAX).contains(&id.len()) {
        return Ok(RequestKey::new(id, request));
    }
    Err(status::invalid(
        "request_id",
        &format!(
            "has {} bytes; give 1 to {REQUEST_ID_BYTES_MAX}, the same for every retry",
            id.len()
        ),
    ))
}

/// Who asks, for the audit: a kind and a name. Request ids count per actor.
fn actor(kind: &str, name: &str) -> String {
    if name.is_empty() {
        kind.to_owned()
    } else {
        format!("{kind}:{name}")
    }
}

/// The digest of a secret, as it is given.
fn digest(field: &str, given: &[u8]) -> Result<Digest, Status> {
    given.try_into().map_err(|_| {
        let bytes = given.len();
        let problem = format!("has {bytes} bytes; give the 32 of a SHA-256 of the secret");
        status::invalid(field, &problem)
    })
}

/// Who calls, as far as that was asked.
fn who<T>(request: &Request<T>) -> Arc<Principal> {
    request.extensions().get().cloned().unwrap_or_default()
}

/// Longest name of an operator: what the audit keeps, less the role before it.
const SIGNED_BYTES_MAX: usize = NAME_BYTES_MAX - "operator:".len();

/// Who asks, for the audit, where they call themselves `given`.
fn signed(who: &Principal, given: String) -> Result<String, Status> {
    let name = who.audit_name(given);
    if name.len() > SIGNED_BYTES_MAX {
        let problem = format!("has {} bytes; give at most {SIGNED_BYTES_MAX}", name.len());
        return Err(status::invalid("actor", &problem));
    }
    Ok(actor(who.role.as_str(), &name))
}

/// Where a call comes from, and the W3C trace context its write goes on with: that of this call's span where it is
/// recorded, else the caller's own, empty when there is none.
fn origin<T>(request: &Request<T>) -> WriteOrigin {
    let here = telemetry::traceparent(&tracing::Span::current());
    let traceparent = if here.is_empty() {
        telemetry::extract_context(|name| request.metadata().get(name)?.to_str().ok())
    } else {
        here
    };
    let source = request.extensions().get::<CallSource>().copied();
    WriteOrigin {
        // Whoever comes another way than through a connection shares one line.
        source: Some(source.unwrap_or_default()),
        visitor: false,
        traceparent,
    }
}

/// A refusal because a node has too much in hand.
pub(crate) fn overloaded(message: impl Into<String>) -> Status {
    status::plain(status::Reason::Overloaded, message)
}

/// A refusal because this node has yet to catch up.
pub(crate) fn starting() -> Status {
    status::failed(&WriteError::Starting)
}

/// A refusal because this node has yet to learn what it needs for this.
pub(crate) fn not_yet(message: impl Into<String>) -> Status {
    status::plain(status::Reason::Starting, message)
}

/// A refusal because nobody knows who calls.
pub(crate) fn not_known(message: impl Into<String>) -> Status {
    status::plain(status::Reason::NotKnown, message)
}

/// A refusal because whoever calls may not.
pub(crate) fn not_allowed(message: impl Into<String>) -> Status {
    status::plain(status::Reason::NotAllowed, message)
}

/// Whether an answer must hold every write answered before the call.
fn fresh(consistency: i32) -> Result<bool, Status> {
    match Consistency::try_from(consistency) {
        Ok(Consistency::Linearizable) => Ok(true),
        Ok(Consistency::Local | Consistency::Unspecified) => Ok(false),
        Err(_) => Err(status::invalid(
            "consistency",
            &format!("{consistency} is unknown; give LOCAL or LINEARIZABLE"),
        )),
    }
}
