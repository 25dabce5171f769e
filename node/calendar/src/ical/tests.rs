use super::*;
use crate::WorkingHours;

fn date(text: &str) -> Date {
    text.parse().unwrap()
}

fn ical_file(events: &[&str]) -> String {
    let body: String = events
        .iter()
        .map(|e| format!("BEGIN:VEVENT\n{e}\nEND:VEVENT\n"))
        .collect();
    let text = format!("BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:-//test//EN\n{body}END:VCALENDAR\n");
    text.replace('\n', "\r\n")
}

fn import(text: &str, zone: &str) -> IcalImport {
    let imported = holidays_from(text.as_bytes(), date("2026-11-25"), 400, zone);
    imported.unwrap_or_else(|e| panic!("{text}: {e}"))
}

fn import_events(events: &[&str]) -> IcalImport {
    import(&ical_file(events), "Europe/London")
}

fn dates(events: &[&str]) -> Vec<String> {
    let dates = import_events(events).dates.into_iter();
    dates
        .map(|(date, name)| format!("{date} {name}").trim_end().to_owned())
        .collect()
}

fn closures(events: &[&str], zone: &str) -> Vec<String> {
    let closures = import(&ical_file(events), zone).closures.into_iter();
    closures
        .map(|c| format!("{} {} {}", c.from, c.to, c.reason))
        .collect()
}

fn import_error(text: &str) -> String {
    holidays_from(text.as_bytes(), date("2026-11-25"), 400, "Europe/London")
        .unwrap_err()
        .to_string()
}

fn notes(imported: &IcalImport) -> Vec<String> {
    imported.notes.iter().map(IcalNote::to_string).collect()
}

#[test]
fn whole_days_are_holidays() {
    assert_eq!(
        dates(&[
            "UID:1\nDTSTART;VALUE=DATE:20261225\nDTEND;VALUE=DATE:20261227\nSUMMARY:Christmas\\, both days",
            "UID:2\nDTSTART;VALUE=DATE:20270101\nSUMMARY:New Year",
            "UID:3\nDTSTART:20270102\nDTEND:20270102\nSUMMARY:Ends on its day",
            "UID:4\nDTSTART;VALUE=DATE:20270103\nDURATION:P2D\nSUMMARY:Two",
            "UID:5\nDTSTART;VALUE=DATE:20270103\nSUMMARY:Other",
            "UID:6\nDTSTART;VALUE=DATE:20270110\nSTATUS:CANCELLED\nSUMMARY:Not",
            "UID:7\nDTSTART;VALUE=DATE:20200101\nSUMMARY:Past",
        ]),
        [
            "2026-12-25 Christmas, both days",
            "2026-12-26 Christmas, both days",
            "2027-01-01 New Year",
            "2027-01-02 Ends on its day",
            "2027-01-03 Two, Other",
            "2027-01-04 Two",
        ]
    );
    // The window clips a long event.
    let long = "UID:1\nDTSTART;VALUE=DATE:20261101\nDTEND;VALUE=DATE:20261127";
    assert_eq!(dates(&[long]), ["2026-11-25", "2026-11-26"]);
}

#[test]
fn imports_moved_instances() {
    // A yearly day that each year's instance moves, as programs write Easter Monday.
    let series = "UID:e\nDTSTART;VALUE=DATE:20260406\nRRULE:FREQ=YEARLY\nEXDATE;VALUE=DATE:20280406\nSUMMARY:Easter Monday";
    let moved = "UID:e\nRECURRENCE-ID;VALUE=DATE:20270406\nDTSTART;VALUE=DATE:20270329\nSUMMARY:Easter Monday";
    assert_eq!(dates(&[series, moved]), ["2027-03-29 Easter Monday"]);
    assert_eq!(
        dates(&[moved, series]),
        ["2027-03-29 Easter Monday"],
        "in either order"
    );
    let cancelled =
        "UID:e\nRECURRENCE-ID;VALUE=DATE:20270406\nDTSTART;VALUE=DATE:20270406\nSTATUS:CANCELLED";
    assert_eq!(dates(&[series, cancelled]), [""; 0]);
    assert_eq!(dates(&[series]), ["2027-04-06 Easter Monday"]);
}

