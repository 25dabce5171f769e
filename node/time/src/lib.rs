//! Durations as text, and the backoff between retries.
//!
//! The crate has no clock and no randomness, so the routing core can use it.

mod backoff;
mod text;

pub use backoff::Backoff;
pub use text::{DurationError, format_millis, format_rough, parse_millis};
