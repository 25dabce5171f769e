//! Draws a frame from the model and the UI state, without any I/O.

use jiff::Timestamp;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Cell, Clear, Paragraph, Row as TableRow, Table, Widget as _, Wrap};

use super::model::{AgentActivity, DashboardModel};
use super::tables::{DashboardRow, TableKind, longest_wait_ms};
use super::ui_state::UiState;
use crate::output::{DisplayClock, TableCell, Tone, pluralize, printable};
use crate::time::format_rough;

/// Maximum width of the id column.
const ID_MAX: usize = 24;
/// Space between columns.
const GAP: usize = 2;
/// Maximum number of problem lines, on a short and on a tall screen.
const PROBLEMS_MAX: [usize; 2] = [2, 5];

const KEYS: &str = "arrows select  Tab next list  Enter details  s sort  / filter  ? help  q quit";

/// The terminal's capabilities.
#[derive(Clone, Copy, Debug)]
pub struct Theme {
    /// True if colour is enabled. Colour carries no extra information.
    pub colour: bool,
}

impl Theme {
    fn style_for(self, tone: Tone) -> Style {
        match (tone, self.colour) {
            (Tone::Good, true) => Style::new().fg(Color::Green),
            (Tone::Warn, true) => Style::new().fg(Color::Yellow),
            (Tone::Bad, true) => Style::new().fg(Color::Red).add_modifier(Modifier::BOLD),
            (Tone::Bad, false) => Style::new().add_modifier(Modifier::BOLD),
            _ => Style::new(),
        }
    }
}

/// Draws a whole frame, at any size.
pub fn draw_frame(
    buf: &mut Buffer,
    model: &DashboardModel,
    ui: &UiState,
    theme: Theme,
    clock: &DisplayClock,
) {
    let drawing = FrameRenderer {
        model,
        ui,
        theme,
        clock,
    };
    drawing.draw_all(buf);
}

struct FrameRenderer<'a> {
    model: &'a DashboardModel,
    ui: &'a UiState,
    theme: Theme,
    clock: &'a DisplayClock,
}

/// Splits `height` lines off the top of `area` and returns them.
fn split_top(area: &mut Rect, height: u16) -> Rect {
    let height = height.min(area.height);
    let top = Rect { height, ..*area };
    area.y += height;
    area.height -= height;
    top
}