#[test]
fn rules_are_followed_and_bounded() {
    for (rule, expected) in [
        ("FREQ=YEARLY", vec!["2026-12-25", "2027-12-25"]),
        ("FREQ=YEARLY;COUNT=7", vec!["2026-12-25"]),
        ("FREQ=YEARLY;UNTIL=20261225", vec!["2026-12-25"]),
        ("FREQ=YEARLY;UNTIL=20261225T000000Z", vec!["2026-12-25"]),
        ("FREQ=YEARLY;UNTIL=20261224", vec![]),
        ("FREQ=YEARLY;BYMONTH=5;BYDAY=-1MO", vec!["2027-05-31"]),
        (
            "FREQ=MONTHLY;INTERVAL=6;BYMONTHDAY=-1",
            vec!["2026-12-31", "2027-06-30", "2027-12-31"][..2].to_vec(),
        ),
        // Matches no day; the search for one must end.
        ("FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30", vec![]),
        ("FREQ=YEARLY;INTERVAL=60000", vec![]),
    ] {
        let event = format!("UID:1\nDTSTART;VALUE=DATE:20201225\nRRULE:{rule}");
        assert_eq!(dates(&[&event]), expected, "{rule}");
    }
    let daily = "UID:1\nDTSTART;VALUE=DATE:19700101\nRRULE:FREQ=DAILY";
    assert_eq!(dates(&[daily]).len(), 400);
    let also = "UID:1\nDTSTART;VALUE=DATE:20261225\nRDATE;VALUE=DATE:20270102,20270103\nEXDATE;VALUE=DATE:20270103";
    assert_eq!(dates(&[also]), ["2026-12-25", "2027-01-02"]);
    // The rule ends before it starts, so only the start remains.
    let early = "UID:1\nDTSTART;VALUE=DATE:20261225\nRRULE:FREQ=DAILY;UNTIL=20200101";
    assert_eq!(dates(&[early]), ["2026-12-25"]);
}

#[test]
fn timed_events_become_closures() {
    let eve = "UID:1\nDTSTART;TZID=America/New_York:20261224T140000\nDTEND;TZID=America/New_York:20261227T000000\nSUMMARY:Christmas";
    assert_eq!(
        closures(&[eve], "America/New_York"),
        ["2026-12-24T14:00:00 2026-12-27T00:00:00 Christmas"]
    );
    assert_eq!(
        closures(&[eve], "Asia/Kolkata"),
        ["2026-12-25T00:30:00 2026-12-27T10:30:00 Christmas"]
    );
    let utc = "UID:1\nDTSTART:20270701T120000Z\nDURATION:PT1H30M\nSUMMARY:Drill";
    assert_eq!(
        closures(&[utc], "Europe/London"),
        ["2027-07-01T13:00:00 2027-07-01T14:30:00 Drill"]
    );
    let floating = "UID:1\nDTSTART:20270701T120000\nDURATION:PT1H";
    assert_eq!(
        closures(&[floating], "Asia/Kolkata"),
        ["2027-07-01T12:00:00 2027-07-01T13:00:00 "]
    );
    let path =
        "UID:1\nDTSTART;TZID=\"/example.org/2026/Europe/London\":20270701T120000\nDURATION:PT1H";
    assert_eq!(
        closures(&[path], "UTC"),
        ["2027-07-01T11:00:00 2027-07-01T12:00:00 "]
    );
    let moment = "UID:1\nDTSTART:20270701T120000";
    assert_eq!(closures(&[moment], "UTC"), [""; 0]);
}

