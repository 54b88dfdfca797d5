//! The pages and keys that match what was typed into "Go to".

use crate::layout::sections;
use crate::listing::{Entry, Listing, Search};
use crate::parts::{key, key_name};
use crate::visit::{Visit, link};
use bytes::Bytes;
use drystone_inspect::Result;
use drystone_inspect::text::escape;
use futures::future::try_join_all;
use maud::{Html, html};

const KEYS_MAX: usize = 12;

pub(crate) async fn matches(visit: &Visit) -> Result<Html> {
    let text = visit.text("search").trim();
    let pages = sections(visit).map(|section| section.pages[0]);
    let pages = Vec::from_iter(
        pages.filter(|(_, title)| title.to_lowercase().contains(&text.to_lowercase())),
    );
    let entries = match find(visit).await {
        // A half typed escape, or keys that the user may not read.
        Err(error) if error.is_denied() || matches!(error, drystone_inspect::Error::Invalid(_)) => {
            Vec::new()
        }
        entries => entries?,
    };
    Ok(html! {
        @for (page, title) in pages { a href=(link(page, &[])) { (title) } }
        @for entry in entries.iter().take(KEYS_MAX) {
            @match entry {
                Entry::Folder { prefix, .. } => (key("keys", prefix, 0)),
                Entry::Key(found) => (key("key", &found.name, 0)),
            }
        }
        @if !text.is_empty() {
            @for prefix in readable_prefixes(visit) {
                a href=(link("keys", &[("prefix", &escape(&prefix)), ("search", text)])) {
                    "Search " @if prefix.is_empty() { "all keys" } @else { (key_name(&prefix, 0)) } " for " code { (text) }
                }
            }
        }
    })
}

/// The empty prefix for a user who may read all keys.
fn readable_prefixes(visit: &Visit) -> Vec<Bytes> {
    let prefixes = visit.session.permissions().prefixes;
    if prefixes.is_empty() { vec![Bytes::new()] } else { prefixes }
}

/// What begins with the text, or else what a short search finds.
async fn find(visit: &Visit) -> Result<Vec<Entry>> {
    let text = visit.bytes("search")?;
    if text.is_empty() {
        return Ok(Vec::new());
    }

    let prefixes = readable_prefixes(visit);
    let view = visit.inspector().now(&prefixes[0]).await?;
    if prefixes.iter().any(|prefix| text.starts_with(prefix)) {
        let completions = Listing::of_folder(&view, &text, text.clone()).await?.entries;
        if !completions.is_empty() {
            return Ok(completions);
        }
    }

    let search = Search::new(&text, false);
    let searches = prefixes.iter().map(|it| Listing::of_search(&view, it, it.clone(), &search));
    let listings = try_join_all(Vec::from_iter(searches)).await?;
    Ok(listings.into_iter().flat_map(|listing| listing.entries).collect())
}
