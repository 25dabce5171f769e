//! Converts the syntax tree to per-day rules. Rejects constructs that a plan cannot represent.

use jiff::civil::{Date, Weekday};
use opening_hours_syntax::rules::day::{
    self, DateOffset, DaySelector, HolidayKind, MonthdayRange, WeekDayRange,
};
use opening_hours_syntax::rules::time::{Time, TimeSelector, TimeSpan};
use opening_hours_syntax::rules::{RuleKind, RuleOperator, RuleSequence};

use super::spelling::find_syntax_errors;
use super::{OsmError, TEXT_BYTES_MAX};
use crate::MINUTES_A_DAY;

/// Days as the format spells them.
pub(super) const DAYS: [(&str, Weekday); 7] = [
    ("Mo", Weekday::Monday),
    ("Tu", Weekday::Tuesday),
    ("We", Weekday::Wednesday),
    ("Th", Weekday::Thursday),
    ("Fr", Weekday::Friday),
    ("Sa", Weekday::Saturday),
    ("Su", Weekday::Sunday),
];

/// From and to in minutes from midnight; a night ends past [`MINUTES_A_DAY`].
pub(super) type Minutes = (i64, i64);

/// One rule.
#[derive(Clone, Debug)]
pub(super) struct OsmRule {
    /// The rule's number and text, for messages.
    pub(super) at: String,
    /// Its text alone.
    pub(super) text: String,
    /// True if the rule has days but no hours, which means 00:00-24:00.
    pub(super) hourless: bool,
    /// The days that it applies to.
    pub(super) days: DayFilter,
    /// The time ranges that it applies to.
    pub(super) times: Vec<Minutes>,
    /// True if the rule opens, false if it closes.
    pub(super) open: bool,
    /// True if the rule follows a comma and so adds to earlier rules.
    pub(super) adds: bool,
    /// True if an end is later than 26:00.
    pub(super) late: bool,
    /// True if the rule has a comment, which a plan does not keep.
    pub(super) comment: bool,
}

impl OsmRule {
    /// True if the rule replaces all earlier rules on its days.
    pub(super) fn replaces(&self) -> bool {
        match self.open {
            true => !self.adds,
            false => self.times == [(0, MINUTES_A_DAY)],
        }
    }
}

/// The days that a rule applies to.
#[derive(Clone, Debug, Default)]
pub(super) struct DayFilter {
    /// True if no weekday or holiday is named, which selects all days.
    any: bool,
    weekdays: [bool; 7],
    /// Public holidays, whatever their weekday.
    pub(super) holidays: bool,
    years: Vec<(i16, i16)>,
    dates: Vec<Dates>,
}

#[derive(Clone, Debug)]
enum Dates {
    /// Months of one year or of all; may reach over new year.
    Months {
        year: Option<i16>,
        first: u8,
        last: u8,
    },
    /// A yearly range as (month, day); may span New Year.
    Yearly { from: (i8, i8), to: (i8, i8) },
    /// An inclusive range of dates.
    Once { from: Date, to: Date },
}

impl DayFilter {
    /// True if the rule selects by date or year, or selects holidays and `holiday` is set.
    pub(super) fn by_date(&self, holiday: bool) -> bool {
        self.dated() || self.holidays && holiday
    }

    fn dated(&self) -> bool {
        !(self.years.is_empty() && self.dates.is_empty())
    }

    /// True if the rule applies to this weekday in every week.
    pub(super) fn every_week(&self, weekday: usize) -> bool {
        !self.dated() && (self.any || self.weekdays[weekday])
    }

    /// True if the rule applies to `date`.
    pub(super) fn matches_date(&self, date: Date, holiday: bool) -> bool {
        let weekday = date.weekday().to_monday_zero_offset() as usize;
        let year = |(first, last): &(i16, i16)| (*first..=*last).contains(&date.year());
        (self.any || self.weekdays[weekday] || self.holidays && holiday)
            && (self.years.is_empty() || self.years.iter().any(year))
            && (self.dates.is_empty() || self.dates.iter().any(|d| d.contains_date(date)))
    }
}

impl Dates {
    fn contains_date(&self, date: Date) -> bool {
        // A range that ends before it starts wraps around the end of the year.
        fn within<T: PartialOrd>(first: T, at: T, last: T) -> bool {
            match first <= last {
                true => first <= at && at <= last,
                false => first <= at || at <= last,
            }
        }
        match self {
            Dates::Months { year, first, last } => {
                year.is_none_or(|y| y == date.year())
                    && within(*first, date.month().unsigned_abs(), *last)
            }
            Dates::Yearly { from, to } => within(*from, (date.month(), date.day()), *to),
            Dates::Once { from, to } => (*from..=*to).contains(&date),
        }
    }
}

