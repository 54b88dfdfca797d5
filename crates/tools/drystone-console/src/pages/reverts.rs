//! Writes a plan that was confirmed, and lists the recorded reverts.

use super::plan::{self, Choices, RECREATED, ROWS_MAX};
use crate::parts::{age, count, failure, hidden, key, keys, notice, shortened, table, time};
use crate::sessions::RevertResult;
use crate::visit::{Params, Reply, Visit, link};
use axum::http::StatusCode;
use bytes::Bytes;
use drystone_api::etcdserverpb::MemberListRequest;
use drystone_common::text::shell_word;
use drystone_inspect::revert::{Header, Outcome, Plan, Recorded, Records, Report, Step};
use drystone_inspect::text::escape;
use drystone_inspect::{Error, Identity, Result};
use drystone_types::KeyRange;
use maud::{Html, html};
use parking_lot::Mutex;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::spawn_blocking;

/// Results of reverts that a session keeps.
const RESULTS_MAX: usize = 8;
const CHART_SPAN: Duration = Duration::from_secs(3_600);

/// The lock of the forms with these parameters. A form that is sent twice waits for its first result.
fn turn_of(plan: Params) -> Arc<AsyncMutex<()>> {
    static TURNS: Mutex<BTreeMap<Params, Arc<AsyncMutex<()>>>> = Mutex::new(BTreeMap::new());
    let mut turns = TURNS.lock();
    turns.retain(|_, turn| Arc::strong_count(turn) > 1);
    turns.entry(plan).or_default().clone()
}

pub(crate) async fn apply(visit: &Visit) -> Result<Reply> {
    let choices = Choices::of(visit)?;
    if visit.has("show") {
        return Ok(plan::show_again(visit, &choices).await?.into());
    }

    let _turn = turn_of(plan::parameters(visit)).lock_owned().await;
    let plan = plan::make(visit, &choices.unchecked).await?;
    let earlier = earlier_result(visit, &plan, choices.since).await?;
    // That result no longer holds if more keys differ now than it has left.
    if let Some(earlier) = &earlier
        && earlier.unchecked == choices.unchecked
        && plan.writes() == 0
        && differing_keys(&plan) <= earlier.keys_left
        && !choices.are_skipped_by(&plan)?
    {
        return Ok(Reply::Redirect(result_link(visit, &earlier.id)));
    }
    if let Some(problem) = why_to_ask_again(visit, &plan, &choices, earlier.as_ref())? {
        let again = plan::show_again(visit, &choices).await?;
        return Ok(Reply::Page(StatusCode::CONFLICT, html! { (problem) (again) }));
    }

    let result = write(visit, &plan, &choices.unchecked).await?;
    let mut results = visit.session.results.lock();
    // A result that was undone must not answer its form again.
    results.retain(|it| it.id != plan.header.undoes && it.id != result.id);
    results.push_front(result);
    results.truncate(RESULTS_MAX);
    Ok(Reply::Redirect(result_link(visit, &plan.header.id)))
}

fn why_to_ask_again(
    visit: &Visit,
    plan: &Plan,
    choices: &Choices,
    earlier: Option<&RevertResult>,
) -> Result<Option<Html>> {
    let differences = choices.differences(plan)?;
    if !differences.is_empty() {
        let advice = "The plan is no longer the one that you saw. Check it and confirm it again.";
        let rows =
            html! { @for name in &differences { tr { td.wide { (key("history", name, 0)) } } } };
        return Ok(Some(html! {
            @if let Some(earlier) = earlier {
                .notice.warn {
                    strong { "This plan has already been confirmed" }
                    p { a href=(result_link(visit, &earlier.id)) { "See its result" } }
                }
                (notice("warn", "Nothing was changed this time", advice))
            } @else {
                (notice("warn", "Nothing was changed", advice))
            }
            (table("Different since you opened the plan", &["Key"], "", rows))
        }));
    }

    let typed = visit.text("confirm").trim();
    let excluded = match choices.unchecked.len() {
        0 => String::new(),
        unchecked => format!(" ({} excluded)", keys(unchecked as u64)),
    };
    let unconfirmed = plan.many_deletions().filter(|count| typed != count.to_string());
    Ok(unconfirmed.map(|count| {
        let advice =
            format!("This plan deletes {count} keys{excluded}. Type that number to confirm it.");
        notice("bad", "Nothing was changed", &advice)
    }))
}

/// The result that this form already has, if it is sent twice or from a second tab. Its checkboxes may differ.
async fn earlier_result(visit: &Visit, plan: &Plan, since: i64) -> Result<Option<RevertResult>> {
    let header = &plan.header;
    let mut ids = vec![header.id.clone()];
    // An undo gets a new ID each time that it is planned.
    if !header.undoes.is_empty() {
        let headers = recorded(visit, header.cluster()).await?.into_iter().map(|it| it.header);
        let undos = headers.filter(|it| it.undoes == header.undoes && it.revision >= since);
        ids = undos.map(|it| it.id).collect();
    }

    let parameters = plan::fixed_parameters(visit);
    let results = visit.session.results.lock();
    let same = results.iter().find(|it| ids.contains(&it.id));
    Ok(same.or_else(|| results.iter().find(|it| it.plan == parameters)).cloned())
}

