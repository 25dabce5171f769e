//! One plot, as SVG.

use std::ops::Range;

use plotters::prelude::*;

const SIZE: (u32, u32) = (960, 300);
/// A palette for colour-blind readers: Okabe and Ito, "Color Universal Design" (2008).
const COLOURS: [RGBColor; 6] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(213, 94, 0),
    RGBColor(204, 121, 167),
    RGBColor(86, 180, 233),
];
/// The ratio of the axis height to the highest point, which leaves room for the legend.
const HEADROOM: f64 = 1.3;

/// A line chart.
pub struct Plot {
    /// The title.
    pub title: String,
    /// Formats a label of the x axis.
    pub x_label: Box<dyn Fn(f64) -> String>,
    /// The lines.
    pub lines: Vec<PlotLine>,
}

/// One line.
pub struct PlotLine {
    /// The name in the legend.
    pub name: String,
    /// The points, as (x, y).
    pub points: Vec<(f64, f64)>,
}

impl Plot {
    /// Renders the plot as SVG.
    ///
    /// # Errors
    /// The plot cannot be drawn.
    pub fn render_svg(&self) -> anyhow::Result<String> {
        let points = || self.lines.iter().flat_map(|line| &line.points);
        let right = points().map(|p| p.0).fold(1.0, f64::max);
        let top = points().map(|p| p.1).fold(1.0, f64::max) * HEADROOM;
        let drawn = self.draw_lines(0.0..right, 0.0..top);
        drawn.map_err(|error| anyhow::anyhow!("the plot cannot be drawn: {error}"))
    }

    fn draw_lines(
        &self,
        across: Range<f64>,
        up: Range<f64>,
    ) -> Result<String, Box<dyn std::error::Error>> {
        let mut svg = String::new();
        {
            let area = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
            area.fill(&WHITE)?;
            let mut chart = ChartBuilder::on(&area)
                .caption(&self.title, ("sans-serif", 15))
                .margin(8)
                .x_label_area_size(28)
                .y_label_area_size(56)
                .build_cartesian_2d(across, up)?;
            chart
                .configure_mesh()
                .light_line_style(WHITE)
                .bold_line_style(BLACK.mix(0.1))
                .x_labels(8)
                .y_labels(6)
                .x_label_formatter(&|x| (self.x_label)(*x))
                .y_label_formatter(&|y| format_tick(*y))
                .draw()?;
            for (line, colour) in self.lines.iter().zip(COLOURS.iter().cycle()) {
                let points = line.points.iter().copied();
                chart
                    .draw_series(LineSeries::new(points, colour.stroke_width(2)))?
                    .label(&line.name)
                    .legend(|(x, y)| {
                        PathElement::new([(x, y), (x + 16, y)], colour.stroke_width(2))
                    });
            }
            chart
                .configure_series_labels()
                .position(SeriesLabelPosition::UpperLeft)
                .background_style(WHITE.mix(0.85))
                .border_style(BLACK.mix(0.2))
                .draw()?;
            area.present()?;
        }
        Ok(svg)
    }
}

/// Formats an axis value compactly.
fn format_tick(value: f64) -> String {
    let rounded = value.round();
    if (value - rounded).abs() < 1e-9 || value >= 100.0 {
        format!("{rounded}")
    } else {
        format!("{value:.1}")
    }
}
