//! The tree beside the pages of keys. `tree.js` fetches each folder when it is opened.

use crate::listing::{Entry, Listing};
use crate::parts::{KEY_BYTES_MAX, count, key, key_name};
use crate::visit::Visit;
use drystone_inspect::Result;
use drystone_inspect::text::escape;
use maud::{Markup, html};

pub(crate) fn frame() -> Markup {
    html! { nav #tree aria-label="Tree of keys" { ul {} } }
}

pub(crate) async fn folder(visit: &Visit) -> Result<Markup> {
    let prefix = visit.bytes("prefix")?;
    let view = visit.inspector().now(&prefix).await?;
    let mut listing =
        Listing::of_folder(&view, &prefix, visit.bytes("start")?.max(prefix.clone())).await?;
    listing.add_details(visit.inspector(), &view).await;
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
