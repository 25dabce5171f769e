//! What the screen shows, drawn from what is known and chosen and nothing else.

use jiff::Timestamp;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Cell, Clear, Paragraph, Row as TableRow, Table, Widget as _, Wrap};

use super::daylight::Sun;
use super::lists::{List, Row, local_time, longest_wait_ms};
use super::look::Look;
use super::map::{self, Pin};
use super::model::{Doing, Model, Region};
use crate::output::{DisplayClock, TableCell, Tone, pluralize, printable};
use crate::time::format_rough;

/// Screens at least so wide have the regions beside the map, in so many columns.
const WIDE: u16 = 110;
const BESIDE: u16 = 50;
/// Lines that lists must have before there is a map.
const LISTS_MIN: u16 = 16;
/// Widest id in a list.
const ID_MAX: usize = 24;
/// Between two columns.
const GAP: usize = 2;
/// Problems that are told at the top, of a low screen and of a high one.
const PROBLEMS_MAX: [usize; 2] = [2, 5];

const KEYS: &str =
    "arrows choose  Tab next list  Enter details  s order  / filter  ? help  q leave";

/// What the terminal can show.
#[derive(Clone, Copy, Debug)]
pub struct Theme {
    /// Colours. Words say all they do.
    pub colour: bool,
    /// More than ASCII.
    pub unicode: bool,
}

impl Theme {
    fn tone(self, tone: Tone) -> Style {
        match (tone, self.colour) {
            (Tone::Good, true) => Style::new().fg(Color::Green),
            (Tone::Warn, true) => Style::new().fg(Color::Yellow),
            (Tone::Bad, true) => Style::new().fg(Color::Red).add_modifier(Modifier::BOLD),
            (Tone::Bad, false) => Style::new().add_modifier(Modifier::BOLD),
            _ => Style::new(),
        }
    }

    /// Colours of the night and of coasts.
    pub fn map(self) -> (Color, Color) {
        match self.colour {
            true => (Color::Blue, Color::Green),
            false => (Color::Reset, Color::Reset),
        }
    }
}

/// Draws the whole screen, of whatever size.
pub fn draw(buf: &mut Buffer, model: &Model, look: &Look, theme: Theme, clock: &DisplayClock) {
    let drawing = Drawing {
        model,
        look,
        theme,
        clock,
    };
    drawing.all(buf);
}

struct Drawing<'a> {
    model: &'a Model,
    look: &'a Look,
    theme: Theme,
    clock: &'a DisplayClock,
}

/// Takes so many lines off the top.
fn cut(area: &mut Rect, height: u16) -> Rect {
    let height = height.min(area.height);
    let top = Rect { height, ..*area };
    area.y += height;
    area.height -= height;
    top
}

