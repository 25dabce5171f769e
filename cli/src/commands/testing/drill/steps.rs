//! Runs the steps of a drill and undoes them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use meridian_loadgen::clients::operator::OperatorChannel;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::time::ToMillis as _;
use tokio::sync::watch;

use super::DrillCommand;
use super::latency_probe::{DrillReport, DrillStepRow, LatencyProbe};
use crate::client::ClusterClient;
use crate::commands::chats_and_agents::agents::fetch_agents;
use crate::commands::cluster::nodes;
use crate::commands::{Context, cluster, new_request_id, stop_signal};
use crate::error::CliError;

/// Timeout for each undo step and each shell command.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for agents to reconnect.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between polls and retries.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Pause after each step, so that the probes can measure its effect.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// A node that the drill observes.
pub struct DrillNode {
    /// The node's endpoint.
    pub endpoint: String,
    /// A client for this node only.
    pub cluster: ClusterClient,
    /// The channel for latency probes.
    pub channel: OperatorChannel,
    /// The node's status before the drill.
    pub status: api::GetClusterStatusResponse,
}

/// The state of a drill.
pub struct Drill<'a> {
    context: &'a Context,
    nodes: Vec<DrillNode>,
    probes: Vec<LatencyProbe>,
    /// Longest wait before the first step, in ms.
    baseline_ms: u64,
    /// Number of stop signals received.
    stop_signals: watch::Receiver<u32>,
    rows: Vec<DrillStepRow>,
    /// The leader before the drill.
    original_leader: u64,
    /// The start command of each stopped node.
    stopped: BTreeMap<u64, String>,
    /// The ids of the drained nodes, and the request that drained them.
    drained: Option<(String, api::DrainNodesRequest)>,
}

impl<'a> Drill<'a> {
    /// Prepares a drill without changing the cluster.
    pub fn new(context: &'a Context, nodes: Vec<DrillNode>) -> Self {
        let original_leader = nodes.first().map_or(0, |n| n.status.leader_id);
        Self {
            context,
            nodes,
            probes: Vec::new(),
            baseline_ms: 0,
            stop_signals: watch::channel(0).1,
            rows: Vec::new(),
            original_leader,
            stopped: BTreeMap::new(),
            drained: None,
        }
    }

    /// Returns the nodes that the command drains or stops.
    ///
    /// # Errors
    /// Fails if no member matches the node id or the region.
    pub fn affected_members(&self, command: &DrillCommand) -> Result<Vec<api::Member>, CliError> {
        let is = |member: &&api::Member| match command {
            DrillCommand::Leader { .. } => false,
            DrillCommand::Node { node_id, .. } => member.node_id == *node_id,
            DrillCommand::Region { region_id, .. } => member.region_id == *region_id,
        };
        let affected: Vec<_> = self.members().iter().filter(is).cloned().collect();
        let missing = match command {
            DrillCommand::Node { node_id, .. } => format!("there is no node {node_id}"),
            DrillCommand::Region { region_id, .. } => {
                format!("region '{region_id}' has no nodes")
            }
            DrillCommand::Leader { .. } => return Ok(affected),
        };
        match affected.is_empty() {
            true => Err(CliError::Usage(format!(
                "{missing}; see `meridian cluster members`"
            ))),
            false => Ok(affected),
        }
    }

    /// Checks that the cluster can fail over without the affected nodes.
    ///
    /// # Errors
    /// Fails if there is only one voter, or no majority would remain.
    pub fn check_quorum(&self, affected: &[api::Member]) -> Result<(), CliError> {
        let voters = self.members().iter().filter(|m| m.voter).count();
        let lost = affected.iter().filter(|m| m.voter).count();
        if voters < 2 || 2 * (voters - lost) <= voters {
            return Err(CliError::Usage(format!(
                "of {voters} voters {} would remain, too few for a failover; nothing was changed",
                voters - lost
            )));
        }
        Ok(())
    }

    /// Returns the voters that the drill makes leader, in order.
    fn planned_leaders(&self, command: &DrillCommand, affected: &[api::Member]) -> Vec<u64> {
        let gone = |id: u64| affected.iter().any(|member| member.node_id == id);
        let voters = self.members().iter().filter(|m| m.voter);
        let others = voters
            .map(|m| m.node_id)
            .filter(|id| *id != self.original_leader && !gone(*id));
        match command {
            DrillCommand::Leader { .. } => others.collect(),
            DrillCommand::Region { .. } if gone(self.original_leader) => others.take(1).collect(),
            DrillCommand::Region { .. } | DrillCommand::Node { .. } => Vec::new(),
        }
    }

