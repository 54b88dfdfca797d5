//! `revert`.

use drystone_common::text::shell_word;
use drystone_go::flags::{command_of, long_name};
use drystone_inspect::revert::{
    Action, Options, Outcome, Plan, RecordWriter, Recorded, Report, Step,
};
use drystone_inspect::text::escape;
use drystone_inspect::{Inspector, KeySelection, Point, format_age, format_time};

use super::records::{Field, Records};
use super::waiter::Waiter;
use super::{Sources, keys, open_sources, point, recording, required_point, selection, warn_of};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::{BackupFlags, Confirmation, Global, RevertFlags, Selection};

/// What the command line asks for.
enum Wanted {
    State(KeySelection, Point),
    /// The id of a record, and the keys to leave out.
    Undo(String, KeySelection),
}

pub(crate) async fn revert(
    context: &mut Context<'_>,
    flags: &RevertFlags,
) -> Result<Exit, Failure> {
    if flags.list {
        return list(context, flags).await;
    }
    let wanted = wanted(context, flags)?;
    let options = options(context, flags)?;
    let to = match &wanted {
        Wanted::State(_, to) => Some(to),
        Wanted::Undo(..) => None,
    };
    let sources = Sources { snapshot: None, backup: Some(&flags.backup), points: to.as_slice() };
    let (inspector, mut waiter, mut records) = open_sources(context, sources).await?;
    let plan = match wanted {
        Wanted::State(selection, to) => {
            waiter.wait(Plan::new(&inspector, selection, &to, &options)).await?
        }
        Wanted::Undo(id, selection) => {
            waiter.wait(Plan::undo(&inspector, &id, selection.excluded(), &options)).await?
        }
    };
    inspector.progress().clear();
    warn_of(context, &plan.target);
    show(context, &mut waiter, &mut records, &inspector, &plan).await?;
    if flags.dry_run || plan.writes() == 0 {
        return Ok(Exit::SUCCESS);
    }
    let record = options.records.begin(&plan.header, &recording::user(context))?;
    waiter.wait(confirm(context, flags.confirmation, &plan)).await?;
    let (resume, undo) = commands(context, flags, &plan);
    let or_undo = if options.undo { "" } else { " (add --undo to undo the revert instead)" };
    // A process that is killed cannot say it later.
    context.err(format!(
        "If the revert is interrupted, resume it with this command{or_undo}:\n  {resume}"
    ));
    apply(context, &mut waiter, &mut records, &plan, record, undo).await
}

fn wanted(context: &Context<'_>, flags: &RevertFlags) -> Result<Wanted, Failure> {
    let Selection { patterns, only, namespace, .. } = &flags.selection;
    if let Some(record) = &flags.record {
        let has_filter =
            !patterns.is_empty() || !only.is_empty() || namespace.is_some() || flags.only_deleted;
        let selects = has_filter || flags.to.is_some() || flags.unchanged_since.is_some();
        if !flags.undo || selects || !context.args().is_empty() {
            return Err(Failure::arguments(
                "--record requires --undo. Do not combine --record with a prefix, --to, \
                 --unchanged-since or a key filter (only --except is allowed)",
            ));
        }
        return Ok(Wanted::Undo(record.trim().to_owned(), selection(context, &flags.selection)?));
    }
    if flags.undo && flags.to.is_none() {
        return Err(Failure::arguments(
            "--undo requires --record with a record ID; run `revert --list` to see the IDs",
        ));
    }
    if context.args().is_empty() && namespace.is_none() {
        return Err(Failure::arguments("revert requires a prefix; use '' to select all keys"));
    }
    Ok(Wanted::State(
        selection(context, &flags.selection)?,
        required_point("to", flags.to.as_deref())?,
    ))
}

fn options(context: &Context<'_>, flags: &RevertFlags) -> Result<Options, Failure> {
    Ok(Options {
        unchanged_since: point("unchanged-since", flags.unchanged_since.as_deref())?,
        detach_leases: flags.detach_leases,
        include_owned: flags.include_owned,
        include_unreadable: flags.include_unreadable,
        only_deleted: flags.only_deleted,
        undo: flags.undo,
        records: recording::records(context, flags.record_dir.as_deref()),
        cluster: flags.cluster_id.as_deref().map(str::parse).transpose()?,
    })
}

