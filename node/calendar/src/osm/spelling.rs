//! Diagnoses syntax errors and suggests corrections.

use opening_hours_syntax::Error;
use pest::error::InputLocation;

use super::OsmError;
use super::rules::{DAYS, split_parts};
use crate::MINUTES_A_DAY;
use crate::lint::{SHIFT_USUAL_MAX, format_minutes};

const NOON: i64 = MINUTES_A_DAY / 2;

/// Returns an error for each part that is invalid or ambiguous.
pub(super) fn find_syntax_errors(text: &str) -> Vec<OsmError> {
    let parts = split_parts(text);
    if parts.is_empty() {
        return vec![OsmError::Syntax {
            at: "text".into(),
            problem: "is empty".into(),
            fix: "write it like Mo-Fr 09:00-17:00".into(),
        }];
    }
    let part = |(number, part): (usize, &str)| {
        let at = format!("part {number} '{part}'");
        if let Some(pair) = find_holiday_weekday_pair(part) {
            return Some(OsmError::NotRepresentable {
                at,
                part: format!("'{pair}' means holidays on those weekdays only"),
                fix: "put a comma between the two where either is meant",
            });
        }
        let error = opening_hours_syntax::parse(part).err()?;
        let (problem, fix) = match suggest_spelling(part) {
            Some((problem, fixed)) => (problem.to_owned(), format!("write {fixed}")),
            None => (
                describe_parse_error(part, &error),
                "write it like Mo-Fr 09:00-13:00,14:00-18:00".to_owned(),
            ),
        };
        Some(OsmError::Syntax { at, problem, fix })
    };
    parts.into_iter().filter_map(part).collect()
}

/// Finds a holiday and weekdays separated by a space. The syntax tree does not distinguish this
/// from a comma.
fn find_holiday_weekday_pair(part: &str) -> Option<String> {
    let named = |word: &str, names: &[&str]| {
        let mut days = word.split([',', '-']);
        days.any(|d| names.iter().any(|n| n.eq_ignore_ascii_case(d)))
    };
    let weekdays = DAYS.map(|(name, _)| name);
    let holidays = ["PH", "SH"];
    let words: Vec<_> = part.split_whitespace().collect();
    let pair = words.windows(2).find(|pair| {
        let either = |a: usize, b: usize| named(pair[a], &holidays) && named(pair[b], &weekdays);
        !pair[0].ends_with(',') && (either(0, 1) || either(1, 0))
    })?;
    Some(pair.join(" "))
}

/// Names the word at which reading stopped.
fn describe_parse_error(part: &str, error: &Error) -> String {
    let Error::Syntax(error) = error else {
        return error.to_string();
    };
    let (InputLocation::Pos(at) | InputLocation::Span((at, _))) = error.location;
    let (before, after) = part.split_at(part.floor_char_boundary(at));
    let begun = before.rsplit(char::is_whitespace).next().unwrap_or(before);
    let rest = after.split(char::is_whitespace).next().unwrap_or(after);
    match after.is_empty() {
        true => format!("'{begun}' is incomplete"),
        false => format!("'{begun}{rest}' is not understood"),
    }
}

/// Recognizes common spellings of days and times, and writes them as the format does.
fn suggest_spelling(part: &str) -> Option<(&'static str, String)> {
    type SpellingFix = fn(&str) -> String;
    let steps: [(&str, SpellingFix); 4] = [
        ("has names of days in full", abbreviate_weekday),
        ("has dots in its times", dot_to_colon),
        ("has am and pm", to_24_hour),
        ("has times without minutes", add_minutes),
    ];
    let mut text = part.replace(['\u{2013}', '\u{2014}'], "-");
    let mut problem = "has a long dash in place of '-'";
    let mut steps = steps.into_iter();
    loop {
        // Without minutes, 10-2 is more likely a morning than a night.
        let longest = match steps.len() {
            0 => NOON,
            _ => SHIFT_USUAL_MAX,
        };
        let words: Vec<_> = text
            .split(' ')
            .map(|w| shift_to_afternoon(w, longest))
            .collect();
        let fixed = words.join(" ");
        if fixed != part && opening_hours_syntax::parse(&fixed).is_ok() {
            return Some((problem, fixed));
        }
        let step = steps.next()?;
        problem = step.0;
        text = map_range_ends(&text, step.1);
    }
}

/// Applies `change` to both ends of every range.
fn map_range_ends(text: &str, change: fn(&str) -> String) -> String {
    let mut changed = String::with_capacity(text.len());
    for end in text.split_inclusive([' ', ',', '-']) {
        let word = end.trim_end_matches([' ', ',', '-']);
        changed += &change(word);
        changed += &end[word.len()..];
    }
    changed
}

/// Converts `Monday` or `mon` to `Mo`.
fn abbreviate_weekday(word: &str) -> String {
    let lower = word.to_lowercase();
    let named = |(_, day): &&(&str, jiff::civil::Weekday)| {
        word.len() > 2 && format!("{day:?}").to_lowercase().starts_with(&lower)
    };
    let day = DAYS.iter().find(named);
    day.map_or(word, |(short, _)| short).to_owned()
}

/// Converts `9.30` to `9:30`.
fn dot_to_colon(word: &str) -> String {
    match word.split_once('.') {
        Some((hour, minute)) if minute.len() == 2 => format!("{hour}:{minute}"),
        _ => word.to_owned(),
    }
}

/// Converts `5pm` to `17:00`.
fn to_24_hour(word: &str) -> String {
    let lower = word.to_lowercase();
    let halves = [("am", 0), ("pm", NOON)];
    let time = halves.into_iter().find_map(|(half, later)| {
        let time = parse_minutes(&add_minutes(&dot_to_colon(lower.strip_suffix(half)?)))?;
        Some(format_minutes(time % NOON + later))
    });
    time.unwrap_or_else(|| word.to_owned())
}

/// Converts `9` to `09:00`.
fn add_minutes(word: &str) -> String {
    let bare = (1..=2).contains(&word.len()) && word.bytes().all(|b| b.is_ascii_digit());
    match bare {
        true => format!("{word:0>2}:00"),
        false => word.to_owned(),
    }
}

/// Moves times to the afternoon if a night would be longer than `longest`: `09:00-17:00` for
/// `09:00-05:00`.
fn shift_to_afternoon(word: &str, longest: i64) -> String {
    let mut last = 0;
    let ranges = word.split(',').map(|range| {
        let ends = range.split_once('-');
        let Some((mut from, mut to)) =
            ends.and_then(|(f, t)| Some((parse_minutes(f)?, parse_minutes(t)?)))
        else {
            return range.to_owned();
        };
        let given = (from, to);
        if from < last && last <= from + NOON && from < NOON {
            from += NOON;
        }
        if 0 < to && to <= from && from < to + NOON && to + MINUTES_A_DAY - from > longest {
            to += NOON;
        }
        last = to;
        match given == (from, to) {
            true => range.to_owned(),
            false => format!("{}-{}", format_minutes(from), format_minutes(to)),
        }
    });
    ranges.collect::<Vec<_>>().join(",")
}

/// Parses a time such as `9:30` into minutes from midnight.
fn parse_minutes(time: &str) -> Option<i64> {
    let (hour, minute) = time.split_once(':')?;
    let (hour, minute): (i64, i64) = (hour.parse().ok()?, minute.parse().ok()?);
    ((0..=24).contains(&hour) && (0..60).contains(&minute)).then_some(hour * 60 + minute)
}