    /// Checks that the leadership pin allows every planned transfer. A drill never overrides an
    /// operator's pin.
    ///
    /// # Errors
    /// Fails if a planned leader is outside the pinned region.
    pub fn check_leader_pin(
        &self,
        command: &DrillCommand,
        affected: &[api::Member],
        pin: Option<&api::LeaderPin>,
    ) -> Result<(), CliError> {
        let Some(pin) = pin else { return Ok(()) };
        let mut leads = self.planned_leaders(command, affected);
        leads.push(self.original_leader);
        let outside = |m: &&api::Member| leads.contains(&m.node_id) && m.region_id != pin.region_id;
        match self.members().iter().find(outside) {
            None => Ok(()),
            Some(member) => Err(CliError::Usage(format!(
                "leadership is pinned to '{region}' by {}, but the drill would move it to node {} \
                 in '{}'; run `meridian cluster leader --unpin` first, and `--pin {region}` \
                 afterwards",
                pin.by,
                member.node_id,
                member.region_id,
                region = pin.region_id,
            ))),
        }
    }

    /// Runs the drill, undoes it and returns the report.
    ///
    /// # Errors
    /// Fails before changing anything if the agents cannot be listed or the baseline probes fail.
    pub async fn run(
        mut self,
        command: DrillCommand,
        affected: Vec<api::Member>,
    ) -> Result<DrillReport, CliError> {
        // From here on, a signal triggers the undo instead of ending the process.
        self.stop_signals = count_stop_signals();
        let before = self.fetch_agent_sessions().await?;
        self.probes = self
            .nodes
            .iter()
            .map(|node| LatencyProbe::new(node.channel.clone()))
            .collect();
        let baseline_start = Instant::now();
        tokio::time::sleep(SETTLE_TIME).await;
        for (node, probe) in self.nodes.iter().zip(&self.probes) {
            let stats = probe.stats_since(baseline_start);
            if stats.answered == 0 {
                return Err(CliError::Failed(format!(
                    "no test write to {} succeeded, so the drill did not start; it requires the \
                     operator role and a healthy cluster",
                    node.endpoint
                )));
            }
            self.baseline_ms = self.baseline_ms.max(stats.longest_ms);
        }
        let done = self.run_steps(&command, &affected).await;
        let mut not_undone = Vec::new();
        let mut again = self.stop_signals.clone();
        let before_undo = *again.borrow();
        tokio::select! {
            () = self.undo(&mut not_undone) => {}
            _ = again.wait_for(|stops| *stops > before_undo.max(1)) => {
                if self.find_leader().await != Some(self.original_leader) {
                    not_undone.push(format!(
                        "node {led} was the leader; restore that with `meridian cluster leader \
                         --move-to {led}`",
                        led = self.original_leader
                    ));
                }
            }
        }
        let stopped = self
            .stopped
            .keys()
            .map(|id| format!("node {id} may be stopped"));
        not_undone.extend(stopped);
        let drained = self.drained.iter().map(|(ids, _)| {
            format!("node {ids} may still be drained; run `meridian cluster drain` with --undo")
        });
        not_undone.extend(drained);
        let (agents_reconnected, agents_missing) = match self.wait_for_agents(&before).await {
            Ok((back, missing)) => (Some(back), Some(missing)),
            Err(_) => (None, None),
        };
        Ok(DrillReport {
            // One election may fail even in a healthy cluster. That adds less than 50 %.
            bound_ms: self.failover_ms_max() * 3 / 2 + self.baseline_ms,
            steps: self.rows,
            agents: before.len(),
            agents_reconnected,
            agents_missing,
            failed: done.err().map(|why| why.to_string()),
            not_undone,
        })
    }

    async fn run_steps(
        &mut self,
        command: &DrillCommand,
        affected: &[api::Member],
    ) -> Result<(), CliError> {
        if let Some((request, lasts)) = command.drain_request() {
            // A drain transfers leadership automatically.
            return self.drain_nodes(affected, request, lasts).await;
        }
        for id in self.planned_leaders(command, affected) {
            self.pause(Duration::ZERO).await?;
            self.transfer_leadership(id).await?;
        }
        match command.stop_commands() {
            Some(power) => self.stop_nodes(affected, power).await,
            None => Ok(()),
        }
    }

    /// Transfers leadership to a node and records the step.
    async fn transfer_leadership(&mut self, id: u64) -> Result<(), CliError> {
        let began = Instant::now();
        cluster::transfer_leader(&self.context.cluster, id).await?;
        self.record_step(format!("node {id} is made the leader"), began)
            .await;
        Ok(())
    }

    /// Stops nodes for a while.
    async fn stop_nodes(
        &mut self,
        affected: &[api::Member],
        (stop, start, lasts): (&str, &str, Duration),
    ) -> Result<(), CliError> {
        let began = Instant::now();
        for node in affected {
            // Record it first: a failing command may still have stopped the node.
            self.stopped.insert(node.node_id, start.to_owned());
            run_shell(stop, node).await?;
        }
        let paused = self.pause(lasts).await;
        let ids = nodes::format_node_ids(affected);
        self.record_step(format!("node {ids} is stopped"), began)
            .await;
        paused
    }

