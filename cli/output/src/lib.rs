//! The output of the `meridian` command: tables, JSON, YAML, errors and exit codes.
//!
//! This crate makes no calls and knows no commands.

pub mod error;
pub mod json;
pub mod output;
pub mod render;
pub mod time;
