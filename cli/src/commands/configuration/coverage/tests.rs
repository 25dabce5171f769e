use jiff::Timestamp;
use meridian_calendar::Span;
use meridian_proto::livechat::v1 as api;
use meridian_time::{Millis, UtcTime};

use meridian_roster::coverage::CoverageSlot;

use super::model::{self};
use crate::config_file::{ConfigFile, expand_teams};

/// New York's night shift ends when London's day starts, except between their DST changes.
const ATLANTIC: &str = r#"
regions:
  - {id: eu, time_zone: Europe/London, schedule: london}
  - {id: us, time_zone: America/New_York, schedule: new-york}
schedules:
  - id: london
    time_zone: Europe/London
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "09:00", to: "17:00"}]
    holidays: ["2026-12-25"]
  - id: new-york
    time_zone: America/New_York
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "22:00", to: "04:00"}]
  - id: opening
    time_zone: UTC
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "07:00", to: "10:00"}]
queues:
  - {id: support, schedule: opening}
agents:
  - {id: lee, name: Lee, region: eu, schedule: london, languages: [{language: en-GB, level: native}], queues: [support], capacity: 1}
  - {id: max, name: Max, region: us, schedule: new-york, languages: [{language: en-US, level: fluent}], queues: [support], capacity: 1}
  - {id: noa, name: Noa, region: us, languages: [{language: en, level: native}, {language: he, level: native}], queues: [support], capacity: 1}
  - {id: pia, name: Pia, region: eu, schedule: london, languages: [{language: pt-PT, level: native}, {language: zh-TW, level: working}], queues: [support], capacity: 1}
  - {id: rui, name: Rui, region: us, schedule: new-york, languages: [{language: pt-BR, level: fluent}], queues: [support], capacity: 1}
"#;

fn parse_config(text: &str) -> api::Configuration {
    ConfigFile::parse("config.yaml", text)
        .unwrap()
        .configuration
}

fn ms(text: &str) -> UtcTime {
    UtcTime::from_millis(text.parse::<Timestamp>().unwrap().as_millisecond())
}

fn format_time(at: UtcTime) -> String {
    Timestamp::from_millisecond(at.as_millis())
        .unwrap()
        .strftime("%m-%d %H:%M")
        .to_string()
}

/// Formats each gap of the first queue as `FROM-TO ONLY NEXT@WHEN`.
fn gaps(
    config: &api::Configuration,
    language: &str,
    from: &str,
    days: i64,
    thin: bool,
) -> Vec<String> {
    let start = ms(from);
    let schedules = model::resolve_schedules(config, start).unwrap();
    let cover = model::queue_coverage(config, &schedules, &config.queues[0]).unwrap();
    let of = cover.languages.iter().find(|l| l.label == language);
    let window = Span {
        start,
        end: start + days * Millis::DAY,
    };
    let gaps = of.unwrap().gaps(cover.open, window, thin).into_iter();
    gaps.map(|gap| {
        let only = gap.only.unwrap_or("nobody");
        let next = gap
            .next
            .map(|(at, agent)| format!("{}@{}", agent.id, format_time(at)));
        let (from, to) = (format_time(gap.span.start), format_time(gap.span.end));
        format!("{from}-{to} {only} {}", next.unwrap_or_default())
    })
    .collect()
}

#[test]
fn an_hour_is_uncovered_only_between_the_clock_changes() {
    let config = parse_config(ATLANTIC);
    let spring = gaps(&config, "en", "2026-02-20T00:00Z", 60, false);
    assert_eq!(spring.len(), 21, "{spring:?}");
    assert_eq!(spring[0], "03-08 08:00-03-08 09:00 nobody lee@03-08 09:00");
    assert_eq!(spring[20], "03-28 08:00-03-28 09:00 nobody lee@03-28 09:00");
    let autumn = gaps(&config, "en", "2026-10-01T00:00Z", 60, false);
    assert_eq!(autumn.len(), 7, "{autumn:?}");
    assert_eq!(autumn[0], "10-25 08:00-10-25 09:00 nobody lee@10-25 09:00");
    assert_eq!(autumn[6], "10-31 08:00-10-31 09:00 nobody lee@10-31 09:00");
}

