//! Generates the commands of visitors and supervisors.

use std::num::NonZeroU64;

use meridian_core::command::Command;
use meridian_core::ids::non_empty;
use meridian_core::model::block::{BlockTarget, NewBlock};
use meridian_core::model::contact::{Adoption, ContactChange};
use meridian_core::model::event::SurveyKind;
use meridian_core::model::quality::{ChatFeedback, Feedback, Grade, Review};
use meridian_core::model::*;
use meridian_core::state::Chat;

use super::{Row, Scene, any, is_open, row};
use crate::generators::*;
use crate::source::FuzzInput;
use crate::tickets::gen_ticket;

pub(super) const ROWS: &[Row] = &[
    row(24, any, |source, _| {
        Command::StartChat(gen_new_chat(source))
    }),
    row(1, any, |source, s| gen_ticket(source, s.view.state)),
    row(2, is_open, |_, s| Command::LeaveChat { chat: s.chat }),
    row(2, is_open, |source, s| Command::VisitorSeen {
        chat: s.chat,
        node: gen_node_id(source),
    }),
    row(2, is_open, |source, s| Command::VisitorGone {
        chat: s.chat,
        node: gen_node_id(source),
    }),
    row(2, is_open, |source, s| Command::ChooseLanguage {
        chat: s.chat,
        language: source.choose_valid(&LANGUAGES).into(),
        resolved: source.once_in(2).then(|| gen_language(source)),
        inferred: source.once_in(2),
        doubtful: source.once_in(4),
    }),
    row(2, Chat::can_wait, |source, s| Command::RequestCallBack {
        chat: s.chat,
        at: (!source.once_in(4)).then(|| s.view.gen_timestamp(source)),
    }),
    row(2, Chat::is_closed, gen_feedback),
    row(3, any, |source, s| Command::UpdateContact {
        chat: s.chat,
        change: Box::new(ContactChange {
            email: Some(source.choose(&ADDRESSES).to_owned()),
            email_verified: source.once_in(2),
            by_staff: source.once_in(2),
            set_attributes: source
                .vec_of(1, |s| (gen_words(s), gen_text(s)))
                .into_iter()
                .collect(),
            ..ContactChange::default()
        }),
        all_chats: source.once_in(2),
    }),
    row(1, is_open, |source, s| {
        Command::AdoptChat(Box::new(Adoption {
            chat: s.chat,
            browser: source.choose_valid(&VISITORS).into(),
            visitor: source.choose_valid(&VISITORS).into(),
            ..Adoption::default()
        }))
    }),
    row(1, any, |source, _| Command::RevokeBrowser {
        browser: source.choose_valid(&VISITORS).into(),
    }),
    row(2, is_open, |source, s| Command::Supervise {
        chat: s.chat,
        mode: source.choose(&[
            None,
            Some(SupervisionMode::Monitor),
            Some(SupervisionMode::Whisper),
            Some(SupervisionMode::Barge),
        ]),
    }),
    row(2, is_open, |source, s| Command::MoveChat {
        chat: s.chat,
        to: gen_destination(source),
        note: gen_text(source),
    }),
    row(1, is_open, |source, s| Command::CloseChat {
        last_seen: s.gen_last_seen(source),
        chat: s.chat,
        reason: gen_text(source),
    }),
    row(1, any, |source, s| {
        Command::BlockVisitor(Box::new(NewBlock {
            chat: s.chat,
            queue: source.choose_valid(&QUEUES).into(),
            target: BlockTarget {
                visitor: non_empty(source.choose(&VISITORS)),
                source: NonZeroU64::new(source.choose(&[0, 1, 2])),
                sender: None,
            },
            agent: source.once_in(2).then_some((s.agent, s.epoch)),
            duration_ms: source.choose(&TIMES).into(),
            reason: gen_text(source),
        }))
    }),
    row(2, any, |source, s| Command::UnblockVisitor {
        chat: source.choose_or(s.view.state.blocks().keys(), s.chat),
    }),
    row(2, any, |source, s| Command::EmergencyClose {
        target: match source.once_in(2) {
            true => CloseTarget::Region(source.choose_valid(&REGIONS).into()),
            false => CloseTarget::Queue(source.choose_valid(&QUEUES).into()),
        },
        until: source.once_in(2).then(|| s.view.gen_timestamp(source)),
        why: gen_text(source),
    }),
    row(1, any, |source, s| Command::EraseChats {
        chats: vec![s.chat],
        visitors: source.vec_of(1, |s| s.choose(&VISITORS).into()),
        tickets: Vec::new(),
    }),
    row(1, any, |source, _| Command::RewriteClosedChat {
        chat: gen_chat_id(source),
        queue: source.choose_valid(&QUEUES).into(),
        record: gen_text(source).into_bytes(),
        ticket: non_empty(source.choose(&["", ":t1"])),
    }),
];

fn gen_feedback(source: &mut FuzzInput<'_>, scene: Scene<'_>) -> Command {
    let feedback = match source.below(4) {
        0 => Feedback::Resolution("sam".into()),
        1 => Feedback::Review(Review {
            agent: scene.agent,
            reviewer: "sam".into(),
            grades: source.vec_of(2, |source| {
                let grade = source.choose(&[Grade::Yes, Grade::No, Grade::NotApplicable]);
                (ScorecardQuestion::default(), grade)
            }),
            summary: gen_text(source),
            ..Review::default()
        }),
        _ => Feedback::Answer {
            kind: source.choose(&[SurveyKind::Csat, SurveyKind::Nps]),
            score: gen_number(source, &[1, 5, 10]),
            comment: gen_text(source),
        },
    };

    Command::RecordFeedback(Box::new(ChatFeedback {
        chat: scene.chat,
        feedback,
        evicted: None,
    }))
}
