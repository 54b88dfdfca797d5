//! The plan of a revert.
//!
//! No plan is kept until it is confirmed. The form and the page's address have the plan's revision, so
//! a plan that is made again skips the keys that have changed since.

mod choices;

pub(super) use choices::{Choices, exclusions};

use super::folder;
use crate::parts::{
    KEY_BYTES_MAX, count, cut, diff, hidden, key, keys, notice, shortened, staleness, state,
};
use crate::visit::{Params, SELECTION, Visit, link};
use bytes::Bytes;
use drystone_inspect::revert::{Action, DeletedNearby, Options, Plan, Recreated, Step};
use drystone_inspect::text::{self, escape};
use drystone_inspect::{Error, Result, Revisions};
use maud::{Html, html};
use std::collections::{BTreeMap, BTreeSet};

/// Keys that are listed for each action.
pub(super) const ROWS_MAX: usize = 200;
/// Of all values whose differences are shown.
const DIFF_BYTES_MAX: usize = 2 << 20;
/// A plan of so few keys shows their differences unfolded.
const OPEN_MAX: u64 = 3;
/// The action of [`Plan::recreated`].
pub(super) const RECREATED: &str = "skip (re-created)";

/// With [`SELECTION`], the parameters that describe a plan.
const OPTIONS: [&str; 15] = [
    "to",
    "since",
    "zone",
    "record",
    "missing",
    "deleted",
    "by",
    "unconfirmed",
    "delete",
    "import",
    "file",
    "detach",
    "owned",
    "unreadable",
    "secrets",
];
/// Actions that leave keys out, the parameter that includes those keys, and the text of its button.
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

