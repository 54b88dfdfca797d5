//! Writes a plan that was confirmed, and lists the recorded reverts.

use super::plan::{self, ROWS_MAX};
use crate::parts::{age, count, failure, key, notice, shortened, table, time};
use crate::visit::{Reply, Visit, link};
use axum::http::StatusCode;
use drystone_api::etcdserverpb::MemberListRequest;
use drystone_inspect::revert::{Outcome, Plan, Recorded, Report, Step};
use drystone_inspect::text::escape;
use drystone_inspect::{Error, Result};
use drystone_types::KeyRange;
use drystone_types::text::shell_word;
use maud::{Html, html};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::spawn_blocking;

/// Results of reverts that a session keeps.
const RESULTS_MAX: usize = 8;
const CHART_SPAN: Duration = Duration::from_secs(3_600);

/// The same visit, with the keys whose boxes are not ticked in `except`, and without the boxes.
fn without_unticked(visit: &Visit) -> Visit {
    let is_unticked = |name: &str| {
        name.strip_prefix("listed.").is_some_and(|at| !visit.has(&format!("ticked.{at}")))
    };
    let unticked = visit.params.iter().filter(|(name, _)| is_unticked(name)).map(|(_, key)| &**key);
    let except = Vec::from_iter(visit.text("except").lines().chain(unticked)).join("\n");
    let mut params = visit.params.clone();
    params.retain(|name, _| !name.contains('.') && name != "confirm");
    params.insert("except".to_owned(), except);
    Visit { params, ..visit.clone() }
}

pub(crate) async fn apply(posted: &Visit) -> Result<Reply> {
    posted.number::<i64>("since")?.ok_or_else(|| {
        Error::Invalid(
            "this request does not include a plan. Open the plan again and confirm it".into(),
        )
    })?;
    let visit = &without_unticked(posted);
    let plan = plan::make(visit).await?;
    if let Some(deletions) =
        plan.many_deletions().filter(|count| posted.text("confirm").trim() != count.to_string())
    {
        let problem = notice(
            "bad",
            "Nothing was changed",
            &format!("This plan deletes {deletions} keys. Type that number to confirm it."),
        );
        return Ok(Reply::Page(
            StatusCode::CONFLICT,
            html! { (problem) (plan::show(visit, &plan).await?) },
        ));
    }
    // The result is a page of its own, to which the browser can go back.
    let result = Reply::Redirect(link(
        "reverted",
        &[
            ("id", &plan.header.id),
            ("delete", visit.text("delete")),
            ("import", if visit.has("import") { "1" } else { "" }),
        ],
    ));
    let has_result = visit.session.results.lock().iter().any(|(id, _)| *id == plan.header.id);
    if has_result && plan.writes() == 0 {
        // The form was sent again, as from a second tab.
        return Ok(result);
    }
    let content = write(visit, &plan).await?;
    let mut results = visit.session.results.lock();
    // A result that was undone must not answer its form again.
    results.retain(|(id, _)| *id != plan.header.undoes);
    results.push_front((plan.header.id.clone(), content));
    results.truncate(RESULTS_MAX);
    Ok(result)
}

