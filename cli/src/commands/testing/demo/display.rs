//! Shows the demo's progress on stderr.

use indicatif::ProgressBar;
use meridian_loadgen::time_scale::TimeScale;

use super::history::{DemoChatCounts, DemoHistory, DemoProgress};
use crate::output::{Output, TableCell, Tone, render_table};
use crate::time::now_ms;

/// Languages shown.
const LANGUAGES: usize = 10;
const DAY_MINUTES: i64 = 1_440;

/// A progress table that is redrawn in place. Without a terminal only the notes are written.
pub struct DemoDisplay {
    bar: ProgressBar,
    output: Output,
}

impl DemoDisplay {
    /// Creates the display. It is hidden in quiet mode.
    pub fn new(output: &Output) -> Self {
        let minutes = DAY_MINUTES.unsigned_abs();
        let bar = output.progress_bar(minutes, "{prefix} [{bar:40.yellow}] {msg}");
        Self {
            bar,
            output: output.clone(),
        }
    }

    /// Prints a permanent line above the table.
    pub fn print_note(&self, text: &str) {
        if self.bar.is_hidden() {
            self.output.print_note(&format!("  {text}"));
        } else {
            self.bar.println(format!("  {text}"));
        }
    }

    /// Redraws the table with the current counts.
    pub fn redraw(&self, scale: &TimeScale, history: &DemoHistory, regions: &[String]) {
        if self.bar.is_hidden() {
            return;
        }
        let now = now_ms();
        let minute = (now - scale.began) * DAY_MINUTES / scale.length_ms;
        let minute = minute.clamp(0, DAY_MINUTES);
        let progress = history.progress();
        let text = if now >= scale.end_ms() {
            "the day is over"
        } else {
            ""
        };
        self.bar
            .set_prefix(format!("{:02}:{:02} UTC", minute / 60, minute % 60));
        self.bar.set_position(minute.unsigned_abs());
        self.bar.set_message(format!(
            "{} requested, {} accepted {text}\n{}",
            progress.requested,
            progress.accepted,
            render_progress(&progress, regions, self.output.paint_err)
        ));
    }

    /// Clears the table.
    pub fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

/// Renders one row per region, followed by the busiest languages.
fn render_progress(
    progress: &DemoProgress,
    regions: &[String],
    paint: crate::output::Painter,
) -> String {
    const HEADER: [&str; 6] = [
        "",
        "waiting",
        "talking",
        "answered",
        "abandoned",
        "deferred",
    ];
    let row = |name: &str, counts: DemoChatCounts| {
        let waiting = match counts.waiting {
            0 => Tone::Plain,
            _ => Tone::Warn,
        };
        vec![
            TableCell::from(name),
            TableCell(counts.waiting.to_string(), waiting),
            TableCell::from(counts.talking),
            TableCell::from(counts.answered),
            TableCell::from(counts.abandoned),
            TableCell::from(counts.deferred),
        ]
    };
    let of = |region: &String| progress.regions.get(region).copied().unwrap_or_default();
    let mut rows = vec![vec![TableCell::from("region")]];
    rows.extend(regions.iter().map(|r| row(&format!("  {r}"), of(r))));
    rows.push(vec![TableCell::from("language")]);
    let busiest = progress.languages.iter().take(LANGUAGES);
    rows.extend(busiest.map(|(language, counts)| row(&format!("  {language}"), *counts)));
    render_table(&HEADER, rows, paint)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{ColorMode, Painter};

    #[test]
    fn the_table_has_regions_and_languages_and_fits_80_columns() {
        let counts = |waiting, answered| DemoChatCounts {
            waiting,
            talking: 3,
            answered,
            abandoned: 12_345,
            deferred: 12_345,
        };
        let languages = (0..20).map(|i| (format!("zh-Hant-{i}"), counts(i, 100_000)));
        let progress = DemoProgress {
            requested: 9,
            accepted: 9,
            regions: [("eu".to_owned(), counts(7, 8))].into(),
            languages: languages.collect(),
        };
        let regions = ["eu".to_owned(), "us".to_owned()];
        let text = render_progress(&progress, &regions, Painter::new(ColorMode::Never, false));
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 1 + 1 + 2 + 1 + LANGUAGES, "{text}");
        assert!(lines.iter().all(|l| l.chars().count() < 80), "{text}");
        let words = |line: &str| {
            line.split_whitespace()
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        assert_eq!(words(lines[0])[..2], ["WAITING", "TALKING"]);
        assert_eq!(words(lines[2]), ["eu", "7", "3", "8", "12345", "12345"]);
        assert_eq!(words(lines[3]), ["us", "0", "0", "0", "0", "0"]);
        assert_eq!(words(lines[5])[..4], ["zh-Hant-0", "0", "3", "100000"]);
    }
}
