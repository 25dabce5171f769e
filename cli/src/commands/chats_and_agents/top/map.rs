//! Draws a world map with day, night and the regions.

use ratatui::buffer::Buffer;
use ratatui::layout::{Position, Rect};
use ratatui::style::{Modifier, Style};
use ratatui::symbols::Marker;
use ratatui::text::Line;
use ratatui::widgets::canvas::{Canvas, Map, MapResolution, Points};
use ratatui::widgets::{Clear, Widget as _};

use super::daylight::Sun;
use super::draw::Theme;

/// Map bounds in degrees east and north. The polar regions are omitted.
const EAST: [f64; 2] = [-180.0, 180.0];
const NORTH: [f64; 2] = [-56.0, 78.0];

/// A region on the map.
pub struct RegionMarker {
    /// Position in degrees north and east.
    pub place: (f64, f64),
    /// The two lines of the label.
    pub lines: [String; 2],
}

/// Returns the height that keeps the map's aspect ratio. A cell is twice as high as wide.
pub fn height(width: u16) -> u16 {
    let share = (NORTH[1] - NORTH[0]) / (EAST[1] - EAST[0]) / 2.0;
    (f64::from(width) * share).round() as u16
}

/// Draws coastlines, night dots, region markers, and the labels that fit.
pub fn draw_world_map(buf: &mut Buffer, area: Rect, sun: Sun, pins: &[RegionMarker], theme: Theme) {
    if area.width < 2 || area.height < 2 {
        return;
    }
    let (dot, coast, pin) = match theme.unicode {
        true => ('·', Marker::Braille, "●"),
        false => ('.', Marker::Custom('#'), "@"),
    };
    let night = night_points(area, sun);
    let (night_colour, coast_colour) = theme.map_colours();
    let canvas = Canvas::default()
        .x_bounds(EAST)
        .y_bounds(NORTH)
        .marker(Marker::Custom(dot))
        .paint(|context| {
            context.draw(&Points::new(&night, night_colour));
            context.marker(coast);
            context.draw(&Map {
                resolution: MapResolution::High,
                color: coast_colour,
            });
        });
    canvas.render(area, buf);

    let style = Style::reset().add_modifier(Modifier::BOLD);
    let at: Vec<Position> = pins
        .iter()
        .map(|pin| project_to_cell(area, pin.place))
        .collect();
    let mut taken: Vec<Rect> = at.iter().map(|at| Rect::new(at.x, at.y, 1, 1)).collect();
    for (RegionMarker { lines, .. }, at) in pins.iter().zip(at) {
        buf.set_string(at.x, at.y, pin, style);
        let lines = lines
            .each_ref()
            .map(|line| Line::styled(line.as_str(), style));
        let width = lines.iter().map(Line::width).max().unwrap_or_default();
        let size = (u16::try_from(width).unwrap_or(u16::MAX), 2);
        if let Some(spot) = place_label(at, size, area, &taken) {
            Clear.render(spot, buf);
            for (line, row) in lines.into_iter().zip(spot.rows()) {
                // Align the label towards its marker.
                let line = match spot.x < at.x {
                    true => line.right_aligned(),
                    false => line,
                };
                line.render(row, buf);
            }
            taken.push(spot);
        }
    }
}

/// Returns the coordinates of every second cell where it is night.
fn night_points(area: Rect, sun: Sun) -> Vec<(f64, f64)> {
    let at = |part: u16, of: u16, [from, to]: [f64; 2]| {
        from + f64::from(part) * (to - from) / f64::from(of - 1)
    };
    let cells = (0..area.height).flat_map(|y| (0..area.width).map(move |x| (x, y)));
    let cells = cells.filter(|(x, y)| (x + y) % 2 == 0);
    let points = cells.map(|(x, y)| {
        let north = at(area.height - 1 - y, area.height, NORTH);
        (at(x, area.width, EAST), north)
    });
    points
        .filter(|(east, north)| !sun.is_up((*north, *east)))
        .collect()
}

/// Returns the cell for coordinates, clamped to the map.
fn project_to_cell(area: Rect, (north, east): (f64, f64)) -> Position {
    let part = |at: f64, [from, to]: [f64; 2], of: u16| {
        let part = (at.clamp(from, to) - from) / (to - from);
        (part * f64::from(of - 1)).round() as u16
    };
    let y = area.height - 1 - part(north, NORTH, area.height);
    Position::new(area.x + part(east, EAST, area.width), area.y + y)
}

/// Finds a free area for a label next to `at`, if there is one.
fn place_label(
    at: Position,
    (width, height): (u16, u16),
    area: Rect,
    taken: &[Rect],
) -> Option<Rect> {
    let (right, left) = (Some(at.x + 2), at.x.checked_sub(width.saturating_add(1)));
    let (level, above, below) = (Some(at.y), at.y.checked_sub(height), Some(at.y + 1));
    let spots = [
        (right, level),
        (left, level),
        (right, above),
        (right, below),
        (left, above),
        (left, below),
    ];
    let mut spots = spots
        .into_iter()
        .filter_map(|(x, y)| Some(Rect::new(x?, y?, width, height)));
    spots.find(|spot| {
        area.intersection(*spot) == *spot && !taken.iter().any(|taken| taken.intersects(*spot))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_do_not_overlap() {
        let area = Rect::new(0, 0, 40, 10);
        let london = project_to_cell(area, (51.5, -0.1));
        assert_eq!((london.x, london.y), (19, 2));
        let free = place_label(london, (10, 2), area, &[]).unwrap();
        assert_eq!(free, Rect::new(21, 2, 10, 2));
        // Berlin is to the right of London, so London's label moves to the left.
        let berlin = Rect::new(22, 2, 1, 1);
        let beside = place_label(london, (10, 2), area, &[berlin]).unwrap();
        assert_eq!(beside, Rect::new(8, 2, 10, 2));
        assert_eq!(place_label(london, (60, 2), area, &[]), None);
    }

    #[test]
    fn half_of_the_earth_is_dark() {
        let area = Rect::new(0, 0, 72, 14);
        let equinox = Sun::position_at(1_774_017_960_000);
        let dark = night_points(area, equinox).len();
        assert!((240..=253).contains(&dark), "{dark} of {}", 72 * 14 / 2);
    }
}
