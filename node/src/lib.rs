//! Assembles a Meridian node from the server's crates. The binary and the tests start it alike.
//!
//! ARCHITECTURE.md shows the crates. Each adds its services and tasks to one `Registry`.

mod outdated;
mod runtime;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_admission::access::AccessControl;
use meridian_admission::access::oidc::OidcProvider;
use meridian_admission::access::oidc::code_flow::CodeFlow;
use meridian_admission::ingress::peers::serve_peers;
use meridian_admission::registry::Registry;
use meridian_chat_api::invitations::Inviter;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::Driver;
use meridian_environment::apply_observer::{ApplyTraceWriter, InvariantObserver};
use meridian_environment::env::{ApplyObserver, Connections, Environment, Network};
use meridian_environment::settings::NodeSettings;
use meridian_environment::tasks::Tasks;
use meridian_environment::tls::Tls;
use meridian_integrations::IntegrationError;
use meridian_maintenance::acme::{AcmeClient, AcmeSettingsError};
use meridian_maintenance::backup::reject_newer_data;
use meridian_maintenance::{MaintenanceError, exporter};
use meridian_raft::{
    NodeId, RaftGroup, RaftRole, RebuildObstacle, RulesError, StartError, Timing, TimingError,
};
use meridian_runtime::spawn_task;
use meridian_tls::TlsError;
use meridian_web::server::{ClientPort, serve_clients};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;

pub use self::outdated::wait_for_rebuild;
pub use self::runtime::build_runtime;

/// Time allowed to write the counts of invitations before a stop.
const LAST_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that shutdown waits for agent sessions and writes to finish.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Time that shutdown waits for the last metrics. The exporter itself times out after five seconds.
const METRICS_FLUSH_TIMEOUT: Duration = Duration::from_secs(6);

