//! Tests of the `meridian` program.
//!
//! They share one test program, which compiles faster than many. Tests that need the machine or
//! the process to themselves have their own programs.

#[path = "../support/mod.rs"]
mod support;

mod backup_store;
mod bots;
mod channels;
mod commands;
mod conversation;
mod coverage;
mod docs;
mod files;
mod hooks;
mod json;
mod load;
mod output;
mod real_nodes;
mod restore;
mod schedules;
mod settings;
mod tls;
mod top;
mod transport;
mod trial;
mod visitors;
