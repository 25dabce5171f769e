//! Parses the words of a search, and finds them in a chat's texts.

use std::collections::VecDeque;
use std::ops::Range;

use meridian_proto::livechat::v1::{Snippet, TextSource};

use super::numbers::{NumberQuery, is_numeric};
use super::tokens::visit_tokens;
use super::{ChatDocument, ChatText};
use crate::StoreError;

const QUERY_BYTES_MAX: usize = 256;
const PHRASES_MAX: usize = 16;
/// A shorter word must match as a whole, because it begins too many others.
const PREFIX_CHARS_MIN: usize = 3;
/// Characters of a snippet before its match.
const CHARS_BEFORE: usize = 40;
/// Characters of a snippet after its match.
const CHARS_AFTER: usize = 100;

/// Terms that a chat must all contain.
pub(super) struct WordQuery {
    terms: Vec<Term>,
    source: TextSource,
}

/// A word, a quoted phrase, or the groups of a number.
struct Term {
    /// The term matches if all of these occur. There is at least one.
    phrases: Vec<Phrase>,
    /// The term also matches if this occurs.
    number: Option<NumberQuery>,
}

/// Tokens that follow each other. A word such as `AB-1234` has several.
struct Phrase {
    tokens: Vec<String>,
    /// True if the last token also matches the start of a longer one.
    is_prefix: bool,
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

        let mut terms = Vec::new();
        for pair in parts.chunks(2) {
            let words: Vec<_> = pair[0].split_whitespace().collect();
            let groups = words.chunk_by(|word, next| is_numeric(word) && is_numeric(next));
            terms.extend(groups.filter_map(|words| Term::parse(words, false)));
            terms.extend(Term::parse(&pair[1..], true));
        }

        if terms.is_empty() && !query.trim().is_empty() {
            let problem = "has no letter or digit; search for a word, or leave it empty";
            return Err(StoreError::invalid("query", problem));
        }
        let count: usize = terms.iter().map(|term| term.phrases.len()).sum();
        if count > PHRASES_MAX {
            let problem = format!("has {count} words; give at most {PHRASES_MAX}");
            return Err(StoreError::invalid("query", problem));
        }
        Ok(Self { terms, source })
    }

    /// Returns each term in FTS5's syntax.
    pub(super) fn format_terms(&self) -> impl Iterator<Item = String> {
        let column = match self.source {
            TextSource::Unspecified => "",
            TextSource::Messages => "messages:",
            TextSource::Notes => "notes:",
            TextSource::Comment => "comment:",
            TextSource::Contact => "contact:",
            TextSource::Tags => "tags:",
        };
        self.terms
            .iter()
            .map(move |term| format!("{column}({})", term.format_expression()))
    }

    /// Returns the text around the first term, or `None` if the chat lacks any term.
    pub(super) fn find_snippet(&self, chat: &ChatDocument) -> Option<Snippet> {
        let Some((first, others)) = self.terms.split_first() else {
            let mut messages = chat.texts.iter();
            let opening = messages.find(|text| text.source == TextSource::Messages);
            return Some(opening.map_or_else(Snippet::default, |text| cut_snippet(text, 0..0)));
        };

        let is_searched =
            |text: &&ChatText| self.source == TextSource::Unspecified || self.source == text.source;
        let texts: Vec<_> = chat.texts.iter().filter(is_searched).collect();

        // One text that has all terms gives the best snippet.
        texts.chunks(1).chain([&texts[..]]).find_map(|texts| {
            for term in others {
                term.find_in(texts)?;
            }
            first.find_in(texts)
        })
    }
}

impl Term {
    /// Returns `None` if the words have no letter or digit.
    fn parse(words: &[&str], is_quoted: bool) -> Option<Self> {
        let phrases = words
            .iter()
            .filter_map(|word| Phrase::parse(word, is_quoted));
        let phrases: Vec<_> = phrases.collect();
        let number = NumberQuery::parse(&words.concat());

        (!phrases.is_empty()).then_some(Self { phrases, number })
    }

    /// Returns the term in FTS5's syntax, in which `AND` binds before `OR`.
    fn format_expression(&self) -> String {
        let phrases: Vec<_> = self.phrases.iter().map(Phrase::format_expression).collect();
        let all = phrases.join(" AND ");

        match &self.number {
            Some(number) => format!("{all} OR \"{}\"", number.format_token()),
            None => all,
        }
    }

    /// Returns the text around the term's first occurrence.
    fn find_in(&self, texts: &[&ChatText]) -> Option<Snippet> {
        if let Some(number) = &self.number
            && let Some(snippet) = find_in_texts(texts, |text| number.find_in(text))
        {
            return Some(snippet);
        }

        for phrase in &self.phrases[1..] {
            find_in_texts(texts, |text| phrase.find_in(text))?;
        }
        find_in_texts(texts, |text| self.phrases[0].find_in(text))
    }
}

impl Phrase {
    /// Returns `None` if `text` has no letter or digit.
    fn parse(text: &str, is_quoted: bool) -> Option<Self> {
        let mut tokens = Vec::new();
        visit_tokens(text, |token, _| tokens.push(token.to_owned()));

        // Order 123 is not order 1234.
        let last = tokens.last()?;
        let is_prefix = !is_quoted
            && last.chars().count() >= PREFIX_CHARS_MIN
            && !last.ends_with(char::is_numeric);
        Some(Self { tokens, is_prefix })
    }

    /// Returns the phrase in FTS5's syntax. Tokens contain no quotes.
    fn format_expression(&self) -> String {
        let wildcard = if self.is_prefix { "*" } else { "" };
        format!("\"{}\"{wildcard}", self.tokens.join(" "))
    }

    /// Returns the bytes of the phrase's first occurrence.
    fn find_in(&self, text: &str) -> Option<Range<usize>> {
        let (last, others) = self.tokens.split_last()?;
        let mut earlier: VecDeque<(String, usize)> = VecDeque::new();
        let mut found = None;

        visit_tokens(text, |token, span| {
            let is_last = token == last || self.is_prefix && token.starts_with(last.as_str());
            if found.is_none() && is_last && earlier.iter().map(|(token, _)| token).eq(others) {
                let start = earlier.front().map_or(span.start, |(_, start)| *start);
                found = Some(start..span.end);
            }

            earlier.push_back((token.to_owned(), span.start));
            if earlier.len() > others.len() {
                earlier.pop_front();
            }
        });
        found
    }
}

fn find_in_texts(
    texts: &[&ChatText],
    find: impl Fn(&str) -> Option<Range<usize>>,
) -> Option<Snippet> {
    texts
        .iter()
        .find_map(|text| Some(cut_snippet(text, find(&text.text)?)))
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
