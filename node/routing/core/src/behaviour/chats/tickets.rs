//! Tickets: external chats whose owner, queue and status a helpdesk decides.
//!
//! # Problem
//! People reassign, move and solve tickets in their helpdesk, whatever the router would allow. Its
//! events then arrive twice, late and out of order. If both systems made decisions, they would
//! soon disagree on who owns what.
//!
//! # Idea
//! The helpdesk states the whole ticket with a revision, and the highest revision counts. The
//! chat's phase only follows from that statement, in [`State::place_ticket`]:
//!
//! | status | owner | the chat |
//! |---|---|---|
//! | open | none, or one who has left the team | is in line |
//! | open | a member of a team that serves its queue | is active, whatever her presence and load |
//! | open | anybody else | is parked |
//! | pending | any | is parked |
//!
//! Meridian only offers. The backend writes the offered owner into the helpdesk, and the statement
//! that follows is the acceptance. No timer takes a ticket from its owner or closes it, and the
//! commands that would are rejected.
//!
//! # Rejected alternatives
//! - A call for each kind of change. The backend would have to know what the router has seen, and
//!   so would need a database.
//! - Taking a ticket back from an owner who is away. The helpdesk would still show her as its
//!   owner, so the end of her day only offers it to a colleague.

use std::sync::Arc;

use meridian_mutants::{self as mutants, Mutant};

use super::Admission;
use crate::command::{Command, NewChat};
use crate::ids::*;
use crate::limits::{BACKLOG_MAX, TIME_MAX};
use crate::model::Party;
use crate::model::Phase;
use crate::model::conflict::Conflict;
use crate::model::conversation::EntryKind;
use crate::model::effect::{Answer, Reject, UnmetPreference};
use crate::model::event::WaitCause;
use crate::model::ticket::{ErasedTicket, Ticket, TicketStatus, check_newer, hash_reference};
use crate::model::timeline::EventKind;
use crate::model::turn::Turn;
use crate::model::validate::{invalid, unknown_object};
use crate::state::{Chat, State};

const CHANGED: &str = "changed in the helpdesk";

impl State {
    /// Creates, changes, closes or reopens a ticket, unless it has that revision or a later one.
    ///
    /// A reopened ticket is a new chat. The state holds only recent chats, so the proposer compares
    /// the revision of an older or erased one, and `view_index` shows that it is still the newest.
    pub(in crate::behaviour) fn put_ticket(&mut self, new: &NewChat) -> Result<Answer, Reject> {
        let stated = new.visit.ticket.as_deref().cloned().unwrap_or_default();
        let reference = new.visit.reference.or_empty();
        let known = self.find_newest_ticket(reference).cloned();

        if let Some(known) = &known
            && let Some(stale) = known.check_revision(stated.revision).err()
            && !mutants::is(Mutant::OldRevisionsCount)
        {
            return Ok(self.build_ticket_answer(&known.id, vec![stale]));
        }
        let is_open = |chat: &Chat| chat.is_ticket() && !chat.has_ended();
        if !known.as_deref().is_some_and(is_open) {
            self.check_contact_view(None, new.visit.view_index)?;
        }

        match known {
            // The chat has left the state meanwhile, so its record must take the statement.
            None if stated.status == TicketStatus::Closed && new.visit.previous_chat.is_some() => {
                Err(Reject::Conflict(Conflict::ContactChanged))
            }
            Some(known) if !known.has_ended() => self.change_ticket(&known, new, &stated),
            Some(known) if known.is_closed() && stated.status == TicketStatus::Closed => {
                self.check_closing_queue(new)?;
                self.edit_record(&known.id, |chat| chat.restate_closed_ticket(new));
                Ok(self.chat_answer(&known.id))
            }
            previous => self.start_ticket(previous, new, &stated),
        }
    }

