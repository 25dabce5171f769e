//! Lets better evidence of a chat's language win, until a person replies.
//!
//! # Problem
//! A browser's settings say little about the person who types. A customer who writes Spanish in an
//! English browser would get an agent who cannot read it, beside a free speaker.
//!
//! # Idea
//! A chat records the [`LanguageSource`] of its first language. A person's choice or correction
//! beats sure words, and those beat the website, the browser and the channel.
//!
//! The core has no language data, so a node detects the language of a text, and asks here what
//! follows from it: [`State::infer_language`] for the first message, and [`State::revise_language`]
//! for later ones. Better evidence goes first in the chat's list. It also takes the chat from
//! people who cannot read it, if they have not begun to answer and a speaker is free.
//!
//! # Rejected alternatives
//! - Replacing the browser's languages. A pasted error message would strand its sender.
//! - Waiting for a sure text before the first offer. Most browsers are right.

use meridian_mutants::{self as mutants, Mutant};

use crate::command::{Command, NewChat};
use crate::ids::*;
use crate::limits::*;
use crate::model::effect::{Answer, Reject};
use crate::model::eligibility::POSITION_WEIGHT;
use crate::model::language::{
    ENGLISH, LanguageSource, ResolvedLanguage, TextLanguage, first_subtag,
};
use crate::model::timeline::EventKind;
use crate::model::*;
use crate::router::MatchResult;
use crate::state::{Chat, State};

/// All that is known of a chat's language, before or after its start.
struct KnownLanguage<'a> {
    queue: &'a QueueId,
    languages: &'a [WantedLanguage],
    source: LanguageSource,
    is_confirmed: bool,
    /// The language that the staff noted for the contact.
    noted: Option<&'a Language>,
}

/// A language that is better known than a chat's first one, or that confirms it.
struct Evidence {
    language: Language,
    is_doubtful: bool,
}

impl State {
    /// Weighs the `text` of a new chat's first message, and its contact's language, against its
    /// list. Changes nothing unless the chat has a revisable [`NewChat::language_source`].
    pub fn infer_language(&self, new: &mut NewChat, text: Option<TextLanguage>) {
        if new.language_chosen || !new.language_source.is_revisable() {
            return;
        }

        // A channel's language is only a guess at its customers', so no chat waits for it.
        if new.language_source == LanguageSource::Channel {
            for wanted in &mut new.languages {
                wanted.weight = LANGUAGE_WEIGHT_DOUBTFUL;
            }
        }

        let known = KnownLanguage {
            queue: &new.queue,
            languages: &new.languages,
            source: new.language_source,
            is_confirmed: false,
            noted: new.profile.language.as_ref(),
        };
        if let Some(evidence) = self.find_evidence(&known, text) {
            (new.languages, new.language_source) = self.weigh_evidence(&known, &evidence);
            new.language_confirmed = !evidence.is_doubtful;
        }
    }

    /// Returns the command that revises an open chat's language, if its contact's language or the
    /// `text` of its visitor's messages tells something new.
    pub fn revise_language(&self, chat: &Chat, text: Option<TextLanguage>) -> Option<Command> {
        if chat.has_ended() || !chat.language.source.is_revisable() {
            return None;
        }

        let evidence = self.find_evidence(&chat.read_known_language(), text)?;
        Some(Command::ChooseLanguage {
            chat: chat.id.clone(),
            language: evidence.language,
            resolved: None,
            inferred: true,
            doubtful: evidence.is_doubtful,
        })
    }

    /// Applies a command of [`Self::revise_language`].
    pub(in crate::behaviour) fn apply_evidence(
        &mut self,
        id: &ChatId,
        language: &Language,
        resolved: Option<&ResolvedLanguage>,
        is_doubtful: bool,
    ) -> Result<Answer, Reject> {
        self.prepare_language_change(id, resolved)?;
        let chat = &self.chats[id];
        // A person may have chosen while the command was in flight.
        if chat.language.source.is_choice() {
            return Ok(self.chat_answer(id));
        }

        let evidence = Evidence {
            language: language.clone(),
            is_doubtful,
        };
        let (languages, source) = self.weigh_evidence(&chat.read_known_language(), &evidence);
        let is_new = chat.first_language() != Some(language);
        let owner = chat.active_agent();
        let spoken = owner.and_then(|owner| self.find_spoken_form(owner, language));
        let spoken = spoken.cloned();

        let detail = format!("'{language}', from {source}");
        let event = self.new_event(EventKind::LanguageChanged, None, &detail);
        self.edit_chat(id, |c| {
            c.languages = languages;
            c.language.source = source;
            c.language.is_confirmed = !is_doubtful;
            if is_new {
                c.forget_served_language();
                c.language.served = spoken.or(c.language.served.take());
                c.push_event(event);
            }
        });

        self.leave_non_speakers(id, language);
        Ok(self.finish_language_change(id))
    }