impl Drawing<'_> {
    fn all(&self, buf: &mut Buffer) {
        let mut area = buf.area;
        let stale = self.model.as_of(self.clock.now_ms);
        self.headline(cut(&mut area, 1), buf, stale);
        self.problems(&mut area, buf);
        if !self.look.printed && area.height > 0 {
            let last = area.height - 1;
            let keys = Rect {
                y: area.y + last,
                height: 1,
                ..area
            };
            area.height = last;
            self.keys().render(keys, buf);
        }
        if let Some((page, line)) = self.look.page {
            let text = self.look.text(page, self.model, self.clock);
            Clear.render(area, buf);
            let page = Paragraph::new(text).wrap(Wrap { trim: false });
            return page.scroll((line, 0)).render(area, buf);
        }
        let body = area;
        self.totals(cut(&mut area, 2), buf);
        cut(&mut area, 1);
        let lists = self.map(&mut area, buf);
        self.lists(area, buf, lists);
        if stale.is_some() {
            buf.set_style(body, Modifier::DIM);
        }
    }

    /// Which cluster, whether it is well, who leads, the time, and how old all below is.
    fn headline(&self, area: Rect, buf: &mut Buffer, stale: Option<i64>) {
        let now_ms = self.clock.now_ms;
        let time = Timestamp::from_millisecond(now_ms);
        let time = time.map_or(String::new(), |at| at.strftime("%F %T UTC").to_string());
        let (age, tone) = match stale {
            Some(at) => (
                format!(", {} old", format_rough(now_ms.abs_diff(at))),
                Tone::Bad,
            ),
            None if self.look.printed => (String::new(), Tone::Plain),
            None => (", live".to_owned(), Tone::Plain),
        };
        let age = Line::styled(time + &age, self.theme.tone(tone));

        let newest = self.model.nodes.newest();
        let name = newest.map_or("meridian", |newest| newest.cluster_id.as_str());
        let mut line = Line::from(Span::styled(printable(name), Modifier::BOLD));
        let TableCell(health, tone) = self.health();
        line.push_span(Span::raw("  "));
        line.push_span(Span::styled(health, self.theme.tone(tone)));
        if let Some(leader) = self.leader() {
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
            _ if self.model.nodes_closed && problems == 0 => {
                TableCell::from("health is for auditors to see")
            }
            _ if problems == 0 && !nodes.asked() => TableCell::from("asking"),
            _ if nodes.asked() && !nodes.answer() => TableCell("NO NODE ANSWERS".to_owned(), Tone::Bad),
            Some(0) if nodes.asked() => TableCell("NO LEADER".to_owned(), Tone::Bad),
            Some(at) if nodes.asked() => {
                let since = format_rough(self.clock.now_ms.abs_diff(at));
                TableCell(format!("NO LEADER for {since}"), Tone::Bad)
            }
            _ if problems > 0 => TableCell(pluralize(problems, "problem"), Tone::Bad),
            _ => TableCell("healthy".to_owned(), Tone::Good),
        }
    }

    fn leader(&self) -> Option<String> {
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

    fn problems(&self, area: &mut Rect, buf: &mut Buffer) {
        let mut problems = self.model.problems();
        let most = PROBLEMS_MAX[usize::from(area.height >= 30)];
        if problems.len() > most {
            let more = problems.len() + 1 - most;
            problems.truncate(most - 1);
            problems.push(format!(
                "and {more} more: `meridian cluster status` has them all"
            ));
        }
        for problem in problems {
            let text = format!("! {}", printable(&problem));
            Line::styled(text, self.theme.tone(Tone::Bad)).render(cut(area, 1), buf);
        }
    }

    /// Chats and agents of the whole cluster.
    fn totals(&self, mut area: Rect, buf: &mut Buffer) {
        let queues = self.model.queues.values();
        let (waiting, active) = queues.fold((0_u64, 0_u64), |(waiting, active), queue| {
            (
                waiting + u64::from(queue.waiting),
                active + u64::from(queue.active),
            )
        });
        let longest = longest_wait_ms(self.model, self.clock);
        let longest = longest.map(|ms| format!(", the longest for {}", format_rough(ms)));
        let longest = longest.unwrap_or_default();
        let chats = format!("chats   {waiting} wait{longest}; {active} with agents");
        Line::raw(chats).render(cut(&mut area, 1), buf);

        let mut agents = Line::raw("agents  ");
        for (doing, count) in self.model.agents_by_state(None) {
            if agents.spans.len() > 1 {
                agents.push_span(Span::raw(", "));
            }
            let tone = match doing {
                Doing::Lost | Doing::NotResponding | Doing::Missing => Tone::Bad,
                Doing::Ready => Tone::Good,
                _ => Tone::Plain,
            };
            let text = format!("{count} {}", doing.word());
            agents.push_span(Span::styled(text, self.theme.tone(tone)));
        }
        if agents.spans.len() == 1 {
            agents.push_span(Span::raw("none"));
        }
        agents.render(area, buf);
    }

    /// Draws the map where there is room, with the regions at its side if that is wide enough; which lists are left.
    fn map(&self, area: &mut Rect, buf: &mut Buffer) -> Vec<List> {
        let wide = area.width >= WIDE;
        let width = area.width - if wide { BESIDE } else { 0 };
        let height = map::height(width);
        let all = List::ALL.to_vec();
        if width < WIDE - BESIDE || area.height < height.saturating_add(LISTS_MIN) {
            return all;
        }
        let top = cut(area, height);
        cut(area, 1);
        map::draw(
            buf,
            Rect { width, ..top },
            Sun::at(self.clock.now_ms),
            &self.pins(),
            self.theme,
        );
        if !wide {
            return all;
        }
        let gap = GAP as u16;
        let side = Rect::new(top.x + width + gap, top.y, BESIDE - gap, height);
        self.lists(side, buf, vec![List::Regions]);
        all.into_iter()
            .filter(|list| *list != List::Regions)
            .collect()
    }

    fn pins(&self) -> Vec<Pin> {
        let regions = self.model.regions.iter();
        let pin = |(id, region): (&String, &Region)| {
            let agents = self.model.agents_by_state(Some(id));
            let count = |doing| agents.get(&doing).copied().unwrap_or_default();
            let (ready, busy) = (count(Doing::Ready), count(Doing::Busy));
            let waiting = self.model.waiting.get(id).copied().unwrap_or_default();
            let time = local_time(region, self.clock).unwrap_or_default();
            Some(Pin {
                place: region.place?,
                lines: [
                    format!("{} {time}", printable(id)),
                    format!("{ready} ready {busy} busy {waiting} wait"),
                ],
            })
        };
        regions.filter_map(pin).collect()
    }

    fn lists(&self, mut area: Rect, buf: &mut Buffer, lists: Vec<List>) {
        let rows = |list: &List| self.look.rows(self.model, *list, self.clock);
        let rows: Vec<_> = lists.iter().map(rows).collect();
        // A heading, and a line that says that there is nothing.
        let lines = |(rows, _): &(Vec<Row>, usize)| u16::try_from(rows.len().max(1) + 1);
        let wanted: Vec<u16> = rows.iter().map(|r| lines(r).unwrap_or(u16::MAX)).collect();
        let favoured = lists.iter().position(|list| *list == self.look.list);
        // Lines between lists are the first to go.
        let sum = wanted
            .iter()
            .fold(0, |sum: u16, lines| sum.saturating_add(*lines));
        let apart = u16::from(usize::from(area.height) >= usize::from(sum) + lists.len() - 1);
        let given = share(area.height, &wanted, favoured);
        for ((list, (rows, chosen)), height) in lists.into_iter().zip(rows).zip(given) {
            self.list(cut(&mut area, height), buf, list, (&rows, chosen));
            cut(&mut area, apart);
        }
    }

    fn list(&self, area: Rect, buf: &mut Buffer, list: List, (rows, chosen): (&[Row], usize)) {
        let lines = usize::from(area.height).saturating_sub(1);
        // The chosen one is always among them.
        let first = (chosen + 1).saturating_sub(lines);
        let shown = rows.iter().skip(first).take(lines);
        let shown: Vec<_> = shown.map(|row| row.cells(self.model, self.clock)).collect();
        let seen = match rows.len() > lines {
            true => format!("{lines} of {}", rows.len()),
            false => String::new(),
        };
        let room = usize::from(area.width);
        // Whoever does not see all of a list must be told so, whatever column that costs.
        let kept = if seen.is_empty() { 0 } else { seen.len() + GAP };
        let widths = widths(list.header(), &shown, room.saturating_sub(kept));

        let bold = Style::new().add_modifier(Modifier::BOLD);
        let header = list.header().iter().map(|name| name.to_uppercase());
        let ours = list == self.look.list && !self.look.printed;
        let row = |(i, cells): (usize, Vec<TableCell>)| {
            let cell = |TableCell(text, tone)| {
                Cell::from(Span::styled(printable(&text), self.theme.tone(tone)))
            };
            let row = TableRow::new(cells.into_iter().map(cell));
            match ours && first + i == chosen {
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
        let heading = cut(&mut rest, 1);
        let note = self.note(list, &seen);
        let note = if used + note.len() <= room {
            note
        } else {
            seen
        };
        Line::raw(note).right_aligned().render(heading, buf);
        if rows.is_empty() {
            Line::raw(self.nothing(list)).render(rest, buf);
        }
    }

    /// How a list is ordered and filtered, and how much of it is seen.
    fn note(&self, list: List, seen: &str) -> String {
        let choice = self.look.choice(list);
        let mut note = choice.order.words(list).to_owned();
        if !choice.filter.is_empty() {
            note += &format!(", with '{}'", choice.filter);
        }
        if !seen.is_empty() {
            note += &format!(", {seen}");
        }
        note
    }

    fn nothing(&self, list: List) -> &'static str {
        match list {
            _ if !self.look.choice(list).filter.is_empty() => "none has that text",
            List::Nodes if self.model.nodes_closed => "only auditors and operators may ask nodes",
            _ if self.model.knows_nothing() => "asking",
            _ => "none",
        }
    }

    fn keys(&self) -> Line<'_> {
        let filter = &self.look.choice(self.look.list).filter;
        match (self.look.typing, self.look.page) {
            (true, _) => Line::raw(format!(
                "only rows with: {filter}_   Enter keeps it, Esc shows all"
            )),
            (_, Some(_)) => Line::raw("arrows scroll  Esc back"),
            _ => Line::raw(KEYS),
        }
    }
}

/// Shares lines out among lists: one to each in turn, two to the one that is favoured, until each has what it wants.
fn share(mut lines: u16, wanted: &[u16], favoured: Option<usize>) -> Vec<u16> {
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

/// How wide each column is, as far as they have room; the last of them may lose its end.
fn widths(header: &[&str], rows: &[Vec<TableCell>], mut room: usize) -> Vec<u16> {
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
