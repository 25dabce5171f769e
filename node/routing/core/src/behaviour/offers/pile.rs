//! The pile: mail that agents pull, instead of getting offers for it.
//!
//! # Problem
//! Mail is due in hours, and an offer in seconds. An agent who wrote one answer would miss the
//! offers of the others, and her slots would be closed to visitors who wait at their screens.
//!
//! # Idea
//! Mail waits in the backlog, with the steps and holds of any chat. Matching
//! skips the sessions that pull mail, and `TakeNextMail` asks the opposite question:
//! which of the chats for which this agent is eligible comes first?
//!
//! An offer goes to the best of the eligible agents, but anybody may pull. So that a German letter
//! still finds a German speaker, mail is kept for better colleagues at work until it is overdue.
//!
//! A promise whose time has come goes first. It takes turns with overdue mail, so that neither
//! starves. The helpers of an overflow rule do their own pile first, unless a mail is nearly due.
//!
//! # Rejected alternatives
//! - Assigning mail at its arrival. It would wait for a busy agent while her colleagues are idle.
//! - Offers with a long timeout. They hide the mail from everybody else in the same way.

use std::collections::BTreeSet;

use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::limits::TIME_MAX;
use crate::model::effect::{Answer, Reject};
use crate::model::eligibility::POSITION_WEIGHT;
use crate::model::timeline::EventKind;
use crate::router::MatchContext;
use crate::state::index::ChatGroupId;
use crate::state::index::group_set::EligibleGroup;
use crate::state::{Chat, State};

/// The mails of one chat group and step whose due times are compared. A group is in the order of
/// its waits, which differs from that of the due times only after a transfer.
const COMPARED_MAILS_MAX: usize = 32;
/// The further mails of one sender that an agent gets with the first.
const SENDERS_MAILS_MAX: usize = 10;

/// A class of waiting mail. [`State::is_next_for`] gives the same result for all its chats.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MailClass {
    /// True if the mail is past its due time.
    pub is_overdue: bool,
    group: (ChatGroupId, usize),
    first_choice: Option<AgentId>,
    /// The only chat of the class, if it is kept from single agents.
    only: Option<ChatId>,
}

/// The rank of a mail for one agent. Compared field by field; smaller is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MailRank {
    /// True if the mail needs a slot, and the agent has none.
    lacks_slot: bool,
    urgency: Urgency,
    /// False for the agent's own customer, whose hold would end behind a long pile.
    is_for_anyone: bool,
    /// True for another team's mail that still has a quarter of its time.
    is_early_help: bool,
    /// The due time, less the head starts of the mail's priority and of a rare language.
    due: UtcTime,
    misfit: (u32, u8),
    waiting_since: UtcTime,
    chat: ChatId,
    via: QueueId,
}

/// The classes of mail for one press of Next, most urgent first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// Overdue mail, for an agent who has just had a promise.
    OverdueInTurn,
    DuePromise,
    Ordinary,
}

impl State {
    /// Returns true if `TakeNextMail` can give a chat to an agent, whatever their presence or load.
    pub fn is_next_for(&self, chat: &Chat, agent: &AgentId) -> bool {
        let context = self.match_context(&chat.id);
        context.is_some_and(|context| self.find_mail_route(&context, agent).is_some())
    }

    /// Returns the class of a mail in line, so that a reader need not examine every mail.
    pub fn classify_mail(&self, chat: &Chat) -> Option<MailClass> {
        if !chat.is_mail() {
            return None;
        }

        let is_special = chat.transferred_by.is_some()
            || !chat.exclusions.is_empty()
            || !chat.conversation.silent_owners.is_empty();
        Some(MailClass {
            is_overdue: chat.is_overdue(self.meta.now),
            group: self.index.chat_group_of(&chat.id)?,
            first_choice: chat.first_choice_agent().cloned(),
            only: is_special.then(|| chat.id.clone()),
        })
    }

