//! Commands under "Configuration" in the help.

pub mod apply;
pub mod config;
pub mod coverage;
pub mod plan;
pub mod schedules;
pub mod topics;