#[test]
fn an_offer_cutoff_leaves_a_gap_before_the_next_shift() {
    let with_cutoff = |zone: &str, cutoff: &str| {
        let line = format!("    time_zone: {zone}\n");
        parse_config(&ATLANTIC.replace(&line, &format!("{line}    offer_cutoff: {cutoff}\n")))
    };
    let day = "2026-01-13T00:00Z";

    for (cutoff, from) in [("10m", "08:50"), ("1m", "08:59"), ("90m", "07:30")] {
        let config = with_cutoff("America/New_York", cutoff);
        let gap = format!("01-13 {from}-01-13 09:00 nobody lee@01-13 09:00");
        assert_eq!(gaps(&config, "en", day, 1, false), [gap]);
    }
    // London's cutoff comes after the queue has closed.
    let config = with_cutoff("Europe/London", "10m");
    assert!(gaps(&config, "en", day, 1, false).is_empty());
}

#[test]
fn the_example_team_covers_english_from_monday_to_friday() {
    let example = include_str!("../../../../../deploy/examples/team.yaml");
    let config = expand_teams(&parse_config(example)).unwrap();

    // Winter, summer, and the weeks between the clock changes of Denver and Lisbon.
    for monday in ["2026-01-12", "2026-03-16", "2026-07-13", "2026-10-26"] {
        let found = gaps(&config, "en", &format!("{monday}T00:00Z"), 5, false);
        assert!(found.is_empty(), "{found:?}");
    }
}

#[test]
fn a_holiday_leaves_a_gap_that_ends_when_the_queue_closes() {
    let config = parse_config(ATLANTIC);
    assert_eq!(
        gaps(&config, "en", "2026-12-20T00:00Z", 10, false),
        ["12-25 09:00-12-25 10:00 nobody max@12-26 03:00"]
    );
}

#[test]
fn exceptions_count_and_a_window_cuts_an_overnight_shift() {
    let closed = ATLANTIC.replace(
        "    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: \"22:00\"",
        "    exceptions: [{date: \"2026-01-13\", hours: [{from: \"23:30\", to: \"02:00\"}]}]\n    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: \"22:00\"",
    );
    let mut config = parse_config(&closed);
    config.queues[0].schedule.clear();
    // The shift of the 12th extends into the window. The shift of the 13th is shorter, and London
    // closes at 17:00.
    assert_eq!(
        gaps(&config, "en", "2026-01-13T08:00Z", 1, false),
        [
            "01-13 17:00-01-14 04:30 nobody max@01-14 04:30",
            "01-14 07:00-01-14 08:00 nobody lee@01-14 09:00",
        ]
    );
}

#[test]
fn one_agent_alone_is_thin_and_never_a_gap() {
    let config = parse_config(ATLANTIC);
    assert_eq!(
        gaps(&config, "en", "2026-01-13T00:00Z", 1, true),
        [
            "01-13 07:00-01-13 09:00 max lee@01-13 09:00",
            "01-13 09:00-01-13 10:00 lee max@01-14 03:00",
        ]
    );
}

#[test]
fn languages_are_grouped_and_must_be_spoken_well_enough() {
    let mut config = parse_config(ATLANTIC);
    let at = ms("2026-01-13T00:00Z");
    let schedules = model::resolve_schedules(&config, at).unwrap();
    let languages = |config: &api::Configuration| -> Vec<String> {
        let cover = model::queue_coverage(config, &schedules, &config.queues[0]).unwrap();
        let lines = cover.languages.iter().map(|l| {
            let whenever = l.unscheduled.join(",");
            format!("{} {} {whenever}", l.label, l.has_scheduled_agents())
        });
        lines.collect()
    };
    // Regional varieties count as one language. The level `working` is below the required `fluent`.
    assert_eq!(
        languages(&config),
        ["en true noa", "he false noa", "pt true ", "zh-Hant false "]
    );
    config.queues[0].steps = vec![api::RelaxationStep {
        language_level: api::LanguageLevel::Working as i32,
        regions: vec!["eu".to_owned()],
        ..Default::default()
    }];
    assert_eq!(
        languages(&config),
        ["en true ", "he false ", "pt true ", "zh-Hant true "]
    );
}