async fn list(context: &mut Context<'_>, flags: &RevertFlags) -> Result<Exit, Failure> {
    let prefix = selection(context, &flags.selection)?.prefix().clone();
    let sources = Sources { backup: Some(&flags.backup), ..Sources::default() };
    let (inspector, mut waiter, mut records) = open_sources(context, sources).await?;
    let cluster = waiter.wait(inspector.cluster()?.identity(&prefix)).await?;
    let mut reverts = recording::records(context, flags.record_dir.as_deref()).list(cluster);
    reverts.retain(|revert| revert.header.prefix.starts_with(&prefix));
    if reverts.is_empty() {
        context.err(format!("No reverts of cluster {cluster} are recorded on this machine."));
    }
    for Recorded { header, keys, .. } in reverts {
        let fields = vec![
            Field::new("record", header.id),
            Field::shown_as("time", format_time(header.time_ms), format_age(header.time_ms)),
            Field::new("user", escape(header.user.as_bytes())),
            Field::new("keys", keys),
            Field::new("to", header.target),
            Field::new("selection", header.selection),
        ];
        records.row(context, "revert", fields)?;
    }
    records.end_table(context).map(|()| Exit::SUCCESS)
}

async fn show(
    context: &mut Context<'_>,
    waiter: &mut Waiter,
    records: &mut Records,
    inspector: &Inspector,
    plan: &Plan,
) -> Result<(), Failure> {
    let deletions = plan.steps(|action| action == Action::Delete)?;
    for step in deletions.chain(plan.steps(|action| action != Action::Delete)?) {
        // A long list can be interrupted too.
        let step = waiter.wait(tokio::task::coop::cooperative(async { step })).await?;
        print_key(context, records, "step", &step, step.action.name())?;
    }
    let time_ms =
        waiter.wait(async { Ok::<_, Failure>(inspector.time_of(&plan.target).await) }).await?;
    let endpoints = inspector.cluster()?.client().config().endpoints.iter().map(|it| it.as_str());
    let mut text = format!(
        "The cluster is {}, at {}.\n",
        plan.header.cluster(),
        Vec::from_iter(endpoints).join(", ")
    );
    text += &match time_ms {
        Some(time_ms) => format!(
            "The keys will be reverted to their state from {} ({}).\n",
            format_age(time_ms),
            format_time(time_ms)
        ),
        None => "The age of the target state is unknown.\n".to_owned(),
    };
    text += &format!("Plan to revert to {}: {}.\n", plan.target, plan.summary());
    for (action, advice) in [
        (
            Action::LeaseGone,
            "To restore keys whose leases are gone, pass --detach-leases. Those keys will then \
             never expire.\n",
        ),
        (
            Action::Owned,
            "To also revert keys owned by running programs, pass --include-owned. This can take \
             a lock away from its holder.\n",
        ),
        (
            Action::Unreadable,
            "To also restore values that may be unreadable, pass --include-unreadable.\n",
        ),
    ] {
        text.extend(plan.counts.contains_key(&action).then_some(advice));
    }
    let warnings =
        Vec::from_iter(plan.warnings.iter().copied().chain(plan.notes.iter().map(String::as_str)));
    text.extend(warnings.iter().map(|warning| format!("Warning: {warning}\n")));
    let fields = vec![
        Field::new("to_revision", plan.target.revision),
        Field::new("unchanged_since", plan.revision),
        Field::new("writes", plan.writes()),
        Field::new("warnings", warnings),
        Field::new("to_time", time_ms.map(format_time)),
        Field::new("cluster_id", plan.header.cluster().to_string()),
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

/// Fails unless the answer is yes, or the number of a large deletion.
async fn confirm(
    context: &mut Context<'_>,
    flag: Confirmation,
    plan: &Plan,
) -> Result<(), Failure> {
    let question =
        format!("Revert {} in cluster {:x}?", keys(plan.writes()), plan.header.cluster().id);
    match plan.many_deletions() {
        Some(count) => {
            let question =
                format!("{question} This DELETES {count} keys. Type that number to continue:");
            context.confirm_by_typing(flag, &question, &count.to_string()).await
        }
        None => context.confirm(flag, &question).await,
    }
}

async fn apply(
    context: &mut Context<'_>,
    waiter: &mut Waiter,
    records: &mut Records,
    plan: &Plan,
    mut record: RecordWriter,
    undo: String,
) -> Result<Exit, Failure> {
    let mut report = Report::default();
    let mut first = None;
    // An output that is closed must not stop the revert half way. The summary fails then.
    let mut unplanned = |step: &Step, outcome: Outcome| {
        first = first.or((outcome != Outcome::Detached).then_some(outcome));
        drop(print_key(context, records, "unplanned", step, outcome.name()))
    };
    let ended = waiter.wait(plan.apply(Some(&mut record), &mut report, &mut unplanned)).await;
    let Report { reverted, not_reverted, .. } = report;
    // The last transaction may have been written too.
    let at_least = if ended.is_err() { "at least " } else { "" };
    let has_written = reverted > 0 || ended.is_err();
    let mut text = format!("Reverted {at_least}{reverted} of {}.\n", keys(plan.writes()));
    if has_written {
        let path = record.path().display();
        text += &format!("The previous values are saved in {path}.\nUndo this with:\n  {undo}\n");
    }
    let fields = vec![
        Field::new("reverted", reverted),
        Field::new("not_reverted", plan.writes() - reverted),
        Field::new("undo", has_written.then_some(undo)),
        Field::new("record", has_written.then(|| plan.header.id.clone())),
    ];
    ended.and(records.summary(context, "result", fields, &text))?;
    match first {
        None => Ok(Exit::SUCCESS),
        Some(first) => {
            let mut message = format!(
                "skipped {}; the status of the first skipped key is: {}",
                keys(not_reverted),
                first.name()
            );
            if first == Outcome::Denied {
                message += ". Reverting a key requires write permission on that key, and on all \
                            other keys attached to its lease";
            }
            Err(Failure::new(Exit::ERROR, message))
        }
    }
}

/// The commands that resume and undo a revert. Both name their cluster, since the endpoints may come from a variable.
fn commands(context: &Context<'_>, flags: &RevertFlags, plan: &Plan) -> (String, String) {
    let mut common = format!(" --cluster-id={}", plan.header.cluster());
    common += &repeat_flag(context, "record-dir");
    common += &given::<Global>(context);

    let switches = [
        (" --detach-leases", flags.detach_leases),
        (" --include-owned", flags.include_owned),
        (" --include-unreadable", flags.include_unreadable),
        (" --only-deleted", flags.only_deleted),
        (" --undo", flags.undo),
    ];
    let switches = switches.into_iter().filter_map(|(word, is_on)| is_on.then_some(word));
    let options = String::from_iter(switches) + &given::<Selection>(context);

    let resume = if flags.record.is_some() {
        format!("drystone ctl revert --record {}{options}{common}", plan.header.undoes)
    } else if plan.header.undoes.is_empty() {
        with_prefix(
            context,
            &format!(
                "--to {} --unchanged-since {}{options}{}{common}",
                shell_word(plan.to.as_bytes()),
                plan.revision,
                given::<BackupFlags>(context)
            ),
        )
    } else {
        let except = repeat_flag(context, "except");
        format!("drystone ctl revert --undo --record {}{except}{common}", plan.header.undoes)
    };
    let undo = format!("drystone ctl revert --undo --record {}{common}", plan.header.id);
    (resume, undo)
}

fn with_prefix(context: &Context<'_>, flags: &str) -> String {
    match context.args().first() {
        None => format!("drystone ctl revert {flags}"),
        Some(prefix) if prefix.starts_with(b"-") => {
            format!("drystone ctl revert {flags} -- {}", shell_word(prefix))
        }
        Some(prefix) => format!("drystone ctl revert {} {flags}", shell_word(prefix)),
    }
}

/// Those of `Flags` that are on this command line.
fn given<Flags: clap::Args>(context: &Context<'_>) -> String {
    let declared = command_of::<Flags>();
    declared.get_arguments().map(|flag| repeat_flag(context, long_name(flag))).collect()
}

/// A flag as it is on this command line, without passwords.
fn repeat_flag(context: &Context<'_>, name: &str) -> String {
    let mut words = String::new();
    for value in context.line.values(name) {
        let text = String::from_utf8_lossy(value);
        let word = match name {
            "password" | "auth-jwt-token" => continue,
            "user" if context.global.password.is_empty() => {
                shell_word(text.split(':').next().unwrap_or_default())
            }
            "backup" => shell_word(drystone_common::url::without_passwords(&text)),
            _ => shell_word(value),
        };
        words += &format!(" --{name}={word}");
    }
    words
}
