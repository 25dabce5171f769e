//! Draws the visitors of the example week: their times, languages, questions and patience.

use std::ops::Range;

use meridian_core::command::NewChat;
use meridian_core::ids::{ChatId, Millis};
use meridian_core::model::WantedLanguage;
use meridian_core::model::contact::ContactDetails;
use meridian_core::model::conversation::VisitContext;

use super::texts::{Audience, TEXTS};
use crate::chance::Dice;

pub(super) const SECOND: Millis = 1_000;
pub(super) const MINUTE: Millis = 60 * SECOND;
pub(super) const HOUR: Millis = 60 * MINUTE;
const DAY: Millis = 24 * HOUR;

/// The queues of the example team.
pub(super) const SUPPORT_QUEUE: &str = "support";
pub(super) const BILLING_QUEUE: &str = "billing";
/// The tags of the questions that billing answers.
const BILLING_TAGS: [&str; 2] = ["refund", "invoice"];
const CHATS_PER_DAY: Range<i64> = 34..50;
/// The chats of the rush after a carrier's outage, which overloads the team.
const RUSH_CHATS: usize = 26;
const RUSH_MS: Millis = 5 * MINUTE;

/// One visitor with one question.
#[derive(Clone)]
pub(super) struct ExampleVisit {
    pub(super) arrival: Millis,
    pub(super) audience: &'static Audience,
    /// The chat's tag, which selects its dialogue.
    pub(super) tag: &'static str,
    /// The lines in the visitor's own language.
    pub(super) lines: &'static [String],
    /// The longest wait for an agent.
    pub(super) patience: Millis,
    pub(super) is_complaint: bool,
    queue: &'static str,
    name: &'static str,
    /// The visitor's account at the shop. A few visitors return.
    customer: i64,
    order: i64,
}

impl ExampleVisit {
    fn draw(dice: &Dice, audience: &'static Audience, arrival: Millis) -> Self {
        let dialogues: Vec<_> = audience.dialogues().iter().collect();
        let (tag, lines) = dice.pick(&dialogues);
        let name = dice.draw(0..audience.names.len() as i64);
        let finds_billing = BILLING_TAGS.contains(&tag.as_str()) && dice.draw_chance(35);

        Self {
            arrival,
            audience,
            tag,
            lines,
            patience: dice.draw(10 * SECOND..4 * MINUTE),
            is_complaint: false,
            queue: if finds_billing {
                BILLING_QUEUE
            } else {
                SUPPORT_QUEUE
            },
            name: &audience.names[name as usize],
            customer: 100 * (name + 1) + dice.draw(0..40),
            order: dice.draw(10_000..100_000),
        }
    }

    /// Draws a question about a late delivery.
    fn draw_delivery(dice: &Dice, arrival: Millis) -> Self {
        let english = TEXTS.english();
        Self {
            tag: "delivery",
            lines: &english.dialogues()["delivery"],
            queue: SUPPORT_QUEUE,
            ..Self::draw(dice, english, arrival)
        }
    }

    pub(super) fn needs_billing(&self) -> bool {
        BILLING_TAGS.contains(&self.tag)
    }

    pub(super) fn fill_line(&self, line: &str) -> String {
        line.replace("{order}", &format!("AC-{}", self.order))
    }

    pub(super) fn to_new_chat(&self, chat: ChatId) -> NewChat {
        let customer = format!("{}-{}", self.audience.tag.to_lowercase(), self.customer);
        let language = WantedLanguage {
            language: self.audience.tag.as_str().into(),
            weight: 1_000,
        };
        // An address would get every unread answer by email.
        let details = ContactDetails {
            name: self.name.to_owned(),
            ..ContactDetails::default()
        };
        let visit = VisitContext {
            time_zone: self.audience.time_zone.clone(),
            ..VisitContext::default()
        };

        NewChat {
            chat,
            queue: self.queue.into(),
            languages: vec![language],
            visitor: format!("example:{customer}"),
            details: Box::new(details),
            topic: self.fill_line(&self.lines[0]),
            visit: Box::new(visit),
            ..NewChat::default()
        }
    }
}

/// Draws the visits of a period, in the order of their arrival.
pub(super) fn draw_visits(dice: &Dice, period: Range<Millis>) -> Vec<ExampleVisit> {
    let languages = TEXTS.languages.iter();
    let audiences: Vec<_> = languages
        .flat_map(|audience| std::iter::repeat_n(audience, audience.weight))
        .collect();

    let mut visits = Vec::new();
    for day in period.start / DAY - 1..=period.end / DAY + 1 {
        for _ in 0..dice.draw(CHATS_PER_DAY) {
            let audience = dice.pick(&audiences);
            // Most visitors write in their early afternoon.
            let local = 7 * HOUR + dice.draw(0..6 * HOUR) + dice.draw(0..9 * HOUR);
            let arrival = day * DAY + local - audience.utc_offset_hours * HOUR;
            visits.push(ExampleVisit::draw(dice, audience, arrival));
        }
    }

    visits.extend(draw_rush(dice, (period.end / DAY - 2) * DAY + 11 * HOUR));
    visits.retain(|visit| period.contains(&visit.arrival));
    visits.sort_by_key(|visit| visit.arrival);
    visits
}

/// Draws a rush of questions about deliveries. The last visitor complains.
fn draw_rush(dice: &Dice, start: Millis) -> Vec<ExampleVisit> {
    let mut visits: Vec<_> = (0..RUSH_CHATS)
        .map(|_| ExampleVisit::draw_delivery(dice, start + dice.draw(0..RUSH_MS)))
        .collect();

    visits.push(ExampleVisit {
        lines: &TEXTS.complaint,
        patience: HOUR,
        is_complaint: true,
        ..ExampleVisit::draw_delivery(dice, start + RUSH_MS)
    });
    visits
}
