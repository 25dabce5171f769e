//! What agents do with a chat of theirs: most talks come to an end, some are handed on, to others or to where they go on, and
//! for some a second agent is asked for.

use meridian_proto::livechat::v1::agent_message::Action;
use meridian_proto::livechat::v1::transfer_chat::To;
use meridian_proto::livechat::v1::*;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use crate::fixture::{QUEUES, home, region_name};

/// How long they wait for a second agent, and a region has a chat for itself, in ms.
const HOLD_MS: u32 = 2_000;
/// When what goes on elsewhere must be closed there, in ms: as soon as may be.
const DUE_MS: u32 = 60_000;

/// What comes next in a chat of theirs; `None` = it is not theirs any more.
pub(crate) fn next(chat: &Chat) -> Option<Action> {
    let chat_id = chat.chat_id.clone();
    match chat.phase() {
        ChatPhase::Active => Some(Action::EndChat(EndChat { chat_id })),
        ChatPhase::WrapUp => Some(Action::FinishWrapUp(FinishWrapUp { chat_id })),
        _ => None,
    }
}

/// What they may do before that, of so many agents: mostly nothing.
pub(crate) fn first(chat: &Chat, agents: u64, random: &mut ChaCha8Rng) -> Option<Action> {
    // Who came to help has nothing to hand on.
    if chat.phase() != ChatPhase::Active || !chat.assist_of.is_empty() {
        return None;
    }
    let chat_id = chat.chat_id.clone();
    Some(match random.random_range(0..24) {
        0 | 1 => Action::TransferChat(TransferChat {
            chat_id,
            to: Some(match destination(agents, random) {
                destination::To::QueueId(queue) => To::QueueId(queue),
                destination::To::AgentId(agent) => To::AgentId(agent),
                destination::To::Skills(skills) => To::Skills(skills),
                destination::To::Region(region) => To::Region(region),
            }),
            note: "goes on".to_owned(),
            take_back: random.random_bool(0.5),
        }),
        2 | 3 => {
            let purposes = [Purpose::Handover, Purpose::Consult, Purpose::Join];
            let purpose = purposes[random.random_range(0..purposes.len())];
            Action::AskFor(AskFor {
                chat_id,
                purpose: purpose.into(),
                to: Some(Destination {
                    to: Some(destination(agents, random)),
                }),
                patience_ms: HOLD_MS,
                note: "help".to_owned(),
            })
        }
        4 => Action::Escalate(Escalate {
            reference: format!("ticket of {chat_id}"),
            chat_id,
            channel: "e-mail".to_owned(),
            due_in_ms: DUE_MS,
            note: String::new(),
        }),
        _ => return None,
    })
}

/// Some place to send a chat to.
pub(crate) fn destination(agents: u64, random: &mut ChaCha8Rng) -> destination::To {
    let agent = random.random_range(0..agents);
    match random.random_range(0..3) {
        0 => destination::To::QueueId(QUEUES[random.random_range(0..QUEUES.len())].to_owned()),
        1 => destination::To::AgentId(format!("a{agent}")),
        _ => destination::To::Region(ToRegion {
            region_id: region_name(home(agent)),
            hold_ms: HOLD_MS,
        }),
    }
}
