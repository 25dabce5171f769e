//! Helpers that both test programs of the node use.
#![allow(dead_code)] // Each program uses its own part.

pub mod browser;
pub mod curl;

use std::time::Duration;

use tokio::time::{sleep, timeout};

/// Polls a condition, and panics if it stays false for a minute.
pub async fn wait_until(what: &str, condition: impl AsyncFn() -> bool) {
    let polling = async {
        while !condition().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(60), polling)
        .await
        .unwrap_or_else(|_| panic!("timed out after 60 s waiting until: {what}"));
}
