//! The plan of a revert, and its result.
//!
//! No plan is kept between the two. The form has the plan's revision, and a plan that is made again with
//! it writes no key that the first did not have.

use crate::parts::{count, failure, hidden, key, notice, status, table};
use crate::visit::{Reply, Visit};
use axum::http::StatusCode;
use drystone_inspect::revert::{Action, Options, Outcome, Plan, Report, Step};
use drystone_inspect::{Error, Result};
use maud::{Markup, html};

/// Keys that are listed for each action.
const ROWS_MAX: usize = 200;

async fn make(visit: &Visit) -> Result<Plan> {
    let mut options = Options::default();
    options.unchanged_since = visit.has("since").then(|| visit.point("since")).transpose()?;
    options.detach_leases = visit.has("detach");
    options.undo = visit.has("undo");
    Plan::new(visit.inspector(), visit.selection()?, &visit.text("to").parse()?, &options).await
}

fn row(step: &Step, what: &str) -> Markup {
    let tone = match what {
        "create" => "added",
        "update" => "changed",
        "delete" => "deleted",
        _ => "",
    };
    html! { tr { td.short { span.tag.(tone) { (what) } } td.wide { (key("history", &step.key, 0)) } } }
}

/// The first steps of each wanted action.
fn rows(plan: &Plan, is_wanted: fn(Action) -> bool) -> Result<Vec<Markup>> {
    let mut room = plan.counts.clone();
    room.iter_mut().for_each(|(action, room)| {
        *room = if is_wanted(*action) { (ROWS_MAX as u64).min(*room) } else { 0 }
    });
    let (mut rows, mut steps) = (Vec::new(), plan.steps()?);
    while room.values().any(|room| *room > 0)
        && let Some(step) = steps.next().transpose()?
    {
        if let Some(room @ 1..) = room.get_mut(&step.action) {
            *room -= 1;
            rows.push(row(&step, step.action.name()));
        }
    }
    Ok(rows)
}

pub(crate) async fn plan(visit: &Visit) -> Result<Markup> {
    let plan = make(visit).await?;
    let (rows, to) = (rows(&plan, |_| true)?, &plan.to);
    let title = match plan.counts.values().sum::<u64>() {
        all if all > rows.len() as u64 => format!(
            "Plan: {} of {} keys; drystone ctl revert --dry-run lists all",
            rows.len(),
            count(all)
        ),
        _ => "Plan".to_owned(),
    };
    let spared = match visit.has("undo") {
        true => "A key that is not as the revert left it stays as it is.".to_owned(),
        false => format!("A key that changed after revision {} is left as it is.", plan.revision),
    };
    Ok(html! {
        p {
            @if visit.has("prefix") && visit.text("prefix") != visit.text("match") { "Keys with the prefix " code { (visit.text("prefix")) } }
            @else if visit.has("match") { "Keys" } @else { strong { "All keys" } }
            @if visit.has("match") { " that match " code { (visit.text("match")) } }
            " go back to " strong { (plan.target) } "."
        }
        (notice("info", &plan.summary(), &spared))
        @for warning in &plan.warnings { (notice("warn", "Before you revert", warning)) }
        form.actions method="post" {
            @for name in ["prefix", "match", "detach", "undo"] { (hidden(name, visit.text(name))) }
            (hidden("to", to))
            (hidden("since", &plan.revision.to_string()))
            @if !visit.may_write { p.muted { "The console is read-only. Start it with --write to revert." } }
            @else if plan.writes() > 0 { button.danger { "Revert " (count(plan.writes())) @if plan.writes() == 1 { " key" } @else { " keys" } } }
            @if plan.counts.contains_key(&Action::LeaseGone) {
                a.button href=(visit.with(&[("to", to), ("detach", "1")])) { "Include keys whose lease is gone" }
            }
        }
        (table(&title, &["Action", "Key"], "There is nothing to revert.", html! { @for row in rows { (row) } }))
    })
}

pub(crate) async fn apply(visit: &Visit) -> Result<Reply> {
    visit
        .number::<i64>("since")?
        .ok_or_else(|| Error::Invalid("a revert needs its plan".into()))?;
    let plan = make(visit).await?;
    let (mut report, mut rows) = (Report::default(), rows(&plan, |action| !action.writes())?);
    let rows_max = rows.len() + ROWS_MAX;
    let mut unplanned = |step: &Step, outcome: Outcome| {
        rows.extend((rows.len() < rows_max).then(|| row(step, outcome.name())))
    };
    let ended = plan.apply(&mut report, &mut unplanned).await;
    let all: u64 = plan.counts.values().sum();
    let after = if ended.is_ok() { report.revision_after.to_string() } else { String::new() };
    let before = report.revision_before.to_string();
    let content = html! {
        @if let Err(error) = &ended { (failure(error)) }
        (notice(if report.reverted == all { "good" } else { "warn" }, &format!("Reverted {} of {}", count(report.reverted), count(all)), &format!("The state to return to was {}.", plan.target)))
        .actions {
            @if ended.is_err() { a.button.primary href=(visit.with(&[])) { "Continue" } }
            @if report.reverted > 0 {
                a.button href=(visit.with_selection("changes", &[("from", &before), ("to", &after)])) { "Show the changes" }
                @if !visit.has("undo") { a.button href=(visit.with(&[("undo", "1"), ("detach", "")])) { "Undo" } }
            }
        }
        @if !rows.is_empty() { (table("Exceptions", &["Outcome", "Key"], "", html! { @for row in rows { (row) } })) }
    };
    Ok(Reply::Page(ended.as_ref().map_or_else(status, |()| StatusCode::OK), content))
}
