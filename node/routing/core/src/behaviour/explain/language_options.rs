//! Tells visitors the language that they are served in, and when other languages are available.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use meridian_time::UtcTime;

use crate::behaviour::shifts::staffing::Shift;
use crate::command::NewChat;
use crate::ids::*;
use crate::limits::{LANGUAGE_HORIZON_MS, LANGUAGE_OVERDUE_MS, LANGUAGE_WAIT_MS};
use crate::model::effect::Reject;
use crate::model::eligibility::{ChatGroup, POSITION_WEIGHT, RELATED, TRANSLATED};
use crate::model::language::{
    AwaitedLanguage, LanguageChoice, LanguageEstimate, LanguageOption, ResolvedLanguage,
    UNDETERMINED,
};
use crate::model::*;
use crate::router::eligibility::relaxation::widest_step;
use crate::state::index::estimates::LanguageKey;
use crate::state::{Chat, State};

/// The agents who could take a chat in one language.
struct Speakers<'a> {
    language: &'a Language,
    /// The language's rank for the visitor; `None` if the visitor is not expected to read it.
    rank: Option<u32>,
    /// True if the queue is open and one of them is at work.
    at_work: bool,
    /// Their shifts. These are only collected, and only read, if `at_work` is false.
    shifts: BTreeSet<Shift<'a>>,
}

impl State {
    /// Returns the language in which a chat is offered or served, or was served last. Returns
    /// `None` for a chat in line.
    pub fn served_language(&self, chat: &Chat) -> Option<Language> {
        match &chat.phase {
            Phase::Offered { to, .. } => self.language_with(chat, to.first()?),
            _ if chat.in_line() => None,
            _ => chat.language.served.clone(),
        }
    }

    /// Returns the agent's language that suits a chat best.
    pub(in crate::behaviour) fn language_with(
        &self,
        chat: &Chat,
        agent: &AgentId,
    ) -> Option<Language> {
        let spoken = &self.agents.get(agent)?.config.languages;
        if let [only] = spoken.as_slice() {
            return Some(only.language.clone());
        }

        if let Some(languages) = self.translation_with(chat, agent) {
            return self.find_spoken_form(agent, &languages.target).cloned();
        }

        let key = self.visitor_key(chat, &[]);
        let mut ranked: Vec<_> = spoken
            .iter()
            .map(|s| (self.rank_tag(&key, widest_step(), None, &s.language), s))
            .collect();
        ranked.sort_by_key(|(rank, s)| (rank.unwrap_or(u32::MAX), Reverse(s.level)));
        let &(rank, best) = ranked.first()?;
        if rank.is_some() && key.languages[0].0.as_str() != UNDETERMINED {
            return Some(best.language.clone());
        }

        // Finding the default language scans the queue's agent groups, so it comes last.
        let default = self.default_language(&key);
        let known = default.and_then(|default| self.find_spoken_form(agent, &default));
        Some(known.unwrap_or(&best.language).clone())
    }

    /// Returns the agent's nearest form of a language.
    pub(in crate::behaviour) fn find_spoken_form(
        &self,
        agent: &AgentId,
        wanted: &Language,
    ) -> Option<&Language> {
        let spoken = self.agents.get(agent)?.config.languages.iter();
        let forms = spoken.filter_map(|s| {
            let distance = self.form_distance(&[], wanted, &s.language)?;
            Some((distance, &s.language))
        });
        forms.min().map(|(_, tag)| tag)
    }

    /// Lists the languages of a chat that would start now.
    ///
    /// # Errors
    /// The queue is unknown, or the chat exceeds every agent's capacity.
    pub fn estimate_languages(&self, new: &NewChat) -> Result<LanguageEstimate, Reject> {
        let admission = self.admit(new)?;
        let mut chat = admission.chat;
        if let Some(queue) = admission.place {
            chat.queue = queue;
        }

        let key = self.build_language_key(&chat, &new.resolved);
        let estimates = &self.index.estimates.language_estimates;
        Ok(estimates.get_or_scan(key, || self.scan_languages(&chat, &new.resolved)))
    }

    fn scan_languages(&self, chat: &Chat, extra: &[ResolvedLanguage]) -> LanguageEstimate {
        let all = self.list_speakers(chat, extra);
        let key = ChatGroup {
            extra_languages: extra.to_vec(),
            ..self.chat_group_key(chat)
        };
        let step = self.queues[&chat.queue].last_step();
        let default = self.default_language_in_use(&key);
        let at_work = all.iter().filter(|s| s.at_work).map(|s| s.language);
        let served = at_work.clone().find_map(|language| {
            let rank = self.rank_tag(&key, step, default.as_ref(), language)?;
            Some((rank, language.clone()))
        });

        let mut translation = None;
        if !key.language_fixed && served.as_ref().is_none_or(|(rank, _)| *rank >= TRANSLATED) {
            let spoken: Vec<_> = at_work.map(|tag| (tag.clone(), Level::Native)).collect();
            let route = self.find_translation_route(&key, Level::Working, &spoken);
            translation = route.map(|route| (route.languages.source, route.languages.target));
        }
        let (translated, target) = translation.unzip();

        LanguageEstimate {
            served: target.or(served.map(|(_, language)| language)),
            translated,
            options: all.iter().map(|s| self.to_option(chat, s)).collect(),
        }
    }

