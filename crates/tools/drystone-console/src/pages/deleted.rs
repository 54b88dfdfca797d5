//! What was deleted, by whom, and the way back.

use crate::parts::{
    age, below_form, count, failure, field, hidden, key, keys, notice, shortened, staleness, table,
    tabs, time, until_backup_is_read,
};
use crate::visit::{Reply, Visit, link};
use drystone_inspect::text::escape;
use drystone_inspect::{Deleted, Deletions, KeySelection, Result, Revisions, by_whom, now_ms};
use maud::{Html, html};

/// The value of the parameter, its title, and its hours. The first is the default.
const SPANS: [(&str, &str, u64); 3] =
    [("", "Last hour", 1), ("1d", "Last day", 24), ("7d", "Last week", 168)];
pub(super) const LONGEST_SPAN_LINK: &str = "./deleted?span=7d";
const TITLES: [&str; 4] = ["What", "When", "Who", "#Action"];

pub(crate) async fn page(visit: &Visit) -> Reply {
    let (span, _, hours) =
        *SPANS.iter().find(|(name, ..)| *name == visit.text("span")).unwrap_or(&SPANS[0]);
    let form = html! {
        @if !visit.is_part() {
            form.filter {
                (field(visit, "Prefix", "prefix", ""))
                (field(visit, "Kubernetes namespace", "namespace", ""))
                (hidden("span", span))
                button { "Show" }
            }
            (tabs(visit, "Time", "span", span, SPANS.map(|(name, title, _)| (name, title.to_owned()))))
        }
    };
    below_form(&form, content(visit, now_ms().saturating_sub(hours * 3_600_000)).await)
}

async fn content(visit: &Visit, since_ms: u64) -> Result<Html> {
    let inspector = visit.inspector();
    let selection = visit.selection()?;
    let find = |with_backup| {
        Deletions::find(inspector, &visit.settings.records, &selection, since_ms, with_backup)
    };
    let (found, backup_error) = match find(visit.has("backup")).await {
        Err(error) if visit.has("backup") => (find(false).await?, Some(error)),
        found => (found?, None),
    };
    let lacks_authors = found.groups.iter().any(|group| group.author.operation.is_empty());
    let may_know_more = inspector.backup().is_some()
        && !visit.has("backup")
        && (found.unknown_until > 0 || lacks_authors);
    let (leased, others): (Vec<_>, Vec<_>) = found.groups.iter().partition(|group| group.had_lease);
    let empty = if !leased.is_empty() {
        "Only keys with a lease were deleted. They are listed below."
    } else if may_know_more {
        "No deletions found yet."
    } else if found.unknown_until > 0 {
        "No deletions found in the available history."
    } else {
        "Nothing was deleted."
    };
    let content = html! {
        (staleness(&found.now))
        @if let Some(error) = &backup_error { (failure(error)) }
        @if found.unknown_until > 0 && !may_know_more {
            (notice("warn", &format!("Deletions up to revision {} may be missing", found.unknown_until), match inspector.backup() {
                None if visit.session.permissions().is_tenant => "Those revisions have been compacted. An operator can restore your keys from the cluster's backup.",
                Some(_) if backup_error.is_some() => "Those revisions have been compacted, and the backup could not be read.",
                Some(_) => "Those revisions have been compacted, and the backup does not cover all of them.",
                None => "Those revisions have been compacted. Start the console with `--backup URL` to read them from the continuous backup.",
            }))
        }
        (table("Deleted", &TITLES, empty, html! { @for group in others { (row(visit, group)) } }))
        @if !leased.is_empty() { (table("Keys that had a lease", &TITLES, "", html! { @for group in leased { (row(visit, group)) } })) }
        @if found.has_more { p.muted { "Some deletions are not shown. Filter by prefix or namespace to see them." } }
    };
    Ok(if may_know_more { until_backup_is_read(visit, &content) } else { content })
}

