//! The live list of revisions. The script asks for those after the last one that it has, and
//! `tail.js` folds the routine ones.

use crate::parts::{KEY_BYTES_MAX, count, key, staleness, time};
use crate::visit::Visit;
use drystone_api::mvccpb::KeyValue;
use drystone_inspect::text::escape;
use drystone_inspect::{Authorship, Result, by_whom, client_of, now_ms};
use maud::{Html, html};
use std::collections::VecDeque;

const REFRESH_MS: u32 = 1_000;
/// Revisions that are read when the page opens, and at most at a refresh.
const FIRST_REVISIONS: i64 = 500;
const REVISIONS_MAX: i64 = 100_000;
/// As in `tail.js`.
const ROWS_MAX: usize = 500;
/// Keys that are named for one revision.
const KEYS_MAX: usize = 4;

/// The events of one revision.
struct Row {
    revision: i64,
    first_keys: Vec<Html>,
    keys: usize,
    /// The escaped key, if the revision only updates one.
    updated: Option<String>,
}

pub(super) fn frame(visit: &Visit) -> Html {
    html! {
        section.card {
            h2 { "Live, newest first" }
            ol.tail data-live=(visit.with_selection("tail", &[("live", "1")])) data-pause=(REFRESH_MS) data-at-once {}
            p.empty { "No changes in the last " (FIRST_REVISIONS) " revisions. New changes will appear here. To see older changes, enter a time or revision in From." }
        }
        p.muted { "This list starts " (FIRST_REVISIONS) " revisions before you opened it, and keeps the newest " (ROWS_MAX) " rows." }
    }
}

pub(crate) async fn rows(visit: &Visit) -> Result<Html> {
    let selection = visit.selection()?;
    let inspector = visit.inspector();
    let now = inspector.now(selection.prefix()).await?;
    let asked: Option<i64> = visit.number("after")?;
    let mut after = asked.unwrap_or(now.revision - FIRST_REVISIONS).min(now.revision);
    if after < now.revision {
        after = after
            .max(now.oldest_revision_below(selection.prefix()).await?)
            .max(now.revision - REVISIONS_MAX);
    }
    let mut rows = VecDeque::new();
    let mut left_out = after;
    let range = selection.range();
    let events = inspector.cluster()?.events(&range, after + 1..=now.revision, |pairs| {
        for pair in pairs.iter().filter(|pair| selection.contains(&pair.key)) {
            add(&mut rows, pair);
            left_out = rows.remove(ROWS_MAX).map_or(left_out, |row| row.revision);
        }
        Ok(())
    });
    events.await?;
    let authors = inspector.authors(rows.iter().map(|row| row.revision).collect()).await;
    let between = |from: i64, to: i64| {
        visit.with_selection("changes", &[("from", &from.to_string()), ("to", &to.to_string())])
    };
    // Without a time, the rate is known only for what arrives while the page is open.
    let arrived_ms = asked.map(|_| now_ms());
    let unknown = Authorship::default();
    Ok(html! {
        (staleness(&now))
        // A member without a quorum may be behind what the page has.
        ol data-after=(if now.may_be_stale { now.revision.max(asked.unwrap_or(0)) } else { now.revision }) {
            @for row in rows {
                @let author = authors.get(&row.revision).unwrap_or(&unknown);
                @let time_ms = if author.time_ms > 0 { Some(author.time_ms) } else { arrived_ms };
                li data-revision=(row.revision) data-updated=[row.updated.as_deref()] data-client=(client_of(author)) data-time=[time_ms] {
                    a href=(between(row.revision - 1, row.revision)) { "revision " (row.revision) }
                    div { @for key in &row.first_keys { (key) } @if row.keys > KEYS_MAX { p.muted { "and " (count(row.keys - KEYS_MAX)) " more" } } }
                    span.muted { span.author { (by_whom(author)) } " " (time(author.time_ms)) }
                    @if row.updated.is_some() { details hidden { summary {} div {} } }
                }
            }
            @if let Some(asked) = asked.filter(|asked| *asked < left_out) {
                li { a href=(between(asked, left_out)) { "up to " (left_out) } span.muted { "not shown: too many changes to list, or already compacted" } }
            }
        }
    })
}

fn add(rows: &mut VecDeque<Row>, pair: &KeyValue) {
    if rows.front().is_none_or(|row| row.revision != pair.mod_revision) {
        let is_update = pair.version > 1 && pair.key.len() <= KEY_BYTES_MAX;
        rows.push_front(Row {
            revision: pair.mod_revision,
            first_keys: Vec::new(),
            keys: 0,
            updated: is_update.then(|| escape(&pair.key)),
        });
    } else {
        rows[0].updated = None;
    }

    let kind = match pair.version {
        0 => "deleted",
        1 => "added",
        _ => "changed",
    };
    rows[0].keys += 1;
    if rows[0].keys <= KEYS_MAX {
        rows[0]
            .first_keys
            .push(html! { p { span.tag.(kind) { (kind) } " " (key("history", &pair.key, 0)) } });
    }
}
