//! Keeps a node waiting while its data needs other rules, until its peers can replace that data.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_engine::select_rules;
use meridian_environment::dial::PeerDialer;
use meridian_environment::env::Environment;
use meridian_environment::settings::NodeSettings;
use meridian_environment::tls::Tls;
use meridian_maintenance::exporter::serve_waiting_probes;
use meridian_raft::{
    GroupConfig, OutdatedReplica, RebuildObstacle, RulesError, StartError, Timing,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::{NodeError, bind_port};

/// Pause between two requests for a rebuild.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Waits after a start has failed with `refusal`, until the next start will rebuild the replica.
/// Meanwhile the data stays as it is, and only `/healthz` and `/readyz` are served.
///
/// With a `time_limit`, the wait also ends at once if the cluster runs other rules.
///
/// # Errors
/// The refusal if the node has no peers, or [`NodeError::Outdated`] if the wait ends in vain.
pub fn wait_for_rebuild<'a>(
    settings: &'a NodeSettings,
    env: &'a Environment,
    refusal: RulesError,
    time_limit: Option<Duration>,
) -> BoxFuture<'a, Result<(), NodeError>> {
    let waited = async move {
        // The only voter has no majority to wait for, even if it has learners.
        if matches!(refusal, RulesError::Unapplied { .. }) {
            return Err(NodeError::Raft(StartError::Rules(refusal)));
        }

        let tls = Tls::open(settings)?;
        let config = configure_group(settings, env, tls.clone())?;
        let rules = select_rules(settings.imitate_next_rules);
        let Some(replica) = OutdatedReplica::open(config, rules).await? else {
            return Err(NodeError::Raft(StartError::Rules(refusal)));
        };

        let reason = watch::Sender::new(refusal.to_string());
        let requests = repeat_requests(replica, &refusal, time_limit, &reason);
        let Some(address) = settings.metrics_listen else {
            return requests.await;
        };

        let (probes, _) = bind_port(&*env.network, "--metrics-listen", address).await?;
        let probes = serve_waiting_probes(probes, tls, reason.subscribe());
        tokio::select! {
            requested = requests => requested,
            never = probes => match never {},
        }
    };
    waited.boxed()
}

fn configure_group(
    settings: &NodeSettings,
    env: &Environment,
    tls: Option<Arc<Tls>>,
) -> Result<GroupConfig, NodeError> {
    let dial = PeerDialer::new(settings.peer_address_overrides(), env.network.clone(), tls);
    Ok(GroupConfig::new(
        settings.data_dir.clone(),
        env.storage.clone(),
        settings.cluster.clone(),
        settings.node_id,
        Timing::derive(settings.worst_round_trip_ms(), settings.fsync_p999_ms)?,
        Arc::new(dial),
    ))
}

/// Asks for a rebuild until the leader agrees. Logs and publishes each new reason to wait.
async fn repeat_requests(
    mut replica: OutdatedReplica,
    refusal: &RulesError,
    time_limit: Option<Duration>,
    reason: &watch::Sender<String>,
) -> Result<(), NodeError> {
    let began = Instant::now();
    while let Some(obstacle) = replica.request_rebuild().await? {
        let has_other_rules = matches!(obstacle, RebuildObstacle::OtherRules(_));
        let error = NodeError::Outdated {
            refusal: refusal.clone(),
            obstacle,
        };
        if time_limit.is_some_and(|limit| has_other_rules || began.elapsed() >= limit) {
            return Err(error);
        }

        let text = error.to_string();
        if reason.send_replace(text.clone()) != text {
            tracing::warn!(reason = text, "this node waits for a rebuild");
        }
        sleep(RETRY_INTERVAL).await;
    }
    Ok(())
}