    /// Returns the newest of a reference's chats in the state, which takes the next statement.
    pub(in crate::behaviour) fn find_newest_ticket(&self, reference: &str) -> Option<&Arc<Chat>> {
        let chats = self.chats_of_reference(reference);
        chats.max_by_key(|chat| chat.rank_as_newest())
    }

    /// Checks that a ticket is only in the history, so that its record there may take a new
    /// revision. `None` stands for a record whose revision stays.
    ///
    /// # Errors
    /// A chat of the ticket is in the state, and must take the statement.
    pub fn check_ticket_in_history(&self, reference: Option<&str>) -> Result<(), Reject> {
        let mut chats = reference
            .into_iter()
            .flat_map(|r| self.chats_of_reference(r));
        match chats.find(|chat| chat.is_ticket()) {
            Some(chat) => Err(Reject::Conflict(Conflict::ChatInState {
                chat: chat.id.clone(),
            })),
            None => Ok(()),
        }
    }

    /// Checks the queue of a statement that closes a ticket, if it names one.
    ///
    /// # Errors
    /// The queue is unknown, or is not external.
    pub fn check_closing_queue(&self, new: &NewChat) -> Result<(), Reject> {
        match new.only_closes_ticket() {
            true => Ok(()),
            false => self.check_ticket_queue(&new.queue),
        }
    }

    fn check_ticket_queue(&self, id: &QueueId) -> Result<(), Reject> {
        match self.queues.get(id) {
            None => Err(unknown_object("queue_id", "queue", id.as_str())),
            Some(queue) if queue.external => Ok(()),
            Some(_) => Err(invalid(
                "queue_id",
                format!("queue '{id}' is not external"),
                "choose another queue, or give this one `external: true`",
            )),
        }
    }

    /// Builds the chat that a statement describes.
    fn admit_ticket(&self, new: &NewChat, stated: &Ticket) -> Result<Admission, Reject> {
        self.check_ticket_queue(&new.queue)?;
        self.check_not_blocked(new.visitor.as_ref(), None)?;

        let mut admission = self.admit(new)?;
        admission.chat.make_external();
        admission.chat.visit.ticket = Some(Box::new(stated.clone()));
        if let Some(owner) = &stated.owner
            && !self.may_own_ticket(owner, &new.queue)
        {
            admission.ignored.push(UnmetPreference {
                field: "owner_id".to_owned(),
                value: owner.to_string(),
                reason: "no team of this queue has that agent, so the ticket takes no slot".into(),
            });
        }
        Ok(admission)
    }

    fn start_ticket(
        &mut self,
        previous: Option<Arc<Chat>>,
        new: &NewChat,
        stated: &Ticket,
    ) -> Result<Answer, Reject> {
        let id = &new.chat;
        let admission = self.admit_ticket(new, stated)?;
        if self.chats.contains_key(id) {
            return Err(Reject::Conflict(Conflict::ChatExists { chat: id.clone() }));
        }
        self.check_room_for_ticket(&new.queue, stated)?;

        let mut chat = admission.chat;
        let mut last_owner = new.last_agent.clone();
        if let Some(previous) = previous {
            chat.visit.previous_chat = Some(previous.id.clone());
            chat.last_agent.clone_from(&previous.answered_by);
            last_owner.clone_from(&previous.answered_by);
        }
        // A helpdesk reopens a ticket with its last owner, even if they have left since.
        let has_left = |id: &AgentId| self.agents.get(id).is_none_or(|a| a.config.team.is_none());
        chat.answered_by =
            last_owner.filter(|id| stated.owner.as_ref() == Some(id) && has_left(id));
        self.insert_chat(new, chat, "");
        self.follow_statement(id);

        // Match first, so that the answer has the offer.
        self.match_waiting_chats();
        Ok(self.build_ticket_answer(id, admission.ignored))
    }

