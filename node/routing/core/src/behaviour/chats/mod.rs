//! The chat lifecycle: start, wait, end, wrap-up and feedback.

pub(super) mod assist;
mod backlog;
mod block;
mod closing;
mod contact;
mod deferral;
mod escalation;
mod external;
mod guess;
mod invitation;
mod language_choice;
mod language_evidence;
pub(super) mod parking;
pub(super) mod placement;
mod preference;
mod quality;
mod reference;
mod required_skills;
mod source;
mod stats;
mod supervision;
mod tags;
mod take_back;
pub(super) mod taking;
mod tickets;
pub(super) mod transfer;
mod visitor_lease;

use std::num::NonZeroU32;

use meridian_time::Millis;

use crate::behaviour::chats::preference::Preferences;
use crate::command::{NewChat, ReceivedMessage};
use crate::ids::*;
use crate::limits::*;
use crate::model::bot::ChatBotState;
use crate::model::conflict::Conflict;
use crate::model::conversation::{Conversation, VisitorProof};
use crate::model::effect::{Answer, Reject, UnmetPreference};
use crate::model::event::WaitCause;
use crate::model::language::{ChatLanguage, LanguageSource};
use crate::model::timeline::EventKind;
use crate::model::tracking::ChatTracking;
use crate::model::validate::unknown_object;
use crate::model::*;
use crate::state::index::{Deadline, move_deadline};
use crate::state::{Chat, EntityKey, LastAgent, State};

/// A new chat that may be started.
pub(super) struct Admission {
    pub chat: Chat,
    /// The queue it would wait in; `None` if all reachable queues are closed.
    pub place: Option<QueueId>,
    /// Preferences that it is started without.
    pub ignored: Vec<UnmetPreference>,
}

impl State {
    pub(super) fn chat_answer(&self, id: &ChatId) -> Answer {
        Answer::Chat {
            chat: id.clone(),
            phase: self.chats[id].phase.clone(),
            ignored: Vec::new(),
        }
    }

    /// Builds a new chat and selects its queue: the requested one, or an open overflow queue.
    pub(super) fn admit(&self, new: &NewChat) -> Result<Admission, Reject> {
        let queue = self
            .queues
            .get(&new.queue)
            .ok_or_else(|| unknown_object("queue_id", "queue", new.queue.as_str()))?;
        let Preferences {
            region,
            preferred_agent,
            skills,
            ignored,
        } = self.resolve_preferences(new, queue);
        let channel = new
            .channel
            .clone()
            .unwrap_or_else(|| CHANNEL_DEFAULT.into());
        let (weight, interrupting) = self.load_of(&channel, new.kind.as_deref(), new.weight);
        self.check_weight(queue, weight, interrupting)?;
        let continued = new.last_agent.clone();
        let continued = continued.filter(|id| self.agents.get(id).is_some_and(|a| !a.config.bot));

        let now = self.meta.now;
        let mut chat = Chat {
            id: new.chat.clone(),
            queue: new.queue.clone(),
            phase: Phase::Waiting,
            languages: dedup_languages(&new.languages),
            language: ChatLanguage {
                source: new.language_source,
                is_confirmed: new.language_confirmed,
                ..ChatLanguage::default()
            },
            region,
            visitor: new.visitor.clone(),
            details: new.details.clone(),
            profile: new.profile.clone(),
            skills,
            priority: new.priority,
            vip: new.vip,
            channel,
            kind: new.kind.clone(),
            weight,
            interrupting,
            preferred_agent,
            last_agent: continued.or_else(|| self.last_agent(queue, new.visitor.as_ref()?)),
            returning: false,
            region_hold: None,
            hold: None,
            // An invitation promises a person, and an email has no button that asks for one.
            people_only: new.visit.invitation.is_some() || new.by_email,
            bot: ChatBotState::default(),
            assist: None,
            patience_ms: None,
            assist_count: 0,
            lease_ms: match new.lease_ms {
                None if new.by_email => Some(LEASE_DEFAULT_MS),
                lease => lease,
            },
            page: match new.lease_ms {
                _ if new.by_email => PageState::Absent,
                None => PageState::Unknown,
                Some(lease) => PageState::Disconnected(now + lease),
            },
            call_back: None,
            supervisions: Vec::new(),
            via: None,
            estimate_ms: None,
            topic: [new.topic.as_str(), &new.excerpt].concat(),
            guess: Box::new(self.prepare_guess(new)),
            note: String::new(),
            tags: Vec::new(),
            arrived: now,
            waiting_since: now,
            since: now,
            assignment: 0,
            deferrals: 0,
            exclusions: Vec::new(),
            transferred_by: None,
            answered: None,
            handling_since: None,
            answered_by: None,
            ended_by: None,
            dismissal: None,
            closed: None,
            rating: None,
            quality: Box::default(),
            comment: String::new(),
            visit: new.visit.clone(),
            conversation: Conversation::default(),
            events: Vec::new(),
            tracking: ChatTracking::default(),
            index: self.meta.index,
        };
        chat.visit.crowded = self.is_source_crowded(new.visit.source);
        if new.by_email {
            chat.visit.proof = VisitorProof::Email;
        }
        chat.visit.contact_chat = None;
        chat.visit.view_index = None;
        chat.visit.follow_up = false;
        chat.visit.external = false;
        chat.visit.ticket = None;
        if let Some(first) = new.languages.first().filter(|_| new.language_chosen) {
            chat.language.source = LanguageSource::Visitor;
            chat.language.awaited = self.plan_language_wait(&chat, &new.resolved, &first.language);
        }

        let open = self.nearest_open_queue(queue);
        let place = open.map(|open| {
            if chat.may_leave_closed_queue() {
                open
            } else {
                queue
            }
        });
        Ok(Admission {
            place: place.map(|queue| queue.id.clone()),
            chat,
            ignored,
        })
    }

