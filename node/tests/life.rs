//! Nodes come and go on a live cluster of real ones: a new one takes the place of one that is lost, and another is drained before it
//! stops, while an agent who works through it loses nothing.

#[allow(dead_code)] // each test uses its part
mod cluster;

use std::time::Duration;

use cluster::desktop::{Desktop, start_chat};
use cluster::world::{anna, annas};
use cluster::{Process, node, persist, start, start_each, until};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::drain_nodes_request::What;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

/// An invitation in place of another node, by a secret that nobody checks where nobody is asked who they are.
async fn invite(ways: &[Channel], node_id: u64, replaces_node_id: u64) {
    let ask = InviteNodeRequest {
        request_id: format!("invite-{node_id}"),
        actor: "ann".into(),
        node_id,
        replaces_node_id,
        until_ms: 1 << 47,
        secret_sha256: vec![7; 32],
        undo: false,
    };
    let invited = persist(ways, 0, async |way| {
        AdminServiceClient::new(way).invite_node(ask.clone()).await
    });
    invited.await.expect("it is invited");
}

fn drain(node_id: u64) -> DrainNodesRequest {
    DrainNodesRequest {
        request_id: format!("drain-{node_id}"),
        actor: "ann".into(),
        what: Some(What::NodeId(node_id)),
        within_ms: 20_000,
        ..Default::default()
    }
}

async fn drained(ways: &[Channel], ask: DrainNodesRequest) -> Result<Member, Status> {
    let answer = persist(ways, 0, async |way| {
        AdminServiceClient::new(way).drain_nodes(ask.clone()).await
    });
    let mut members = answer.await?.into_inner().members;
    assert_eq!(members.len(), 1);
    Ok(members.remove(0))
}

fn looks(node_id: u64) -> DrainNodesRequest {
    let dry_run = true;
    DrainNodesRequest {
        dry_run,
        ..drain(node_id)
    }
}

/// Who votes, as a node knows.
async fn voters(node: &Process) -> Vec<u64> {
    let members = node.status().await.map(|status| status.members);
    let voters = members.unwrap_or_default().into_iter().filter(|m| m.voter);
    voters.map(|m| m.node_id).collect()
}

/// Why a node takes no agent.
async fn refusal(node: &Process, epoch: u64) -> String {
    let refused = Desktop::open(node, epoch).await.err();
    let refused = refused.expect("nobody is taken in");
    assert_eq!(refused.code(), Code::Unavailable, "{refused:?}");
    refused.message().to_owned()
}

/// Arguments by which node 4 asks to come in.
fn joining(nodes: &[Process]) -> [String; 2] {
    [
        format!("--join={},{}", nodes[0].listen, nodes[1].listen),
        "--join-token=mjoin.4.secret".to_owned(),
    ]
}

