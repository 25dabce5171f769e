//! Checks the attachment store.

use meridian_core::ids::NodeId;
use meridian_integrations::Integrations;
use meridian_integrations::attachment_store::SharingProblem;
use meridian_proto::livechat::v1::{Finding, Severity};

use super::add_findings;

/// The facts about a node's attachment store.
#[derive(Clone, Debug, Default)]
pub struct FileFacts {
    /// The problems of the attachment store.
    pub sharing: Vec<SharingProblem>,
}

impl FileFacts {
    /// Checks that all nodes share the attachment store.
    pub(crate) async fn collect(integrations: &Integrations) -> Self {
        let sharing = match &integrations.attachments {
            Some(store) => store.check_sharing().await,
            None => Vec::new(),
        };
        Self { sharing }
    }
}

pub(super) fn check_files(node: NodeId, facts: &FileFacts, found: &mut Vec<Finding>) {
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
                "see docs/operate/runbooks/attachments-failing.md",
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
}
