//! A node, put together; the binary and the tests start it the same way.

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use meridian_proto::livechat::v1::access_service_server::{self, AccessServiceServer};
use meridian_proto::livechat::v1::admin_service_server::{self, AdminServiceServer};
use meridian_proto::livechat::v1::agent_service_server::{self, AgentServiceServer};
use meridian_proto::livechat::v1::supervisor_service_server::{self, SupervisorServiceServer};
use meridian_proto::livechat::v1::visitor_service_server::{self, VisitorServiceServer};
use meridian_routing::command::Command;
use meridian_tls::TlsError;
use tokio::task::JoinHandle;
use tonic::codegen::http;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::ServiceBuilder;
use tower::util::{MapRequestLayer, MapResponseLayer};

use crate::access::AccessLayer;
use crate::access::oidc::OidcProvider;
use crate::collector;
use crate::delivery::Delivery;
use crate::dial::Dial;
use crate::driver::{WriteError, Driver, ForwardHandler, WriteOrigin};
use crate::env::{Environment, ApplyObserver};
use crate::ingress::PerAddressLimit;
use crate::ingress::calls::CallLimitLayer;
use crate::ingress::connection_limiter::{self, ClientConnection};
use crate::ingress::proxies::TrustedProxies;
use crate::ingress::serve::serve_http;
use crate::membership::{self, JoinClient};
use crate::leadership::{self, LeadershipTracker};
use crate::replica::RoutingStateMachine;
use crate::metrics::{self, METRICS_CONNECTIONS_MAX};
use crate::raft::{self, Group, GroupConfig, NodeId, Role, StartError, Timing, TimingError};
use crate::secure::{Door, Tls};
use crate::services::{
    self, ADMIN_BYTES_MAX, MESSAGE_BYTES_MAX, admin, agent, supervisor, visitor,
};
use crate::sessions;
use crate::settings::{Leading, Settings};
use crate::tasks::Tasks;
use crate::timers;
use crate::web::{self, Web};
use crate::apply_observer::{InvariantObserver, ApplyTraceWriter};

/// Answers that may be on their way beside those of the calls that may be open: refusals, and pages.
const ANSWERS_MORE: usize = 10_000;
/// How long a node that stops waits for its agents' sessions and its writes to be brought to an end.
const STOP_WITHIN: Duration = Duration::from_secs(5);
/// How long it then waits for its last figures to be taken; the exporter itself gives up after five seconds.
const FIGURES_WITHIN: Duration = Duration::from_secs(6);

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The round trip given makes no working times.
    #[error("round-trip-ms: {0}")]
    Timing(#[from] TimingError),
    /// Raft or the data directory.
    #[error(transparent)]
    Raft(#[from] StartError),
    /// An address cannot be listened on.
    #[error("{flag} {address}: {why}")]
    Listen {
        /// Which setting.
        flag: &'static str,
        /// Its value.
        address: SocketAddr,
        /// What the system says.
        why: std::io::Error,
    },
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// Other machines could listen in.
    #[error(
        "{flag} {address}: other machines reach this, and there is no TLS. Give --cert, --key and --ca; these make them: meridian certs init && meridian certs node {id} --address HOST. Or listen on 127.0.0.1"
    )]
    InTheClear {
        /// Which setting.
        flag: &'static str,
        /// Its value.
        address: SocketAddr,
        /// This node.
        id: NodeId,
    },
    /// It cannot ask to be taken in as it is told to.
    #[error("{0}")]
    Join(String),
    /// The company's sign-on cannot be believed as it is told to.
    #[error("{0}")]
    SignOn(String),
    /// The witness's file cannot be made.
    #[error("--witness {0}: {1}")]
    Witness(std::path::PathBuf, std::io::Error),
    /// Metrics cannot be set up.
    #[error("metrics: {0}")]
    Metrics(String),
}

/// A node that runs.
pub struct Node {
    driver: Arc<Driver>,
    group: Group,
    /// Where clients connect.
    pub listen: SocketAddr,
    /// Where peers connect.
    pub peer_listen: SocketAddr,
    /// Where metrics are served.
    pub metrics_listen: Option<SocketAddr>,
    tasks: Tasks,
    figures: JoinHandle<()>,
}

