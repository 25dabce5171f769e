//! Asks the leader through a follower, if no endpoint is the leader.
//!
//! Only the leader knows that a voter has stalled. A report from followers alone would miss that.

use std::time::Duration;

use meridian_proto::livechat::v1 as api;

use super::{failure_reason, fetch_all_statuses, fetch_leadership};
use crate::client::{ClusterClient, NodeResponse};
use crate::error::CliError;

/// Maximum wait for the leader. A report must be prompt during an outage.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// Fetches the status of all endpoints, including the faults that only the leader knows.
pub(crate) async fn fetch_full_statuses(
    cluster: &ClusterClient,
) -> Vec<(
    String,
    Result<NodeResponse<api::GetClusterStatusResponse>, CliError>,
)> {
    let mut answers = fetch_all_statuses(cluster).await;

    let mut statuses = Vec::new();
    for (endpoint, answer) in &mut answers {
        if let Ok(answer) = answer {
            statuses.push((endpoint.as_str(), &mut answer.value));
        }
    }
    add_leader_faults(cluster, statuses).await;
    answers
}

/// Adds the faults that the leader knows to the newest status, unless the leader has answered.
pub(crate) async fn add_leader_faults(
    cluster: &ClusterClient,
    statuses: Vec<(&str, &mut api::GetClusterStatusResponse)>,
) {
    if statuses.iter().any(|(_, s)| s.node_id == s.leader_id) {
        return;
    }
    let followers = statuses.into_iter().filter(|(_, s)| s.leader_id != 0);
    let Some((endpoint, status)) = followers.max_by_key(|(_, s)| (s.term, s.applied_index)) else {
        return;
    };
    let mut nodes = cluster.per_endpoint().into_iter();
    let Some((_, node)) = nodes.find(|(url, _)| url.as_str() == endpoint) else {
        return;
    };

    let node = node.with_max_timeout(LEADER_TIMEOUT).without_notes();
    merge_leader_faults(status, fetch_leadership(&node).await);
}

/// Adds the leader's faults that a follower does not know. A failed request is a fault too, because
/// the check has not run.
fn merge_leader_faults(
    status: &mut api::GetClusterStatusResponse,
    answer: Result<api::Leadership, CliError>,
) {
    let mut faults = match answer {
        Ok(leadership) => leadership.replica_faults,
        Err(failure) => vec![api::Finding {
            severity: api::Severity::Warning.into(),
            kind: "node".to_owned(),
            id: status.leader_id.to_string(),
            problem: format!(
                "it leads, but a request through node {} failed: {}",
                status.node_id,
                failure_reason(&failure)
            ),
            fix: "retry, as an election may be in progress".to_owned(),
        }],
    };

    faults.retain(|fault| status.replica_faults.iter().all(|own| own.id != fault.id));
    status.replica_faults.extend(faults);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault_of(id: &str) -> api::Finding {
        api::Finding {
            id: id.to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn adds_new_faults_and_a_silent_leader() {
        let mut status = api::GetClusterStatusResponse {
            node_id: 2,
            leader_id: 1,
            replica_faults: vec![fault_of("2")],
            ..Default::default()
        };
        let leadership = api::Leadership {
            replica_faults: vec![fault_of("2"), fault_of("3")],
            ..Default::default()
        };

        merge_leader_faults(&mut status, Ok(leadership));
        assert_eq!(status.replica_faults, [fault_of("2"), fault_of("3")]);

        merge_leader_faults(&mut status, Err(CliError::Failed("timed out".to_owned())));
        assert_eq!(status.replica_faults[2].id, "1");
        assert!(status.replica_faults[2].problem.contains("timed out"));
    }
}