/// An error starting a node.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// No valid timing can be derived from the settings.
    #[error("round-trip-ms: {0}")]
    Timing(#[from] TimingError),
    /// Raft or the data directory failed.
    #[error(transparent)]
    Raft(#[from] StartError),
    /// The data directory needs other rules, and the peers cannot replace it yet.
    #[error("{refusal}. No rebuild yet: {obstacle}")]
    Outdated {
        /// The reason why the node did not start.
        refusal: RulesError,
        /// The reason why it is not rebuilt.
        obstacle: RebuildObstacle,
    },
    /// An address cannot be listened on.
    #[error("{flag} {address}: {why}")]
    Listen {
        /// The flag.
        flag: &'static str,
        /// Its value.
        address: SocketAddr,
        /// The cause.
        why: std::io::Error,
    },
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The ACME settings are invalid.
    #[error(transparent)]
    Acme(#[from] AcmeSettingsError),
    /// A port would be reachable from other machines without TLS.
    #[error(
        "{flag} {address}: other machines can reach this address, and there is no TLS. Listen on \
         127.0.0.1, or set --cert, --key and --ca. To create them: meridian certs init && \
         meridian certs node {id} --address HOST"
    )]
    TlsRequired {
        /// The flag.
        flag: &'static str,
        /// Its value.
        address: SocketAddr,
        /// This node.
        id: NodeId,
    },
    /// A feature's settings are invalid.
    #[error(transparent)]
    Feature(#[from] IntegrationError),
    /// The settings for backups or for joining are invalid.
    #[error(transparent)]
    Ops(#[from] MaintenanceError),
    /// The OIDC settings are invalid.
    #[error("{0}")]
    Oidc(String),
    /// The apply trace file cannot be created.
    #[error("--apply-trace {0}: {1}")]
    ApplyTrace(std::path::PathBuf, std::io::Error),
    /// Metrics cannot be set up.
    #[error("metrics: {0}")]
    Metrics(String),
}

/// A running node.
pub struct Node {
    driver: Arc<Driver>,
    group: RaftGroup,
    /// The bound client address.
    pub listen: SocketAddr,
    /// The bound peer address.
    pub peer_listen: SocketAddr,
    /// The bound metrics address, if any.
    pub metrics_listen: Option<SocketAddr>,
    tasks: Tasks,
    inviter: Arc<Inviter>,
    /// The tasks that finish their calls in flight after the stop.
    finishing: TaskTracker,
    metrics_task: JoinHandle<()>,
}

impl Node {
    /// Opens the data directory, starts Raft, and serves.
    ///
    /// # Errors
    /// [`NodeError`]; nothing is left running.
    pub fn start(
        settings: &NodeSettings,
        env: Environment,
    ) -> BoxFuture<'_, Result<Self, NodeError>> {
        // A future is compiled in the crate that polls it. Boxing compiles the node once, not in
        // every program.
        Self::assemble(settings, env).boxed()
    }

    async fn assemble(settings: &NodeSettings, mut env: Environment) -> Result<Self, NodeError> {
        let timing = Timing::derive(settings.worst_round_trip_ms(), settings.fsync_p999_ms)?;
        let tls = Tls::open(settings)?;
        let acme = AcmeClient::open(settings, tls.as_ref())?;
        let network = env.network.clone();
        if tls.is_none() {
            check_ports_are_private(settings, &*network)?;
        }

        // Bind first: an address in use is the most common mistake and the cheapest to detect.
        let (clients, listen) = bind_port(&*network, "--listen", settings.listen).await?;
        let (peers, peer_listen) =
            bind_port(&*network, "--peer-listen", settings.peer_listen).await?;
        let (scrapes, metrics_listen) = match settings.metrics_listen {
            Some(address) => Some(bind_port(&*network, "--metrics-listen", address).await?),
            None => None,
        }
        .unzip();

        env.apply_observer = select_apply_observer(settings, &env)?;
        let (context, machine) = NodeContext::new(settings, env, timing, tls);
        let mut registry = Registry::default();
        let integrations = meridian_integrations::install(&context, &mut registry).await?;
        let reporting = meridian_reports::install(&context, &mut registry);
        let backups = meridian_maintenance::install(
            &context,
            &integrations,
            acme,
            peer_listen,
            &mut registry,
        )?;
        let oidc = OidcProvider::open(&settings.access.sign_on, network, context.requires_auth());
        let oidc = oidc.map_err(NodeError::Oidc)?;
        let code_flow = CodeFlow::open(oidc.clone(), &settings.web, context.secrets.clone());
        let access = AccessControl::install(&context, oidc, &mut registry);
        let inviter =
            meridian_chat_api::install(&context, &integrations, reporting.clone(), &mut registry);
        meridian_admin_api::install(
            &context,
            &integrations,
            reporting.clone(),
            &backups,
            access.clone(),
            &mut registry,
        );

        let start = context.start_raft(machine, reject_newer_data);
        let (group, scrapes) = exporter::explain_stuck_start(&context, scrapes, start).await;
        let group = group?;
        let exporters = exporter::start_exporters(&context, reporting, backups.schedule, scrapes);
        let metrics_task = spawn_task(exporters.map_err(NodeError::Metrics)?);

        let parts = registry.into_parts(context.driver.clone());
        let runtime = Handle::current();
        let mut tasks = Tasks::default();
        tasks.spawn(&runtime, serve_peers(&context, &group, peers));
        for task in parts.tasks {
            tasks.spawn(&runtime, task);
        }

        let port = ClientPort {
            connections: clients,
            routes: parts.routes,
            access,
            code_flow,
        };
        let client_runtime = context.env.client_runtime.as_ref().unwrap_or(&runtime);
        tasks.spawn(
            client_runtime,
            serve_clients(&context, inviter.clone(), port),
        );

        meridian_integrations::secrets::log_secret_problems(&context);
        log_start(&context, listen, peer_listen);
        Ok(Self {
            driver: context.driver,
            group,
            listen,
            peer_listen,
            metrics_listen,
            tasks,
            inviter,
            finishing: parts.finishing,
            metrics_task,
        })
    }

    /// Returns the driver, for programs that embed the node.
    pub fn driver(&self) -> &Arc<Driver> {
        &self.driver
    }

    /// Waits until Raft or a background task fails, and returns the reason: a disk error or a bug.
    /// A rebuild ends the wait too. The node then serves no clients and must be stopped.
    pub fn wait_failure(&self) -> BoxFuture<'_, String> {
        let failed = async {
            let why = tokio::select! {
                why = self.group.wait_stopped() => why,
                () = self.group.wait_rebuild_due() => "its replica is rebuilt at its next start".to_owned(),
                () = self.tasks.wait_panic() => "a background task panicked; see the log".to_owned(),
            };
            // Agents and visitors go to other nodes at once.
            self.driver.lifecycle().set_not_ready();
            self.driver.lifecycle().stop();
            why
        };
        failed.boxed()
    }

    /// Shuts down gracefully:
    ///
    /// 1. Stops accepting agents and transfers leadership.
    /// 2. Sends agents to other nodes and marks their sessions lost.
    /// 3. Finishes the deliveries and writes in flight.
    /// 4. Stops Raft and the servers, and flushes metrics.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        self.shutdown().boxed()
    }

    async fn shutdown(self) {
        // At a barrier nothing can be written, and all nodes restart together.
        let is_open = self.group.gate().next.is_none();
        let flush = tokio::time::timeout(LAST_FLUSH_TIMEOUT, self.inviter.flush_counts());
        if is_open && !matches!(flush.await, Ok(Ok(()))) {
            tracing::warn!("shutdown dropped the newest counts of invitations");
        }

        self.driver.lifecycle().begin_shutdown();
        if is_open && self.group.status().role == RaftRole::Leader {
            let drains = self.driver.state().meta().drains.clone();
            let stays = |id: NodeId| !drains.contains_key(&id);
            if let Err(e) = self.group.transfer_to_best_candidate(stays).await {
                tracing::warn!(error = %e, "leadership transfer failed");
            }
        }
        self.driver.lifecycle().stop();
        let mut sessions = self.driver.sessions().watch_count();
        let ended = async {
            // Its sender lives as long as the driver.
            let _ = sessions.wait_for(|n| *n == 0).await;
            self.finishing.wait().await;
            self.driver.write_queue().wait_idle().await;
        };
        if tokio::time::timeout(STOP_TIMEOUT, ended).await.is_err() {
            tracing::warn!(
                "shutdown interrupted sessions or writes in flight; other nodes will recover them"
            );
        }
        self.group.shutdown().await;
        // Abort the servers: a client that does not read could keep one running.
        self.tasks.shutdown().await;
        let mut metrics_task = self.metrics_task;
        if tokio::time::timeout(METRICS_FLUSH_TIMEOUT, &mut metrics_task)
            .await
            .is_err()
        {
            tracing::warn!("timed out waiting for a metrics reader");
            metrics_task.abort();
        }
    }

    /// Stops without a graceful shutdown. A simulated crash calls this after removing the disk and
    /// the network.
    pub fn abandon(self) {
        self.tasks.abort();
        self.metrics_task.abort();
        self.driver.lifecycle().stop();
        spawn_task(async move { self.group.shutdown().await });
    }
}