/// Splits the text at `;` and `||`, and numbers the parts from 1.
pub(super) fn split_parts(text: &str) -> Vec<(usize, &str)> {
    let mut quoted = false;
    let parts = text.split(move |c| {
        quoted ^= c == '"';
        !quoted && (c == ';' || c == '|')
    });
    let parts = parts.map(str::trim).filter(|p| !p.is_empty());
    parts.enumerate().map(|(i, p)| (i + 1, p)).collect()
}

/// Parses a text and returns one result per rule.
pub(super) fn parse_rules(text: &str) -> Result<Vec<Result<OsmRule, OsmError>>, OsmError> {
    if text.len() > TEXT_BYTES_MAX {
        let bytes = text.len();
        return Err(OsmError::Syntax {
            at: "text".into(),
            problem: format!("has {bytes} bytes"),
            fix: format!("give at most {TEXT_BYTES_MAX}"),
        });
    }
    if let Some(error) = find_syntax_errors(text).into_iter().next() {
        return Err(error);
    }
    // A ';' at the end is common and harmless.
    let trimmed = text.trim().trim_end_matches([';', ' ']);
    let whole = opening_hours_syntax::parse(trimmed).map_err(|_| OsmError::Syntax {
        at: "text".into(),
        problem: "does not follow the grammar of opening_hours".into(),
        fix: "separate rules by '; '".into(),
    })?;
    let parts = split_parts(text);
    let rules = whole.rules.iter().enumerate().map(|(i, rule)| {
        // Use the original text, unless commas split a part into several rules.
        let (text, source) = match parts.len() == whole.rules.len() {
            true => (parts[i].1.to_owned(), parts[i].1),
            false => (rule.to_string(), trimmed),
        };
        let mut read = OsmRule::from_syntax(format!("rule {} '{text}'", i + 1), rule)?;
        read.hourless = !rule.day_selector.is_empty()
            && rule.time_selector == TimeSelector::default()
            && !source.contains("24:00");
        read.text = text;
        Ok(read)
    });
    Ok(rules.collect())
}

impl OsmRule {
    fn from_syntax(at: String, rule: &RuleSequence) -> Result<Self, OsmError> {
        let reject = |part: &str, fix| OsmError::NotRepresentable {
            at: at.clone(),
            part: part.into(),
            fix,
        };
        if rule.operator == RuleOperator::Fallback {
            let fix = "write the hours of every day in rules separated by ';'";
            return Err(reject(
                "'||' gives hours for when nothing else is known",
                fix,
            ));
        }
        if rule.kind == RuleKind::Unknown {
            let fix = "say open or off";
            return Err(reject("'unknown' is neither open nor closed", fix));
        }
        let every = rule.day_selector.is_empty() && rule.time_selector == TimeSelector::default();
        if every && rule.kind == RuleKind::Open && !rule.comment.is_empty() {
            let fix = "give days and times, or remove it";
            return Err(reject(
                "a comment alone is read as open round the clock",
                fix,
            ));
        }
        let days = convert_days(&rule.day_selector).map_err(|(part, fix)| reject(part, fix))?;
        let times = rule.time_selector.spans.iter().map(convert_times);
        let times: Result<Vec<_>, _> = times.collect();
        Ok(Self {
            days,
            times: times.map_err(|(part, fix)| reject(part, fix))?,
            open: rule.kind == RuleKind::Open,
            adds: rule.operator == RuleOperator::Additional,
            late: rule.time_selector.spans.iter().any(ends_late),
            comment: !rule.comment.is_empty(),
            text: String::new(),
            hourless: false,
            at,
        })
    }
}

/// An unsupported construct and its fix.
type UnsupportedSyntax = (&'static str, &'static str);

const DATES_FIX: &str = "give the dates themselves, or holidays in an iCalendar file";

