//! A Meridian node: everything around the pure routing core.
//!
//! Imports point down this list of layers:
//!
//! 1. [`app`] assembles a node and exports its metrics.
//! 2. [`api`] serves calls and web pages.
//! 3. [`ops`] runs background tasks, backups and replays.
//! 4. [`admission`] limits connections and checks credentials.
//! 5. [`features`] adds attachments, email, transcripts and the presence of visitors.
//! 6. [`engine`] writes, applies and reads the replicated state.
//! 7. [`base`] holds settings, the environment, statuses and telemetry.
// The futures of the write path nest deeper than the default allows.
#![recursion_limit = "256"]

pub mod admission;
pub mod api;
pub mod app;
pub mod base;
pub mod engine;
pub mod features;
pub mod ops;
