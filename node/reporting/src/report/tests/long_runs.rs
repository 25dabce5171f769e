//! Proofs that need outside data or much time. Each has a target in the Makefile.

use std::process::Command;
use std::time::{Duration, Instant};

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::ReportDimension::{Agent, Day};
use meridian_proto::livechat::v1::{Presence, SurveyKind, WaitResult};
use meridian_proto::time::ToMillis as _;

use super::script::{EventScript, TARGET, TestStore, build_request};
use super::{HOUR, LATER};

fn parse_clock(text: &str) -> i64 {
    let parts = text.split(':').map(|part| part.parse::<i64>().unwrap());
    parts.fold(0, |seconds, part| seconds * 60 + part)
}

/// Feeds in the calls of the Technion's "Anonymous Bank", without customer ids and agent names.
fn load_calls(path: &str) -> TestStore {
    let mut month = EventScript::new("1999-02-01T00:00+02:00");
    let calls = std::fs::read_to_string(path).unwrap();
    for (id, line) in calls.lines().enumerate().skip(1) {
        let cells: Vec<_> = line.split_whitespace().collect();
        let day: i64 = cells[5][4..].parse().unwrap();
        let at = (day - 1) * 24 * HOUR + parse_clock(cells[6]);
        let waited = cells[11].parse().unwrap();

        let chat = month.start_chat(at, &id.to_string(), cells[4], "he");
        let chat = match cells[12] {
            "AGENT" => chat.answer(waited, "agent", cells[15].parse().unwrap()),
            "HANG" if waited > 0 => chat.wait(waited, WaitResult::Abandoned, ""),
            // The caller hung up in the voice menu, which is the bank's bot.
            "HANG" => chat.serve(0, "bot", 0, api::HandlingResult::VisitorLeft),
            _ => chat.wait(waited, WaitResult::Dismissed, ""),
        };
        chat.close(SurveyKind::Unspecified);
    }
    month.build_store(LATER)
}

fn format_figures(name: &str, m: api::ReportMetrics) -> String {
    let speed = m.speed_of_answer.unwrap();
    let [mean, median, p90] = [speed.mean, speed.median, speed.p90].map(|d| d.to_millis());
    format!(
        "{name} received={} answered={} abandoned={} service_level={:.4} abandonment={:.4} \
        mean_ms={mean} median_ms={median} p90_ms={p90}\n",
        m.received,
        m.answered,
        m.abandoned,
        m.service_level(),
        m.abandonment()
    )
}

#[test]
#[ignore = "needs the call records: make test-call-records CALLS=FILE"]
fn call_records_equal_an_independent_calculation() {
    let path = std::env::var("CALLS").expect("CALLS names the file of call records");
    let february = ["1999-02-01", "1999-02-28", "Asia/Jerusalem"];
    let report = load_calls(&path).report(&build_request(february, &[Day]));

    let mut figures = String::new();
    for row in report.rows {
        figures += &format_figures(row.key.unwrap().date(), row.metrics.unwrap());
    }
    figures += &format_figures("total", report.totals.unwrap());
    println!("{figures}");

    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/call_records.py");
    let python = Command::new("python3")
        .args([script, &path, &TARGET.to_string()])
        .output()
        .unwrap();
    assert!(python.status.success(), "{python:?}");
    assert_eq!(figures, String::from_utf8_lossy(&python.stdout));
}

/// Returns a field of /proc/self/status in MiB.
fn read_memory(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with(field)).unwrap();
    let kib: u64 = line.split_whitespace().nth(1).unwrap().parse().unwrap();
    kib / 1_024
}

#[test]
#[ignore = "needs an optimised build and minutes: make test-report-speed"]
fn month_of_a_million_chats_reports_within_a_second() {
    const CHATS_PER_DAY: i64 = 2_740;
    let days: i64 = std::env::var("DAYS").map_or(365, |days| days.parse().unwrap());
    let test = TestStore::open("2027-01-01T00:00Z");
    let mut year = EventScript::new("2027-01-01T00:00Z");
    for day in -days..0 {
        let midnight = day * 24 * HOUR;
        for agent in 0..60 {
            let agent = format!("agent{agent}");
            year.set_agent(midnight, &agent, Presence::Available, "q0", "en de");
        }
        for n in 0..CHATS_PER_DAY {
            let id = format!("{:023}", (day + days) * CHATS_PER_DAY + n);
            let language = ["en", "de", "ja", "es", "pl", "ar", "nb"][n as usize % 7];
            let queue = format!("q{}", n % 11);
            let mut chat = year.start_chat(midnight + n * 31, &id, &queue, language);
            if n % 5 == 0 {
                chat = chat.serve(3, "agent0", 30, api::HandlingResult::Transferred);
            }
            let chat = chat.answer(n % 43, &format!("agent{}", n % 60), 200 + n % 500);
            chat.close(SurveyKind::Csat).rate(SurveyKind::Csat, 4);
        }
        test.store.append_events(&year.take_events()).unwrap();
    }

    for by in [&[Day][..], &[Agent, Day]] {
        let mut request = build_request(["2026-12-01", "2026-12-31", "Europe/Oslo"], by);
        request.compare = true;
        let memory = read_memory("VmRSS");
        let started = Instant::now();
        let report = test.report(&request);
        let elapsed = started.elapsed();
        let growth = read_memory("VmHWM").saturating_sub(memory);

        let chats = report.totals.unwrap().chats;
        println!("{chats} chats and the month before, by {by:?}: {elapsed:.2?}, {growth} MiB");
        assert!(chats > 80_000 && elapsed < Duration::from_secs(1) && growth <= 256);
    }
}
