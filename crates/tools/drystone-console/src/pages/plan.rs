//! The plan of a revert.
//!
//! No plan is kept until it is confirmed. The form has the plan's revision, and a plan that is made again with it
//! writes no key that the first did not have.

use super::folder;
use crate::parts::{
    KEY_BYTES_MAX, count, cut, diff, hidden, key, keys, notice, secrets_switch, staleness, state,
};
use crate::visit::{SELECTION, Visit};
use bytes::Bytes;
use drystone_inspect::revert::{Action, Options, Plan, Step};
use drystone_inspect::text::{self, escape};
use drystone_inspect::{Error, Result};
use maud::{Html, html};
use std::collections::BTreeMap;

/// Keys that are listed for each action.
pub(super) const ROWS_MAX: usize = 200;
/// Of all values whose differences are shown.
const DIFF_BYTES_MAX: usize = 2 << 20;
/// A plan of so few keys shows their differences unfolded.
const OPEN_MAX: u64 = 3;

/// With [`SELECTION`], the parameters that describe a plan.
const OPTIONS: [&str; 12] = [
    "to",
    "since",
    "zone",
    "record",
    "undo",
    "missing",
    "deleted",
    "delete",
    "import",
    "detach",
    "owned",
    "unreadable",
];
/// Actions that leave keys out, the parameter that includes those keys, and the text of its link.
const INCLUSIONS: [(Action, &str, &str); 3] = [
    (Action::LeaseGone, "detach", "Include keys with expired leases"),
    (Action::Owned, "owned", "Include keys owned by programs"),
    (Action::Unreadable, "unreadable", "Include values that may be unreadable"),
];

/// What the visitor has asked for: the verb on its button, and that of its result.
pub(super) fn verbs(visit: &Visit) -> (&'static str, &'static str) {
    if visit.has("delete") {
        ("Delete", "Deleted")
    } else if visit.has("import") {
        ("Import", "Imported")
    } else {
        ("Revert", "Reverted")
    }
}

/// Whether the plan deletes or imports a folder, and so returns to no earlier state.
pub(super) fn is_for_folder(visit: &Visit) -> bool {
    visit.has("delete") || visit.has("import")
}

/// `None` if the page has its usual title.
pub(crate) fn title(visit: &Visit) -> Option<&'static str> {
    is_for_folder(visit).then(|| verbs(visit).0)
}

pub(super) async fn make(visit: &Visit) -> Result<Plan> {
    let mut options = Options::default();
    options.unchanged_since = visit.has("since").then(|| visit.point("since")).transpose()?;
    options.detach_leases = visit.has("detach");
    options.include_owned = visit.has("owned");
    options.include_unreadable = visit.has("unreadable");
    options.only_deleted = visit.has("missing");
    options.undo = visit.has("undo");
    options.records = visit.settings.records.clone();
    options.cluster = visit.has("cluster").then(|| visit.text("cluster").parse()).transpose()?;
    let selection = visit.selection()?;
    if visit.has("record") {
        return Plan::undo(visit.inspector(), visit.text("record"), selection.excluded(), &options)
            .await;
    }
    if visit.has("delete") {
        return Plan::delete(visit.inspector(), &selection, &options).await;
    }
    if visit.has("import") {
        // The rest of the ID stays secret.
        let name = cut(visit.text("import"), 8);
        return Plan::import(visit.inspector(), &selection, name, folder::pairs(visit)?, &options)
            .await;
    }
    if visit.has("deleted") && !options.undo {
        let revisions = visit
            .text("deleted")
            .split_once('-')
            .and_then(|(first, last)| Some(first.parse().ok()?..=last.parse().ok()?));
        let (before, revisions) = visit.number("to")?.zip(revisions).ok_or_else(|| {
            Error::Invalid(
                "this URL is incomplete. Choose the deletion to restore on the Recently deleted \
                 page"
                    .into(),
            )
        })?;
        return Plan::restore_deleted(visit.inspector(), &selection, before, revisions, &options)
            .await;
    }
    if !visit.has("to") {
        return Err(Error::Invalid(
            "no state was selected to revert to. Choose one on the Changes or Recently deleted page"
                .into(),
        ));
    }
    Plan::new(visit.inspector(), selection, &visit.point("to")?, &options).await
}

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    show(visit, &make(visit).await?).await
}

