//! Records metrics, logs and traces. Every crate above the core can use it.

pub mod logging;
pub mod metrics;
pub mod traces;