    /// Rejects a ticket that would enter a queue beyond the bound of the backlog. Neither
    /// capacities nor timeouts limit the number of tickets, and a helpdesk cannot tell its customer
    /// that the line is full. A closed ticket takes no room.
    fn check_room_for_ticket(&self, queue: &QueueId, stated: &Ticket) -> Result<(), Reject> {
        let counts = self.queue_counts(queue);
        let unowned = counts.waiting + counts.offered + counts.deferred;
        let open = unowned + counts.active + counts.pending;
        if open < BACKLOG_MAX || stated.status == TicketStatus::Closed {
            return Ok(());
        }

        let field = format!("queues[{queue}].tickets");
        let retry_ms = self.queues[queue].offer_timeout_ms;
        Err(Reject::full(field, BACKLOG_MAX.into(), retry_ms))
    }

    /// Changes an open ticket. A chat that `StartChat` has begun thereby becomes one.
    fn change_ticket(
        &mut self,
        old: &Chat,
        new: &NewChat,
        stated: &Ticket,
    ) -> Result<Answer, Reject> {
        let id = &old.id;
        if !old.is_external() {
            return Err(Reject::Conflict(Conflict::ReferenceInUse));
        }
        if new.only_closes_ticket() {
            self.edit_chat(id, |chat| chat.restate_closed_ticket(new));
            self.follow_statement(id);
            return Ok(self.chat_answer(id));
        }
        let Admission { chat, ignored, .. } = self.admit_ticket(new, stated)?;
        if new.queue != old.queue {
            self.check_room_for_ticket(&new.queue, stated)?;
        }

        self.learn_languages(new);
        // An offer was made for the former needs, which may have lacked a skill, for example.
        let has_other_needs = !old.is_ticket() || !old.has_same_needs(&chat);
        let was_handed_over = has_other_needs && self.find_shift_handover(id).is_some();
        if has_other_needs {
            self.end_all_assists(id, CHANGED);
            self.withdraw_all(id, EventKind::OfferWithdrawn, CHANGED, false);
            self.edit_handover(id, |handover| handover.from = None);
        }

        self.restate_ticket(old, chat);
        if has_other_needs && self.chats[id].needs_agent() && stated.status == TicketStatus::Open {
            let event = self.new_event(EventKind::Returned, None, CHANGED);
            self.reset_to_waiting(id, event, |_| {});
        }
        self.follow_statement(id);

        let owner = self.chats[id].active_agent().cloned();
        if let Some(owner) = owner.filter(|owner| old.active_agent() == Some(owner)) {
            self.withdraw_excess_offers(&owner, "a ticket takes the slot");
            if was_handed_over {
                self.apply_plan(id, &owner);
            }
        }
        self.match_waiting_chats();
        Ok(self.build_ticket_answer(id, ignored))
    }

    /// Gives a chat the fields of a statement, and leaves its phase alone.
    fn restate_ticket(&mut self, old: &Chat, stated: Chat) {
        let id = &old.id;
        let owner = stated.find_ticket_owner();
        // An owner who has left the team stays released, even if the ticket moves.
        let is_released = owner == old.find_ticket_owner() && self.has_released_owner(old);
        let is_outsider = owner.is_some_and(|owner| !self.may_own_ticket(owner, &stated.queue));

        let is_moved = stated.queue != old.queue;
        if is_moved {
            self.emit_transfer(id, Some(&stated.queue), None);
            let detail = format!("from '{}' to '{}', {CHANGED}", old.queue, stated.queue);
            self.append_chat_event(id, self.new_event(EventKind::QueueChanged, None, &detail));
        }

        let (priority, vip) = (stated.priority, stated.vip);
        let served = old
            .active_agent()
            .and_then(|owner| self.language_with(&stated, owner));
        self.edit_contact(id, |chat| {
            if is_outsider && !is_released {
                chat.answered_by = None;
            }
            if is_moved {
                chat.via = None;
            }
            if chat.languages != stated.languages {
                chat.languages = stated.languages;
                chat.language = stated.language;
                chat.language.served = served;
            }
            chat.queue = stated.queue;
            chat.region = stated.region;
            chat.skills = stated.skills;
            (chat.priority, chat.vip) = (priority, vip);
            (chat.channel, chat.kind) = (stated.channel, stated.kind);
            (chat.weight, chat.interrupting) = (stated.weight, stated.interrupting);
            chat.preferred_agent = stated.preferred_agent;
            chat.visitor = stated.visitor;
            chat.topic = stated.topic;
            chat.call_back = None;
            chat.visit.time_zone = stated.visit.time_zone;
            chat.visit.zone_distances = stated.visit.zone_distances;
            chat.visit.ticket = stated.visit.ticket;
        });
        if let Some(request) = self.find_shift_handover(id) {
            self.edit_chat(&request, |chat| (chat.priority, chat.vip) = (priority, vip));
        }
    }

