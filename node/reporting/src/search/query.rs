//! Parses the words of a search, and finds them in a chat's texts.

use std::collections::VecDeque;
use std::ops::Range;

use meridian_proto::livechat::v1::{Snippet, TextSource};

use super::tokens::visit_tokens;
use super::{ChatDocument, ChatText};
use crate::StoreError;

const QUERY_BYTES_MAX: usize = 256;
const PHRASES_MAX: usize = 16;
/// Characters of a snippet before its match.
const CHARS_BEFORE: usize = 40;
/// Characters of a snippet after its match.
const CHARS_AFTER: usize = 100;

/// Phrases that a chat must all contain. A word is a phrase of its tokens.
#[derive(Clone)]
pub(super) struct WordQuery {
    phrases: Vec<Vec<String>>,
    source: TextSource,
}

impl WordQuery {
    pub(super) fn parse(query: &str, source: TextSource) -> Result<Self, StoreError> {
        if query.len() > QUERY_BYTES_MAX {
            let problem = format!("has {} bytes; give at most {QUERY_BYTES_MAX}", query.len());
            return Err(StoreError::invalid("query", problem));
        }
        let parts: Vec<_> = query.split(['"', '“', '”', '„']).collect();
        if parts.len().is_multiple_of(2) {
            let problem = "has an unclosed quote; close the phrase, or remove the quote";
            return Err(StoreError::invalid("query", problem));
        }

        let mut phrases = Vec::new();
        for pair in parts.chunks(2) {
            phrases.extend(pair[0].split_whitespace().map(collect_tokens));
            phrases.extend(pair.get(1).copied().map(collect_tokens));
        }
        phrases.retain(|phrase| !phrase.is_empty());

        if phrases.is_empty() && !query.trim().is_empty() {
            let problem = "has no letter or digit; search for a word, or leave it empty";
            return Err(StoreError::invalid("query", problem));
        }
        if phrases.len() > PHRASES_MAX {
            let problem = format!("has {} words; give at most {PHRASES_MAX}", phrases.len());
            return Err(StoreError::invalid("query", problem));
        }
        Ok(Self { phrases, source })
    }

    /// Returns each phrase in FTS5's syntax. Tokens contain no quotes.
    pub(super) fn format_phrases(&self) -> impl Iterator<Item = String> {
        let column = match self.source {
            TextSource::Unspecified => "",
            TextSource::Messages => "messages:",
            TextSource::Notes => "notes:",
            TextSource::Comment => "comment:",
            TextSource::Contact => "contact:",
        };
        self.phrases
            .iter()
            .map(move |phrase| format!("{column}\"{}\"", phrase.join(" ")))
    }

    /// Returns the text around the first phrase, or `None` if the chat lacks any phrase.
    pub(super) fn find_snippet(&self, chat: &ChatDocument) -> Option<Snippet> {
        let Some((first, others)) = self.phrases.split_first() else {
            let mut messages = chat.texts.iter();
            let opening = messages.find(|text| text.source == TextSource::Messages);
            return Some(opening.map_or_else(Snippet::default, |text| cut_snippet(text, 0..0)));
        };

        for phrase in others {
            self.find_in_chat(chat, phrase)?;
        }
        let (text, span) = self.find_in_chat(chat, first)?;
        Some(cut_snippet(text, span))
    }

    fn find_in_chat<'a>(
        &self,
        chat: &'a ChatDocument,
        phrase: &[String],
    ) -> Option<(&'a ChatText, Range<usize>)> {
        chat.texts
            .iter()
            .filter(|text| self.source == TextSource::Unspecified || self.source == text.source)
            .find_map(|text| Some((text, find_phrase(&text.text, phrase)?)))
    }
}

fn collect_tokens(text: &str) -> Vec<String> {
    let mut tokens = Vec::new();
    visit_tokens(text, |token, _| tokens.push(token.to_owned()));
    tokens
}

/// Returns the bytes of the phrase's first occurrence.
fn find_phrase(text: &str, phrase: &[String]) -> Option<Range<usize>> {
    let mut window = VecDeque::new();
    let mut found = None;

    visit_tokens(text, |token, span| {
        if window.len() == phrase.len() {
            window.pop_front();
        }
        window.push_back((token.to_owned(), span.start));

        if found.is_none() && window.iter().map(|(token, _)| token).eq(phrase) {
            found = Some(window[0].1..span.end);
        }
    });
    found
}

fn cut_snippet(text: &ChatText, span: Range<usize>) -> Snippet {
    let before = &text.text[..span.start];
    let before = match before.char_indices().nth_back(CHARS_BEFORE) {
        Some((start, _)) => format!("…{}", &before[start..]),
        None => before.to_owned(),
    };

    let after = &text.text[span.end..];
    let after = match after.char_indices().nth(CHARS_AFTER) {
        Some((end, _)) => format!("{}…", &after[..end]),
        None => after.to_owned(),
    };

    Snippet {
        source: text.source.into(),
        number: text.number,
        before,
        matched: text.text[span].to_owned(),
        after,
    }
}
