//! One level of the tree of keys, and the search. A prefix is counted and skipped, not read.

use crate::parts::{count, crumbs, field, key, staleness, table};
use crate::visit::{Visit, key_link, prefix_link};
use bytes::Bytes;
use drystone_inspect::text::escape;
use drystone_inspect::{KeySelection, Result, View};
use drystone_types::{KeyRange, prefix_end};
use maud::{Markup, html};
use std::time::{Duration, Instant};

const ROWS_MAX: usize = 100;
/// After this time a page shows the rows that it has.
const READ_MAX: Duration = Duration::from_millis(500);

/// Rows, and the key with which the next page starts.
type Rows = (Vec<Markup>, Option<Bytes>);

pub(crate) async fn page(visit: &Visit) -> Result<Markup> {
    let prefix = visit.bytes("prefix")?;
    let (view, start) =
        (visit.inspector().now(&prefix).await?, visit.bytes("start")?.max(prefix.clone()));
    let total = view.count(KeyRange::prefix(&prefix)).await?;
    let (rows, next) = match visit.bytes("search")? {
        text if text.is_empty() => level(&view, &prefix, start).await?,
        text => search(&view, &prefix, start, &text).await?,
    };
    let title = format!(
        "{}{} key{}",
        if visit.has("search") { "Matches among " } else { "" },
        count(total),
        if total == 1 { "" } else { "s" }
    );
    let empty = match (total, &next) {
        (0, _) => "No key has this prefix.",
        (_, Some(_)) => "No match so far.",
        _ if visit.has("start") => "There are no more.",
        _ => "No key matches.",
    };
    Ok(html! {
        (staleness(&view))
        .bar {
            (crumbs("keys", &prefix))
            .actions {
                a.button href=(prefix_link("changes", &prefix)) { "Changes" }
                a.button href=(prefix_link("space", &prefix)) { "Space" }
                @if visit.may_write { a.button.primary href=(key_link("new", &prefix)) { "New key" } }
            }
        }
        form.filter role="search" {
            (field(visit, "Search", "search", "part of a key; * is any text"))
            (field(visit, "Prefix", "prefix", ""))
            button { "Find" }
        }
        (table(&title, &["Name", "#Keys", "#Changed at revision"], empty, html! { @for row in &rows { (row) } }))
        @if let Some(next) = next {
            // The script follows this link until something is found.
            .actions { a.button rel="next" data-follow[rows.is_empty()] href=(visit.with(&[("start", &escape(&next))])) { "Next keys" } }
        }
    })
}

async fn level(view: &View, prefix: &[u8], start: Bytes) -> Result<Rows> {
    let (mut rows, mut next, began) = (Vec::new(), Some(start), Instant::now());
    // A slash at the very beginning is part of the first name.
    let folder = |key: &Bytes| {
        Some(key.slice(..=(prefix.len().max(1)..key.len()).find(|at| key[*at] == b'/')?))
    };
    while let Some(start) = next.take_if(|_| rows.len() < ROWS_MAX && began.elapsed() < READ_MAX) {
        let page = view
            .page(KeyRange { start, ..KeyRange::prefix(prefix) }, ROWS_MAX - rows.len(), true)
            .await?;
        next = page.next;
        let groups =
            page.pairs.chunk_by(|a, b| folder(&a.key).is_some_and(|it| b.key.starts_with(&it)));
        for group in Vec::from_iter(groups) {
            let Some(folder) = folder(&group[0].key) else {
                rows.push(key_row(&group[0].key, prefix, group[0].mod_revision));
                continue;
            };
            let mut keys = count(group.len());
            if next.as_ref().is_some_and(|next| next.starts_with(&folder)) {
                keys = count(view.count(KeyRange::prefix(&folder)).await?);
                next = prefix_end(&folder).map(Bytes::from);
            }
            rows.push(html! { tr { td.folder { (key("keys", &folder, prefix.len())) } td.number { (keys) } td {} } });
        }
    }
    Ok((rows, next))
}

async fn search(view: &View, prefix: &[u8], start: Bytes, text: &[u8]) -> Result<Rows> {
    let wanted =
        KeySelection::new("", vec![[b"*", text, b"*"].concat().to_ascii_lowercase().into()]);
    let (mut rows, mut next, mut limit, began) =
        (Vec::new(), Some(start), ROWS_MAX, Instant::now());
    while let Some(start) = next.take_if(|_| began.elapsed() < READ_MAX) {
        let page = view.page(KeyRange { start, ..KeyRange::prefix(prefix) }, limit, true).await?;
        (limit, next) = (page.next_limit(), page.next);
        for pair in
            page.pairs.into_iter().filter(|pair| wanted.contains(&pair.key.to_ascii_lowercase()))
        {
            if rows.len() == ROWS_MAX {
                return Ok((rows, Some(pair.key)));
            }
            rows.push(key_row(&pair.key, prefix, pair.mod_revision));
        }
    }
    Ok((rows, next))
}

fn key_row(name: &[u8], prefix: &[u8], revision: i64) -> Markup {
    html! { tr { td.leaf { (key("key", name, prefix.len())) } td {} td.number { (revision) } } }
}