    /// Rejects a new chat if its id is taken or its visitor is blocked. Also rejects it if its node
    /// may have missed a change of the contact, such as a sign-out.
    pub(super) fn check_may_start(&self, new: &NewChat) -> Result<(), Reject> {
        self.check_contact_view(new.visitor.as_ref(), new.visit.view_index)?;
        if self.chats.contains_key(&new.chat) {
            return Err(Reject::Conflict(Conflict::ChatExists {
                chat: new.chat.clone(),
            }));
        }
        self.check_reference(new)?;
        self.check_not_blocked(new.visitor.as_ref(), new.visit.source)
    }

    /// Starts a chat, with the message that it was `received` by if it comes from a messenger.
    pub(super) fn start_chat(
        &mut self,
        new: &NewChat,
        received: Option<&ReceivedMessage>,
    ) -> Result<Answer, Reject> {
        meridian_mutants::trip_on(&new.topic, "command");
        self.check_may_start(new)?;
        self.check_source_share(new)?;

        let Admission {
            mut chat,
            mut place,
            ignored,
        } = self.admit(new)?;
        if received.is_none() {
            self.mark_if_external(&mut chat, new);
        }

        let topic = new.guessed_topic.as_deref();
        let guessed = topic.and_then(|topic| self.decide_guess(&mut chat, topic, &new.resolved));
        if chat.queue != new.queue {
            place = Some(chat.queue.clone());
        }

        if let Some(queue) = self.queues.get(place.as_ref().unwrap_or(&new.queue)) {
            // Email and messengers cannot show that the line is full, and their visitors do not
            // watch it.
            let room = if new.by_email || received.is_some() {
                self.check_backlog_full(queue)
            } else {
                self.check_room_for(&chat, queue)
            };
            if room.is_err() {
                let counts = &mut self.meta.rejected_arrivals;
                *counts.entry(new.queue.clone()).or_default() += 1;
            }
            room?;
        }

        self.hold_for_senders_agent(&mut chat);
        self.insert_chat(new, chat, &describe_unmet_preferences(&ignored));
        if let Some(event) = guessed {
            self.append_chat_event(&new.chat, event);
        }
        if !self.chats[&new.chat].is_external() {
            self.append_visitor_text(&new.chat, &new.topic);
        }
        if let Some(received) = received {
            self.link_channel(received);
        }
        self.enqueue_chat(&new.chat);
        self.start_wait(&new.chat, WaitCause::Arrival);

        // Match first, so that the answer does not report a wait that is already over.
        self.match_waiting_chats();
        let chat = &self.chats[&new.chat];
        if chat.phase == Phase::Waiting {
            let wait = self.estimate_wait_uncached(chat);
            self.edit_unindexed(&new.chat, |c| c.estimate_ms = wait.map(|w| w.mean));
        }

        Ok(Answer::Chat {
            chat: new.chat.clone(),
            phase: self.chats[&new.chat].phase.clone(),
            ignored,
        })
    }

