//! Tests of the lint findings.

use super::{daily, time};
use crate::lint::lint;
use crate::{ClosedPeriod, WeeklyPlan, WeeklyShift, WorkingHours};
use jiff::civil::{Date, Weekday};

fn date(text: &str) -> Date {
    text.parse().unwrap()
}

fn lint_messages(hours: &WorkingHours, today: &str) -> Vec<String> {
    let found = lint(hours, date(today));
    found
        .into_iter()
        .map(|f| format!("{}: {}", f.at, f.problem))
        .collect()
}

fn london_hours(start: &str, end: &str) -> WorkingHours {
    WorkingHours::from(daily("Europe/London", start, end))
}

#[test]
fn a_plain_plan_is_clean() {
    assert_eq!(
        lint_messages(&london_hours("09:00", "17:00"), "2026-11-25"),
        [""; 0]
    );
    assert_eq!(
        lint_messages(&london_hours("00:00", "00:00"), "2026-11-25"),
        [""; 0]
    );
}

#[test]
fn reports_long_shifts() {
    let mut hours = london_hours("09:00", "17:00");
    hours.plan.week[1].end = time("05:00");
    let day = vec![(time("06:00"), time("23:00"))];
    hours.plan.exceptions.insert(date("2026-12-24"), day);
    assert_eq!(
        lint_messages(&hours, "2026-11-25")[..2],
        [
            "week[1]: 09:00-05:00 lasts 20 hours",
            "exceptions[2026-12-24]: 06:00-23:00 lasts 17 hours"
        ]
    );
}

#[test]
fn reports_empty_and_invalid_plans() {
    let empty = WorkingHours::from(WeeklyPlan {
        time_zone: "UTC".into(),
        ..WeeklyPlan::default()
    });
    assert_eq!(
        lint_messages(&empty, "2026-11-25"),
        ["week: has no shifts, so it never opens"]
    );
    let found = lint(&WorkingHours::default(), date("2026-11-25"));
    assert_eq!(found[0].at, "time_zone");
    assert_eq!(found[0].problem, "'' is not an IANA time zone");
    assert_eq!(found[0].fix, "use a name such as Europe/Lisbon");
}

#[test]
fn reports_clock_changes_with_dates() {
    assert_eq!(
        lint_messages(&london_hours("01:30", "05:00"), "2026-11-25"),
        [
            "week[6]: starts at 01:30 on 2027-03-28, which the clock skips: it is 2027-03-28 02:30",
            "week[6]: starts at 01:30 on 2027-10-31, which occurs twice: the first is used",
        ]
    );
    assert_eq!(
        lint_messages(&london_hours("22:00", "01:30"), "2026-11-25"),
        [
            "week[5]: ends at 01:30 on 2027-03-28, which the clock skips: it is 2027-03-28 02:30",
            "week[5]: ends at 01:30 on 2027-10-31, which occurs twice: the first is used",
        ]
    );
    let swallowed = lint_messages(&london_hours("01:30", "02:00"), "2026-11-25");
    assert!(
        swallowed
            .contains(&"week[6]: does not happen on 2027-03-28: the clock skips it".to_owned()),
        "{swallowed:?}"
    );
}

#[test]
fn reports_redundant_dates() {
    let mut hours = london_hours("09:00", "17:00");
    hours
        .plan
        .holidays
        .extend([date("2025-12-25"), date("2025-12-26"), date("2026-12-25")]);
    let day = |start, end| vec![(time(start), time(end))];
    hours.plan.exceptions.extend([
        (date("2026-01-01"), vec![]),
        (date("2026-12-24"), day("09:00", "17:00")),
        (date("2026-12-25"), day("10:00", "11:00")),
        (date("2026-12-30"), day("20:00", "10:00")),
    ]);
    assert_eq!(
        lint_messages(&hours, "2026-11-25"),
        [
            "holidays: 2 have passed, the last on 2025-12-26",
            "exceptions[2026-01-01]: has passed",
            "exceptions[2026-12-24]: has the same hours as every Thursday",
            "exceptions[2026-12-25]: is also a holiday, which the exception overrides",
            "exceptions[2026-12-30]: the night of 2026-12-30 overlaps the hours of 2026-12-31",
        ]
    );
}

#[test]
fn reports_ineffective_shifts_and_closures() {
    let closure = |from: &str, to: &str| ClosedPeriod {
        from: from.parse().unwrap(),
        to: to.parse().unwrap(),
        reason: String::new(),
    };
    let mut hours = london_hours("09:00", "17:00");
    hours.closures = vec![
        closure("2026-01-01T00:00", "2026-01-02T00:00"),
        closure("2026-12-24T18:00", "2026-12-25T08:00"),
        closure("2026-12-24T12:00", "2026-12-24T18:00"),
    ];
    assert_eq!(
        lint_messages(&hours, "2026-11-25"),
        [
            "closures[0]: has passed",
            "closures[1]: has no effect: it overlaps no shift"
        ]
    );
    hours.closures = vec![closure("2026-11-01T00:00", "2028-11-01T00:00")];
    let all = lint_messages(&hours, "2026-11-25");
    assert!(
        all.contains(&"closures: cover every shift before 2027-12-30".to_owned()),
        "{all:?}"
    );
    assert!(all[0].starts_with("week[0]: never happens"));

    // A Friday that is a holiday each week.
    let mut hours = london_hours("09:00", "17:00");
    hours.plan.week = vec![WeeklyShift {
        day: Weekday::Friday,
        start: time("09:00"),
        end: time("12:00"),
    }];
    let mut friday = date("2026-11-27");
    while friday < date("2028-01-01") {
        hours.plan.holidays.insert(friday);
        friday = friday.checked_add(jiff::Span::new().days(7)).unwrap();
    }
    assert_eq!(
        lint_messages(&hours, "2026-11-25"),
        ["week[0]: never happens: holidays, exceptions and closures cover all its days"]
    );
}
