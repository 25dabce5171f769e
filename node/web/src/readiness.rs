//! Serves `/readyz` on the client port, so that a proxy checks the port that it forwards to.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use meridian_engine::driver::Driver;

/// Middleware that answers readiness checks. The port is public, so the response gives no reason.
pub async fn serve_readiness(
    State(driver): State<Arc<Driver>>,
    request: Request,
    next: Next,
) -> Response {
    if request.uri().path() != "/readyz" || !request.method().is_safe() {
        return next.run(request).await;
    }

    let (status, text) = if driver.can_serve() {
        (StatusCode::OK, "ready\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
    };

    let body = if request.method() == Method::HEAD {
        ""
    } else {
        text
    };
    (status, [(header::CACHE_CONTROL, "no-store")], body).into_response()
}