/// Who sees what the node comes to, if anybody does.
fn witness(settings: &Settings, env: &Environment) -> Result<Option<Arc<dyn ApplyObserver>>, NodeError> {
    if let Some(path) = &settings.witness {
        let written = ApplyTraceWriter::new(path).map_err(|why| NodeError::Witness(path.clone(), why))?;
        return Ok(Some(Arc::new(written)));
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
    pub fn start(settings: &Settings, env: Environment) -> BoxFuture<'_, Result<Self, NodeError>> {
        // Who polls a future has it compiled, with all that it calls: boxed here, a node is compiled once, with this
        // library, and not for each program that starts one.
        Self::open(settings, env).boxed()
    }

    async fn open(settings: &Settings, env: Environment) -> Result<Self, NodeError> {
        let timing = Timing::derive(settings.round_trip_ms, settings.slowest_sync_ms)?;
        let tls = Tls::open(settings)?;
        let network = env.network.clone();
        let asked = [
            ("--listen", Some(settings.listen)),
            ("--peer-listen", Some(settings.peer_listen)),
            ("--metrics-listen", settings.metrics_listen),
        ];
        let mut asked = asked.into_iter().filter_map(|(flag, at)| Some((flag, at?)));
        let open = asked.find(|(_, address)| !network.is_private(&address.ip().to_string()));
        if let Some((flag, address)) = open.filter(|_| tls.is_none()) {
            let id = settings.node_id;
            return Err(NodeError::InTheClear { flag, address, id });
        }
        let collector = collector::open(settings, &*network).map_err(NodeError::Metrics)?;
        // Addresses first: a taken one is the commonest mistake and the cheapest to find.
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
                let by = (Door::Pages, tls.clone());
                let guests = connection_limiter::accept_clients(readers, METRICS_CONNECTIONS_MAX, TrustedProxies::new(&[]), by);
                Some((guests, address))
            }
            None => None,
        };

        let delivery = Arc::new(Delivery::default());
        let witness = witness(settings, &env)?;
        let (machine, shared, progress) = RoutingStateMachine::new(
            (settings.node_id, settings.supported_feature_level),
            delivery.clone(),
            witness,
        );
        let leadership = LeadershipTracker::new(settings.leadership == Leading::Follow);
        let clock = env.clock.clone();
        let driver = Driver::new(
            settings.node_id,
            env,
            shared,
            progress,
            delivery,
            leadership,
            &timing,
        );
        let asks = tls.is_some() || settings.access.check_access;
        let web = Web::new(&settings.web, (!asks).then(|| network.clone()));
        let sign_on = OidcProvider::open(&settings.access.sign_on, network.clone(), asks);
        let sign_on = sign_on.map_err(NodeError::SignOn)?;
        let dial = Arc::new(Dial::new(settings.dial_map(), network, tls.clone()));
        let ask = JoinClient::new(settings, peer_address, &dial).map_err(NodeError::Join)?;
        let mut config = GroupConfig::new(
            settings.data.clone(),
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
        config.past_bytes = settings.past_mib.saturating_mul(1 << 20);
        let group = Group::start(config, machine).await?;
        driver.attach_group(group.clone());

        let mut tasks = Tasks::default();
        let peer_server = raft::peers::server()
            .add_service(group.peer_service(Arc::new(ForwardHandler(driver.clone()))));
        // It goes on until it is aborted, after Raft has stopped: peers' writes in hand are finished first.
        let peers = connection_limiter::accept_peers(peers, tls.clone());
        tasks.spawn(async move {
            if let Err(e) = peer_server.serve_with_incoming(peers).await {
                tracing::error!(error = %e, "the peer server failed");
            }
        });
        if let Some(sign_on) = &sign_on {
            tasks.spawn(sign_on.clone().run_key_refresh());
        }
        let access = AccessLayer::new(driver.clone(), &settings.access, sign_on, asks);
        let by = (Door::Clients, tls.clone());
        let proxies = TrustedProxies::new(&settings.trusted_proxies);
        let guests = connection_limiter::accept_clients(clients, settings.connections_max, proxies, by);
        let answers = PerAddressLimit::new(settings.calls_max.saturating_add(ANSWERS_MORE));
        let places_max = settings.access.public_places_max;
        tasks.spawn(serve_clients(
            driver.clone(),
            (
                admin::Admins::new(driver.clone(), settings.cluster.clone(), dial),
                visitor::Visitors::new(driver.clone(), places_max),
            ),
            (guests, answers),
            (web, CallLimitLayer::new(settings.calls_max), access),
        ));
        let (readers, metrics_listen) = scrapes.unzip();
        let measured = metrics::start_exporters(&driver, settings, (readers, tls.clone()), collector)
            .map_err(NodeError::Metrics)?;
        let figures = tokio::spawn(measured);
        tasks.spawn(timers::run_ticks(driver.clone()));
        tasks.spawn(timers::detect_lost_nodes(driver.clone(), timing.node_lost_after()));
        tasks.spawn(timers::run_schedule_refresh(driver.clone()));
        tasks.spawn(timers::raise_feature_level(driver.clone()));
        tasks.spawn(leadership::run_placement(driver.clone()));
        tasks.spawn(sessions::lose_orphans(driver.clone()));
        tasks.spawn(sessions::keep_contact(
            driver.clone(),
            (timing.alone_after(), timing.agents_leave_after()),
        ));
        tasks.spawn(membership::run_promotions(driver.clone()));
        if let Some(ask) = ask {
            tasks.spawn(ask.run(driver.clone()));
        }
        tasks.spawn(begin(driver.clone()));
        match tls {
            Some(tls) => tasks.spawn(tls.follow()),
            None if settings.access.check_access => tracing::warn!(
                "there is no TLS: whoever is on this machine can listen in; --cert, --key and --ca switch it on"
            ),
            None => tracing::warn!(
                "there is no TLS, and nobody is asked who they are: whoever is on this machine can listen in and do anything; --cert, --key and --ca switch it on"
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
            figures,
        })
    }

    /// The way in, for whoever runs the node in its own process.
    pub fn driver(&self) -> &Arc<Driver> {
        &self.driver
    }

    /// Returns, with the reason, when Raft or another part has ended by itself: the disk failed, or a fault of this program.
    /// The node serves nobody any more and must be stopped.
    pub fn failed(&self) -> BoxFuture<'_, String> {
        let failed = async {
            let why = tokio::select! {
                why = self.group.stopped() => why,
                () = self.tasks.wait_panic() => "a part of it panicked, as the log tells".to_owned(),
            };
            // Agents and visitors go to other nodes at once.
            self.driver.set_not_ready();
            self.driver.stop();
            why
        };
        failed.boxed()
    }

    /// Stops in order: no new agents are let in, leadership is handed on, agents are sent to other nodes and
    /// their sessions recorded as lost, writes in hand are finished, then Raft and the servers stop and the last figures are
    /// sent.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        self.end().boxed()
    }

    async fn end(self) {
        self.driver.set_not_ready();
        if self.group.status().role == Role::Leader {
            let drains = self.driver.state().meta().drains.clone();
            let stays = |id: NodeId| !drains.contains_key(&id);
            if let Err(e) = self.group.hand_over(stays).await {
                tracing::warn!(error = %e, "leadership was not handed on");
            }
        }
        self.driver.stop();
        let mut sessions = self.driver.sessions().count();
        let ended = async {
            // Its sender lives as long as the driver.
            let _ = sessions.wait_for(|n| *n == 0).await;
            self.driver.wait_idle().await;
        };
        if tokio::time::timeout(STOP_WITHIN, ended).await.is_err() {
            tracing::warn!("sessions or writes in hand were cut off; other nodes find them");
        }
        self.group.shutdown().await;
        // A stream of a client that does not read may keep its server for long; it is cut.
        self.tasks.shutdown().await;
        let mut figures = self.figures;
        if tokio::time::timeout(FIGURES_WITHIN, &mut figures)
            .await
            .is_err()
        {
            tracing::warn!("a reader of metrics is slow and was cut off");
            figures.abort();
        }
    }
}

