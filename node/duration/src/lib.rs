//! Durations as text, and the backoff between retries.
//!
//! The crate has no clock and no randomness, so the routing core can use it.

mod text;

pub use text::{DurationError, format_millis, format_rough, parse_millis};
