//! Tests agent sessions on real processes whose node freezes, dies, or shuts down gracefully.

use std::time::Duration;

use meridian_local_cluster::Signal;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_duration};
use parking_lot::Mutex;
use tokio::time::timeout;
use tonic::Code;

use crate::cluster::desktop::{Desktop, start_chat};
use crate::cluster::world::{
    agent_state, always_open, anna_state, apply_anna_config, apply_config, leader_index,
    support_agent, waiting_chats,
};
use crate::cluster::{Process, start_cluster, start_steady_cluster, wait_until};

#[tokio::test]
async fn sessions_of_a_frozen_node_resume_elsewhere() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let frozen = (leader_index(&nodes).await + 1) % 3;
    let mut there = Desktop::open(&nodes[frozen], 0).await.expect("a session");
    let chat = there.start_and_accept_chat(&nodes[frozen]).await;

    nodes[frozen].signal(Signal::STOP);
    // The node reads this only when it thaws, after the resume.
    there.send_action(Action::SignOff(SignOff {})).await;
    let other = &nodes[(frozen + 1) % 3];
    wait_until("the session is declared lost", async || {
        anna_state(other).await.presence == i32::from(Presence::Disconnected)
    })
    .await;
    let mut here = Desktop::open(other, there.epoch).await.expect("resumed");
    assert_eq!(here.epoch, there.epoch + 1);
    let held: Vec<_> = here.chats.iter().map(|c| c.chat_id.as_str()).collect();
    assert_eq!(
        held,
        [chat.as_str()],
        "within the grace nothing is taken away"
    );

    nodes[frozen].signal(Signal::CONT);
    // The node first sees either its loss or the newer session. Both end the old stream.
    let response = there.next_event(|event| match event {
        Event::Fenced(fenced) => Some(fenced.epoch),
        _ => None,
    });
    match response.await {
        Ok(epoch) => assert_eq!(epoch, here.epoch),
        Err(ended) => assert_eq!(ended.code(), Code::Unavailable, "{ended}"),
    }

    // A delayed copy of the resume neither stops the desk, nor puts Anna on a break.
    let _late = Desktop::open(other, there.epoch).await.expect("resumed");
    let fenced = here.next_event(|event| matches!(event, Event::Fenced(_)).then_some(()));
    let ended = fenced.await.expect_err("an invitation to resume");
    assert_eq!(ended.code(), Code::Unavailable, "{ended}");
    let again = Desktop::open(other, here.epoch).await.expect("resumed");
    assert_eq!(
        anna_state(other).await.presence,
        i32::from(Presence::Available)
    );

    // A second end would be a conflict, so the repeat must get the first one's answer.
    let end = Action::EndChat(EndChat {
        chat_id: chat,
        last_seen_number: None,
    });
    for epoch in [there.epoch, again.epoch] {
        assert_eq!(
            perform(other, epoch, "a-unique-request-id", &end).await,
            Code::Ok
        );
    }
    let sign_off = Action::SignOff(SignOff {});
    assert_eq!(
        perform(other, there.epoch, "bye", &sign_off).await,
        Code::Aborted
    );

    let _second_desk = Desktop::open(other, 0).await.expect("a session");
    assert_eq!(
        perform(other, again.epoch, "late", &end).await,
        Code::Aborted
    );
}

#[tokio::test]
async fn a_hello_that_its_client_gave_up_does_not_fence_the_retry() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let leads = leader_index(&nodes).await;
    let (leader, follower) = (&nodes[leads], &nodes[(leads + 1) % 3]);
    let before = anna_state(leader).await.epoch;

    // The follower gets the hello, but its client leaves before the leader answers.
    leader.signal(Signal::STOP);
    let abandoned = timeout(Duration::from_millis(300), Desktop::open(follower, 0)).await;
    assert!(abandoned.is_err());
    // This call follows the cancellation on the same connection.
    follower.wait_status().await;
    leader.signal(Signal::CONT);

    let retry = Desktop::open_on_any(&nodes, 0).await;
    assert_eq!(
        retry.epoch,
        before + 1,
        "the abandoned hello opened a session"
    );
}

