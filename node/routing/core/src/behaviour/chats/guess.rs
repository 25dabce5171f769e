//! Routes a chat by the topic that a node guessed from its visitor's words.
//!
//! # Problem
//! A guess saves a transfer when it is right. When it is wrong, it must cost the visitor little.
//!
//! # Idea
//! The node only names the topic. The core decides its effect:
//!
//! - The topic's skill is no requirement. It adds tiers that end with time; see
//!   `router::eligibility::relaxation`. A required skill becomes the chat's own instead, because
//!   there a wrong guess costs less than a right one that lapses.
//! - The topic's queue takes the chat only if it can serve it now. A deadline then watches that
//!   queue, and takes the chat back if its people leave.
//! - A free bot goes first. The chat then moves when the bot releases it.
//!
//! # Rejected alternatives
//! - Adding every skill to the chat's own. A queue's steps may never drop those.
//! - Withdrawing an open offer for a later guess. The agent may be about to accept it.

use crate::command::NewChat;
use crate::ids::*;
use crate::model::eligibility::{ChatGroup, POSITION_WEIGHT, RELATED, ReachableQueue};
use crate::model::language::ResolvedLanguage;
use crate::model::timeline::{EventKind, TimelineEvent};
use crate::model::topic::{ChatGuess, GUESSED_ENTRIES_MAX};
use crate::model::*;
use crate::state::{Chat, State};

/// The reason a chat does not go to its topic's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
enum Obstacle {
    #[strum(to_string = "its queue was chosen, or the topic's is not among those allowed for it")]
    NotAllowed,
    #[strum(to_string = "no guess enters or leaves a restricted queue")]
    Restricted,
    #[strum(to_string = "the topic's queue is closed")]
    Closed,
    #[strum(to_string = "the topic's queue is full")]
    Full,
    #[strum(to_string = "the topic's queue has nobody at work for the visitor's language")]
    Unstaffed,
    #[strum(to_string = "a bot answers first")]
    Bot,
    #[strum(to_string = "it is with an agent, or waits for a call")]
    Taken,
}

impl State {
    /// Returns true if the visitor's next message may decide the chat's topic.
    ///
    /// The first guess stands, unless a bot has the chat: its visitor may ask several questions.
    /// A person who has owned the chat has read it, so no guess follows.
    pub fn may_guess_topic(&self, chat: &Chat) -> bool {
        let is_with_bot = self.is_with_bot(chat);
        let waits = matches!(
            chat.phase,
            Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
        );
        let has_staff = chat.tracking.handled_by_person
            || chat.tracking.first_response_ms.is_some()
            || chat.guess.transferred
            || chat.visit.follow_up;

        !self.workspace.topics.is_empty()
            && chat.assist.is_none()
            && !has_staff
            && chat.conversation.public_count <= GUESSED_ENTRIES_MAX
            && (is_with_bot || waits && chat.guess.topic.is_none())
    }

    fn is_with_bot(&self, chat: &Chat) -> bool {
        let holder = chat.agent().or(chat.parked_by());
        holder.is_some_and(|agent| self.is_bot(agent))
    }

    /// Returns the guess of a new chat before any match. It keeps only the queues of topics.
    pub(super) fn prepare_guess(&self, new: &NewChat) -> ChatGuess {
        let topics = &self.workspace.topics;
        let mut allowed_queues = new.allowed_queues.clone();
        allowed_queues.retain(|queue| topics.iter().any(|t| t.queue.as_ref() == Some(queue)));

        ChatGuess {
            allowed_queues,
            ..ChatGuess::default()
        }
    }

