//! Tests conversations under network faults, races and timeouts.

use meridian_client::EntryList::Public;
use meridian_client::{
    ChatParticipant, ConversationFollower, FollowOptions, MessageSender, NodeRotation,
    SessionClient, SessionConnection, error_reason,
};
use meridian_proto::livechat::v1::EntryKind::{
    Closed, HandedOver, IdleWarning, Joined, Message, Pending,
};
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::time::{ToMillis as _, to_duration};
use meridian_sim::cluster::client_host;

use super::*;

const VISITOR: ClientHost = ClientHost {
    number: 1,
    region: EU.0,
};
const STAFF: ClientHost = ClientHost {
    number: 2,
    region: US.0,
};
const SECOND: Duration = Duration::from_secs(1);

/// An available agent with an open session.
struct ScriptedAgent(SessionClient, SessionConnection);

impl ScriptedAgent {
    async fn perform_action(&mut self, action: Action) {
        assert!(self.1.send_action(self.0.build_message(action)).await);
    }

    /// Accepts the next offer, and returns the agent's side of that chat.
    async fn accept_chat(&mut self, cluster: &ThreeRegionCluster) -> ChatParticipant {
        loop {
            match self.0.next_event(&mut self.1).await.unwrap().unwrap() {
                Event::Offer(offer) => {
                    let accept = AcceptOffer {
                        chat_id: offer.chat.unwrap().chat_id,
                        assignment: offer.assignment,
                    };
                    self.perform_action(Action::AcceptOffer(accept)).await;
                }
                Event::Chat(chat) if chat.phase() == ChatPhase::Active => {
                    return ChatParticipant::new(
                        cluster.rotate_from(STAFF, US),
                        &chat.chat_id,
                        Some(self.0.staff_member()),
                    );
                }
                _ => {}
            }
        }
    }
}

impl ThreeRegionCluster {
    fn rotate_from(&self, host: ClientHost, first: RegionNode) -> NodeRotation {
        let net = self.net.clone();
        NodeRotation::from_fn(move |turn| net.channel(host, 1 + (first.1 - 1 + turn as u64) % 3))
    }

    async fn sign_on(&self, id: &str) -> ScriptedAgent {
        let mut session = SessionClient::new(id.to_owned(), 0, id.to_owned());
        let connection = session.connect(&mut self.rotate_from(STAFF, US)).await;
        let mut agent = ScriptedAgent(session, connection.unwrap());
        let available = SetPresence {
            presence: Presence::Available.into(),
            overtime: false,
        };
        agent.perform_action(Action::SetPresence(available)).await;
        agent
    }

    /// Starts the visitor's chat with the first message "hello".
    async fn click_start(&self, node: RegionNode) -> ChatParticipant {
        let request = StartChatRequest {
            request_id: "4f1c2a9e7b3d48d6a05e91c7f2b86d30".to_owned(),
            queue_id: "q".to_owned(),
            languages: vec!["en".to_owned()],
            topic: "hello".to_owned(),
            ..Default::default()
        };
        let mut nodes = self.rotate_from(VISITOR, node);
        let started = nodes.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).start_chat(request).await
        });
        let chat = started.await.unwrap().chat.unwrap();
        ChatParticipant::new(nodes, &chat.chat_id, None)
    }

    fn drop_packets_to_visitor(&self) {
        for node in 1..=3 {
            self.net.block_link(node, client_host(VISITOR.number));
        }
    }

    fn supervisor(&self) -> SupervisorServiceClient<Channel> {
        SupervisorServiceClient::new(self.net.channel(OPERATOR, EU.1))
    }

    /// Asserts that every node stores exactly these messages.
    async fn assert_transcript(&self, chat: &str, expected: &[impl AsRef<str>]) {
        // The last commit has to reach every node.
        sleep(SECOND).await;
        let expected: Vec<_> = expected.iter().map(AsRef::as_ref).collect();
        for node in [EU, US, AP] {
            let mut reader = ChatParticipant::new(self.rotate_from(OPERATOR, node), chat, None);
            let entries = reader.list_entries(Public, 0, 0).await.unwrap();
            assert!(
                entries.is_sorted_by_key(|entry| entry.created_at.to_millis()),
                "{entries:?}"
            );
            assert_eq!(message_texts(entries), expected);
        }
    }
}

/// Runs a scenario on a cluster with the agents `ana`, `ben` and `bot`, within a time limit.
async fn run_scenario(scenario: impl AsyncFnOnce(ThreeRegionCluster)) {
    run_scenario_with(|_| {}, scenario).await;
}

/// Runs a scenario as [`run_scenario`] does, with other settings for the queues.
async fn run_scenario_with(
    edit_queue: fn(&mut Queue),
    scenario: impl AsyncFnOnce(ThreeRegionCluster),
) {
    let cluster = ThreeRegionCluster::start_ready().await;
    let mut configuration = test_configuration(&cluster.calendar, 1, false);
    let agents = ["ana", "ben", "bot"].map(|id| Agent {
        id: id.to_owned(),
        name: id.to_owned(),
        bot: id == "bot",
        ..configuration.agents[0].clone()
    });
    configuration.agents = agents.into();
    configuration.queues.iter_mut().for_each(edit_queue);
    let request = ApplyConfigurationRequest {
        request_id: "configuration".to_owned(),
        put: Some(configuration),
        ..Default::default()
    };
    cluster
        .admin(EU)
        .apply_configuration(request)
        .await
        .unwrap();
    timeout(1_000 * SECOND, scenario(cluster))
        .await
        .expect("the scenario ends");
}

