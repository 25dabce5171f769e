use super::*;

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

fn import(text: &str) -> IcalImport {
    let imported = holidays_from(text.as_bytes(), date("2026-11-25"), 400);
    imported.unwrap_or_else(|e| panic!("{text}: {e}"))
}

fn import_events(events: &[&str]) -> IcalImport {
    import(&ical_file(events))
}

fn dates(events: &[&str]) -> Vec<String> {
    let dates = import_events(events).dates.into_iter();
    dates
        .map(|(date, name)| format!("{date} {name}").trim_end().to_owned())
        .collect()
}

fn list_skipped(imported: &IcalImport) -> Vec<(&str, SkipReason)> {
    let notes = imported.notes.iter();
    notes.map(|n| (n.name.as_str(), n.reason)).collect()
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
            "2027-01-03 Other, Two",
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
            "FREQ=YEARLY;INTERVAL=1;BYDAY=4TH;BYMONTH=11;",
            vec!["2026-11-26", "2027-11-25"],
        ),
        (
            "FREQ=YEARLY;BYDAY=MO;BYMONTH=5;BYSETPOS=-1",
            vec!["2027-05-31"],
        ),
        (
            "FREQ=YEARLY;BYSETPOS=1;BYDAY=MO;BYMONTH=9",
            vec!["2027-09-06"],
        ),
        ("FREQ=YEARLY;BYMONTH=7;BYMONTHDAY=4", vec!["2027-07-04"]),
        // Matches no day.
        ("FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30", vec![]),
    ] {
        let event = format!("UID:1\nDTSTART;VALUE=DATE:20201225\nRRULE:{rule}");
        assert_eq!(dates(&[&event]), expected, "{rule}");
    }
    let also = "UID:1\nDTSTART;VALUE=DATE:20261225\nRDATE;VALUE=DATE:20270102,20270103\nEXDATE;VALUE=DATE:20270103";
    assert_eq!(dates(&[also]), ["2026-12-25", "2027-01-02"]);
    // The rule ends before it starts, so only the start remains.
    let early = "UID:1\nDTSTART;VALUE=DATE:20261225\nRRULE:FREQ=YEARLY;UNTIL=20200101";
    assert_eq!(dates(&[early]), ["2026-12-25"]);
}

#[test]
fn rejects_an_incomplete_file() {
    let from = date("2026-11-25");
    for (text, expected) in [
        ("", IcalError::NotCalendar),
        ("<html>", IcalError::NotCalendar),
        ("BEGIN:VEVENT\nEND:VEVENT\n", IcalError::NotCalendar),
        ("BEGIN:VCALENDAR\nVERSION:2.0\n", IcalError::Incomplete),
    ] {
        assert_eq!(holidays_from(text.as_bytes(), from, 400), Err(expected));
    }

    for (file, days) in [(Vec::new(), 0), (vec![b' '; BYTES_MAX + 1], 400)] {
        assert!(matches!(
            holidays_from(&file, from, days),
            Err(IcalError::Calendar(CalendarError::OutOfBounds { .. }))
        ));
    }
}

/// Each skipped event is paired with a holiday, which must still be imported.
#[test]
fn an_unreadable_event_becomes_a_note() {
    use SkipReason::{InvalidDate, Timed, UnsupportedRule};

    for (properties, reason) in [
        ("UID:1", InvalidDate),
        ("DTSTART:tomorrow", InvalidDate),
        ("DTSTART:20270102\nDTEND:20270101", InvalidDate),
        ("DTSTART:20270101\nDURATION:a day", InvalidDate),
        ("DTSTART;TZID=\"a:b\":20270101T090000", Timed),
        ("DTSTART:20270101T090000\nRRULE:FREQ=WEEKLY", Timed),
        ("DTSTART:20270101\nRRULE:FREQ=WEEKLY", UnsupportedRule),
        (
            "DTSTART:20270101\nRRULE:FREQ=YEARLY;BYMONTH=1;BYDAY=MO,TU;BYSETPOS=1",
            UnsupportedRule,
        ),
        (
            "DTSTART:20270101\nRRULE:FREQ=YEARLY;INTERVAL=2",
            UnsupportedRule,
        ),
        (
            "DTSTART:20270101\nRRULE:FREQ=YEARLY;BYDAY=20MO",
            UnsupportedRule,
        ),
        (
            "DTSTART:20270101\nRRULE:FREQ=YEARLY;BYMONTH=1;BYDAY=éU",
            UnsupportedRule,
        ),
    ] {
        let event = format!("SUMMARY:Odd\n{properties}");
        let imported = import_events(&["DTSTART:20270104\nSUMMARY:Holiday", &event]);

        assert_eq!(imported.dates, [(date("2027-01-04"), "Holiday".to_owned())]);
        assert_eq!(list_skipped(&imported), [("Odd", reason)], "{event}");
        assert_eq!(imported.notes[0].line, 8);
    }
}

