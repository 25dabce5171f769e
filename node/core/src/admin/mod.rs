//! Executes the commands of operators: configuration, emergency closes, time and archive runs.

mod access;
mod archive;
mod checks;
mod configure;
mod emergency_close;
mod set_time;
mod undo;