impl FrameRenderer<'_> {
    fn draw_all(&self, buf: &mut Buffer) {
        let mut area = buf.area;
        let stale = self.model.stale_since(self.clock.now_ms);
        self.draw_headline(split_top(&mut area, 1), buf, stale);
        self.draw_problems(&mut area, buf);
        if !self.ui.printed && area.height > 0 {
            let last = area.height - 1;
            let keys = Rect {
                y: area.y + last,
                height: 1,
                ..area
            };
            area.height = last;
            self.key_hints().render(keys, buf);
        }
        if let Some((page, line)) = self.ui.page {
            let text = self.ui.overlay_text(page, self.model, self.clock);
            Clear.render(area, buf);
            let page = Paragraph::new(text).wrap(Wrap { trim: false });
            return page.scroll((line, 0)).render(area, buf);
        }
        let body = area;
        self.draw_totals(split_top(&mut area, 2), buf);
        split_top(&mut area, 1);
        self.draw_tables(area, buf);
        if stale.is_some() {
            buf.set_style(body, Modifier::DIM);
        }
    }

    /// Draws the cluster name, health, leader, time and age of the data.
    fn draw_headline(&self, area: Rect, buf: &mut Buffer, stale: Option<i64>) {
        let now_ms = self.clock.now_ms;
        let time = Timestamp::from_millisecond(now_ms);
        let time = time.map_or(String::new(), |at| at.strftime("%F %T UTC").to_string());
        let (age, tone) = match stale {
            Some(at) => (
                format!(", {} old", format_rough(now_ms.abs_diff(at))),
                Tone::Bad,
            ),
            None if self.ui.printed => (String::new(), Tone::Plain),
            None => (", live".to_owned(), Tone::Plain),
        };
        let age = Line::styled(time + &age, self.theme.style_for(tone));

        let newest = self.model.nodes.newest();
        let name = newest.map_or("meridian", |newest| newest.cluster_id.as_str());
        let mut line = Line::from(Span::styled(printable(name), Modifier::BOLD));
        let TableCell(health, tone) = self.health();
        line.push_span(Span::raw("  "));
        line.push_span(Span::styled(health, self.theme.style_for(tone)));
        if let Some(leader) = self.leader_label() {
            line.push_span(Span::raw(format!("  {leader}")));
        }
        let taken = u16::try_from(age.width()).unwrap_or(u16::MAX);
        let left = Rect {
            width: area.width.saturating_sub(taken.saturating_add(2)),
            ..area
        };
        line.render(left, buf);
        age.right_aligned().render(area, buf);
    }

    fn health(&self) -> TableCell {
        let nodes = &self.model.nodes;
        let problems = self.model.problems().len();
        match nodes.leaderless_since() {
            _ if self.model.nodes_denied && problems == 0 => {
                TableCell::from("health requires the auditor role")
            }
            _ if problems == 0 && !nodes.has_polled() => TableCell::from("loading"),
            _ if nodes.has_polled() && !nodes.any_reachable() => {
                TableCell("NO NODE ANSWERS".to_owned(), Tone::Bad)
            }
            Some(0) if nodes.has_polled() => TableCell("NO LEADER".to_owned(), Tone::Bad),
            Some(at) if nodes.has_polled() => {
                let since = format_rough(self.clock.now_ms.abs_diff(at));
                TableCell(format!("NO LEADER for {since}"), Tone::Bad)
            }
            _ if problems > 0 => TableCell(pluralize(problems, "problem"), Tone::Bad),
            _ => TableCell("healthy".to_owned(), Tone::Good),
        }
    }

    fn leader_label(&self) -> Option<String> {
        let nodes = &self.model.nodes;
        let newest = nodes
            .newest()
            .filter(|_| nodes.leaderless_since().is_none())?;
        let leader = newest
            .members
            .iter()
            .find(|m| m.node_id == newest.leader_id)?;
        let (id, region) = (leader.node_id, printable(&leader.region_id));
        Some(format!("node {id} in {region} leads"))
    }

    fn draw_problems(&self, area: &mut Rect, buf: &mut Buffer) {
        let mut problems = self.model.problems();
        let most = PROBLEMS_MAX[usize::from(area.height >= 30)];
        if problems.len() > most {
            let more = problems.len() + 1 - most;
            problems.truncate(most - 1);
            problems.push(format!("and {more} more: see `meridian cluster status`"));
        }
        for problem in problems {
            let text = format!("! {}", printable(&problem));
            Line::styled(text, self.theme.style_for(Tone::Bad)).render(split_top(area, 1), buf);
        }
    }

    /// Draws the cluster-wide chat and agent counts.
    fn draw_totals(&self, mut area: Rect, buf: &mut Buffer) {
        let queues = self.model.queues.values();
        let (waiting, active) = queues.fold((0_u64, 0_u64), |(waiting, active), queue| {
            (
                waiting + u64::from(queue.customers.unwrap_or_default().total),
                active + u64::from(queue.active),
            )
        });
        let longest = longest_wait_ms(self.model, self.clock);
        let longest = longest.map(|ms| format!(", the longest for {}", format_rough(ms)));
        let longest = longest.unwrap_or_default();
        let chats = format!("chats   {waiting} wait{longest}; {active} with agents");
        Line::raw(chats).render(split_top(&mut area, 1), buf);

        let mut agents = Line::raw("agents  ");
        for (activity, count) in self.model.agents_by_state(None) {
            if agents.spans.len() > 1 {
                agents.push_span(Span::raw(", "));
            }
            let tone = match activity {
                AgentActivity::Disconnected
                | AgentActivity::NotResponding
                | AgentActivity::Missing => Tone::Bad,
                AgentActivity::Ready => Tone::Good,
                _ => Tone::Plain,
            };
            let text = format!("{count} {}", activity.label());
            agents.push_span(Span::styled(text, self.theme.style_for(tone)));
        }
        if agents.spans.len() == 1 {
            agents.push_span(Span::raw("none"));
        }
        agents.render(area, buf);
    }

    fn draw_tables(&self, mut area: Rect, buf: &mut Buffer) {
        let lists = TableKind::ALL;
        let rows = |list: &TableKind| self.ui.rows(self.model, *list, self.clock);
        let rows: Vec<_> = lists.iter().map(rows).collect();
        // Even an empty table needs a header and a placeholder line.
        let lines = |(rows, _): &(Vec<DashboardRow>, usize)| u16::try_from(rows.len().max(1) + 1);
        let wanted: Vec<u16> = rows.iter().map(|r| lines(r).unwrap_or(u16::MAX)).collect();
        let favoured = lists.iter().position(|list| *list == self.ui.list);
        // Omit the blank lines between tables if space is short.
        let sum = wanted
            .iter()
            .fold(0, |sum: u16, lines| sum.saturating_add(*lines));
        let apart = u16::from(usize::from(area.height) >= usize::from(sum) + lists.len() - 1);
        let given = allocate_lines(area.height, &wanted, favoured);
        for ((list, (rows, chosen)), height) in lists.into_iter().zip(rows).zip(given) {
            self.draw_table(split_top(&mut area, height), buf, list, (&rows, chosen));
            split_top(&mut area, apart);
        }
    }

    fn draw_table(
        &self,
        area: Rect,
        buf: &mut Buffer,
        list: TableKind,
        (rows, chosen): (&[DashboardRow], usize),
    ) {
        let lines = usize::from(area.height).saturating_sub(1);
        // Scroll so that the selected row is visible.
        let first = (chosen + 1).saturating_sub(lines);
        let shown = rows.iter().skip(first).take(lines);
        let shown: Vec<_> = shown.map(|row| row.cells(self.model, self.clock)).collect();
        let seen = match rows.len() > lines {
            true => format!("{lines} of {}", rows.len()),
            false => String::new(),
        };
        let room = usize::from(area.width);
        // Always reserve space for the truncation note, even at the cost of a column.
        let reserved = if seen.is_empty() { 0 } else { seen.len() + GAP };
        let widths = column_widths(list.header(), &shown, room.saturating_sub(reserved));

        let bold = Style::new().add_modifier(Modifier::BOLD);
        let header = list.header().iter().map(|name| name.to_uppercase());
        let focused = list == self.ui.list && !self.ui.printed;
        let row = |(i, cells): (usize, Vec<TableCell>)| {
            let cell = |TableCell(text, tone)| {
                Cell::from(Span::styled(printable(&text), self.theme.style_for(tone)))
            };
            let row = TableRow::new(cells.into_iter().map(cell));
            match focused && first + i == chosen {
                true => row.style(Modifier::REVERSED),
                false => row,
            }
        };
        let used = widths
            .iter()
            .map(|width| usize::from(*width) + GAP)
            .sum::<usize>();
        let table = Table::new(shown.into_iter().enumerate().map(row), widths)
            .column_spacing(GAP as u16)
            .header(TableRow::new(header).style(bold));
        table.render(area, buf);

        let mut rest = area;
        let heading = split_top(&mut rest, 1);
        let note = self.table_caption(list, &seen);
        let note = if used + note.len() <= room {
            note
        } else {
            seen
        };
        Line::raw(note).right_aligned().render(heading, buf);
        if rows.is_empty() {
            Line::raw(self.empty_placeholder(list)).render(rest, buf);
        }
    }

    /// Describes a table's sort order, filter and visible row count.
    fn table_caption(&self, list: TableKind, seen: &str) -> String {
        let choice = self.ui.selection(list);
        let mut note = choice.order.label(list).to_owned();
        if !choice.filter.is_empty() {
            note += &format!(", with '{}'", choice.filter);
        }
        if !seen.is_empty() {
            note += &format!(", {seen}");
        }
        note
    }

    fn empty_placeholder(&self, list: TableKind) -> &'static str {
        match list {
            _ if !self.ui.selection(list).filter.is_empty() => "no matches",
            TableKind::Nodes if self.model.nodes_denied => "requires the auditor or operator role",
            _ if self.model.is_loading() => "loading",
            _ => "none",
        }
    }

    fn key_hints(&self) -> Line<'_> {
        let filter = &self.ui.selection(self.ui.list).filter;
        match (self.ui.typing, self.ui.page) {
            (true, _) => Line::raw(format!("filter: {filter}_   Enter applies, Esc clears")),
            (_, Some(_)) => Line::raw("arrows scroll  Esc back"),
            _ => Line::raw(KEYS),
        }
    }
}

