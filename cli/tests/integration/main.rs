//! Tests of the `meridian` program.
//!
//! They share one test program, which compiles faster than many.

mod support;

mod backup_store;
mod bots;
mod channels;
mod commands;
mod conversation;
mod coverage;
mod demo;
mod docs;
mod drill;
mod files;
mod hooks;
mod hung_reads;
mod json;
mod load;
mod output;
mod previews;
mod python;
mod real_nodes;
mod restore;
mod schedules;
mod settings;
mod tls;
mod top;
mod transport;
mod trial;
mod visitors;
