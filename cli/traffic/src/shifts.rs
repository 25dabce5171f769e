//! Builds the schedules of simulated agents, and finds when they work.

use jiff::Timestamp;
use jiff::civil::{Date, Weekday};
use jiff::tz::TimeZone;
use meridian_proto::livechat::v1::{Hours, Schedule, ScheduleException, WeeklyShift};

use crate::world::{Territory, format_day};

#[derive(Clone, Copy)]
pub(crate) enum LocalShift {
    Early,
    Day,
    Late,
    Night,
    Split,
    Weekend,
    WeekendNight,
}

/// Shift assignment order for a language's agents. The first five cover the whole week in one zone,
/// except holidays.
pub(crate) const SHIFTS: [LocalShift; 11] = [
    LocalShift::Early,
    LocalShift::Late,
    LocalShift::Night,
    LocalShift::Weekend,
    LocalShift::WeekendNight,
    LocalShift::Day,
    LocalShift::Split,
    LocalShift::Early,
    LocalShift::Late,
    LocalShift::Day,
    LocalShift::Night,
];

impl LocalShift {
    /// Returns the shift's schedule in a territory. Only early, day and split shifts close on
    /// public holidays.
    pub(crate) fn build_schedule(self, home: &Territory) -> Schedule {
        let work = select_days(|day| !home.weekend.contains(&day));
        let (name, week) = match self {
            Self::Early => ("early", vec![build_shift(&work, 6, 14)]),
            Self::Day => ("day", vec![build_shift(&work, 9, 17)]),
            Self::Split => (
                "split",
                vec![build_shift(&work, 9, 13), build_shift(&work, 16, 20)],
            ),
            Self::Late => ("late", vec![build_shift(&work, 14, 22)]),
            Self::Night => {
                let eves = select_days(|day| work.contains(&day.next()));
                ("night", vec![build_shift(&eves, 22, 6)])
            }
            Self::Weekend => ("weekend", vec![build_shift(&home.weekend, 8, 20)]),
            Self::WeekendNight => {
                let nights = select_days(|day| !work.contains(&day) || !work.contains(&day.next()));
                ("weekend-night", vec![build_shift(&nights, 20, 8)])
            }
        };

        let mut schedule = Schedule {
            id: format!("{}-{name}", home.code.to_lowercase()),
            time_zone: home.zone_name.clone(),
            week,
            ..Default::default()
        };
        if matches!(self, Self::Early | Self::Day | Self::Split) {
            schedule.holidays = home.holidays.iter().map(Date::to_string).collect();
        }
        if matches!(self, Self::Day) {
            schedule.exceptions = list_short_days(home);
        }
        schedule
    }
}

/// Returns the days of the week that pass `filter`, from Monday.
pub(crate) fn select_days(filter: impl Fn(Weekday) -> bool) -> Vec<Weekday> {
    let week = Weekday::Monday.cycle_forward().take(7);
    week.filter(|day| filter(*day)).collect()
}

/// Builds a shift between two full hours.
pub(crate) fn build_shift(days: &[Weekday], from: u8, to: u8) -> WeeklyShift {
    WeeklyShift {
        days: days.iter().map(|day| format_day(*day).to_owned()).collect(),
        from: format!("{from:02}:00"),
        to: format!("{to:02}:00"),
    }
}

/// Returns exceptions that end Christmas Eve and New Year's Eve at 13:00 if a holiday follows.
fn list_short_days(home: &Territory) -> Vec<ScheduleException> {
    let holidays = home.holidays.iter();
    let feasts = holidays.filter(|d| (d.month(), d.day()) == (12, 25) || d.day_of_year() == 1);
    let eves = feasts.filter_map(|d: &Date| d.yesterday().ok());

    eves.filter(|d| d.year() >= 2026 && !home.is_day_off(*d))
        .map(|date| ScheduleException {
            date: date.to_string(),
            hours: vec![Hours {
                from: "09:00".to_owned(),
                to: "13:00".to_owned(),
            }],
        })
        .collect()
}

/// Returns true if a generated schedule is open at `at`, by local wall clock.
///
/// An hour repeated by a clock change is open twice. That suffices for simulated people; the
/// node's calendar is exact.
pub fn is_open(schedule: &Schedule, zone: &TimeZone, at: Timestamp) -> bool {
    let local = zone.to_datetime(at);
    // Times in the form HH:MM sort as text.
    let now = &*format!("{:02}:{:02}", local.hour(), local.minute());

    let today = list_hours(schedule, local.date());
    if today
        .into_iter()
        .any(|(from, to)| from <= now && (now < to || to <= from))
    {
        return true;
    }

    let yesterday = local.date().yesterday().into_iter();
    yesterday
        .flat_map(|date| list_hours(schedule, date))
        .any(|(from, to)| to <= from && now < to)
}

/// Returns the start and end of each shift that starts on a local date.
fn list_hours(schedule: &Schedule, date: Date) -> Vec<(&str, &str)> {
    let text = date.to_string();
    if let Some(exception) = schedule.exceptions.iter().find(|e| e.date == text) {
        return exception.hours.iter().map(|h| (&*h.from, &*h.to)).collect();
    }
    if schedule.holidays.contains(&text) {
        return Vec::new();
    }

    let day = format_day(date.weekday());
    let shifts = schedule
        .week
        .iter()
        .filter(|s| s.days.iter().any(|d| d == day));
    shifts.map(|s| (&*s.from, &*s.to)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::Demographics;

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
    fn first_five_shifts_cover_the_week() {
        let world = Demographics::load().expect("the crate's data");
        // Sample at half past each hour from Monday 2026-06-15 00:00 UTC. That week has no clock
        // changes.
        let begin = 1_781_481_600_000;
        for home in world.territories() {
            let crew = SHIFTS[..5].iter().map(|shift| Schedule {
                holidays: Vec::new(),
                ..shift.build_schedule(home)
            });
            let crew: Vec<Schedule> = crew.collect();
            for hour in 0..168 {
                let at = Timestamp::from_millisecond(begin + hour * 3_600_000 + 1_800_000);
                let at = at.expect("an instant");
                let works = |s: &Schedule| is_open(s, &home.time_zone, at);
                assert!(crew.iter().any(works), "{}: no agent at {at}", home.code);
            }
        }
    }
}
