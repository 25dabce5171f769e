//! Simulates people on the real routing core, in virtual time.
//!
//! The one [`simulator`] serves [`plan`], the [`example`] week and the benchmark of routing quality.

pub mod chance;
pub mod example;
pub mod measurement;
pub mod plan;
pub mod runs;
pub mod simulator;