    /// Stores an admitted chat and counts its arrival. The caller gives it its first phase.
    pub(super) fn insert_chat(&mut self, new: &NewChat, mut chat: Chat, detail: &str) {
        self.learn_languages(new);
        chat.push_event(self.new_event(EventKind::Arrived, None, detail));
        self.meta.totals.received += 1;
        self.begin_archive_days();

        self.add_chat(chat);
        self.emit_start(new);
    }

    /// Stores the locale data that a chat brings along.
    fn learn_languages(&mut self, new: &NewChat) {
        let mut eligibility_changed = false;
        for resolved in &new.resolved {
            eligibility_changed |= self.store_language(resolved);
        }
        if eligibility_changed {
            self.rebuild_chat_groups();
        }
    }

    /// Ends the conversation and starts wrap-up. Closes the chat immediately if the queue has no
    /// wrap-up.
    fn start_wrap_up(&mut self, id: &ChatId, agent: &AgentId, by: Option<Party>, detail: &str) {
        self.end_all_assists(id, "the chat ended");
        self.open_survey(id);

        let queue = self.queues.get(&self.chats[id].queue);
        let wrap_up = queue.map_or(Millis::ZERO, |q| q.wrap_up_ms);
        let sticky = queue.map_or(Millis::ZERO, |q| q.sticky_ms);

        let until = self.meta.now + wrap_up;
        let event = self.new_event(EventKind::Ended, Some(agent), detail);
        let visitor = self.chats[id].visitor.clone();
        self.edit_chat(id, |c| {
            c.phase = Phase::WrapUp {
                agent: agent.clone(),
                until,
            };
            c.ended_by = by;
            c.push_event(event);
        });

        if sticky > Millis::ZERO
            && let Some(visitor) = visitor
        {
            let last = LastAgent {
                agent: agent.clone(),
                until: self.meta.now + sticky,
            };
            self.set_last_agent(visitor, Some(last));
        }

        if wrap_up == Millis::ZERO {
            self.complete_wrap_up(id);
        }
    }

    pub(super) fn set_last_agent(&mut self, visitor: ContactId, last: Option<LastAgent>) {
        let after = last.as_ref().map(|l| l.until);
        let old = match last {
            Some(last) => self.visitors.insert(visitor.clone(), last),
            None => self.visitors.remove(&visitor),
        };

        let before = old.map(|l| l.until);
        move_deadline(&mut self.index.deadlines, before, after, || {
            Deadline::Visitor(visitor.clone())
        });
        self.work.dirty.push(EntityKey::Visitor(visitor));
    }

    /// Returns a chat's weight and whether it is interrupting, from the most specific matching
    /// load. A `requested` weight overrides that of the load.
    fn load_of(
        &self,
        channel: &ChannelId,
        kind: Option<&str>,
        requested: Option<NonZeroU32>,
    ) -> (u32, bool) {
        let load = self.find_capacity_cost(channel, kind);
        let (weight, interrupting) = load.map_or((1, false), |l| (l.weight, l.interrupting));
        (requested.map_or(weight, NonZeroU32::get), interrupting)
    }

