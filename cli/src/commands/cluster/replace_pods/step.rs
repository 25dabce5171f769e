//! Chooses the next step of an upgrade from the present state of the pods.

use meridian_proto::livechat::v1::{Finding, GetClusterStatusResponse, Severity};

use super::kubernetes::{Pod, PodName};
use crate::commands::cluster::barrier::{needs_barrier, should_serve};

/// One node of the release, as Kubernetes and the node itself describe it.
#[derive(Clone, Debug)]
pub struct NodeState {
    pub name: PodName,
    /// The revision that a new pod gets. `None` until the StatefulSet has seen its last change.
    pub revision: Option<String>,
    pub pod: Option<Pod>,
    /// True if the pod names the new image.
    pub has_image: bool,
    /// The node's answer, or the reason for its silence.
    pub status: Result<GetClusterStatusResponse, String>,
}

/// The next action of an upgrade.
#[derive(Debug, PartialEq, Eq)]
pub enum UpgradeStep {
    Finish,
    /// Waits for the problem to end.
    Wait(String),
    /// Gives up, because a new pod crashes.
    Fail(String),
    /// Commits the barrier, or points it at other rules.
    CloseLog {
        rules: String,
    },
    /// Restarts these nodes together on the new image, within their pods.
    Switch(Vec<u64>),
    /// Deletes the pods of these nodes together.
    Replace(Vec<u64>),
}

impl NodeState {
    /// Returns true if the node serves, but this program cannot talk to it.
    pub fn is_unreachable(&self) -> bool {
        self.is_ready() && self.status.is_err()
    }

    /// Returns true if both Kubernetes and the node say that it is ready.
    pub fn is_serving(&self) -> bool {
        self.is_ready() && self.status.as_ref().is_ok_and(|s| s.not_ready.is_empty())
    }

    /// Describes why the node does not serve.
    pub fn describe_problem(&self) -> String {
        let why = match (&self.pod, &self.status) {
            (None, _) => "it is being replaced",
            (Some(pod), _) if !pod.is_running && !pod.problem.is_empty() => pod.problem.as_str(),
            (_, Err(why)) => why.as_str(),
            (_, Ok(status)) if status.not_ready.is_empty() => "it is not ready yet",
            (_, Ok(status)) => status.not_ready.as_str(),
        };
        format!("{}: {why}", self.name)
    }

    fn is_ready(&self) -> bool {
        self.pod.as_ref().is_some_and(|pod| pod.is_ready)
    }

    fn is_outdated(&self) -> bool {
        let pod = self.pod.as_ref();
        pod.is_some_and(|pod| pod.is_switched || Some(&pod.revision) != self.revision.as_ref())
    }

    /// Returns true if the node has been switched to the new image, and has not failed there.
    fn is_switching(&self) -> bool {
        let is_switched = self.pod.as_ref().is_some_and(|pod| pod.is_switched);
        is_switched && self.has_image && !self.is_crashing()
    }

    fn is_crashing(&self) -> bool {
        self.pod.as_ref().is_some_and(|pod| pod.is_crashing)
    }

    /// Returns true if the node is up, on a build that can apply the cluster's log.
    fn can_apply(&self, cluster: &GetClusterStatusResponse) -> bool {
        let own = self.status.as_ref();
        own.is_ok_and(|own| cluster.rules.is_empty() || own.node_rules == cluster.rules)
    }

    /// Returns true if the node serves, or is up and not meant to.
    fn is_settled(&self) -> bool {
        self.is_serving() || self.status.as_ref().is_ok_and(|s| !should_serve(s))
    }
}

/// Chooses the next step. `rules` is the new image's rules id, if it is known.
pub fn choose_step(nodes: &[NodeState], rules: Option<&str>) -> UpgradeStep {
    if let Some(node) = nodes.iter().find(|node| node.revision.is_none()) {
        return UpgradeStep::Wait(format!("{}: its StatefulSet is changing", node.name));
    }
    // A wrong certificate or a network policy must not look like nodes that are down.
    if let Some(node) = nodes.iter().find(|node| node.is_unreachable()) {
        return UpgradeStep::Wait(node.describe_problem());
    }

    let Some(status) = find_newest_status(nodes) else {
        return choose_without_cluster(nodes);
    };
    let Some(rules) = rules else {
        return UpgradeStep::Wait("the image's rules are not known yet".to_owned());
    };

    if !status.rules.is_empty() && needs_barrier(status, rules) {
        choose_at_barrier(nodes, status, rules)
    } else {
        choose_one_at_a_time(nodes, status)
    }
}

/// Returns the status of the most up-to-date member.
pub fn find_newest_status(nodes: &[NodeState]) -> Option<&GetClusterStatusResponse> {
    let statuses = nodes.iter().filter_map(|node| node.status.as_ref().ok());
    statuses
        .filter(|status| !status.members.is_empty())
        .max_by_key(|status| (status.applied_index, status.node_id == status.leader_id))
}

/// Returns true if `nodes` include a majority of the voters.
pub fn has_majority<'a>(
    status: &GetClusterStatusResponse,
    nodes: impl Iterator<Item = &'a NodeState>,
) -> bool {
    let voters = status.members.iter().filter(|member| member.voter);
    let ids: Vec<u64> = voters.map(|member| member.node_id).collect();
    let present = nodes.filter(|node| ids.contains(&node.name.node_id));

    present.count() > ids.len() / 2
}

