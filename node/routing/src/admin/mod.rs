//! Executes the commands of operators: configuration, emergency closes, time and archive runs.

mod accounts;
mod archive;
mod checks;
mod configure;
mod emergency_close;
pub mod feature_level;
mod revocation;
mod set_time;
mod undo;