fn message_texts(entries: Vec<ConversationEntry>) -> Vec<String> {
    let messages = entries
        .into_iter()
        .filter(|entry| entry.kind() == EntryKind::Message);
    messages.map(|entry| entry.text).collect()
}

async fn list_kinds(mut reader: ChatParticipant) -> Vec<EntryKind> {
    let entries = reader.list_entries(Public, 0, 0).await.unwrap();
    entries.iter().map(ConversationEntry::kind).collect()
}

/// Reads until a new entry of this kind arrives.
async fn read_kind(follower: &mut ConversationFollower, kind: EntryKind) {
    loop {
        let update = follower.next_update().await.unwrap().unwrap();
        if update.messages.entries.iter().any(|e| e.kind() == kind) {
            return;
        }
    }
}

/// Reads until the screen has at least `count` new messages.
async fn read_screen(follower: &mut ConversationFollower, count: usize) -> Vec<String> {
    let mut screen = Vec::new();
    while screen.len() < count {
        let update = follower.next_update().await.unwrap().unwrap();
        screen.extend(message_texts(update.messages.entries));
    }
    screen
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_half_open_stream_catches_up_within_five_seconds() {
    run_scenario(async |cluster| {
        let mut ana = cluster.sign_on("ana").await;
        let visitor = cluster.click_start(EU).await;
        let mut desk = MessageSender::new(ana.accept_chat(&cluster).await, "desk");
        let mut page = MessageSender::new(visitor.clone(), "page");
        let mut follower = ConversationFollower::new(visitor.clone(), FollowOptions::default());
        assert_eq!(read_screen(&mut follower, 1).await, ["hello"]);

        cluster.drop_packets_to_visitor();
        let began = Instant::now();
        let outage = async {
            sleep(60 * SECOND).await;
            cluster.net.heal();
        };
        let writing = async {
            for text in ["one", "two", "three"] {
                desk.send_text(Public, text).await.unwrap();
            }
            page.send_text(Public, "four").await.unwrap();
        };
        let reading = async { (read_screen(&mut follower, 4).await, began.elapsed()) };
        let ((), (), (screen, shown_after)) = tokio::join!(outage, writing, reading);
        assert!((60..65).contains(&shown_after.as_secs()), "{shown_after:?}");
        assert_eq!(screen, ["one", "two", "three", "four"]);
        cluster
            .assert_transcript(visitor.chat_id(), &["hello", "one", "two", "three", "four"])
            .await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn message_after_a_cancelled_one_is_not_a_retry() {
    run_scenario(async |cluster| {
        let visitor = cluster.click_start(EU).await;
        let mut page = MessageSender::new(visitor.clone(), "page");
        cluster.drop_packets_to_visitor();
        assert!(
            timeout(SECOND, page.send_text(Public, "one"))
                .await
                .is_err()
        );
        cluster.net.heal();
        page.send_text(Public, "two").await.unwrap();
        cluster
            .assert_transcript(visitor.chat_id(), &["hello", "one", "two"])
            .await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn late_answer_of_a_bot_is_rejected() {
    run_scenario(async |cluster| {
        let mut bot = cluster.sign_on("bot").await;
        let visitor = cluster.click_start(EU).await;
        let mut answers = MessageSender::new(bot.accept_chat(&cluster).await, "bot");
        answers.send_text(Public, "thinking").await.unwrap();
        let mut ana = cluster.sign_on("ana").await;
        let take_over = async {
            sleep(4 * SECOND).await;
            let request = MoveChatRequest {
                request_id: "take-over".to_owned(),
                supervisor_id: "boss".to_owned(),
                chat_id: visitor.chat_id().to_owned(),
                to: Some(Destination {
                    to: Some(destination::To::AgentId("ana".to_owned())),
                }),
                note: String::new(),
            };
            cluster.supervisor().move_chat(request).await.unwrap();
            let mut desk = MessageSender::new(ana.accept_chat(&cluster).await, "desk");
            desk.send_text(Public, "Ana here").await.unwrap();
        };
        tokio::join!(take_over, sleep(8 * SECOND));
        let rejection = answers.send_text(Public, "too late").await.unwrap_err();
        assert_eq!(error_reason(&rejection), "NOT_PARTICIPANT");
        cluster
            .assert_transcript(visitor.chat_id(), &["hello", "thinking", "Ana here"])
            .await;
        let expected = [Message, Joined, Message, HandedOver, Joined, Message];
        assert_eq!(list_kinds(visitor).await, expected);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn double_click_from_two_tabs_starts_one_chat() {
    run_scenario(async |cluster| {
        let click = |node| cluster.click_start(node);
        let (one, two, three, four) = tokio::join!(click(EU), click(EU), click(US), click(US));
        for other in [two, three, four] {
            assert_eq!(one.chat_id(), other.chat_id());
        }
        cluster.assert_transcript(one.chat_id(), &["hello"]).await;
        let listed = cluster
            .supervisor()
            .list_chats(ListChatsRequest::default())
            .await;
        assert_eq!(listed.unwrap().into_inner().chats.len(), 1);
    })
    .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_silent_owner_is_replaced_across_a_change_of_leader() {
    run_scenario(async |cluster| {
        let mut ana = cluster.sign_on("ana").await;
        let visitor = cluster.click_start(EU).await;
        ana.accept_chat(&cluster).await;
        let began = Instant::now();
        let mut ben = cluster.sign_on("ben").await;

        let moving = async {
            let is_in_ap = cluster.leader().is_some_and(|(_, id)| id == AP.1);
            let next = if is_in_ap { EU } else { AP };
            cluster.pin(EU, Some(&region_name(next.0))).await.unwrap();
            cluster.wait_leader_in(next, 100).await;
        };
        let watching = async {
            let mut stages = Vec::new();
            loop {
                match ana.0.next_event(&mut ana.1).await.unwrap().unwrap() {
                    Event::Chat(chat) if chat.agent_id == "ben" => break stages,
                    Event::Chat(chat) => stages.push(chat.owner_silence()),
                    _ => {}
                }
            }
        };
        let ((), stages, taken) = tokio::join!(moving, watching, ben.accept_chat(&cluster));

        assert!(stages.contains(&OwnerSilence::Warned), "{stages:?}");
        assert_eq!(taken.chat_id(), visitor.chat_id());
        let elapsed = began.elapsed();
        assert!((175..190).contains(&elapsed.as_secs()), "{elapsed:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn idle_chat_becomes_pending_only_if_the_visitor_owes_the_answer() {
    let shorten_timeouts = |queue: &mut Queue| {
        queue.idle_warning = to_duration(500);
        queue.idle_timeout = to_duration(5_000);
        queue.pending_timeout = to_duration(1_000);
    };
    run_scenario_with(shorten_timeouts, async |cluster| {
        let mut ana = cluster.sign_on("ana").await;
        let visitor = cluster.click_start(EU).await;
        let mut desk = MessageSender::new(ana.accept_chat(&cluster).await, "desk");
        let mut page = MessageSender::new(visitor.clone(), "page");
        let mut follower = ConversationFollower::new(visitor.clone(), FollowOptions::default());

        desk.send_text(Public, "which order?").await.unwrap();
        read_kind(&mut follower, IdleWarning).await;
        page.send_text(Public, "number 7").await.unwrap();
        let pending = timeout(6 * SECOND, read_kind(&mut follower, Pending));
        assert!(pending.await.is_err(), "the agent owes the answer");

        desk.send_text(Public, "anything else?").await.unwrap();
        read_kind(&mut follower, Closed).await;
        let answered = [Message, Joined, Message, IdleWarning, Message];
        let unanswered = [Message, IdleWarning, Pending, Closed];
        assert_eq!(
            list_kinds(visitor).await,
            [&answered[..], &unanswered].concat()
        );
        let late = page.send_text(Public, "wait").await;
        assert_eq!(error_reason(&late.unwrap_err()), "CHAT_CLOSED");
    })
    .await;
}

/// Stops nodes for lengths around the default grace period. Asserts that an agent keeps their chat.
async fn assert_outages_keep_the_agent(mut cluster: ThreeRegionCluster, spares_leader: bool) {
    let mut ana = cluster.sign_on("ana").await;
    cluster.click_start(EU).await;
    let mut desk = MessageSender::new(ana.accept_chat(&cluster).await, "desk");
    desk.send_text(Public, "one moment").await.unwrap();
    let ScriptedAgent(mut session, mut connection) = ana;

    for seconds in [7, 9, 11, 13, 15, 18] {
        // The grace period begins before the outage, as when the nodes stop one by one.
        drop(connection);
        sleep(SECOND).await;

        let leader = cluster.leader().expect("a leader").1;
        let stopped = Vec::from_iter((1..=3).filter(|id| !spares_leader || *id != leader));
        for id in &stopped {
            cluster.machine(*id).kill();
        }
        sleep(seconds * SECOND).await;
        for id in &stopped {
            cluster.machine(*id).start().await.unwrap();
        }
        cluster.wait_ready().await;

        // A page backs off for up to this long.
        sleep(3 * SECOND).await;
        let mut nodes = cluster.rotate_from(STAFF, US);
        connection = session.connect(&mut nodes).await.unwrap();
        let event = session.next_event(&mut connection).await.unwrap();
        let Some(Event::Welcome(welcome)) = event else {
            panic!("{event:?} is no welcome");
        };
        assert_eq!(welcome.chats.len(), 1, "after an outage of {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_restart_of_all_nodes_signs_no_agent_off() {
    run_scenario(async |cluster| assert_outages_keep_the_agent(cluster, false).await).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn slow_loss_of_the_majority_signs_no_agent_off() {
    run_scenario(async |cluster| assert_outages_keep_the_agent(cluster, true).await).await;
}
