//! Renders the report as a self-contained HTML page.

use std::fmt::Write as _;

use meridian_loadgen::page::plot::{Plot, PlotLine, Scale};
use meridian_loadgen::page::{STYLE, escape_html};

use crate::report::{BenchReport, Section, figure};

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
            scale: if curves.log {
                Scale::Log
            } else {
                Scale::Linear
            },
            x_label: Box::new(figure),
            lines: lines.collect(),
        };
        page.push_str(&plot.render_svg()?);
    }
    Ok(())
}
