//! Keeps clients away from a node whose state differs from the majority's.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::FutureExt as _;
use meridian_engine::driver::{Driver, WriteError};
use tonic::Status;

use super::methods::{is_about_nodes, is_stream};
use super::revocation::end_body_with;

/// Middleware that rejects calls and ends streams once this node has diverged. Diagnostics and
/// cluster administration go on.
pub async fn reject_if_diverged(
    State(driver): State<Arc<Driver>>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    if is_about_nodes(path) {
        return next.run(request).await;
    }
    if driver.lifecycle().is_diverged() {
        return Status::from(WriteError::Diverged).into_http();
    }
    if !is_stream(path) {
        return next.run(request).await;
    }

    let diverged = async move {
        driver.lifecycle().wait_diverged().await;
        Status::from(WriteError::Diverged)
    };
    let response = next.run(request).await;
    response.map(|body| end_body_with(body, diverged.boxed()))
}