#[test]
fn groups_recurring_gaps_in_the_best_zone() {
    let lunch = ATLANTIC
        .replace(
            "from: \"09:00\", to: \"17:00\"}]",
            "from: \"09:00\", to: \"12:00\"}, {days: [mon, tue, wed, thu, fri], from: \"13:00\", to: \"17:00\"}]",
        )
        .replace(
            "time_zone: UTC\n    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: \"07:00\", to: \"10:00\"}]",
            "time_zone: Europe/London\n    week: [{days: [mon, tue, wed, thu, fri], from: \"09:00\", to: \"17:00\"}]",
        );
    let config = parse_config(&lunch);
    let start = ms("2026-01-01T00:00Z");
    let schedules = model::resolve_schedules(&config, start).unwrap();
    let cover = model::queue_coverage(&config, &schedules, &config.queues[0]).unwrap();
    let window = Span {
        start,
        end: start + Millis::from_days(365),
    };
    let gaps = cover.languages[0].gaps(cover.open, window, false);
    let lines = |zones: &[&str]| -> Vec<String> {
        let zones: Vec<_> = zones.iter().map(|z| (*z).to_owned()).collect();
        let lines = super::weekly::group_gaps(&gaps, &zones).into_iter();
        let line = |l: super::weekly::RecurringGap| {
            let times = l.gaps.len();
            format!("{} {} {} {times}", l.days, l.hours, l.time_zone)
        };
        lines.map(line).collect()
    };
    assert_eq!(
        lines(&["UTC", "Europe/London"]),
        [
            // Christmas, when London has its holiday and the queue is open.
            "Fri 09:00-17:00 Europe/London 1",
            "Mon-Fri 12:00-13:00 Europe/London 260",
        ]
    );
    assert_eq!(lines(&["UTC"]).len(), 3);
}

#[test]
fn slot_has_the_minimum_while_open() {
    let config = parse_config(ATLANTIC);
    let start = ms("2026-03-10T06:00Z");
    let schedules = model::resolve_schedules(&config, start).unwrap();
    let cover = model::queue_coverage(&config, &schedules, &config.queues[0]).unwrap();
    let window = Span {
        start,
        end: start + Millis::DAY / 4,
    };
    let slots = cover.languages[0].slots(cover.open, window, 3);
    let slot = |agents, open| CoverageSlot { agents, open };
    assert_eq!(slots, [slot(1, true), slot(0, true), slot(1, false)]);
}

#[test]
fn sun_order_matches_the_routing_core() {
    let config = parse_config(ATLANTIC);
    let order = |at: &str| {
        let schedules = model::resolve_schedules(&config, ms(at)).unwrap();
        model::sun_order(&config, &schedules, ms(at)).unwrap()
    };
    assert_eq!(order("2026-01-13T10:00Z"), ["eu", "us"]);
    assert_eq!(order("2026-01-13T04:00Z"), ["us", "eu"]);
    assert_eq!(order("2026-01-13T18:00Z"), ["us", "eu"], "begins sooner");
}

#[test]
fn parses_instants_and_dates() {
    for text in ["2026-12-25", "2026-12-25T00:00Z", "2026-12-25T01:00+01:00"] {
        let at = super::parse_instant(text).unwrap();
        assert_eq!(at.to_string(), "2026-12-25T00:00:00Z", "{text}");
    }
    for text in ["1969-12-31", "noon", "2026-12-25T00:00", "9001-01-01"] {
        assert!(super::parse_instant(text).is_err(), "{text}");
    }
}
