//! Renders the demo report as text, with a bar chart of answered chats per region and hour.

use std::fmt::Write as _;

use super::report::{DemoReport, Percentiles};

/// Maximum number of faults printed; the rest are only counted.
const FAULTS_SHOWN_MAX: usize = 20;

/// Renders the report as text.
pub fn render_report(r: &DemoReport, regions: &[String]) -> String {
    let mut out = String::new();
    write_summary(&mut out, r);
    if let Some(f) = &r.failover {
        let was_leader = if f.was_leader {
            "the leader's region"
        } else {
            "not the leader's region"
        };
        // Writing to a String cannot fail, here and below.
        let _ = writeln!(
            out,
            "  failover    {} ({was_leader}) killed; caught up {} ms after its restart\n              {}",
            f.region,
            f.catch_up_ms,
            f.summary()
        );
    }
    write_hourly_chart(&mut out, r, regions);
    write_working_hours(&mut out, r);
    write_audit(&mut out, r);
    out
}

fn write_summary(out: &mut String, r: &DemoReport) {
    let share = |n: u64, of: u64| match of {
        0 => 0.0,
        of => n as f64 * 100.0 / of as f64,
    };
    let _ = writeln!(out, "Summary");
    let _ = writeln!(out, "  requested   {:>6}", r.requested);
    for (name, count) in [
        ("accepted", r.accepted),
        ("answered", r.answered),
        ("abandoned", r.abandoned),
        ("deferred", r.deferred),
        ("expired", r.expired),
        ("open", r.open),
    ] {
        let _ = writeln!(
            out,
            "  {name:<11} {count:>6}  {:>5.1} %",
            share(count, r.accepted)
        );
    }
    for (why, count) in &r.rejected {
        let _ = writeln!(out, "  rejected    {count:>6}  {why}");
    }
    if r.timed_out > 0 {
        let _ = writeln!(out, "  timed out   {:>6}", r.timed_out);
    }
    for (name, p) in [
        ("wait", &r.wait_ms),
        ("client wait", &r.client_wait_ms),
        ("abandoned", &r.abandoned_wait_ms),
    ] {
        let _ = writeln!(out, "  {name:<11} {}", format_waits(p));
    }
    let _ = writeln!(
        out,
        "              (as the simulated people feel them; they live {} times faster)",
        r.human_speed
    );
    let _ = writeln!(
        out,
        "  language    {:.1} % answered in a language the visitor listed, {:.1} % in the first",
        r.language_match_share * 100.0,
        r.first_language_share * 100.0,
    );
    if let Some(level) = r.language_service_level {
        let _ = writeln!(
            out,
            "              language service level {level:.1} %: in time, in the first language"
        );
    }
    if r.pace.too_slow {
        let late = r.pace.late_share * 100.0;
        let _ = writeln!(out, "  TOO SLOW    {late:.0} % of the calls were late");
    }
}

fn format_waits(p: &Percentiles) -> String {
    let [p50, p90, p99, max] = [p.p50, p.p90, p.p99, p.max].map(|ms| ms / 1_000);
    format!(
        "p50 {p50} s, p90 {p90} s, p99 {p99} s, longest {max} s, of {}",
        p.count
    )
}

fn write_working_hours(out: &mut String, r: &DemoReport) {
    let _ = writeln!(
        out,
        "\nAgents' messages written in their region's working hours"
    );
    for (region, share) in &r.working_hours_share {
        let _ = writeln!(out, "  {region:<4} {:>5.1} %", share * 100.0);
    }
}

fn write_audit(out: &mut String, r: &DemoReport) {
    let _ = writeln!(out, "\nAudit");
    let _ = writeln!(
        out,
        "  chats lost {}, with two owners {}, agents over capacity {}",
        r.lost, r.double_assigned, r.over_capacity
    );
    let _ = writeln!(
        out,
        "  messages sent {}, lost {}, duplicated {}, out of order {}",
        r.messages.sent, r.messages.lost, r.messages.duplicated, r.messages.out_of_order
    );
    for fault in r.faults.iter().take(FAULTS_SHOWN_MAX) {
        let _ = writeln!(out, "  FAULT: {fault}");
    }
    if r.faults.len() > FAULTS_SHOWN_MAX {
        let _ = writeln!(
            out,
            "  and {} more faults",
            r.faults.len() - FAULTS_SHOWN_MAX
        );
    }
}

/// Writes a bar chart of the chats answered per hour, with one row per agent region.
fn write_hourly_chart(out: &mut String, r: &DemoReport, regions: &[String]) {
    const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let most = r.by_hour.values().flatten().copied().max().unwrap_or(0);
    let most = most.max(1);
    let _ = writeln!(out, "\nChats answered per hour, by agent region (UTC)");
    let mut rows: Vec<&String> = regions.iter().collect();
    rows.extend(r.by_hour.keys().filter(|k| !regions.contains(k)));
    for region in rows {
        let none = vec![0; 24];
        let hours = r.by_hour.get(region).unwrap_or(&none);
        let bar = |n: &u64| [BARS[(n * 8).div_ceil(most) as usize]; 2];
        let bars: String = hours.iter().flat_map(bar).collect();
        let _ = writeln!(out, "  {region:<4} {bars} {}", hours.iter().sum::<u64>());
    }
    let scale: String = (0..24).step_by(3).map(|h| format!("{h:02}    ")).collect();
    let _ = writeln!(out, "       {}", scale.trim_end());
    if r.after_midnight > 0 {
        let _ = writeln!(out, "       and {} after midnight", r.after_midnight);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_counts_and_faults() {
        let report = |r: &DemoReport| super::render_report(r, &["eu".to_owned()]);
        let mut day = DemoReport::default();
        day.by_hour.insert("eu".into(), vec![1; 24]);
        day.working_hours_share.insert("eu".into(), 0.925);
        day.language_service_level = Some(87.5);
        let clean = report(&day);
        assert!(clean.contains("language service level 87.5 %"), "{clean}");
        assert!(clean.contains("hours\n  eu    92.5 %"), "{clean}");
        assert!(clean.contains("lost 0, with two owners 0"), "{clean}");
        assert!(clean.contains("  eu   ████"), "{clean}");
        day.faults = (0..25).map(|i| format!("number {i}")).collect();
        let faulty = report(&day);
        assert!(
            faulty.contains("FAULT: number 19\n  and 5 more faults"),
            "{faulty}"
        );
    }
}
