//! `revert`.

use std::io;

use drystone_inspect::revert::{Action, Options, Outcome, Plan, Report, Step};
use drystone_inspect::text::shell_word;

use super::records::{Field, Records};
use super::waiter::Waiter;
use super::{keys, open, point, required_point, selection};
use crate::cli::Kind;
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::io::read_password;
use crate::tree::{BACKUP, GLOBAL, MATCH};

pub(crate) async fn revert(context: &mut Context<'_>) -> Result<Exit, Failure> {
    if context.args().is_empty() {
        return Err(Failure::arguments("revert needs a prefix; '' is that of all keys"));
    }
    let (selection, to) = (selection(context)?, required_point(context, "to")?);
    let mut options = Options::default();
    options.unchanged_since = point(context, "unchanged-since")?;
    options.detach_leases = context.flags.bool("detach-leases");
    options.undo = context.flags.bool("undo");
    let (inspector, mut waiter, mut records) = open(context).await?;
    let plan = waiter.wait(Plan::new(&inspector, selection, &to, &options)).await?;
    inspector.progress().clear();
    show(context, &mut waiter, &mut records, &plan).await?;
    if context.flags.bool("dry-run") || plan.writes() == 0 {
        return Ok(Exit::SUCCESS);
    }
    if !context.flags.bool("yes") && !waiter.wait(confirm(context, plan.writes())).await? {
        return Err(Failure::new(Exit::ERROR, "nothing was changed: answer yes, or give --yes"));
    }
    let points =
        format!("--to {} --unchanged-since {}", shell_word(plan.to.as_bytes()), plan.revision);
    let switches = ["detach-leases", "undo"].into_iter().filter(|name| context.flags.bool(name));
    let resume =
        command(context, &switches.fold(points.clone(), |flags, name| flags + " --" + name));
    let undo = (!options.undo).then(|| command(context, &(points + " --undo")));
    let or_undo = if options.undo { "" } else { " (or add --undo to take it back)" };
    // A process that is killed cannot say it later.
    context.err(format!("If this is interrupted, continue with this{or_undo}:\n  {resume}"));
    apply(context, &mut waiter, &mut records, &plan, undo).await
}

async fn show(
    context: &mut Context<'_>,
    waiter: &mut Waiter,
    records: &mut Records,
    plan: &Plan,
) -> Result<(), Failure> {
    for step in plan.steps()? {
        // A long list can be interrupted too.
        let step = waiter.wait(tokio::task::coop::cooperative(async { step })).await?;
        print_key(context, records, "step", &step, step.action.name())?;
    }
    let mut text = format!("Plan to revert to {}: {}.\n", plan.target, plan.summary());
    if plan.counts.contains_key(&Action::LeaseGone) {
        text +=
            "--detach-leases puts keys whose lease is gone without one. They never expire then.\n";
    }
    text.extend(plan.warnings.iter().map(|warning| format!("Warning: {warning}\n")));
    let fields = vec![
        Field::new("to_revision", plan.target.revision),
        Field::new("unchanged_since", plan.revision),
        Field::new("writes", plan.writes()),
        Field::new("warnings", Vec::from_iter(plan.warnings.clone())),
    ];
    records.summary(context, "plan", fields, &text)
}

fn print_key(
    context: &mut Context<'_>,
    records: &mut Records,
    kind: &str,
    step: &Step,
    action: &str,
) -> Result<(), Failure> {
    let key = records.key(&step.key);
    let text = format!("{action} {key}\n");
    records.entry(context, kind, vec![Field::new("action", action), Field::new("key", key)], &text)
}

async fn confirm(context: &mut Context<'_>, writes: u64) -> io::Result<bool> {
    write!(context.io.stderr, "Revert {}? [y/N] ", keys(writes))?;
    context.io.stderr.flush()?;
    let mut input = std::mem::replace(&mut context.io.stdin, Box::new(io::empty()));
    let answer;
    (answer, context.io.stdin) =
        tokio::task::spawn_blocking(move || (read_password(&mut input), input)).await?;
    Ok(matches!(answer?.to_lowercase().as_str(), "y" | "yes"))
}

async fn apply(
    context: &mut Context<'_>,
    waiter: &mut Waiter,
    records: &mut Records,
    plan: &Plan,
    undo: Option<String>,
) -> Result<Exit, Failure> {
    let (mut report, mut first) = (Report::default(), None);
    // An output that is closed must not stop the revert half way. The summary fails then.
    let mut unplanned = |step: &Step, outcome: Outcome| {
        first = first.or((outcome != Outcome::Detached).then_some(outcome));
        drop(print_key(context, records, "unplanned", step, outcome.name()))
    };
    let ended = waiter.wait(plan.apply(&mut report, &mut unplanned)).await;
    let Report { reverted, not_reverted, .. } = report;
    // The last transaction may have been written too.
    let at_least = if ended.is_err() { "at least " } else { "" };
    let undo = undo.filter(|_| reverted > 0 || ended.is_err());
    let mut text = format!("Reverted {at_least}{reverted} of {}.\n", keys(plan.writes()));
    text.extend(undo.iter().map(|undo| format!("Undo this with:\n  {undo}\n")));
    let fields = vec![
        Field::new("reverted", reverted),
        Field::new("not_reverted", plan.writes() - reverted),
        Field::new("undo", undo),
    ];
    ended.and(records.summary(context, "result", fields, &text))?;
    match first {
        None => Ok(Exit::SUCCESS),
        Some(first) => Err(Failure::new(
            Exit::ERROR,
            format!("{} left out; the first was {}", keys(not_reverted), first.name()),
        )),
    }
}

/// This command line with other points, and without passwords.
fn command(context: &Context<'_>, points: &str) -> String {
    let mut flags = points.to_owned();
    for flag in
        [MATCH].iter().chain(&BACKUP).chain(GLOBAL).filter(|flag| context.flags.changed(flag.name))
    {
        let text = context.flags.shown(flag.name);
        let value = match (flag.name, flag.kind) {
            ("password" | "auth-jwt-token", _) => continue,
            ("user", _) if context.flags.text("password").is_empty() => {
                text.split(':').take(1).collect()
            }
            ("backup", _) => drystone_types::url::without_passwords(&text).to_string(),
            (name, Kind::List) => {
                Vec::from_iter(context.flags.list(name).iter().map(|it| csv_field(it))).join(",")
            }
            _ => text,
        };
        flags += &format!(" --{}={}", flag.name, shell_word(value.as_bytes()));
    }
    match &context.args()[0] {
        prefix if prefix.starts_with(b"-") => {
            format!("drystone ctl revert {flags} -- {}", shell_word(prefix))
        }
        prefix => format!("drystone ctl revert {} {flags}", shell_word(prefix)),
    }
}

fn csv_field(text: &str) -> String {
    if text.contains([',', '"', '\n']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}