async fn write(visit: &Visit, plan: &Plan) -> Result<Html> {
    let user = visit.visitor.name.as_ref().unwrap_or(&visit.settings.owner);
    let mut record = visit.settings.records.begin(&plan.header, user)?;
    let skipped = plan.steps_with(|action| !action.writes())?.take(ROWS_MAX);
    let mut rows = skipped
        .map(|step| step.map(|step| row(&step, step.action.name())))
        .collect::<Result<Vec<_>>>()?;
    let mut report = Report::default();
    let rows_max = rows.len() + ROWS_MAX;
    let mut unplanned = |step: &Step, outcome: Outcome| {
        rows.extend((rows.len() < rows_max).then(|| row(step, outcome.name())))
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
    let ended = plan.apply_recorded(Some(&mut record), &mut report, &mut unplanned).await;
    let error = ended.as_ref().err().map(Error::to_string);
    visit.visitor.log(
        &format!("{action}_end"),
        &json!({ "record": header.id, "keys": report.reverted, "error": error }),
    );
    let all: u64 = plan.counts.values().sum();
    let after = if ended.is_ok() { report.revision_after.to_string() } else { String::new() };
    let changes = [
        ("from", &*report.revision_before.to_string()),
        ("to", &after),
        ("prefix", &escape(&header.prefix)),
    ];
    // The last transaction may have been written too.
    let has_written = report.reverted > 0 || ended.is_err();
    Ok(html! {
        @if let Err(error) = &ended { (failure(error)) }
        (notice(if report.reverted == all { "good" } else { "warn" }, &format!("{past_verb} {} of {}", count(report.reverted), count(all)), &goal))
        form.actions method="post" action="revert" {
            @if ended.is_err() { (plan::fields(visit, plan)) button.primary { "Continue" } }
            @if report.reverted > 0 { a.button href=(link("changes", &changes)) { "Show the changes" } }
            @if has_written { a.button href=(undo_link(&header.id)) { "Undo" } }
        }
        @if has_written && let Some(dir) = record.path().parent() {
            p.muted { "You can also undo these changes from the console's machine with: " code { "drystone ctl revert --undo --record " (header.id) " --cluster-id=" (header.cluster()) " --record-dir=" (shell_word(dir.as_os_str().as_encoded_bytes())) } }
        }
        @if !rows.is_empty() { (table("Exceptions", &["Outcome", "Key"], "", html! { @for row in rows { (row) } })) }
    })
}

fn row(step: &Step, what: &str) -> Html {
    html! { tr { td.short { span.tag { (what) } } td.wide { (key("history", &step.key, 0)) } } }
}

fn undo_link(id: &str) -> String {
    link("revert", &[("record", id)])
}

/// After a restart only the list has the revert.
pub(crate) fn result(visit: &Visit) -> Reply {
    let results = visit.session.results.lock();
    let found = results.iter().find(|(id, _)| id == visit.text("id"));
    found.map_or_else(
        || Reply::Redirect(link("reverts", &[])),
        |(_, content)| content.clone().into(),
    )
}

pub(crate) async fn list(visit: &Visit) -> Result<Html> {
    let cluster = visit.inspector().cluster()?;
    let members = cluster.client().member_list(MemberListRequest::default()).await?;
    let id = members.header.unwrap_or_default().cluster_id;
    let identity = cluster.identify(id).await?;
    let records = visit.settings.records.clone();
    let reverts = spawn_blocking(move || records.list(identity))
        .await
        .map_err(|error| Error::Unreadable(error.to_string()))?;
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
    let rows = html! {
        @for Recorded { header, keys, .. } in reverts.iter().filter(|revert| is_readable[&revert.header.prefix]) {
            tr {
                td.short { p { (age(header.time_ms)) } p.muted { (time(header.time_ms)) } }
                td { (header.user) }
                td.wide { p.key { (shortened(&header.selection)) } p.muted { "to " (header.target) ", record " (header.id) } }
                td.number { (count(keys)) }
                td.number { a.button href=(undo_link(&header.id)) { "Undo" } }
            }
        }
    };
    Ok(html! {
        (table("Reverts in the last 30 days", &["When", "Who", "What", "#Keys", "#Action"], "No reverts of this cluster are recorded on this machine.", rows))
        p.muted { "Revert records are stored on the machine that ran the revert. This list omits reverts made with " code { "drystone ctl" } " on other machines." }
    })
}

/// For the marks in charts.
pub(super) async fn recent_times_ms(visit: &Visit, cluster_id: u64) -> Vec<u64> {
    let records = visit.settings.records.clone();
    spawn_blocking(move || records.times_ms(cluster_id, CHART_SPAN)).await.unwrap_or_default()
}
