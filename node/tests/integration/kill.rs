//! Kills a random node of three with SIGKILL, twenty times under load.
//!
//! Every node checks all invariants after each command. At the end:
//! - no acknowledged write is lost
//! - no unrequested chat exists
//! - no chat had two owners
//! - all replicas have the same state

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_environment::env::{Random as _, SeededRandom};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{to_duration, to_nonzero_duration};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::cluster::{Process, retry_on_nodes, start_cluster, wait_until, world};

const KILLS: u64 = 20;
const AGENTS: u64 = 12;
const CAPACITY: u32 = 3;
const VISITORS: u64 = 8;

fn kill_test_config() -> Configuration {
    let agents = (0..AGENTS).map(|n| {
        let language = if n.is_multiple_of(2) { "en" } else { "pt" };
        world::support_agent(
            &format!("a{n}"),
            &format!("r{}", n % 3 + 1),
            language,
            CAPACITY,
        )
    });
    let queue = Queue {
        offer_timeout: to_duration(2_000),
        ..Default::default()
    };
    world::always_open(queue, agents.collect())
}

/// An action that was acknowledged to a client.
#[derive(Clone, Debug)]
struct AckedAction {
    /// The event name in the chat's timeline.
    what: &'static str,
    /// The acting agent; empty for a visitor.
    agent: String,
    /// Upper bound of the log index. A retry returns a later index than the original.
    by_index: u64,
}

/// Everything that was acknowledged, by chat.
#[derive(Default)]
struct AckedActions(Mutex<BTreeMap<String, Vec<AckedAction>>>);

impl AckedActions {
    fn record_start(&self, chat: &str) {
        self.0.lock().entry(chat.to_owned()).or_default();
    }
    fn record_action(&self, chat: &str, what: &'static str, agent: &str, by_index: u64) {
        self.0
            .lock()
            .entry(chat.to_owned())
            .or_default()
            .push(AckedAction {
                what,
                agent: agent.to_owned(),
                by_index,
            });
    }
    fn chat_count(&self) -> usize {
        self.0.lock().len()
    }
    fn action_count(&self, what: &str) -> usize {
        let all = self.0.lock();
        all.values().flatten().filter(|t| t.what == what).count()
    }
}

/// Starts chats one after the other; every third visitor leaves at once, every fourth rates the
/// chat.
async fn run_visitor(
    number: u64,
    nodes: Vec<Channel>,
    stop: Arc<AtomicBool>,
    acked: Arc<AckedActions>,
) {
    for n in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let language = if (number + n).is_multiple_of(2) {
            "en"
        } else {
            "pt"
        };
        let request = StartChatRequest {
            request_id: format!("v{number}-{n}"),
            visitor_id: format!("v{number}-{n}"),
            queue_id: "support".into(),
            languages: vec![language.into()],
            ..Default::default()
        };
        let from = ((number + n) % 3) as usize;
        let chat = retry_on_nodes(&nodes, from, async |channel| {
            VisitorServiceClient::new(channel)
                .start_chat(request.clone())
                .await
        })
        .await;
        let chat = chat.expect("the chat starts").into_inner();
        let id = chat.chat.expect("the chat").chat_id;
        acked.record_start(&id);
        if n % 3 == 2 {
            let leave = LeaveChatRequest {
                request_id: "leave".into(),
                chat_id: id.clone(),
            };
            let left = retry_on_nodes(&nodes, from, async |channel| {
                VisitorServiceClient::new(channel)
                    .leave_chat(leave.clone())
                    .await
            })
            .await;
            left.expect("leaving an accepted chat");
            acked.record_action(&id, "left", "", u64::MAX);
        } else if n % 4 == 0 {
            rate(&nodes, from, &id, &acked).await;
        }
        sleep(Duration::from_millis(30)).await;
    }
}

/// Rates a chat if it has been answered and ended by now.
async fn rate(nodes: &[Channel], from: usize, id: &str, acked: &AckedActions) {
    sleep(Duration::from_millis(300)).await;
    let rate = RateChatRequest {
        request_id: "rate".into(),
        chat_id: id.to_owned(),
        rating: 4,
        comment: "thanks".into(),
        ..Default::default()
    };
    let rated = retry_on_nodes(nodes, from, async |channel| {
        VisitorServiceClient::new(channel)
            .rate_chat(rate.clone())
            .await
    })
    .await;
    if rated.is_ok() {
        acked.record_action(id, "rated", "", u64::MAX);
    }
}

/// Accepts every offer and ends every chat immediately, on any available node.
async fn run_agent(
    number: u64,
    nodes: Vec<Channel>,
    stop: Arc<AtomicBool>,
    acked: Arc<AckedActions>,
) {
    let mut epoch = 0;
    for (turn, channel) in nodes.iter().cycle().skip(number as usize % 3).enumerate() {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        run_agent_session(number, turn, channel, &mut epoch, &stop, &acked).await;
        sleep(Duration::from_millis(50)).await;
    }
}

