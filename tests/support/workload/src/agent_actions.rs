//! Chooses an agent's actions on a chat: usually end it, sometimes transfer, escalate, snooze or
//! request an assist.

use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::transfer_chat::To;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_nonzero_duration, to_timestamp};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use crate::fixture::{QUEUES, home_region, region_name};

/// Time to wait for an assisting agent, and to hold a chat for a region, in ms.
const HOLD_MS: u32 = 2_000;
/// The deadline of an escalation in ms, set to the minimum allowed.
const DUE_MS: u32 = 60_000;

/// Returns the action that advances a chat, or `None` unless it is active or in wrap-up.
pub(crate) fn next_action(chat: &Chat) -> Option<Action> {
    let chat_id = chat.chat_id.clone();
    match chat.phase() {
        ChatPhase::Active => Some(Action::EndChat(EndChat {
            chat_id,
            last_seen_number: None,
        })),
        ChatPhase::WrapUp => Some(Action::FinishWrapUp(FinishWrapUp { chat_id })),
        _ => None,
    }
}

/// Occasionally returns a transfer, assist request, escalation, wait or snooze. `agents` is the
/// total number of agents.
pub(crate) fn optional_action(chat: &Chat, agents: u64, random: &mut ChaCha8Rng) -> Option<Action> {
    // An assisting agent cannot transfer the chat.
    if chat.phase() != ChatPhase::Active || !chat.assist_of.is_empty() {
        return None;
    }
    let chat_id = chat.chat_id.clone();
    Some(match random.random_range(0..24) {
        0 | 1 => Action::TransferChat(TransferChat {
            chat_id,
            to: Some(match random_destination(agents, random) {
                destination::To::QueueId(queue) => To::QueueId(queue),
                destination::To::AgentId(agent) => To::AgentId(agent),
                destination::To::Skills(skills) => To::Skills(skills),
                destination::To::Region(region) => To::Region(region),
            }),
            note: "please continue".to_owned(),
            take_back: random.random_bool(0.5),
        }),
        2 | 3 => {
            let purposes = [
                AssistPurpose::Handover,
                AssistPurpose::Consult,
                AssistPurpose::Join,
            ];
            let purpose = purposes[random.random_range(0..purposes.len())];
            Action::RequestAssist(RequestAssist {
                chat_id,
                purpose: purpose.into(),
                to: Some(Destination {
                    to: Some(random_destination(agents, random)),
                }),
                max_wait: to_nonzero_duration(u64::from(HOLD_MS)),
                note: "help".to_owned(),
            })
        }
        4 => Action::Escalate(Escalate {
            reference: format!("ticket of {chat_id}"),
            chat_id,
            channel: "email".to_owned(),
            due_in: to_nonzero_duration(u64::from(DUE_MS)),
            note: String::new(),
        }),
        5..8 => Action::SetPending(SetPending {
            chat_id,
            snooze_until: None,
            last_seen_number: None,
        }),
        8..10 => {
            // The cluster's time may differ from the agent's, so the chat's own times are the base.
            let base = chat
                .waiting_since
                .to_millis()
                .max(chat.answered_at.to_millis());
            Action::SetPending(SetPending {
                chat_id,
                snooze_until: to_timestamp(base + random.random_range(3_000..15_000)),
                last_seen_number: None,
            })
        }
        _ => return None,
    })
}

/// Returns a random queue, agent or region.
pub(crate) fn random_destination(agents: u64, random: &mut ChaCha8Rng) -> destination::To {
    let agent = random.random_range(0..agents);
    match random.random_range(0..3) {
        0 => destination::To::QueueId(QUEUES[random.random_range(0..QUEUES.len())].to_owned()),
        1 => destination::To::AgentId(format!("a{agent}")),
        _ => destination::To::Region(ToRegion {
            region_id: region_name(home_region(agent)),
            hold_time: to_nonzero_duration(u64::from(HOLD_MS)),
        }),
    }
}
