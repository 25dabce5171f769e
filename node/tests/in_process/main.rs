//! Tests of nodes that run in the test's own process, so that a test can reach their state.

#[path = "../support/mod.rs"]
mod support;

mod access;
mod health;
mod journal;
mod runtimes;

use support::{browser, curl};