    /// Returns the languages worth offering to a chat's visitor.
    pub fn language_choice(&self, chat: &Chat) -> LanguageChoice {
        if !self.may_have_choice(chat) {
            return LanguageChoice::default();
        }

        let key = self.build_language_key(chat, &[]);
        let choices = &self.index.estimates.language_choices;
        choices.get_or_scan(key, || self.scan_language_choice(chat))
    }

    fn build_language_key(&self, chat: &Chat, extra: &[ResolvedLanguage]) -> LanguageKey {
        let queue = self.queues.get(&chat.queue);
        let routes = queue.map(|queue| self.reachable_queues(queue));
        LanguageKey {
            visitor: self.visitor_key(chat, extra),
            kept: find_kept_language(chat).cloned(),
            shift_ended: chat.language.shift_ended,
            blocked: self.find_blocked_routes(&routes.unwrap_or_default()),
        }
    }

    fn scan_language_choice(&self, chat: &Chat) -> LanguageChoice {
        let shift_ended = chat.language.shift_ended;
        let kept = find_kept_language(chat);
        if kept.is_none() && !self.has_absent_speakers(chat) {
            return LanguageChoice::default();
        }

        let all = self.list_speakers(chat, &[]);
        let own = match kept {
            Some(language) => self.find_speakers(&all, &[], language),
            None => all.first().filter(|s| s.rank.is_some_and(|r| r < RELATED)),
        };
        if own.is_some_and(|own| own.at_work) {
            return LanguageChoice::default();
        }

        let later = own.filter(|own| self.next_shift_of(chat, own).is_some());
        let now = all.iter().find(|s| s.at_work && s.rank.is_some());
        if kept.is_none() && (later.is_none() || now.is_none()) {
            return LanguageChoice::default();
        }

        let options = later.into_iter().chain(now);
        let options: Vec<_> = options.map(|s| self.to_option(chat, s)).collect();
        LanguageChoice {
            is_needed: shift_ended && !options.is_empty(),
            options,
        }
    }

    /// Returns false if a chat certainly has no choice. Most chats thus need no scan of agents.
    fn may_have_choice(&self, chat: &Chat) -> bool {
        if chat.language.shift_ended {
            return !chat.is_closed();
        }
        if let Some((group, step)) = self.index.chat_group_of(&chat.id) {
            let routes = self.index.chat_groups[group].fits[step].routes().iter();
            return !routes
                .filter(|(entry, _)| entry.fit.language < POSITION_WEIGHT)
                .any(|(_, groups)| groups.overlaps(&self.index.summaries.staffed));
        }

        match chat.phase {
            // The visitor may still choose until the conversation has begun.
            Phase::Offered { .. } | Phase::Active { .. } => {
                chat.conversation.times.first_ms.is_none()
                    && self
                        .served_language(chat)
                        .is_some_and(|served| !self.is_first_language(chat, &served))
            }
            Phase::Deferred { .. } => chat.language.awaited.is_some(),
            _ => false,
        }
    }

    /// Returns true if an agent who is not at work speaks a form of one of the visitor's languages.
    /// This costs much less than [`Self::list_speakers`], because it ignores other requirements.
    fn has_absent_speakers(&self, chat: &Chat) -> bool {
        let key = self.visitor_key(chat, &[]);
        let Some(queue) = self.queues.get(&key.queue) else {
            return false;
        };
        let is_open = self.nearest_open_queue(queue).is_some();

        let reach = self.reachable_queues(queue);
        let index = &self.index;
        let serving = index
            .attributes
            .select_serving(reach.iter().map(|via| &via.queue));
        let mut absent = serving.intersect(&index.summaries.populated);
        if is_open {
            absent.remove_all(&index.summaries.staffed);
        }

        let spoken = index.attributes.list_spoken(Level::Working, &absent);
        spoken
            .filter_map(|(tag, _)| self.rank_tag(&key, widest_step(), None, tag))
            .any(|rank| rank < RELATED)
    }

    /// Returns true if an agent at work could take the chat in a language.
    pub(in crate::behaviour) fn is_language_at_work(
        &self,
        chat: &Chat,
        language: &Language,
    ) -> bool {
        let all = self.list_speakers(chat, &[]);
        let speakers = self.find_speakers(&all, &[], language);
        speakers.is_some_and(|speakers| speakers.at_work)
    }

    /// Returns the chat's first language, if agents at work lack only that to take the chat.
    pub(super) fn find_missing_language(&self, chat: &Chat) -> Option<LanguageOption> {
        let first = chat.list_routed_languages().next();
        let language = chat.fixed_language().or(first.map(|w| &w.language))?;
        let all = self.list_speakers(chat, &[]);
        if language.as_str() == UNDETERMINED || !all.iter().any(|speakers| speakers.at_work) {
            return None;
        }

        let speakers = self.find_speakers(&all, &[], language);
        if speakers.is_some_and(|speakers| speakers.at_work) {
            return None;
        }

        Some(LanguageOption {
            language: language.clone(),
            available_now: false,
            available_at: speakers.and_then(|own| self.to_option(chat, own).available_at),
        })
    }

