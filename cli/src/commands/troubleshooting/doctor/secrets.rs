//! Compares the nodes' secrets by their digests.

use std::collections::{BTreeMap, BTreeSet};

use super::{DoctorFinding, NodeDiagnosis, Severity, joined_nodes};

/// Reports each secret that is not the same on all nodes. It shows no digest.
pub(super) fn check_secrets(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    let nodes = joined_nodes(nodes);
    let names = nodes
        .iter()
        .flat_map(|n| n.diagnostics.secret_digests.keys());

    for name in names.collect::<BTreeSet<_>>() {
        let mut holders: BTreeMap<Option<&String>, Vec<String>> = BTreeMap::new();
        for node in &nodes {
            let digest = node.diagnostics.secret_digests.get(name);
            let id = node.status.node_id.to_string();
            holders.entry(digest).or_default().push(id);
        }
        if holders.len() == 1 {
            continue;
        }

        let groups = holders.iter().map(|(digest, ids)| match digest {
            Some(_) => format!("one value on node {}", ids.join(", ")),
            None => format!("missing on node {}", ids.join(", ")),
        });
        let mut groups: Vec<_> = groups.collect();
        groups.sort();
        found.push(DoctorFinding {
            severity: Severity::Warning,
            subject: format!("secret {name}"),
            problem: format!("the nodes differ: {}", groups.join("; ")),
            fix: "put the same file into --secrets on every node; this needs no restart".to_owned(),
        });
    }
}
