//! Plays a day with transfers, bots and a killed leader, and keeps its own books of it.
//!
//! The reports of all nodes must equal those books, also after a rebuild from the archive.

use std::collections::BTreeMap;

use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::event_service_client::EventServiceClient;
use meridian_proto::livechat::v1::report_service_client::ReportServiceClient;
use meridian_proto::livechat::v1::server_message::Event as DeskEvent;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;

use crate::archive::{call_node, jump_ahead};
use crate::backup::leave_chat;
use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, leader_index, support_agent};
use crate::cluster::{Process, start_cluster, wait_until};

/// Each queue with its only agent. The agent of `night` never signs in.
const QUEUES: [(&str, &str); 4] = [
    ("front", "robo"),
    ("support", "anna"),
    ("billing", "bob"),
    ("night", "nils"),
];
/// No timer may end a wait or an offer, however slow the machine is.
const HOUR_MS: u64 = 3_600_000;

/// An action on a chat. The agent of the chat's queue acts, unless the name says otherwise.
#[derive(Clone, Copy)]
enum Step {
    Accept,
    Decline,
    Transfer(&'static str),
    End,
    SupervisorMoves(&'static str),
    VisitorLeaves,
}

/// The courses of chats, each with its first queue.
const STORIES: [(&str, &[Step]); 10] = {
    use Step::*;
    [
        ("support", &[Accept, End]),
        ("front", &[Accept, End]),
        ("front", &[Accept, VisitorLeaves]),
        ("front", &[Accept, Transfer("night"), VisitorLeaves]),
        ("support", &[Accept, Transfer("billing"), Accept, End]),
        (
            "night",
            &[SupervisorMoves("billing"), Accept, VisitorLeaves],
        ),
        ("night", &[VisitorLeaves]),
        ("support", &[Decline, VisitorLeaves]),
        ("night", &[]),
        (
            "front",
            &[
                Accept,
                Transfer("support"),
                Accept,
                Transfer("billing"),
                Accept,
                End,
            ],
        ),
    ]
};

/// Counts by queue and figure, without zeros.
type Books = BTreeMap<(String, &'static str), u32>;

/// Plays chats one step at a time, and counts what it does.
struct Player {
    desks: BTreeMap<&'static str, Desktop>,
    books: Books,
    chat_id: String,
    queue: &'static str,
    is_owned: bool,
    has_answer: bool,
}

impl Player {
    async fn sign_in(node: &Process) -> Self {
        let mut desks = BTreeMap::new();
        for (queue, agent) in &QUEUES[..3] {
            let desk = Desktop::open_as(agent, &node.channel, 0, 60_000).await;
            let mut desk = desk.expect("a session");
            desk.set_available().await;
            desks.insert(*queue, desk);
        }

        Self {
            desks,
            books: Books::new(),
            chat_id: String::new(),
            queue: "",
            is_owned: false,
            has_answer: false,
        }
    }

    fn count(&mut self, figure: &'static str) {
        *self.books.entry((self.queue.into(), figure)).or_default() += 1;
    }

    /// Counts the end of a wait for a person.
    fn count_wait(&mut self, result: &'static str) {
        self.count("received");
        self.count(result);
    }

    fn count_release(&mut self, bot_result: &'static str) {
        self.is_owned = false;
        self.count(if self.queue == "front" {
            bot_result
        } else {
            "handled"
        });
    }

    async fn start_chat(&mut self, node: &Process, queue: &'static str) {
        let request = StartChatRequest {
            request_id: uuid::Uuid::now_v7().to_string(),
            visitor_id: uuid::Uuid::now_v7().to_string(),
            queue_id: queue.into(),
            languages: vec!["en".into()],
            ..Default::default()
        };
        let started = call_node(node, request, async |c, r| {
            VisitorServiceClient::new(c).start_chat(r).await
        });

        self.chat_id = started.await.chat.expect("the chat").chat_id;
        self.queue = queue;
        self.has_answer = false;
    }

    async fn act(&mut self, action: Action) {
        let desk = self.desks.get_mut(self.queue).expect("an agent");
        desk.send_action(action).await;

        let reply = desk.reply().await;
        assert_eq!(reply.code, 0, "{reply:?}");
    }

    /// Waits for the chat's offer, and returns its assignment number.
    async fn await_offer(&mut self) -> u64 {
        if self.queue != "front" {
            self.count("offers");
        }

        let desk = self.desks.get_mut(self.queue).expect("an agent");
        let offer = desk.next_event(|event| match event {
            DeskEvent::Offer(offer) if offer.chat.as_ref()?.chat_id == self.chat_id => {
                Some(offer.assignment)
            }
            _ => None,
        });
        offer.await.expect("an offer")
    }

    async fn play(&mut self, node: &Process, step: Step) {
        let chat_id = self.chat_id.clone();
        match step {
            Step::Accept => {
                let assignment = self.await_offer().await;
                self.act(Action::AcceptOffer(AcceptOffer {
                    chat_id,
                    assignment,
                }))
                .await;

                self.is_owned = true;
                if self.queue != "front" {
                    self.has_answer = true;
                    self.count_wait("answered");
                }
            }
            Step::Decline => {
                let decline = DeclineOffer {
                    chat_id,
                    assignment: self.await_offer().await,
                    ..Default::default()
                };
                self.act(Action::DeclineOffer(decline)).await;
                self.count("offers_declined");
            }
            Step::Transfer(queue) => {
                let transfer = TransferChat {
                    chat_id,
                    to: Some(transfer_chat::To::QueueId(queue.into())),
                    ..Default::default()
                };
                self.act(Action::TransferChat(transfer)).await;

                self.count_release("bot_handed_over");
                self.queue = queue;
            }
            Step::End => {
                self.act(Action::EndChat(EndChat { chat_id })).await;
                self.count_release("bot_solved");
            }
            Step::SupervisorMoves(queue) => {
                move_chat(node, chat_id, queue).await;
                self.count_wait("flowed_out");
                self.queue = queue;
            }
            Step::VisitorLeaves => {
                leave_chat(std::slice::from_ref(node), &chat_id).await;
                if self.is_owned {
                    self.count_release("bot_left");
                } else {
                    self.count_wait("abandoned");
                }
            }
        }
    }
}

async fn move_chat(node: &Process, chat_id: String, queue: &str) {
    let request = MoveChatRequest {
        request_id: format!("move {chat_id}"),
        supervisor_id: "sue".into(),
        chat_id,
        to: Some(Destination {
            to: Some(destination::To::QueueId(queue.into())),
        }),
        ..Default::default()
    };
    call_node(node, request, async |c, r| {
        SupervisorServiceClient::new(c).move_chat(r).await
    })
    .await;
}

fn configure_queues() -> Configuration {
    let agents = QUEUES.map(|(queue, agent)| Agent {
        queues: vec![queue.into()],
        bot: queue == "front",
        ..support_agent(agent, "r1", "en", 5)
    });
    let queues = QUEUES.map(|(queue, _)| Queue {
        id: queue.into(),
        offer_timeout: to_duration(HOUR_MS),
        reoffer_after: to_duration(HOUR_MS),
        ..Default::default()
    });

    Configuration {
        queues: queues.into(),
        ..always_open(Queue::default(), agents.into())
    }
}

/// Lists all kept events in small pages, and checks that only expired ones are missing.
pub(crate) async fn list_events(node: &Process) -> Vec<Event> {
    let mut events: Vec<Event> = Vec::new();
    let mut after = 0;
    loop {
        let page = call_node(
            node,
            ListEventsRequest { after, limit: 70 },
            async |c, r| EventServiceClient::new(c).list_events(r).await,
        );
        let page = page.await;

        let numbers = page.events.iter().map(|event| event.number);
        assert!(
            numbers.eq(after + page.expired_count + 1..=page.next_after),
            "{page:?}"
        );
        assert!(after == 0 || page.expired_count == 0, "{page:?}");
        events.extend(page.events);
        after = page.next_after;
        if after == page.last_number {
            return events;
        }
    }
}

async fn get_report(node: &Process) -> GetReportResponse {
    let request = GetReportRequest {
        group_by: vec![ReportDimension::Queue.into()],
        ..Default::default()
    };
    call_node(node, request, async |c, r| {
        ReportServiceClient::new(c).get_report(r).await
    })
    .await
}

/// Returns a node's report in the form of books, once it covers the event `last`.
async fn read_books(node: &Process, last: u64) -> Books {
    wait_until("the store is current", async || {
        let status = get_report(node).await.status.expect("a status");
        status.complete && status.indexed_event >= last
    })
    .await;

    let mut books = Books::new();
    for row in get_report(node).await.rows {
        let queue = row.key.and_then(|key| key.queue_id).expect("a queue");
        let metrics = row.metrics.expect("figures");
        let counts = [
            ("chats", metrics.chats),
            ("received", metrics.received),
            ("answered", metrics.answered),
            ("abandoned", metrics.abandoned),
            ("flowed_out", metrics.flowed_out),
            ("waiting", metrics.waiting),
            ("handled", metrics.handled),
            ("resolved", metrics.resolved),
            ("offers", metrics.offers),
            ("offers_declined", metrics.offers_declined),
            ("offers_missed", metrics.offers_missed),
            ("bot_solved", metrics.bot_solved),
            ("bot_left", metrics.bot_left),
            ("bot_handed_over", metrics.bot_handed_over),
            ("bot_failed", metrics.bot_failed),
        ];
        let counts = counts.into_iter().filter(|(_, count)| *count > 0);
        books.extend(counts.map(|(figure, count)| ((queue.clone(), figure), count)));
    }
    books
}

/// Plays every story `rounds` times. Kills the leader during a wait in the middle of the day.
async fn play_day(nodes: &mut [Process], rounds: usize) -> Books {
    let leader = leader_index(nodes).await;
    let follower = (leader + 1) % nodes.len();
    let mut player = Player::sign_in(&nodes[follower]).await;

    let stories = STORIES.iter().cycle().take(rounds * STORIES.len());
    for (number, (queue, steps)) in stories.enumerate() {
        player.start_chat(&nodes[follower], queue).await;
        for (position, step) in steps.iter().enumerate() {
            if number + 1 == rounds / 2 * STORIES.len() && position == 2 {
                nodes[leader].kill();
            }
            player.play(&nodes[follower], *step).await;
        }

        // A whole chat counts for its last queue.
        player.count("chats");
        if player.has_answer {
            player.count("resolved");
        }
        if steps.is_empty() {
            player.count_wait("waiting");
        }
    }

    nodes[leader].restart();
    player.books
}

async fn check_day(rounds: usize) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    apply_config(&nodes, configure_queues()).await;

    let books = play_day(&mut nodes, rounds).await;
    let events = list_events(&nodes[0]).await;
    let last = events.len() as u64;
    for node in &nodes {
        assert_eq!(list_events(node).await[..events.len()], events);
        assert_eq!(read_books(node, last).await, books, "node {}", node.id);
    }

    // The archive run packs the events, so the rebuild reads them from files.
    jump_ahead(&mut nodes, 25).await;
    for node in &mut nodes {
        node.kill();
        let store = dir.path().join(format!("{}/reporting", node.id));
        std::fs::remove_dir_all(store).expect("the store is removed");
        node.restart();
    }
    for node in &nodes {
        assert_eq!(list_events(node).await[..events.len()], events);
        assert_eq!(read_books(node, last).await, books, "node {}", node.id);
    }
}

#[tokio::test]
async fn reports_equal_the_books_of_a_short_day() {
    check_day(8).await;
}

#[tokio::test]
#[ignore = "takes minutes; run `make test-books`"]
async fn reports_equal_the_books_of_a_long_day() {
    check_day(500).await;
}
