//! Renders the report as a self-contained HTML page.

mod plot;

use std::fmt::Write as _;

use self::plot::{Plot, PlotLine};
use crate::report::{BenchReport, Section, figure};

/// The style sheet of the page.
const STYLE: &str = "
body{font:15px/1.5 system-ui,sans-serif;max-width:62rem;margin:2rem auto;padding:0 1rem;color:#1c2430;background:#fff}
h1{font-size:1.5rem;margin:0}h2{font-size:1.1rem;margin:2rem 0 .5rem}
p.about{color:#566;margin:.2rem 0 1rem}
table{border-collapse:collapse;width:100%}th,td{padding:.25rem .6rem;text-align:right;border-bottom:1px solid #e3e7ec}
th:first-child,td:first-child{text-align:left}th{font-weight:600;color:#566}
ul.verdicts{list-style:none;padding:0}ul.verdicts li{padding:.2rem .6rem;margin:.2rem 0;border-left:.3rem solid}
ul.verdicts li.passed{border-color:#1a7f4b}ul.verdicts li.failed{border-color:#c0392b}ul.verdicts li.doubt{border-color:#c98a00}
svg{width:100%;height:auto;margin:.5rem 0}
";

/// Renders the report.
///
/// # Errors
/// A plot cannot be drawn.
pub fn render_report(report: &BenchReport) -> anyhow::Result<String> {
    let mut page = String::new();
    let caveat = if report.quick {
        " Smoke test: each benchmark ran once, so the figures are unreliable."
    } else {
        ""
    };
    write!(
        page,
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\"><title>Meridian benchmarks</title><style>{STYLE}</style></head><body>\n<h1>Meridian benchmarks</h1>\n<p class=\"about\">{}; {}.{caveat}</p>\n",
        escape_html(&report.began),
        escape_html(&report.machine.to_string()),
    )?;
    for section in &report.sections {
        render_section(&mut page, section)?;
    }
    page.push_str("</body></html>\n");
    Ok(page)
}

fn render_section(page: &mut String, section: &Section) -> anyhow::Result<()> {
    write!(
        page,
        "<h2>{}</h2>\n<p class=\"about\">{} Steal time: {} %.</p>\n<ul class=\"verdicts\">\n",
        escape_html(&section.title),
        escape_html(&section.how),
        section.stolen_percent
    )?;
    for goal in &section.reaches {
        let class = if goal.reached() { "held" } else { "failed" };
        let text = escape_html(&goal.to_string());
        writeln!(page, "<li class=\"{class}\">{text}</li>")?;
    }
    for failure in &section.failed {
        let text = escape_html(failure);
        writeln!(page, "<li class=\"failed\">failed: {text}</li>")?;
    }
    page.push_str("</ul>\n");
    for table in &section.tables {
        if !table.title.is_empty() {
            writeln!(page, "<h3>{}</h3>", escape_html(&table.title))?;
        }
        page.push_str("<table><tr>");
        for column in &table.columns {
            write!(page, "<th>{}</th>", escape_html(column))?;
        }
        page.push_str("</tr>\n");
        for row in &table.rows {
            page.push_str("<tr>");
            for cell in row {
                write!(page, "<td>{}</td>", escape_html(cell))?;
            }
            page.push_str("</tr>\n");
        }
        page.push_str("</table>\n");
    }
    for curves in &section.curves {
        let lines = curves.lines.iter().map(|(name, points)| PlotLine {
            name: name.clone(),
            points: points.clone(),
        });
        let plot = Plot {
            title: format!("{} (x axis: {})", curves.title, curves.across),
            x_label: Box::new(figure),
            lines: lines.collect(),
        };
        page.push_str(&plot.render_svg()?);
    }
    Ok(())
}

/// Escapes text for HTML.
fn escape_html(text: &str) -> String {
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