#[test]
fn events_that_do_not_matter_are_not_reported() {
    for event in [
        "DTSTART:20200101T090000\nDTEND:20200101T100000",
        "DTSTART:20200101\nTRANSP:TRANSPARENT",
        "DTSTART:tomorrow\nSTATUS:CANCELLED",
    ] {
        assert_eq!(import_events(&[event]), IcalImport::default(), "{event}");
    }
}

#[test]
fn ignores_the_properties_of_an_alarm() {
    let event =
        "BEGIN:VALARM\nDURATION:P3D\nSUMMARY:Ring\nEND:VALARM\nDTSTART:20270101\nSUMMARY:New Year";
    assert_eq!(dates(&[event]), ["2027-01-01 New Year"]);
}

#[test]
fn reads_split_and_invalid_utf_8() {
    let mut text = ical_file(&["DTSTART;VALUE=DATE:20270101\nSUMMARY:Año"]).into_bytes();
    // Folded between the two bytes of a character.
    let cut = text.iter().position(|b| *b == 0xc3).unwrap() + 1;
    text.splice(cut..cut, *b"\r\n ");
    let name = |text: &[u8]| {
        let imported = holidays_from(text, date("2026-11-25"), 400).unwrap();
        imported.dates[0].1.clone()
    };
    assert_eq!(name(&text), "Año");
    text.splice(cut - 1..cut + 4, [0xf1]);
    assert_eq!(name(&text), "A\u{fffd}o");
}

#[test]
fn files_of_calendar_programs() {
    let outlook = include_str!("../../testdata/windows-zone.ics");
    let imported = import(outlook);
    assert_eq!(
        imported.dates,
        [(date("2027-03-29"), "Easter Monday".to_owned())]
    );
    assert_eq!(list_skipped(&imported), [("Training", SkipReason::Timed)]);

    let newline = import(include_str!("../../testdata/odd-newline.ics"));
    let days: Vec<_> = newline.dates.iter().map(|(date, _)| *date).collect();
    assert_eq!(days, ["2027-05-03", "2027-05-04", "2027-05-05"].map(date));
    assert!(newline.notes.is_empty());
}

#[test]
fn observances_and_free_events_stay_open_and_are_listed() {
    let google = import(include_str!("../../testdata/observance.ics"));
    assert_eq!(
        google.dates,
        [(date("2027-05-31"), "Memorial Day".to_owned())]
    );
    assert_eq!(
        list_skipped(&google),
        [("St. Patrick's Day", SkipReason::Observance)]
    );

    let german = import_events(&[
        "UID:20270101_a@google.com\nDTSTART;VALUE=DATE:20270101\nSUMMARY:Neujahr\nTRANSP:TRANSPARENT\nDESCRIPTION:Gesetzlicher Feiertag",
        "UID:20270214_b@google.com\nDTSTART;VALUE=DATE:20270214\nSUMMARY:Valentinstag\nTRANSP:TRANSPARENT\nDESCRIPTION:Gedenktag\\nWenn Sie Gedenktage ausblenden möchten\\, rufen Sie die Google Kalender-Einstellungen auf",
        "UID:e\nDTSTART;VALUE=DATE:20271225\nDTEND;VALUE=DATE:20271227\nSUMMARY:Christmas\nTRANSP:TRANSPARENT",
    ]);
    assert_eq!(german.dates, [(date("2027-01-01"), "Neujahr".to_owned())]);
    assert_eq!(
        list_skipped(&german),
        [
            ("Valentinstag", SkipReason::Observance),
            ("Christmas", SkipReason::Free)
        ]
    );
}