    /// Drains nodes, and leaves them empty for a while.
    async fn drain_nodes(
        &mut self,
        affected: &[api::Member],
        request: api::DrainNodesRequest,
        lasts: Duration,
    ) -> Result<(), CliError> {
        let (began, context, ids) = (
            Instant::now(),
            self.context,
            nodes::format_node_ids(affected),
        );
        // Record it first: a failing request may still have drained the nodes.
        self.drained = Some((ids.clone(), request.clone()));
        let members = nodes::send_drain_request(context, &request).await?;
        let empty = async {
            nodes::wait_drained(context, request, members).await?;
            tokio::time::sleep(lasts).await;
            Ok::<_, CliError>(())
        };
        let emptied = self.unless_interrupted(empty).await;
        self.record_step(format!("node {ids} is drained"), began)
            .await;
        emptied
    }

    /// Sleeps for `pause`.
    ///
    /// # Errors
    /// Fails if a stop signal arrives.
    async fn pause(&mut self, pause: Duration) -> Result<(), CliError> {
        let pause = async {
            tokio::time::sleep(pause).await;
            Ok::<_, CliError>(())
        };
        self.unless_interrupted(pause).await
    }

    /// Awaits `work`, unless a stop signal arrives first.
    ///
    /// # Errors
    /// Fails if `work` fails or is interrupted.
    async fn unless_interrupted(
        &mut self,
        work: impl Future<Output = Result<(), CliError>>,
    ) -> Result<(), CliError> {
        tokio::select! {
            biased;
            _ = self.stop_signals.wait_for(|stops| *stops > 0) => {
                Err(CliError::Failed("it was interrupted".to_owned()))
            }
            done = work => done,
        }
    }

    /// Records each node's probe statistics since the step began.
    async fn record_step(&mut self, what: String, began: Instant) {
        let took_ms = began.elapsed().as_millis() as u64;
        tokio::time::sleep(SETTLE_TIME).await;
        self.context.output.print_note(&what);
        for (node, probe) in self.nodes.iter().zip(&self.probes) {
            self.rows.push(DrillStepRow {
                step: what.clone(),
                took_ms,
                endpoint: node.endpoint.clone(),
                stopped: self.stopped.contains_key(&node.status.node_id),
                stats: probe.stats_since(began),
            });
        }
    }

