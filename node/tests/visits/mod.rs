//! What visitors of whom little is known may do, and what they and their agents are told.

use meridian_node::access::tokens;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tonic::Streaming;

use super::*;

fn field(status: &Status) -> &str {
    let message = status.message();
    message.split_once(':').map_or(message, |(field, _)| field)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_id_gives_nobody_the_chat_of_another() {
    let world = World::new(&["--public-visitors"]).await;
    // Without a name, and by the key of a website that names nobody.
    for key in [None, Some("visitor")] {
        let ask = |request: StartChatRequest| shows(request, key);
        let name = key.unwrap_or("stranger");
        let mut visitor = world.visitor();
        let guessed = StartChatRequest {
            request_id: "first".into(),
            ..chat(name)
        };
        let refused = visitor.start_chat(ask(guessed)).await;
        let refused = refused.expect_err("others say 'first' as well");
        assert_eq!(refused.code(), Code::InvalidArgument);
        assert_eq!(field(&refused), "request_id");
        assert!(refused.message().contains("crypto.randomUUID()"));

        let first = visitor.start_chat(ask(chat(name))).await;
        let first = first.expect("a chat").into_inner();
        let again = visitor.start_chat(ask(chat(name))).await;
        assert_eq!(first.token, again.expect("a retry").into_inner().token);
        let others = [
            StartChatRequest {
                topic: "something else".into(),
                ..chat(name)
            },
            StartChatRequest {
                languages: vec!["de".into()],
                ..chat(name)
            },
        ];
        for other in others {
            let refused = visitor.start_chat(ask(other)).await;
            let refused = refused.expect_err("it is not theirs");
            assert_eq!(refused.code(), Code::FailedPrecondition, "{refused}");
            assert!(refused.message().contains("other content"), "{refused}");
        }
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn preferences_and_questions_keep_nobody_out_and_change_nothing_else() {
    let world = World::new(&["--public-visitors", "--public-places-max=2"]).await;
    let mut visitor = world.visitor();
    let outdated = StartChatRequest {
        owner_agent_id: "left-last-year".into(),
        region_id: "atlantis".into(),
        skills: vec![SkillLevel {
            skill: "magic".into(),
            level: 3,
        }],
        languages: vec!["en".into(), "C.UTF-8".into()],
        ..chat("outdated")
    };
    for _retry in 0..2 {
        let started = visitor.start_chat(shows(outdated.clone(), Some("visitor")));
        let started = started.await.expect("a chat").into_inner();
        let ignored = started.ignored.iter().map(|i| (&*i.field, &*i.value));
        assert_eq!(
            ignored.collect::<Vec<_>>(),
            [
                ("languages", "C.UTF-8"),
                ("region_id", "atlantis"),
                ("owner_agent_id", "left-last-year"),
                ("skills", "magic 3"),
            ]
        );
    }
    let wrong = StartChatRequest {
        queue_id: "no-such-queue".into(),
        ..chat("wrong")
    };
    let refused = visitor.start_chat(shows(wrong, Some("visitor"))).await;
    assert_eq!(refused.expect_err("a mistake").code(), Code::NotFound);

    // A question writes nothing, whatever languages it names.
    let state = || world.node.driver().state().meta().index;
    let before = state();
    for tag in [
        "ga", "gd", "gv", "cy", "br", "kw", "fo", "is", "mt", "rm", "se", "smj",
    ] {
        let ask = GetOutlookRequest {
            chat: Some(StartChatRequest {
                languages: vec![tag.into()],
                ..chat(tag)
            }),
            ..Default::default()
        };
        visitor.get_outlook(ask).await.expect("an outlook");
    }
    assert!(state() < before + 12, "each question was written");

    // One address holds two places; a retry needs none, and whoever leaves makes room.
    let first = visitor.start_chat(chat("a")).await.expect("a place");
    visitor.start_chat(chat("b")).await.expect("a place");
    let full = visitor.start_chat(chat("c")).await.expect_err("no place");
    assert_eq!(full.code(), Code::ResourceExhausted);
    assert!(full.message().contains("--public-places-max"), "{full}");
    visitor.start_chat(chat("b")).await.expect("a retry");
    let first = first.into_inner();
    let leave = LeaveChatRequest {
        request_id: "leave".into(),
        chat_id: first.chat.expect("it").chat_id,
    };
    let left = visitor.leave_chat(shows(leave, Some(&first.token))).await;
    left.expect("it is theirs");
    visitor.start_chat(chat("c")).await.expect("a place");

    // A token is as good as its chat: of one that the cluster does not keep any more there is nothing to open.
    let gone = tokens::issue_chat_token(&"gone".into(), &world.node.driver().state()).expect("a secret");
    let watch = WatchChatRequest {
        chat_id: "gone".into(),
    };
    let refused = visitor.watch_chat(shows(watch, Some(&gone))).await;
    assert_eq!(
        refused.map(drop).expect_err("it is over").code(),
        Code::Unauthenticated
    );
    world.node.stop().await;
}

/// The next chat that an agent is told of, at the beginning or later.
async fn next_chat(desk: &mut Streaming<ServerMessage>) -> Chat {
    let told = async {
        loop {
            let message = desk.message().await.expect("it stands").expect("more");
            match message.event {
                Some(Event::Chat(chat)) => return chat,
                Some(Event::Welcome(welcome)) if !welcome.chats.is_empty() => {
                    return welcome.chats[0].clone();
                }
                _ => {}
            }
        }
    };
    timeout(PATIENCE, told).await.expect("the agent is told")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_sees_message_and_note_without_an_offer_and_after_a_reload() {
    let world = World::new(&[]).await;
    let mut admin = AdminServiceClient::new(world.channel.clone());
    let queue = Queue {
        id: "q".into(),
        auto_accept: true,
        ..Default::default()
    };
    let apply = ApplyRequest {
        request_id: "auto".into(),
        put: Some(Configuration {
            queues: vec![queue],
            ..Default::default()
        }),
        ..Default::default()
    };
    let applied = admin.apply(shows(apply, Some("operator"))).await;
    applied.expect("applied");
    let mut agents = AgentServiceClient::new(world.channel.clone());
    let hello = |resume_epoch| Hello {
        agent_id: "anna".into(),
        resume_epoch,
        ..Default::default()
    };
    let desk = agents.attend(shows(hello(0), Some("of-anna"))).await;
    let mut desk = desk.expect("a session").into_inner();
    let welcome = desk.message().await.expect("it stands").expect("a welcome");
    let Some(Event::Welcome(Welcome { epoch, .. })) = welcome.event else {
        panic!("{welcome:?}");
    };
    let available = ActRequest {
        agent_id: "anna".into(),
        epoch,
        message: Some(AgentMessage {
            request_id: "1".into(),
            action: Some(Action::SetPresence(SetPresence {
                presence: Presence::Available.into(),
                ..Default::default()
            })),
        }),
    };
    let done = agents.act(shows(available, Some("of-anna"))).await;
    done.expect("available");
    let ask = StartChatRequest {
        topic: "My order has not come".into(),
        ..chat("a")
    };
    let started = world
        .visitor()
        .start_chat(shows(ask, Some("visitor")))
        .await;
    let chat_id = started
        .expect("a chat")
        .into_inner()
        .chat
        .expect("it")
        .chat_id;
    let told = next_chat(&mut desk).await;
    assert_eq!(
        (told.phase(), told.topic.as_str()),
        (ChatPhase::Active, "My order has not come")
    );
    let moved = MoveChatRequest {
        request_id: "move".into(),
        supervisor_id: "boss".into(),
        chat_id: chat_id.clone(),
        to: Some(Destination {
            to: Some(destination::To::QueueId("q".into())),
        }),
        note: "she has waited long".into(),
    };
    let mut supervisor = SupervisorServiceClient::new(world.channel.clone());
    let moved = supervisor.move_chat(shows(moved, Some("supervisor"))).await;
    moved.expect("moved");
    let noted = async { while next_chat(&mut desk).await.note != "she has waited long" {} };
    timeout(PATIENCE, noted).await.expect("the note is told");

    // The desk is loaded anew.
    drop(desk);
    let desk = agents.attend(shows(hello(epoch), Some("of-anna"))).await;
    let told = next_chat(&mut desk.expect("resumed").into_inner()).await;
    assert_eq!(
        (told.chat_id, told.topic.as_str(), told.note.as_str()),
        (chat_id, "My order has not come", "she has waited long")
    );
    world.node.stop().await;
}
