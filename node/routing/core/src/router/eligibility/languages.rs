//! Lists the languages by which a chat is matched, and looks up the distances between languages.

use crate::ids::*;
use crate::limits::{
    CHAT_LANGUAGES_MAX, LANGUAGE_FORM_MAX, LANGUAGE_WEIGHT_MAX, LANGUAGE_WEIGHT_UNSERVED,
};
use crate::model::eligibility::ChatGroup;
use crate::model::language::{
    ChatLanguage, ENGLISH, LanguageSource, ResolvedLanguage, UNDETERMINED, first_subtag,
};
use crate::model::*;
use crate::state::{Chat, State};

impl Chat {
    /// Returns the only language in which the chat may be offered, if there is one.
    pub(crate) fn fixed_language(&self) -> Option<&Language> {
        if self.is_shift_handover() {
            return self.find_shared_language();
        }
        self.language.awaited.as_ref().map(|a| &a.language)
    }

    /// Returns the language in which the chat was served, unless its agent has only made do. They
    /// have if we know the visitor's language, and nothing says that the visitor reads theirs.
    pub(crate) fn find_shared_language(&self) -> Option<&Language> {
        let ChatLanguage { served, source, .. } = &self.language;
        let served = served.as_ref()?;
        let is_known = self.language.is_confirmed || !source.is_revisable();
        // Words in another language have shown that the browser does not describe its user.
        let count = match source {
            LanguageSource::Words => 1,
            _ => CHAT_LANGUAGES_MAX,
        };

        let mut read = self.list_routed_languages().take(count);
        let is_read = read.any(|wanted| {
            [UNDETERMINED, first_subtag(served)].contains(&first_subtag(&wanted.language))
        });
        (is_read || !is_known || self.language.translation.is_some()).then_some(served)
    }

    /// Lists the visitor's languages without one that nobody serves.
    pub(crate) fn list_routed_languages(&self) -> impl Iterator<Item = &WantedLanguage> {
        let wanted = self.languages.iter();
        wanted.filter(|wanted| wanted.weight != LANGUAGE_WEIGHT_UNSERVED)
    }

    /// Returns the [`Self::list_routed_languages`] with their weights.
    pub(crate) fn weighted_languages(&self) -> Vec<(Language, u32)> {
        let wanted = self.list_routed_languages();
        wanted.map(|w| (w.language.clone(), w.weight)).collect()
    }

    /// Returns true if the chat lists English in a form that nobody has chosen. Browsers all over
    /// the world say `en-US`, and words tell no form.
    pub(super) fn accepts_any_english(&self) -> bool {
        let mut tags = self.languages.iter().map(|wanted| &wanted.language);
        let Some(place) = tags.position(|tag| first_subtag(tag) == ENGLISH) else {
            return false;
        };

        match self.language.source {
            LanguageSource::Caller => false,
            LanguageSource::Browser | LanguageSource::Words => true,
            _ => place > 0,
        }
    }
}

impl State {
    /// Returns the distance from `wanted` to `spoken`.
    ///
    /// Unresolved tags match only if they are equal or one is a subtag prefix of the other. `extra`
    /// holds locale data supplied by a read-only query.
    pub(super) fn language_distance(
        &self,
        extra: &[ResolvedLanguage],
        wanted: &Language,
        spoken: &Language,
    ) -> Option<u32> {
        if wanted == spoken || wanted.as_str() == UNDETERMINED {
            return Some(0);
        }
        let known = |tag: &Language| self.resolved_language(extra, tag);
        match known(wanted).zip(known(spoken)) {
            Some((wanted, spoken)) => wanted.distance(spoken),
            None => prefix_distance(wanted, spoken),
        }
    }

    /// Returns the [`Self::language_distance`] if both tags are forms of one language.
    pub(crate) fn form_distance(
        &self,
        extra: &[ResolvedLanguage],
        wanted: &Language,
        spoken: &Language,
    ) -> Option<u32> {
        let distance = self.language_distance(extra, wanted, spoken);
        distance.filter(|distance| *distance <= LANGUAGE_FORM_MAX)
    }

    /// Returns the languages by which a chat is matched, best first, with their weights.
    ///
    /// A chat that returns to its agent, or leaves them at their shift's end, also accepts the
    /// language that they spoke. It comes last, or it would keep the chat from its own speakers.
    pub(super) fn languages_to_match(&self, chat: &Chat) -> Vec<(Language, u32)> {
        if let Some(fixed) = chat.fixed_language() {
            return vec![(fixed.clone(), LANGUAGE_WEIGHT_MAX)];
        }

        let mut languages = chat.weighted_languages();
        let goes_on = match chat.assist {
            None => chat.first_choice_agent() == chat.answered_by.as_ref(),
            Some((_, purpose)) => purpose == AssistPurpose::ShiftHandover,
        };
        if let Some(served) = &chat.language.served
            && goes_on
            && languages
                .iter()
                .all(|(own, _)| self.form_distance(&[], own, served).is_none())
        {
            languages.truncate(CHAT_LANGUAGES_MAX - 1);
            languages.push((served.clone(), LANGUAGE_WEIGHT_MAX));
        }
        languages
    }

    /// Returns true if a tag is a form of the visitor's first language.
    pub fn is_first_language(&self, chat: &Chat, tag: &Language) -> bool {
        let first = chat.languages.first();
        first.is_some_and(|first| self.form_distance(&[], &first.language, tag).is_some())
    }

    /// Returns the smallest [`ResolvedLanguage::distance`] to any of the agent's languages; `None`
    /// if all are unrelated.
    pub fn agent_language_distance(&self, wanted: &Language, agent: &Agent) -> Option<u32> {
        let spoken = agent.languages.iter();
        spoken
            .filter_map(|l| self.language_distance(&[], wanted, &l.language))
            .min()
    }

    /// Looks up a tag's locale data in the state, then in `extra`.
    pub(super) fn resolved_language<'a>(
        &'a self,
        extra: &'a [ResolvedLanguage],
        tag: &Language,
    ) -> Option<&'a ResolvedLanguage> {
        let known = self.languages.get(tag);
        known.or_else(|| extra.iter().find(|meaning| meaning.language == *tag))
    }

    /// Returns the chat's group key with all of the visitor's languages, even if it waits for one.
    pub(crate) fn visitor_key(&self, chat: &Chat, extra: &[ResolvedLanguage]) -> ChatGroup {
        ChatGroup {
            languages: chat.weighted_languages(),
            language_fixed: false,
            extra_languages: extra.to_vec(),
            ..self.chat_group_key(chat)
        }
    }
}

fn prefix_distance(a: &Language, b: &Language) -> Option<u32> {
    let (short, long) = if a.as_str().len() < b.as_str().len() {
        (a.as_str(), b.as_str())
    } else {
        (b.as_str(), a.as_str())
    };
    let rest = long.strip_prefix(short)?;
    rest.starts_with('-').then_some(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_language_is_not_a_prefix_of_another_word() {
        assert_eq!(prefix_distance(&"de".into(), &"den".into()), None);
        assert_eq!(prefix_distance(&"pt".into(), &"pt-BR".into()), Some(1));
        assert_eq!(prefix_distance(&"pt-PT".into(), &"pt-BR".into()), None);
    }
}