async fn run_agent_session(
    number: u64,
    turn: usize,
    way: &Channel,
    epoch: &mut u64,
    stop: &AtomicBool,
    acked: &AckedActions,
) -> Option<()> {
    let name = format!("a{number}");
    let (send, receive) = mpsc::channel(64);
    // The action and chat of each message, by request id.
    let mut pending: BTreeMap<String, (&'static str, String)> = BTreeMap::new();
    let mut sent = 0;
    let mut message = |what: &'static str, chat: &str, action| {
        sent += 1;
        let request_id = if what == "hello" {
            format!("hello-{turn}")
        } else {
            sent.to_string()
        };
        pending.insert(request_id.clone(), (what, chat.to_owned()));
        AgentAction {
            request_id,
            action: Some(action),
        }
    };
    let hello = Hello {
        agent_id: name.clone(),
        resume_epoch: *epoch,
        grace_period: to_nonzero_duration(3_000),
        available: false,
    };
    let hello = message("hello", "", Action::Hello(hello));
    send.send(hello).await.ok()?;
    let opened = timeout(
        Duration::from_secs(20),
        AgentServiceClient::new(way.clone()).work(ReceiverStream::new(receive)),
    )
    .await;
    let mut events = opened.ok()?.ok()?.into_inner();
    let mut replies = Vec::new();
    loop {
        let event = match timeout(Duration::from_millis(500), events.message()).await {
            Err(_) if stop.load(Ordering::Relaxed) => break,
            Err(_) => continue,
            Ok(event) => match event {
                Ok(Some(event)) => event.event?,
                Ok(None) | Err(_) => break,
            },
        };
        let next = match event {
            Event::Welcome(welcome) => {
                *epoch = welcome.epoch;
                let ready = SetPresence {
                    presence: Presence::Available.into(),
                    ..Default::default()
                };
                let mut next = vec![message("present", "", Action::SetPresence(ready))];
                for chat in welcome.chats {
                    next.push(end_chat_message(&mut message, chat.chat_id));
                }
                next
            }
            Event::Offer(offer) => {
                let chat_id = offer.chat?.chat_id;
                let accept = AcceptOffer {
                    chat_id: chat_id.clone(),
                    assignment: offer.assignment,
                };
                vec![message("accepted", &chat_id, Action::AcceptOffer(accept))]
            }
            Event::Chat(chat)
                if chat.phase == i32::from(ChatPhase::Active) && chat.agent_id == name =>
            {
                vec![end_chat_message(&mut message, chat.chat_id)]
            }
            Event::State(state) => {
                assert!(
                    state.load <= state.capacity,
                    "agent {name} carries {} of {}",
                    state.load,
                    state.capacity
                );
                vec![]
            }
            Event::Reply(reply) => {
                replies.push(reply);
                vec![]
            }
            Event::Fenced(_) => break,
            _ => vec![],
        };
        for message in next {
            if send.send(message).await.is_err() {
                break;
            }
        }
    }
    for reply in replies.into_iter().filter(|r| r.code == 0) {
        if let Some((what @ ("accepted" | "ended"), chat)) = pending.get(&reply.request_id) {
            acked.record_action(chat, what, &name, reply.log_index);
        }
    }
    None
}

