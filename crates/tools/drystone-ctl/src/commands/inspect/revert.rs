//! `revert`.

use drystone_common::text::shell_word;
use drystone_inspect::revert::{
    Action, Options, Outcome, Plan, RecordWriter, Recorded, Report, Step,
};
use drystone_inspect::text::escape;
use drystone_inspect::{Inspector, KeySelection, Point, format_age, format_time};

use super::records::{Field, Records};
use super::waiter::Waiter;
use super::{keys, open, point, recording, required_point, selection, warn_of};
use crate::cli::{Flag, Kind};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::{BACKUP, GLOBAL, SELECTION};

/// The switches that a command must repeat to continue a revert.
const SWITCHES: [&str; 5] =
    ["detach-leases", "include-owned", "include-unreadable", "only-deleted", "undo"];

/// What the command line asks for.
enum Wanted {
    State(KeySelection, Point),
    /// The id of a record, and the keys to leave out.
    Undo(String, KeySelection),
}

pub(crate) async fn revert(context: &mut Context<'_>) -> Result<Exit, Failure> {
    if context.flags.bool("list") {
        return list(context).await;
    }
    let wanted = wanted(context)?;
    let options = options(context)?;
    let (inspector, mut waiter, mut records) = open(context).await?;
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
    if context.flags.bool("dry-run") || plan.writes() == 0 {
        return Ok(Exit::SUCCESS);
    }
    let record = options.records.begin(&plan.header, &recording::user(context))?;
    waiter.wait(confirm(context, &plan)).await?;
    let (resume, undo) = commands(context, &plan);
    let or_undo = if options.undo { "" } else { " (add --undo to undo the revert instead)" };
    // A process that is killed cannot say it later.
    context.err(format!(
        "If the revert is interrupted, resume it with this command{or_undo}:\n  {resume}"
    ));
    apply(context, &mut waiter, &mut records, &plan, record, undo).await
}

fn wanted(context: &Context<'_>) -> Result<Wanted, Failure> {
    if context.flags.changed("record") {
        let selects = ["to", "unchanged-since", "match", "only", "namespace", "only-deleted"]
            .iter()
            .any(|flag| context.flags.changed(flag));
        if !context.flags.bool("undo") || selects || !context.args().is_empty() {
            return Err(Failure::arguments(
                "--record requires --undo. Do not combine --record with a prefix, --to, \
                 --unchanged-since or a key filter (only --except is allowed)",
            ));
        }
        return Ok(Wanted::Undo(
            context.flags.text("record").trim().to_owned(),
            selection(context)?,
        ));
    }
    if context.flags.bool("undo") && !context.flags.changed("to") {
        return Err(Failure::arguments(
            "--undo requires --record with a record ID; run `revert --list` to see the IDs",
        ));
    }
    if context.args().is_empty() && !context.flags.changed("namespace") {
        return Err(Failure::arguments("revert requires a prefix; use '' to select all keys"));
    }
    Ok(Wanted::State(selection(context)?, required_point(context, "to")?))
}

fn options(context: &Context<'_>) -> Result<Options, Failure> {
    let mut options = Options::default();
    options.unchanged_since = point(context, "unchanged-since")?;
    options.detach_leases = context.flags.bool("detach-leases");
    options.include_owned = context.flags.bool("include-owned");
    options.include_unreadable = context.flags.bool("include-unreadable");
    options.only_deleted = context.flags.bool("only-deleted");
    options.undo = context.flags.bool("undo");
    options.records = recording::records(context);
    if context.flags.changed("cluster-id") {
        options.cluster = Some(context.flags.text("cluster-id").parse()?);
    }
    Ok(options)
}

async fn list(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let prefix = selection(context)?.prefix().clone();
    let (inspector, mut waiter, mut records) = open(context).await?;
    let cluster = waiter.wait(inspector.cluster()?.identity(&prefix)).await?;
    let mut reverts = recording::records(context).list(cluster);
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
async fn confirm(context: &mut Context<'_>, plan: &Plan) -> Result<(), Failure> {
    let question =
        format!("Revert {} in cluster {:x}?", keys(plan.writes()), plan.header.cluster().id);
    match plan.many_deletions() {
        Some(count) => {
            let question =
                format!("{question} This DELETES {count} keys. Type that number to continue:");
            context.confirm_by_typing(&question, &count.to_string()).await
        }
        None => context.confirm(&question).await,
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
fn commands(context: &Context<'_>, plan: &Plan) -> (String, String) {
    let mut common = format!(" --cluster-id={}", plan.header.cluster());
    if context.flags.changed("record-dir") {
        common +=
            &format!(" --record-dir={}", shell_word(context.flags.text("record-dir").as_bytes()));
    }
    common += &given(context, GLOBAL);
    let switches = SWITCHES.iter().filter(|name| context.flags.bool(name));
    let flags =
        String::from_iter(switches.map(|name| format!(" --{name}"))) + &given(context, &SELECTION);
    let resume = if context.flags.changed("record") {
        format!("drystone ctl revert --record {}{flags}{common}", plan.header.undoes)
    } else if plan.header.undoes.is_empty() {
        with_prefix(
            context,
            &format!(
                "--to {} --unchanged-since {}{flags}{}{common}",
                shell_word(plan.to.as_bytes()),
                plan.revision,
                given(context, &BACKUP)
            ),
        )
    } else {
        let except = given(context, SELECTION.iter().filter(|flag| flag.name == "except"));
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

/// Those of some flags that are on this command line, without passwords.
fn given<'a>(context: &Context<'_>, flags: impl IntoIterator<Item = &'a Flag>) -> String {
    let mut words = String::new();
    for flag in flags.into_iter().filter(|flag| context.flags.changed(flag.name)) {
        let text = context.flags.shown(flag.name);
        let values = match (flag.name, flag.kind) {
            ("password" | "auth-jwt-token", _) => continue,
            ("user", _) if context.flags.text("password").is_empty() => {
                text.split(':').take(1).map(Vec::from).collect()
            }
            ("backup", _) => {
                vec![drystone_common::url::without_passwords(&text).to_string().into()]
            }
            (name, Kind::Repeated) => context.flags.repeated(name).to_vec(),
            (name, Kind::List) => vec![
                Vec::from_iter(context.flags.list(name).iter().map(|it| csv_field(it)))
                    .join(",")
                    .into(),
            ],
            _ => vec![text.into()],
        };
        words.extend(values.iter().map(|value| format!(" --{}={}", flag.name, shell_word(value))));
    }
    words
}

fn csv_field(text: &str) -> String {
    if text.contains([',', '"', '\n']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}