    /// Gives a chat a topic, and moves it if it may. Returns the event for its timeline, or `None`
    /// if the topic no longer exists. `extra` has the locale data that the state lacks.
    pub(super) fn decide_guess(
        &self,
        chat: &mut Chat,
        topic: &str,
        extra: &[ResolvedLanguage],
    ) -> Option<TimelineEvent> {
        let topic = self.workspace.find_topic(topic)?;
        let required = self.promote_guessed_skill(topic.skill.as_ref());
        let is_chosen = required.is_none() && self.has_chosen_agents(chat);
        chat.skills = self.join_skills_within_limit(chat, required.as_slice());
        chat.guess.topic = Some(topic.id.clone());
        chat.guess.skill = topic
            .skill
            .clone()
            .filter(|_| !is_chosen && required.is_none());
        chat.guess.queue = topic.queue.clone().filter(|_| !is_chosen);

        let mut parts = vec![format!("topic '{}'", topic.id)];
        if is_chosen {
            parts.push("the chat's own skills or agent decide".to_owned());
        }
        if let Some(skill) = &chat.guess.skill {
            parts.push(format!("prefers skill '{skill}'"));
        }
        if let Some(SkillLevel { skill, .. }) = &required {
            parts.push(format!("requires skill '{skill}'"));
        }

        if let Some(target) = chat.guess.queue.clone().filter(|to| *to != chat.queue) {
            let obstacle = self
                .find_obstacle(chat, &target, extra)
                .or_else(|| self.find_holder(chat, extra));
            parts.push(match obstacle {
                Some(obstacle) => format!("stays in queue '{}': {obstacle}", chat.queue),
                None => chat.enter_guessed_queue(target),
            });
        }
        Some(self.new_event(EventKind::TopicGuessed, None, &parts.join("; ")))
    }

    /// Returns a guessed skill as one of a chat's own, if it is required. Any level will do.
    fn promote_guessed_skill(&self, skill: Option<&SkillId>) -> Option<SkillLevel> {
        let skill = skill.filter(|skill| self.is_required_skill(skill))?.clone();
        Some(SkillLevel { skill, level: 1 })
    }

    /// Gives a stored chat a guessed skill if it is required, even if that ends an offer.
    fn add_required_skill(&mut self, id: &ChatId, skill: Option<&SkillId>) {
        let Some(required) = self.promote_guessed_skill(skill) else {
            return;
        };

        let skills = self.join_skills_within_limit(&self.chats[id], &[required]);
        self.edit_chat(id, |chat| chat.skills = skills);
        self.enforce_required_skills(id);
        self.update_hold(id);
    }

    /// Returns true if the chat names skills or an agent, or its visitor's last agent is at work.
    fn has_chosen_agents(&self, chat: &Chat) -> bool {
        let last = chat.last_agent.as_ref();
        !chat.skills.is_empty()
            || chat.preferred_agent.is_some()
            || last.is_some_and(|agent| !self.is_bot(agent) && self.index.at_work(agent))
    }

    /// Applies the topic of a later message. A chat that moves keeps its arrival and its place.
    pub(in crate::behaviour) fn guess_topic(&mut self, id: &ChatId, topic: Option<&str>) {
        let known = &self.chats[id];
        let Some(topic) = topic.filter(|topic| known.guess.topic.as_deref() != Some(*topic)) else {
            return;
        };
        if !self.may_guess_topic(known) {
            return;
        }

        // This comes first, because a chat that is on offer does not move.
        let skill = self
            .workspace
            .find_topic(topic)
            .and_then(|t| t.skill.clone());
        self.add_required_skill(id, skill.as_ref());

        let known = &self.chats[id];
        let mut guessed = Chat::clone(known);
        let Some(event) = self.decide_guess(&mut guessed, topic, &[]) else {
            return;
        };
        let has_moved = guessed.queue != known.queue;

        self.edit_chat(id, |chat| {
            chat.queue = guessed.queue;
            chat.guess = guessed.guess;
            chat.push_event(event);
        });
        if has_moved {
            self.settle_in_queue(id);
        }
    }

