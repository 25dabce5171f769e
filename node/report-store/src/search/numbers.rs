//! Finds long numbers however their digits are grouped, such as phone numbers.
//!
//! The index holds a number's last digits as one more token. The national and the international
//! form of a phone number share those.

use std::ops::Range;

use super::tokens::visit_tokens;

/// The digits of a number's token. A shorter number is only a word.
const TOKEN_DIGITS: usize = 8;
/// Two forms of a phone number may differ in this many first digits: the country code.
const PREFIX_DIGITS_MAX: usize = 3;
/// The characters between two groups of digits, as in `(0) 151`.
const GAP_CHARS_MAX: usize = 3;

/// Groups of digits that follow each other in a text.
#[derive(Default)]
pub(super) struct DigitRun {
    digits: String,
    span: Range<usize>,
}

impl DigitRun {
    /// Reads the next token of `text`. Returns true if the run is now a long number.
    pub(super) fn push_token(&mut self, text: &str, token: &str, span: Range<usize>) -> bool {
        if !token.bytes().all(|byte| byte.is_ascii_digit()) {
            self.digits.clear();
            return false;
        }

        // The tokens of one character, such as ½, share their bytes.
        let gap = text.get(self.span.end..span.start).unwrap_or_default();
        if self.digits.is_empty() || !is_numeric(gap) || gap.chars().count() > GAP_CHARS_MAX {
            self.digits.clear();
            self.span.start = span.start;
        }
        self.digits.push_str(token);
        self.span.end = span.end;
        self.digits.len() >= TOKEN_DIGITS
    }

    /// Returns the token of a long number. No word starts with `№`.
    pub(super) fn format_token(&self) -> String {
        format!("№{}", &self.digits[self.digits.len() - TOKEN_DIGITS..])
    }
}

/// A long number in a query.
pub(super) struct NumberQuery(DigitRun);

impl NumberQuery {
    /// Returns `None` unless `text` is a long number and nothing else.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut digits = String::new();
        visit_tokens(text, |token, _| digits.push_str(token));

        let mut run = DigitRun::default();
        run.push_token(text, &digits, 0..0).then_some(Self(run))
    }

    pub(super) fn format_token(&self) -> String {
        self.0.format_token()
    }

    /// Returns the bytes of the first number in `text` that differs at most by its prefix.
    pub(super) fn find_in(&self, text: &str) -> Option<Range<usize>> {
        let mut run = DigitRun::default();
        let mut found = None;

        visit_tokens(text, |token, span| {
            let is_number = run.push_token(text, token, span);
            if is_number && found.is_none() && is_same_number(&run.digits, &self.0.digits) {
                found = Some(run.span.clone());
            }
        });
        found
    }
}

/// Returns true if `text` has only digits and the characters that group them.
pub(super) fn is_numeric(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_numeric() || c.is_whitespace() || "+-‐‑–－./()".contains(c))
}

fn is_same_number(one: &str, other: &str) -> bool {
    let pairs = one.bytes().rev().zip(other.bytes().rev());
    let common = pairs.take_while(|(a, b)| a == b).count();

    let lengths = [one, other].map(|digits| digits.trim_start_matches('0').len());
    common >= TOKEN_DIGITS && common + PREFIX_DIGITS_MAX >= lengths[0].min(lengths[1])
}
