//! Fuzzes working hours: iCalendar files and plans in unusual time zones.

use std::collections::BTreeMap;

use jiff::ToSpan as _;
use jiff::civil::{Date, Time, Weekday};
use meridian_calendar::ical::{IcalError, list_entries};
use meridian_calendar::preview::{clock_changes, preview_days, total_open_ms};
use meridian_calendar::{
    CalendarError, ClosedPeriod, Span, WeeklyPlan, WeeklyShift, WorkingHours, zone,
};
use meridian_cli::config_file::calendar::parse_schedule;
use meridian_proto::livechat::v1 as api;
use meridian_time::{Millis, UtcTime};

use crate::assert_names_field;
use crate::source::FuzzInput;

/// Unusual zones: fractional offsets, a midnight or half-hour clock change, a skipped date and
/// negative daylight saving time.
const ZONES: [&str; 8] = [
    "UTC",
    "Europe/Lisbon",
    "Asia/Kathmandu",
    "America/Sao_Paulo",
    "Australia/Lord_Howe",
    "Pacific/Apia",
    "Europe/Dublin",
    "no/such",
];

fn check_calendar_error(error: &CalendarError) {
    let (field, problem) = error.field_and_problem();
    assert_names_field(&field, error);
    assert!(!problem.is_empty(), "{error}");
}

fn check_ordered(spans: &[Span]) {
    assert!(spans.iter().all(|s| s.start < s.end), "{spans:?}");
    assert!(spans.is_sorted_by(|a, b| a.end < b.start), "{spans:?}");
}

fn gen_date(source: &mut FuzzInput<'_>) -> Date {
    let start = match source.below(16) {
        13 => Date::MAX,
        14 => Date::MIN,
        15 => Date::constant(2011, 12, 20),
        _ => Date::constant(2026, 3, 20),
    };
    let days = i64::from(source.u64() as u8);
    start.saturating_add(days.days())
}

/// Checks that all resolved spans are ordered and consistent.
fn check_spans(hours: &WorkingHours, from: Date) {
    let at = from.to_zoned_datetime(jiff::tz::TimeZone::UTC);
    let from_ms = at.map_or(i64::MAX, |at| at.timestamp().as_millisecond());
    let all = [
        hours.resolve(UtcTime::from_millis(from_ms), 14),
        hours.plan.resolve(UtcTime::from_millis(from_ms), 14),
    ];
    for spans in &all {
        match spans {
            Ok(spans) => check_ordered(spans),
            Err(error) => check_calendar_error(error),
        }
    }
    if let [Ok(open), Ok(shifts)] = &all {
        let within = |s: &Span| shifts.iter().any(|w| w.start <= s.start && s.end <= w.end);
        assert!(open.iter().all(within), "a span lies outside all shifts");
    }
    match preview_days(hours, from, 14) {
        Ok(days) => assert!((Millis::ZERO..=Millis::from_days(16)).contains(&total_open_ms(&days))),
        Err(error) => check_calendar_error(&error),
    }
}

/// Fuzzes the import of one year from an iCalendar file.
pub fn ical(data: &[u8]) {
    let (head, file) = data.split_at(data.len().min(2));
    let mut source = FuzzInput::new(head);
    let from = match source.below(8) {
        6 => Date::MAX,
        7 => Date::MIN,
        n => Date::constant(2021 + n as i16, 6, 1),
    };
    let days: u32 = 366;
    match list_entries(
        file,
        &zone("Australia/Lord_Howe").expect("a zone"),
        from,
        days,
    ) {
        Ok(listing) => {
            let periods = listing.entries.iter().map(|entry| &entry.period);
            assert!(periods.clone().is_sorted_by_key(|period| period.start()));
            let window = from..from.saturating_add(i64::from(days).days());
            let mut dates = periods.flat_map(|period| period.dates());
            assert!(dates.all(|date| window.contains(date)));
        }
        Err(IcalError::NotCalendar | IcalError::Incomplete | IcalError::TooManyEvents) => {}
        Err(IcalError::Calendar(error)) => check_calendar_error(&error),
    }
}

fn gen_time(source: &mut FuzzInput<'_>) -> Time {
    let minute = source.choose(&[0, 30, 15, 59]);
    Time::constant(source.below(24) as i8, minute, 0, 0)
}

