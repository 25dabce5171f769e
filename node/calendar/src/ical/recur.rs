//! Expands yearly repetitions, such as "25 December" or "the last Monday of May".

use jiff::civil::{Date, Weekday};

use super::parse_date;

/// The names of the weekdays in a rule, from Monday.
const WEEKDAYS: [&str; 7] = ["MO", "TU", "WE", "TH", "FR", "SA", "SU"];

/// A rule with one instance a year.
pub(super) struct YearlyRule {
    start: Date,
    month: i8,
    day: i8,
    /// Replaces `day` with the nth weekday of the month. A negative number counts from its end.
    weekday: Option<(i8, Weekday)>,
    count: usize,
    until: Date,
}

impl YearlyRule {
    /// Parses the `RRULE` of an event. Returns `None` for any other kind of rule.
    pub(super) fn parse(text: &str, start: Date) -> Option<Self> {
        let text = text.to_ascii_uppercase();
        // Without a month, these parts select days of the whole year.
        let selects_days = text.contains("BYDAY=") || text.contains("BYMONTHDAY=");
        if !text.contains("FREQ=YEARLY") || selects_days && !text.contains("BYMONTH=") {
            return None;
        }

        let mut rule = Self {
            start,
            month: start.month(),
            day: start.day(),
            weekday: None,
            count: usize::MAX,
            until: Date::MAX,
        };
        let mut weekday = String::new();
        for part in text.split_terminator(';') {
            match part.split_once('=')? {
                ("FREQ", "YEARLY") | ("INTERVAL", "1") | ("WKST", _) => {}
                ("BYMONTH", month) => rule.month = month.parse().ok()?,
                ("BYMONTHDAY", day) => rule.day = day.parse::<i8>().ok().filter(|day| *day > 0)?,
                ("BYDAY", name) => weekday.push_str(name),
                // Outlook writes `4TH` as `BYDAY=TH;BYSETPOS=4`.
                ("BYSETPOS", nth) => weekday.insert_str(0, nth),
                ("COUNT", count) => rule.count = count.parse().ok()?,
                ("UNTIL", until) => rule.until = parse_date(until)?,
                _ => return None,
            }
        }

        if !weekday.is_empty() {
            rule.weekday = Some(parse_weekday(&weekday)?);
        }
        Some(rule)
    }

    /// Returns the starts of the instances, up to the year of `end`.
    pub(super) fn list_starts(&self, end: Date) -> Vec<Date> {
        let years = self.start.year()..=end.year();
        let dates = years.filter_map(|year| self.find_date(year));
        let dates = dates.filter(|date| (self.start..=self.until).contains(date));
        dates.take(self.count).collect()
    }

    /// Returns the instance of a year. A year may have none, as with 29 February.
    fn find_date(&self, year: i16) -> Option<Date> {
        let Some((nth, weekday)) = self.weekday else {
            return Date::new(year, self.month, self.day).ok();
        };

        let first = Date::new(year, self.month, 1).ok()?;
        first.nth_weekday_of_month(nth, weekday).ok()
    }
}

/// Parses a numbered weekday such as `3MO` or `-1FR`.
fn parse_weekday(text: &str) -> Option<(i8, Weekday)> {
    let (nth, name) = text.split_at_checked(text.len().checked_sub(2)?)?;
    let offset = WEEKDAYS.iter().position(|known| *known == name)?;
    let weekday = Weekday::Monday.wrapping_add(offset as i64);
    let nth = nth.parse().ok().filter(|nth: &i8| (-5..=5).contains(nth))?;
    Some((nth, weekday))
}