#[tokio::test]
async fn a_node_is_replaced_and_another_is_emptied_while_a_chat_goes_on() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start(dir.path()).await;
    annas(&nodes).await;

    // One is lost for good, and a new one takes its place without anybody's help.
    nodes[2].kill();
    let ways = [nodes[0].channel.clone(), nodes[1].channel.clone()];
    invite(&ways, 4, 3).await;
    let joining = joining(&nodes);
    let joining: Vec<&str> = joining.iter().map(String::as_str).collect();
    // The same machine with a new disk: the lost node's addresses are free.
    let (listen, peer_listen) = (nodes[2].listen, nodes[2].peer_listen);
    let mut new = node(dir.path(), 4, listen, peer_listen, &joining);
    until("the new node votes in place of the lost one", async || {
        voters(&nodes[0]).await == [1, 2, 4]
    })
    .await;
    until("nobody is awaited any more", async || {
        let status = nodes[0].status().await;
        status.is_some_and(|status| status.invited.is_empty())
    })
    .await;
    // As if the answer had been lost: it is the same invitation, and no other.
    invite(&ways, 4, 3).await;
    let status = nodes[0].status().await.expect("it answers");
    assert!(status.invited.is_empty(), "{status:?}");

    // An agent has a chat, and another on offer, when their node is drained.
    let mut desktop = Desktop::open_at(&nodes[..1], 0).await;
    let first = desktop.take_a_chat(&nodes[0]).await;
    start_chat(&nodes[0], "second").await;
    let offer = desktop.next(|event| match event {
        Event::Offer(offer) => Some(offer.clone()),
        _ => None,
    });
    let offer = offer.await.expect("an offer");
    let second = offer.chat.expect("of a chat").chat_id;
    let marked = drained(&ways, drain(1)).await.expect("a majority is left");
    assert_eq!(marked.drain.expect("it is").by, "operator:ann");
    until("the node knows", async || {
        let status = nodes[0].status().await;
        status.is_some_and(|status| status.not_ready.contains("--undo"))
    })
    .await;
    let told = refusal(&nodes[0], desktop.epoch).await;
    assert!(told.contains("this node is drained; use another node"), "{told}");
    // Their turn to go comes within two seconds; but they get to answer first.
    let goes = timeout(Duration::from_secs(3), desktop.next(|_| None::<()>));
    assert!(goes.await.is_err(), "an offer is open");
    desktop
        .act(Action::AcceptOffer(AcceptOffer {
            chat_id: second.clone(),
            assignment: offer.assignment,
        }))
        .await;
    assert_eq!(desktop.reply().await.code, 0);
    let gone = desktop.next(|_| None::<()>).await.expect_err("they go");
    assert_eq!(gone.code(), Code::Unavailable, "{gone:?}");
    assert!(gone.message().contains("is drained"), "{gone:?}");

    let moved = Desktop::open(&nodes[1], desktop.epoch).await;
    let moved = moved.expect("another node has them");
    let mut chats: Vec<_> = moved.chats.iter().map(|c| c.chat_id.clone()).collect();
    chats.sort();
    let mut both = vec![first, second];
    both.sort();
    assert_eq!(chats, both);
    assert_eq!(anna(&nodes[1]).await.presence(), Presence::Available);
    until(
        "nobody works through it, and it does not lead",
        async || {
            let told = drained(&ways, looks(1)).await;
            told.is_ok_and(|node| node.agents == 0 && !node.leader)
        },
    )
    .await;

    // No majority would be left without a second one.
    let too_many = drained(&ways, drain(2)).await.expect_err("refused");
    assert_eq!(too_many.code(), Code::FailedPrecondition, "{too_many:?}");
    let retry = too_many.get_details_retry_info();
    assert!(retry.is_none(), "time does not help: {too_many:?}");
    // It stays emptied when it starts again, until somebody undoes it.
    nodes[0].kill();
    nodes[0].restart();
    until("it is back, and knows", async || {
        let status = nodes[0].status().await;
        status.is_some_and(|status| status.not_ready.contains("--undo"))
    })
    .await;
    refusal(&nodes[0], moved.epoch).await;
    let undo = DrainNodesRequest {
        request_id: "undo".into(),
        undo: true,
        ..drain(1)
    };
    drained(&ways, undo).await.expect("undone");
    until("it takes people in again", async || {
        Desktop::open(&nodes[0], moved.epoch).await.is_ok()
    })
    .await;

    // With another one lost, none can be spared, and none taken out.
    new.kill();
    until("its silence is noticed", async || {
        drained(&ways, looks(2)).await.is_err()
    })
    .await;
    let remove = persist(&ways, 0, async |way| {
        let ask = RemoveMemberRequest { node_id: 2 };
        AdminServiceClient::new(way).remove_member(ask).await
    });
    let refused = remove.await.map(drop).expect_err("refused");
    assert_eq!(refused.code(), Code::FailedPrecondition, "{refused:?}");
    assert!(refused.message().contains("a majority needs"), "{refused:?}");
    nodes[..2].iter_mut().for_each(Process::assert_alive);
}

