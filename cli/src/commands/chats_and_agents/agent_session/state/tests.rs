use super::*;

fn chat_in_phase(phase: api::ChatPhase) -> api::Chat {
    api::Chat {
        chat_id: "c".into(),
        phase: phase.into(),
        ..Default::default()
    }
}

fn new_console() -> AgentConsole {
    // The agent's id is empty, as in the chats of these tests.
    AgentConsole::new("", Duration::from_secs(5), false)
}

#[test]
fn completes_a_chat() {
    let mut console = new_console();
    let now = Instant::now();
    let welcome = Event::Welcome(api::Welcome {
        epoch: 7,
        ..Default::default()
    });
    assert!(matches!(
        console.handle_event(&welcome, now)[..],
        [Action::SetPresence(_)]
    ));
    let offer = api::Offer {
        chat: Some(chat_in_phase(api::ChatPhase::Offered)),
        assignment: 3,
        ..Default::default()
    };
    assert_eq!(
        console.handle_event(&Event::Offer(offer), now),
        [Action::AcceptOffer(api::AcceptOffer {
            chat_id: "c".to_owned(),
            assignment: 3
        })]
    );
    assert!(
        console
            .handle_event(&Event::Chat(chat_in_phase(api::ChatPhase::Active)), now)
            .is_empty()
    );
    assert!(console.end_due_chats(now).is_empty());
    let later = console.next_end().unwrap();
    assert_eq!(later, now + Duration::from_secs(5));
    assert!(matches!(
        console.end_due_chats(later)[..],
        [Action::EndChat(_)]
    ));
    let actions = console.handle_event(&Event::Chat(chat_in_phase(api::ChatPhase::WrapUp)), later);
    assert!(matches!(actions[..], [Action::FinishWrapUp(_)]));
}

#[test]
fn resumed_session_keeps_presence_and_chats() {
    let mut console = new_console();
    let now = Instant::now();
    let presence = api::Presence::Available as i32;
    let welcome = Event::Welcome(api::Welcome {
        epoch: 7,
        state: Some(api::AgentState {
            presence,
            ..Default::default()
        }),
        chats: vec![chat_in_phase(api::ChatPhase::Active)],
    });
    assert!(console.handle_event(&welcome, now).is_empty());
    assert!(console.next_end().is_some());
}

#[test]
fn forgets_a_chat_that_another_agent_took_over() {
    let mut console = new_console();
    let mut chat = chat_in_phase(api::ChatPhase::Active);
    console.handle_event(&Event::Chat(chat.clone()), Instant::now());

    chat.agent_id = "ben".to_owned();
    console.handle_event(&Event::Chat(chat), Instant::now());

    assert_eq!(console.next_end(), None);
}
