//! The operator: forms the cluster, tells it of the world, replaces machines that are lost, and drains those that are worked on.

use std::time::Duration;

use anyhow::bail;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::drain_nodes_request::What;
use meridian_proto::livechat::v1::*;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::harness::{Person, Stage, Ways, answered};
use crate::fixture::{Day, configuration};

/// How often it is looked whether a node votes that was invited.
const LOOKS_EVERY: Duration = Duration::from_secs(1);

/// Who it is.
pub const OPERATOR: Person = Person {
    number: 9_000_000,
    region: 0,
};

/// Makes nodes one cluster.
///
/// # Errors
/// Nobody does it.
pub async fn form(ways: &dyn Ways, members: Vec<Member>) -> anyhow::Result<()> {
    let first = members.first().map_or(1, |member| member.node_id);
    let mut admin = AdminServiceClient::new(ways.channel(OPERATOR, first));
    let ask = InitializeClusterRequest { members };
    for _ in 0..100 {
        match admin.initialize_cluster(ask.clone()).await {
            Ok(_) => return Ok(()),
            Err(_) => sleep(Duration::from_millis(200)).await,
        }
    }
    bail!("the cluster cannot be formed")
}

/// Tells the cluster of the world, once a name.
///
/// # Errors
/// It is refused, or nobody takes it.
pub async fn apply(stage: &Stage, name: &str, day: &Day, handover: bool) -> anyhow::Result<()> {
    let ask = ApplyRequest {
        request_id: name.to_owned(),
        put: Some(configuration(day, stage.agents, handover)),
        ..Default::default()
    };
    let mut last = String::new();
    for attempt in 0..100 {
        let node = {
            let nodes = stage.nodes.lock();
            nodes[attempt % nodes.len()]
        };
        let mut admin = AdminServiceClient::new(stage.ways.channel(OPERATOR, node));
        match answered(admin.apply(ask.clone())).await {
            Ok(_) => return Ok(()),
            Err(status) if is_final(&status) => {
                bail!("the world is refused: {}", status.message())
            }
            Err(status) => last = status.to_string(),
        }
        sleep(Duration::from_millis(300)).await;
    }
    bail!("the world cannot be applied: {last}")
}

/// Adds a node, gives it a vote and takes another out, however often that takes.
///
/// # Errors
/// What is refused for good.
pub async fn replace(stage: Stage, (old, new): (u64, Member), seed: u64) -> Result<(), String> {
    let trace = stage.trace.clone();
    let mut errand = Errand::new(stage, seed);
    let id = new.node_id;
    for step in 0..3 {
        let done = errand.insists(&[Code::InvalidArgument], |mut admin| {
            let member = Some(new.clone());
            async move {
                match step {
                    0 => admin.add_learner(AddLearnerRequest { member }).await,
                    1 => admin.promote(PromoteRequest { node_id: id }).await,
                    _ => {
                        let gone = RemoveMemberRequest { node_id: old };
                        admin.remove_member(gone).await
                    }
                }
            }
        });
        let refused = |status: Status| format!("node {id} for {old}, step {step}: {status}");
        done.await.map_err(refused)?;
        trace.tell(format!("node {id} for {old}: step {step} is done"));
    }
    Ok(())
}

/// Invites a node in the place of another, and returns once it votes there.
///
/// # Errors
/// What is refused for good.
pub async fn invite(stage: Stage, (old, new): (u64, u64), seed: u64) -> Result<(), String> {
    let trace = stage.trace.clone();
    let mut errand = Errand::new(stage, seed);
    let ask = InviteNodeRequest {
        request_id: format!("invite {new}"),
        node_id: new,
        replaces_node_id: old,
        until_ms: 1 << 47,
        // Nobody checks the secret where nobody is asked who they are.
        secret_sha256: vec![7; 32],
        ..Default::default()
    };
    let invited = errand.insists(&[Code::InvalidArgument], |mut admin| {
        let ask = ask.clone();
        async move { admin.invite_node(ask).await }
    });
    let refused = |status: Status| format!("node {new} is not invited in place of {old}: {status}");
    let invited = invited.await.map_err(refused)?;
    trace.tell(format!("node {new} is invited in place of {old}"));
    loop {
        let status = errand.insists(&[], |mut admin| async move {
            admin.cluster_status(ClusterStatusRequest {}).await
        });
        let status = status.await.map_err(refused)?;
        // The leader ends the invitation once the other is out.
        let awaited = status.invited.iter().any(|one| one.node_id == new);
        if status.applied_index >= invited.log_index && !awaited {
            trace.tell(format!("node {new} votes in place of {old}"));
            return Ok(());
        }
        sleep(LOOKS_EVERY).await;
    }
}

/// How long a leader may be missing by the nodes' own times, if one election is lost.
///
/// # Errors
/// No node tells.
pub async fn failover_takes(stage: &Stage) -> anyhow::Result<Duration> {
    let nodes = stage.nodes.lock().clone();
    for node in nodes {
        let mut admin = AdminServiceClient::new(stage.ways.channel(OPERATOR, node));
        if let Ok(told) = answered(admin.cluster_status(ClusterStatusRequest {})).await {
            // What they tell is without one, which adds less than half.
            return Ok(Duration::from_millis(told.failover_ms_max.into()) * 3 / 2);
        }
    }
    bail!("no node tells how long a leader may be missing")
}

/// Has nodes drained within a time, or without one take people in again; whether that was granted.
pub async fn drain(stage: Stage, what: What, within_ms: Option<u32>, seed: u64) -> bool {
    let ask = DrainNodesRequest {
        request_id: format!("drain {seed:016x}"),
        what: Some(what),
        within_ms: within_ms.unwrap_or(0),
        undo: within_ms.is_none(),
        ..Default::default()
    };
    // Too few would be left, say, or a node is no member any more.
    let refusals = [
        Code::InvalidArgument,
        Code::FailedPrecondition,
        Code::NotFound,
    ];
    let mut errand = Errand::new(stage, seed);
    let drained = errand.insists(&refusals, |mut admin| {
        let ask = ask.clone();
        async move { admin.drain_nodes(ask).await }
    });
    drained.await.is_ok()
}

/// Something to be done, for which one node after another is asked, from somewhere.
struct Errand {
    stage: Stage,
    me: Person,
    random: ChaCha8Rng,
}

impl Errand {
    fn new(stage: Stage, seed: u64) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let region = random.random_range(0..3);
        Self {
            stage,
            me: Person { region, ..OPERATOR },
            random,
        }
    }

    /// Asks until it is done.
    ///
    /// # Errors
    /// A refusal of these kinds; after any other somebody is asked again.
    async fn insists<T, F>(
        &mut self,
        refusals: &[Code],
        ask: impl Fn(AdminServiceClient<Channel>) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        loop {
            let node = self.stage.some_node(&mut self.random);
            let admin = AdminServiceClient::new(self.stage.ways.channel(self.me, node));
            match answered(ask(admin)).await {
                Err(status) if !refusals.contains(&status.code()) => {
                    let pause = self.random.random_range(200..1_000);
                    sleep(Duration::from_millis(pause)).await;
                }
                answer => return answer,
            }
        }
    }
}

/// Trying again would not help.
fn is_final(status: &Status) -> bool {
    status.code() == Code::InvalidArgument
}