fn gen_shift(source: &mut FuzzInput<'_>) -> WeeklyShift {
    let day = Weekday::Monday.wrapping_add(source.below(7) as i64);
    WeeklyShift {
        day,
        start: gen_time(source),
        end: gen_time(source),
    }
}

fn gen_closure(source: &mut FuzzInput<'_>) -> ClosedPeriod {
    let from = gen_date(source).to_datetime(gen_time(source));
    let to = match source.once_in(8) {
        true => gen_date(source).to_datetime(gen_time(source)),
        false => from.saturating_add((1 + source.below(100) as i64).hours()),
    };
    ClosedPeriod {
        from,
        to,
        reason: "x".repeat(source.choose(&[0, 1, 200, 201])),
    }
}

/// Fuzzes the resolution of a plan with breaks, exceptions and closures.
pub fn plan(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let from = gen_date(&mut source);
    let plan = WeeklyPlan {
        time_zone: source.choose(&ZONES).to_owned(),
        week: source.vec_of(10, gen_shift),
        holidays: source.vec_of(4, gen_date).into_iter().collect(),
        exceptions: source
            .vec_of(4, |s| {
                (gen_date(s), s.vec_of(3, |s| (gen_time(s), gen_time(s))))
            })
            .into_iter()
            .collect::<BTreeMap<_, _>>(),
    };
    let hours = WorkingHours {
        plan,
        breaks: source.vec_of(4, gen_shift),
        closures: source.vec_of(4, gen_closure),
    };
    check_spans(&hours, from);
    if let Ok(zone) = zone(&hours.plan.time_zone) {
        match clock_changes(&zone, from, 400) {
            Ok(changes) => {
                assert!(changes.is_sorted_by(|a, b| a.at < b.at));
                assert!(changes.iter().all(|c| c.from != c.to));
            }
            Err(error) => check_calendar_error(&error),
        }
    }
    let read = parse_schedule(&to_schedule(&hours));
    // A local time in the API has four digits for the year, and minutes.
    let representable = |c: &ClosedPeriod| {
        let (from, to) = (c.from.year(), c.to.year());
        from >= 0 && to >= 0 && c.to.second() == 0
    };
    if hours.validate().is_ok() && hours.closures.iter().all(representable) {
        let read = read.expect("valid hours round-trip");
        let (mut again, mut hours) = (read.hours, hours);
        for week in [
            &mut again.plan.week,
            &mut again.breaks,
            &mut hours.plan.week,
            &mut hours.breaks,
        ] {
            week.sort_by_key(|s| (s.day.to_monday_zero_offset(), s.start));
        }
        assert_eq!(again, hours);
    }
}

fn to_schedule(hours: &WorkingHours) -> api::Schedule {
    let plan = &hours.plan;
    let exceptions = plan
        .exceptions
        .iter()
        .map(|(date, spans)| api::ScheduleException {
            date: date.to_string(),
            hours: spans
                .iter()
                .map(|(start, end)| to_hours(*start, *end))
                .collect(),
        });

    api::Schedule {
        time_zone: plan.time_zone.clone(),
        week: plan.week.iter().map(to_shift).collect(),
        holidays: plan.holidays.iter().map(Date::to_string).collect(),
        exceptions: exceptions.collect(),
        breaks: hours.breaks.iter().map(to_shift).collect(),
        closures: hours.closures.iter().map(to_closure).collect(),
        ..Default::default()
    }
}

fn to_closure(period: &ClosedPeriod) -> api::ScheduleClosure {
    const MINUTE_FORMAT: &str = "%Y-%m-%dT%H:%M";

    api::ScheduleClosure {
        from: period.from.strftime(MINUTE_FORMAT).to_string(),
        to: period.to.strftime(MINUTE_FORMAT).to_string(),
        reason: period.reason.clone(),
    }
}

fn to_shift(shift: &WeeklyShift) -> api::WeeklyShift {
    const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    let api::Hours { from, to } = to_hours(shift.start, shift.end);

    api::WeeklyShift {
        days: vec![DAYS[shift.day.to_monday_zero_offset() as usize].to_owned()],
        from,
        to,
    }
}

fn to_hours(start: Time, end: Time) -> api::Hours {
    api::Hours {
        from: start.strftime("%H:%M").to_string(),
        to: end.strftime("%H:%M").to_string().replace("00:00", "24:00"),
    }
}
