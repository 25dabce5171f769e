//! Tests of real node processes.
//!
//! They share one test program, which compiles faster than many. Tests that call into a running
//! node belong to `in_process`, so that this program need not link the server.

mod change_log;
mod cluster;
mod collector;
mod prometheus;
#[path = "../support/mod.rs"]
mod support;

mod archive;
mod backup;
mod books;
mod bot_calls;
mod clients;
mod damage;
mod dashboards;
mod data_directory;
mod files;
mod hooks;
mod hostile;
mod isolation;
mod lag;
mod languages;
mod leadership;
mod lifecycle;
mod logging;
mod observe;
mod oidc;
mod pages;
mod poison;
mod rebuild;
mod references;
mod removal;
mod replay;
mod reports;
mod scenarios;
mod search;
mod sessions;
mod sign_in_links;
mod stolen_backup;
mod succession;
mod trace;
mod upgrade;
mod visitors;
mod web;

use support::{browser, curl};
