//! The keys of one folder, and the search.

use crate::listing::{Entry, Listing, Search};
use crate::parts::{count, crumbs, failure, field, key, keys, notice, staleness, table};
use crate::visit::{Visit, key_link, link, prefix_link};
use drystone_inspect::Result;
use drystone_inspect::text::escape;
use drystone_types::KeyRange;
use maud::{Html, html};

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let prefix = match visit.bytes("prefix") {
        Ok(prefix) => prefix,
        Err(error) => return Ok(html! { (form(visit)) (failure(&error)) }),
    };
    let view = visit.inspector().now(&prefix).await?;
    let start = visit.bytes("start")?.max(prefix.clone());
    let total = view.count(KeyRange::prefix(&prefix)).await?;
    let mut listing = if visit.has("search") {
        let search = Search::new(visit.text("search").as_bytes(), visit.has("values"));
        Listing::of_search(&view, &prefix, start, &search).await?
    } else {
        Listing::of_folder(&view, &prefix, start).await?
    };
    listing.add_details(visit.inspector(), &view).await;
    let Listing { entries, next, partly_searched } = listing;
    // `partial` is the count of the earlier pages.
    let partly_searched = partly_searched.saturating_add(visit.number("partial")?.unwrap_or(0));
    let partial = if partly_searched > 0 { partly_searched.to_string() } else { String::new() };
    let title = format!(
        "{}{}",
        if visit.has("search") { "Matches among " } else { "" },
        keys(total.unsigned_abs())
    );
    // `none` says that the earlier pages were empty too.
    let is_first_find = !visit.has("start") || visit.has("none");
    let none = if is_first_find && entries.is_empty() { "1" } else { "" };
    let empty = match (total, &next) {
        (0, _) => "No keys have this prefix.",
        (_, Some(_)) => "No matches yet.",
        _ if is_first_find => "No matching keys.",
        _ => "No more keys.",
    };
    Ok(html! {
        (staleness(&view))
        .bar {
            (crumbs("keys", &prefix))
            .actions {
                a.button href=(prefix_link("changes", &prefix)) { "Changes" }
                @if view.cluster().is_some() { a.button href=(prefix_link("deleted", &prefix)) { "Deleted" } }
                a.button href=(prefix_link("space", &prefix)) { "Space" }
                @if total > 0 { a.button href=(prefix_link("export", &prefix)) { "Export" } }
                @if visit.may_write() { a.button href=(prefix_link("import", &prefix)) { "Import" } }
                @if visit.may_write() && total > 0 && !prefix.is_empty() {
                    a.button href=(link("revert", &[("prefix", &escape(&prefix)), ("delete", "1")])) { "Delete folder" }
                }
                @if visit.may_write() { a.button.primary href=(key_link("new", &prefix)) { "New key" } }
            }
        }
        (form(visit))
        (table(&title, &["Name", "#Keys", "#Size", "#Changed", "#TTL"], empty, html! { @for entry in &entries { (row(entry, prefix.len())) } }))
        @if partly_searched > 0 {
            (notice("warn", &format!("Searched only in part: {}", keys(partly_searched)), "Hidden secrets and the content of encrypted values are not searched, so these keys may match too."))
        }
        @if let Some(next) = next {
            // The script follows this link until something is found.
            .actions { a.button rel="next" data-follow[entries.is_empty()] href=(visit.with(&[("start", &escape(&next)), ("none", none), ("partial", &partial)])) { "Next page" } }
        }
    })
}

fn form(visit: &Visit) -> Html {
    html! {
        form.filter role="search" {
            (field(visit, "Search", "search", "* is a wildcard"))
            (field(visit, "Prefix", "prefix", ""))
            label.check { input type="checkbox" name="values" checked[visit.has("values")]; "Also search values" }
            button { "Find" }
        }
    }
}

fn row(entry: &Entry, skipped: usize) -> Html {
    html! {
        @match entry {
            Entry::Folder { prefix, keys } => tr { td.folder { (key("keys", prefix, skipped)) } td.number { (count(keys)) } td colspan="3" {} },
            Entry::Key(found) => tr {
                td.leaf { (key("key", &found.name, skipped)) }
                td {}
                td.number { (found.size().unwrap_or_default()) }
                td.number { (found.changed()) }
                td.number { (found.ttl().unwrap_or_default()) }
            },
        }
    }
}
