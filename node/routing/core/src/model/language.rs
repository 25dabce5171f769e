//! Computes language distances with integer arithmetic.
//!
//! The proposer resolves tags from locale data. The core only looks up and adds distances, so
//! replicas agree even if their locale data differs.

use meridian_time::UtcTime;

use crate::ids::*;
use crate::model::translation::LanguagePair;

/// A language tag with the locale data needed to compute distances.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResolvedLanguage {
    /// The canonical tag.
    pub language: Language,
    /// Version of the locale data, such as `48.2.0`.
    pub data: String,
    /// Maximized language and script, such as `zh-Hant`.
    pub key: String,
    /// Maximized region, such as `TW`.
    pub region: String,
    /// The region's match group; 0 = none.
    pub group: u32,
    /// True for a paradigm locale, whose distance from other regions is reduced by one.
    pub paradigm: bool,
    /// Key prefixes of nearby languages, with their distances. The first match applies.
    pub near: Vec<(String, u32)>,
    /// Additional distance to another region, by its group.
    pub regions: Vec<(u32, u32)>,
    /// Additional distance to a region of any other group.
    pub elsewhere: u32,
}

impl ResolvedLanguage {
    /// Returns the distance from this wanted language to `spoken`; `None` if they are unrelated.
    ///
    /// 0 = same language, script and region. Values are those of UTS #35, Enhanced Language
    /// Matching, times ten.
    pub fn distance(&self, spoken: &ResolvedLanguage) -> Option<u32> {
        let fits = |(key, _): &&(String, u32)| spoken.key.starts_with(key.as_str());
        let (_, apart) = self.near.iter().find(fits)?;
        if self.region == spoken.region {
            return Some(*apart);
        }
        let group = self.regions.iter().find(|(g, _)| *g == spoken.group);
        let apart = apart + group.map_or(self.elsewhere, |(_, more)| *more);
        Some(apart.saturating_sub(u32::from(spoken.paradigm)))
    }
}

/// The language of a chat's conversation, and the visitor's wait for one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChatLanguage {
    /// The language of the current or most recent agent, as that agent's tag.
    pub served: Option<Language>,
    /// The only language in which the chat is offered, until an agent accepts it.
    pub awaited: Option<AwaitedLanguage>,
    /// True if the last owner's shift ended with no speaker at work, until the visitor chooses.
    pub shift_ended: bool,
    /// From the visitor's language to the served one, if that agent needs a translator.
    pub translation: Option<Box<LanguagePair>>,
    /// The origin of the visitor's first language.
    pub source: LanguageSource,
    /// True if sure words or the contact's record bear out the first language.
    pub is_confirmed: bool,
    /// True if an owner has begun to type, or if better evidence has moved the chat once.
    pub keeps_owner: bool,
}

/// The origin of a chat's first language. The numbers are stored, and equal those of the API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::FromRepr, strum::Display)]
pub enum LanguageSource {
    /// A caller of the API gave the list, or a release before 0.4 stored it. It is never revised.
    #[default]
    #[strum(to_string = "the request that started the chat")]
    Caller = 0,
    /// The setting of a support address or a channel, or the customer's messenger app.
    #[strum(to_string = "the support address or the messenger")]
    Channel = 1,
    /// The visitor's browser.
    #[strum(to_string = "the visitor's browser")]
    Browser = 2,
    /// The page that shows the widget.
    #[strum(to_string = "the website")]
    Website = 3,
    /// The visitor's messages.
    #[strum(to_string = "the visitor's messages")]
    Words = 4,
    /// The language that the staff noted for the contact.
    #[strum(to_string = "the contact's record")]
    Contact = 5,
    /// The visitor's own choice.
    #[strum(to_string = "the visitor's choice")]
    Visitor = 6,
    /// An agent's correction.
    #[strum(to_string = "an agent's correction")]
    Agent = 7,
}

impl LanguageSource {
    /// Returns true if a person has named the language of this very chat.
    pub(crate) fn is_choice(self) -> bool {
        matches!(self, Self::Visitor | Self::Agent)
    }

    /// Returns true if the visitor's words or their contact's record may change the language.
    pub fn is_revisable(self) -> bool {
        self != Self::Caller && !self.is_choice()
    }

    /// Returns true if the widget has found the language in its surroundings.
    pub(crate) fn is_page(self) -> bool {
        matches!(self, Self::Browser | Self::Website)
    }
}

/// The language that a detector has found in a visitor's words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextLanguage {
    /// Its usual tag, such as `nb`.
    pub tag: Language,
    /// The first subtags that name it, such as `nb` and `no`.
    pub subtags: Vec<String>,
    /// True if the text was too short to be sure.
    pub is_doubtful: bool,
    /// The tag of an email's `Content-Language`, if any. It can only tell the language's form.
    pub declared: Option<ResolvedLanguage>,
}

/// A language that a chat waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AwaitedLanguage {
    /// The language.
    pub language: Language,
    /// Time at which the queue's steps apply again.
    pub until: UtcTime,
}

/// A language that agents of a queue speak.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LanguageOption {
    /// The agents' tag.
    pub language: Language,
    /// True if the queue is open and a speaker is at work.
    pub available_now: bool,
    /// Start of a speaker's next shift; `None` = available now, or unknown.
    pub available_at: Option<UtcTime>,
}

/// The languages of a chat that would start now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LanguageEstimate {
    /// The language that it would be served in; `None` if no suitable agent is at work.
    pub served: Option<Language>,
    /// The visitor's language, if a translator would connect it to `served`.
    pub translated: Option<Language>,
    /// All languages of the queue's agents, the visitor's own first.
    pub options: Vec<LanguageOption>,
}

/// The languages that a chat's visitor may choose from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LanguageChoice {
    /// The visitor's language that is only available later, then the best one available now.
    pub options: Vec<LanguageOption>,
    /// True if the agent's shift has ended and no agent at work speaks the chat's language.
    pub is_needed: bool,
}

/// The primary subtag of English.
pub(crate) const ENGLISH: &str = "en";

/// The tag of a visitor who names no language. Its distance to every language is 0.
pub const UNDETERMINED: &str = "und";

/// Returns the subtag that names the language, such as `pt` of `pt-BR`.
pub(crate) fn first_subtag(tag: &Language) -> &str {
    tag.as_str().split('-').next().unwrap_or_default()
}