    /// Returns the visitor's last agent, if the queue is sticky and the entry has not expired.
    fn last_agent(&self, queue: &Queue, visitor: &ContactId) -> Option<AgentId> {
        let last = self.visitors.get(visitor)?;
        let counts = queue.sticky_ms > Millis::ZERO && last.until > self.meta.now;
        counts.then(|| last.agent.clone())
    }

    /// Restarts the idle time of an agent who released a chat.
    pub(super) fn reset_idle_time(&mut self, agent: Option<&AgentId>) {
        let now = self.meta.now;
        if let Some(agent) = agent {
            self.edit_agent(agent, |a| a.idle_since = now);
        }
    }

    /// Checks that the agent's current client owns the chat.
    fn check_owner(
        &self,
        agent: &AgentId,
        epoch: Epoch,
        id: &ChatId,
        phase: impl Fn(&Phase) -> bool,
        conflict: impl Fn(ChatId, AgentId) -> Conflict,
    ) -> Result<(), Reject> {
        self.check_client(agent, epoch)?;

        let chat = self.chat(id)?;
        if chat.holders().contains(agent) && phase(&chat.phase) {
            return Ok(());
        }
        Err(Reject::Conflict(conflict(id.clone(), agent.clone())))
    }

    /// Checks that the agent's current client is talking to the chat's visitor.
    pub(super) fn check_active_owner(
        &self,
        agent: &AgentId,
        epoch: Epoch,
        id: &ChatId,
    ) -> Result<(), Reject> {
        self.check_owner(agent, epoch, id, is_active, |chat, agent| {
            Conflict::NotActive { chat, agent }
        })
    }

    pub(super) fn end_chat(
        &mut self,
        agent: &AgentId,
        epoch: Epoch,
        id: &ChatId,
        last_seen: Option<u32>,
    ) -> Result<Answer, Reject> {
        self.check_may_choose(agent, epoch, id, last_seen)?;

        if let Some((parent, _)) = self.chats[id].assist.clone() {
            self.end_assist(id, "");
            return Ok(self.chat_answer(&parent));
        }

        self.end_for_owner(id, agent);
        Ok(self.chat_answer(id))
    }

    /// Ends an active or parked chat on behalf of its owner.
    pub(super) fn end_for_owner(&mut self, id: &ChatId, agent: &AgentId) {
        if self.chats[id].is_parked_with(agent) {
            self.close_at_once(id, Party::Staff, &format!("by {agent}"));
        } else if self.chats[id].conversation.reopened {
            // A wrap-up would let the visitor take the slot back for ever.
            self.close_at_once(id, Party::Staff, "for the second time");
        } else {
            self.start_wrap_up(id, agent, Some(Party::Staff), "");
        }
    }

    pub(super) fn finish_wrap_up(
        &mut self,
        agent: &AgentId,
        epoch: Epoch,
        id: &ChatId,
    ) -> Result<Answer, Reject> {
        self.check_owner(agent, epoch, id, is_in_wrap_up, |chat, agent| {
            Conflict::NotInWrapUp { chat, agent }
        })?;

        self.complete_wrap_up(id);
        Ok(self.chat_answer(id))
    }
}

/// Keeps the first mention of each language.
fn dedup_languages(wanted: &[WantedLanguage]) -> Vec<WantedLanguage> {
    let mut languages: Vec<WantedLanguage> = Vec::new();
    for wanted in wanted {
        if !languages.iter().any(|l| l.language == wanted.language) {
            languages.push(wanted.clone());
        }
    }
    languages
}

fn describe_unmet_preferences(unmet: &[UnmetPreference]) -> String {
    let parts: Vec<_> = unmet
        .iter()
        .map(|p| format!("without {} '{}': {}", p.field, p.value, p.reason))
        .collect();
    parts.join("; ")
}

fn is_active(phase: &Phase) -> bool {
    matches!(phase, Phase::Active { .. })
}

fn is_in_wrap_up(phase: &Phase) -> bool {
    matches!(phase, Phase::WrapUp { .. })
}
