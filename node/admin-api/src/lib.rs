//! The services with which operators and supervisors run a cluster and its team.
#![recursion_limit = "256"]

mod access;
mod accounts;
mod backup;
mod calendar;
mod certificates;
mod desk_change;
mod desk_edits;
mod diagnostics;
mod diff;
mod field_changes;
mod leadership;
mod members;
mod nodes;
pub mod plan;
mod plan_service;
mod privacy;
mod roster;
mod scope;
mod service;
pub mod settings;
mod succession;
mod time;
mod upgrade;

use std::sync::Arc;

use meridian_admission::access::AccessControl;
use meridian_admission::registry::Registry;
use meridian_engine::context::NodeContext;
use meridian_integrations::Integrations;
use meridian_maintenance::Backups;
use meridian_reports::Reporting;

/// Adds the services of this crate to a node.
pub fn install(
    context: &NodeContext,
    integrations: &Integrations,
    reporting: Arc<Reporting>,
    backups: &Backups,
    access_control: Arc<AccessControl>,
    registry: &mut Registry,
) {
    access::install(context, access_control.clone(), registry);
    accounts::install(context, access_control, registry);
    plan_service::install(context, registry);
    privacy::install(context, integrations, registry);
    roster::install(context, registry);
    settings::install(context, registry);
    service::install(context, integrations, reporting, backups, registry);
}