    /// Places or closes a ticket after a new statement.
    fn follow_statement(&mut self, id: &ChatId) {
        self.place_ticket(id);
        if self.chats[id].has_ticket_status(TicketStatus::Closed) {
            self.close_at_once(id, Party::Staff, "in the helpdesk");
        }
    }

    /// Gives an open ticket the phase that its statement and the teams call for.
    pub(in crate::behaviour) fn place_ticket(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        let owner = chat.find_ticket_owner();
        let holder = owner.filter(|owner| self.may_hold_ticket(chat, owner));
        let is_open = chat.has_ticket_status(TicketStatus::Open);
        // Reports credit an agent who took and solved a ticket between two statements.
        let is_solved_by_new_owner =
            chat.has_ticket_status(TicketStatus::Closed) && holder != chat.answered_by.as_ref();

        match holder.cloned() {
            Some(holder) if is_open || is_solved_by_new_owner => self.give_ticket(id, &holder),
            _ if chat.has_ticket_status(TicketStatus::Closed) => {}
            None if is_open && (owner.is_none() || self.has_released_owner(chat)) => {
                self.line_up_ticket(id)
            }
            _ => self.park_ticket(id),
        }
    }

    /// Places all tickets that have an owner again, after the teams have changed.
    pub(in crate::behaviour) fn place_all_tickets(&mut self) {
        let open = self.chats.values().filter(|chat| !chat.is_closed());
        let owned = open.filter(|chat| chat.assist.is_none() && chat.find_ticket_owner().is_some());

        for id in Vec::from_iter(owned.map(|chat| chat.id.clone())) {
            self.place_ticket(&id);
        }
    }

    /// Places the parked tickets of an agent again, after their session's scope has changed.
    pub(in crate::behaviour) fn place_parked_tickets(&mut self, agent: &AgentId) {
        let tickets = self.parked_chats(agent).filter(|chat| chat.is_ticket());
        for id in Vec::from_iter(tickets.map(|chat| chat.id.clone())) {
            self.place_ticket(&id);
        }
    }

    /// Returns the tickets of an agent who is about to be removed to the line.
    pub(in crate::behaviour) fn release_tickets(&mut self, agent: &AgentId) {
        for id in Vec::from_iter(self.held_chats(agent).map(|chat| chat.id.clone())) {
            self.line_up_ticket(&id);
        }
    }

    /// Makes an agent the owner of a ticket, whatever their presence, load and skills.
    fn give_ticket(&mut self, id: &ChatId, owner: &AgentId) {
        let chat = &self.chats[id];
        if chat.active_agent() == Some(owner) {
            return;
        }
        if let Some(offered) = self.find_ticket_offer(chat)
            && offered.holders().contains(owner)
        {
            self.win_offer(&offered.id.clone(), owner);
            return self.note_activity(owner);
        }

        let now = self.meta.now;
        let former = chat.active_agent().cloned();
        let via = Some(chat.queue.clone()).filter(|queue| self.is_queue_member(owner, queue));
        self.end_all_assists(id, CHANGED);
        self.withdraw_all(id, EventKind::OfferWithdrawn, CHANGED, false);
        if former.is_some() {
            self.emit_transfer(id, None, Some(owner));
        }

        let event = self.new_event(EventKind::Accepted, Some(owner), "assigned in the helpdesk");
        self.edit_chat(id, |chat| {
            if chat.is_parked() {
                chat.begin_wait(now);
            }
            chat.phase = Phase::Active {
                agent: owner.clone(),
            };
            chat.conversation.turn = Turn::Owed;
            chat.answered_by = Some(owner.clone());
            chat.answered.get_or_insert(now);
            chat.handling_since = Some(now);
            chat.via = via;
            chat.leave_line();
            chat.push_event(event);
        });
        self.reset_idle_time(former.as_ref());
        self.reset_idle_time(Some(owner));
        self.withdraw_excess_offers(owner, "a ticket takes the slot");
    }