#[test]
fn a_meeting_stays_on_its_wall_clock_across_the_change() {
    // 15:00 in New York is 20:00 UTC, later 19:00. UNTIL is in UTC, as required, and inclusive.
    let weekly = "UID:1\nDTSTART;TZID=America/New_York:20270305T150000\nDTEND;TZID=America/New_York:20270305T160000\nRRULE:FREQ=WEEKLY;UNTIL=20270319T190000Z\nEXDATE;TZID=America/New_York:20270312T150000\nSUMMARY:All hands";
    assert_eq!(
        closures(&[weekly], "UTC"),
        [
            "2027-03-05T20:00:00 2027-03-05T21:00:00 All hands",
            "2027-03-19T19:00:00 2027-03-19T20:00:00 All hands"
        ]
    );
    let moved = "UID:1\nRECURRENCE-ID:20270319T190000Z\nDTSTART:20270320T100000Z\nDURATION:PT1H\nSUMMARY:Moved";
    assert_eq!(
        closures(&[weekly, moved], "UTC"),
        [
            "2027-03-05T20:00:00 2027-03-05T21:00:00 All hands",
            "2027-03-20T10:00:00 2027-03-20T11:00:00 Moved"
        ]
    );
}

#[test]
fn an_edge_in_the_repeated_hour_closes_longer_not_shorter() {
    // The second occurrence of 01:15 to 01:45 (GMT) on 31 October 2027.
    let night = "UID:1\nDTSTART:20271031T011500Z\nDTEND:20271031T014500Z";
    assert_eq!(
        closures(&[night], "Europe/London"),
        ["2027-10-31T01:15:00 2027-10-31T02:00:00 "]
    );
    let imported = import(&ical_file(&[night]), "Europe/London");
    let hours = WorkingHours {
        plan: crate::WeeklyPlan {
            time_zone: "Europe/London".into(),
            ..crate::WeeklyPlan::default()
        },
        closures: imported.closures,
        ..WorkingHours::default()
    };
    let closed = hours.closed_spans(&hours.validate().unwrap()).unwrap();
    let at = |text: &str| text.parse::<Timestamp>().unwrap().as_millisecond();
    assert!(
        closed[0].start <= at("2027-10-31T01:15:00Z")
            && at("2027-10-31T01:45:00Z") <= closed[0].end
    );
}

#[test]
fn rejects_an_incomplete_file() {
    for (text, expected) in [
        ("", "line 1: is empty; give an iCalendar file"),
        ("<html>", "line 1: is not in iCalendar format"),
        (
            "BEGIN:VEVENT\nEND:VEVENT\n",
            "line 1: begins VEVENT outside a calendar",
        ),
        (
            "BEGIN:VCALENDAR\nEND:VEVENT\n",
            "line 2: ends VEVENT where VCALENDAR of line 1 is open",
        ),
        (
            "BEGIN:VCALENDAR\nVERSION:2.0\n",
            "line 1: begins VCALENDAR, which never ends",
        ),
        (
            &"BEGIN:VCALENDAR\n".repeat(100),
            "line 17: is nested more than 16 deep",
        ),
    ] {
        let error = import_error(text);
        assert!(error.starts_with(expected), "{text}\n{error}");
    }
    let many = vec!["UID:1\nDTSTART:20270101T090000\nDURATION:PT1H"; EVENTS_MAX + 1];
    assert_eq!(
        import_error(&ical_file(&many)),
        "file: has 20001 events; give at most 20000"
    );
    let daily: Vec<_> = (0..3)
        .map(|n| format!("UID:{n}\nDTSTART:20200101T0{n}0000\nDURATION:PT1H\nRRULE:FREQ=DAILY"))
        .collect();
    let daily: Vec<_> = daily.iter().map(String::as_str).collect();
    assert!(import_error(&ical_file(&daily)).contains("closures in these days; give at most 1000"));
    assert!(matches!(
        holidays_from(b"", date("2026-11-25"), 0, "UTC"),
        Err(IcalError::Calendar(CalendarError::OutOfBounds { .. }))
    ));
}

