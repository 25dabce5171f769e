//! Executes and records administrative commands.

mod access;
mod audit;
mod emergency_close;
mod nodes;
mod pin;
mod version;
