//! The live list of revisions. The script asks for those after the last one that it has.

use crate::parts::{KEY_BYTES_MAX, count, key, staleness, time};
use crate::visit::Visit;
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_inspect::text::{escape, folder};
use drystone_inspect::{Result, by_whom};
use maud::{Html, html};
use std::collections::VecDeque;

const REFRESH_MS: u32 = 1_000;
/// Revisions that are read when the page opens, and at most at a refresh.
const FIRST_REVISIONS: i64 = 500;
const REVISIONS_MAX: i64 = 100_000;
const ROWS_MAX: usize = 100;
/// Keys that are named for one revision.
const KEYS_MAX: usize = 4;
/// A key with so many versions counts as rewritten all the time.
const BUSY_VERSION: i64 = 20;

/// The events of one revision.
struct Row {
    revision: i64,
    first_keys: Vec<Html>,
    keys: usize,
    /// If it only updates one key: that key, or its folder if the key is rewritten all the time.
    heartbeat: Option<Bytes>,
    /// Earlier revisions with the same `heartbeat`, which have no row.
    folded: usize,
}

pub(super) fn frame(visit: &Visit) -> Html {
    html! {
        section.card {
            h2 { "Live, newest first" }
            ol.tail data-live=(visit.with_selection("tail", &[("live", "1")])) data-pause=(REFRESH_MS) data-at-once {}
            p.empty { "No changes in the last " (FIRST_REVISIONS) " revisions. New changes will appear here. To see older changes, enter a time or revision in From." }
        }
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
    fold_newest(&mut rows);
    let authors = inspector.authors(rows.iter().map(|row| row.revision).collect()).await;
    let between = |from: i64, to: i64| {
        visit.with_selection("changes", &[("from", &from.to_string()), ("to", &to.to_string())])
    };
    Ok(html! {
        (staleness(&now))
        // A member without a quorum may be behind what the page has.
        ol data-after=(if now.may_be_stale { now.revision.max(asked.unwrap_or(0)) } else { now.revision }) {
            @for row in rows {
                li data-heartbeat=[row.heartbeat.as_deref().map(escape)] data-folded=(row.folded) {
                    a href=(between(row.revision - 1, row.revision)) { "revision " (row.revision) }
                    div { @for key in &row.first_keys { (key) } @if row.keys > KEYS_MAX { p.muted { "and " (count(row.keys - KEYS_MAX)) " more" } } p.muted.folded { @if row.folded > 0 { "and " (count(row.folded)) " similar earlier updates" } } }
                    span.muted { @if let Some(author) = authors.get(&row.revision) { span.author { (by_whom(author)) } " " (time(author.time_ms)) } }
                }
            }
            @if let Some(asked) = asked.filter(|asked| *asked < left_out) {
                li { a href=(between(asked, left_out)) { "up to " (left_out) } span.muted { "not shown: too many changes to list, or already compacted" } }
            }
        }
    })
}

/// Drops the earlier row of the same heartbeat. `live.js` does that with the rows that a page has already.
fn fold_newest(rows: &mut VecDeque<Row>) {
    let Some(heartbeat) = rows.front().and_then(|row| row.heartbeat.clone()) else { return };
    let earlier = rows.iter().skip(1).position(|row| row.heartbeat.as_ref() == Some(&heartbeat));
    if let Some(earlier) = earlier.and_then(|at| rows.remove(at + 1)) {
        rows[0].folded = earlier.folded + 1;
    }
}

fn add(rows: &mut VecDeque<Row>, pair: &KeyValue) {
    if rows.front().is_none_or(|row| row.revision != pair.mod_revision) {
        fold_newest(rows);
        let heartbeat = match pair.version {
            _ if pair.key.len() > KEY_BYTES_MAX => None,
            ..2 => None,
            2..BUSY_VERSION => Some(pair.key.clone()),
            _ => Some(folder(&pair.key)),
        };
        // A copy, which does not hold on to the response.
        let heartbeat = heartbeat.map(|it| Bytes::copy_from_slice(&it));
        rows.push_front(Row {
            revision: pair.mod_revision,
            first_keys: Vec::new(),
            keys: 0,
            heartbeat,
            folded: 0,
        });
    } else {
        rows[0].heartbeat = None;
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