/// Each invalid event is paired with a holiday, which must still be imported.
#[test]
fn invalid_property_becomes_a_note() {
    let start = "DTSTART:20270101T090000";
    for (event, note) in [
        ("SUMMARY:x", "line 8: DTSTART: is missing; event ignored"),
        (
            "DTSTART:tomorrow",
            "line 9: DTSTART: 'tomorrow' is not a time such as",
        ),
        (
            "SUMMARY:a\n folded\n line\nDTSTART;TZID=Märs:20270101T090000",
            "line 12: DTSTART: time zone 'Märs' is unknown; read as the schedule's",
        ),
        ("DTSTART", "line 9: is not NAME:VALUE; ignored"),
        (
            "DTSTART;VALUE=DATE",
            "line 9: DTSTART: has no value; ignored",
        ),
        (
            &format!("{start}\nDTEND:20270101T080000"),
            "line 10: DTEND: '20270101T080000' is not an end after the start; ignored",
        ),
        (
            &format!("{start}\nDURATION:an hour"),
            "line 10: DURATION: 'an hour' is not an end after the start; ignored",
        ),
        (
            &format!("{start}\nRRULE:FREQ=SOMETIMES"),
            "line 10: RRULE: 'FREQ=SOMETIMES' is not a valid rule",
        ),
        (
            &format!("{start}\nRRULE:FREQ=DAILY;BYDAY=-éU"),
            "line 10: RRULE: 'FREQ=DAILY;BYDAY=-éU' is not a valid rule",
        ),
        (
            &format!("{start}\nRRULE:FREQ=DAILY;UNTIL=never"),
            "line 10: RRULE: 'FREQ=DAILY;UNTIL=never' ends at 'never', which is not a valid time",
        ),
        (
            &format!("{start}\nRDATE;VALUE=PERIOD:20270101T090000/PT1H"),
            "line 10: RDATE: '20270101T090000/PT1H' has a length of its own",
        ),
        (
            &format!("{start}\nRECURRENCE-ID;RANGE=THISANDFUTURE:20270101T090000"),
            "line 10: RECURRENCE-ID: changes all later instances too",
        ),
        (
            "DTSTART:16000101T090000\nRRULE:FREQ=DAILY\nDURATION:PT1H",
            "line 10: RRULE: 'FREQ=DAILY' repeats more than 50000 times",
        ),
        (
            "DTSTART:99991231T230000\nDURATION:PT9999H\nRDATE:20270101T090000",
            "",
        ),
    ] {
        let imported = import_events(&["DTSTART;VALUE=DATE:20270104\nSUMMARY:Holiday", event]);
        assert_eq!(
            imported.dates,
            [(date("2027-01-04"), "Holiday".to_owned())],
            "{event}"
        );
        let notes = notes(&imported);
        let reported = notes.iter().any(|n| n.starts_with(note));
        assert!(reported || note.is_empty() && notes.is_empty(), "{notes:?}");
    }
}

#[test]
fn events_that_do_not_matter_are_not_reported() {
    for event in [
        "DTSTART;TZID=Mars:20200101T090000\nDTEND;TZID=Mars:20200101T080000",
        "DTSTART:tomorrow\nSTATUS:CANCELLED",
        "STATUS:CANCELLED",
        "DTSTART:20270101T090000\nATTENDEE:\nX-ODD;=;;\nCLASS",
    ] {
        let imported = import_events(&[event]);
        let kept = IcalImport {
            notes: imported.notes.clone(),
            ..IcalImport::default()
        };
        assert_eq!(imported, kept, "{event}");
        // A line without a value is invalid.
        let lines = event.matches("CLASS").count();
        assert_eq!(imported.notes.len(), lines, "{event}: {:?}", imported.notes);
    }
}

