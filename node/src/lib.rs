//! A Meridian node: everything around the pure routing core.

pub mod access;
pub mod apply_observer;
pub mod backup;
pub mod cluster_time;
pub mod convert;
pub mod diagnostics;
pub mod dial;
pub mod drain;
pub mod driver;
pub mod env;
pub mod ingress;
pub mod language;
pub mod leadership;
pub mod logging;
pub mod membership;
pub mod metrics;
pub mod node;
pub mod offline;
pub mod otlp;
mod replay;
pub mod replica;
pub mod services;
pub mod sessions;
pub mod settings;
pub mod subscriptions;
mod tasks;
pub mod telemetry;
pub mod timers;
pub mod tls;
pub mod visitor_presence;
pub mod web;

pub use meridian_calendar as calendar;
