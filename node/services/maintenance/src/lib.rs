//! Maintains the cluster and its data: timers, certificates, archives, backups and metrics.
#![recursion_limit = "256"]

pub mod acme;
mod archive;
pub mod backup;
mod barrier;
mod change_log;
mod divergence;
pub mod exporter;
pub mod isolation;
mod join_request;
mod lag;
mod node_urls;
pub mod offline;
mod orphans;
mod outage;
mod placement;
mod promotion;
mod start;
mod stuck_entry;
mod succession;
pub mod timers;

use std::net::SocketAddr;
use std::sync::Arc;

use meridian_admission::registry::Registry;
use meridian_blob_store::BackupStoreError;
use meridian_engine::context::NodeContext;
use meridian_integrations::Integrations;
use meridian_telemetry::logging;
use meridian_time::Millis;

use self::acme::AcmeClient;
pub use self::archive::format_day;
use self::backup::schedule::BackupSchedule;
use self::backup::source::BackupSource;
use self::join_request::JoinClient;

/// The backups of a node.
pub struct Backups {
    /// Prepares a backup on request.
    pub source: Arc<BackupSource>,
    /// Writes backups regularly; `None` without `--backup-to`.
    pub schedule: Option<Arc<BackupSchedule>>,
}

/// An invalid setting of a maintenance task.
#[derive(Debug, thiserror::Error)]
pub enum MaintenanceError {
    /// The backup store's location is invalid.
    #[error("--backup-to: {0}")]
    Backups(BackupStoreError),
    /// The join settings are invalid.
    #[error("{0}")]
    Join(String),
}

/// Adds the maintenance tasks to a node that its peers reach at `peer_listen`.
///
/// # Errors
/// [`MaintenanceError`].
pub fn install(
    context: &NodeContext,
    integrations: &Integrations,
    acme: Option<AcmeClient>,
    peer_listen: SocketAddr,
    registry: &mut Registry,
) -> Result<Backups, MaintenanceError> {
    let NodeContext {
        driver,
        settings,
        timing,
        ..
    } = context;
    let source = BackupSource::new(context, integrations.attachments.clone());
    let schedule = BackupSchedule::open(&source, settings).map_err(MaintenanceError::Backups)?;
    let join_client =
        JoinClient::new(settings, peer_listen, &context.dial).map_err(MaintenanceError::Join)?;

    stuck_entry::start_watching(driver);
    registry.add_task(timers::run_ticks(driver.clone()));
    registry.add_task(timers::detect_lost_nodes(
        driver.clone(),
        timing.node_lost_after(),
    ));
    registry.add_restarting_task("schedule refresh", driver, timers::run_schedule_refresh);
    registry.add_task(timers::create_token_secret(driver.clone()));
    registry.add_task(barrier::expire_old_log(driver.clone()));
    registry.add_task(placement::run_placement(driver.clone()));
    registry.add_task(driver.clone().run_storage_settlements());
    registry.add_task(orphans::reap_orphans(driver.clone()));
    registry.add_task(archive::propose_runs(
        driver.clone(),
        Millis::new(settings.archive_interval_ms),
    ));
    registry.add_restarting_task("archive run", driver, archive::execute_runs);
    registry.add_restarting_task("archive scrub", driver, archive::scrub_files);
    registry.add_restarting_task("archive repair", driver, archive::repair_files);
    registry.add_task(isolation::monitor_isolation(driver.clone(), timing.clone()));
    registry.add_task(outage::monitor_outages(driver.clone(), context.tls.clone()));
    if let Some(clients) = &context.env.client_runtime {
        registry.add_task(lag::report_lag(driver.clone(), clients.clone()));
    }
    registry.add_task(divergence::monitor_divergence(driver.clone()));
    registry.add_task(succession::monitor_successors(driver.clone()));
    registry.add_task(succession::announce_succession(driver.clone()));
    registry.add_task(promotion::run_promotions(driver.clone()));
    registry.add_task(node_urls::announce_node_url(
        driver.clone(),
        settings.web.node_url.clone(),
    ));
    registry.add_task(start::announce_start(driver.clone()));

    // A simulated node has no log of its own, and need not pay for one.
    if logging::current_filter().is_ok() {
        registry.add_restarting_task("change log", driver, change_log::log_changes);
    }
    if let Some(schedule) = schedule.clone() {
        let backups = move || schedule.clone().run_backups();
        registry.add_restarting_task("backups", driver, move |driver| {
            divergence::run_unless_retired(driver, backups.clone())
        });
    }
    if let Some(join_client) = join_client {
        registry.add_task(join_client.run(driver.clone()));
    }
    if let Some(acme) = acme {
        registry.add_task(acme.run(driver.clone()));
    }
    if let Some(tls) = &context.tls {
        registry.add_task(tls.clone().run_reload());
    }
    Ok(Backups { source, schedule })
}
