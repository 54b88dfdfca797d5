//! Pieces that several pages have.

use crate::visit::{Reply, Visit, key_link, prefix_link};
use axum::http::StatusCode;
use drystone_inspect::text::escape;
use drystone_inspect::{Authorship, Error, View, by_whom, format_age, format_time, now_ms};
use drystone_values::Format;
use maud::{Html, ToHtml, html};

/// What is shown of one difference.
const DIFF_LINES_MAX: usize = 400;
const DIFF_BYTES_MAX: usize = 32 << 10;
/// A longer key has no link: servers and browsers limit addresses.
pub(crate) const KEY_BYTES_MAX: usize = 4 << 10;
/// Lists leave out the middle of a longer key.
const SHOWN_CHARS_MAX: usize = 200;
/// Prefixes with a link above a key.
const CRUMBS_MAX: usize = 16;

/// `tone` is `good`, `warn`, `bad` or `info`.
pub(crate) fn notice(tone: &str, what: &str, advice: &str) -> Html {
    html! { .notice.(tone) { strong { (what) } p { (with_commands(advice)) } } }
}

/// Commands are written between backticks.
pub(crate) fn with_commands(text: &str) -> Html {
    html! { @for (at, part) in text.split('`').enumerate() { @if at % 2 == 1 { code { (part) } } @else { (part) } } }
}

