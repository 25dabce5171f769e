//! Serves the public API and the web pages.

pub mod diagnostics;
pub mod services;
pub mod web;
