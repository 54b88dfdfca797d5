//! What the full-screen `top` shows, and what each key does to that. Nothing here does I/O.

use std::time::Duration;

use drystone_inspect::{Grouping, Load, LoadWindow, Measure, Rate, Scope};
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

const WINDOW_SECONDS: [u64; 5] = [1, 10, 30, 60, 300];
const PAGE_ROWS: usize = 10;

pub(super) const HELP: &str = "\
1 to 6, Tab, ←, →   Switch tables
↑, ↓, j, k          Select a row; the lower table shows that row's keys or clients
Enter               Show only the selected row's calls; Esc goes back
/                   Filter rows by text
s                   Sort by share, calls, bytes or time
w                   Average over 1 s, 10 s, 30 s, 1 min or 5 min
p                   Pause
d                   Show space usage (du) for the selected prefix, or for all keys
h                   Show the selected key's history
l                   Show recent slow calls
q                   Quit";

/// A table of the screen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tab {
    Calls(Grouping),
    Watches,
}

/// A page that must be read from the cluster. Keys and prefixes have their escapes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Du(String),
    History(String),
    SlowCalls,
}

/// What the screen has to do after a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Quit,
    Read(Request),
}

/// Text that covers the tables.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) title: String,
    pub(super) text: String,
    pub(super) first_line: usize,
}

#[derive(Debug)]
pub(super) struct State {
    window: LoadWindow,
    /// The mean of the window within `scopes`, and the seconds that it covers.
    pub(super) load: Load,
    pub(super) seconds: usize,
    pub(super) span: Duration,
    pub(super) measure: Measure,
    depth: usize,
    pub(super) tab: usize,
    /// By name, so that it stays chosen when the order changes; `None` for the first row.
    chosen: Option<String>,
    pub(super) scopes: Vec<Scope>,
    pub(super) filter: String,
    pub(super) is_typing: bool,
    pub(super) is_paused: bool,
    pub(super) page: Option<Page>,
    /// Why the last measurement has failed.
    pub(super) error: Option<String>,
}

impl State {
    pub(super) fn new(first: Load, measure: Measure, span: Duration, depth: usize) -> Self {
        let mut state = Self {
            window: LoadWindow::default(),
            load: Load::default(),
            seconds: 0,
            span,
            measure,
            depth,
            tab: 0,
            chosen: None,
            scopes: Vec::new(),
            filter: String::new(),
            is_typing: false,
            is_paused: false,
            page: None,
            error: None,
        };
        state.add(first);
        state
    }

    /// With their titles, and those of their first columns.
    pub(super) fn tabs(&self) -> [(&'static str, &'static str, Tab); 6] {
        [
            ("Clients", "CLIENT", Tab::Calls(Grouping::Client)),
            ("Connections", "CONNECTION", Tab::Calls(Grouping::Connection)),
            ("Methods", "METHOD", Tab::Calls(Grouping::Method)),
            ("Prefixes", "PREFIX", Tab::Calls(Grouping::Prefix(self.depth))),
            ("Keys", "KEY", Tab::Calls(Grouping::Key)),
            ("Watches", "WATCHED KEY", Tab::Watches),
        ]
    }

    pub(super) fn add(&mut self, load: Load) {
        self.error = None;
        if !self.is_paused {
            self.window.add(load);
            self.average();
        }
    }

    fn average(&mut self) {
        (self.load, self.seconds) = self.window.mean(self.span);
        self.scopes.iter().for_each(|scope| self.load.narrow_to(scope));
    }

    fn grouping(&self) -> Option<Grouping> {
        match self.tabs()[self.tab].2 {
            Tab::Calls(grouping) => Some(grouping),
            Tab::Watches => None,
        }
    }

    pub(super) fn passes_filter(&self, text: &str) -> bool {
        text.to_lowercase().contains(&self.filter.to_lowercase())
    }

    /// The rows of the upper table, and the place of the chosen one.
    pub(super) fn rows(&self) -> (Vec<(String, Rate)>, usize) {
        let mut rows = self.grouping().map(|it| self.load.by(it, self.measure)).unwrap_or_default();
        rows.retain(|(name, _)| self.passes_filter(name));
        let chosen = rows.iter().position(|(name, _)| Some(name) == self.chosen.as_ref());
        (rows, chosen.unwrap_or(0))
    }

    fn chosen_scope(&self) -> Option<Scope> {
        let (rows, at) = self.rows();
        Some(Scope { grouping: self.grouping()?, name: rows.into_iter().nth(at)?.0 })
    }

    /// The lower table: the title of its first column, and its rows.
    pub(super) fn details(&self) -> Option<(&'static str, Vec<(String, Rate)>)> {
        let scope = self.chosen_scope()?;
        let mut load = self.load.clone();
        load.narrow_to(&scope);
        let (title, grouping) = match scope.grouping {
            Grouping::Client | Grouping::Connection => ("ITS KEYS", Grouping::Key),
            _ => ("ITS CLIENTS", Grouping::Client),
        };
        Some((title, load.by(grouping, self.measure)))
    }