    /// Puts a ticket in line. One that is there keeps its place and its offer.
    fn line_up_ticket(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        if let Some(owner) = chat.active_agent().cloned() {
            let detail = match chat.find_ticket_owner() {
                Some(_) => "its owner has left the team",
                None => CHANGED,
            };
            self.edit_handover(id, |handover| handover.from = None);
            self.release_owner(id, &owner, EventKind::Returned, detail);
        } else if chat.is_parked() {
            self.start_new_wait(id, EventKind::Returned, CHANGED);
        } else if chat.phase == Phase::Waiting {
            self.enqueue_chat(id);
            self.start_wait(id, WaitCause::Arrival);
        }
    }

    /// Parks a ticket with its owner, or else with its last agent, until its helpdesk changes it.
    fn park_ticket(&mut self, id: &ChatId) {
        let chat = &self.chats[id];
        let phase = Phase::Parked { due: TIME_MAX };
        let owner = chat.find_ticket_owner();
        let member = owner.filter(|owner| self.may_own_ticket(owner, &chat.queue));
        let last = member.or(chat.answered_by.as_ref()).cloned();
        if chat.phase == phase && chat.answered_by == last {
            return;
        }

        let detail = match chat.has_ticket_status(TicketStatus::Open) {
            true => "its owner in the helpdesk has no access to this queue",
            false => "it waits for its customer",
        };
        let event = self.new_event(EventKind::Pending, last.as_ref(), detail);
        let was_parked = chat.is_parked();
        self.end_all_assists(id, CHANGED);
        self.withdraw_all(id, EventKind::OfferWithdrawn, CHANGED, false);
        self.edit_chat(id, |chat| {
            chat.phase = phase;
            chat.conversation.turn = Turn::Theirs;
            chat.conversation.handover = None;
            chat.answered_by = last;
            chat.handling_since = None;
            chat.leave_line();
            chat.push_event(event);
        });
        if !was_parked {
            self.announce(id, EntryKind::Pending, None);
        }
    }

    /// Returns the ticket, or else the request to hand it over, if either is on offer.
    pub fn find_ticket_offer<'a>(&'a self, ticket: &'a Chat) -> Option<&'a Chat> {
        let mut chats = std::iter::once(ticket).chain(self.assists_of(&ticket.id));
        chats.find(|chat| matches!(chat.phase, Phase::Offered { .. }))
    }

    /// Returns true for a person whose team serves a queue, or helps it.
    fn may_own_ticket(&self, agent: &AgentId, queue: &QueueId) -> bool {
        let person = self.agents.get(agent).filter(|agent| !agent.config.bot);
        let team = person.and_then(|person| person.config.team.as_ref());
        let Some((team, queue)) = team.zip(self.queues.get(queue)) else {
            return false;
        };

        let reach = self.reachable_queue_ids(queue);
        let attributes = &self.index.attributes;
        let serving = attributes.select_serving(reach.iter());
        let serving = serving.intersect(&self.index.summaries.populated);
        let members = attributes.teams.get(team);
        members.is_some_and(|members| members.overlaps(&serving))
    }

