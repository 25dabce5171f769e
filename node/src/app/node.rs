//! Assembles a node. The binary and the tests start it the same way.

mod clients;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_connectors::http::FilteredHttpClient;
use meridian_raft::{GroupConfig, NodeId, RaftGroup, RaftRole, StartError, Timing, TimingError};
use meridian_routing::command::Command;
use meridian_tls::TlsError;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use self::clients::serve_clients;
use crate::admission::access::AccessControl;
use crate::admission::access::oidc::OidcProvider;
use crate::admission::access::oidc::code_flow::CodeFlow;
use crate::admission::ingress::calls::CallLimitLayer;
use crate::admission::ingress::proxies::TrustedProxies;
use crate::admission::ingress::{PerAddressLimit, connection_limiter};
use crate::api::services::backup::BackupHandler;
use crate::api::services::deliveries::DeliveryHandler;
use crate::api::services::email::EmailHandler;
use crate::api::services::files::FileHandler;
use crate::api::services::{admin, conversation, visitor};
use crate::api::web::WebLayer;
use crate::api::web::pages::PageServer;
use crate::app::exporter::{self, METRICS_CONNECTIONS_MAX};
use crate::base::apply_observer::{ApplyTraceWriter, InvariantObserver};
use crate::base::dial::PeerDialer;
use crate::base::env::{ApplyObserver, Environment, MailServer};
use crate::base::metrics;
use crate::base::otlp;
use crate::base::settings::{LeadershipMode, NodeSettings};
use crate::base::tasks::Tasks;
use crate::base::tls::{ListenerKind, Tls};
use crate::engine::driver::{Driver, ForwardHandler, WriteError, WriteOrigin};
use crate::engine::history::HistoryReader;
use crate::engine::leadership::LeadershipTracker;
use crate::engine::local_replica::LocalReplica;
use crate::engine::prepare::prepare_command;
use crate::engine::replica::RoutingStateMachine;
use crate::engine::subscriptions::Subscriptions;
use crate::features::attachments::AttachmentStore;
use crate::features::bots::BotCaller;
use crate::features::channels::ChannelGateway;
use crate::features::email::Mailer;
use crate::features::email::smtp::{SmtpRelay, SmtpSettingsError};
use crate::features::hooks::HookCaller;
use crate::features::invitations::Inviter;
use crate::features::reporting::Reporting;
use crate::features::translation::TranslationCaller;
use crate::features::visitor_presence::VisitorPresence;
use crate::ops::acme::{AcmeClient, AcmeSettingsError};
use crate::ops::background::bot_turns::BotJobs;
use crate::ops::background::join_request::JoinClient;
use crate::ops::background::leader_jobs::run_leader_jobs;
use crate::ops::background::node_urls::announce_node_url;
use crate::ops::background::outbox::email::{EmailSender, announce_email_node};
use crate::ops::background::outbox::hooks::HookSender;
use crate::ops::background::translations::TranslationJobs;
use crate::ops::background::{archive, isolation, orphans, outbox, placement, promotion, timers};
use crate::ops::backup::schedule::BackupSchedule;
use crate::ops::backup::source::BackupSource;