    /// Returns the contact's language, or else that of a text, unless the chat knows as much.
    fn find_evidence(&self, known: &KnownLanguage, text: Option<TextLanguage>) -> Option<Evidence> {
        let first = known.languages.first()?;
        let evidence = match known.noted {
            Some(noted) => Evidence {
                language: noted.clone(),
                is_doubtful: false,
            },
            None => self.read_text(known, &text?)?,
        };

        let is_proof = !evidence.is_doubtful && !known.is_confirmed;
        (evidence.language != first.language || is_proof).then_some(evidence)
    }

    /// Names the language of a text by the best tag: that of its header, the chat's or the team's.
    /// Doubtful words beat only another guess, and only with a language that the team serves.
    fn read_text(&self, known: &KnownLanguage, text: &TextLanguage) -> Option<Evidence> {
        let (first, others) = known.languages.split_first()?;
        let is_guess = first.weight == LANGUAGE_WEIGHT_DOUBTFUL;
        let is_ignored = mutants::is(Mutant::BrowserBeatsWords) && !is_guess;
        if text.is_doubtful && !is_guess || is_ignored {
            return None;
        }

        let is_form = |tag: &&Language| text.subtags.iter().any(|own| own == first_subtag(tag));
        let declared = text.declared.as_ref();
        let declared = declared.filter(|tag| is_form(&&tag.language) && self.is_form_spoken(tag));
        let own = declared.map(|tag| &tag.language).into_iter();
        let own = own.chain([&first.language]).find(is_form);
        let served = own.or_else(|| {
            let listed = others.iter().map(|wanted| &wanted.language);
            let mut forms = listed.chain(self.languages_spoken()).filter(is_form);
            forms.find(|tag| self.is_language_served(known.queue, tag))
        });

        let language = served.or((!text.is_doubtful).then_some(&text.tag))?;
        Some(Evidence {
            language: language.clone(),
            is_doubtful: text.is_doubtful,
        })
    }

    /// Returns true if the team reads the form that an email declares. A mail program's form of
    /// English is no evidence, like a browser's.
    fn is_form_spoken(&self, declared: &ResolvedLanguage) -> bool {
        let extra = std::slice::from_ref(declared);
        let is_near = |tag| self.form_distance(extra, &declared.language, tag).is_some();
        first_subtag(&declared.language) != ENGLISH
            && self.languages_spoken().into_iter().any(is_near)
    }

    /// Returns true if the workspace uses a language, and it would be no dead end in a queue.
    fn is_language_served(&self, queue: &QueueId, language: &Language) -> bool {
        let is_form = |tag: &Language| first_subtag(tag) == first_subtag(language);
        let own = self.queues.get(queue);
        if own.is_none_or(|own| own.last_step().default_language) {
            return self.languages_spoken().into_iter().any(is_form);
        }

        let mut groups = self.agent_groups_of(queue);
        groups.any(|group| group.key.languages.iter().any(|(tag, _)| is_form(tag)))
    }

    /// Returns a chat's languages with the evidence in front, and the source of the first.
    ///
    /// The languages of a browser and a website stay behind it, but an earlier guess does not. A
    /// language that nobody serves is only named, so the rest of the list still routes the chat.
    fn weigh_evidence(
        &self,
        known: &KnownLanguage,
        evidence: &Evidence,
    ) -> (Vec<WantedLanguage>, LanguageSource) {
        let language = &evidence.language;
        let is_noted = known.noted == Some(language);
        let (mut languages, mut source) = (known.languages.to_vec(), known.source);
        let is_first = languages.first().is_some_and(|w| w.language == *language);
        let mut routed = languages
            .iter()
            .filter(|w| w.weight != LANGUAGE_WEIGHT_UNSERVED);
        let routes_already = routed.next().is_some_and(|w| w.language == *language);
        let is_served =
            is_noted || routes_already || self.is_language_served(known.queue, language);

        if is_served && !source.is_page() {
            languages.remove(0);
            languages.retain(|w| w.weight != LANGUAGE_WEIGHT_DOUBTFUL);
        }
        if is_noted {
            source = LanguageSource::Contact;
        } else if !is_first {
            source = LanguageSource::Words;
        }

        let weight = match (is_served, evidence.is_doubtful) {
            (false, _) => LANGUAGE_WEIGHT_UNSERVED,
            (true, true) => LANGUAGE_WEIGHT_DOUBTFUL,
            (true, false) => LANGUAGE_WEIGHT_MAX,
        };
        put_language_first(&mut languages, language, weight);
        (languages, source)
    }

