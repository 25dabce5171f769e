//! Conversations on real nodes, through links that freeze, break and delay.

mod harness;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use meridian_client::EntryList::{Internal, Public};
use meridian_client::{
    ConversationFollower, FollowEvent, FollowOptions, NodeRotation, error_reason,
};
use meridian_proto::livechat::v1::EntryKind::{HandedOver, Joined, Message};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::bot_service_client::BotServiceClient;
use meridian_proto::livechat::v1::file_service_client::FileServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_duration};
use meridian_wan_proxy::Cut;
use tokio::time::timeout;

use self::harness::{ChatPage, ChatScenario, ChatScreen, connect_through, expect_soon, list_texts};
use crate::cluster::desktop::{Desktop, start_chat};
use crate::cluster::{set_clock_offset, wait_until};

/// Returns the reason for the next reconnect. No entry may arrive before it.
async fn wait_reconnect(screen: &mut ChatScreen) -> String {
    expect_soon(async {
        loop {
            match screen.follower.next_event().await.unwrap().unwrap() {
                FollowEvent::Reconnecting(status) => return status.message().to_owned(),
                FollowEvent::Update(update) => assert_eq!(update.messages.entries, []),
            }
        }
    })
    .await
}

#[track_caller]
fn assert_within(began: Instant, seconds: u64) {
    let took = began.elapsed();
    assert!(took < Duration::from_secs(seconds), "took {took:?}");
}