#[test]
fn days_and_rules_that_are_unusual_are_read() {
    for (event, expected) in [
        ("DTSTART;VALUE=DATE:20270101\nDURATION:PT5H", "1"),
        ("DTSTART;VALUE=DATE:20270101\nDTEND:20270102T120000", "2"),
        // Longer than the window.
        (
            "DTSTART;VALUE=DATE:20200101\nDTEND;VALUE=DATE:20300101",
            "400",
        ),
        (
            "DTSTART;VALUE=DATE:20270101\nRRULE:FREQ=MONTHLY;COUNT=2\nRRULE:FREQ=DAILY;COUNT=3;",
            "4",
        ),
    ] {
        assert_eq!(dates(&[event]).len().to_string(), expected, "{event}");
    }
    let twice = "DTSTART:20270101T090000\nDURATION:PT1H\nRRULE:FREQ=DAILY;COUNT=4;BYHOUR=9,11";
    assert_eq!(
        closures(&[twice], "UTC"),
        [
            "2027-01-01T09:00:00 2027-01-01T10:00:00 ",
            "2027-01-01T11:00:00 2027-01-01T12:00:00 ",
            "2027-01-02T09:00:00 2027-01-02T10:00:00 ",
            "2027-01-02T11:00:00 2027-01-02T12:00:00 ",
        ]
    );
}

/// A zone that only the file defines, as Outlook writes it, with the rules of New York.
const CUSTOM: &str = "\
BEGIN:VTIMEZONE
TZID:Customized Time Zone
BEGIN:STANDARD
DTSTART:16010101T020000
TZOFFSETFROM:-0400
TZOFFSETTO:-0500
RRULE:FREQ=YEARLY;BYDAY=1SU;BYMONTH=11
END:STANDARD
BEGIN:DAYLIGHT
DTSTART:16010101T020000
TZOFFSETFROM:-0500
TZOFFSETTO:-0400
RRULE:FREQ=YEARLY;BYDAY=2SU;BYMONTH=3
END:DAYLIGHT
END:VTIMEZONE
";

#[test]
fn zones_are_found_by_name_or_by_definition() {
    let weekly = |zone: &str| {
        let event = format!(
            "DTSTART;TZID=\"{zone}\":20270304T150000\nDURATION:PT1H\nRRULE:FREQ=WEEKLY;COUNT=3"
        );
        let text = ical_file(&[&event]).replace("BEGIN:VEVENT", &format!("{CUSTOM}BEGIN:VEVENT"));
        let imported = import(&text, "UTC");
        assert_eq!(notes(&imported), [""; 0], "{zone}");
        imported.closures
    };
    let new_york = weekly("America/New_York");
    let hours: Vec<_> = new_york.iter().map(|c| c.from.hour()).collect();
    assert_eq!(hours, [20, 20, 19], "the clock is put forward on 14 March");
    for same in [
        "/example.org/2026/America/New_York",
        "Eastern Standard Time",
        "Customized Time Zone",
    ] {
        assert_eq!(weekly(same), new_york, "{same}");
    }
    assert_eq!(weekly("tzone://Microsoft/Utc")[0].from.hour(), 15);
}

#[test]
fn zones_are_scoped_to_their_calendar() {
    let event = "DTSTART;TZID=Office:20270104T090000\nDURATION:PT1H";
    let calendar = |offset: &str| {
        let zone = format!(
            "BEGIN:VTIMEZONE\nTZID:Office\nBEGIN:STANDARD\nDTSTART:19700101T000000\n\
             TZOFFSETFROM:{offset}\nTZOFFSETTO:{offset}\nEND:STANDARD\nEND:VTIMEZONE\nBEGIN:VEVENT"
        );
        ical_file(&[event]).replace("BEGIN:VEVENT", &zone)
    };
    let imported = import(&(calendar("+0530") + &calendar("-0300")), "UTC");
    let starts: Vec<_> = imported
        .closures
        .iter()
        .map(|c| c.from.to_string())
        .collect();
    assert_eq!(starts, ["2027-01-04T03:30:00", "2027-01-04T12:00:00"]);
}

