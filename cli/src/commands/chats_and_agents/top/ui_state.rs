//! The dashboard's UI state and key handling.

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::model::DashboardModel;
use super::tables::{DashboardRow, SortOrder, TableKind, build_rows};
use crate::output::DisplayClock;

/// The selection, sort order and filter of one table.
#[derive(Clone, Debug, Default)]
pub struct TableSelection {
    /// Id of the selected row, so that the selection follows the row when it moves.
    pub row: Option<String>,
    /// The sort order.
    pub order: SortOrder,
    /// Text that rows must contain; empty matches all rows.
    pub filter: String,
}

/// A page shown over the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overlay {
    /// Key bindings and legend.
    Help,
    /// Details of the selected row.
    Details,
}

const HELP: &str = "\
KEYS
  up, down, j, k     select a row; also PageUp, PageDown, Home, End
  Tab, Shift-Tab     next or previous list
  Enter              show the details of the row
  s                  sort: urgent first, by name, largest first
  /                  filter rows by text; Esc clears the filter
  q, Ctrl-C          quit

LEGEND
  2m40s late         waited longer than the queue's service level threshold
  50s long           longer than 46s, but within that threshold
  level 82%/90%      answered in time in the last half hour, and the target
  ready, busy        available agents with and without free capacity
  missing            not signed on, though the shift has begun
  behind 12 entries  replication lag of the node, in log entries and in time
  12s old            the data is stale: its node has no leader or does not
                     respond; other nodes are being tried
";

/// The focus, selections and open page of the dashboard.
#[derive(Clone, Debug, Default)]
pub struct UiState {
    /// The focused table.
    pub list: TableKind,
    /// The open page and its scroll offset.
    pub page: Option<(Overlay, u16)>,
    /// True while the user edits the filter.
    pub typing: bool,
    /// True for a single, non-interactive frame.
    pub printed: bool,
    selections: [TableSelection; TableKind::ALL.len()],
}

impl UiState {
    /// Returns the state for a single, non-interactive frame.
    pub fn non_interactive() -> Self {
        Self {
            printed: true,
            ..Self::default()
        }
    }

    /// Returns the state of one table.
    pub fn selection(&self, list: TableKind) -> &TableSelection {
        &self.selections[list as usize]
    }

    fn focused_mut(&mut self) -> &mut TableSelection {
        &mut self.selections[self.list as usize]
    }

    /// Returns a table's rows and the index of the selected row, which defaults to 0.
    pub fn rows<'a>(
        &self,
        model: &'a DashboardModel,
        list: TableKind,
        clock: &DisplayClock,
    ) -> (Vec<DashboardRow<'a>>, usize) {
        let choice = self.selection(list);
        let rows = build_rows(model, list, (choice.order, &choice.filter), clock);
        let chosen = rows
            .iter()
            .position(|row| Some(&row.id) == choice.row.as_ref());
        (rows, chosen.unwrap_or(0))
    }

    /// Returns the content of a page.
    pub fn overlay_text(
        &self,
        page: Overlay,
        model: &DashboardModel,
        clock: &DisplayClock,
    ) -> String {
        match page {
            Overlay::Help => HELP.to_owned(),
            Overlay::Details => {
                let (rows, chosen) = self.rows(model, self.list, clock);
                let row = rows.get(chosen);
                // The row may have been removed. Do not fall back to the first row then.
                let row = row.filter(|row| Some(&row.id) == self.selection(self.list).row.as_ref());
                row.map_or("This item no longer exists.".to_owned(), |row| {
                    row.details(model, clock)
                })
            }
        }
    }

    /// Handles a key press. Returns false if the user quits.
    pub fn handle_key(
        &mut self,
        key: KeyEvent,
        model: &DashboardModel,
        clock: &DisplayClock,
    ) -> bool {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return key.code != KeyCode::Char('c');
        }
        match self.page {
            _ if self.typing => self.handle_filter_key(key.code),
            Some((page, line)) => {
                let lines = self.overlay_text(page, model, clock).lines().count();
                let last = u16::try_from(lines.saturating_sub(1)).unwrap_or(u16::MAX);
                self.handle_overlay_key(page, line, last, key.code);
            }
            None => return self.handle_table_key(key.code, model, clock),
        }
        true
    }

    fn handle_filter_key(&mut self, key: KeyCode) {
        match key {
            KeyCode::Char(letter) => self.focused_mut().filter.push(letter),
            KeyCode::Backspace => drop(self.focused_mut().filter.pop()),
            KeyCode::Enter => self.typing = false,
            KeyCode::Esc => {
                self.focused_mut().filter.clear();
                self.typing = false;
            }
            _ => {}
        }
    }

    fn handle_overlay_key(&mut self, page: Overlay, line: u16, last: u16, key: KeyCode) {
        self.page = match key {
            KeyCode::Up | KeyCode::Char('k') => Some((page, line.saturating_sub(1))),
            KeyCode::Down | KeyCode::Char('j') => Some((page, last.min(line.saturating_add(1)))),
            KeyCode::Enter | KeyCode::Esc | KeyCode::Char('q' | '?') => None,
            _ => Some((page, line)),
        };
    }

    fn handle_table_key(
        &mut self,
        key: KeyCode,
        model: &DashboardModel,
        clock: &DisplayClock,
    ) -> bool {
        let lists = TableKind::ALL.len();
        match key {
            KeyCode::Char('q') => return false,
            KeyCode::Up | KeyCode::Char('k') => self.move_selection(-1, model, clock),
            KeyCode::Down | KeyCode::Char('j') => self.move_selection(1, model, clock),
            KeyCode::PageUp => self.move_selection(-10, model, clock),
            KeyCode::PageDown => self.move_selection(10, model, clock),
            KeyCode::Home => self.move_selection(isize::MIN, model, clock),
            KeyCode::End => self.move_selection(isize::MAX, model, clock),
            KeyCode::Tab => self.list = TableKind::ALL[(self.list as usize + 1) % lists],
            KeyCode::BackTab => {
                self.list = TableKind::ALL[(self.list as usize + lists - 1) % lists]
            }
            KeyCode::Enter => {
                // Select the row by id, so that the page keeps showing it when rows move.
                self.move_selection(0, model, clock);
                self.page = self
                    .focused_mut()
                    .row
                    .is_some()
                    .then_some((Overlay::Details, 0));
            }
            KeyCode::Char('?') => self.page = Some((Overlay::Help, 0)),
            KeyCode::Char('s') => self.focused_mut().order = self.focused_mut().order.cycle(),
            KeyCode::Char('/') => self.typing = true,
            KeyCode::Esc => self.focused_mut().filter.clear(),
            _ => {}
        }
        true
    }

    /// Moves the selection down by `by` rows, or up if negative.
    fn move_selection(&mut self, by: isize, model: &DashboardModel, clock: &DisplayClock) {
        let (rows, chosen) = self.rows(model, self.list, clock);
        let last = rows.len().saturating_sub(1);
        let row = chosen.saturating_add_signed(by).min(last);
        self.focused_mut().row = rows.get(row).map(|row| row.id.clone());
    }
}
