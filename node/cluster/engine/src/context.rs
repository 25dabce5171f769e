//! The parts of a node that all its features share.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_environment::dial::PeerDialer;
use meridian_environment::env::Environment;
use meridian_environment::secrets::SecretStore;
use meridian_environment::settings::{LeadershipMode, NodeSettings};
use meridian_environment::tls::Tls;
use meridian_http_client::{FilteredHttpClient, HttpClient};
use meridian_raft::{DataCheck, GroupConfig, RaftGroup, StartError, Timing};
use meridian_telemetry::chat_trace::ChatTracer;
use meridian_telemetry::metrics;

use crate::command_trace::{CommandTracer, NodeStanding};
use crate::driver::Driver;
use crate::leadership::LeadershipTracker;
use crate::local_replica::LocalReplica;
use crate::replica::{RoutingStateMachine, select_rules};
use crate::subscriptions::Subscriptions;

/// The shared parts of a starting node. Each feature takes those that it needs.
pub struct NodeContext {
    /// The node's flags.
    pub settings: NodeSettings,
    /// The clock, network and storage, which the simulator replaces.
    pub env: Environment,
    /// Raft's timeouts.
    pub timing: Timing,
    /// The node's certificates; `None` without TLS.
    pub tls: Option<Arc<Tls>>,
    /// Connects to other nodes.
    pub dial: Arc<PeerDialer>,
    /// Writes commands and reads the state and the history.
    pub driver: Arc<Driver>,
    /// Calls hooks, bots, translators and messengers.
    pub http: Arc<dyn HttpClient>,
    /// Reads any secret. A name from the configuration must go through `ConfigSecrets`.
    pub secrets: SecretStore,
}

impl NodeContext {
    /// Creates the context and the state machine for [`NodeContext::start_raft`]. Touches no file.
    pub fn new(
        settings: &NodeSettings,
        env: Environment,
        timing: Timing,
        tls: Option<Arc<Tls>>,
    ) -> (Self, RoutingStateMachine) {
        let subscriptions = Arc::new(Subscriptions::default());
        let (mut machine, state, progress) = RoutingStateMachine::new(
            settings.node_id,
            select_rules(settings.imitate_next_rules),
            subscriptions.clone(),
            env.apply_observer.clone(),
        );

        let driver = Driver::new(
            settings.node_id,
            env.clone(),
            LocalReplica::new(state),
            progress,
            subscriptions,
            LeadershipTracker::new(settings.leadership == LeadershipMode::Follow),
            &timing,
        );
        machine.tracer = build_tracer(&driver);
        machine.apply_watch = driver.replica().apply_watch().clone();
        if let Some(mib) = settings.disk_reserve_mib {
            driver.set_disk_reserve(mib.saturating_mul(1 << 20));
        }

        let overrides = settings.peer_address_overrides();
        let dial = PeerDialer::new(overrides, env.network.clone(), tls.clone());
        let http = env.http_client.clone().unwrap_or_else(|| {
            let allowed = &settings.allow_private_destinations;
            Arc::new(FilteredHttpClient::new(allowed))
        });

        let context = Self {
            settings: settings.clone(),
            env,
            timing,
            tls,
            dial: Arc::new(dial),
            driver,
            http,
            secrets: SecretStore::new(settings.secrets.clone()),
        };
        (context, machine)
    }

    /// Opens the data directory and starts Raft. The driver can write from then on. `check_data`
    /// runs first if a build with other rules wrote the data.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn start_raft(
        &self,
        machine: RoutingStateMachine,
        check_data: DataCheck,
    ) -> BoxFuture<'_, Result<RaftGroup, StartError>> {
        let mut config = self.configure_group();
        config.check_data = check_data;

        let started = async {
            meridian_storage::set_sync_observer(metrics::observe_sync);
            let group = RaftGroup::start(config, machine).await?;

            self.driver.replica().attach_group(group.clone());
            if group.divergence().is_some() {
                self.driver.lifecycle().set_diverged();
            }
            let is_superseded = group.find_successor().is_some();
            self.driver.lifecycle().set_superseded(is_superseded);
            let is_removed = group.read_removal_mark()?;
            self.driver.lifecycle().set_removed(is_removed);
            if let Some(tls) = &self.tls {
                self.driver.attach_challenges(tls.challenges());
            }
            Ok(group)
        };
        started.boxed()
    }

    /// Returns the address of the pages in links, if the node has one.
    pub fn public_url(&self) -> Option<String> {
        self.settings.web.public_url().map(str::to_owned)
    }

    /// Returns true if callers must authenticate.
    pub fn requires_auth(&self) -> bool {
        self.tls.is_some() || self.settings.access.require_auth
    }

    fn configure_group(&self) -> GroupConfig {
        let settings = &self.settings;
        let mut config = GroupConfig::new(
            settings.data_dir.clone(),
            self.env.storage.clone(),
            settings.cluster.clone(),
            settings.node_id,
            self.timing.clone(),
            self.dial.clone(),
        );

        config.snapshot_every = settings.snapshot_every;
        config.log_to_keep = settings.snapshot_every / 2;
        config.clock = self.env.clock.clone();
        config.replay_bytes = settings.replay_retention_mib.saturating_mul(1 << 20);
        config
    }
}

/// Returns the tracer of a node's commands, or `None` if this process exports no traces.
fn build_tracer(driver: &Arc<Driver>) -> Option<CommandTracer> {
    // The driver owns the state machine through Raft, so a strong reference would be a cycle.
    let weak = Arc::downgrade(driver);
    let read_standing = move || {
        let driver = weak.upgrade()?;
        Some(NodeStanding {
            is_leader: driver.group().ok()?.is_leader_now(),
            has_caught_up: driver.lifecycle().is_fit(),
        })
    };

    Some(CommandTracer {
        tracer: ChatTracer::get()?,
        started_at: driver.wall_clock(),
        read_standing: Box::new(read_standing),
    })
}