fn row(visit: &Visit, group: &Deleted) -> Html {
    let author = by_whom(&group.author);
    let is_inferred = group.namespace.is_some() && group.is_encrypted;
    let unnamed = group.keys.saturating_sub(group.first_keys.len() as u64);
    html! {
        tr.stacked {
            td.wide {
                @if let Some(name) = &group.namespace {
                    p { "Namespace " strong.key { (escape(name)) } " and its objects" }
                } @else if group.keys > 1 {
                    p { strong { (keys(group.keys)) } @if !group.prefix.is_empty() { " in " (key("keys", &group.prefix, 0)) } }
                }
                @for name in &group.first_keys {
                    p { (key("history", name, 0)) @if group.recreated.contains(name) { " " span.tag { "re-created" } } }
                }
                @if unnamed > 0 { p.muted { "and " (count(unnamed)) " more" } }
                @if group.deletions > 1 { p { span.tag { (count(group.deletions)) " separate deletions" } } }
                @if is_inferred {
                    p.muted { "This namespace is encrypted, so the revision at which its deletion began is inferred from the order of changes. If objects are missing from the plan, choose a different revision." }
                }
            }
            td.short { p { (age(group.author.time_ms)) } p.muted { (time(group.author.time_ms)) } p.muted { "revision " (group.author.revision) } }
            td.short {
                @match author.rsplit_once(" from ") {
                    Some((user, address)) => { p { (shortened(user)) } p.muted { "from " (address) } }
                    None if author.is_empty() => span.muted { "unknown" },
                    None => (shortened(&author)),
                }
                @if group.namespace.is_some() && !author.is_empty() { p.muted { "To find out who requested the deletion, check the API server's audit log." } }
            }
            td.number {
                a.button href=(restore_link(visit, group, group.author.revision)) { "Restore" }
                @if is_inferred { (other_versions(visit, group)) }
            }
        }
    }
}

fn other_versions(visit: &Visit, group: &Deleted) -> Html {
    const SHOWN_MAX: usize = 10;
    let revisions =
        group.marks.iter().map(|mark| mark.revision).chain([*group.revisions().span.end()]);
    let others = Vec::from_iter(revisions.rev().filter(|it| *it != group.author.revision));
    html! {
        @for revision in others.iter().take(SHOWN_MAX) { p { a href=(restore_link(visit, group, *revision)) { "before revision " (revision) } } }
        @if others.len() > SHOWN_MAX { p.muted { "and " (others.len() - SHOWN_MAX) " earlier revisions" } }
    }
}

/// The plan only puts back what is missing, so nothing that was written since is touched.
fn restore_link(visit: &Visit, group: &Deleted, began: i64) -> String {
    let to = (began - 1).to_string();
    let folder = escape(&group.prefix);
    if let Some(name) = &group.namespace {
        return link(
            "revert",
            &[("prefix", &folder), ("namespace", &escape(name)), ("to", &to), ("missing", "1")],
        );
    }

    // The row has only the deletions that this page selects. Their folder may be wider than that selection.
    let is_folder_selected = visit.selection().is_ok_and(|selection| {
        let is_in_namespace = selection.namespace().is_none_or(|name| {
            let namespace = KeySelection::new(selection.prefix().clone(), Vec::new());
            namespace.in_namespace(name.clone()).contains(&[&group.prefix[..], b"name"].concat())
        });
        group.prefix.starts_with(selection.prefix()) && is_in_namespace
    });
    let (prefix, namespace) = if is_folder_selected {
        (&*folder, "")
    } else {
        (visit.text("prefix"), visit.text("namespace"))
    };

    let Revisions { span, record, unconfirmed } = group.revisions();
    let unconfirmed = Vec::from_iter(unconfirmed.iter().map(i64::to_string)).join(",");
    let revisions = format!("{}-{}", span.start(), span.end());
    let filters = ["match", "only"].map(|name| (name, visit.text(name)));
    let own = [
        ("prefix", prefix),
        ("namespace", namespace),
        ("to", &to),
        ("deleted", &revisions),
        ("by", record.as_deref().unwrap_or_default()),
        ("unconfirmed", &unconfirmed),
        ("missing", "1"),
    ];
    link("revert", &[&own[..], &filters].concat())
}