    /// Ends the drain, starts the stopped nodes and restores the original leader.
    async fn undo(&mut self, not_undone: &mut Vec<String>) {
        let began = Instant::now();
        if let Some((ids, request)) = self.drained.clone() {
            let undo = api::DrainNodesRequest {
                request_id: new_request_id(),
                undo: true,
                ..request
            };
            while let Err(why) = nodes::send_drain_request(self.context, &undo).await {
                if began.elapsed() > RECOVERY_TIMEOUT {
                    return not_undone.push(why.to_string());
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            self.drained = None;
            self.record_step(format!("node {ids} accepts clients again"), began)
                .await;
        }
        let stopped = self.stopped.clone();
        for (id, start) in &stopped {
            let member = self.members().iter().find(|m| m.node_id == *id).cloned();
            if let Some(member) = member
                && let Err(why) = run_shell(start, &member).await
            {
                not_undone.push(why.to_string());
            }
        }
        let mut back = BTreeSet::new();
        for id in stopped.keys() {
            match self.wait_caught_up(*id, began).await {
                Ok(()) => drop(back.insert(*id)),
                Err(why) => not_undone.push(why),
            }
        }
        if !stopped.is_empty() {
            let ids: Vec<String> = stopped.keys().map(u64::to_string).collect();
            self.record_step(format!("node {} is started", ids.join(", ")), began)
                .await;
            self.stopped.retain(|id, _| !back.contains(id));
        }
        // Retry, because a restarted node may have to catch up first.
        let began = Instant::now();
        while self.find_leader().await != Some(self.original_leader) {
            match self.transfer_leadership(self.original_leader).await {
                Ok(()) => {}
                Err(why) if began.elapsed() > RECOVERY_TIMEOUT => {
                    return not_undone.push(format!(
                        "cannot transfer leadership back to node {}: {why}",
                        self.original_leader
                    ));
                }
                Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns the first node that is current and reports itself as the leader.
    ///
    /// After a stall, a deposed leader still reports itself until it hears from its successor.
    async fn find_leader(&self) -> Option<u64> {
        for node in &self.nodes {
            if is_current(&node.cluster).await
                && let Ok(answer) = cluster::fetch_status(&node.cluster).await
                && answer.value.leader_id == node.status.node_id
            {
                return Some(node.status.node_id);
            }
        }
        None
    }

    /// Waits until a node has a leader and has applied all entries committed before the wait.
    ///
    /// It must also have no fault. The leader counts a stopped voter as stalled, until it has
    /// synced the later entries too.
    async fn wait_caught_up(&self, id: u64, began: Instant) -> Result<(), String> {
        let mut committed = None;
        loop {
            let mut has_applied = false;
            let mut has_fault = false;
            for node in &self.nodes {
                let Ok(answer) = cluster::fetch_status(&node.cluster).await else {
                    continue;
                };
                let status = answer.value;
                let mut faults = status.replica_faults.iter();
                has_fault |= faults.any(|fault| fault.id == id.to_string());
                if node.status.node_id == id {
                    has_applied = status.leader_id != 0
                        && committed.is_some_and(|decided| status.applied_index >= decided);
                } else {
                    committed = committed.or(Some(status.committed_index));
                }
            }

            if has_applied && !has_fault {
                return Ok(());
            }
            if began.elapsed() > RECOVERY_TIMEOUT {
                return Err(format!("node {id} did not catch up in time"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn members(&self) -> &[api::Member] {
        self.nodes.first().map_or(&[], |n| &n.status.members)
    }

    fn failover_ms_max(&self) -> u64 {
        let most = self
            .nodes
            .iter()
            .map(|n| n.status.max_failover_time.to_millis())
            .max();
        most.unwrap_or(0)
    }

    /// Returns the session epoch of each signed-on agent.
    async fn fetch_agent_sessions(&self) -> Result<BTreeMap<String, u64>, CliError> {
        let request = api::ListAgentsRequest {
            consistency: api::Consistency::Linearizable.into(),
            ..Default::default()
        };
        let agents = fetch_agents(self.context, request).await?;
        let is_on = |a: &api::AgentState| {
            !matches!(
                a.presence(),
                api::Presence::Unspecified | api::Presence::Offline | api::Presence::Disconnected
            )
        };
        let on = agents.into_iter().filter(is_on);
        Ok(on.map(|a| (a.agent_id, a.epoch)).collect())
    }

    /// Waits for agents to reconnect. Returns the number with a new session and the number still
    /// missing.
    async fn wait_for_agents(
        &self,
        before: &BTreeMap<String, u64>,
    ) -> Result<(usize, usize), CliError> {
        let began = Instant::now();
        loop {
            let now = self.fetch_agent_sessions().await?;
            let missing = before.keys().filter(|id| !now.contains_key(*id)).count();
            if missing == 0 || began.elapsed() > RECONNECT_TIMEOUT {
                let other =
                    |(id, epoch): &(&String, &u64)| now.get(*id).is_some_and(|e| e != *epoch);
                return Ok((before.iter().filter(other).count(), missing));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns true if the node answers a linearizable read, for which it first catches up.
async fn is_current(cluster: &ClusterClient) -> bool {
    let request = api::ListAgentsRequest {
        consistency: api::Consistency::Linearizable.into(),
        page_size: 1,
        ..Default::default()
    };
    let call = cluster.call(request, SupervisorServiceClient::list_agents);
    call.await.is_ok()
}

/// Returns a counter of stop signals.
fn count_stop_signals() -> watch::Receiver<u32> {
    let (send, receive) = watch::channel(0);
    tokio::spawn(async move {
        while !send.is_closed() {
            stop_signal().await;
            send.send_modify(|stops| *stops += 1);
        }
    });
    receive
}

/// Runs the operator's shell command for a node. Its stderr is passed through.
async fn run_shell(command: &str, node: &api::Member) -> Result<(), CliError> {
    let failed = |what: &dyn std::fmt::Display| {
        CliError::Failed(format!("'{command}' for node {}: {what}", node.node_id))
    };
    // A separate process group keeps Ctrl-C from the command. Without pipes, its background
    // processes cannot block the drill.
    let mut shell = tokio::process::Command::new("sh")
        .args(["-c", command])
        .env("MERIDIAN_NODE_ID", node.node_id.to_string())
        .env("MERIDIAN_PEER_ADDRESS", &node.peer_address)
        .process_group(0)
        .stdin(std::process::Stdio::null())
        .stdout(std::process::Stdio::null())
        .spawn()
        .map_err(|error| failed(&error))?;
    match tokio::time::timeout(RECOVERY_TIMEOUT, shell.wait()).await {
        Ok(Ok(status)) if status.success() => Ok(()),
        Ok(Ok(status)) => Err(failed(&status)),
        Ok(Err(error)) => Err(failed(&error)),
        Err(_) => Err(failed(&"timed out")),
    }
}
