//! Pieces that several pages have.

use crate::visit::{Visit, key_link, prefix_link};
use axum::http::StatusCode;
use drystone_inspect::text::escape;
use drystone_inspect::{Error, View, format_time};
use maud::{Markup, html};

/// What is shown of one difference.
const DIFF_LINES_MAX: usize = 400;
const DIFF_BYTES_MAX: usize = 32 << 10;
/// A longer key is cut in lists, and has no link: servers and browsers limit addresses.
const KEY_BYTES_MAX: usize = 4 << 10;
/// Prefixes with a link above a key.
const CRUMBS_MAX: usize = 16;

/// `tone` is `good`, `warn`, `bad` or `info`.
pub(crate) fn notice(tone: &str, what: &str, advice: &str) -> Markup {
    html! {
        .notice.(tone) {
            strong { (what) }
            // Commands are written between backticks.
            p { @for (at, part) in advice.split('`').enumerate() { @if at % 2 == 1 { code { (part) } } @else { (part) } } }
        }
    }
}

pub(crate) fn status(error: &Error) -> StatusCode {
    match error {
        _ if error.is_denied() => StatusCode::FORBIDDEN,
        Error::Invalid(_) => StatusCode::BAD_REQUEST,
        Error::NotKept(_) => StatusCode::GONE,
        _ => StatusCode::BAD_GATEWAY,
    }
}

pub(crate) fn failure(error: &Error) -> Markup {
    let (what, advice) = match error {
        _ if error.is_denied() => ("Not allowed", " This needs a user with more permissions."),
        Error::Call(error) if error.is_transient() => (
            "The cluster does not answer",
            " Check the endpoints, and that a majority of the members runs.",
        ),
        Error::Call(_) => ("The cluster refuses this", ""),
        Error::Invalid(_) => ("This cannot be done", ""),
        Error::NotKept(_) => ("That state is not kept", ""),
        _ => ("This cannot be read", ""),
    };
    notice("bad", what, &format!("{error}.{advice}"))
}

pub(crate) fn staleness(view: &View) -> Markup {
    let advice = "No quorum confirmed the read in time: members are slow, far apart or down. This is what one member has.";
    html! { @if view.may_be_stale { (notice("warn", "This may be out of date", advice)) } }
}

/// A part that the script fetches again after each pause. For that request it is `content` alone.
pub(crate) fn live(visit: &Visit, pause_ms: u32, content: Markup) -> Markup {
    if visit.has("live") {
        return content;
    }
    html! { .stack data-live=(visit.with(&[("live", "1")])) data-pause=(pause_ms) { (content) } }
}

/// A table in a card, or `empty` if there are no rows. `#` before a title marks a column of numbers.
pub(crate) fn table(name: &str, titles: &[&str], empty: &str, rows: Markup) -> Markup {
    html! {
        section.card {
            h2 { (name) }
            @if rows.0.is_empty() { p.empty { (empty) } } @else {
                .scroll tabindex="0" role="group" aria-label=(name) {
                    table {
                        thead { tr { @for title in titles { th.number[title.starts_with('#')] { (title.trim_start_matches('#')) } } } }
                        tbody { (rows) }
                    }
                }
            }
        }
    }
}

/// Figures side by side.
pub(crate) fn facts(facts: &[(&str, String)]) -> Markup {
    html! { dl.card.facts { @for (name, value) in facts { div { dt { (name) } dd { (value) } } } } }
}

/// With commas between thousands.
pub(crate) fn count(number: impl ToString) -> String {
    let digits = number.to_string();
    Vec::from_iter(digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy)).join(",")
}

pub(crate) fn time(time_ms: Option<u64>) -> Markup {
    html! {
        @if let Some(text) = time_ms.map(format_time) {
            time datetime=(text) title=(text) { (text.split('.').next().unwrap_or_default().replace('T', " ")) }
        }
    }
}

/// A link to a page of a key, which shows the key without its first `skipped` bytes.
pub(crate) fn key(page: &str, key: &[u8], skipped: usize) -> Markup {
    let shown = key.get(skipped..).filter(|rest| !rest.trim_ascii().is_empty()).unwrap_or(key);
    let shown = escape(&shown[..shown.len().min(KEY_BYTES_MAX)]);
    html! {
        @if key.len() > KEY_BYTES_MAX { span.key { (shown) "…" } }
        @else if shown.trim().is_empty() { a.key href=(key_link(page, key)) { (shown.replace(' ', r"\x20")) } }
        @else if page == "keys" || page == "space" { a.key href=(prefix_link(page, key)) { (shown) } }
        @else { a.key href=(key_link(page, key)) { (shown) } }
    }
}

/// A key or a prefix, with a link to `page` for each prefix that it has.
pub(crate) fn crumbs(page: &str, name: &[u8]) -> Markup {
    let ends = (2..name.len()).filter(|end| name[end - 1] == b'/').take(CRUMBS_MAX);
    let ends: Vec<usize> = [0].into_iter().chain(ends).collect();
    html! {
        nav.crumbs aria-label="Prefixes" {
            a href=(prefix_link(page, b"")) { "All keys" }
            @for pair in ends.windows(2) { (key(page, &name[..pair[1]], pair[0])) }
            strong.key { (escape(&name[ends[ends.len() - 1]..])) }
        }
    }
}

/// At most so many bytes of a text.
pub(crate) fn cut(text: &str, bytes_max: usize) -> &str {
    (0..=bytes_max.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

/// The lines of a [`drystone_inspect::ValueDiff`].
pub(crate) fn diff(lines: &str) -> Markup {
    html! {
        pre.diff {
            @for line in cut(lines, DIFF_BYTES_MAX).lines().take(DIFF_LINES_MAX) {
                @match line.chars().next() {
                    Some('+') => ins { (line) },
                    Some('-') => del { (line) },
                    Some(' ') => span { (line) },
                    _ => span.muted { (line) },
                }
            }
            @if lines.is_empty() { span.muted { "# the value is empty" } }
            @if lines.len() > DIFF_BYTES_MAX || lines.lines().nth(DIFF_LINES_MAX).is_some() {
                span.muted { "# cut here; drystone ctl diff and history show the rest" }
            }
        }
    }
}

pub(crate) fn secrets_switch(visit: &Visit, has_hidden: bool) -> Markup {
    html! {
        @if has_hidden { a.button href=(visit.with(&[("secrets", "1")])) { "Show secrets" } }
        @if visit.has("secrets") { a.button href=(visit.with(&[("secrets", "")])) { "Hide secrets" } }
    }
}

/// A field of a form with the value of its parameter.
pub(crate) fn field(visit: &Visit, label: &str, name: &str, example: &str) -> Markup {
    html! { label { (label) input name=(name) value=(visit.text(name)) placeholder=(example) spellcheck="false" autocapitalize="off"; } }
}

pub(crate) fn hidden(name: &str, value: &str) -> Markup {
    html! { input type="hidden" name=(name) value=(value); }
}
