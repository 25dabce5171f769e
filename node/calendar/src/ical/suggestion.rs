//! Suggests whether an event is time off. A person has the last word.

use calcard::icalendar::{
    ICalendarComponent, ICalendarProperty, ICalendarStatus, ICalendarTransparency,
};
use jiff::SignedDuration;

use super::occurrences::EventSeries;
use super::read_text;

/// Longest event that is suggested. Longer ones are mostly seasons or school holidays.
const LENGTH_MAX: SignedDuration = SignedDuration::from_hours(14 * 24);
/// Words that mark a day to remember, on which people work.
const OBSERVANCE_WORDS: [&str; 4] = ["observance", "gedenktag", "comemorativa", "ricorrenza"];
/// Words that mark a holiday of only some places.
const REGIONAL_WORDS: [&str; 8] = [
    "regional",
    "régional",
    "provincial",
    "local holiday",
    "local bank holiday",
    "state holiday",
    "community holiday",
    "district holiday",
];

/// The reason that an entry is suggested as time off, or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SuggestionReason {
    /// The event takes whole days.
    WholeDay,
    /// The event blocks some hours.
    BusyHours,
    /// The calendar calls it an observance.
    Observance,
    /// The calendar says that it holds only in some regions.
    Regional,
    /// The event is tentative, or its hours are marked as free.
    Free,
    /// The event repeats more often than a holiday does.
    Frequent,
    /// The event lasts more than two weeks.
    Long,
}

impl SuggestionReason {
    /// Returns true if the entry is probably time off.
    pub fn is_suggested(self) -> bool {
        matches!(self, Self::WholeDay | Self::BusyHours)
    }
}

pub(super) fn find_reason(event: &ICalendarComponent, series: &EventSeries) -> SuggestionReason {
    let title = read_text(event, &ICalendarProperty::Summary);
    let labels = read_labels(event, &title);
    // Holiday feeds mark whole days as free, so that they block no meetings.
    let is_free = event.transparency() == Some(&ICalendarTransparency::Transparent);

    if OBSERVANCE_WORDS.iter().any(|word| labels.contains(word)) {
        SuggestionReason::Observance
    } else if REGIONAL_WORDS.iter().any(|word| labels.contains(word)) || lists_regions(&title) {
        SuggestionReason::Regional
    } else if series.is_frequent {
        SuggestionReason::Frequent
    } else if series.length > LENGTH_MAX {
        SuggestionReason::Long
    } else if is_free && !series.is_all_day || event.status() == Some(&ICalendarStatus::Tentative) {
        SuggestionReason::Free
    } else if series.is_all_day {
        SuggestionReason::WholeDay
    } else {
        SuggestionReason::BusyHours
    }
}

/// Returns true for a title that ends in the codes of regions, such as "All Saints (BW, BY)".
fn lists_regions(title: &str) -> bool {
    let list = title.strip_suffix(')').and_then(|t| t.rsplit_once('('));
    let is_code = |code: &str| code.trim().bytes().all(|b| b.is_ascii_uppercase());
    list.is_some_and(|(_, codes)| codes.contains(',') && codes.split(',').all(is_code))
}

/// Returns the title, the category and the description's first words, in lower case.
///
/// Later words are prose, which may mention any region or observance.
fn read_labels(event: &ICalendarComponent, title: &str) -> String {
    let description = read_text(event, &ICalendarProperty::Description);
    let heading = description.split(" - ").next().unwrap_or_default();
    let heading: Vec<_> = heading.split_whitespace().take(4).collect();

    let category = read_text(event, &ICalendarProperty::Categories);
    format!("{title}\n{category}\n{}", heading.join(" ")).to_lowercase()
}
