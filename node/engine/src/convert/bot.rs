//! Converts the turns, answers and choices of bots for storage and for the public API.

use meridian_proto::livechat::v1 as api;
use meridian_proto::log::v1 as log;
use meridian_proto::time::to_timestamp;
use meridian_routing::ids::QueueId;
use meridian_routing::model::bot::{AfterTurn, BotTurn, ChatBotState, Choice, TurnAnswer};

use super::model::{CodecResult, read_skills, require_field, write_skills};

/// Encodes a chat's bot state. A chat that never met a bot stores nothing.
pub(super) fn write_bot_state(state: &ChatBotState) -> Option<log::ChatBotState> {
    let turn = state.turn.map(|turn| log::BotTurn {
        number: turn.number,
        opened_at: turn.opened_at,
        due: turn.due,
        message_number: turn.message_number,
    });

    (*state != ChatBotState::default()).then_some(log::ChatBotState {
        turn,
        last_turn: state.last_turn,
        answers: state.answers,
        solved: state.solved,
    })
}

pub(super) fn read_bot_state(stored: Option<log::ChatBotState>) -> ChatBotState {
    let stored = stored.unwrap_or_default();
    let turn = stored.turn.map(|turn| BotTurn {
        number: turn.number,
        opened_at: turn.opened_at,
        due: turn.due,
        message_number: turn.message_number,
    });

    ChatBotState {
        turn,
        last_turn: stored.last_turn,
        answers: stored.answers,
        solved: stored.solved,
    }
}

pub(super) fn write_choices(choices: &[Choice]) -> Vec<log::Choice> {
    let choices = choices.iter().cloned();
    choices
        .map(|Choice { id, text }| log::Choice { id, text })
        .collect()
}

pub(super) fn read_choices(stored: Vec<log::Choice>) -> Vec<Choice> {
    let stored = stored.into_iter();
    stored
        .map(|log::Choice { id, text }| Choice { id, text })
        .collect()
}

pub(super) fn write_turn_answer(answer: &TurnAnswer) -> log::AnswerTurn {
    log::AnswerTurn {
        chat: answer.chat.to_string(),
        agent: answer.agent.to_string(),
        epoch: answer.epoch,
        turn: answer.turn,
        say: answer.say.clone(),
        choices: write_choices(&answer.choices),
        then: answer.then as u32,
        note: answer.note.clone(),
        skills: write_skills(&answer.skills),
        queue: answer.queue.as_ref().map(ToString::to_string),
    }
}

pub(super) fn read_turn_answer(stored: log::AnswerTurn) -> CodecResult<Box<TurnAnswer>> {
    let then = AfterTurn::from_repr(stored.then as usize);

    Ok(Box::new(TurnAnswer {
        chat: stored.chat.into(),
        agent: stored.agent.into(),
        epoch: stored.epoch,
        turn: stored.turn,
        say: stored.say,
        choices: read_choices(stored.choices),
        then: require_field(then, "answer_turn.then")?,
        note: stored.note,
        skills: read_skills(stored.skills),
        queue: stored.queue.map(QueueId::from),
    }))
}

/// Converts an open turn.
pub fn turn_to_api(turn: BotTurn) -> api::BotTurn {
    api::BotTurn {
        number: turn.number,
        reply_by: to_timestamp(turn.due),
        message_number: turn.message_number,
    }
}

/// Converts the choices of a message.
pub fn choices_to_api(choices: Vec<Choice>) -> Vec<api::Choice> {
    let choices = choices.into_iter();
    choices
        .map(|Choice { id, text }| api::Choice { id, text })
        .collect()
}