fn differing_keys(plan: &Plan) -> u64 {
    plan.counts.values().sum::<u64>() + plan.recreated.count
}

/// The result is a page of its own, to which the browser can go back.
fn result_link(visit: &Visit, id: &str) -> String {
    let import = if visit.has("import") { "1" } else { "" };
    link("reverted", &[("id", id), ("delete", visit.text("delete")), ("import", import)])
}

async fn write(visit: &Visit, plan: &Plan, unchecked: &BTreeSet<Bytes>) -> Result<RevertResult> {
    let user = visit.visitor.name.as_ref().unwrap_or(&visit.settings.owner);
    let mut record = visit.settings.records.begin(&plan.header, user)?;
    let skipped = plan.steps(|action| !action.writes())?.take(ROWS_MAX);
    let mut rows = skipped
        .map(|step| step.map(|step| row(&step.key, step.action.name())))
        .collect::<Result<Vec<_>>>()?;
    rows.extend(plan.recreated.first_keys.iter().map(|key| row(key, RECREATED)));
    let all = differing_keys(plan);

    let mut report = Report::default();
    let mut exceptions = all - plan.writes();
    let rows_max = rows.len() + ROWS_MAX;
    let mut unplanned = |step: &Step, outcome: Outcome| {
        exceptions += 1;
        rows.extend((rows.len() < rows_max).then(|| row(&step.key, outcome.name())));
    };
    let header = &plan.header;
    let (verb, past_verb) = plan::verbs(visit);
    let action = match verb {
        _ if !header.undoes.is_empty() => "undo",
        "Delete" => "delete_folder",
        "Import" => "import",
        _ => "revert",
    };
    let goal = if plan::is_for_folder(visit) || visit.has("deleted") {
        String::new()
    } else {
        format!("The target state was {}.", plan.target.name())
    };
    let details = json!({ "record": header.id, "selection": header.selection, "to": header.target, "keys": plan.writes() });
    visit.visitor.log(action, &details);
    let ended = plan.apply(Some(&mut record), &mut report, &mut unplanned).await;
    let error = ended.as_ref().err().map(Error::to_string);
    visit.visitor.log(
        &format!("{action}_end"),
        &json!({ "record": header.id, "keys": report.reverted, "error": error }),
    );
    let unlisted = exceptions - rows.len() as u64;
    let after = if ended.is_ok() { report.revision_after.to_string() } else { String::new() };
    let changes = [
        ("from", &*report.revision_before.to_string()),
        ("to", &after),
        ("prefix", &escape(&header.prefix)),
    ];
    let is_complete =
        report.reverted == all && plan.deleted_nearby.is_none() && plan.only_a_part().is_none();
    // The last transaction may have been written too.
    let has_written = report.reverted > 0 || ended.is_err();
    let permissions = visit.session.permissions();
    let is_operator = !permissions.is_restricted && !permissions.is_tenant;
    let page = html! {
        @if let Err(error) = &ended { (failure(error)) }
        (notice(if is_complete { "good" } else { "warn" }, &format!("{past_verb} {} of {}", count(report.reverted), count(all)), &goal))
        @if let Some(text) = plan.only_a_part() { (notice("warn", "More keys may be missing", text)) }
        (plan::deleted_nearby(visit, plan))
        form.actions method="post" action=(plan::address(visit, plan)) {
            @if ended.is_err() { (plan::fields(visit, plan)) (hidden("unlisted", "0")) (plan::exclusions(unchecked)) button.primary name="show" value="rest" { "Continue" } }
            @if report.reverted > 0 { a.button href=(link("changes", &changes)) { "Show the changes" } }
            @if has_written { a.button href=(undo_link(&header.id)) { "Undo" } }
        }
        @if has_written && is_operator && let Some(dir) = record.path().parent() {
            p.muted { "You can also undo these changes from the console's machine with: " code { "drystone ctl revert --undo --record " (header.id) " --cluster-id=" (header.cluster()) " --record-dir=" (shell_word(dir.as_os_str().as_encoded_bytes())) } }
        }
        @if !rows.is_empty() { (table("Exceptions", &["Outcome", "Key"], "", html! { @for row in rows { (row) } })) }
        @if unlisted > 0 { p.muted { "And " (count(unlisted)) " more exceptions, which are not listed." } }
    };
    Ok(RevertResult {
        id: header.id.clone(),
        plan: plan::fixed_parameters(visit),
        unchecked: unchecked.clone(),
        page,
        keys_left: all - report.reverted,
    })
}

fn row(name: &[u8], what: &str) -> Html {
    html! { tr { td.short { span.tag { (what) } } td.wide { (key("history", name, 0)) } } }
}

fn undo_link(id: &str) -> String {
    link("revert", &[("record", id)])
}