fn convert_times(span: &TimeSpan) -> Result<Minutes, UnsupportedSyntax> {
    if span.open_end {
        return Err(("'+' leaves the end open", "give the time it ends"));
    }
    if span.repeats.is_some() {
        return Err((
            "'/' gives moments, not hours",
            "give hours such as 09:00-17:00",
        ));
    }
    let (Time::Fixed(start), Time::Fixed(end)) = (span.range.start, span.range.end) else {
        let fix = "give times of the clock such as 07:00-19:00";
        return Err(("dawn, sunrise, sunset and dusk move with the season", fix));
    };
    let minutes = |t: opening_hours_syntax::ExtendedTime| i64::from(t.mins_from_midnight());
    let (start, end) = (minutes(start), minutes(end));
    let end = if end <= start {
        end + MINUTES_A_DAY
    } else {
        end
    };
    if end - start > MINUTES_A_DAY {
        let fix = "end it within 24 hours and go on the day after";
        return Err(("hours longer than a day", fix));
    }
    Ok((start, end))
}

fn ends_late(span: &TimeSpan) -> bool {
    matches!(span.range.end, Time::Fixed(end) if end.mins_from_midnight() > 26 * 60)
}

fn convert_days(selector: &DaySelector) -> Result<DayFilter, UnsupportedSyntax> {
    let mut days = DayFilter {
        any: selector.weekday.is_empty(),
        ..DayFilter::default()
    };
    if !selector.week.is_empty() {
        return Err(("week numbers move from year to year", DATES_FIX));
    }
    for range in &selector.year {
        let (years, step) = range.clone().into_parts();
        if step != 1 {
            return Err(("years with a step", "name each year"));
        }
        days.years
            .push((convert_year(*years.start())?, convert_year(*years.end())?));
    }
    for range in &selector.weekday {
        match range {
            WeekDayRange::Holiday {
                kind: HolidayKind::Public,
                offset: 0,
            } => days.holidays = true,
            WeekDayRange::Holiday {
                kind: HolidayKind::School,
                ..
            } => return Err(("SH, since school holidays are not known", DATES_FIX)),
            WeekDayRange::Fixed {
                range,
                offset: 0,
                nth_from_start,
                nth_from_end,
            } if !nth_from_start.contains(&false) && !nth_from_end.contains(&false) => {
                let first = range.start().num_days_from_monday() as usize;
                let last = range.end().num_days_from_monday() as usize;
                // Fr-Mo goes over the end of the week.
                for n in 0..=(last + 7 - first) % 7 {
                    days.weekdays[(first + n) % 7] = true;
                }
            }
            _ => return Err(("days counted within a month or from another day", DATES_FIX)),
        }
    }
    for range in &selector.monthday {
        days.dates.push(convert_dates(range)?);
    }
    Ok(days)
}

fn convert_year(year: day::Year) -> Result<i16, UnsupportedSyntax> {
    i16::try_from(year.0).map_err(|_| ("a year beyond 9999", "give 1900 to 9999"))
}

fn convert_dates(range: &MonthdayRange) -> Result<Dates, UnsupportedSyntax> {
    let (start, end) = match range {
        MonthdayRange::Month { range, year: of } => {
            return Ok(Dates::Months {
                year: of.map(convert_year).transpose()?,
                first: u8::from(*range.start()),
                last: u8::from(*range.end()),
            });
        }
        MonthdayRange::Date { start, end } => (start, end),
    };
    let fixed = |(date, offset): &(day::Date, DateOffset)| match date {
        day::Date::Fixed {
            year: of,
            month,
            day,
        } if *offset == DateOffset::default() => {
            // Both within i8: 1 to 12 and 1 to 31.
            Ok((
                of.map(convert_year).transpose()?,
                u8::from(*month) as i8,
                *day as i8,
            ))
        }
        _ => Err((
            "dates that move, such as Easter or days from another",
            DATES_FIX,
        )),
    };
    let (from_year, month, day) = fixed(start)?;
    let (to_year, last_month, last_day) = fixed(end)?;
    let (from, to) = ((month, day), (last_month, last_day));
    let real = |year: i16, (month, day): (i8, i8)| {
        Date::new(year, month, day)
            .map_err(|_| ("a day the month does not have", "correct the date"))
    };
    match (from_year, to_year) {
        (None, None) => {
            // Use a leap year, so that 29 February is valid.
            real(2024, from)?;
            real(2024, to)?;
            Ok(Dates::Yearly { from, to })
        }
        (Some(year), last) => {
            let next = if to < from {
                year.saturating_add(1)
            } else {
                year
            };
            let (from, to) = (real(year, from)?, real(last.unwrap_or(next), to)?);
            match from <= to {
                true => Ok(Dates::Once { from, to }),
                false => Err(("dates that end before they begin", "give the earlier first")),
            }
        }
        (None, Some(_)) => Err(("a year at the end of a range only", "give both years")),
    }
}