    /// Makes an agent the owner of the waiting mail that suits them best, if there is any.
    pub(in crate::behaviour) fn take_next_mail(
        &mut self,
        agent: &AgentId,
        epoch: Epoch,
    ) -> Result<Answer, Reject> {
        self.check_session(agent, epoch)?;
        let Some(next) = self.find_next_mail(agent) else {
            return Ok(Answer::Done);
        };
        self.check_free_slot(&self.chats[&next.chat], agent, &next.via)?;

        let is_promise = next.urgency == Urgency::DuePromise;
        self.edit_agent(agent, |a| a.pulled_promise = is_promise);
        self.give_chat(&next.chat, agent, next.via);
        self.give_senders_mail(&next.chat, agent);
        Ok(self.chat_answer(&next.chat))
    }

    fn find_next_mail(&self, agent: &AgentId) -> Option<MailRank> {
        let index = &self.index;
        let eligible = index.list_steps_awaiting(index.agent_group_of(agent)?);
        let held = index.held.get(agent).into_iter().flatten();
        let steps: BTreeSet<_> = eligible.chain(held.copied()).collect();

        steps
            .into_iter()
            .filter(|(group, _)| index.chat_groups[*group].key.backlog)
            .filter_map(|(group, step)| self.find_next_in_group(group, step, agent))
            .min()
    }

    fn find_next_in_group(
        &self,
        group: ChatGroupId,
        step: usize,
        agent: &AgentId,
    ) -> Option<MailRank> {
        let mut refused = BTreeSet::new();
        let waiting = self.index.chat_groups[group].waiting[step].iter();

        let ranks = waiting.filter_map(|(_, id)| {
            let class = self.classify_mail(&self.chats[id]);
            let class = class.filter(|class| !refused.contains(class))?;
            let rank = self.rank_mail(id, agent);
            if rank.is_none() {
                refused.insert(class);
            }
            rank
        });
        let mut best = ranks.take(COMPARED_MAILS_MAX).min()?;
        best.due -= self
            .find_language_head_start(&best, agent)
            .unwrap_or_default();
        Some(best)
    }

    /// Returns the head start of a mail whose language the agent speaks. It grows with the share of
    /// the queue's people who do not, and is a whole target from one half.
    ///
    /// After a weekend, Tokyo would otherwise help with the older English mail until its Japanese
    /// mail fell due, and went to Lisbon. Those who are asleep count, because they get the rest.
    fn find_language_head_start(&self, mail: &MailRank, agent: &AgentId) -> Option<Millis> {
        let chat = &self.chats[&mail.chat];
        let language = chat.first_language()?;
        let own = &self.index.agent_groups[self.index.agent_group_of(agent)?];
        if !self.speaks_language(&own.key, language) {
            return None;
        }

        let mut people = 0;
        let mut speakers = 0;
        for group in self.agent_groups_of(&mail.via).filter(|g| !g.key.bot) {
            people += group.members.len() as i64;
            if self.speaks_language(&group.key, language) {
                speakers += group.members.len() as i64;
            }
        }

        let queue = self.queues.get(&chat.queue)?;
        let scarcity = (2 * (people - speakers)).min(people);
        Some(queue.backlog_target_ms * scarcity / people.max(1))
    }

    /// Ranks a chat for an agent; `None` = it is no mail that they may pull.
    fn rank_mail(&self, id: &ChatId, agent: &AgentId) -> Option<MailRank> {
        let context = self.match_context(id)?;
        let route = self.find_mail_route(&context, agent)?;
        let chat = context.chat;
        let via = context.via(&route);
        let wait = self.find_customer_wait(chat);
        let head_start = chat.head_start_in(self.queues.get(&chat.queue)?);

        let now = self.meta.now;
        let urgency = if chat.promised_at().is_some_and(|at| at <= now) {
            Urgency::DuePromise
        } else if chat.is_overdue(now) && self.agents[agent].pulled_promise {
            Urgency::OverdueInTurn
        } else {
            Urgency::Ordinary
        };

        Some(MailRank {
            lacks_slot: self.check_free_slot(chat, agent, via).is_err(),
            urgency,
            is_for_anyone: chat.first_choice_agent() != Some(agent),
            is_early_help: *via != chat.queue && wait.is_none_or(|wait| now < wait.soon_at),
            due: wait.map_or(TIME_MAX, |wait| wait.late_at) - head_start,
            misfit: measure_misfit(&route),
            waiting_since: chat.waiting_since,
            chat: id.clone(),
            via: via.clone(),
        })
    }