    /// Makes a bot's chat prefer a skill instead of its topic's, unless an explicit choice wins.
    pub(in crate::behaviour) fn guess_skill(&mut self, id: &ChatId, skill: Option<&SkillId>) {
        self.add_required_skill(id, skill);
        if skill.is_some() && !self.has_chosen_agents(&self.chats[id]) {
            self.edit_unindexed(id, |chat| chat.guess.skill = skill.cloned());
        }
    }

    /// Returns the queue to which a chat goes by its topic if its bot releases it now.
    pub(in crate::behaviour) fn find_guessed_queue(&self, chat: &Chat) -> Option<QueueId> {
        let target = chat.guess.queue.as_ref().filter(|to| **to != chat.queue)?;
        let obstacle = self.find_obstacle(chat, target, &[]);
        obstacle.is_none().then(|| target.clone())
    }

    /// Returns the reason for which a queue may not take a chat by a guess.
    fn find_obstacle(
        &self,
        chat: &Chat,
        target: &QueueId,
        extra: &[ResolvedLanguage],
    ) -> Option<Obstacle> {
        let queue = self.queues.get(target);
        let Some(queue) = queue.filter(|_| self.is_queue_allowed(chat, target)) else {
            return Some(Obstacle::NotAllowed);
        };

        // An overflow would pass the chat on, so its queues count too.
        let reach = self.reachable_queue_ids(queue);
        if self.is_restricted(&chat.queue) || reach.iter().any(|id| self.is_restricted(id)) {
            return Some(Obstacle::Restricted);
        }
        // A wait for the holders of a required skill beats one where nobody has it.
        let needs_target =
            self.lacks_holder_in(chat, &chat.queue) && !self.lacks_holder_in(chat, target);
        if !self.queue_open(queue) && !needs_target {
            return Some(Obstacle::Closed);
        }
        if self.check_room_for(chat, queue).is_err() {
            return Some(Obstacle::Full);
        }

        // A guess never costs the visitor a language that they prefer.
        let place = self.find_language_place(chat, target, extra);
        let own_place = self.find_language_place(chat, &chat.queue, extra);
        let is_staffed = place.is_some_and(|place| own_place.is_none_or(|own| place <= own));
        (!is_staffed && !needs_target).then_some(Obstacle::Unstaffed)
    }

    /// Returns true if the queue was allowed at the chat's start, and its widget still lists it.
    fn is_queue_allowed(&self, chat: &Chat, queue: &QueueId) -> bool {
        let mut widgets = self.workspace.widgets.iter();
        let widget = widgets.find(|widget| Some(&widget.id) == chat.visit.widget.as_ref());

        chat.guess.allowed_queues.contains(queue)
            && widget.is_none_or(|widget| widget.queues.contains(queue))
    }

    /// Returns an obstacle if a bot or a person has the chat, or a bot is about to take it.
    fn find_holder(&self, chat: &Chat, extra: &[ResolvedLanguage]) -> Option<Obstacle> {
        if self.is_with_bot(chat) || self.has_free_bot(chat, extra) {
            return Some(Obstacle::Bot);
        }
        (!chat.may_change_queue()).then_some(Obstacle::Taken)
    }

    fn has_free_bot(&self, chat: &Chat, extra: &[ResolvedLanguage]) -> bool {
        let Some(queue) = self.queues.get(&chat.queue).filter(|_| !chat.people_only) else {
            return false;
        };

        let key = self.build_key_in(chat, &queue.id, extra);
        self.agent_groups_of(&queue.id)
            .filter(|group| group.key.bot && !group.ready.is_empty())
            .filter(|group| self.meets_required_skills(&key, &group.key))
            .any(|group| {
                let spoken = &group.key.languages;
                let rank = self.rank_spoken(&key, queue.last_step(), None, spoken);
                rank.is_some()
            })
    }