#[tokio::test]
async fn an_invited_node_keeps_its_place_until_it_is_removed_and_takes_nothing_in_then() {
    let (dir, other_dir) = (tempfile::tempdir(), tempfile::tempdir());
    let (dir, other_dir) = (dir.expect("a directory"), other_dir.expect("a directory"));
    let nodes = start(dir.path()).await;
    annas(&nodes).await;
    let ways: Vec<Channel> = nodes.iter().map(|node| node.channel.clone()).collect();
    invite(&ways, 4, 0).await;
    let ports = meridian_cluster::free_ports(4).expect("ports");
    let joining = joining(&nodes);
    let joining: Vec<&str> = joining.iter().map(String::as_str).collect();
    let invited = node(dir.path(), 4, ports[0], ports[1], &joining);
    until("the invited node is ready", async || {
        let status = invited.status().await;
        status.is_some_and(|status| !status.founded.is_empty() && status.not_ready.is_empty())
    })
    .await;

    // Another machine with the same invitation does not push it out.
    let second = node(other_dir.path(), 4, ports[2], ports[3], &joining);
    until(
        "the second one is told why it is not taken in",
        async || second.last_words().contains("is already running at"),
    )
    .await;
    drop(second);
    let status = nodes[0].status().await.expect("it answers");
    let member = status.members.iter().find(|m| m.node_id == 4);
    let address = member.map(|m| m.peer_address.clone());
    assert_eq!(address, Some(ports[1].to_string()));

    // A voter is not moved to where it does not answer.
    let moved = persist(&ways, 0, async |way| {
        let member = Some(Member {
            node_id: 2,
            region_id: "r2".into(),
            peer_address: ports[3].to_string(),
            ..Default::default()
        });
        AdminServiceClient::new(way)
            .add_learner(AddLearnerRequest { member })
            .await
    });
    let refused = moved.await.map(drop).expect_err("refused");
    assert!(
        refused.message().contains("does not answer at"),
        "{refused:?}"
    );

    let removed = persist(&ways, 0, async |way| {
        let ask = RemoveMemberRequest { node_id: 4 };
        AdminServiceClient::new(way).remove_member(ask).await
    });
    removed.await.expect("it is removed");
    until("the removed node takes nobody in", async || {
        let status = invited.status().await;
        status.is_some_and(|status| !status.not_ready.is_empty())
    })
    .await;
    let ask = StartChatRequest {
        request_id: "late".into(),
        visitor_id: "late".into(),
        queue_id: "support".into(),
        ..Default::default()
    };
    let mut visitor = VisitorServiceClient::new(invited.channel.clone());
    let refused = visitor.start_chat(ask).await.expect_err("refused");
    assert_eq!(refused.code(), Code::Unavailable, "{refused:?}");
}

/// An argument by which a node claims to support a feature level.
fn supports(level: u32) -> String {
    format!("--supported-feature-level={level}")
}

#[tokio::test]
async fn the_feature_level_rises_once_every_node_supports_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let now = meridian_routing::feature_level::SUPPORTED;
    let next = now + 1;
    let version = |id| if id == 3 { now } else { next };
    let mut nodes = start_each(dir.path(), |id| vec![supports(version(id))]).await;
    // Longer than the leader takes to look again; there is no event for what does not happen.
    sleep(Duration::from_secs(4)).await;
    for node in &nodes {
        let status = node.status().await.expect("it answers");
        assert_eq!(status.feature_level, now);
        assert_eq!(status.supported_feature_level, version(node.id));
    }

    let old = nodes[2].arguments.clone();
    nodes[2].kill();
    nodes[2].arguments.push(supports(next));
    nodes[2]
        .arguments
        .retain(|argument| *argument != supports(now));
    nodes[2].restart();
    for node in &nodes {
        until("the level rises", async || {
            let status = node.status().await;
            status.is_some_and(|status| status.feature_level == next)
        })
        .await;
    }

    // The old version refuses the data from then on.
    nodes[2].kill();
    nodes[2].arguments = old;
    nodes[2].restart();
    assert!(!nodes[2].exit().await.success());
    let words = nodes[2].last_words();
    assert!(words.contains("start a newer version"), "{words}");
}
