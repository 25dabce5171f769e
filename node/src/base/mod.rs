//! Settings and helpers that every layer may use.

pub mod address;
pub mod apply_observer;
pub mod credentials;
pub mod delivery;
pub mod dial;
pub mod env;
pub mod identity;
pub mod logging;
pub(crate) mod media_types;
pub mod metrics;
pub mod origins;
pub mod otlp;
pub(crate) mod protocol;
pub mod secrets;
pub mod settings;
pub(crate) mod source;
pub(crate) mod status;
pub(crate) mod tasks;
pub mod telemetry;
pub(crate) mod text;
pub mod tls;