/// The fields with which a form makes this plan again, in this cluster only.
pub(super) fn fields(visit: &Visit, plan: &Plan) -> Html {
    let pinned = [
        ("to", plan.to.clone()),
        ("since", plan.revision.to_string()),
        ("cluster", plan.header.cluster().to_string()),
    ];
    let given = SELECTION.into_iter().chain(OPTIONS).filter(|name| visit.has(name));
    let fields =
        BTreeMap::from_iter(given.map(|name| (name, visit.text(name).to_owned())).chain(pinned));
    html! { @for (name, text) in &fields { (hidden(name, text)) } }
}

pub(super) async fn show(visit: &Visit, plan: &Plan) -> Result<Html> {
    let mut list = List {
        visit,
        is_open: plan.counts.values().sum::<u64>() <= OPEN_MAX,
        listed: 0,
        diff_bytes: 0,
        has_hidden: false,
    };
    let mut actions = Vec::from_iter(plan.counts.keys().copied());
    actions.sort_by_key(|action| *action != Action::Delete);
    let cards =
        actions.into_iter().map(|action| list.card(plan, action)).collect::<Result<Vec<_>>>()?;
    let is_undo = visit.has("undo") || visit.has("record");
    let spared = match is_undo {
        true => "Keys that have changed since the revert are skipped.".to_owned(),
        false => format!("Keys that changed after revision {} are skipped.", plan.revision),
    };
    let writes = plan.counts.iter().filter(|(action, _)| action.writes());
    let unlisted: u64 = writes.map(|(_, count)| count.saturating_sub(ROWS_MAX as u64)).sum();
    let (verb, _) = verbs(visit);
    let left_out = visit.lines("except")?.len() as u64;
    Ok(html! {
        (staleness(&plan.target))
        p { (goal(visit, plan).await) "." }
        (notice("info", &plan.summary(), &spared))
        @for warning in plan.warnings.iter().copied().chain(plan.notes.iter().map(String::as_str)) { (notice("warn", &format!("Before you {}", verb.to_lowercase()), warning)) }
        @if unlisted > 0 { (notice("warn", &format!("Not listed, but also affected: {}", keys(unlisted)), "To exclude a folder that is not listed, make a separate plan for each folder that you want to include.")) }
        @if left_out > 0 { p { (keys(left_out)) " excluded by you. " a href=(visit.with(&[("except", "")])) { "Include all" } } }
        form.stack.plan method="post" action="revert" {
            (fields(visit, plan))
            .filter {
                @if !visit.may_write() { p.muted { "The console is read-only. To apply this plan, start the console with --write." } }
                @else if plan.writes() > 0 {
                    @if let Some(deletions) = plan.many_deletions() {
                        label.confirm {
                            span { "This deletes " strong data-deletions=(deletions) { (deletions) } " keys. Type that number to confirm" }
                            input name="confirm" required inputmode="numeric" autocomplete="off";
                        }
                    }
                    button.danger data-writes=(plan.writes()) data-verb=(verb) { (verb) " " (keys(plan.writes())) }
                }
                @for (action, name, title) in INCLUSIONS {
                    @if plan.counts.contains_key(&action) { a.button href=(visit.with(&[("to", &plan.to), (name, "1")])) { (title) } }
                }
                (secrets_switch(visit, list.has_hidden))
            }
            @for card in &cards { (card) }
            @if cards.is_empty() { p.card.empty { "There is nothing to " (verb.to_lowercase()) "." } }
        }
    })
}

async fn goal(visit: &Visit, plan: &Plan) -> Html {
    let folder = html! { @if visit.has("prefix") { " in " code { (visit.text("prefix")) } } };
    let time_ms = visit.inspector().time_of(&plan.target).await;
    html! {
        @if visit.has("delete") { "All keys" (folder) " will be deleted. You can undo this on the Reverts page" }
        @else if visit.has("import") { "The keys" (folder) " will be set to the values in the file. You can undo this on the Reverts page" }
        @else if visit.has("deleted") && !visit.has("undo") {
            "The deleted keys" (folder) " will be restored to their last values. The deletion began after "
            (state(&plan.target, time_ms))
        }
        @else { (subject(visit, plan)) " will be reverted to " (state(&plan.target, time_ms)) }
    }
}

