//! Everything that changes the state or explains it, and so may call the [router](crate::router).
//!
//! These are `impl State` blocks that may call each other. Their methods are visible at most in
//! this module, unless other crates need them, so the router cannot call back.
//!
//! - [`apply`] executes a command, and lists the steps that follow each one.
//! - `retries` gives every copy of a request the verdict of the first.
//! - [`access`] rejects a command that its caller's credential does not cover.
//! - `edit` has every way to change a chat or an agent, and lists what follows an edit.
//! - [`offers`] turns the router's decisions into offers, and lets agents pull mail.
//! - `agents` has sessions, presence, breaks and load.
//! - `chats` follows a chat from its start to its close, through transfers and deferrals.
//! - `shifts` passes chats on at the end of a working day, or holds them for the next.
//! - `conversation` has messages, turns and the customer's clock, and email, messengers and bots.
//! - `events` emits the stream of facts for reports and hooks.
//! - [`admin`] has the configuration and the other commands of operators.
//! - [`explain`] gives the reasons for decisions, and estimates.
//! - [`invariants`] checks the result.

pub mod access;
pub mod admin;
mod agents;
pub mod apply;
mod chats;
mod conversation;
mod edit;
mod events;
pub mod explain;
pub mod invariants;
pub mod offers;
mod retries;
mod shifts;
