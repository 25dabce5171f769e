//! Reads the caller, the origin and the id of a request, for the handlers of all services.

use std::sync::Arc;

use meridian_core::ids::Actor;
use meridian_core::limits::{NAME_BYTES_MAX, REQUEST_ID_BYTES_MAX};
use meridian_core::model::access::Digest;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::{Driver, WriteOrigin};
use meridian_engine::overload::CallSource;
use meridian_engine::storage_budget::BudgetScope;
use meridian_identity::credentials::AccessRole;
use meridian_proto::livechat::v1::{Consistency, StaffMember};
use meridian_rpc::status;
use meridian_telemetry::traces;
use prost::Message;
use tonic::{Extensions, Request, Status};

use crate::access::{Principal, Scope};

/// Validates a request id and pairs it with a digest of the request.
pub fn request_key(id: &str, request: &impl Message) -> Result<RequestKey, Status> {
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

/// Returns the key of a request without the epoch of its `staff`, which changes if an agent resumes
/// before their retry.
pub fn staff_request_key<R: Message + Clone>(
    id: &str,
    request: &R,
    staff: fn(&mut R) -> &mut Option<StaffMember>,
) -> Result<RequestKey, Status> {
    let mut request = request.clone();
    if let Some(staff) = staff(&mut request) {
        staff.epoch = 0;
    }
    request_key(id, &request)
}

/// Parses the SHA-256 digest of a secret.
pub fn parse_digest(field: &str, given: &[u8]) -> Result<Digest, Status> {
    given.try_into().map_err(|_| {
        let bytes = given.len();
        let problem = format!("has {bytes} bytes; give the 32-byte SHA-256 digest of the secret");
        status::invalid(field, &problem)
    })
}

/// Returns the caller's principal, or the default if the request was not authenticated.
pub fn principal_of<T>(request: &Request<T>) -> Arc<Principal> {
    request.extensions().get().cloned().unwrap_or_default()
}

/// Maximum length of an operator's name: the audit log's limit minus the role prefix.
const ACTOR_NAME_BYTES_MAX: usize = NAME_BYTES_MAX - "operator:".len();

/// Returns the actor for the audit log. `given` is the name that the caller supplied.
pub fn audit_actor(principal: &Principal, given: String) -> Result<Actor, Status> {
    let name = principal.audit_name(given);
    if name.len() > ACTOR_NAME_BYTES_MAX {
        let problem = format!(
            "has {} bytes; give at most {ACTOR_NAME_BYTES_MAX}",
            name.len()
        );
        return Err(status::invalid("actor", &problem));
    }
    Ok(Actor::new(principal.role.as_str(), &name))
}

/// Returns a request's source, its caller's limits, and the W3C trace context for its write.
///
/// Uses the current span if it is recorded, otherwise the caller's context, which may be empty.
pub fn origin_of<T>(request: &Request<T>) -> WriteOrigin {
    let here = traces::traceparent(&tracing::Span::current());
    let traceparent = if here.is_empty() {
        traces::extract_context(|name| request.metadata().get(name)?.to_str().ok())
    } else {
        here
    };
    let source = request.extensions().get::<CallSource>().copied();
    WriteOrigin {
        // Requests without a connection share one write queue.
        source: Some(source.unwrap_or_default()),
        visitor: false,
        access: principal_of(request).to_access(),
        budget_scope: budget_scope_of(request.extensions()),
        traceparent,
        reservation: None,
    }
}

/// Returns the origin of a visitor's write.
pub fn visitor_origin<T>(request: &Request<T>) -> WriteOrigin {
    WriteOrigin {
        visitor: true,
        ..origin_of(request)
    }
}

/// Returns the party whose budget pays for the data of a request with these extensions.
pub fn budget_scope_of(extensions: &Extensions) -> BudgetScope {
    let principal = extensions.get::<Arc<Principal>>();
    let visitor = principal.filter(|principal| principal.role == AccessRole::Visitor);

    match visitor.map(|visitor| &visitor.scope) {
        None => BudgetScope::Exempt,
        Some(Scope::Any | Scope::One(_)) => BudgetScope::Contact,
        Some(_) => BudgetScope::Address(extensions.get::<CallSource>().and_then(|s| s.address)),
    }
}

/// Waits until this replica has the consistency that a read asks for.
pub async fn wait_consistent(driver: &Driver, consistency: i32) -> Result<(), Status> {
    match Consistency::try_from(consistency) {
        Ok(Consistency::Linearizable) => Ok(driver.wait_linearizable().await?),
        Ok(Consistency::Local | Consistency::Unspecified) => Ok(()),
        Err(_) => Err(status::invalid(
            "consistency",
            &format!("{consistency} is unknown; give LOCAL or LINEARIZABLE"),
        )),
    }
}
