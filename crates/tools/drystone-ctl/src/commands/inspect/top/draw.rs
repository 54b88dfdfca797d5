//! Draws the full-screen `top`. It fits any terminal: tables show the rows that have room.

use drystone_go::{format_bytes, format_duration};
use drystone_inspect::text::escape;
use drystone_inspect::{Load, Measure, Rate};
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize as _};
use ratatui::text::Line;
use ratatui::widgets::{Block, Borders, Paragraph, Row, Table, TableState, Tabs};

use super::state::{State, Tab};

/// More rows than a terminal has.
const ROWS_MAX: usize = 500;
const KEYS: &str = "q quit  ? help  Enter drill down  / filter  s sort  w window  d du  h history";

pub(super) fn draw(frame: &mut Frame<'_>, state: &State) {
    let lines = [1, 1, 1].map(Constraint::Length);
    let [totals, scope, tabs, body, keys] =
        Layout::vertical([lines[0], lines[1], lines[2], Constraint::Fill(1), lines[0]])
            .areas(frame.area());
    frame.render_widget(totals_line(state), totals);
    frame.render_widget(scope_line(state), scope);
    let titles = (1..).zip(state.tabs()).map(|(number, (title, ..))| format!("{number} {title}"));
    frame.render_widget(
        Tabs::new(titles).select(state.tab).divider("").highlight_style(Style::new().reversed()),
        tabs,
    );
    let (_, title, tab) = state.tabs()[state.tab];
    match (&state.page, tab) {
        (Some(page), _) => {
            let lines = page
                .text
                .lines()
                .skip(page.first_line)
                .take(ROWS_MAX)
                .map(|line| Line::from(line.replace('\t', "    ")));
            let block = Block::new()
                .borders(Borders::TOP)
                .title(format!("{} (Esc closes) ", page.title).bold());
            frame.render_widget(Paragraph::new(Vec::from_iter(lines)).block(block), body);
        }
        (None, Tab::Watches) => watches(frame, body, state, title),
        (None, Tab::Calls(_)) => {
            let [upper, lower] =
                Layout::vertical([Constraint::Fill(3), Constraint::Fill(2)]).areas(body);
            let (rows, chosen) = state.rows();
            calls(frame, upper, state, title, &rows, Some(chosen));
            if let Some((title, rows)) = state.details() {
                calls(frame, lower, state, title, &rows, None);
            }
        }
    }
    let last = match (state.is_typing, state.filter.is_empty()) {
        (true, _) => Line::from(format!("/{}█", state.filter)),
        (false, false) => Line::from(format!(
            "Showing rows that contain {:?}; press Esc to show all",
            state.filter
        )),
        (false, true) => Line::from(KEYS).dim(),
    };
    frame.render_widget(last, keys);
}

fn totals_line(state: &State) -> Line<'static> {
    let [calls, bytes, _] = state.load.total().texts();
    let (order, _) =
        Measure::NAMED.iter().find(|(_, it)| *it == state.measure).unwrap_or(&Measure::NAMED[0]);
    Line::from(vec![
        format!("{calls} calls/s, {bytes}/s, {} watchers", state.load.watchers).bold(),
        format!(
            "  average over {}s (window {}), sorted by {order}",
            state.seconds,
            format_duration(state.span)
        )
        .into(),
        if state.is_paused { "  paused".yellow() } else { "".into() },
    ])
}

fn scope_line(state: &State) -> Line<'static> {
    let names = Vec::from_iter(state.scopes.iter().map(|scope| scope.name.as_str()));
    let scope = if names.is_empty() {
        "All calls".to_owned()
    } else {
        format!("Only {}", names.join(" > "))
    };
    let problem = match (&state.error, state.load.missing.first()) {
        (Some(error), _) => format!("  Out of date: {error}").red(),
        (None, Some(reason)) => format!("  Not included: {reason}").yellow(),
        (None, None) => "".into(),
    };
    Line::from(vec![scope.into(), problem])
}

/// The first column takes the room that the others leave.
fn table<'a>(titles: &[&'a str], rows: impl Iterator<Item = Vec<String>>) -> Table<'a> {
    let aligned = |cells: Vec<String>| {
        Row::new(cells.into_iter().enumerate().map(|(at, text)| {
            if at == 0 { Line::from(text) } else { Line::from(text).right_aligned() }
        }))
    };
    let widths =
        [Constraint::Fill(1)].into_iter().chain(titles[1..].iter().map(|_| Constraint::Length(9)));
    Table::new(rows.map(aligned), widths)
        .header(aligned(titles.iter().map(|title| (*title).to_owned()).collect()).bold())
        .block(Block::new().borders(Borders::TOP).border_style(Style::new().dim()))
        .row_highlight_style(Style::new().reversed())
}

fn calls(
    frame: &mut Frame<'_>,
    area: Rect,
    state: &State,
    title: &str,
    rows: &[(String, Rate)],
    chosen: Option<usize>,
) {
    let total = state.load.total();
    let cells = |(name, rate): &(String, Rate)| {
        let share = format!("{:.0} %", 100.0 * rate.share(&total, state.measure));
        [name.clone()].into_iter().chain(rate.texts()).chain([share]).collect()
    };
    let rows = rows.iter().take(chosen.unwrap_or(0) + ROWS_MAX).map(cells);
    let table = table(&[title, "CALLS/S", "BYTES/S", "TIME/S", "SHARE"], rows);
    frame.render_stateful_widget(table, area, &mut TableState::new().with_selected(chosen));
}

fn watches(frame: &mut Frame<'_>, area: Rect, state: &State, title: &str) {
    let rows = state.load.watch_streams.iter().map(|(member, stream)| {
        let name = format!(
            "{}  {} on {member}",
            escape(&stream.key),
            Load::client(&stream.user, &stream.address)
        );
        vec![
            name,
            stream.watchers.to_string(),
            stream.lag_revisions.to_string(),
            format_bytes(stream.queued_bytes),
        ]
    });
    frame.render_widget(
        table(
            &[title, "WATCHERS", "BEHIND", "QUEUED"],
            rows.filter(|row| state.passes_filter(&row[0])),
        ),
        area,
    );
}
