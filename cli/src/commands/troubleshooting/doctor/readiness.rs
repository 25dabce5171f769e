//! Checks that every member serves clients, as `cluster status` and `/readyz` do.

use super::{DoctorFinding, NodeDiagnosis, Severity};
use crate::render::describe_barrier;

/// Reports members that are not ready, unless another finding gives the reason.
pub(super) fn check_readiness(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    for status in nodes.iter().map(|node| &node.status) {
        let id = status.node_id;
        let member = status.members.iter().find(|member| member.node_id == id);
        let should_serve = member.is_some_and(|member| member.drain.is_none());
        let mut faults = nodes.iter().flat_map(|node| &node.status.replica_faults);
        let has_fault = faults.any(|fault| fault.id == id.to_string());

        if should_serve && !has_fault && !status.not_ready.is_empty() {
            found.push(DoctorFinding {
                severity: Severity::Warning,
                subject: format!("node {id}"),
                problem: format!("it is not ready: {}", status.not_ready),
                fix: "retry if it has just started; see docs/operate/runbooks/node-not-ready.md"
                    .to_owned(),
            });
        }
    }
}

/// Reports an upgrade that has paused writes.
pub(super) fn check_barrier(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    let statuses = nodes.iter().map(|node| &node.status);
    let newest = statuses.max_by_key(|status| status.applied_index);

    if let Some((problem, fix)) = newest.and_then(describe_barrier) {
        found.push(DoctorFinding {
            severity: Severity::Critical,
            subject: "cluster".to_owned(),
            problem,
            fix,
        });
    }
}