/// After a restart only the list has the revert.
pub(crate) fn result(visit: &Visit) -> Reply {
    let results = visit.session.results.lock();
    let found = results.iter().find(|it| it.id == visit.text("id"));
    found.map_or_else(|| Reply::Redirect(link("reverts", &[])), |it| it.page.clone().into())
}

async fn recorded(visit: &Visit, cluster: Identity) -> Result<Vec<Recorded>> {
    let records = visit.settings.records.clone();
    spawn_blocking(move || records.list(cluster))
        .await
        .map_err(|error| Error::Unreadable(error.to_string()))
}

pub(crate) async fn list(visit: &Visit) -> Result<Html> {
    let cluster = visit.inspector().cluster()?;
    let members = cluster.client().member_list(MemberListRequest::default()).await?;
    let id = members.header.unwrap_or_default().cluster_id;
    let reverts = recorded(visit, cluster.identify(id).await?).await?;
    let mut is_readable = BTreeMap::new();
    for Recorded { header, .. } in &reverts {
        if !is_readable.contains_key(&header.prefix) {
            let readable = match cluster.check_readable(&KeyRange::prefix(&header.prefix)).await {
                Err(error) if error.is_denied() => false,
                read => read.map(|_| true)?,
            };
            is_readable.insert(header.prefix.clone(), readable);
        }
    }
    let undone = undone_keys(&reverts);
    let permissions = visit.session.permissions();
    let rows = html! {
        @for revert in reverts.iter().filter(|revert| is_readable[&revert.header.prefix]) { (entry(revert, &reverts, &undone)) }
    };
    Ok(html! {
        (table("Reverts in the last 30 days", &["When", "Who", "What", "#Keys", "#Action"], "No reverts of this cluster are recorded on this machine.", rows))
        @if reverts.len() == Records::LISTED_MAX { p.muted { "Only the newest " (Records::LISTED_MAX) " reverts are listed." } }
        p.muted { "Revert records are stored on the machine that ran the revert. This list omits reverts made with " code { "drystone ctl" } " on other machines." }
        @if !permissions.is_tenant {
            p.muted {
                "Reverts made by a tenant are listed only for that tenant."
                @if permissions.is_restricted { " Reverts of folders that you cannot read are not listed." }
            }
        }
    })
}

/// By the ID of the revert. An undo counts only as far as it was not undone itself.
fn undone_keys(reverts: &[Recorded]) -> BTreeMap<&str, u64> {
    let mut undos = Vec::from_iter(reverts.iter().filter(|it| !it.header.undoes.is_empty()));
    undos.sort_by_key(|it| Reverse(it.header.revision));

    let mut undone = BTreeMap::<&str, u64>::new();
    for Recorded { header, keys, .. } in undos {
        let lasting = keys.saturating_sub(undone.get(&*header.id).copied().unwrap_or(0));
        *undone.entry(&header.undoes).or_default() += lasting;
    }
    undone
}

/// The record whose undo takes back what is left of `revert`. Keys that were undone and redone were last written by
/// the redo, so an undo of `revert` itself would skip them.
fn to_undo<'a>(revert: &'a Recorded, all: &'a [Recorded], undone: &BTreeMap<&str, u64>) -> &'a str {
    let undos_of = |of: &'a Recorded| {
        let Header { id, revision, .. } = &of.header;
        all.iter().filter(move |it| it.header.undoes == *id && it.header.revision > *revision)
    };
    if undos_of(revert).map(|undo| undo.keys).sum::<u64>() < revert.keys {
        return &revert.header.id;
    }

    let mut redos = undos_of(revert).flat_map(undos_of);
    let lasting = redos.find(|it| undone.get(&*it.header.id).is_none_or(|keys| *keys < it.keys));
    lasting.map_or(revert.header.id.as_str(), |redo| to_undo(redo, all, undone))
}

fn entry(revert: &Recorded, all: &[Recorded], undone: &BTreeMap<&str, u64>) -> Html {
    let header = &revert.header;
    let undo = undo_link(to_undo(revert, all, undone));
    let undone = undone.get(&*header.id).copied().unwrap_or(0);
    let is_undone = undone > 0 && undone >= revert.keys;
    html! {
        tr {
            td.short { p { (age(header.time_ms)) } p.muted { (time(header.time_ms)) } }
            td { (header.user) }
            td.wide {
                p.key { (shortened(&header.selection)) }
                p.muted { (header.what_it_did()) ", record " (header.id) }
                @if revert.may_have_more { p.muted { "The outcome of a transaction is unknown, so more keys may have been written." } }
                @if undone > 0 && !is_undone { p { span.tag { (count(undone)) " of " (keys(revert.keys)) " undone" } } }
            }
            td.number { (count(revert.keys)) }
            td.number { @if is_undone { span.tag { "undone" } } @else { a.button href=(undo) { "Undo" } } }
        }
    }
}

/// For the marks in charts.
pub(super) async fn recent_times_ms(visit: &Visit, cluster_id: u64) -> Vec<u64> {
    let records = visit.settings.records.clone();
    spawn_blocking(move || records.times_ms(cluster_id, CHART_SPAN)).await.unwrap_or_default()
}
