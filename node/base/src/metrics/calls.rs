//! Traces and measures every client call.

use std::time::Instant;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use tonic::Code;
use tonic::codegen::http::HeaderMap;
use tracing::{Instrument as _, Span, field};

use super::observe_call;
use crate::protocol::{CHANNELS_PATH, is_file_path};
use crate::telemetry;

/// Middleware that records a span and a duration for each call.
pub async fn measure_call(request: Request, next: Next) -> Response {
    let began = Instant::now();
    let method = method_label(request.uri().path()).to_owned();
    let span = if method.starts_with("livechat.") {
        let span = tracing::info_span!(
            "rpc",
            otel.name = method,
            otel.kind = "server",
            otel.status_code = field::Empty,
            rpc.system.name = "grpc",
            rpc.response.status_code = field::Empty,
        );
        let headers = request.headers();
        telemetry::set_parent(
            &span,
            &telemetry::extract_context(|name| headers.get(name)?.to_str().ok()),
        );
        span
    } else {
        // Health probes would flood the traces.
        Span::none()
    };
    let response = next.run(request).instrument(span.clone()).await;
    let code = status_code(response.headers());
    span.record("rpc.response.status_code", code_name(code));
    if is_server_error(code) {
        span.record("otel.status_code", "ERROR");
    }
    // Unknown methods share one label value, to bound cardinality.
    let method = match code {
        Code::Unimplemented => OTHER.to_owned(),
        _ => method,
    };
    observe_call(method, code_name(code), began.elapsed());
    response
}

/// OpenTelemetry's label value for unknown methods.
const OTHER: &str = "_OTHER";

/// Returns the method label, such as `livechat.v1.AdminService/Apply`.
fn method_label(path: &str) -> &str {
    if path.starts_with(CHANNELS_PATH) {
        return CHANNELS_PATH;
    }
    if is_file_path(path) {
        return path;
    }
    let path = path.trim_start_matches('/');
    if ["livechat.", "grpc."].iter().any(|p| path.starts_with(p)) {
        path
    } else {
        OTHER
    }
}

/// Returns the status in the response headers. Without one, the call succeeded or the stream is
/// open.
fn status_code(headers: &HeaderMap) -> Code {
    headers
        .get("grpc-status")
        .map_or(Code::Ok, |v| Code::from_bytes(v.as_bytes()))
}

/// Returns true for server errors, as OpenTelemetry's gRPC conventions define them.
fn is_server_error(code: Code) -> bool {
    use Code::{DataLoss, DeadlineExceeded, Internal, Unavailable, Unimplemented, Unknown};
    matches!(
        code,
        Unknown | DeadlineExceeded | Unimplemented | Internal | Unavailable | DataLoss
    )
}

/// The names of the gRPC standard.
fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}