impl Node {
    /// Leaves the node to its fate, as a simulated crash does once its disk and its network are gone: nothing of it is
    /// brought to an end in good order.
    pub fn abandon(self) {
        self.tasks.abort();
        self.figures.abort();
        self.driver.stop();
        tokio::spawn(async move { self.group.shutdown().await });
    }
}

/// Between two tries to tell that this node begins.
const BEGIN_AGAIN: Duration = Duration::from_millis(200);

/// Sessions that an earlier run of this node held are over; told once, before agents are let in.
async fn begin(driver: Arc<Driver>) {
    let node = driver.node_id();
    // One id for every try: one that was given up and committed late must not act on the agents let in since.
    let id = driver.new_id();
    let mut told_why = String::new();
    loop {
        let (id, actor) = (id.clone().into(), format!("node:{node}"));
        let told = driver.write(id, actor, WriteOrigin::default(), Command::NodeLost { node });
        tokio::select! {
            told = told => match told {
                Ok(_) => return driver.set_ready(),
                // Raft has ended by itself, and the node will.
                Err(WriteError::Stopping) => return,
                Err(e) => {
                    let why = e.to_string();
                    // Once, and again when it is something else.
                    if why != told_why {
                        tracing::info!(error = why, "waiting to join a cluster");
                        told_why = why;
                    }
                }
            },
            () = driver.stopped() => return,
        }
        // Most failures took their time; one that comes at once must not be asked for at once again.
        tokio::time::sleep(BEGIN_AGAIN).await;
    }
}

