//! Opens, answers and fails the turns of bots.

use meridian_mutants::{self as mutants, Mutant};
use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::model::bot::*;
use crate::model::conflict::Conflict;
use crate::model::conversation::MessageContent;
use crate::model::effect::{Answer, Effect, Reject};
use crate::model::timeline::EventKind;
use crate::model::turn::Turn;
use crate::model::{Party, Phase};
use crate::state::{Chat, State};

impl State {
    /// Returns the deadlines and chats of a bot's open turns, earliest first.
    pub fn open_turns(&self, bot: &AgentId) -> impl Iterator<Item = (UtcTime, &ChatId)> + use<'_> {
        let turns = self.index.turns.get(bot).into_iter().flatten();
        turns.map(|(due, chat)| (*due, chat))
    }

    /// Returns the time in which a bot must answer a chat's visitor.
    pub(in crate::behaviour) fn turn_timeout(&self, chat: &Chat) -> Millis {
        let queue = self.queues.get(&chat.queue);
        queue.map_or(Millis::ONE, |queue| queue.bot_turn_timeout_ms)
    }

    /// Ends the turn of a chat's former agent, and opens one if a bot now has a question to answer.
    ///
    /// The chat must have no index rows, as within `edit_chat`.
    pub(in crate::behaviour) fn reset_turn(&mut self, id: &ChatId, before: Option<&AgentId>) {
        let chat = &self.chats[id];
        let was_bot = before.is_some_and(|agent| self.is_bot(agent));
        let is_bot = self.active_bot(id).is_some();
        if !was_bot && !is_bot && !chat.bot.solved {
            return;
        }

        let has_question = is_bot && chat.conversation.has_open_question();
        let turn = has_question.then(|| self.plan_turn(chat));
        if turn != chat.bot.turn {
            self.work
                .effects
                .push(Effect::TurnChanged { chat: id.clone() });
        }

        let Some(chat) = self.chat_in_edit(id) else {
            return;
        };
        let may_resume = matches!(chat.phase, Phase::WrapUp { .. } | Phase::Parked { .. });
        chat.people_only |= was_bot && !may_resume;
        chat.bot.solved &= chat.active_agent().is_none();
        chat.bot.set_turn(turn);
    }

    /// Returns the bot that is talking to a chat's visitor.
    pub(super) fn active_bot(&self, id: &ChatId) -> Option<&AgentId> {
        self.chats[id]
            .active_agent()
            .filter(|agent| self.is_bot(agent))
    }

    fn plan_turn(&self, chat: &Chat) -> BotTurn {
        BotTurn {
            number: chat.bot.last_turn + 1,
            opened_at: self.meta.now,
            due: self.meta.now + self.turn_timeout(chat),
            message_number: chat.conversation.last_visitor_number,
        }
    }

    fn change_turn(&mut self, id: &ChatId, turn: Option<BotTurn>) {
        self.edit_chat(id, |chat| chat.bot.set_turn(turn));
        self.work
            .effects
            .push(Effect::TurnChanged { chat: id.clone() });
    }

    /// Acts on a visitor's new messages: follows a choice, or resumes the chat and asks its bot.
    pub(in crate::behaviour) fn route_visitor_messages(
        &mut self,
        id: &ChatId,
        messages: &[MessageContent],
        by_email: bool,
    ) {
        // An email has no button that asks for a person.
        if by_email {
            self.require_person(id, "the visitor wrote by email");
        } else if messages
            .iter()
            .any(|m| m.choice_id.as_deref() == Some(CHOICE_PERSON))
        {
            self.require_person(id, "the visitor asked for a person");
        }

        let is_solved = messages
            .last()
            .is_some_and(|m| m.choice_id.as_deref() == Some(CHOICE_SOLVED));
        if is_solved && self.was_answered_by_bot(id) {
            let by = Some(Party::Visitor);
            self.edit_chat(id, |chat| {
                chat.bot.solved = true;
                chat.ended_by = by;
            });
            return self.end_conversation(id, by, "the visitor said that it is solved");
        }

        self.resume_chat(id, "the visitor wrote again");
        self.ask_bot(id);
    }

    /// Returns true if a bot has written to the visitor, and the chat is still in its hands.
    fn was_answered_by_bot(&self, id: &ChatId) -> bool {
        let chat = &self.chats[id];
        let bot = chat.agent().or(chat.parked_by());
        bot.is_some_and(|agent| self.is_bot(agent))
            && !chat.people_only
            && chat.conversation.last_staff_number > 0
    }

    /// Opens a turn for the visitor's newest message, or lets it overtake a young turn.
    ///
    /// The deadline never moves, and the bot keeps two thirds of its time. A visitor who keeps
    /// typing therefore gets an answer or a person.
    fn ask_bot(&mut self, id: &ChatId) {
        if self.active_bot(id).is_none() {
            return;
        }

        let chat = &self.chats[id];
        let new = self.plan_turn(chat);
        let Some(open) = chat.bot.turn else {
            return self.change_turn(id, Some(new));
        };

        let is_young = (self.meta.now - open.opened_at) * 3 <= open.due - open.opened_at;
        if is_young && open.message_number < new.message_number {
            let overtaking = BotTurn {
                opened_at: open.opened_at,
                due: open.due,
                ..new
            };
            self.change_turn(id, Some(overtaking));
        }
    }

    /// Ends the open turn, if there is one, as answered.
    pub(in crate::behaviour) fn complete_turn(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        let Some(bot) = chat.bot.turn.and(chat.active_agent().cloned()) else {
            return;
        };

        self.edit_chat(id, |chat| chat.bot.answers += 1);
        self.change_turn(id, None);
        self.count_answered_turn(&bot);
    }

    /// Shows a bot's answer to the open turn, and takes its next step.
    pub(in crate::behaviour) fn answer_turn(
        &mut self,
        answer: &TurnAnswer,
    ) -> Result<Answer, Reject> {
        let id = &answer.chat;
        if !self.agents.get(&answer.agent).is_some_and(|bot| bot.called) {
            self.check_client(&answer.agent, answer.epoch)?;
        }
        let (bot, turn) = self.find_open_turn(id, answer.turn)?;
        if bot != answer.agent {
            return Err(turn_is_over(id, answer.turn));
        }
        if answer.then == AfterTurn::HandOver {
            self.check_hand_over(answer)?;
        }

        if !answer.say.is_empty() {
            let content = MessageContent {
                spans: answer.spans.clone(),
                choices: self.list_choices(answer),
                ..answer.say.as_str().into()
            };
            self.append_bot_message(id, &bot, content)?;
        }
        self.complete_turn(id);

        let has_newer = self.chats[id].conversation.last_visitor_number > turn.message_number;
        match answer.then {
            AfterTurn::HandOver => self.hand_over(answer),
            _ if has_newer => {
                self.set_turn(id, Turn::Owed);
                self.ask_bot(id);
            }
            AfterTurn::Close => self.end_for_owner(id, &bot),
            AfterTurn::Wait => {}
        }
        Ok(Answer::Done)
    }

    /// Returns a chat's bot and its open turn. Rejects any other number.
    fn find_open_turn(&self, id: &ChatId, number: u32) -> Result<(AgentId, BotTurn), Reject> {
        let chat = self.chats.get(id).ok_or_else(|| turn_is_over(id, number))?;
        let mut turn = chat.bot.turn.filter(|turn| turn.number == number);
        if mutants::is(Mutant::OldTurnsAnswered) {
            turn = Some(self.plan_turn(chat));
        }

        let bot = self.active_bot(id).cloned();
        bot.zip(turn).ok_or_else(|| turn_is_over(id, number))
    }

    /// Labels an answer's choices. Adds a person once the bot has talked for long.
    fn list_choices(&self, answer: &TurnAnswer) -> Vec<Choice> {
        if answer.then != AfterTurn::Wait {
            return Vec::new();
        }

        let chat = &self.chats[&answer.chat];
        let served = chat.language.served.as_ref();
        let language = served
            .or(chat.first_language())
            .map_or("", Language::as_str);
        let labelled = answer
            .choices
            .iter()
            .map(|choice| choice.with_label(language));
        let mut choices: Vec<_> = labelled.collect();

        let is_long = chat.bot.answers + 1 >= PERSON_OFFERED_FROM;
        if is_long && choices.iter().all(|choice| choice.id != CHOICE_PERSON) {
            choices.truncate(CHOICES_MAX - 1);
            choices.push(Choice::person(language));
        }
        choices
    }

    /// Ends an open turn that the bot cannot answer.
    pub(in crate::behaviour) fn fail_turn(
        &mut self,
        id: &ChatId,
        number: u32,
        reason: &str,
    ) -> Result<Answer, Reject> {
        let (bot, _) = self.find_open_turn(id, number)?;

        self.release_bot(id, &bot, EventKind::AgentLost, reason, |_| {});
        self.count_failed_turn(&bot);
        Ok(Answer::Done)
    }

    /// Ends a turn at its deadline. The bot is not blamed if the cluster had no leader then, or an
    /// outage or a lag during the turn.
    pub(in crate::behaviour) fn expire_turn(&mut self, id: &ChatId, had_no_leader: bool) {
        let Some(bot) = self.chats[id].active_agent().cloned() else {
            return;
        };
        let turn = self.chats[id].bot.turn;
        let disrupted_at = self.meta.find_last_disruption();
        let was_disrupted = turn.is_some_and(|turn| Some(turn.opened_at) < disrupted_at);

        let detail = "the bot did not answer in time";
        self.release_bot(id, &bot, EventKind::AgentLost, detail, |_| {});
        if !had_no_leader && !was_disrupted {
            self.count_failed_turn(&bot);
        }
    }
}

impl ChatBotState {
    fn set_turn(&mut self, turn: Option<BotTurn>) {
        self.turn = turn;
        self.last_turn = turn.map_or(self.last_turn, |turn| turn.number);
    }
}

fn turn_is_over(chat: &ChatId, number: u32) -> Reject {
    Reject::Conflict(Conflict::TurnOver {
        turn: number,
        chat: chat.clone(),
    })
}