    /// Plans a chat's wait for a language. Returns `None` if no speaker is expected in time.
    pub(in crate::behaviour) fn plan_language_wait(
        &self,
        chat: &Chat,
        extra: &[ResolvedLanguage],
        language: &Language,
    ) -> Option<AwaitedLanguage> {
        if language.as_str() == UNDETERMINED {
            return None;
        }

        let all = self.list_speakers(chat, extra);
        let start = self.next_shift_of(chat, self.find_speakers(&all, extra, language)?)?;
        let until = if start > self.meta.now {
            start + LANGUAGE_OVERDUE_MS
        } else {
            start + LANGUAGE_WAIT_MS
        };
        Some(AwaitedLanguage {
            language: language.clone(),
            until,
        })
    }

    /// Ranks one language for a chat group at a step, regardless of the speaker's level.
    fn rank_tag(
        &self,
        key: &ChatGroup,
        step: &RelaxationStep,
        default: Option<&Language>,
        tag: &Language,
    ) -> Option<u32> {
        self.rank_spoken(key, step, default, &[(tag.clone(), Level::Native)])
    }

    /// Returns the speakers of each language who could take a chat, best language first. The forms
    /// of one language share an entry.
    fn list_speakers(&self, chat: &Chat, extra: &[ResolvedLanguage]) -> Vec<Speakers<'_>> {
        let key = self.visitor_key(chat, extra);
        let default = self.default_language(&key);

        let mut forms = self.collect_forms(&key);
        for form in &mut forms {
            form.rank = self.rank_tag(&key, widest_step(), default.as_ref(), form.language);
        }
        forms.sort_by_key(|form| {
            let is_default = Some(form.language) == default.as_ref();
            (form.rank.unwrap_or(u32::MAX), !is_default)
        });
        self.merge_forms(forms)
    }

    /// Returns the speakers of each tag who could take a group's chats, without ranks.
    fn collect_forms(&self, key: &ChatGroup) -> Vec<Speakers<'_>> {
        let Some(queue) = self.queues.get(&key.queue) else {
            return Vec::new();
        };
        let level = queue.last_step().language_level.max(Level::Working);
        let is_open = self.nearest_open_queue(queue).is_some();
        let able = self.select_apart_from_language(key, |reach| {
            reach.conditions.iter().all(|c| self.condition_holds(c))
        });
        let index = &self.index;
        let able = able.intersect(&index.summaries.populated);

        let mut forms = Vec::new();
        for (language, groups) in index.attributes.list_spoken(level, &able) {
            let at_work = is_open && groups.overlaps(&index.summaries.staffed);
            let mut shifts = BTreeSet::new();
            if !at_work {
                shifts.extend(groups.iter().flat_map(|id| index.agent_groups[id].shifts()));
            }

            forms.push(Speakers {
                language,
                rank: None,
                at_work,
                shifts,
            });
        }
        forms
    }

    /// Merges each entry into the first one that has a form of the same language.
    fn merge_forms<'a>(&self, forms: Vec<Speakers<'a>>) -> Vec<Speakers<'a>> {
        let mut merged: Vec<Speakers> = Vec::new();
        for form in forms {
            let first = merged
                .iter_mut()
                .find(|m| self.form_distance(&[], m.language, form.language).is_some());
            match first {
                Some(first) => {
                    first.at_work |= form.at_work;
                    first.shifts.extend(form.shifts);
                }
                None => merged.push(form),
            }
        }
        merged
    }

    fn find_speakers<'a, 'b>(
        &self,
        all: &'a [Speakers<'b>],
        extra: &[ResolvedLanguage],
        language: &Language,
    ) -> Option<&'a Speakers<'b>> {
        all.iter()
            .find(|s| self.form_distance(extra, language, s.language).is_some())
    }

    /// Returns the first time from now at which a speaker works or is scheduled to. Looks ahead for
    /// [`LANGUAGE_HORIZON_MS`].
    fn next_shift_of(&self, chat: &Chat, speakers: &Speakers) -> Option<UtcTime> {
        let now = self.meta.now;
        if speakers.at_work {
            return Some(now);
        }

        let window = Span {
            start: now,
            end: now + LANGUAGE_HORIZON_MS,
        };
        let spans = self.spans_of_shifts(&chat.queue, &speakers.shifts, window);
        spans.first().map(|span| span.start)
    }

    fn to_option(&self, chat: &Chat, speakers: &Speakers) -> LanguageOption {
        let start = self.next_shift_of(chat, speakers);
        LanguageOption {
            language: speakers.language.clone(),
            available_now: speakers.at_work,
            available_at: start.filter(|start| *start > self.meta.now),
        }
    }
}

/// Returns the language that a chat keeps after its agent's shift, or else the one it waits for.
fn find_kept_language(chat: &Chat) -> Option<&Language> {
    let served = chat.language.served.as_ref();
    served
        .filter(|_| chat.language.shift_ended)
        .or(chat.fixed_language())
}