/// Performs an action of Anna, and returns the code of its result.
async fn perform(node: &Process, epoch: u64, request_id: &str, action: &Action) -> Code {
    let request = PerformActionRequest {
        agent_id: "anna".to_owned(),
        epoch,
        message: Some(AgentAction {
            request_id: request_id.to_owned(),
            action: Some(action.clone()),
        }),
    };
    let mut agents = AgentServiceClient::new(node.channel.clone());
    let result = agents.perform_action(request).await;
    result.map_or_else(|status| status.code(), |_| Code::Ok)
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_region_loss_keeps_resumed_chats_and_requeues_the_rest() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    let queue = Queue {
        offer_timeout: to_duration(600_000),
        ..Default::default()
    };
    let agents = [("anna", 2), ("bela", 2), ("carl", 1)];
    let agents = agents.map(|(id, capacity)| support_agent(id, "r1", "en", capacity));
    apply_config(&nodes, always_open(queue, agents.into())).await;
    // Lose the leader's region, so that the leader and the agents fail over together.
    let lost = leader_index(&nodes).await;
    let (here, there) = ((lost + 1) % 3, (lost + 2) % 3);

    // Each agent has a chat and an open offer. Later chats find no free agent.
    let channel = nodes[lost].channel.clone();
    let mut anna_was = Desktop::open(&nodes[lost], 0).await.expect("a session");
    let mut bela_was = Desktop::open_as("bela", &channel, 0, 2_000)
        .await
        .expect("a session");
    let mut chats = Vec::new();
    for (n, desktop) in [&mut anna_was, &mut bela_was].into_iter().enumerate() {
        desktop.set_available().await;
        chats.push(start_chat(&nodes[here], &format!("held-{n}")).await);
        assert_eq!(desktop.accept_next().await, chats[2 * n].chat_id);
        chats.push(start_chat(&nodes[here], &format!("offered-{n}")).await);
        let offered = desktop.next_event(|event| match event {
            Event::Offer(offer) => offer.chat.clone(),
            _ => None,
        });
        let offered = offered.await.expect("an offer").chat_id;
        assert_eq!(offered, chats[2 * n + 1].chat_id);
    }
    for n in 0..2 {
        chats.push(start_chat(&nodes[here], &format!("late-{n}")).await);
    }
    let place = |n: usize| (chats[n].chat_id.clone(), chats[n].arrived_at.to_millis());
    assert_eq!(waiting_chats(&nodes[here]).await, [4, 5].map(place));

    nodes[lost].kill();
    wait_until("their sessions are lost", async || {
        agent_state(&nodes[here], "anna").await.presence == i32::from(Presence::Disconnected)
    })
    .await;
    // Anna resumes in time and keeps her chat. The chat she was offered is first in the queue
    // again.
    let mut anna_is = Desktop::open(&nodes[here], anna_was.epoch)
        .await
        .expect("resumed");
    assert_eq!(anna_is.epoch, anna_was.epoch + 1);
    let held: Vec<_> = anna_is.chats.iter().map(|c| &c.chat_id).collect();
    assert_eq!(held, [&chats[0].chat_id]);
    assert_eq!(anna_is.accept_next().await, chats[1].chat_id);
    // Bela does not.
    wait_until("bela's grace period expires", async || {
        agent_state(&nodes[here], "bela").await.presence == i32::from(Presence::Offline)
    })
    .await;
    assert_eq!(waiting_chats(&nodes[here]).await, [2, 3, 4, 5].map(place));
    let channel = nodes[there].channel.clone();
    let mut carl = Desktop::open_as("carl", &channel, 0, 20_000)
        .await
        .expect("a session");
    carl.set_available().await;
    assert_eq!(carl.accept_next().await, chats[2].chat_id);

    // The node restarts and reports its sessions lost. Bela tries to resume the old session.
    nodes[lost].restart();
    let channel = nodes[lost].channel.clone();
    let again = Mutex::new(None);
    wait_until("the region accepts agents again", async || {
        let open = Desktop::open_as("bela", &channel, bela_was.epoch, 20_000).await;
        open.is_ok_and(|open| again.lock().replace(open).is_none())
    })
    .await;
    let mut bela_is = again.into_inner().expect("a session");
    assert!(bela_is.chats.is_empty(), "the chat has been reassigned");
    bela_is.send_action(end_chat_action(&chats[2])).await;
    assert_ne!(bela_is.reply().await.code, 0, "bela must not end the chat");
    assert_eq!(waiting_chats(&nodes[here]).await, [3, 4, 5].map(place));
    let (anna_now, carl_now) = (
        anna_state(&nodes[here]).await,
        agent_state(&nodes[here], "carl").await,
    );
    assert_eq!((anna_now.load, carl_now.load), (2, 1));
    for (desktop, chat) in [(&mut anna_is, &chats[0]), (&mut carl, &chats[2])] {
        desktop.send_action(end_chat_action(chat)).await;
        assert_eq!(desktop.reply().await.code, 0, "the session goes on");
    }
}

fn end_chat_action(chat: &VisitorChat) -> Action {
    Action::EndChat(EndChat {
        chat_id: chat.chat_id.clone(),
        last_seen_number: None,
    })
}

#[tokio::test]
async fn graceful_shutdown_moves_agents_and_leadership() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    let stops = leader_index(&nodes).await;
    let mut desktop = Desktop::open(&nodes[stops], 0).await.expect("a session");
    let chat = desktop.start_and_accept_chat(&nodes[stops]).await;

    nodes[stops].signal(Signal::TERM);
    let response = desktop
        .next_event(|_| None::<()>)
        .await
        .expect_err("redirected");
    assert_eq!(response.code(), Code::Unavailable, "{response}");
    let other = (stops + 1) % 3;
    let mut here = Desktop::open_on_any(&nodes[other..=other], desktop.epoch).await;
    assert_eq!(here.chats.len(), 1, "the chat stays with its agent");
    here.send_action(Action::EndChat(EndChat {
        chat_id: chat,
        last_seen_number: None,
    }))
    .await;
    assert_eq!(here.reply().await.code, 0);
    assert!(
        nodes[stops].exit().await.success(),
        "the node exits cleanly"
    );
    let now = nodes[other].wait_status().await.leader_id;
    assert_ne!(now, nodes[stops].id, "another leads");
}

#[tokio::test]
async fn disconnect_during_hello_leaks_no_session() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    apply_anna_config(&nodes).await;
    for _ in 0..20 {
        // Cancel at some point between the first byte and the welcome.
        let opening = Desktop::open(&nodes[0], 0);
        let _ = timeout(Duration::from_millis(1), opening).await;
    }
    wait_until("every session is over", async || {
        let now = anna_state(&nodes[1]).await.presence;
        [Presence::Disconnected, Presence::Offline]
            .map(i32::from)
            .contains(&now)
    })
    .await;
}
