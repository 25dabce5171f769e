//! Checks the attachment store and the outbox.

use meridian_proto::livechat::v1::{Finding, Severity};
use meridian_routing::ids::NodeId;
use meridian_routing::state::State;

use super::{HOUR_MS, add_findings};
use crate::features::attachments::SharingProblem;

/// The facts about a node's attachment store and email.
#[derive(Clone, Debug, Default)]
pub struct FileFacts {
    /// The problems of the attachment store.
    pub sharing: Vec<SharingProblem>,
    /// True if the node has an SMTP server.
    pub sends_email: bool,
}

pub(super) fn check_files(
    state: &State,
    node: NodeId,
    facts: &FileFacts,
    found: &mut Vec<Finding>,
) {
    let mut warn = |node: NodeId, what: &str, fix: &str| {
        add_findings(
            found,
            (Severity::Warning, "node"),
            vec![node.to_string()],
            what,
            fix,
        );
    };
    for problem in &facts.sharing {
        match problem {
            SharingProblem::Unusable(why) => warn(
                node,
                &format!("its attachment store fails: {why}"),
                "check --attachments, and the permissions to list, read, write and delete",
            ),
            SharingProblem::MissingNode(other) => warn(
                *other,
                &format!("it does not share the attachment store of node {node}"),
                "give all nodes the same --attachments: one S3 prefix, or one mounted directory",
            ),
            SharingProblem::OtherCluster(folder) => warn(
                node,
                "another cluster has used its attachment store, so old files are not deleted",
                &format!(
                    "delete {folder} in the store if this cluster was restored to replace it; otherwise use another store"
                ),
            ),
        }
    }
    let needs_email = state.workspace().email_unread_after_ms > 0 || !state.outbox().is_empty();
    if needs_email && !facts.sends_email {
        let what = "it has no SMTP server, so email waits while it leads";
        warn(
            node,
            what,
            "give all nodes --smtp, or remove the workspace's email_unread_after",
        );
    }
    if state
        .outbox()
        .values()
        .any(|email| email.due < state.meta().now - HOUR_MS)
    {
        let what = "email has waited for more than an hour";
        let fix = "check --smtp and the leader's log; email is dropped after three days";
        add_findings(
            found,
            (Severity::Warning, "state"),
            vec![String::new()],
            what,
            fix,
        );
    }
}