/// Rejects an address that other machines can reach, for a node without TLS.
fn check_ports_are_private(
    settings: &NodeSettings,
    network: &dyn Network,
) -> Result<(), NodeError> {
    let ports = [
        ("--listen", Some(settings.listen)),
        ("--peer-listen", Some(settings.peer_listen)),
        ("--metrics-listen", settings.metrics_listen),
    ];

    for (flag, address) in ports {
        if let Some(address) = address
            && !network.is_private(&address.ip().to_string())
        {
            let id = settings.node_id;
            return Err(NodeError::TlsRequired { flag, address, id });
        }
    }
    Ok(())
}

/// Listens on the address of a flag, and returns the bound address too.
async fn bind_port(
    network: &dyn Network,
    flag: &'static str,
    address: SocketAddr,
) -> Result<(Connections, SocketAddr), NodeError> {
    let bound = network.listen(address).await;
    bound.map_err(|why| NodeError::Listen { flag, address, why })
}

/// Returns the observer that the settings or the environment select, if any.
fn select_apply_observer(
    settings: &NodeSettings,
    env: &Environment,
) -> Result<Option<Arc<dyn ApplyObserver>>, NodeError> {
    if let Some(path) = &settings.apply_trace {
        let writer =
            ApplyTraceWriter::new(path).map_err(|why| NodeError::ApplyTrace(path.clone(), why))?;
        return Ok(Some(Arc::new(writer)));
    }
    let checks = settings.check_invariants;
    let checks = checks.then(|| Arc::new(InvariantObserver) as Arc<dyn ApplyObserver>);
    Ok(env.apply_observer.clone().or(checks))
}

fn log_start(context: &NodeContext, listen: SocketAddr, peer_listen: SocketAddr) {
    if !context.requires_auth() {
        tracing::warn!(
            "there is no TLS and no authentication: local users can read the traffic and have \
             full access; enable both with --cert, --key and --ca"
        );
    } else if context.tls.is_none() {
        tracing::warn!(
            "there is no TLS: local users can read the traffic; enable it with --cert, --key and \
             --ca"
        );
    }

    tracing::info!(
        node = context.settings.node_id,
        region = %context.settings.region,
        %listen,
        peers = %peer_listen,
        failover_ms_max = context.timing.failover_bound().as_millis() as u64,
        "node started"
    );
}
