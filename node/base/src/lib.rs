//! The settings, credentials, statuses and telemetry that every crate of the server uses.

pub mod address;
pub mod apply_observer;
pub mod credentials;
pub mod delivery;
pub mod dial;
pub mod env;
pub mod identity;
pub mod logging;
pub mod media_types;
pub mod metrics;
pub mod origins;
pub mod otlp;
pub mod protocol;
pub mod rate_limit;
pub mod secrets;
pub mod settings;
pub mod source;
pub mod status;
pub mod tasks;
pub mod telemetry;
pub mod text;
pub mod tls;
pub mod unboxing;
