//! One key: its value, and its history.

use super::deleted;
use crate::listing::time_to_live;
use crate::parts::{
    age, authorship, crumbs, cut, diff, facts, failure, language, notice, secrets_switch,
    staleness, state, tabs, until_backup_is_read, with_commands,
};
use crate::visit::{Reply, Visit, key_link, link};
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_go::{format_bytes, format_duration};
use drystone_inspect::text::escape;
use drystone_inspect::{Error, History, KeySelection, Result, Secrets, View, by_whom};
use drystone_values::{Decoded, Reading, decode, decode_as, why_not_editable};
use maud::{Html, html};

const VALUE_BYTES_MAX: usize = 4 << 20;
const VERSIONS_MAX: usize = 20;
const FILE_NAME_CHARS_MAX: usize = 100;
const READINGS: [(&str, &str, Reading); 3] = [
    ("text", "Text", Reading::Text),
    ("protobuf", "Protobuf", Reading::Protobuf),
    ("hex", "Hex", Reading::Hex),
];

fn heading(visit: &Visit, key: &[u8], actions: &Html) -> Html {
    html! {
        (crumbs("keys", key))
        @match visit.text("done") {
            "saved" => (notice("good", "Saved", "")),
            "deleted" => (notice("good", "Deleted", "You can restore the key from this page until the next compaction. After that, you need a backup.")),
            "gone" => (notice("info", "The key was already deleted", "")),
            _ => {}
        }
        .bar {
            nav.tabs aria-label="Key views" {
                @for (page, title) in [("key", "Value"), ("history", "History")] {
                    a href=(key_link(page, key)) aria-current=[(visit.page == page).then_some("page")] { (title) }
                }
            }
            .actions { (actions) }
        }
    }
}

pub(crate) async fn value(visit: &Visit) -> Result<Html> {
    let key = visit.key()?;
    let view = visit.inspector().now(&key).await?;
    let Some(pair) = view.get(&key).await? else {
        let actions =
            html! { @if visit.may_write() { a.button href=(key_link("new", &key)) { "Create" } } };
        return Ok(html! {
            (staleness(&view))
            (heading(visit, &key, &actions))
            p.card.empty { "This key does not exist. Check its history to see whether it was deleted." }
        });
    };
    let decoded = match READINGS.iter().find(|(name, ..)| *name == visit.text("as")) {
        Some((.., reading)) => decode_as(&key, &pair.value, visit.secrets(), *reading),
        None => Some(decode(&key, &pair.value, visit.secrets())),
    };
    let has_hidden = decoded.as_ref().is_some_and(|it| it.has_hidden_secrets);
    let with_secrets = |page| link(page, &["key", "secrets"].map(|name| (name, visit.text(name))));
    let actions = html! {
        (secrets_switch(visit, has_hidden))
        @if decoded.is_some() { button type="button" data-copy hidden { "Copy" } }
        @if decoded.is_some() && !has_hidden { a.button href=(with_secrets("download")) download { "Download" } }
        @if visit.may_write() {
            @if why_not_editable(&pair.value).is_none() { a.button href=(with_secrets("edit")) { "Edit" } }
            a.button href=(key_link("delete", &key)) { "Delete" }
        }
    };
    let readings =
        [("", "Decoded")].into_iter().chain(READINGS.map(|(name, title, _)| (name, title)));
    Ok(html! {
        (staleness(&view))
        (heading(visit, &key, &actions))
        (figures(visit, &view, &pair).await)
        section.card {
            .bar.top {
                h2 { "Value " @if let Some(decoded) = &decoded { span.tag { (decoded.label) } } }
                (tabs(visit, "Format", "as", visit.text("as"), readings.map(|(name, title)| (name, title.to_owned()))))
            }
            @match &decoded {
                _ if pair.value.is_empty() => p.empty { "The value is empty." },
                Some(decoded) => (viewer(decoded)),
                None => p.empty { "The value cannot be read in this format." },
            }
        }
    })
}

/// `editor.js` adds colours, folding and line numbers.
pub(super) fn viewer(decoded: &Decoded) -> Html {
    html! {
        .value data-language=(language(decoded.format)) { pre { code { (cut(&decoded.text, VALUE_BYTES_MAX)) } } }
        @if decoded.text.len() > VALUE_BYTES_MAX { p.empty { "The value is truncated. Download it to see all of it." } }
    }
}