    /// Returns the best route by which an agent may pull a chat in line.
    fn find_mail_route(&self, context: &MatchContext, agent: &AgentId) -> Option<EligibleGroup> {
        let chat = context.chat;
        if !chat.is_mail() || self.is_bot(agent) {
            return None;
        }

        let mut routes = context.routes_of(self.index.agent_group_of(agent)?);
        let route = routes.find(|row| {
            let held_for = context.rows.held_for(context.step, &row.entry);
            context.conditions.allows(&row.entry) && held_for.is_none_or(|only| only == agent)
        })?;

        // Mail can be held for a colleague outside its queue. They get it once they are at work.
        if !self.is_queue_member(agent, context.via(&route)) {
            return None;
        }

        let is_kept =
            self.is_excluded(chat, agent) || self.has_better_colleague(context, agent, &route);
        (!is_kept).then_some(route)
    }

    /// Returns true if a mail has the time to wait for a person at work who suits it better. Anyone
    /// suits it better than the agent who transferred it.
    fn has_better_colleague(
        &self,
        context: &MatchContext,
        agent: &AgentId,
        route: &EligibleGroup,
    ) -> bool {
        let chat = context.chat;
        let sender = chat.transferred_by.as_ref().map(|(sender, _)| sender);
        let is_sender = sender == Some(agent);
        let is_own = !is_sender && chat.first_choice_agent() == Some(agent);
        if is_own || chat.is_overdue(self.meta.now) {
            return false;
        }

        let index = &self.index;
        let unwilling = sender.into_iter().chain(&chat.conversation.silent_owners);
        let unwilling: BTreeSet<_> = unwilling.filter(|other| index.at_work(other)).collect();
        let is_staffed = |row: &EligibleGroup| {
            let group = &index.agent_groups[row.agent_group];
            let members = unwilling.iter().filter(|a| group.members.contains(**a));
            !group.key.bot && group.at_work > members.count()
        };

        context.fits().iter().any(|row| {
            (is_sender || measure_misfit(&row) < measure_misfit(route))
                && context.conditions.allows(&row.entry)
                && context.rows.held_for(context.step, &row.entry).is_none()
                && is_staffed(&row)
        })
    }

    /// Gives the new owner of a mail those other mails of its verified sender that they may pull.
    pub(in crate::behaviour) fn give_senders_mail(&mut self, id: &ChatId, agent: &AgentId) {
        let chat = &self.chats[id];
        if !self.is_pulled_by(chat, agent) {
            return;
        }

        let others: Vec<MailRank> = self
            .list_sender_chats(chat.verified_sender())
            .iter()
            .filter_map(|other| self.rank_mail(other, agent))
            .take(SENDERS_MAILS_MAX)
            .collect();
        for other in others {
            let slot = self.check_free_slot(&self.chats[&other.chat], agent, &other.via);
            if slot.is_ok() {
                self.give_chat(&other.chat, agent, other.via);
            }
        }
    }

    /// Holds a new mail for the person who has another open chat of its verified sender.
    pub(in crate::behaviour) fn hold_for_senders_agent(&self, new: &mut Chat) {
        if new.first_choice_agent().is_some() {
            return;
        }

        let others = self.list_sender_chats(new.verified_sender());
        new.last_agent = others
            .iter()
            .map(|id| &self.chats[id])
            .filter_map(|other| other.holders().first().or(other.parked_by()))
            .find(|agent| !self.is_bot(agent))
            .cloned();
        new.returning = new.last_agent.is_some();
    }

    /// Takes a due mail from an owner who has not answered it.
    pub(in crate::behaviour) fn return_to_pile(&mut self, id: &ChatId, owner: &AgentId) {
        self.release_owner(id, owner, EventKind::Returned, "the mail is due");

        // It has waited long enough, so its holds and relaxation steps do not start again.
        self.edit_chat(id, |c| c.since = c.waiting_since);
    }
}

/// Returns the place of an agent group's language among the customer's, and the number of preferred
/// skills that it lacks. The forms of one language are equal.
fn measure_misfit(route: &EligibleGroup) -> (u32, u8) {
    let fit = route.entry.fit;
    (fit.language / POSITION_WEIGHT, fit.missing_skills)
}