fn end_chat_message(
    message: &mut impl FnMut(&'static str, &str, Action) -> AgentAction,
    chat_id: String,
) -> AgentAction {
    let chat = chat_id.clone();
    message("ended", &chat, Action::EndChat(EndChat { chat_id }))
}

#[tokio::test]
async fn slow_twenty_kills_lose_nothing() {
    tokio::task::LocalSet::new()
        .run_until(kill_twenty_times())
        .await;
}

async fn kill_twenty_times() {
    let dir = tempfile::tempdir().expect("a directory");
    let seed = std::env::var("MERIDIAN_SEED")
        .ok()
        .and_then(|s| s.parse().ok())
        .unwrap_or(1);
    let random = SeededRandom::new(seed);
    eprintln!("MERIDIAN_SEED={seed}");
    let mut nodes = start_cluster(dir.path()).await;
    let channels: Vec<Channel> = nodes.iter().map(|n| n.channel.clone()).collect();
    let apply = ApplyConfigurationRequest {
        request_id: "world".into(),
        put: Some(kill_test_config()),
        ..Default::default()
    };
    retry_on_nodes(&channels, 0, async |channel| {
        AdminServiceClient::new(channel)
            .apply_configuration(apply.clone())
            .await
    })
    .await
    .expect("the configuration is applied");

    let (stop, acked) = (
        Arc::new(AtomicBool::new(false)),
        Arc::new(AckedActions::default()),
    );
    let (mut visitors, mut agents) = (JoinSet::new(), JoinSet::new());
    for number in 0..AGENTS {
        agents.spawn_local(run_agent(
            number,
            channels.clone(),
            stop.clone(),
            acked.clone(),
        ));
    }
    for number in 0..VISITORS {
        visitors.spawn_local(run_visitor(
            number,
            channels.clone(),
            stop.clone(),
            acked.clone(),
        ));
    }

    for kill in 0..KILLS {
        sleep(Duration::from_millis(200 + random.next() % 800)).await;
        let victim = (random.next() % 3) as usize;
        let before = acked.chat_count();
        nodes[victim].kill();
        // The remaining two nodes keep committing.
        wait_until(
            &format!("commits after kill {kill} of node {}", nodes[victim].id),
            async || acked.chat_count() > before + 3,
        )
        .await;
        nodes[victim].restart();
        // Let the node catch up before the next kill, or a majority could be lagging.
        wait_until(
            &format!("node {} is back after kill {kill}", nodes[victim].id),
            async || {
                let (back, other) = (
                    nodes[victim].status().await,
                    nodes[(victim + 1) % 3].status().await,
                );
                back.zip(other).is_some_and(|(back, other)| {
                    back.leader_id != 0 && back.applied_index + 50 >= other.applied_index
                })
            },
        )
        .await;
    }

    stop.store(true, Ordering::Relaxed);
    while let Some(ended) = visitors.join_next().await {
        ended.expect("no visitor panics");
    }
    while let Some(ended) = agents.join_next().await {
        ended.expect("no agent carries more than the capacity");
    }
    for node in &mut nodes {
        node.assert_alive();
    }
    eprintln!(
        "acknowledged: {} chats, {} accepted, {} ended, {} left, {} rated",
        acked.chat_count(),
        acked.action_count("accepted"),
        acked.action_count("ended"),
        acked.action_count("left"),
        acked.action_count("rated")
    );
    for what in ["accepted", "ended", "left", "rated"] {
        assert!(acked.action_count(what) > 10, "there was load: {what}");
    }
    for node in &nodes {
        assert_nothing_lost(node, &acked).await;
    }
    assert_replicas_converge(&nodes).await;
    for node in &mut nodes {
        node.assert_alive();
    }
}

/// Asserts that this node's timelines contain every acknowledged action, and that no unrequested
/// chat exists.
async fn assert_nothing_lost(node: &Process, acked: &AckedActions) {
    let channels = std::slice::from_ref(&node.channel);
    let mut known = BTreeSet::new();
    let mut page_token = String::new();
    loop {
        let request = ListChatsRequest {
            consistency: Consistency::Linearizable.into(),
            page_size: 1_000,
            page_token,
            ..Default::default()
        };
        let page = retry_on_nodes(channels, 0, async |channel| {
            SupervisorServiceClient::new(channel)
                .list_chats(request.clone())
                .await
        })
        .await
        .expect("a page of chats")
        .into_inner();
        known.extend(page.chats.into_iter().map(|c| c.chat_id));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    let all = acked.0.lock().clone();
    for id in &known {
        assert!(all.contains_key(id), "chat {id} was never requested");
    }
    for (id, actions) in &all {
        let request = ExplainChatRequest {
            consistency: Consistency::Local.into(),
            chat_id: id.clone(),
            as_of: None,
        };
        let timeline = retry_on_nodes(channels, 0, async |channel| {
            SupervisorServiceClient::new(channel)
                .explain_chat(request.clone())
                .await
        })
        .await;
        let timeline = timeline.unwrap_or_else(|e| panic!("node {} lost chat {id}: {e}", node.id));
        let events = timeline.into_inner().events;
        assert!(events.len() < 64, "the timeline of {id} may be truncated");
        assert_single_owner(id, &events);
        for action in actions {
            let recorded = events.iter().any(|e| match action.what {
                // Leaving ends an active chat, abandons a waiting one, or follows the end.
                "left" => [ChatEventKind::Abandoned, ChatEventKind::Ended].contains(&e.kind()),
                what => {
                    format!("{:?}", e.kind()).eq_ignore_ascii_case(what)
                        && e.agent_id == action.agent
                        && e.log_index <= action.by_index
                }
            });
            assert!(
                recorded,
                "node {} lost {action:?} of chat {id}: {events:?}",
                node.id
            );
        }
    }
}

async fn assert_replicas_converge(nodes: &[Process]) {
    wait_until("all replicas at one index with one state", async || {
        let mut seen = BTreeMap::new();
        for node in nodes {
            if let Some(s) = node.status().await {
                seen.insert(node.id, (s.applied_index, s.state_hash));
            }
        }
        let first = seen.values().next().copied().unwrap_or_default();
        if seen.len() == 3 && seen.values().all(|s| s.0 == first.0) {
            assert!(
                seen.values().all(|s| *s == first),
                "replicas differ: {seen:?}"
            );
            return true;
        }
        false
    })
    .await;
}

fn assert_single_owner(id: &str, events: &[ChatEvent]) {
    let mut owner: Option<&str> = None;
    for event in events {
        match event.kind() {
            ChatEventKind::Accepted => {
                assert!(
                    owner.is_none(),
                    "chat {id} accepted by {} while {owner:?} owned it",
                    event.agent_id
                );
                owner = Some(&event.agent_id);
            }
            ChatEventKind::AgentDisconnected
            | ChatEventKind::Transferred
            | ChatEventKind::Ended => owner = None,
            _ => {}
        }
    }
}