    pub(super) fn press(&mut self, key: KeyEvent) -> Option<Effect> {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return (key.code == KeyCode::Char('c')).then_some(Effect::Quit);
        }
        if self.is_typing {
            self.type_filter(key.code);
            return None;
        }
        match key.code {
            KeyCode::Char('q') => return Some(Effect::Quit),
            KeyCode::Down | KeyCode::Char('j') => self.move_by(1, true),
            KeyCode::Up | KeyCode::Char('k') => self.move_by(1, false),
            KeyCode::PageDown | KeyCode::Char(' ') => self.move_by(PAGE_ROWS, true),
            KeyCode::PageUp => self.move_by(PAGE_ROWS, false),
            KeyCode::Esc | KeyCode::Backspace => self.go_back(),
            code if self.page.is_none() => return self.press_in_tables(code),
            _ => {}
        }
        None
    }

    fn press_in_tables(&mut self, code: KeyCode) -> Option<Effect> {
        let tabs = self.tabs().len();
        match code {
            KeyCode::Tab | KeyCode::Right => self.show_tab((self.tab + 1) % tabs),
            KeyCode::BackTab | KeyCode::Left => self.show_tab((self.tab + tabs - 1) % tabs),
            KeyCode::Char(digit @ '1'..='6') => self.show_tab(digit as usize - '1' as usize),
            KeyCode::Enter => self.drill_down(),
            KeyCode::Char('/') => self.is_typing = true,
            KeyCode::Char('p') => self.is_paused = !self.is_paused,
            KeyCode::Char('s') => {
                let at = Measure::NAMED.iter().position(|(_, it)| *it == self.measure).unwrap_or(0);
                self.measure = Measure::NAMED[(at + 1) % Measure::NAMED.len()].1;
            }
            KeyCode::Char('w') => {
                let longer =
                    WINDOW_SECONDS.into_iter().find(|seconds| *seconds > self.span.as_secs());
                self.span = Duration::from_secs(longer.unwrap_or(WINDOW_SECONDS[0]));
                self.average();
            }
            KeyCode::Char('?') => self.show_page("Keys", HELP),
            KeyCode::Char('l') => return Some(Effect::Read(Request::SlowCalls)),
            KeyCode::Char('d') => {
                let scope = self
                    .chosen_scope()
                    .filter(|it| matches!(it.grouping, Grouping::Prefix(_) | Grouping::Key));
                let name = scope.map(|scope| scope.name).unwrap_or_default();
                return Some(Effect::Read(Request::Du(
                    name[..name.rfind('/').map_or(0, |at| at + 1)].to_owned(),
                )));
            }
            KeyCode::Char('h') => {
                match self.chosen_scope().filter(|it| it.grouping == Grouping::Key) {
                    Some(scope) => return Some(Effect::Read(Request::History(scope.name))),
                    None => self.show_page("history", "Select a key in table 5 (Keys) first."),
                }
            }
            _ => {}
        }
        None
    }

    pub(super) fn show_page(&mut self, title: &str, text: &str) {
        self.page = Some(Page { title: title.to_owned(), text: text.to_owned(), first_line: 0 });
    }

    fn show_tab(&mut self, tab: usize) {
        (self.tab, self.chosen) = (tab, None);
        self.filter.clear();
    }

    fn type_filter(&mut self, code: KeyCode) {
        match code {
            KeyCode::Char(letter) => self.filter.push(letter),
            KeyCode::Backspace => drop(self.filter.pop()),
            KeyCode::Esc => (self.filter, self.is_typing) = (String::new(), false),
            KeyCode::Enter => self.is_typing = false,
            _ => {}
        }
    }

    fn move_by(&mut self, rows: usize, is_down: bool) {
        let moved = |at: usize, count: usize| {
            if is_down { (at + rows).min(count.saturating_sub(1)) } else { at.saturating_sub(rows) }
        };
        if let Some(page) = &mut self.page {
            page.first_line = moved(page.first_line, page.text.lines().count());
            return;
        }
        let (all, at) = self.rows();
        self.chosen = all.get(moved(at, all.len())).map(|(name, _)| name.clone());
    }

    /// Goes on to the table that says most about the chosen row.
    fn drill_down(&mut self) {
        let Some(scope) = self.chosen_scope() else { return };
        let next = match scope.grouping {
            Grouping::Client | Grouping::Connection => Grouping::Method,
            Grouping::Key => Grouping::Connection,
            _ => Grouping::Key,
        };
        self.show_tab(self.tab_of(next));
        if !self.scopes.contains(&scope) {
            self.scopes.push(scope);
        }
        self.average();
    }

    fn tab_of(&self, grouping: Grouping) -> usize {
        self.tabs().iter().position(|(.., tab)| *tab == Tab::Calls(grouping)).unwrap_or(0)
    }

    fn go_back(&mut self) {
        if self.page.take().is_some() || !std::mem::take(&mut self.filter).is_empty() {
            return;
        }
        if let Some(scope) = self.scopes.pop() {
            (self.tab, self.chosen) = (self.tab_of(scope.grouping), Some(scope.name));
            self.average();
        }
    }
}