    /// Returns the best place in the visitor's list of a language that a person at work in the
    /// queue speaks. Translation, related languages and the default language do not count.
    fn find_language_place(
        &self,
        chat: &Chat,
        queue: &QueueId,
        extra: &[ResolvedLanguage],
    ) -> Option<u32> {
        let last = self.queues.get(queue)?.last_step();
        let step = RelaxationStep {
            language_level: last.language_level.max(Level::Working),
            ..last.clone()
        };
        let key = self.build_key_in(chat, queue, extra);

        let people = self.list_people_at_work(&key).into_iter();
        let ranks = people.filter_map(|spoken| self.rank_spoken(&key, &step, None, spoken));
        let best = ranks.min().filter(|rank| *rank < RELATED)?;
        Some(best / POSITION_WEIGHT)
    }

    /// Returns the languages of each group of people at work who meet a chat group's other needs.
    fn list_people_at_work(&self, key: &ChatGroup) -> Vec<&[(Language, Level)]> {
        let is_own = |reach: &ReachableQueue| reach.hops == 0;
        let groups = self.groups_apart_from_language(key, is_own).into_iter();
        groups
            .filter(|group| !group.key.bot && group.at_work > 0)
            .map(|group| group.key.languages.as_slice())
            .collect()
    }

    /// Returns the group that a chat would have in a queue.
    fn build_key_in(&self, chat: &Chat, queue: &QueueId, extra: &[ResolvedLanguage]) -> ChatGroup {
        ChatGroup {
            queue: queue.clone(),
            region: chat.region.clone(),
            extra_languages: extra.to_vec(),
            ..self.chat_group_key(chat)
        }
    }

    /// Takes a chat back from its topic's queue if only its first queue can serve it now.
    pub(super) fn check_guessed_queue(&mut self, id: &ChatId) {
        let Some(first) = self.find_return_queue(&self.chats[id]) else {
            // The chat has no holder, so this only sets the next deadline.
            self.reindex_chat(id);
            return;
        };

        let detail = format!(
            "goes back to queue '{first}': queue '{}' is closed, or has nobody at work for it",
            self.chats[id].queue
        );
        let event = self.new_event(EventKind::TopicGuessed, None, &detail);
        self.edit_chat(id, |chat| {
            chat.queue = first;
            chat.guess.from_queue = None;
            chat.guess.fix_queue();
            chat.push_event(event);
        });
        self.settle_in_queue(id);
    }

    fn find_return_queue(&self, chat: &Chat) -> Option<QueueId> {
        let first = self.queues.get(chat.guess.from_queue.as_ref()?)?;
        let current = self.queues.get(&chat.queue)?;

        // A person's reply confirms the queue.
        let is_confirmed = chat.tracking.first_response_ms.is_some();
        if is_confirmed || self.is_restricted(&first.id) || self.is_restricted(&current.id) {
            return None;
        }

        let is_served =
            self.queue_open(current) && self.find_language_place(chat, &current.id, &[]).is_some();
        if is_served {
            return None;
        }

        let open = self.nearest_open_queue(first);
        let open = open.filter(|open| open.id != current.id && !self.is_restricted(&open.id))?;
        let people = self.list_people_at_work(&self.build_key_in(chat, &open.id, &[]));
        (!people.is_empty()).then(|| first.id.clone())
    }

    /// Applies the hours and targets of its new queue to a waiting chat.
    fn settle_in_queue(&mut self, id: &ChatId) {
        if self.chats[id].is_queue_closed() {
            return self.return_to_line(id);
        }

        if self.chats[id].visitor_present() {
            self.rejoin_live_line(id);
        } else {
            self.enqueue_chat(id);
            self.join_backlog(id);
        }
    }
}

impl Chat {
    /// Moves the chat to its topic's queue. Returns the words for its timeline.
    pub(in crate::behaviour) fn enter_guessed_queue(&mut self, target: QueueId) -> String {
        let detail = format!("goes from queue '{}' to '{target}'", self.queue);
        let former = std::mem::replace(&mut self.queue, target);
        let first = self.guess.from_queue.take().unwrap_or(former);
        self.guess.from_queue = (first != self.queue).then_some(first);
        detail
    }
}