async fn figures(visit: &Visit, view: &View, pair: &KeyValue) -> Html {
    let revisions = view.cluster().map(|_| pair.mod_revision).into_iter().collect();
    let (mut authors, ttl) =
        tokio::join!(visit.inspector().authors(revisions), time_to_live(view, pair.lease));
    let author = authors.remove(&pair.mod_revision).unwrap_or_default();
    let lease = format!("{:x}", pair.lease);
    let lease = html! {
        @if pair.lease == 0 { "none" }
        @else if view.cluster().is_some() { a href=(link("leases", &[("id", &lease)])) { (lease) } }
        @else { (lease) }
        @if let Some(ttl) = ttl { " " small { (format_duration(ttl)) " left" } }
    };
    let changed = html! {
        @if author.time_ms > 0 { (age(author.time_ms)) " " small { "revision " (pair.mod_revision) " " (by_whom(&author)) } }
        @else { "revision " (pair.mod_revision) }
    };
    facts(&[
        ("Size", html! { (format_bytes(pair.value.len() as u64)) }),
        ("Version", html! { (pair.version) }),
        ("Created at revision", html! { (pair.create_revision) }),
        ("Changed", changed),
        ("Lease", lease),
    ])
}

/// The bytes as they are stored.
pub(crate) async fn download(visit: &Visit) -> Result<Reply> {
    let key = visit.key()?;
    let pair = visit.inspector().now(&key).await?.get(&key).await?;
    let pair = pair.ok_or_else(|| Error::Invalid("the key does not exist".into()))?;
    if visit.secrets() == Secrets::Hidden
        && decode(&key, &pair.value, Secrets::Hidden).has_hidden_secrets
    {
        return Err(Error::Invalid(
            "the value contains secrets. Click Show secrets before you download it".into(),
        ));
    }
    Ok(Reply::Download { name: file_name(&key), bytes: pair.value })
}

/// The last name of a key or folder, for [`Reply::Download`].
pub(super) fn file_name(key: &[u8]) -> String {
    let last_name =
        key.rsplit(|byte| *byte == b'/').find(|name| !name.is_empty()).unwrap_or(b"value");
    let safe = |byte: &u8| {
        if byte.is_ascii_alphanumeric() || b".-".contains(byte) { char::from(*byte) } else { '_' }
    };
    last_name.iter().take(FILE_NAME_CHARS_MAX).map(safe).collect()
}

pub(crate) async fn history(visit: &Visit) -> Result<Html> {
    let key = visit.key()?;
    let inspector = visit.inspector();
    let view =
        inspector.view(&visit.point("to")?, &KeySelection::new(key.clone(), Vec::new())).await?;
    let mut history = History::of(view.clone(), key.clone(), VERSIONS_MAX).await?;
    history.add_authors(inspector).await;
    let is_incomplete = history.may_be_in_backup(inspector);
    let mut backup_error = None;
    if is_incomplete && visit.has("backup") {
        backup_error = history.add_backup(inspector).await.err();
    }
    let mut versions = Vec::new();
    let mut has_hidden = false;
    for &revision in history.revisions.iter().rev() {
        let (kind, change) = history.change(revision).await?;
        let values = change.values(visit.secrets());
        has_hidden |= values.has_hidden_secrets;
        let is_current = versions.is_empty() && !visit.has("to");
        versions.push(html! {
            section.card {
                .bar.top {
                    h2 { span.tag.(kind) { (kind) } " Revision " (revision) " " (authorship(&history.author(revision))) }
                    @if visit.client().is_ok() && !is_current {
                        a href=(revert_link(&key, state_of(&history, revision, inspector.backup().is_some()))) { "Revert to this version" }
                    } @else if visit.client().is_ok() && change.after.is_none() && drystone_inspect::may_be_namespace(&key) {
                        a href=(deleted::LONGEST_SPAN_LINK) { "Restore with its objects" }
                    }
                }
                (diff(&values.lines))
            }
        });
    }
    let content = html! {
        (staleness(&view))
        (heading(visit, &key, &secrets_switch(visit, has_hidden)))
        @if let Some(error) = &backup_error { (failure(error)) }
        @if visit.has("to") { p.muted { "Up to " (state(&view, view.time_ms())) "." } }
        @for version in &versions { (version) }
        @if versions.is_empty() { p.card.empty { "There is no history for this key." } }
        .actions {
            @if let Some(limit) = history.limit_of_history() { p.muted { (with_commands(&limit)) } }
            @if let Some(older) = history.older() {
                a.button rel="next" href=(visit.with(&[("to", &older.to_string()), ("backup", "")])) { "Older versions" }
            }
        }
    };
    Ok(if is_incomplete && !visit.has("backup") {
        until_backup_is_read(visit, &content)
    } else {
        content
    })
}

/// A revision at which the key had the version of `revision`. The cluster still has its oldest kept version, at a
/// later revision, and that is quicker to read than the backup.
fn state_of(history: &History, revision: i64, has_backup: bool) -> i64 {
    let is_replaced = history
        .revisions
        .iter()
        .any(|later| revision < *later && *later <= history.oldest_revision);
    if has_backup && is_replaced { revision } else { revision.max(history.oldest_revision) }
}

fn revert_link(key: &Bytes, revision: i64) -> String {
    link(
        "revert",
        &[("prefix", &escape(key)), ("only", &escape(key)), ("to", &revision.to_string())],
    )
}
