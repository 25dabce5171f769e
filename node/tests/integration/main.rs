//! Tests of real node processes.
//!
//! They share one test program, which compiles faster than many. Tests that need the machine or
//! the process to themselves have their own programs.

mod browser;
#[allow(dead_code)] // Shared with the hostile tests.
#[path = "../cluster/mod.rs"]
mod cluster;
mod collector;
mod curl;
mod prometheus;

mod access;
mod archive;
mod backup;
mod books;
mod bot_calls;
mod clients;
mod dashboards;
mod files;
mod hooks;
mod isolation;
mod kill;
mod lag;
mod languages;
mod leadership;
mod lifecycle;
mod logging;
mod oidc;
mod pages;
mod replay;
mod reports;
mod runtimes;
mod scenarios;
mod search;
mod sessions;
mod sign_in_links;
mod stolen_backup;
mod trace;
mod visitors;
mod web;
