//! What whoever looks has chosen, and what keys do to it.

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::lists::{List, Order, Row, rows};
use super::model::Model;
use crate::output::DisplayClock;

/// What is chosen in one list.
#[derive(Clone, Debug, Default)]
pub struct Choice {
    /// The row, by its id, so that it stays chosen wherever it moves.
    pub row: Option<String>,
    /// How the list is ordered.
    pub order: Order,
    /// Only rows that hold this text; empty = all.
    pub filter: String,
}

/// A page over the lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Page {
    /// What keys do and words mean.
    Help,
    /// The row that is chosen, in full.
    Details,
}

const HELP: &str = "\
KEYS
  up, down, j, k     another row; PageUp, PageDown, Home, End go further
  Tab, Shift-Tab     another list
  Enter              everything about the row
  s                  another order: urgent first, by name, most first
  /                  only rows with a text; Esc shows all again
  q, Ctrl-C          leave

WORDS
  2m40s late         waited longer than the answer_target of the queue
  50s long           longer than 46s, within the answer_target of the queue
  level 82%/90%      answered in time in the last half hour, and the target
  ready, busy        agents at work with room for a chat, and without
  missing            not signed on, though the shift has begun
  behind 12 entries  log entries that the node lacks, then for how long
  12s old            age of what is shown: its node has no leader or does not
                     answer, and others are being asked
  dots on the map    night
";

/// What whoever looks has chosen.
#[derive(Clone, Debug, Default)]
pub struct Look {
    /// The list that keys are for.
    pub list: List,
    /// The page that is open, and its first line that is shown.
    pub page: Option<(Page, u16)>,
    /// Whether letters go into the filter.
    pub typing: bool,
    /// Whether it is printed once, for nobody to touch.
    pub printed: bool,
    choices: [Choice; List::ALL.len()],
}

impl Look {
    /// Of somebody who only reads.
    pub fn printed() -> Self {
        Self {
            printed: true,
            ..Self::default()
        }
    }

    /// What is chosen in a list.
    pub fn choice(&self, list: List) -> &Choice {
        &self.choices[list as usize]
    }

    fn own(&mut self) -> &mut Choice {
        &mut self.choices[self.list as usize]
    }

    /// The rows of a list, and which of them is chosen: the first, unless another was.
    pub fn rows<'a>(&self, model: &'a Model, list: List, clock: &DisplayClock) -> (Vec<Row<'a>>, usize) {
        let choice = self.choice(list);
        let rows = rows(model, list, (choice.order, &choice.filter), clock);
        let chosen = rows
            .iter()
            .position(|row| Some(&row.id) == choice.row.as_ref());
        (rows, chosen.unwrap_or(0))
    }

    /// What a page says.
    pub fn text(&self, page: Page, model: &Model, clock: &DisplayClock) -> String {
        match page {
            Page::Help => HELP.to_owned(),
            Page::Details => {
                let (rows, chosen) = self.rows(model, self.list, clock);
                let row = rows.get(chosen);
                // It may have gone while its page was open, and the first row is another.
                let row = row.filter(|row| Some(&row.id) == self.choice(self.list).row.as_ref());
                row.map_or("It is gone.".to_owned(), |row| row.details(model, clock))
            }
        }
    }

    /// Does what a key asks for; `false` = whoever looked goes.
    pub fn key(&mut self, key: KeyEvent, model: &Model, clock: &DisplayClock) -> bool {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return key.code != KeyCode::Char('c');
        }
        match self.page {
            _ if self.typing => self.type_in(key.code),
            Some((page, line)) => {
                let lines = self.text(page, model, clock).lines().count();
                let last = u16::try_from(lines.saturating_sub(1)).unwrap_or(u16::MAX);
                self.turn(page, line, last, key.code);
            }
            None => return self.choose(key.code, model, clock),
        }
        true
    }

    fn type_in(&mut self, key: KeyCode) {
        match key {
            KeyCode::Char(letter) => self.own().filter.push(letter),
            KeyCode::Backspace => drop(self.own().filter.pop()),
            KeyCode::Enter => self.typing = false,
            KeyCode::Esc => {
                self.own().filter.clear();
                self.typing = false;
            }
            _ => {}
        }
    }

    fn turn(&mut self, page: Page, line: u16, last: u16, key: KeyCode) {
        self.page = match key {
            KeyCode::Up | KeyCode::Char('k') => Some((page, line.saturating_sub(1))),
            KeyCode::Down | KeyCode::Char('j') => Some((page, last.min(line.saturating_add(1)))),
            KeyCode::Enter | KeyCode::Esc | KeyCode::Char('q' | '?') => None,
            _ => Some((page, line)),
        };
    }

    fn choose(&mut self, key: KeyCode, model: &Model, clock: &DisplayClock) -> bool {
        let lists = List::ALL.len();
        match key {
            KeyCode::Char('q') => return false,
            KeyCode::Up | KeyCode::Char('k') => self.go(-1, model, clock),
            KeyCode::Down | KeyCode::Char('j') => self.go(1, model, clock),
            KeyCode::PageUp => self.go(-10, model, clock),
            KeyCode::PageDown => self.go(10, model, clock),
            KeyCode::Home => self.go(isize::MIN, model, clock),
            KeyCode::End => self.go(isize::MAX, model, clock),
            KeyCode::Tab => self.list = List::ALL[(self.list as usize + 1) % lists],
            KeyCode::BackTab => self.list = List::ALL[(self.list as usize + lists - 1) % lists],
            KeyCode::Enter => {
                // What is shown goes on being it, even if another row comes first meanwhile.
                self.go(0, model, clock);
                self.page = self.own().row.is_some().then_some((Page::Details, 0));
            }
            KeyCode::Char('?') => self.page = Some((Page::Help, 0)),
            KeyCode::Char('s') => self.own().order = self.own().order.next(),
            KeyCode::Char('/') => self.typing = true,
            KeyCode::Esc => self.own().filter.clear(),
            _ => {}
        }
        true
    }

    /// Chooses a row so many further down, or up.
    fn go(&mut self, by: isize, model: &Model, clock: &DisplayClock) {
        let (rows, chosen) = self.rows(model, self.list, clock);
        let last = rows.len().saturating_sub(1);
        let row = chosen.saturating_add_signed(by).min(last);
        self.own().row = rows.get(row).map(|row| row.id.clone());
    }
}
