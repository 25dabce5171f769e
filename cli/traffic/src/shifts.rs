//! Builds the schedules of simulated agents, and finds when they work.

use jiff::Timestamp;
use jiff::civil::Weekday;
use jiff::tz::TimeZone;
use meridian_proto::livechat::v1::{Schedule, WeeklyShift};

use crate::world::format_day;

/// Returns the days of the week that pass `filter`, from Monday.
pub(crate) fn select_days(filter: impl Fn(Weekday) -> bool) -> Vec<Weekday> {
    let week = Weekday::Monday.cycle_forward().take(7);
    week.filter(|day| filter(*day)).collect()
}

/// Builds a shift between two full hours of one day. An end of 0 is midnight.
pub(crate) fn build_shift(days: &[Weekday], from: u8, to: u8) -> WeeklyShift {
    WeeklyShift {
        days: days.iter().map(|day| format_day(*day).to_owned()).collect(),
        from: format!("{from:02}:00"),
        to: format!("{to:02}:00"),
    }
}

/// Returns true if a generated schedule is open at `at`, by local wall clock.
pub fn is_open(schedule: &Schedule, zone: &TimeZone, at: Timestamp) -> bool {
    let local = zone.to_datetime(at);
    let today = format_day(local.weekday());
    // Times in the form HH:MM sort as text.
    let now = format!("{:02}:{:02}", local.hour(), local.minute());

    schedule.week.iter().any(|shift| {
        let is_today = shift.days.iter().any(|day| day == today);
        is_today && shift.from <= now && (now < shift.to || shift.to == "00:00")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_names_agree_with_the_calendar() {
        for date in jiff::civil::date(2026, 6, 15)
            .series(jiff::Span::new().days(1))
            .take(7)
        {
            let name = date.strftime("%a").to_string().to_lowercase();
            assert_eq!(format_day(date.weekday()), name);
        }
    }

    #[test]
    fn a_shift_includes_its_start_and_not_its_end() {
        let schedule = Schedule {
            week: vec![
                build_shift(&[Weekday::Monday], 8, 16),
                build_shift(&[Weekday::Tuesday], 0, 0),
            ],
            ..Default::default()
        };
        for (at, open) in [
            ("2026-06-15T07:59:00Z", false),
            ("2026-06-15T08:00:00Z", true),
            ("2026-06-15T16:00:00Z", false),
            ("2026-06-16T23:59:00Z", true),
            ("2026-06-17T00:00:00Z", false),
        ] {
            let instant = at.parse().expect("an instant");
            assert_eq!(is_open(&schedule, &TimeZone::UTC, instant), open, "{at}");
        }
    }
}