fn subject(visit: &Visit, plan: &Plan) -> Html {
    let names = |name| html! { @for (at, line) in visit.text(name).lines().filter(|it| !it.is_empty()).enumerate() { @if at > 0 { ", " } code { (line) } } };
    html! {
        @if !plan.header.undoes.is_empty() { "The keys written by revert " code { (plan.header.undoes) } }
        @else if visit.has("only") && !visit.has("match") { (names("only")) }
        @else {
            @if visit.has("missing") { "Missing keys" }
            @else if SELECTION.iter().any(|name| *name != "except" && visit.has(name)) { "Keys" }
            @else { strong { "All keys" } }
            @if visit.has("namespace") { " in namespace " code { (visit.text("namespace")) } }
            @if visit.has("prefix") { " with the prefix " code { (visit.text("prefix")) } }
            @if visit.has("match") { " that match " (names("match")) }
        }
    }
}

/// Lists the first steps of each action, by their folders.
struct List<'a> {
    visit: &'a Visit,
    is_open: bool,
    /// Tick boxes so far. `listed.N` has the key of the box `ticked.N`.
    listed: usize,
    diff_bytes: usize,
    has_hidden: bool,
}

impl List<'_> {
    fn card(&mut self, plan: &Plan, action: Action) -> Result<Html> {
        let mut folders = BTreeMap::<Bytes, Vec<Html>>::new();
        for step in plan.steps_with(move |it| it == action)?.take(ROWS_MAX) {
            let step = step?;
            folders.entry(text::folder(&step.key)).or_default().push(self.row(&step));
        }
        let all = plan.counts[&action];
        let name = action.name();
        // A box for a folder would seem to cover its keys that are not listed.
        let is_whole = all <= ROWS_MAX as u64;
        Ok(html! {
            section.card data-action=(name) {
                h2 { span.tag.(tone(name)) { (name) } " " (keys(all)) }
                @for (folder, rows) in folders {
                    .group {
                        @if rows.len() > 1 {
                            label.check {
                                @if self.has_boxes(action) && is_whole { input type="checkbox" checked data-all hidden; }
                                strong.key { (escape(&folder[..folder.len().min(KEY_BYTES_MAX)])) } " " (keys(rows.len() as u64))
                                @if !is_whole { " listed" }
                            }
                        }
                        @for row in rows { (row) }
                    }
                }
                @if !is_whole {
                    p.empty {
                        "And " (count(all - ROWS_MAX as u64)) " more. "
                        @if !is_for_folder(self.visit) { code { "drystone ctl revert --dry-run" } " lists them all." }
                    }
                }
            }
        })
    }

    fn has_boxes(&self, action: Action) -> bool {
        action.writes() && self.visit.may_write()
    }

    fn row(&mut self, step: &Step) -> Html {
        let change = step.change();
        let bytes: usize =
            change.before.iter().chain(&change.after).map(|pair| pair.value.len()).sum();
        let values =
            (self.diff_bytes < DIFF_BYTES_MAX).then(|| change.values(self.visit.secrets()));
        self.diff_bytes += bytes;
        self.has_hidden |= values.as_ref().is_some_and(|it| it.has_hidden_secrets);
        self.listed += 1;
        html! {
            .change {
                p {
                    @if self.has_boxes(step.action) && step.key.len() <= KEY_BYTES_MAX {
                        (hidden(&format!("listed.{}", self.listed), &escape(&step.key)))
                        input type="checkbox" name=(format!("ticked.{}", self.listed)) checked aria-label=(escape(&step.key));
                    }
                    (key("history", &step.key, 0))
                }
                @if let Some(values) = values { details open[self.is_open] { summary { (values.format) } (diff(&values.lines)) } }
            }
        }
    }
}

fn tone(action: &str) -> &'static str {
    match action {
        "create" => "added",
        "update" => "changed",
        "delete" => "deleted",
        _ => "",
    }
}
