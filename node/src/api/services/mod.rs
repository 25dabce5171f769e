//! The gRPC services, one per file. They use the driver and the state, never storage.

pub mod access;
pub mod accounts;
mod actions;
pub mod admin;
pub mod agent;
pub mod backup;
pub mod bot_trials;
pub mod bot_turns;
pub mod channels;
mod chat_stream;
pub mod contacts;
pub mod conversation;
pub mod deliveries;
mod desk_edits;
mod diff;
pub mod email;
pub mod events;
pub mod files;
pub mod history;
pub mod hooks;
pub mod invitations;
mod leadership;
mod members;
mod nodes;
pub mod pages;
pub mod pagination;
pub mod plan;
pub mod privacy;
pub mod quality;
pub mod reports;
pub mod roster;
mod source_limits;
pub mod supervisor;
pub mod survey;
mod thread;
mod time;
pub mod visitor;
mod wallboard;

use std::sync::Arc;

use futures::StreamExt as _;
use meridian_proto::livechat::v1::Consistency;
use meridian_routing::limits::{NAME_BYTES_MAX, REQUEST_ID_BYTES_MAX};
use meridian_routing::model::access::Digest;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Extensions, Request, Status};

use crate::admission::access::{Principal, Scope};
use crate::base::credentials::AccessRole;
use crate::base::status;
use crate::base::telemetry;
use crate::engine::convert::command::RequestKey;
use crate::engine::driver::{CallSource, WriteOrigin};
use crate::engine::storage_budget::Payer;

/// A stream of messages that pass through a channel in boxes.
///
/// A channel allocates 32 slots at once and is usually empty, so boxing saves memory per client.
type UnboxingStream<T> = futures::stream::Map<ReceiverStream<Box<T>>, fn(Box<T>) -> T>;

fn unbox_stream<T: 'static>(receive: mpsc::Receiver<Box<T>>) -> UnboxingStream<T> {
    let open: fn(Box<T>) -> T = |boxed| *boxed;
    ReceiverStream::new(receive).map(open)
}

/// Validates a request id and pairs it with a digest of the request.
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

/// Formats an actor for the audit log as `kind:name`. Request ids are scoped to the actor.
fn format_actor(kind: &str, name: &str) -> String {
    if name.is_empty() {
        kind.to_owned()
    } else {
        format!("{kind}:{name}")
    }
}

/// Parses the SHA-256 digest of a secret.
fn parse_digest(field: &str, given: &[u8]) -> Result<Digest, Status> {
    given.try_into().map_err(|_| {
        let bytes = given.len();
        let problem = format!("has {bytes} bytes; give the 32-byte SHA-256 digest of the secret");
        status::invalid(field, &problem)
    })
}

/// Returns the caller's principal, or the default if the request was not authenticated.
fn principal_of<T>(request: &Request<T>) -> Arc<Principal> {
    request.extensions().get().cloned().unwrap_or_default()
}

/// Maximum length of an operator's name: the audit log's limit minus the role prefix.
const ACTOR_NAME_BYTES_MAX: usize = NAME_BYTES_MAX - "operator:".len();

/// Returns the actor for the audit log. `given` is the name that the caller supplied.
fn audit_actor(principal: &Principal, given: String) -> Result<String, Status> {
    let name = principal.audit_name(given);
    if name.len() > ACTOR_NAME_BYTES_MAX {
        let problem = format!(
            "has {} bytes; give at most {ACTOR_NAME_BYTES_MAX}",
            name.len()
        );
        return Err(status::invalid("actor", &problem));
    }
    Ok(format_actor(principal.role.as_str(), &name))
}

/// Returns a request's source and the W3C trace context for its write.
///
/// Uses the current span if it is recorded, otherwise the caller's context, which may be empty.
fn origin_of<T>(request: &Request<T>) -> WriteOrigin {
    let here = telemetry::traceparent(&tracing::Span::current());
    let traceparent = if here.is_empty() {
        telemetry::extract_context(|name| request.metadata().get(name)?.to_str().ok())
    } else {
        here
    };
    let source = request.extensions().get::<CallSource>().copied();
    WriteOrigin {
        // Requests without a connection share one write queue.
        source: Some(source.unwrap_or_default()),
        visitor: false,
        payer: payer_of(request.extensions()),
        traceparent,
        reservation: None,
    }
}

/// Returns the party whose budget pays for the data of a request with these extensions.
fn payer_of(extensions: &Extensions) -> Payer {
    let principal = extensions.get::<Arc<Principal>>();
    let visitor = principal.filter(|principal| principal.role == AccessRole::Visitor);

    match visitor.map(|visitor| &visitor.scope) {
        None => Payer::Exempt,
        Some(Scope::Any | Scope::One(_)) => Payer::Contact,
        Some(_) => Payer::Address(extensions.get::<CallSource>().and_then(|s| s.address)),
    }
}

/// True if the read must reflect every write acknowledged before the call.
fn is_linearizable(consistency: i32) -> Result<bool, Status> {
    match Consistency::try_from(consistency) {
        Ok(Consistency::Linearizable) => Ok(true),
        Ok(Consistency::Local | Consistency::Unspecified) => Ok(false),
        Err(_) => Err(status::invalid(
            "consistency",
            &format!("{consistency} is unknown; give LOCAL or LINEARIZABLE"),
        )),
    }
}