pub(super) async fn make(visit: &Visit, unchecked: &BTreeSet<Bytes>) -> Result<Plan> {
    let options = Options {
        unchanged_since: visit.has("since").then(|| visit.point("since")).transpose()?,
        detach_leases: visit.has("detach"),
        undo: false,
        include_owned: visit.has("owned"),
        include_unreadable: visit.has("unreadable"),
        only_deleted: visit.has("missing"),
        records: visit.settings.records.clone(),
        cluster: visit.has("cluster").then(|| visit.text("cluster").parse()).transpose()?,
    };
    let selection = visit.selection()?.without_keys(unchecked.iter().cloned());

    if visit.has("record") {
        return Plan::undo(visit.inspector(), visit.text("record"), selection.excluded(), &options)
            .await;
    }
    if visit.has("delete") {
        return Plan::delete(visit.inspector(), &selection, &options).await;
    }
    if visit.has("import") {
        // The rest of the ID stays secret.
        let id = cut(visit.text("import"), 8);
        let name = format!("{} ({id})", shortened(&escape(visit.text("file").as_bytes())));
        let pairs = folder::pairs(visit)?;
        return Plan::import(visit.inspector(), &selection, &name, pairs, &options).await;
    }
    if visit.has("deleted") {
        let (before, revisions) =
            visit.number("to")?.zip(deleting_revisions(visit)).ok_or_else(|| {
                Error::Invalid(
                "this URL is incomplete. Choose the deletion to restore on the Recently deleted \
                 page"
                    .into(),
            )
            })?;
        return Plan::restore_deleted(visit.inspector(), &selection, before, &revisions, &options)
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

/// From `deleted=FIRST-LAST`, `by=RECORD` and `unconfirmed=A,B`.
fn deleting_revisions(visit: &Visit) -> Option<Revisions> {
    let (first, last) = visit.text("deleted").split_once('-')?;
    let unconfirmed = visit.text("unconfirmed").split_terminator(',').map(|it| it.parse().ok());
    Some(Revisions {
        span: first.parse().ok()?..=last.parse().ok()?,
        record: visit.has("by").then(|| visit.text("by").to_owned()),
        unconfirmed: unconfirmed.collect::<Option<_>>()?,
    })
}

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    show(visit, &BTreeSet::new(), "typed").await
}

/// Shows the plan of a posted form with its choices. The button `show` may name an option to toggle.
pub(super) async fn show_again(posted: &Visit, choices: &Choices) -> Result<Html> {
    let mut params = parameters(posted);
    let name = posted.text("show");
    if is_switch(name) && params.remove(name).is_none() {
        params.insert(name.to_owned(), "1".to_owned());
    }
    show(&Visit { params, ..posted.clone() }, &choices.unchecked, "posted").await
}

/// Those that describe a plan.
pub(super) fn parameters(visit: &Visit) -> Params {
    let names = SELECTION.into_iter().chain(OPTIONS).chain(["cluster"]);
    let given = names.filter(|name| visit.has(name));
    given.map(|name| (name.to_owned(), visit.text(name).to_owned())).collect()
}

/// Those of [`parameters`] that a plan's own buttons do not change.
pub(super) fn fixed_parameters(visit: &Visit) -> Params {
    let mut params = parameters(visit);
    params.retain(|name, _| !is_switch(name));
    params
}

fn is_switch(name: &str) -> bool {
    name == "secrets" || INCLUSIONS.iter().any(|(_, option, _)| *option == name)
}

/// The parameters that make this plan again, in this cluster only.
fn pinned(visit: &Visit, plan: &Plan) -> Params {
    let mut params = parameters(visit);
    params.insert("to".to_owned(), plan.to.clone());
    params.insert("since".to_owned(), plan.revision.to_string());
    params.insert("cluster".to_owned(), plan.header.cluster().to_string());
    params
}

pub(super) fn address(visit: &Visit, plan: &Plan) -> String {
    let params = pinned(visit, plan);
    link("revert", &Vec::from_iter(params.iter().map(|(name, text)| (&**name, &**text))))
}

pub(super) fn fields(visit: &Visit, plan: &Plan) -> Html {
    html! { @for (name, text) in &pinned(visit, plan) { (hidden(name, text)) } }
}

/// Unchecked keys stay in the list, so that they can be checked again. `draft` is the form's `data-draft`.
async fn show(visit: &Visit, unchecked: &BTreeSet<Bytes>, draft: &str) -> Result<Html> {
    let plan = &make(visit, &BTreeSet::new()).await?;
    let mut list = List::new(visit, plan, unchecked);
    let mut actions = Vec::from_iter(plan.counts.keys().copied());
    actions.sort_by_key(|action| *action != Action::Delete);
    let cards =
        actions.into_iter().map(|action| list.card(plan, action)).collect::<Result<Vec<_>>>()?;

    let spared = match visit.has("record") {
        true => "Keys that have changed since the revert are skipped.".to_owned(),
        false => format!("Keys that changed after revision {} are skipped.", plan.revision),
    };
    let verb = verbs(visit).0.to_lowercase();
    Ok(html! {
        (staleness(&plan.target))
        p { (goal(visit, plan).await) "." }
        (notice("info", &plan.summary(), &spared))
        @for warning in plan.warnings.iter().copied().chain(plan.notes.iter().map(String::as_str)) { (notice("warn", &format!("Before you {verb}"), warning)) }
        (deleted_nearby(visit, plan))
        @if list.unlisted > 0 { (notice("warn", &format!("Not listed, but also affected: {}", keys(list.unlisted)), "To exclude a folder that is not listed, make a separate plan for each folder that you want to include.")) }
        form.stack.plan method="post" action=(address(visit, plan)) data-draft=(draft) {
            (fields(visit, plan))
            (hidden("unlisted", &(plan.writes() - list.boxes).to_string()))
            (exclusions(&list.unchecked))
            .filter { (buttons(visit, plan, &list)) }
            @for card in &cards { (card) }
            @if cards.is_empty() { p.card.empty { "There is nothing to " (verb) "." } }
            (recreated(&plan.recreated))
        }
    })
}

fn buttons(visit: &Visit, plan: &Plan, list: &List<'_>) -> Html {
    let (verb, _) = verbs(visit);
    let writes = plan.writes() - list.unchecked_writes;
    // A link would drop the checkboxes. A read-only console has none, and refuses forms.
    let switch = |name: &str, title: &str| {
        let toggled = if visit.has(name) { "" } else { "1" };
        html! {
            @if visit.may_write() { button name="show" value=(name) formnovalidate { (title) } }
            @else { a.button href=(visit.with(&[("to", &plan.to), (name, toggled)])) { (title) } }
        }
    };
    html! {
        @if !visit.may_write() { p.muted { "The console is read-only. To apply this plan, start the console with --write." } }
        @else if plan.writes() > 0 {
            @if let Some(deletions) = plan.many_deletions() {
                label.confirm {
                    span { "This deletes " strong data-deletions=(deletions) { (deletions - list.unchecked_deletions) } " keys. Type that number to confirm" }
                    input name="confirm" required inputmode="numeric" autocomplete="off";
                }
            }
            button.danger data-writes=(plan.writes()) data-verb=(verb) { (verb) " " (keys(writes)) }
        }
        @for (action, name, title) in INCLUSIONS {
            @if plan.counts.contains_key(&action) { (switch(name, title)) }
        }
        @if visit.has("secrets") { (switch("secrets", "Hide secrets")) }
        @else if list.has_hidden { (switch("secrets", "Show secrets")) }
    }
}

/// A deletion without a record has a row per transaction, which may be only a part of what the visitor wants back.
pub(super) fn deleted_nearby(visit: &Visit, plan: &Plan) -> Html {
    let Some(DeletedNearby { key: name, span, parent }) = &plan.deleted_nearby else {
        return Html::default();
    };

    let to = plan.target.revision.min(span.start() - 1).to_string();
    let deleted = format!("{}-{}", span.start(), span.end());
    let all = [("to", &*to), ("deleted", &*deleted), ("missing", "1")];
    let (title, href) = match parent {
        None => (
            "More keys in this folder were deleted just before or after",
            visit.with_selection("revert", &all),
        ),
        Some(parent) => {
            let parent = escape(parent);
            let params = [&[("prefix", &*parent)][..], &all[..]].concat();
            (
                "Keys outside this folder were deleted in the same transaction",
                link("revert", &params),
            )
        }
    };
    html! {
        .notice.warn {
            strong { (title) }
            p {
                "This restore does not include them, for example " (key("history", name, 0)) ". "
                "Look for their rows on the Recently deleted page, or "
                a href=(href) { "plan to restore all of them" } "."
            }
        }
    }
}

fn recreated(recreated: &Recreated) -> Html {
    let unnamed = recreated.count - recreated.first_keys.len() as u64;
    html! {
        @if recreated.count > 0 {
            section.card {
                h2 { span.tag { (RECREATED) } " " (keys(recreated.count)) }
                .group { @for name in &recreated.first_keys { .change { p { (key("history", name, 0)) } } } }
                @if unnamed > 0 { p.empty { "And " (count(unnamed)) " more." } }
            }
        }
    }
}

async fn goal(visit: &Visit, plan: &Plan) -> Html {
    let folder = html! { @if visit.has("prefix") { " in " code { (visit.text("prefix")) } } };
    let time_ms = visit.inspector().time_of(&plan.target).await;
    html! {
        @if visit.has("delete") { "All keys" (folder) " will be deleted. You can undo this on the Reverts page" }
        @else if visit.has("import") { "The keys" (folder) " will be set to the values in the file. You can undo this on the Reverts page" }
        @else if visit.has("deleted") {
            "The deleted keys" (folder) " will be restored to their last values. "
            @if deleting_revisions(visit).is_some_and(|it| it.record.is_none() && it.span.start() < it.span.end()) {
                strong { "They come from separate deletions." } " The first was after "
            } @else { "The deletion began after " }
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
            @else if SELECTION.iter().any(|name| visit.has(name)) { "Keys" }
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
    /// The unchecked keys that have no checkbox yet.
    unchecked: BTreeSet<Bytes>,
    /// Writes that have a checkbox, and writes that have no row.
    boxes: u64,
    unlisted: u64,
    unchecked_writes: u64,
    unchecked_deletions: u64,
    diff_bytes: usize,
    has_hidden: bool,
}

impl<'a> List<'a> {
    fn new(visit: &'a Visit, plan: &Plan, unchecked: &BTreeSet<Bytes>) -> Self {
        Self {
            visit,
            is_open: plan.counts.values().sum::<u64>() <= OPEN_MAX,
            unchecked: unchecked.clone(),
            boxes: 0,
            unlisted: 0,
            unchecked_writes: 0,
            unchecked_deletions: 0,
            diff_bytes: 0,
            has_hidden: false,
        }
    }

    fn card(&mut self, plan: &Plan, action: Action) -> Result<Html> {
        let mut folders = BTreeMap::<Bytes, Vec<Html>>::new();
        let mut unlisted = plan.counts[&action];
        for (at, step) in plan.steps(move |it| it == action)?.enumerate() {
            let step = step?;
            // Including more keys can push an unchecked one out of the first rows.
            if at < ROWS_MAX || self.unchecked.contains(&step.key) {
                folders.entry(text::folder(&step.key)).or_default().push(self.row(&step));
                unlisted -= 1;
            } else if self.unchecked.is_empty() {
                break;
            }
        }
        if action.writes() {
            self.unlisted += unlisted;
        }

        let all = plan.counts[&action];
        let name = action.name();
        // A box for a folder would seem to cover its keys that are not listed.
        let is_whole = unlisted == 0;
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
                        "And " (count(unlisted)) " more. "
                        @if !is_for_folder(self.visit) { code { "drystone ctl revert --dry-run" } " lists them all." }
                    }
                }
            }
        })
    }

    fn has_boxes(&self, action: Action) -> bool {
        action.writes() && self.visit.may_write()
    }

    fn checkbox(&mut self, step: &Step) -> Html {
        if !self.has_boxes(step.action) || step.key.len() > KEY_BYTES_MAX {
            return Html::default();
        }

        let is_unchecked = self.unchecked.remove(&step.key);
        self.boxes += 1;
        self.unchecked_writes += u64::from(is_unchecked);
        self.unchecked_deletions += u64::from(is_unchecked && step.action == Action::Delete);
        choices::checkbox(step, !is_unchecked)
    }

    fn row(&mut self, step: &Step) -> Html {
        let change = step.change();
        let bytes: usize =
            change.before.iter().chain(&change.after).map(|pair| pair.value.len()).sum();
        let values =
            (self.diff_bytes < DIFF_BYTES_MAX).then(|| change.values(self.visit.secrets()));
        self.diff_bytes += bytes;
        self.has_hidden |= values.as_ref().is_some_and(|it| it.has_hidden_secrets);
        let checkbox = self.checkbox(step);
        html! {
            .change {
                p { (checkbox) (key("history", &step.key, 0)) }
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
