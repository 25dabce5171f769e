//! Tests the coverage reports of `meridian coverage`, from a file and from a node.

use std::collections::BTreeSet;

use meridian_mock_node::{MockNode, Script};
use serde_json::Value;

use crate::support::{err, meridian, out, test_config_path};

const WEEK: &str = "days: [mon, tue, wed, thu, fri, sat, sun]";

/// Writes a configuration with an always-open queue. The London and Auckland shifts may leave a
/// gap.
fn two_regions(london_until: &str) -> (tempfile::TempDir, String) {
    let agent = |id: &str, region: &str, schedule: &str, language: &str| {
        format!(
            "  - {{id: {id}, name: {id}, region: {region}{schedule}, queues: [support], capacity: 1, \
             languages: [{{language: {language}, level: native}}]}}\n"
        )
    };
    let text = format!(
        "\
regions:
  - {{id: ap, time_zone: Pacific/Auckland, schedule: auckland}}
  - {{id: eu, time_zone: Europe/London, schedule: london}}
schedules:
  - {{id: auckland, time_zone: Pacific/Auckland, week: [{{{WEEK}, from: \"08:00\", to: \"22:00\"}}]}}
  - {{id: london, time_zone: Europe/London, week: [{{{WEEK}, from: \"09:00\", to: \"{london_until}\"}}]}}
queues:
  - {{id: support}}
agents:
{}{}{}{}",
        agent("lee", "eu", ", schedule: london", "en-GB"),
        agent("kai", "ap", ", schedule: auckland", "en-NZ"),
        agent("noa", "eu", "", "en"),
        agent("ida", "eu", "", "da"),
    );
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.yaml");
    std::fs::write(&path, text).unwrap();
    let path = path.to_str().unwrap().to_owned();
    (dir, path)
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_gaps_with_next_agent_and_exits_1() {
    let (_dir, world) = two_regions("18:00");
    let args = ["coverage", "gaps", "--file", &world, "--from", "2026-01-13"];
    let output = meridian(&[&args[..], &["--days", "1"]].concat()).await;
    assert_eq!(output.status.code(), Some(1), "{}", err(&output));
    assert_eq!(
        out(&output),
        "\
QUEUE    LANGUAGE  DAYS  HOURS        TIME ZONE  TIMES  DATES       ON SHIFT  NEXT
support  en        Tue   18:00-19:00  UTC        1      2026-01-13  nobody    kai (ap)
support: da: gaps unknown, as no speaker has a schedule: ida
support: en: not counted, as they have no schedule: noa
"
    );
    assert_eq!(
        err(&output),
        "error: 1 gap from 2026-01-13 00:00 to 2026-01-14 00:00\n"
    );

    // With summer time in London and winter time in Auckland, the gap is two hours longer.
    let july = [
        "coverage",
        "gaps",
        "--file",
        &world,
        "--from",
        "2026-07-13T12:00Z",
    ];
    let output = meridian(&[&july[..], &["--days", "1", "-o", "json"]].concat()).await;
    assert_eq!(output.status.code(), Some(1));
    let report: Value = serde_json::from_str(&out(&output)).unwrap();
    let gap = &report["gaps"][0];
    assert_eq!(gap["fromUtc"], "2026-07-13T17:00:00Z");
    assert_eq!(gap["length"], "10800s");
    assert_eq!(gap["next"]["agent"], "kai");
    assert_eq!(gap["next"]["local"]["at"], "2026-07-14T08:00:00+12:00");
    assert_eq!(report["gaps"].as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_and_promised_languages_without_agents_are_gaps() {
    let (_dir, world) = two_regions("21:00");
    let text = std::fs::read_to_string(&world).unwrap();
    let promising = "  - {id: support, languages: [en-US, fr]}\n  - {id: vip}\n";
    std::fs::write(&world, text.replace("  - {id: support}\n", promising)).unwrap();
    let args = ["coverage", "gaps", "--file", &world, "--from", "2026-01-13"];
    let output = meridian(&args).await;
    assert_eq!(output.status.code(), Some(1), "{}", err(&output));
    // Danish is spoken, but not promised.
    assert_eq!(
        out(&output),
        "\
support: fr: promised, but no agent speaks it as the queue's first step demands
vip: no agent serves this queue
support: en: not counted, as they have no schedule: noa
"
    );
    assert_eq!(
        err(&output),
        "error: 1 queue without agents, 1 promised language without agents\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_year_of_gaps_is_a_few_lines() {
    let (_dir, world) = two_regions("18:00");
    let args = ["coverage", "gaps", "--file", &world, "--from", "2026-01-01"];
    let output = meridian(&[&args[..], &["--days", "365"]].concat()).await;
    let text = out(&output);
    let gaps = text.lines().filter(|l| l.contains("nobody")).count();
    assert!((1..=5).contains(&gaps), "{text}");
    assert!(err(&output).contains("365 gaps"), "{}", err(&output));
}

#[tokio::test(flavor = "multi_thread")]
async fn exits_0_without_gaps_even_if_thin() {
    let (_dir, world) = two_regions("21:00");
    let args = ["coverage", "gaps", "--file", &world, "--from", "2026-01-13"];
    let output = meridian(&args).await;
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    assert!(out(&output).starts_with("no gaps\n"), "{}", out(&output));
    let thin = [&args[..], &["--days", "1", "--thin", "-o", "json"]].concat();
    let output = meridian(&thin).await;
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    let report: Value = serde_json::from_str(&out(&output)).unwrap();
    let thin = report["thin"].as_array().unwrap().iter();
    let alone: Vec<_> = thin
        .map(|t| format!("{} {}", t["fromUtc"], t["only"]).replace('"', ""))
        .collect();
    assert_eq!(
        alone,
        [
            "2026-01-13T00:00:00Z kai",
            "2026-01-13T09:00:00Z lee",
            "2026-01-13T21:00:00Z kai",
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn shipped_example_always_covers_english() {
    let project = env!("CARGO_MANIFEST_DIR");
    let world = format!("{project}/../deploy/examples/config.yaml");
    let gaps = ["coverage", "gaps", "--file", &world, "-o", "json"];
    let year = ["--from", "2026-01-01", "--days", "366"];
    let output = meridian(&[&gaps[..], &year].concat()).await;
    let report: Value = serde_json::from_str(&out(&output)).unwrap();
    let gaps = report["gaps"].as_array().unwrap().iter();
    let languages: BTreeSet<_> = gaps.filter_map(|gap| gap["language"].as_str()).collect();
    // These languages are covered only during their region's shifts.
    assert_eq!(languages, BTreeSet::from(["de", "es", "zh"]), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn show_draws_the_day_in_80_columns() {
    let (_dir, world) = two_regions("18:00");
    let args = [
        "coverage",
        "show",
        "--file",
        &world,
        "--at",
        "2026-01-13T18:30Z",
    ];
    let output = meridian(&args).await;
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    let text = out(&output);
    assert_eq!(
        text,
        "\
2026-01-13 (UTC, half an hour a column)
         00  02  04  06  08  10  12  14  16  18  20  22
                                              v 18:30
queue support
da       ................................................
en       111111111111111111111111111111111111..1111111111
  da: whenever available, not counted: ida
  en: whenever available, not counted: noa
regions
ap       ##################....................##########
eu       ..................##################............
sun order at 2026-01-13 18:30 UTC
  1 ap       begins 2026-01-13 19:00 UTC (08:00 NZDT)
  2 eu       begins 2026-01-14 09:00 UTC (09:00 GMT)
1-9 agents on shift, + ten or more, . nobody, blank: queue closed; # at work
"
    );
    assert!(text.lines().all(|l| l.chars().count() <= 80));
    let output = meridian(&[&args[..], &["-o", "json"]].concat()).await;
    let chart: Value = serde_json::from_str(&out(&output)).unwrap();
    let row = &chart["queues"][0]["languages"][1];
    assert_eq!(
        (&row["agents"][35], &row["agents"][36]),
        (&1.into(), &0.into())
    );
    assert_eq!(chart["regions"][0]["region"], "ap");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_unknown_queue_and_invalid_time() {
    let world = test_config_path();
    let output = meridian(&["coverage", "show", "--file", &world, "--queue", "sale"]).await;
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(
        err(&output),
        "error: --queue: no queue 'sale'; name one of sales, support\n"
    );
    let output = meridian(&["coverage", "gaps", "--file", &world, "--from", "noon"]).await;
    assert_eq!(output.status.code(), Some(2));
    assert!(
        err(&output).contains("write it like 2026-12-25"),
        "{}",
        err(&output)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_the_cluster_without_a_file() {
    let (_dir, world) = two_regions("18:00");
    let text = std::fs::read_to_string(&world).unwrap();
    let configuration = meridian_cli::config_file::ConfigFile::parse("config.yaml", &text)
        .unwrap()
        .configuration;
    let node = MockNode::start(Script {
        configuration,
        ..Default::default()
    })
    .await;
    let url = node.url();
    let args = [
        "coverage",
        "gaps",
        "--endpoint",
        &url,
        "--from",
        "2026-01-13",
    ];
    let output = meridian(&[&args[..], &["--days", "2"]].concat()).await;
    assert_eq!(output.status.code(), Some(1), "{}", err(&output));
    assert!(err(&output).contains("2 gaps"), "{}", err(&output));
}

#[tokio::test(flavor = "multi_thread")]
async fn gaps_use_the_speakers_zone_even_without_clock_changes() {
    let output = meridian(&[
        "coverage",
        "gaps",
        "--file",
        "../deploy/examples/config.yaml",
    ])
    .await;
    let table = out(&output);
    let chinese = table
        .lines()
        .find(|line| line.contains(" zh "))
        .expect(&table);
    assert!(chinese.contains("Asia/Singapore"), "{table}");
}