#[test]
fn reads_split_and_invalid_utf_8() {
    let mut text = ical_file(&["DTSTART;VALUE=DATE:20270101\nSUMMARY:Año"]).into_bytes();
    // Folded between the two bytes of a character.
    let cut = text.iter().position(|b| *b == 0xc3).unwrap() + 1;
    text.splice(cut..cut, *b"\r\n ");
    let name = |text: &[u8]| {
        let imported = holidays_from(text, date("2026-11-25"), 400, "UTC").unwrap();
        imported.dates[0].1.clone()
    };
    assert_eq!(name(&text), "Año");
    text.splice(cut - 1..cut + 4, [0xf1]);
    assert_eq!(name(&text), "A\u{fffd}o");
}

#[test]
fn files_of_calendar_programs() {
    let outlook = include_str!("../../testdata/windows-zone.ics");
    let imported = import(outlook, "Europe/London");
    let closures: Vec<_> = imported.closures.iter().map(|c| (c.from, c.to)).collect();
    let noon = |day: i8| {
        let date = Date::constant(2027, 3, day);
        (date.at(12, 0, 0, 0), date.at(13, 30, 0, 0))
    };
    assert_eq!(closures, [noon(23), noon(30)]);
    assert_eq!(
        imported.dates,
        [(date("2027-03-29"), "Easter Monday".to_owned())]
    );
    assert_eq!(notes(&imported), [""; 0]);

    let newline = import(
        include_str!("../../testdata/odd-newline.ics"),
        "Europe/Berlin",
    );
    let days: Vec<_> = newline.dates.iter().map(|(date, _)| *date).collect();
    assert_eq!(days, ["2027-05-03", "2027-05-04", "2027-05-05"].map(date));
    assert_eq!(notes(&newline), ["line 16: is not NAME:VALUE; ignored"]);
}

#[test]
fn observances_and_free_events_stay_open_and_are_listed() {
    let marked = |imported: &IcalImport| -> Vec<_> {
        let all = imported.marked.iter();
        all.map(|m| format!("{} {:?} {}", m.days(), m.mark, m.name))
            .collect()
    };
    let google = import(
        include_str!("../../testdata/observance.ics"),
        "America/New_York",
    );
    assert_eq!(
        google.dates,
        [(date("2027-05-31"), "Memorial Day".to_owned())]
    );
    assert_eq!(
        marked(&google),
        [
            "2027-03-17 Observance St. Patrick's Day",
            "2027-05-31 FreeHoliday Memorial Day"
        ]
    );

    let german = import_events(&[
        "UID:20270101_a@google.com\nDTSTART;VALUE=DATE:20270101\nSUMMARY:Neujahr\nTRANSP:TRANSPARENT\nDESCRIPTION:Gesetzlicher Feiertag",
        "UID:20270214_b@google.com\nDTSTART;VALUE=DATE:20270214\nSUMMARY:Valentinstag\nTRANSP:TRANSPARENT\nDESCRIPTION:Gedenktag\\nWenn Sie Gedenktage ausblenden möchten\\, rufen Sie die Google Kalender-Einstellungen auf",
        "UID:c\nDTSTART;VALUE=DATE:20270301\nSUMMARY:Ann is away\nTRANSP:TRANSPARENT\nRRULE:FREQ=DAILY;COUNT=5",
        "UID:e\nDTSTART;VALUE=DATE:20271225\nDTEND;VALUE=DATE:20271227\nSUMMARY:Christmas\nTRANSP:TRANSPARENT",
        "UID:d\nDTSTART:20270302T120000\nDURATION:PT1H\nSUMMARY:Lunch\nTRANSP:TRANSPARENT",
    ]);
    assert_eq!(german.dates, [(date("2027-01-01"), "Neujahr".to_owned())]);
    assert_eq!(german.closures, []);
    assert_eq!(
        marked(&german),
        [
            "2027-01-01 FreeHoliday Neujahr",
            "2027-02-14 Observance Valentinstag",
            "2027-03-01 Free Ann is away",
            "2027-03-02 Free Lunch",
            "2027-12-25 to 2027-12-26 Free Christmas",
        ]
    );
}