    /// Returns true if an agent may own a ticket, and their session may see it.
    fn may_hold_ticket(&self, chat: &Chat, agent: &AgentId) -> bool {
        self.may_own_ticket(agent, &chat.queue) && self.is_in_scope(chat, agent)
    }

    /// Returns true if a ticket's owner has held it, and has left the queue's teams since.
    fn has_released_owner(&self, chat: &Chat) -> bool {
        chat.find_ticket_owner().is_some_and(|owner| {
            chat.answered_by.as_ref() == Some(owner) && !self.may_own_ticket(owner, &chat.queue)
        })
    }

    fn build_ticket_answer(&self, id: &ChatId, ignored: Vec<UnmetPreference>) -> Answer {
        Answer::Chat {
            chat: id.clone(),
            phase: self.chats[id].phase.clone(),
            ignored,
        }
    }

    /// Rejects a command that would change a ticket behind the back of its helpdesk. A supervisor
    /// may still close one, in case the helpdesk has forgotten it.
    pub(in crate::behaviour) fn check_helpdesk_authority(
        &self,
        command: &Command,
    ) -> Result<(), Reject> {
        let chat = match command {
            Command::DeclineOffer { .. } | Command::SetTags { .. } => None,
            Command::LeaveChat { chat }
            | Command::MoveChat { chat, .. }
            | Command::ChooseLanguage { chat, .. }
            | Command::RequestCallBack { chat, .. } => Some(chat),
            _ => command.find_chat_action().map(|action| action.chat),
        };

        match chat.and_then(|id| self.chats.get(id)) {
            Some(chat) if chat.is_ticket() => Err(Reject::Conflict(Conflict::HelpdeskDecides)),
            _ => Ok(()),
        }
    }
}

impl Chat {
    /// Returns the key by which the newest of the chats with one reference is the greatest.
    pub fn rank_as_newest(&self) -> impl Ord + use<> {
        (!self.has_ended(), self.find_revision(), self.arrived)
    }

    /// Returns a ticket's revision, and 0 for any other chat.
    pub fn find_revision(&self) -> u64 {
        self.visit.ticket.as_ref().map_or(0, |t| t.revision)
    }

    /// Checks that a statement is newer than the chat's.
    ///
    /// # Errors
    /// The reason that the statement is ignored.
    pub fn check_revision(&self, stated: u64) -> Result<(), UnmetPreference> {
        check_newer(stated, self.find_revision())
    }

    /// Returns the part of a ticket that its erasure keeps, and `None` for any other chat.
    pub fn to_erased_ticket(&self) -> Option<ErasedTicket> {
        Some(ErasedTicket {
            revision: self.visit.ticket.as_ref()?.revision,
            reference_hash: hash_reference(self.visit.reference.as_ref()?),
        })
    }

    /// Records a later statement about a closed ticket, so that an earlier one cannot reopen it.
    pub fn restate_closed_ticket(&mut self, new: &NewChat) {
        let mut stated = new.visit.ticket.clone().unwrap_or_default();
        if new.only_closes_ticket() {
            stated.owner = stated.owner.or_else(|| self.find_ticket_owner().cloned());
        } else {
            self.queue.clone_from(&new.queue);
            self.priority = new.priority;
        }
        self.visit.ticket = Some(stated);
    }

    /// Returns the owner whom a ticket's helpdesk has named, if any.
    pub fn find_ticket_owner(&self) -> Option<&AgentId> {
        self.visit.ticket.as_ref()?.owner.as_ref()
    }

    fn has_ticket_status(&self, status: TicketStatus) -> bool {
        self.visit
            .ticket
            .as_ref()
            .is_some_and(|t| t.status == status)
    }

    /// Returns true if the same agents are eligible for both chats, and have room for them.
    fn has_same_needs(&self, other: &Self) -> bool {
        self.queue == other.queue
            && self.languages == other.languages
            && self.skills == other.skills
            && self.region == other.region
            && (self.weight, self.interrupting) == (other.weight, other.interrupting)
    }
}
