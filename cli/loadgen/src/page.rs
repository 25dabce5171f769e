//! Renders a report as a self-contained HTML page.

pub mod plot;

use jiff::Timestamp;

use crate::clients::recorder::ClientOperation;
use crate::error::LoadError;
use crate::measure::SecondStats;
use crate::report::{LatencyDistribution, LoadReport};
use crate::threshold::Percentile;
use plot::{Plot, PlotLine, Scale};

/// The style sheet of report pages.
pub const STYLE: &str = "
body{font:15px/1.5 system-ui,sans-serif;max-width:62rem;margin:2rem auto;padding:0 1rem;color:#1c2430;background:#fff}
h1{font-size:1.5rem;margin:0}h2{font-size:1.1rem;margin:2rem 0 .5rem}
p.about{color:#566;margin:.2rem 0 1rem}
table{border-collapse:collapse;width:100%}th,td{padding:.25rem .6rem;text-align:right;border-bottom:1px solid #e3e7ec}
th:first-child,td:first-child{text-align:left}th{font-weight:600;color:#566}tr.part td{color:#566}tr.part td:first-child{padding-left:1.8rem}
ul.verdicts{list-style:none;padding:0}ul.verdicts li{padding:.2rem .6rem;margin:.2rem 0;border-left:.3rem solid}
ul.verdicts li.passed{border-color:#1a7f4b}ul.verdicts li.failed{border-color:#c0392b}ul.verdicts li.doubt{border-color:#c98a00}
.figures{display:grid;grid-template-columns:repeat(auto-fit,minmax(9rem,1fr));gap:.8rem;margin:1rem 0}
.figures div{border:1px solid #e3e7ec;border-radius:.4rem;padding:.5rem .8rem}.figures b{display:block;font-size:1.3rem}
svg{width:100%;height:auto;margin:.5rem 0}
";

/// Renders the report as HTML.
///
/// # Errors
/// [`LoadError::Page`] if a plot cannot be drawn.
pub fn render_page(report: &LoadReport) -> Result<String, LoadError> {
    let mut page = String::new();
    let scenario = &report.scenario;
    let name = escape_html(&scenario.name);
    let began = report.started_at;
    page.push_str(&format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta \
         name=\"viewport\" \
         content=\"width=device-width\"><title>{name}</title><style>{STYLE}</style></head><body>\n<h1>{name}</h1>\n<p \
         class=\"about\">{} Seed {}, started {began:.0}; {} agents, {} simulated in {}, \
         clients at {} times real speed. {} nodes of version {}.</p>\n",
        escape_html(&scenario.about),
        scenario.seed,
        scenario.agents.count,
        scenario.time.span,
        scenario.time.duration,
        scenario.time.client_speed,
        report.nodes.len(),
        escape_html(&report.version),
    ));
    write_verdicts(&mut page, report);
    write_outcomes(&mut page, report);
    page.push_str("<h2>Latency in ms</h2>\n");
    write_latencies(&mut page, report);
    for plot in build_plots(report) {
        page.push_str(&plot.render_svg()?);
    }
    if !report.counts.rejected.is_empty() {
        page.push_str("<h2>Rejections</h2>\n<table><tr><th>reason</th><th>visitors</th></tr>\n");
        for (why, count) in &report.counts.rejected {
            page.push_str(&format!(
                "<tr><td>{}</td><td>{count}</td></tr>\n",
                escape_html(why)
            ));
        }
        page.push_str("</table>\n");
    }
    page.push_str("<h2>Scenario</h2>\n<pre>");
    page.push_str(&escape_html(&toml::to_string(scenario).unwrap_or_default()));
    page.push_str("</pre>\n</body></html>\n");
    Ok(page)
}

fn write_verdicts(page: &mut String, report: &LoadReport) {
    page.push_str("<ul class=\"verdicts\">\n");
    let mut line = |class: &str, text: &str| {
        page.push_str(&format!(
            "<li class=\"{class}\">{}</li>\n",
            escape_html(text)
        ));
    };
    for verdict in &report.verdicts {
        let measured = verdict.format_measured();
        let word = if verdict.passed { "passed" } else { "failed" };
        line(word, &format!("{} {word}: {measured}", verdict.threshold));
    }
    report
        .warnings()
        .iter()
        .for_each(|doubt| line("doubt", doubt));
    report
        .client_errors
        .iter()
        .for_each(|mishap| line("failed", mishap));
    page.push_str("</ul>\n");
}

fn write_outcomes(page: &mut String, report: &LoadReport) {
    let counts = &report.counts;
    let share = |part: u64, of: u64| match of {
        0 => String::new(),
        of => format!(" ({:.1} %)", part as f64 * 100.0 / of as f64),
    };
    page.push_str("<div class=\"figures\">\n");
    for (name, count, of) in [
        ("arrived", counts.arrived, 0),
        ("admitted", counts.admitted, counts.arrived),
        ("answered", counts.answered, counts.admitted),
        (
            "answered on time",
            counts.on_time,
            counts.answered_or_abandoned(),
        ),
        ("abandoned", counts.abandoned, counts.admitted),
        ("deferred", counts.deferred, counts.admitted),
        ("rejected", counts.rejected_total(), counts.arrived),
        ("timed out", counts.timed_out, counts.arrived),
        ("messages lost", counts.messages_lost, 0),
        ("messages doubled", counts.messages_doubled, 0),
    ] {
        let share = share(count, of);
        page.push_str(&format!("<div><b>{count}</b>{name}{share}</div>\n"));
    }
    page.push_str("</div>\n");
}

/// Returns a short description of an operation.
pub fn describe_operation(operation: ClientOperation) -> &'static str {
    match operation {
        ClientOperation::Start => "a visitor is admitted",
        ClientOperation::Offer => "until an agent receives an offer",
        ClientOperation::Answer => "until the visitor sees an answer",
        ClientOperation::Accept => "an agent accepts",
        ClientOperation::Notice => "from accept until the visitor sees it",
        ClientOperation::Send => "a message is acknowledged",
        ClientOperation::Deliver => "until the other side sees a message",
        ClientOperation::Reconnect => "until a broken stream works again",
        ClientOperation::End => "an agent ends the chat",
        ClientOperation::WrapUp => "an agent finishes wrap-up",
        ClientOperation::Leave => "a visitor leaves",
        ClientOperation::Rate => "a visitor rates",
        ClientOperation::SignOn => "an agent signs on",
    }
}

fn write_latencies(page: &mut String, report: &LoadReport) {
    page.push_str("<table><tr><th></th><th>count</th>");
    for (_, name) in Percentile::ALL {
        page.push_str(&format!("<th>{name}</th>"));
    }
    page.push_str("</tr>\n");
    let mut row = |class: &str, name: &str, took: &LatencyDistribution| {
        page.push_str(&format!(
            "<tr class=\"{class}\"><td>{name}</td><td>{}</td>",
            took.0.len()
        ));
        for (percentile, _) in Percentile::ALL {
            page.push_str(&format!("<td>{:.1}</td>", took.at_ms(percentile)));
        }
        page.push_str("</tr>\n");
    };
    for (operation, took) in &report.operations {
        row(
            "",
            &format!("{}: {}", operation.name(), describe_operation(*operation)),
            &took.all,
        );
        if took.regions.len() > 1 {
            for (region, took) in &took.regions {
                row("part", &escape_html(region), took);
            }
        }
    }
    row("", "delay of the load generator", &report.generator_delay);
    page.push_str("</table>\n");
}

fn build_plots(report: &LoadReport) -> Vec<Plot> {
    let time_scale = report.scenario.time.time_scale(0);
    let hour = move |second: f64| {
        let at = Timestamp::from_millisecond(time_scale.simulated_ms((second * 1_000.0) as i64));
        at.unwrap_or_default().strftime("%a %H:%M").to_string()
    };
    let line = |name: &'static str, value: &dyn Fn(&SecondStats) -> f64| PlotLine {
        name: name.to_owned(),
        points: report
            .seconds
            .iter()
            .enumerate()
            .map(|(n, s)| (n as f64, value(s)))
            .collect(),
    };
    let ms = |us: u64| us as f64 / 1_000.0;
    let over_time = |title: &str, scale, lines| Plot {
        title: title.to_owned(),
        scale,
        x_label: Box::new(hour),
        lines,
    };
    let curve = |operation: ClientOperation| {
        let took = report.operations.get(&operation)?;
        // Plot ten points per nine (90 %, 99 %, ...), as far as the sample size allows.
        let nines = (took.all.0.len() as f64).log10();
        let point = |tenth: u32| {
            let nines = f64::from(tenth) / 10.0;
            let quantile = 1.0 - 10f64.powf(-nines);
            (nines, ms(took.all.0.value_at_quantile(quantile)))
        };
        Some(PlotLine {
            name: operation.name().to_owned(),
            points: (0..=(nines * 10.0) as u32).map(point).collect(),
        })
    };
    let operations = [
        ClientOperation::Start,
        ClientOperation::Offer,
        ClientOperation::Accept,
        ClientOperation::Notice,
        ClientOperation::Answer,
    ];
    vec![
        over_time(
            "Visitors per second, by simulated time (UTC)",
            Scale::Linear,
            vec![
                line("arrived", &|s| s.arrived as f64),
                line("admitted", &|s| s.admitted as f64),
                line("rejected or timed out", &|s| s.rejected as f64),
                line("answered", &|s| s.answered as f64),
                line("abandoned", &|s| s.abandoned as f64),
            ],
        ),
        over_time(
            "Admission and accept latency in ms",
            Scale::Log,
            vec![
                line("admission p50", &|s| ms(s.start_p50_us)),
                line("admission p99", &|s| ms(s.start_p99_us)),
                line("accept p99", &|s| ms(s.accept_p99_us)),
            ],
        ),
        over_time(
            "Chats and agents",
            Scale::Linear,
            vec![
                line("waiting", &|s| s.waiting as f64),
                line("talking", &|s| s.talking as f64),
                line("agents staffed", &|s| s.agents as f64),
            ],
        ),
        Plot {
            title: "Latency by percentile, in ms".to_owned(),
            scale: Scale::Log,
            x_label: Box::new(|nines| {
                let percent = 100.0 - 100.0 * 10f64.powf(-nines);
                let digits = (nines.round() as usize).saturating_sub(2);
                format!("{percent:.digits$} %")
            }),
            lines: operations.into_iter().filter_map(curve).collect(),
        },
    ]
}

/// Escapes text for HTML.
pub fn escape_html(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            c => safe.push(c),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::LoadShare;
    use crate::report::tests::sample_report;

    #[test]
    fn page_is_self_contained_and_escaped() {
        let page = render_page(&sample_report(
            LoadShare::WHOLE,
            "'start.p50 <= 3ms', 'rejected.percent <= 10%'",
        ));
        let page = page.expect("a page");
        assert!(page.contains("<title>a &lt; b</title>"));
        assert_eq!(page.matches("<svg").count(), 4);
        for part in [
            "<li class=\"passed\">start.p50 &lt;= 3ms passed: 2.00</li>",
            "<li class=\"failed\">rejected.percent &lt;= 10% failed: 20.00</li>",
            "<td>Unavailable: no leader</td><td>2</td>",
            "<b>6</b>answered (75.0 %)",
        ] {
            assert!(page.contains(part), "{part}");
        }
        for elsewhere in ["src=", "href=", "<script", "@import", "url("] {
            assert!(!page.contains(elsewhere), "{elsewhere}");
        }
    }
}
