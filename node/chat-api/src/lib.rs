//! The services that visitors, agents and supervisors use in a chat.
#![recursion_limit = "256"]

mod agent;
mod chat_stream;
mod contacts;
pub mod conversation;
mod drain;
mod names;
mod pages;
mod source_limits;
mod supervisor;
mod thread;
mod visitor;
mod visitor_presence;
mod wallboard;

use std::sync::Arc;

use meridian_admission::registry::Registry;
use meridian_engine::context::NodeContext;
use meridian_integrations::Features;

use self::visitor_presence::VisitorPresence;

/// Adds the services of this crate to a node.
pub fn install(context: &NodeContext, features: &Features, registry: &mut Registry) {
    let presence = Arc::<VisitorPresence>::default();

    agent::install(context, registry);
    contacts::install(context, registry);
    conversation::install(context, features, presence.clone(), registry);
    pages::install(context, registry);
    supervisor::install(context, registry);
    visitor::install(context, features, presence, registry);
}