    /// Takes a chat from the people who cannot read its first `language`, if a speaker is free. An
    /// absent customer's offers end anyway, because their chat may wait for a speaker.
    fn leave_non_speakers(&mut self, id: &ChatId, language: &Language) {
        let chat = &self.chats[id];
        let reads = |agent: &AgentId| self.find_spoken_form(agent, language).is_some();
        if chat.holders().iter().all(reads) || chat.languages[0].weight != LANGUAGE_WEIGHT_MAX {
            return;
        }

        let may_move = chat.may_move_for_language()
            && (chat.holders().iter().any(reads) || self.is_speaker_free(chat));
        match chat.active_agent().cloned() {
            None if may_move || chat.can_wait() => self.withdraw_from_non_speakers(id, language),
            Some(owner) if may_move && !self.is_bot(&owner) => {
                self.keep_with_owner(id);
                // Nobody has chosen this move, so reports must not count it as a transfer.
                let detail = format!("for a speaker of '{language}'");
                self.release_owner(id, &owner, EventKind::Returned, &detail);
            }
            _ => {}
        }
    }

    /// Returns a chat's first language, if it is no guess, its owner does not speak it, and a
    /// colleague in its queue does. The desk then offers a transfer to them.
    pub fn find_unread_language<'a>(&self, chat: &'a Chat) -> Option<&'a Language> {
        let is_known = chat.language.is_confirmed || chat.language.source.is_choice();
        let language = chat
            .first_language()
            .filter(|_| is_known && chat.assist.is_none())?;
        if self
            .find_spoken_form(chat.active_agent()?, language)
            .is_some()
        {
            return None;
        }

        let mut groups = self.agent_groups_of(&chat.queue);
        let has_speaker = groups.any(|group| {
            let is_in_time = group.at_work > 0 || chat.can_wait() && !group.members.is_empty();
            is_in_time && !group.key.bot && self.speaks_language(&group.key, language)
        });
        has_speaker.then_some(language)
    }

    /// Returns true if a chat's last agent has only made do, and a speaker is at work now.
    pub(super) fn has_better_speaker(&self, chat: &Chat) -> bool {
        let first = chat.list_routed_languages().next();
        chat.language.served.is_some()
            && chat.find_shared_language().is_none()
            && first.is_some_and(|first| self.is_language_at_work(chat, &first.language))
    }

    /// Makes sure that no later evidence takes a chat from its owner.
    pub(in crate::behaviour) fn keep_with_owner(&mut self, id: &ChatId) {
        if self.chats[id].may_move_for_language() {
            self.edit_chat(id, |c| c.language.keeps_owner = true);
        }
    }

    /// Returns true if a waiting chat's step would give it to another language beside a free
    /// speaker. A late step does that if the speaker has a worse rank in the queue.
    pub(in crate::behaviour) fn passes_over_speaker(&self, id: &ChatId) -> bool {
        let context = self.match_context(id);
        let best = context.map(|context| self.find_best_agent(&context, &self.sun_order(), &[]));

        matches!(best, Some(MatchResult::Best(best)) if best.fit.language >= POSITION_WEIGHT)
            && self.is_speaker_free(&self.chats[id])
    }

    /// Returns true if a person in a chat's queue is fluent in its first language, and could take
    /// it now.
    fn is_speaker_free(&self, chat: &Chat) -> bool {
        let key = self.visitor_key(chat, &[]);
        let Some((language, _)) = key.languages.first() else {
            return false;
        };

        let is_fluent = |(tag, level): &(Language, Level)| {
            *level >= Level::Fluent && self.form_distance(&[], language, tag).is_some()
        };
        let groups = self.groups_apart_from_language(&key, |reach| reach.hops == 0);
        groups
            .into_iter()
            .filter(|group| !group.key.bot && !group.ready.is_empty())
            .filter(|group| group.key.languages.iter().any(is_fluent))
            .flat_map(|group| &group.members)
            .any(|agent| self.can_receive(chat, agent) && !self.is_excluded(chat, agent))
    }
}

impl Chat {
    /// Returns true if the visitor's next message is worth a detection of its language.
    pub fn is_open_to_words(&self) -> bool {
        let is_settled = self.language.is_confirmed && self.has_reply_by_person();
        self.language.source.is_revisable()
            && self.conversation.public_count < LANGUAGE_ENTRIES_MAX
            && !is_settled
            && !self.has_ended()
    }

    /// Returns true if better evidence may still take the chat from its owner, or withdraw its
    /// offers. A person who has passed it on has read it.
    pub(in crate::behaviour) fn may_move_for_language(&self) -> bool {
        self.language.source.is_revisable()
            && !(self.language.keeps_owner || self.has_reply_by_person() || self.guess.transferred)
    }

    fn read_known_language(&self) -> KnownLanguage<'_> {
        KnownLanguage {
            queue: &self.queue,
            languages: &self.languages,
            source: self.language.source,
            is_confirmed: self.language.is_confirmed,
            noted: self.profile.language.as_ref(),
        }
    }
}

/// Moves a language to the front of a visitor's languages.
pub(super) fn put_language_first(
    languages: &mut Vec<WantedLanguage>,
    language: &Language,
    weight: u32,
) {
    languages.retain(|w| w.language != *language && w.weight != LANGUAGE_WEIGHT_UNSERVED);
    languages.truncate(CHAT_LANGUAGES_MAX - 1);

    let language = language.clone();
    languages.insert(0, WantedLanguage { language, weight });
}