/// Time allowed to write the counts of invitations before a stop.
const LAST_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Responses allowed in flight beyond the call limit, for rejections and pages.
const EXTRA_RESPONSES: usize = 10_000;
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
    /// The join settings are invalid.
    #[error("{0}")]
    Join(String),
    /// The attachment store's location is invalid.
    #[error("--attachments: {0}")]
    Attachments(meridian_blob_store::BackupStoreError),
    /// The backup store's location is invalid.
    #[error("--backup-to: {0}")]
    Backups(meridian_blob_store::BackupStoreError),
    /// The email settings are invalid.
    #[error(transparent)]
    Email(#[from] SmtpSettingsError),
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
    /// Closes once the outbox has no call in flight after the stop.
    deliveries: mpsc::Receiver<()>,
    metrics_task: JoinHandle<()>,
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

    async fn assemble(settings: &NodeSettings, env: Environment) -> Result<Self, NodeError> {
        let timing = Timing::derive(settings.worst_round_trip_ms(), settings.fsync_p999_ms)?;
        let tls = Tls::open(settings)?;
        let acme = AcmeClient::open(settings, tls.as_ref())?;
        let network = env.network.clone();
        let listeners = [
            ("--listen", Some(settings.listen)),
            ("--peer-listen", Some(settings.peer_listen)),
            ("--metrics-listen", settings.metrics_listen),
        ];
        let mut listeners = listeners
            .into_iter()
            .filter_map(|(flag, at)| Some((flag, at?)));
        let exposed = listeners.find(|(_, address)| !network.is_private(&address.ip().to_string()));
        if let Some((flag, address)) = exposed.filter(|_| tls.is_none()) {
            let id = settings.node_id;
            return Err(NodeError::TlsRequired { flag, address, id });
        }
        let collector = otlp::open_channel(settings, &*network).map_err(NodeError::Metrics)?;
        // Bind first: an address in use is the most common mistake and the cheapest to detect.
        let storage = env.storage.clone();
        let listen = async |flag, address| {
            let listening = network.listen(address).await;
            listening.map_err(|why| NodeError::Listen { flag, address, why })
        };
        let (clients, client_address) = listen("--listen", settings.listen).await?;
        let (peers, peer_address) = listen("--peer-listen", settings.peer_listen).await?;
        let scrapes = match settings.metrics_listen {
            Some(address) => {
                let (readers, address) = listen("--metrics-listen", address).await?;
                let listener = (ListenerKind::Metrics, tls.clone());
                let connections = connection_limiter::accept_clients(
                    readers,
                    METRICS_CONNECTIONS_MAX,
                    TrustedProxies::new(&[]),
                    listener,
                );
                Some((connections, address))
            }
            None => None,
        };

        let subscriptions = Arc::new(Subscriptions::default());
        let observer = select_apply_observer(settings, &env)?;
        let (machine, shared, progress) = RoutingStateMachine::new(
            (settings.node_id, settings.supported_feature_level),
            subscriptions.clone(),
            observer,
        );
        let leadership = LeadershipTracker::new(settings.leadership == LeadershipMode::Follow);
        let relay = SmtpRelay::open(settings, &*network).await?.map(Arc::new);
        let smtp_server = relay.clone().map(|relay| relay as Arc<dyn MailServer>);
        let mail_server = env.mail_server.clone().or(smtp_server);
        let http_client = env.http_client.clone().unwrap_or_else(|| {
            Arc::new(FilteredHttpClient::new(
                &settings.allow_private_destinations,
            ))
        });
        let clock = env.clock.clone();
        let derives_store = env.derives_store;
        let client_runtime = env.client_runtime.clone().unwrap_or_else(Handle::current);
        let replica = LocalReplica::new(shared);
        let history = HistoryReader::new(replica.clone());
        let driver = Driver::new(
            settings.node_id,
            env,
            replica.clone(),
            progress,
            subscriptions,
            leadership,
            &timing,
        );
        if let Some(mib) = settings.disk_reserve_mib {
            driver.set_disk_reserve(mib.saturating_mul(1 << 20));
        }
        let attachments = AttachmentStore::open(&driver, history.clone(), settings)
            .map_err(NodeError::Attachments)?;
        let bots = BotCaller::new(
            driver.clone(),
            history.clone(),
            http_client.clone(),
            settings,
        );
        let bots = Arc::new(bots);
        let backups = BackupSource::new(&driver, history.clone(), attachments.clone(), settings);
        let schedule = BackupSchedule::open(&backups, settings).map_err(NodeError::Backups)?;
        let translations = Arc::new(TranslationCaller::new(http_client.clone(), settings));
        let channels = Arc::new(ChannelGateway::new(
            driver.clone(),
            history.clone(),
            attachments.clone(),
            http_client.clone(),
            settings,
        ));
        let hook_caller = HookCaller::new(driver.clone(), history.clone(), http_client, settings);
        let hook_caller = Arc::new(hook_caller);
        let hook_sender = HookSender {
            driver: driver.clone(),
            history: history.clone(),
            caller: hook_caller.clone(),
        };
        let mailer = Mailer::new(history.clone(), attachments.clone(), settings);
        let email = EmailHandler::new(
            driver.clone(),
            history.clone(),
            attachments.clone(),
            settings,
        );
        let email = Arc::new(email);
        let files = Arc::new(FileHandler::new(
            driver.clone(),
            history.clone(),
            attachments.clone(),
            email.clone(),
            settings,
        ));
        let require_auth = tls.is_some() || settings.access.require_auth;
        let web = WebLayer::new(&settings.web, (!require_auth).then(|| network.clone()));
        let oidc = OidcProvider::open(&settings.access.sign_on, network.clone(), require_auth);
        let oidc = oidc.map_err(NodeError::Oidc)?;
        let code_flow = CodeFlow::open(oidc.clone(), &settings.web).map_err(NodeError::Oidc)?;
        let dial = Arc::new(PeerDialer::new(
            settings.peer_address_overrides(),
            network,
            tls.clone(),
        ));
        let join_client =
            JoinClient::new(settings, peer_address, &dial).map_err(NodeError::Join)?;
        let mut config = GroupConfig::new(
            settings.data_dir.clone(),
            storage,
            settings.cluster.clone(),
            settings.node_id,
            timing.clone(),
            dial.clone(),
        );
        config.snapshot_every = settings.snapshot_every;
        config.log_to_keep = settings.snapshot_every / 2;
        config.supported_feature_level = settings.supported_feature_level;
        config.clock = clock;
        config.replay_bytes = settings.replay_retention_mib.saturating_mul(1 << 20);
        meridian_storage::set_sync_observer(metrics::observe_sync);
        let group = RaftGroup::start(config, machine).await?;
        replica.attach_group(group.clone());

        if let Some(tls) = &tls {
            driver.attach_challenges(tls.challenges());
        }

        let mut tasks = Tasks::default();
        let peer_server = meridian_raft::peers::server()
            .add_service(group.peer_service(Arc::new(ForwardHandler(driver.clone()))));
        // Runs until aborted after Raft stops, so that forwarded writes in flight can finish.
        let peers = connection_limiter::accept_peers(peers, tls.clone());
        tasks.spawn(async move {
            if let Err(e) = peer_server.serve_with_incoming(peers).await {
                tracing::error!(error = %e, "the peer server failed");
            }
        });
        if let Some(oidc) = &oidc {
            tasks.spawn(oidc.clone().run_key_refresh());
        }
        let access = AccessControl::new(driver.clone(), &settings.access, oidc, require_auth);
        let access = Arc::new(access);
        let inviter = Inviter::new(driver.clone());
        tasks.spawn(inviter.clone().run_flushes());
        let pages = PageServer::new(
            driver.clone(),
            history.clone(),
            access.clone(),
            code_flow,
            inviter.clone(),
            &settings.web,
        );
        let listener = (ListenerKind::Clients, tls.clone());
        let proxies = TrustedProxies::new(&settings.trusted_proxies);
        let connections = connection_limiter::accept_clients(
            clients,
            settings.connections_max,
            proxies,
            listener,
        );
        let response_limit =
            PerAddressLimit::new(settings.calls_max.saturating_add(EXTRA_RESPONSES));
        let reporting = Reporting::new(driver.clone(), history.clone(), &settings.data_dir);
        if derives_store {
            tasks.spawn(reporting.clone().run_indexer());
        }
        let translation_jobs = TranslationJobs {
            history: history.clone(),
            caller: translations.clone(),
        };
        tasks.spawn(run_leader_jobs(driver.clone(), translation_jobs));
        let presence = Arc::<VisitorPresence>::default();
        let conversations = conversation::ConversationHandler::start(
            driver.clone(),
            history.clone(),
            presence.clone(),
            attachments.clone(),
            translations.clone(),
            settings.access.messages_per_second,
            &mut tasks,
        );
        let call_limit =
            CallLimitLayer::new(settings.calls_max).with_write_queue(driver.write_queue().clone());
        let client_server = serve_clients(
            driver.clone(),
            history.clone(),
            reporting.clone(),
            (
                admin::AdminHandler::new(
                    driver.clone(),
                    history.clone(),
                    settings.cluster.clone(),
                    dial,
                    files.clone(),
                    Arc::new(DeliveryHandler::new(
                        driver.clone(),
                        bots.clone(),
                        relay,
                        hook_caller,
                        channels.clone(),
                        translations,
                        settings,
                    )),
                    (
                        BackupHandler::new(backups, schedule.clone(), settings),
                        reporting.clone(),
                    ),
                ),
                visitor::VisitorHandler::new(
                    driver.clone(),
                    history.clone(),
                    presence,
                    email.clone(),
                    inviter.clone(),
                    settings,
                ),
                conversations,
                files,
                email,
            ),
            (connections, response_limit),
            (pages, web, call_limit, access),
        );
        tasks.spawn_on(&client_runtime, client_server);
        let (readers, metrics_listen) = scrapes.unzip();
        let exporters = exporter::start_exporters(
            &driver,
            settings,
            (readers, tls.clone()),
            collector,
            schedule.clone(),
            reporting.clone(),
        )
        .map_err(NodeError::Metrics)?;
        let metrics_task = tokio::spawn(exporters);
        tasks.spawn(timers::run_ticks(driver.clone()));
        tasks.spawn(timers::detect_lost_nodes(
            driver.clone(),
            timing.node_lost_after(),
        ));
        tasks.spawn(timers::run_schedule_refresh(driver.clone()));
        tasks.spawn(timers::raise_feature_level(driver.clone()));
        tasks.spawn(placement::run_placement(driver.clone()));
        tasks.spawn(run_leader_jobs(driver.clone(), BotJobs::new(bots)));
        let (delivering, deliveries) = mpsc::channel(1);
        tasks.spawn(announce_email_node(driver.clone(), mailer.is_some()));
        tasks.spawn(hook_sender.run(delivering.clone()));
        tasks.spawn(outbox::run_outbox(
            driver.clone(),
            channels,
            delivering.clone(),
        ));
        let email_sender = EmailSender::new(mailer, mail_server);
        tasks.spawn(outbox::run_outbox(driver.clone(), email_sender, delivering));
        if let Some(store) = attachments {
            tasks.spawn(store.run_sweeps());
        }
        tasks.spawn(driver.clone().run_storage_settlements());
        if let Some(schedule) = schedule {
            tasks.spawn(schedule.run_backups());
        }
        tasks.spawn(orphans::reap_orphans(driver.clone()));
        tasks.spawn(archive::propose_runs(
            driver.clone(),
            settings.archive_interval_ms,
        ));
        tasks.spawn(archive::execute_runs(driver.clone()));
        tasks.spawn(archive::scrub_files(driver.clone()));
        tasks.spawn(archive::repair_files(driver.clone()));
        tasks.spawn(isolation::monitor_isolation(driver.clone(), timing.clone()));
        tasks.spawn(promotion::run_promotions(driver.clone()));
        let node_url = settings.web.node_url.clone();
        tasks.spawn(announce_node_url(driver.clone(), node_url));
        if let Some(join_client) = join_client {
            tasks.spawn(join_client.run(driver.clone()));
        }
        tasks.spawn(announce_start(driver.clone()));
        if let Some(acme) = acme {
            tasks.spawn(acme.run(driver.clone()));
        }
        match tls {
            Some(tls) => tasks.spawn(tls.run_reload()),
            None if settings.access.require_auth => tracing::warn!(
                "there is no TLS: local users can read the traffic; enable it with --cert, --key \
                 and --ca"
            ),
            None => tracing::warn!(
                "there is no TLS and no authentication: local users can read the traffic and have \
                 full access; enable both with --cert, --key and --ca"
            ),
        }
        tracing::info!(node = settings.node_id, region = %settings.region, listen = %client_address, peers = %peer_address, failover_ms_max = timing.failover_bound().as_millis() as u64, "node started");
        Ok(Self {
            driver,
            group,
            listen: client_address,
            peer_listen: peer_address,
            metrics_listen,
            tasks,
            inviter,
            deliveries,
            metrics_task,
        })
    }

    /// Returns the driver, for programs that embed the node.
    pub fn driver(&self) -> &Arc<Driver> {
        &self.driver
    }

    /// Waits until Raft or a background task fails, and returns the reason: a disk error or a bug.
    /// The node then serves no clients and must be stopped.
    pub fn wait_failure(&self) -> BoxFuture<'_, String> {
        let failed = async {
            let why = tokio::select! {
                why = self.group.wait_stopped() => why,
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

    async fn shutdown(mut self) {
        let flushed = tokio::time::timeout(LAST_FLUSH_TIMEOUT, self.inviter.flush_counts()).await;
        if !matches!(flushed, Ok(Ok(()))) {
            tracing::warn!("shutdown dropped the newest counts of invitations");
        }

        self.driver.lifecycle().set_not_ready();
        if self.group.status().role == RaftRole::Leader {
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
            self.deliveries.recv().await;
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
}

impl Node {
    /// Stops without a graceful shutdown. A simulated crash calls this after removing the disk and
    /// the network.
    pub fn abandon(self) {
        self.tasks.abort();
        self.metrics_task.abort();
        self.driver.lifecycle().stop();
        tokio::spawn(async move { self.group.shutdown().await });
    }
}

/// Delay between attempts to announce this node's start.
const ANNOUNCE_RETRY: Duration = Duration::from_millis(200);

/// Marks the sessions of this node's previous run as lost, then marks the node ready.
async fn announce_start(driver: Arc<Driver>) {
    let node = driver.node_id();
    // All attempts share one id, so a late commit cannot affect agents who connected since.
    let id = driver.new_id();
    let mut last_error = String::new();
    loop {
        let actor = format!("node:{node}");
        let command = prepare_command(driver.replica(), Command::NodeLost { node });
        let written = driver.write(id.clone().into(), actor, WriteOrigin::default(), command);
        tokio::select! {
            written = written => match written {
                Ok(_) => return driver.lifecycle().set_ready(),
                // Raft has failed, and the node will stop.
                Err(WriteError::Stopping) => return,
                Err(e) => {
                    let why = e.to_string();
                    // Log only when the error changes.
                    if why != last_error {
                        tracing::info!(error = why, "waiting to join a cluster");
                        last_error = why;
                    }
                }
            },
            () = driver.lifecycle().stopped() => return,
        }
        // Avoid a busy loop if the write fails immediately.
        tokio::time::sleep(ANNOUNCE_RETRY).await;
    }
}

#[cfg(test)]
pub(crate) mod tests;
