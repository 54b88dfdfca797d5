//! The pages and keys that match what was typed into "Go to".

use crate::layout::sections;
use crate::listing::{Entry, Listing, Search};
use crate::parts::key;
use crate::visit::{Visit, link};
use drystone_inspect::Result;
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
        @if !text.is_empty() { a href=(link("keys", &[("search", text)])) { "Search all keys for " code { (text) } } }
    })
}

/// What begins with the text, or else what a short search finds.
async fn find(visit: &Visit) -> Result<Vec<Entry>> {
    let text = visit.bytes("search")?;
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let view = visit.inspector().now(&text).await?;
    let completions = Listing::of_folder(&view, &text, text.clone()).await?.entries;
    if !completions.is_empty() {
        return Ok(completions);
    }
    Ok(Listing::of_search(&view, b"", bytes::Bytes::new(), &Search::new(&text, false))
        .await?
        .entries)
}