#[tokio::test]
#[ignore = "make test-variants"]
async fn variant_half_open_stream_catches_up_after_the_network_returns() {
    let mut chat = ChatScenario::start().await;
    // The network returns on new links, so the old connections stay dead without closing.
    let ((wan, old), (_wan, new)) = (chat.open_links().await, chat.open_links().await);
    let network = Arc::new(AtomicUsize::new(0));
    let (links, current) = ([old, new], network.clone());
    let connect =
        move |turn: usize| links[current.load(Ordering::Relaxed)][turn % 3].connect_lazy();
    let ChatPage {
        mut sender,
        mut screen,
    } = chat.open_visitor_page(NodeRotation::from_fn(connect)).await;
    let mut agent = chat.open_agent_page(chat.connect_directly(1)).await;

    wan.cut_where(Cut::HoldBackward, |_| true);
    for text in ["one", "two", "three"] {
        agent.say(text).await;
    }
    let recover = async {
        let (reason, ()) = tokio::join!(wait_reconnect(&mut screen), chat.skip_seconds(40));
        assert_eq!(reason, "the stream is silent");
        // Let the next attempt get stuck on the dead network too.
        let attempt = timeout(Duration::from_secs(1), screen.follower.next_update());
        assert!(attempt.await.is_err());
        network.store(1, Ordering::Relaxed);
        let back = Instant::now();
        screen.read_texts(4).await;
        assert_within(back, 5);
    };
    let (sent, ()) = tokio::join!(expect_soon(sender.send_text(Public, "hello?")), recover);
    assert_eq!(sent.unwrap() + 1, agent.say("last").await);
    for screen in [&mut screen, &mut agent.screen] {
        assert_eq!(
            screen.read_texts(5).await,
            ["one", "two", "three", "hello?", "last"]
        );
    }
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn half_open_stream_is_revealed_by_the_answer_to_a_message() {
    let chat = ChatScenario::start().await;
    let (wan, links) = chat.open_links().await;
    let mut visitor = chat.open_visitor_page(connect_through(&links)).await;
    wan.cut_where(Cut::Hold, |link| link.to == "1");
    visitor.sender.participant.nodes.rotate();
    visitor.say("hello?").await;
    assert_eq!(
        wait_reconnect(&mut visitor.screen).await,
        "the stream lacks the newest message"
    );
    assert_eq!(visitor.screen.read_texts(1).await, ["hello?"]);
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn lost_answer_is_repeated_at_other_nodes_and_stored_once() {
    let mut chat = ChatScenario::start().await;
    let (wan, links) = chat.open_links().await;
    let mut visitor = chat.open_visitor_page(connect_through(&links[..1])).await;
    let mut agent = chat.open_agent_page(chat.connect_directly(0)).await;
    wan.cut_where(Cut::HoldBackward, |_| true);
    tokio::select! {
        _ = visitor.say("once") => panic!("the answer passed the frozen link"),
        _ = agent.screen.read_texts(1) => wan.cut_where(Cut::Reset, |_| true),
    };
    let stored = agent.screen.entries.last().unwrap().number;
    for (node, seconds) in [(1, 5), (2, 15 * 60)] {
        chat.skip_seconds(seconds).await;
        visitor.sender.participant.nodes = chat.connect_directly(node);
        let answer = expect_soon(visitor.sender.repeat_last()).await.unwrap();
        assert_eq!((answer.last_number, answer.newest_number), (stored, stored));
    }
    visitor.say("next").await;
    assert_eq!(agent.screen.read_texts(2).await, ["once", "next"]);
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn order_is_the_same_everywhere_although_clocks_differ() {
    let chat = ChatScenario::start().await;
    set_clock_offset(chat.dir.path(), 3, 30);
    wait_until("the clock of node 3 is ahead", async || {
        let mut admin = AdminServiceClient::new(chat.nodes[2].channel.clone());
        let clock = admin
            .diagnose(DiagnoseRequest {})
            .await
            .unwrap()
            .get_ref()
            .started_at
            .to_millis();
        clock > jiff::Timestamp::now().as_millisecond() + 20_000
    })
    .await;
    let (_wan, links) = chat.open_links().await;
    let mut visitor = chat.open_visitor_page(connect_through(&links[2..])).await;
    let mut agent = chat.open_agent_page(connect_through(&links[1..2])).await;
    let numbered = |side: &str| (10..60).map(|n| format!("{side}-{n}")).collect::<Vec<_>>();
    let talk = async |page: &mut ChatPage, side: &str| {
        for text in numbered(side) {
            page.say(&text).await;
        }
        page.screen.read_texts(100).await
    };
    let (order, of_agent) = tokio::join!(talk(&mut visitor, "ask"), talk(&mut agent, "reply"));
    assert_eq!(order, of_agent);
    for side in ["ask", "reply"] {
        assert!(
            order
                .iter()
                .filter(|text| text.starts_with(side))
                .eq(&numbered(side)),
            "{order:?}"
        );
    }
    assert!(
        visitor
            .screen
            .entries
            .is_sorted_by_key(|entry| entry.created_at.to_millis())
    );
    let mut reader = visitor.sender.participant;
    for node in 0..3 {
        reader.nodes = chat.connect_directly(node);
        let listed = expect_soon(reader.list_entries(Public, 0, 0))
            .await
            .unwrap();
        assert_eq!(listed, visitor.screen.entries);
    }
    let mut request = GetTranscriptRequest {
        chat_id: chat.chat_id.clone(),
        ..Default::default()
    };
    let mut files = FileServiceClient::new(chat.nodes[0].channel.clone());
    let mut transcript = Vec::new();
    expect_soon(async {
        loop {
            let page = files
                .get_transcript(request.clone())
                .await
                .unwrap()
                .into_inner();
            transcript.extend(page.lines.into_iter().filter_map(|line| line.entry));
            if page.next_page_token.is_empty() {
                break;
            }
            request.page_token = page.next_page_token;
        }
    })
    .await;
    assert_eq!(list_texts(&transcript), order);
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn stream_bot_answers_one_turn_and_misses_the_next() {
    let mut chat = ChatScenario::start().await;
    let mut robo = Desktop::open_as("robo", &chat.nodes[1].channel, 0, 0)
        .await
        .unwrap();
    robo.set_available().await;
    start_chat(&chat.nodes[0], "second").await;
    chat.chat_id = robo.accept_next().await;
    let mut visitor = chat.open_visitor_page(chat.connect_directly(2)).await;

    let asked = visitor.say("my parcel?").await;
    let turn = robo.next_event(|event| match event {
        server_message::Event::Chat(chat) => chat.turn,
        _ => None,
    });
    let turn = turn.await.unwrap();
    assert_eq!(turn.message_number, asked);

    let answer = |request_id: &str| AnswerTurnRequest {
        request_id: request_id.into(),
        chat_id: chat.chat_id.clone(),
        agent_id: "robo".into(),
        epoch: robo.epoch,
        turn: turn.number,
        say: "It left.".into(),
        choices: vec![Choice {
            id: "solved".into(),
            text: String::new(),
        }],
        ..Default::default()
    };
    let mut client = BotServiceClient::new(chat.nodes[1].channel.clone());
    client.answer_turn(answer("first")).await.unwrap();
    let doubled = client.answer_turn(answer("again")).await;
    assert_eq!(error_reason(&doubled.unwrap_err()), "CONFLICT");

    visitor.say("when?").await;
    chat.skip_seconds(15).await;
    assert_eq!(chat.anna.accept_next().await, chat.chat_id);
    chat.open_agent_page(chat.connect_directly(0))
        .await
        .say("Today.")
        .await;

    visitor.screen.read_texts(4).await;
    assert_eq!(
        visitor.screen.list_kinds(),
        [
            Joined,
            Message,
            Message,
            Message,
            EntryKind::BotFailed,
            HandedOver,
            Joined,
            Message
        ]
    );
    assert_eq!(visitor.screen.entries[2].choices[0].text, "That helped");
}

#[tokio::test]
#[ignore = "make test-variants"]
async fn variant_sleeping_page_gets_the_newest_at_once_and_the_rest_without_a_gap() {
    let queue = Queue {
        idle_warning: to_duration(0),
        idle_timeout: to_duration(0),
        ..Default::default()
    };
    let mut chat = ChatScenario::start_with(queue, &["--messages-per-second", "10000"]).await;
    let (wan, links) = chat.open_links().await;
    let mut agent = chat.open_agent_page(chat.connect_directly(0)).await.sender;
    let ChatPage { sender, mut screen } = chat.open_visitor_page(connect_through(&links)).await;
    let mut visitor = sender.participant;
    let options = FollowOptions {
        fill_gaps: false,
        ..Default::default()
    };
    screen.follower = ConversationFollower::new(visitor.clone(), options);
    screen.read_kind(Joined).await;

    for (seconds, count, at_once) in [(120, 1, 1), (600, 300, 50), (3 * 86_400, 5_000, 50)] {
        let position = screen.entries.last().unwrap().number;
        wan.cut_where(Cut::Reset, |_| true);
        chat.skip_seconds(seconds).await;
        let texts: Vec<_> = (0..count).map(|n| format!("{n} of {count}")).collect();
        for batch in texts.chunks(20) {
            let message = |text: &String| OutgoingMessage {
                text: text.clone(),
                ..Default::default()
            };
            let sent = agent.send_messages(Public, batch.iter().map(message).collect());
            expect_soon(sent).await.unwrap();
        }
        // Linearizable reads make every replica current, as it would be after a real sleep.
        join_all(chat.nodes.iter().map(crate::cluster::world::anna_state)).await;
        wan.heal_all();
        let awake = Instant::now();
        let newest = screen
            .read_until(|update| !update.messages.entries.is_empty())
            .await
            .messages;
        assert_within(awake, 2);
        assert_eq!(newest.skipped as usize, count - at_once);
        let older = visitor.list_entries(Public, position, newest.entries[0].number);
        let older = expect_soon(older).await.unwrap();
        assert_eq!(list_texts(&[older, newest.entries].concat()), texts);
    }
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn typing_ends_without_a_connection_and_never_reveals_a_note() {
    let chat = ChatScenario::start().await;
    let (wan, links) = chat.open_links().await;
    let mut agent = chat.open_agent_page(connect_through(&links[1..])).await;
    let mut visitor = chat.open_visitor_page(chat.connect_directly(2)).await;
    agent
        .sender
        .participant
        .set_typing(Public, None)
        .await
        .unwrap();
    wan.cut_where(Cut::Hold, |_| true);
    let typing = visitor
        .screen
        .read_until(|update| !update.activity.typing.is_empty())
        .await;
    assert_eq!(typing.activity.typing[0].name, "anna");
    visitor
        .screen
        .read_until(|update| update.activity.typing.is_empty())
        .await;

    // A supervisor shows that the signal for the note has reached the visitor's node.
    wan.heal_all();
    let mut supervisor = chat
        .open_staff_page(chat.connect_directly(2), "", &chat.anna)
        .await;
    agent
        .sender
        .participant
        .set_typing(Internal, None)
        .await
        .unwrap();
    supervisor
        .screen
        .read_until(|update| !update.typing_notes.is_empty())
        .await;
    visitor.say("still there?").await;
    visitor
        .screen
        .read_until(|update| {
            assert_eq!(update.activity.typing, []);
            !update.messages.entries.is_empty()
        })
        .await;
}