/// The form stays also above an error.
pub(crate) fn below_form(form: &Html, content: Result<Html, Error>) -> Reply {
    match content {
        Ok(content) => html! { (form) (content) }.into(),
        Err(error) => Reply::Page(status(&error), html! { (form) (failure(&error)) }),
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

pub(crate) fn failure(error: &Error) -> Html {
    let (what, advice) = match error {
        _ if error.is_denied() => ("Permission denied", " Use an account with more permissions."),
        Error::Call(error) if error.is_transient() => (
            "The cluster is not responding",
            " Either a majority of the members is down, or the console cannot reach them.",
        ),
        Error::Call(_) => ("The cluster rejected the request", ""),
        Error::Invalid(_) => ("Invalid request", ""),
        Error::NotKept(_) => ("That state is no longer available", ""),
        _ => ("The request failed", ""),
    };
    notice("bad", what, &format!("{error}.{advice}"))
}

pub(crate) fn staleness(view: &View) -> Html {
    let what =
        if view.may_be_stale { "This data may be out of date" } else { "Clocks are out of sync" };
    html! { @if let Some(warning) = view.warning() { (notice("warn", what, &warning)) } }
}

/// A part that shows `content` until the script has fetched this view with `backup=1`. That takes as long as a restore.
pub(crate) fn until_backup_is_read(visit: &Visit, content: &Html) -> Html {
    let address = visit.with(&[("backup", "1")]);
    html! {
        .stack data-load=(visit.with(&[("backup", "1"), ("live", "1")])) {
            p.notice.pending { "Reading the " a href=(address) { "backup" } " to find older changes and their authors." }
            (content)
        }
    }
}

/// Links to this view with other values of one parameter. The titles are beside the values.
pub(crate) fn tabs<'a>(
    visit: &Visit,
    label: &str,
    name: &str,
    chosen: &str,
    choices: impl IntoIterator<Item = (&'a str, String)>,
) -> Html {
    html! {
        nav.tabs aria-label=(label) {
            @for (value, title) in choices {
                a href=(visit.with(&[(name, value)])) aria-current=[(value == chosen).then_some("page")] { (title) }
            }
        }
    }
}

/// A part that the script fetches again after each pause. For that request it is `content` alone.
pub(crate) fn live(visit: &Visit, pause_ms: u32, content: Html) -> Html {
    if visit.is_part() {
        return content;
    }
    html! { .stack data-live=(visit.with(&[("live", "1")])) data-pause=(pause_ms) { (content) } }
}

/// [`live`] for a page that may open while the cluster is not responding, and must notice when it is again.
pub(crate) fn live_through_outage(
    visit: &Visit,
    pause_ms: u32,
    content: Result<Html, Error>,
) -> Result<Html, Error> {
    let content = content.or_else(|error| match &error {
        Error::Call(cause) if cause.is_transient() => Ok(failure(&error)),
        _ => Err(error),
    })?;
    Ok(live(visit, pause_ms, content))
}

/// A table in a card, or `empty` if there are no rows. `#` before a title marks a column of numbers.
pub(crate) fn table(name: &str, titles: &[&str], empty: &str, rows: Html) -> Html {
    let rows = rows.into_string();
    html! {
        section.card {
            h2 { (name) }
            @if rows.is_empty() { p.empty { (empty) } } @else {
                .scroll tabindex="0" role="group" aria-label=(name) {
                    table {
                        thead { tr { @for title in titles { th.number[title.starts_with('#')] { (title.trim_start_matches('#')) } } } }
                        tbody { (Html::from_already_escaped(rows)) }
                    }
                }
            }
        }
    }
}

/// Figures side by side.
pub(crate) fn facts(facts: &[(&str, impl ToHtml)]) -> Html {
    html! { dl.card.facts { @for (name, value) in facts { div { dt { (name) } dd { (value) } } } } }
}

/// With commas between thousands.
pub(crate) fn count(number: impl ToString) -> String {
    let digits = number.to_string();
    Vec::from_iter(digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy)).join(",")
}

/// Such as `1 key`.
pub(crate) fn keys(number: u64) -> String {
    format!("{} key{}", count(number), if number == 1 { "" } else { "s" })
}

/// The script shows it in the browser's zone. Nothing if the time is 0.
pub(crate) fn time(time_ms: u64) -> Html {
    html! { @if time_ms > 0 { time datetime=(format_time(time_ms)) { (format_time(time_ms)) } } }
}

/// Such as `5 min ago`, with the time as its tooltip. Nothing if the time is 0.
pub(crate) fn age(time_ms: u64) -> Html {
    let text = format_time(time_ms);
    let seconds = now_ms().saturating_sub(time_ms) / 1_000;
    html! { @if time_ms > 0 { time datetime=(text) title=(text) data-seconds=(seconds) { (format_age(time_ms)) } } }
}

/// When and by whom, as far as that is known.
pub(crate) fn authorship(author: &Authorship) -> Html {
    html! {
        span.muted { @if author.time_ms > 0 { (age(author.time_ms)) ", " (time(author.time_ms)) " " } span.author { (by_whom(author)) } }
    }
}

/// A state of the keys, with its age if that is known.
pub(crate) fn state(view: &View, time_ms: Option<u64>) -> Html {
    html! { strong { (view.name()) } @if let Some(time_ms) = time_ms { " (" (age(time_ms)) ", " (time(time_ms)) ")" } }
}

/// Leaves out the middle of a long name.
pub(crate) fn shortened(name: &str) -> String {
    let chars = Vec::from_iter(name.chars());
    match chars.len().checked_sub(SHOWN_CHARS_MAX) {
        Some(left_out @ 1..) => String::from_iter(
            chars[..SHOWN_CHARS_MAX / 2]
                .iter()
                .chain(&['…'])
                .chain(&chars[SHOWN_CHARS_MAX / 2 + left_out..]),
        ),
        _ => name.to_owned(),
    }
}

/// A key without its first `skipped` bytes, as a list shows it.
pub(crate) fn key_name(key: &[u8], skipped: usize) -> String {
    let shown = key.get(skipped..).filter(|rest| !rest.trim_ascii().is_empty()).unwrap_or(key);
    let shown = shortened(&escape(&shown[..shown.len().min(KEY_BYTES_MAX)]));
    if shown.trim().is_empty() { shown.replace(' ', r"\x20") } else { shown }
}

/// A link to a page of a key, which shows the key without its first `skipped` bytes.
pub(crate) fn key(page: &str, key: &[u8], skipped: usize) -> Html {
    let shown = key_name(key, skipped);
    html! {
        @if key.len() > KEY_BYTES_MAX { span.key { (shown) "…" } }
        @else if page == "keys" || page == "space" { a.key href=(prefix_link(page, key)) { (shown) } }
        @else { a.key href=(key_link(page, key)) { (shown) } }
    }
}

/// A key or a prefix, with a link to `page` for each prefix that it has.
pub(crate) fn crumbs(page: &str, name: &[u8]) -> Html {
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

/// The name by which `editor.js` chooses colours and folding.
pub(crate) fn language(format: Format) -> &'static str {
    match format {
        Format::Json => "json",
        Format::Yaml | Format::Kubernetes => "yaml",
        _ => "text",
    }
}

/// The lines of a [`drystone_inspect::ValueDiff`].
pub(crate) fn diff(lines: &str) -> Html {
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
                span.muted { "# truncated; use drystone ctl diff or history to see the rest" }
            }
        }
    }
}

pub(crate) fn secrets_switch(visit: &Visit, has_hidden: bool) -> Html {
    html! {
        @if has_hidden { a.button href=(visit.with(&[("secrets", "1")])) { "Show secrets" } }
        @if visit.has("secrets") { a.button href=(visit.with(&[("secrets", "")])) { "Hide secrets" } }
    }
}

/// A field of a form with the value of its parameter.
pub(crate) fn field(visit: &Visit, label: &str, name: &str, example: &str) -> Html {
    html! { label { (label) input name=(name) value=(visit.text(name)) placeholder=(example) spellcheck="false" autocapitalize="off"; } }
}

pub(crate) fn hidden(name: &str, value: &str) -> Html {
    html! { input type="hidden" name=(name) value=(value); }
}
