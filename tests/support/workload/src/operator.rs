//! The simulated operator: forms and configures the cluster, and replaces and drains nodes.

use std::time::Duration;

use anyhow::bail;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::drain_nodes_request::Target;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_duration, to_timestamp};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::fixture::{RunCalendar, test_configuration};
use crate::harness::{ClientHost, ClusterChannels, WorkloadHarness, await_response};

/// Interval between checks that a joining node has become a voter.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The operator's client.
pub const OPERATOR: ClientHost = ClientHost {
    number: 9_000_000,
    region: 0,
};

/// Initializes a cluster with these members.
///
/// # Errors
/// All attempts fail.
pub async fn form_cluster(
    channels: &dyn ClusterChannels,
    members: Vec<Member>,
) -> anyhow::Result<()> {
    let first = members.first().map_or(1, |member| member.node_id);
    let mut admin = AdminServiceClient::new(channels.channel(OPERATOR, first));
    let ask = InitializeClusterRequest { members };
    for _ in 0..100 {
        match admin.initialize_cluster(ask.clone()).await {
            Ok(_) => return Ok(()),
            Err(_) => sleep(Duration::from_millis(200)).await,
        }
    }
    bail!("the cluster cannot be formed")
}

/// Applies the test configuration. `name` is the request id.
///
/// # Errors
/// The configuration is rejected, or all attempts fail.
pub async fn apply_configuration(
    harness: &WorkloadHarness,
    name: &str,
    calendar: &RunCalendar,
    handover: bool,
) -> anyhow::Result<()> {
    let mut configuration = test_configuration(calendar, harness.agents, handover);
    // The workload's chats last seconds, and would never reach the guard's own times.
    for queue in &mut configuration.queues {
        queue.reply_timeout = meridian_proto::time::to_duration(9_000);
    }
    put_objects(harness, name, configuration).await
}

/// Adds or replaces objects of the configuration, with retries.
pub(crate) async fn put_objects(
    harness: &WorkloadHarness,
    name: &str,
    objects: meridian_proto::livechat::v1::Configuration,
) -> anyhow::Result<()> {
    let ask = ApplyConfigurationRequest {
        request_id: name.to_owned(),
        put: Some(objects),
        ..Default::default()
    };
    let mut last = String::new();
    for attempt in 0..100 {
        let node = {
            let nodes = harness.nodes.lock();
            nodes[attempt % nodes.len()]
        };
        let mut admin = AdminServiceClient::new(harness.channels.channel(OPERATOR, node));
        match await_response(admin.apply_configuration(ask.clone())).await {
            Ok(_) => return Ok(()),
            Err(status) if is_final(&status) => {
                bail!("the configuration was rejected: {}", status.message())
            }
            Err(status) => last = status.to_string(),
        }
        sleep(Duration::from_millis(300)).await;
    }
    bail!("cannot apply the configuration: {last}")
}

/// Adds and promotes a node, then removes the old one. Retries each step.
///
/// # Errors
/// A step is rejected permanently.
pub async fn replace_node(
    harness: WorkloadHarness,
    (old, new): (u64, Member),
    seed: u64,
) -> Result<(), String> {
    let trace = harness.trace.clone();
    let mut retrying = RetryingAdmin::new(harness, seed);
    let id = new.node_id;
    for step in 0..3 {
        let done = retrying.retry_request(&[Code::InvalidArgument], |mut admin| {
            let member = Some(new.clone());
            async move {
                match step {
                    0 => admin.add_learner(AddLearnerRequest { member }).await,
                    1 => {
                        admin
                            .promote_member(PromoteMemberRequest { node_id: id })
                            .await
                    }
                    _ => {
                        let gone = RemoveMemberRequest { node_id: old };
                        admin.remove_member(gone).await
                    }
                }
            }
        });
        let refused = |status: Status| format!("node {id} for {old}, step {step}: {status}");
        done.await.map_err(refused)?;
        trace.log_event(format!("node {id} for {old}: step {step} is done"));
    }
    Ok(())
}

