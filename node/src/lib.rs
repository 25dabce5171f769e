//! A Meridian node: everything around the pure routing core.
//!
//! Imports point down this list:
//!
//! 1. Assembly: `node`, `offline`, `exporter`.
//! 2. The API: `services`, `web`.
//! 3. Admission: `ingress`, `access`.
//! 4. `background`, then `attachments`, `email` and `transcript`.
//! 5. Writes and reads: `driver`.
//! 6. The replicated state: `replica`, `subscriptions`, `convert`.
//! 7. Leaves, such as `settings`, `metrics`, `status` and `env`.

pub mod access;
pub mod apply_observer;
pub mod attachments;
pub mod background;
pub mod backup;
pub mod card_numbers;
pub mod cluster_time;
pub mod convert;
pub mod credentials;
pub mod diagnostics;
pub mod dial;
pub mod driver;
pub mod email;
pub mod env;
mod exporter;
pub mod grants;
pub mod ingress;
pub mod language;
pub mod leadership;
pub mod logging;
pub mod membership;
pub mod metrics;
pub mod node;
pub mod offline;
pub mod otlp;
mod protocol;
mod replay;
pub mod replica;
pub mod services;
pub mod sessions;
pub mod settings;
mod status;
pub mod subscriptions;
mod tasks;
pub mod telemetry;
pub mod tls;
pub mod transcript;
pub mod typing;
pub mod visitor_presence;
pub mod web;

pub use meridian_calendar as calendar;
