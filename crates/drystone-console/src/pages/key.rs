//! One key: its value, and its history.

use crate::parts::{crumbs, cut, diff, facts, notice, secrets_switch, staleness, time};
use crate::visit::{Visit, key_link, link};
use drystone_go::format_bytes;
use drystone_inspect::{History, KeySelection, Result, Times};
use drystone_values::decode;
use maud::{Markup, html};

const VALUE_BYTES_MAX: usize = 512 << 10;
const VERSIONS_MAX: usize = 20;

fn heading(visit: &Visit, key: &[u8], actions: &Markup) -> Markup {
    html! {
        (crumbs("keys", key))
        @match visit.text("done") {
            "saved" => (notice("good", "Saved", "")),
            "deleted" => (notice("good", "Deleted", "Until the next compaction it can be put back from here.")),
            _ => {}
        }
        .bar {
            nav.tabs aria-label="Views of the key" {
                @for (page, title) in [("key", "Value"), ("history", "History")] {
                    a href=(key_link(page, key)) aria-current=[(visit.page == page).then_some("page")] { (title) }
                }
            }
            .actions { (actions) }
        }
    }
}

pub(crate) async fn value(visit: &Visit) -> Result<Markup> {
    let key = visit.key()?;
    let view = visit.inspector().now(&key).await?;
    let Some(pair) = view.get(&key).await? else {
        let actions =
            html! { @if visit.may_write { a.button href=(key_link("new", &key)) { "Create" } } };
        return Ok(html! {
            (staleness(&view))
            (heading(visit, &key, &actions))
            p.card.empty { "This key does not exist. Its history shows whether it was deleted." }
        });
    };
    let decoded = decode(&key, &pair.value, visit.secrets());
    let actions = html! {
        (secrets_switch(visit, decoded.has_hidden_secrets))
        @if visit.may_write {
            a.button href=(link("edit", &["key", "secrets"].map(|name| (name, visit.text(name))))) { "Edit" }
            a.button href=(key_link("delete", &key)) { "Delete" }
        }
    };
    Ok(html! {
        (staleness(&view))
        (heading(visit, &key, &actions))
        (facts(&[
            ("Size", format_bytes(pair.value.len() as u64)),
            ("Version", pair.version.to_string()),
            ("Created at revision", pair.create_revision.to_string()),
            ("Changed at revision", pair.mod_revision.to_string()),
            ("Lease", if pair.lease == 0 { "none".to_owned() } else { format!("{:x}", pair.lease) }),
        ]))
        section.card {
            h2 { "Value " span.tag { (decoded.label) } }
            @if pair.value.is_empty() { p.empty { "The value is empty." } }
            @else { pre.value { code { (cut(&decoded.text, VALUE_BYTES_MAX)) } } }
            @if decoded.text.len() > VALUE_BYTES_MAX { p.empty { "Cut here; drystone ctl get prints all of it." } }
        }
    })
}

pub(crate) async fn history(visit: &Visit) -> Result<Markup> {
    let (key, inspector) = (visit.key()?, visit.inspector());
    let view =
        inspector.view(&visit.point("to")?, &KeySelection::new(key.clone(), Vec::new())).await?;
    let times = if view.cluster().is_some() { inspector.times().await } else { Times::default() };
    let history = History::of(view.clone(), key.clone(), VERSIONS_MAX).await?;
    let (mut versions, mut has_hidden) = (Vec::new(), false);
    // A pattern cannot name a star alone.
    let can_revert = visit.client().is_ok() && !key.contains(&b'*');
    let pattern = visit.text("key").replace(',', r"\x2c").replace(' ', r"\x20");
    for &revision in history.revisions.iter().rev() {
        let (kind, change) = history.change(revision).await?;
        let (values, to) =
            (change.values(visit.secrets()), revision.max(history.oldest_revision).to_string());
        has_hidden |= values.has_hidden_secrets;
        versions.push(html! {
            section.card {
                .bar.top {
                    h2 { span.tag.(kind) { (kind) } " Revision " (revision) " " span.muted { (time(times.of(revision))) } }
                    @if can_revert && (!versions.is_empty() || visit.has("to")) {
                        a href=(link("revert", &[("prefix", visit.text("key")), ("match", &pattern), ("to", &to)])) { "Revert to this" }
                    }
                }
                (diff(&values.lines))
            }
        });
    }
    let older =
        history.revisions.front().filter(|_| history.has_older).unwrap_or(&history.oldest_revision)
            - 1;
    Ok(html! {
        (staleness(&view))
        (heading(visit, &key, &secrets_switch(visit, has_hidden)))
        @if visit.has("to") { p.muted { "Up to " (view) "." } }
        @for version in &versions { (version) }
        @if versions.is_empty() { p.card.empty { "No version of this key is kept." } }
        .actions {
            @if !history.has_older && older > 0 { p.muted { "History before revision " (history.oldest_revision) " is compacted." } }
            @if history.has_older || (older > 0 && inspector.backup().is_some()) {
                a.button rel="next" href=(visit.with(&[("to", &older.to_string())])) {
                    "Older versions" @if !history.has_older { " from the backup" }
                }
            }
        }
    })
}
