//! Helpers that both test programs of the node use.
#![allow(dead_code)] // Each program uses its own part.

pub mod browser;
pub mod curl;

use std::time::Duration;

use meridian_local_cluster::PATIENCE;
use tokio::time::{sleep, timeout};

/// Polls a condition, and panics if it stays false for [`PATIENCE`].
pub async fn wait_until(what: &str, condition: impl AsyncFn() -> bool) {
    let polling = async {
        while !condition().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, polling)
        .await
        .unwrap_or_else(|_| panic!("timed out after {PATIENCE:?} waiting until: {what}"));
}
