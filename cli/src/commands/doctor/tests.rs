//! Each finding comes with what is wrong, and goes with its cure. What replicas find in their state is tested with the node.

use super::*;

/// Three nodes of three regions that agree; node 1 leads.
fn well() -> Vec<Node> {
    let member = |id: u64, region: &str| api::Member {
        node_id: id,
        region_id: region.to_owned(),
        voter: true,
        ..Default::default()
    };
    let members = [member(1, "eu"), member(2, "us"), member(3, "ap")];
    let node = |id: u64| Node {
        endpoint: format!("http://n{id}:7001"),
        status: api::ClusterStatusResponse {
            cluster_id: "meridian".to_owned(),
            founded: "a".to_owned(),
            node_id: id,
            leader_id: 1,
            applied_index: 9_000,
            state_hash: 7,
            version: "1.0.0".to_owned(),
            members: members.to_vec(),
            ..Default::default()
        },
        examined: api::ExamineResponse::default(),
        ahead: (-20, 20),
    };
    (1..=3).map(node).collect()
}

fn found(nodes: &[Node]) -> Vec<Finding> {
    let mut found = Vec::new();
    agree(nodes, &mut found);
    voters(nodes, &mut found);
    clocks(nodes, &mut found);
    examined(nodes, &mut found);
    found
}

/// Spoils nodes that are well, and expects the one finding that follows.
fn only(severity: Severity, about: &str, told: &str, spoil: impl FnOnce(&mut Vec<Node>)) {
    let mut nodes = well();
    assert_eq!(found(&nodes), []);
    spoil(&mut nodes);
    let found = found(&nodes);
    let [one] = &found[..] else {
        panic!("{told}: {found:?}")
    };
    assert_eq!((one.severity, &one.about[..]), (severity, about), "{one:?}");
    assert!(one.what.contains(told), "{one:?}");
    assert!(!one.cure.is_empty());
}

/// Changes the members that every node tells of.
fn remember(nodes: &mut [Node], change: impl Fn(&mut Vec<api::Member>)) {
    nodes.iter_mut().for_each(|n| change(&mut n.status.members));
}

#[test]
fn nodes_that_do_not_agree() {
    use Severity::*;
    only(Critical, "cluster", "'meridian' founded b", |nodes| {
        nodes[2].status.founded = "b".to_owned();
    });
    only(
        Warning,
        "node 3",
        "no leader has reached it at 10.0.0.3:7101",
        |nodes| {
            remember(nodes, |members| {
                members[2].peer_address = "10.0.0.3:7101".to_owned();
            });
            let outsider = &mut nodes[2].status;
            (outsider.founded, outsider.leader_id) = (String::new(), 0);
            (outsider.applied_index, outsider.members) = (0, vec![]);
        },
    );
    only(
        Warning,
        "cluster",
        "who leads: http://n1:7001, http://n3:7001 say node 1; http://n2:7001 say none",
        |nodes| {
            nodes[1].status.leader_id = 0;
        },
    );
    only(Notice, "cluster", "their version", |nodes| {
        nodes[0].status.version = "1.1.0".to_owned();
    });
    only(Critical, "cluster", "nobody leads", |nodes| {
        nodes.iter_mut().for_each(|n| n.status.leader_id = 0);
    });
    only(Warning, "node 2", "is 5001 log entries behind", |nodes| {
        nodes[1].status.applied_index -= LAG_MAX + 1;
    });
    only(
        Warning,
        "clocks",
        "node 3 is ahead of node 1 by 501ms",
        |nodes| {
            nodes[2].ahead = (521, 561);
        },
    );
}

#[test]
fn members_that_would_not_survive_much() {
    use Severity::*;
    only(Critical, "membership", "no cluster is formed", |nodes| {
        remember(nodes, Vec::clear);
    });
    only(Warning, "membership", "one voter alone", |nodes| {
        nodes.truncate(1);
        remember(nodes, |members| members.truncate(1));
    });
    only(Notice, "membership", "node 3 was not asked", |nodes| {
        nodes.truncate(2);
    });
    only(
        Notice,
        "membership",
        "4 voters survive no more losses than 3 would",
        |nodes| {
            let mut fourth = well().remove(0);
            fourth.status.node_id = 4;
            nodes.push(fourth);
            remember(nodes, |members| {
                let region_id = "sa".to_owned();
                let fourth = api::Member {
                    node_id: 4,
                    region_id,
                    ..members[0].clone()
                };
                members.push(fourth);
            });
        },
    );
    only(
        Warning,
        "membership",
        "region eu has 2 of 3 voters",
        |nodes| {
            remember(nodes, |members| members[1].region_id = "eu".to_owned());
        },
    );
    // A learner leaves two voters, which is told as well.
    let mut nodes = well();
    remember(&mut nodes, |members| members[2].voter = false);
    let what: Vec<_> = found(&nodes).into_iter().map(|f| f.what).collect();
    assert!(what.contains(&"node 3 has no vote".to_owned()), "{what:?}");
}

#[test]
fn what_a_replica_finds_is_told_as_it_says() {
    for (says, severity) in [
        (api::Severity::Critical, Severity::Critical),
        (api::Severity::Warning, Severity::Warning),
        (api::Severity::Notice, Severity::Notice),
    ] {
        only(severity, "queue support", "never opens", |nodes| {
            nodes[0].examined.findings.push(api::Finding {
                severity: says.into(),
                kind: "queue".to_owned(),
                id: "support".to_owned(),
                what: "it never opens again".to_owned(),
                cure: "another schedule".to_owned(),
            });
        });
    }
}

#[test]
fn a_node_that_does_not_answer() {
    let tried = vec![("http://n1:7001".to_owned(), "no connection".to_owned())];
    let why = CliError::Unreachable { tried };
    let found = unanswered("http://n1:7001", &why);
    assert_eq!(found.severity, Severity::Critical);
    assert_eq!(found.what, "does not answer: no connection");
}

#[tokio::test]
async fn replicas_that_differ_or_cannot_be_compared() {
    let statuses = |change: &dyn Fn(&mut api::ClusterStatusResponse)| {
        let mut statuses: Vec<_> = well().into_iter().map(|n| n.status).collect();
        statuses.iter_mut().for_each(change);
        statuses
    };
    assert_eq!(hashes(3, async || statuses(&|_| {})).await, None);
    let differs = hashes(3, async || statuses(&|s| s.state_hash = s.node_id.min(2))).await;
    let differs = differs.expect("they differ");
    assert_eq!(differs.severity, Severity::Critical);
    assert!(
        differs
            .what
            .contains("differ at log index 9000: node 1 has"),
        "{differs:?}"
    );
    let apart = hashes(3, async || statuses(&|s| s.applied_index += s.node_id)).await;
    let apart = apart.expect("they are never met");
    assert_eq!(apart.severity, Severity::Notice);
    assert!(apart.what.contains("never met"), "{apart:?}");
}