/// The header that says, in ms, since when no leader with a majority has answered the node: what an answer shows may be as
/// old. Left out where one answers.
pub(crate) const STALE_HEADER: &str = "meridian-stale-ms";

/// Adds [`STALE_HEADER`] to the answers of a node that is cut off.
fn tells_age(
    driver: Arc<Driver>,
) -> impl Fn(http::Response<tonic::body::Body>) -> http::Response<tonic::body::Body> + Clone {
    move |mut response| {
        if let Some(since) = driver.isolated_since() {
            let ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
            response.headers_mut().insert(STALE_HEADER, ms.into());
        }
        response
    }
}

/// Says for each service whether it can be used, and again whenever that changes; ends when the node stops.
async fn tell_health(driver: Arc<Driver>, health: HealthReporter) {
    // A cluster is formed and looked at through nodes that are not ready yet.
    let early = [admin_service_server::SERVICE_NAME];
    let late = [
        access_service_server::SERVICE_NAME,
        // The node as a whole.
        "",
        agent_service_server::SERVICE_NAME,
        supervisor_service_server::SERVICE_NAME,
        visitor_service_server::SERVICE_NAME,
    ];
    let (mut ready, mut drained) = (driver.readiness(), driver.drain_deadline());
    loop {
        let mut stops = false;
        let takes_in = drained.borrow_and_update().is_none();
        let serving = *ready.borrow_and_update() && takes_in;
        for (names, serving) in [(&early[..], true), (&late[..], serving)] {
            let status = if serving {
                ServingStatus::Serving
            } else {
                ServingStatus::NotServing
            };
            for name in names {
                health.set_service_status(*name, status).await;
            }
        }
        tokio::select! {
            changed = ready.changed() => if changed.is_err() { return },
            changed = drained.changed() => if changed.is_err() { return },
            () = driver.stopped() => stops = true,
        }
        if stops {
            for name in early.iter().chain(&late) {
                let status = ServingStatus::NotServing;
                health.set_service_status(*name, status).await;
            }
            return;
        }
    }
}

/// Reflection of the public API and of health, in both versions that tools speak. Made once a process: taking the descriptors
/// apart takes longer than most of a node's start, and simulated nodes start often.
static REFLECTION: LazyLock<Result<Routes, tonic_reflection::server::Error>> =
    LazyLock::new(|| {
        let described = || {
            tonic_reflection::server::Builder::configure()
                .register_encoded_file_descriptor_set(meridian_proto::FILE_DESCRIPTOR_SET)
                .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        };
        Ok(Routes::new(described().build_v1()?).add_service(described().build_v1alpha()?))
    });

async fn serve_clients(
    driver: Arc<Driver>,
    (admins, visitors): (admin::Admins, visitor::Visitors),
    (guests, answers): (BoxStream<'static, ClientConnection>, PerAddressLimit),
    (web, guard, access): (Web, CallLimitLayer, AccessLayer),
) {
    let (health, health_service) = tonic_health::server::health_reporter();
    let reflection = match &*REFLECTION {
        Ok(reflection) => reflection.clone(),
        Err(e) => return tracing::error!(error = %e, "the descriptors in this program are broken"),
    };
    let healthy = tell_health(driver.clone(), health);
    let services = reflection
        .add_service(health_service)
        .add_service(
            VisitorServiceServer::new(visitors).max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            AgentServiceServer::new(agent::Agents::new(driver.clone()))
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            SupervisorServiceServer::new(supervisor::Supervisors::new(driver.clone()))
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            AccessServiceServer::new(services::access::Accesses::new(driver.clone()))
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(
            AdminServiceServer::new(admins)
                .max_decoding_message_size(ADMIN_BYTES_MAX)
                .max_encoding_message_size(ADMIN_BYTES_MAX),
        );
    // Whoever asks goes through these from the first to the last.
    let asked = ServiceBuilder::new()
        .layer(web)
        .layer(guard)
        .layer(MapRequestLayer::new(web::as_grpc))
        .layer(metrics::CallMetricsLayer)
        .layer(MapResponseLayer::new(tells_age(driver.clone())))
        .layer(access)
        .service(services.prepare());
    let stopped = async move { driver.stopped().await };
    tokio::join!(serve_http(asked, guests, answers, stopped), healthy);
}
