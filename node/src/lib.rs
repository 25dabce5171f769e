//! A Meridian node: everything around the pure routing core.

pub mod access;
mod blocking;
pub mod backup;
pub mod cluster_time;
pub mod otlp;
pub mod convert;
pub mod subscriptions;
pub mod dial;
pub mod drain;
pub mod driver;
pub mod env;
pub mod diagnostics;
pub mod ingress;
pub mod membership;
pub mod language;
pub mod leadership;
pub mod logging;
pub mod replica;
pub mod metrics;
pub mod node;
pub mod offline;
mod replay;
pub mod raft;
pub mod tls;
pub mod services;
pub mod sessions;
pub mod settings;
pub mod storage;
mod tasks;
pub mod telemetry;
pub mod timers;
pub mod visitor_presence;
pub mod web;
pub mod apply_observer;

pub use meridian_calendar as calendar;
