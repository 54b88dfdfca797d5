//! The tree beside the pages of keys. `tree.js` fetches each folder when it is opened.

use crate::listing::{Entry, Listing};
use crate::parts::{KEY_BYTES_MAX, count, key, key_name};
use crate::visit::Visit;
use bytes::Bytes;
use drystone_inspect::Result;
use drystone_inspect::text::escape;
use drystone_types::KeyRange;
use maud::{Html, html};

pub(crate) fn frame() -> Html {
    html! { nav #tree aria-label="Key tree" { ul {} } }
}

pub(crate) async fn folder(visit: &Visit) -> Result<Html> {
    let prefix = visit.bytes("prefix")?;
    let own = visit.session.permissions().prefixes;
    let listing = if prefix.is_empty() && !own.is_empty() {
        own_folders(visit, own).await?
    } else {
        let view = visit.inspector().now(&prefix).await?;
        let mut listing =
            Listing::of_folder(&view, &prefix, visit.bytes("start")?.max(prefix.clone())).await?;
        listing.add_details(visit.inspector(), &view).await;
        listing
    };
    Ok(html! {
        @for entry in &listing.entries {
            @match entry {
                Entry::Folder { prefix: folder, .. } if folder.len() > KEY_BYTES_MAX => li.folder { (key("keys", folder, prefix.len())) },
                Entry::Folder { prefix: folder, keys } => li {
                    details data-prefix=(escape(folder)) {
                        summary { span.key { (key_name(folder, prefix.len())) } small { (count(keys)) } }
                        ul {}
                    }
                },
                Entry::Key(found) => li.entry data-key=(escape(&found.name[..found.name.len().min(KEY_BYTES_MAX)])) {
                    (key("key", &found.name, prefix.len()))
                    small {
                        @if let Some(ttl) = found.ttl() { "TTL " (ttl) ", " }
                        @if let Some(size) = found.size() { (size) ", " }
                        (found.changed())
                    }
                },
            }
        }
        @if let Some(next) = &listing.next { li { button type="button" data-start=(escape(next)) { "More keys" } } }
        @else if listing.entries.is_empty() { li.muted { "No keys" } }
    })
}

/// The top of the tree for a user who may not read all keys.
async fn own_folders(visit: &Visit, prefixes: Vec<Bytes>) -> Result<Listing> {
    let view = visit.inspector().now(&prefixes[0]).await?;
    let mut entries = Vec::new();
    for prefix in prefixes {
        entries.push(Entry::Folder { keys: view.count(KeyRange::prefix(&prefix)).await?, prefix });
    }
    Ok(Listing { entries, ..Listing::default() })
}
