//! Counts an agent's other languages, so that the speakers of scarce ones stay free.

use crate::ids::*;
use crate::model::language::first_subtag;
use crate::model::*;
use crate::state::index::attributes::ByLevel;
use crate::state::{Chat, State};

/// The numbers of an agent's languages besides a chat's, by level.
pub(crate) type OtherLanguages = ByLevel<u8>;

impl State {
    /// Counts the languages that an agent could serve instead of a chat's. `spoken` is sorted.
    ///
    /// The forms of a language count once, at their best level. The chat's language is left out,
    /// or its weakest speaker would come first.
    pub(super) fn count_other_languages(
        &self,
        chat: &Chat,
        spoken: &[(Language, Level)],
    ) -> OtherLanguages {
        let mut wanted = chat.languages.iter().map(|wanted| &wanted.language);
        let served = wanted.find(|tag| self.has_form(spoken, tag));

        let mut others = OtherLanguages::default();
        for forms in spoken.chunk_by(|(a, _), (b, _)| self.is_same_language(a, b)) {
            if served.is_some_and(|tag| self.has_form(forms, tag)) {
                continue;
            }
            *others.select_best(forms) += 1;
        }
        others
    }

    fn has_form(&self, spoken: &[(Language, Level)], tag: &Language) -> bool {
        spoken
            .iter()
            .any(|(has, _)| self.is_same_language(tag, has))
    }

    /// Returns true for two forms with the same first subtag. Most pairs thus need no locale data.
    fn is_same_language(&self, a: &Language, b: &Language) -> bool {
        first_subtag(a) == first_subtag(b) && self.form_distance(&[], a, b).is_some()
    }
}