/// No member is up, or the cluster is not formed yet. So a restart interrupts nothing.
fn choose_without_cluster(nodes: &[NodeState]) -> UpgradeStep {
    let idle = nodes.iter().filter(|node| !node.is_switching());
    let down = nodes.iter().find(|node| node.status.is_err());
    replace_outdated(idle).unwrap_or_else(|| down.map_or(UpgradeStep::Finish, wait_for_node))
}

fn choose_at_barrier(
    nodes: &[NodeState],
    status: &GetClusterStatusResponse,
    rules: &str,
) -> UpgradeStep {
    let up = nodes.iter().filter(|node| node.status.is_ok());
    if status.next_rules != rules && has_majority(status, up) {
        let rules = rules.to_owned();
        return UpgradeStep::CloseLog { rules };
    }

    // Any build starts on a closed log. On an open one, the new build would stay out.
    let is_closed = !status.next_rules.is_empty();
    if is_closed && let Some(step) = restart_behind_barrier(nodes) {
        return step;
    }

    let cause = if is_closed {
        "messages are paused"
    } else {
        "the barrier needs most voters on their previous build"
    };
    let down = nodes.iter().filter(|node| node.status.is_err());
    let problems: Vec<String> = down.map(NodeState::describe_problem).collect();
    let reason = [vec![cause.to_owned()], problems].concat().join("; ");

    let sound = nodes.iter().filter(|node| !node.is_crashing());
    if has_majority(status, nodes.iter()) && !has_majority(status, sound) {
        UpgradeStep::Fail(reason)
    } else {
        UpgradeStep::Wait(reason)
    }
}

/// Restarts the nodes that are up within their pods, and replaces the pods of the others.
///
/// A new pod has a new address, which its peers' DNS caches hide for half a minute. So the switched
/// pods are replaced later, one at a time.
fn restart_behind_barrier(nodes: &[NodeState]) -> Option<UpgradeStep> {
    let pending = nodes
        .iter()
        .filter(|node| node.status.is_ok() && node.is_outdated() && !node.has_image);
    let ids: Vec<u64> = pending.map(|node| node.name.node_id).collect();
    if !ids.is_empty() {
        return Some(UpgradeStep::Switch(ids));
    }

    let down = nodes.iter().filter(|node| node.status.is_err());
    replace_outdated(down.filter(|node| !node.is_switching()))
}

fn choose_one_at_a_time(nodes: &[NodeState], status: &GetClusterStatusResponse) -> UpgradeStep {
    let is_member = |node: &&NodeState| {
        let mut members = status.members.iter();
        members.any(|member| member.node_id == node.name.node_id)
    };

    // These restarts cost nothing, and the new values may be the repair.
    let idle = nodes
        .iter()
        .filter(|node| !is_member(node) || !(node.can_apply(status) || node.is_switching()));
    if let Some(step) = replace_outdated(idle) {
        return step;
    }

    let mut members = nodes.iter().filter(is_member);
    if let Some(node) = members.find(|node| !node.is_settled()) {
        return wait_for_node(node);
    }

    // The leader comes last, so that leadership moves only once.
    let outdated = nodes.iter().filter(|node| node.is_outdated());
    let ids = outdated.map(|node| node.name.node_id);
    let Some(next) = ids.min_by_key(|id| *id == status.leader_id) else {
        return UpgradeStep::Finish;
    };

    if let Some(fault) = find_lagging_peer(nodes, next) {
        return UpgradeStep::Wait(format!("node {}: {}", fault.id, fault.problem));
    }

    // A peer may still have a replaced pod's old address, or another release restarts the member.
    let statuses = nodes.iter().filter_map(|node| node.status.as_ref().ok());
    let mut unreachable = statuses.flat_map(|status| &status.unreachable_members);
    match unreachable.next() {
        Some(member) => UpgradeStep::Wait(format!("node {} does not answer its peers", member.id)),
        None => UpgradeStep::Replace(vec![next]),
    }
}

/// Returns the fault of another member that rebuilds or lags, and so is missing from the majority.
///
/// Critical faults are ignored. They do not end by themselves, and the upgrade may be their repair.
fn find_lagging_peer(nodes: &[NodeState], node_id: u64) -> Option<&Finding> {
    let own_id = node_id.to_string();
    let statuses = nodes.iter().filter_map(|node| node.status.as_ref().ok());
    let mut faults = statuses.flat_map(|status| &status.replica_faults);
    faults.find(|fault| fault.id != own_id && fault.severity == i32::from(Severity::Warning))
}

/// Returns the step that replaces the outdated ones among `nodes`, if there are any.
fn replace_outdated<'a>(nodes: impl Iterator<Item = &'a NodeState>) -> Option<UpgradeStep> {
    let outdated = nodes.filter(|node| node.is_outdated());
    let ids: Vec<u64> = outdated.map(|node| node.name.node_id).collect();
    (!ids.is_empty()).then_some(UpgradeStep::Replace(ids))
}

fn wait_for_node(node: &NodeState) -> UpgradeStep {
    if node.is_crashing() {
        UpgradeStep::Fail(node.describe_problem())
    } else {
        UpgradeStep::Wait(node.describe_problem())
    }
}
