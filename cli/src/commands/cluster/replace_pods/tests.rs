//! Tests of the order of restarts. `make test-kubernetes` runs them on real pods.

use meridian_proto::livechat::v1 as api;

use super::kubernetes::Pod;
use super::step::{NodeState, UpgradeStep, choose_step};

/// Builds three voters, led by node 1, under the rules `a`.
///
/// Each word of `pods` is `old`, `switched` or `new`, with an optional `-down`, `-crashing` or
/// `-silent`. A missing pod is `gone`.
fn build_nodes(pods: &str, next_rules: &str) -> Vec<NodeState> {
    let words = (1..).zip(pods.split(' '));
    words
        .map(|(id, word)| build_node(id, word, next_rules))
        .collect()
}

fn build_node(node_id: u64, word: &str, next_rules: &str) -> NodeState {
    let (revision, fault) = word.split_once('-').unwrap_or((word, ""));
    let pod = Pod {
        revision: revision.to_owned(),
        is_switched: revision == "switched",
        is_ready: next_rules.is_empty() && matches!(fault, "" | "silent"),
        is_crashing: fault == "crashing",
        ..Pod::default()
    };
    let members = (1..=3).map(|node_id| api::Member {
        node_id,
        voter: true,
        ..Default::default()
    });
    let status = api::GetClusterStatusResponse {
        node_id,
        leader_id: 1,
        members: members.collect(),
        rules: "a".to_owned(),
        node_rules: "a".to_owned(),
        next_rules: next_rules.to_owned(),
        ..Default::default()
    };

    let exists = word != "gone";
    NodeState {
        name: format!("chat-eu-{node_id}").parse().unwrap(),
        revision: Some("new".to_owned()),
        has_image: exists && revision != "old",
        pod: exists.then_some(pod),
        status: if exists && fault.is_empty() {
            Ok(status)
        } else {
            Err("no answer".to_owned())
        },
    }
}

fn describe_step(nodes: &[NodeState], rules: &str) -> String {
    match choose_step(nodes, Some(rules)) {
        UpgradeStep::Finish => "finish".to_owned(),
        UpgradeStep::Wait(_) => "wait".to_owned(),
        UpgradeStep::Fail(_) => "fail".to_owned(),
        UpgradeStep::CloseLog { rules } => format!("close for {rules}"),
        UpgradeStep::Switch(ids) => format!("switch {ids:?}"),
        UpgradeStep::Replace(ids) => format!("replace {ids:?}"),
    }
}

#[test]
fn equal_rules_replace_one_pod_at_a_time_and_the_leader_last() {
    for (pods, expected) in [
        ("old old old", "replace [2]"),
        ("old gone old", "wait"),
        ("old new-down old", "wait"),
        ("old new-crashing old", "fail"),
        ("old new new", "replace [1]"),
        ("switched switched switched-down", "wait"),
        ("switched switched switched", "replace [2]"),
        ("new new new", "finish"),
        ("old old old-crashing", "replace [3]"),
        ("old-down old-down old-down", "replace [1, 2, 3]"),
        ("old-silent old-silent old-silent", "wait"),
    ] {
        let nodes = build_nodes(pods, "");
        assert_eq!(describe_step(&nodes, "a"), expected, "{pods}");
    }
}

#[test]
fn no_pod_is_replaced_while_a_peer_rebuilds() {
    for (severity, expected) in [
        (api::Severity::Warning, "wait"),
        (api::Severity::Critical, "replace [2]"),
    ] {
        let mut nodes = build_nodes("switched switched new", "");
        let status = nodes[2].status.as_mut().unwrap();
        status.not_ready = "it has a fault".to_owned();
        status.replica_faults.push(api::Finding {
            id: "3".to_owned(),
            severity: severity.into(),
            ..Default::default()
        });
        assert_eq!(describe_step(&nodes, "a"), expected);
    }
}

#[test]
fn other_rules_restart_all_nodes_behind_the_barrier() {
    for (pods, next_rules, expected) in [
        ("old old old", "", "close for b"),
        // An evicted pod returns on the new image, and waits.
        ("old old new-down", "", "close for b"),
        ("old new-down new-down", "", "wait"),
        ("old old-down old-down", "", "wait"),
        ("old old new-down", "b", "switch [1, 2]"),
        ("switched switched-down old-down", "b", "replace [3]"),
        ("switched-down switched-down switched-down", "b", "wait"),
        ("switched switched-crashing gone", "b", "replace [2]"),
        ("new new-crashing new-crashing", "b", "fail"),
    ] {
        let nodes = build_nodes(pods, next_rules);
        assert_eq!(describe_step(&nodes, "b"), expected, "{pods} {next_rules}");
    }
}

#[test]
fn rollback_cancels_an_interrupted_upgrade() {
    for (pods, expected) in [
        ("new new new", "close for a"),
        ("new old-crashing old-crashing", "replace [2, 3]"),
    ] {
        let nodes = build_nodes(pods, "b");
        assert_eq!(describe_step(&nodes, "a"), expected, "{pods}");
    }
}

#[test]
fn release_without_a_majority_never_closes_the_log() {
    assert_eq!(describe_step(&build_nodes("old", ""), "b"), "wait");
    assert_eq!(describe_step(&build_nodes("old", "b"), "b"), "switch [1]");
}

#[test]
fn first_installation_needs_no_cluster() {
    let mut nodes = build_nodes("new new new", "");
    for node in &mut nodes {
        node.status = Ok(api::GetClusterStatusResponse::default());
    }
    assert_eq!(describe_step(&nodes, "a"), "finish");
}