/// Invites a node to replace another and waits until it is a voter.
///
/// # Errors
/// The join token is rejected permanently.
pub async fn invite_replacement(
    harness: WorkloadHarness,
    (old, new): (u64, u64),
    seed: u64,
) -> Result<(), String> {
    let trace = harness.trace.clone();
    let mut retrying = RetryingAdmin::new(harness, seed);
    let ask = CreateJoinTokenRequest {
        request_id: format!("invite {new}"),
        node_id: new,
        replaces_node_id: old,
        expires_at: to_timestamp(1 << 47),
        // The secret is not checked when authentication is off.
        secret_sha256: vec![7; 32],
        ..Default::default()
    };
    let invited = retrying.retry_request(&[Code::InvalidArgument], |mut admin| {
        let ask = ask.clone();
        async move { admin.create_join_token(ask).await }
    });
    let refused = |status: Status| format!("node {new} is not invited in place of {old}: {status}");
    let invited = invited.await.map_err(refused)?;
    trace.log_event(format!("node {new} is invited in place of {old}"));
    loop {
        let status = retrying.retry_request(&[], |mut admin| async move {
            admin.get_cluster_status(GetClusterStatusRequest {}).await
        });
        let status = status.await.map_err(refused)?;
        // The leader deletes the join token once the other is out.
        let awaited = status.join_tokens.iter().any(|one| one.node_id == new);
        if status.applied_index >= invited.log_index && !awaited {
            trace.log_event(format!("node {new} votes in place of {old}"));
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the failover bound of the nodes, allowing for one failed election.
///
/// # Errors
/// No node responds.
pub async fn failover_bound(harness: &WorkloadHarness) -> anyhow::Result<Duration> {
    let nodes = harness.nodes.lock().clone();
    for node in nodes {
        let mut admin = AdminServiceClient::new(harness.channels.channel(OPERATOR, node));
        if let Ok(response) =
            await_response(admin.get_cluster_status(GetClusterStatusRequest {})).await
        {
            // The reported bound assumes no failed election, which adds less than half.
            return Ok(Duration::from_millis(response.max_failover_time.to_millis()) * 3 / 2);
        }
    }
    bail!("no node reported its failover time")
}

/// Drains nodes within `within_ms`, or undoes the drain if it is `None`. Returns true on success.
pub async fn drain_nodes(
    harness: WorkloadHarness,
    what: Target,
    within_ms: Option<u32>,
    seed: u64,
) -> bool {
    let ask = DrainNodesRequest {
        request_id: format!("drain {seed:016x}"),
        target: Some(what),
        timeout: within_ms.and_then(|ms| to_duration(u64::from(ms))),
        undo: within_ms.is_none(),
        ..Default::default()
    };
    // For example, too few nodes would remain, or a node is no longer a member.
    let refusals = [
        Code::InvalidArgument,
        Code::FailedPrecondition,
        Code::NotFound,
    ];
    let mut retrying = RetryingAdmin::new(harness, seed);
    let drained = retrying.retry_request(&refusals, |mut admin| {
        let ask = ask.clone();
        async move { admin.drain_nodes(ask).await }
    });
    drained.await.is_ok()
}

/// An admin client in a random region that retries on random nodes.
struct RetryingAdmin {
    harness: WorkloadHarness,
    me: ClientHost,
    random: ChaCha8Rng,
}

impl RetryingAdmin {
    fn new(harness: WorkloadHarness, seed: u64) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let region = random.random_range(0..3);
        Self {
            harness,
            me: ClientHost { region, ..OPERATOR },
            random,
        }
    }

    /// Retries a request until it succeeds.
    ///
    /// # Errors
    /// A rejection with one of the given codes.
    async fn retry_request<T, F>(
        &mut self,
        refusals: &[Code],
        ask: impl Fn(AdminServiceClient<Channel>) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        loop {
            let node = self.harness.random_node(&mut self.random);
            let admin = AdminServiceClient::new(self.harness.channels.channel(self.me, node));
            match await_response(ask(admin)).await {
                Err(status) if !refusals.contains(&status.code()) => {
                    let pause = self.random.random_range(200..1_000);
                    sleep(Duration::from_millis(pause)).await;
                }
                answer => return answer,
            }
        }
    }
}

/// Returns true if a retry would not help.
fn is_final(status: &Status) -> bool {
    status.code() == Code::InvalidArgument
}