/// Allocates lines to tables round-robin, up to what each wants. The favoured table gets two per
/// round.
fn allocate_lines(mut lines: u16, wanted: &[u16], favoured: Option<usize>) -> Vec<u16> {
    let mut given = vec![0_u16; wanted.len()];
    while lines > 0 && given != wanted {
        for (i, (given, wanted)) in given.iter_mut().zip(wanted).enumerate() {
            let turn = if Some(i) == favoured { 2 } else { 1 };
            let more = (wanted - *given).min(turn).min(lines);
            *given += more;
            lines -= more;
        }
    }
    given
}

/// Returns the widths of the columns that fit. The last one may be truncated.
fn column_widths(header: &[&str], rows: &[Vec<TableCell>], mut room: usize) -> Vec<u16> {
    let mut widths = Vec::new();
    for (column, name) in header.iter().enumerate() {
        let cells = rows.iter().filter_map(|row| row.get(column));
        let widest = cells.map(|field| Span::raw(&field.0).width()).max();
        let widest = widest.unwrap_or(0).max(name.len());
        let most = if column == 0 { ID_MAX } else { usize::MAX };
        let width = widest.min(most).min(room);
        if width < name.len() {
            break;
        }
        widths.push(width as u16);
        room = room.saturating_sub(width + GAP);
    }
    widths
}
