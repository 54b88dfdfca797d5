//! `top`, `du`, `history`, `diff`, `audit`, `revert` and `ui`: the flags that they share.

mod audit;
mod changes;
mod du;
mod recording;
mod records;
mod revert;
mod top;
#[cfg(feature = "console")]
mod ui;
mod waiter;

pub(crate) use audit::audit;
pub(crate) use changes::{diff, history};
pub(crate) use du::du;
pub(super) use records::{Field, Records, columns};
pub(crate) use revert::revert;
pub(crate) use top::top;
#[cfg(feature = "console")]
pub(crate) use ui::ui;
pub(super) use waiter::Waiter;

use std::time::Duration;

use bytes::Bytes;
use drystone_go::read;
use drystone_inspect::{Backup, Inspector, KeySelection, Point, Progress, View};

use crate::context::{Context, Limit, Settings};
use crate::exit::Failure;
use crate::print::Format;

const FORMATS: &[Format] = &[Format::Simple, Format::Json, Format::Fields, Format::Table];

/// Opens `--snapshot`, or else the cluster.
pub(super) async fn open(
    context: &mut Context<'_>,
) -> Result<(Inspector, Waiter, Records), Failure> {
    open_with_settings(context, Limit::Command).await.map(|(opened, _)| opened)
}

/// [`open`] for a command that needs another timeout, or connects to a second cluster.
pub(super) async fn open_with_settings(
    context: &mut Context<'_>,
    limit: Limit,
) -> Result<((Inspector, Waiter, Records), Settings), Failure> {
    let snapshot = point(context, "snapshot")?;
    let backup = backup(context)?;
    let names_history =
        backup.as_ref().is_some_and(|it| it.cluster.is_some() || it.timeline.is_some());
    let is_of_backup = |flag| matches!(point(context, flag), Ok(Some(Point::Backup(_))));
    let has_points = snapshot.is_none() && !context.flags.text("to").is_empty();
    if names_history && has_points && !is_of_backup("from") && !is_of_backup("to") {
        return Err(Failure::arguments(
            "--backup-cluster and --backup-timeline apply only when --from or --to is a backup \
             point, such as backup:1042 or backup:10m",
        ));
    }
    let settings = context.settings(FORMATS, limit, false)?;
    let progress = Progress::default();
    let mut waiter = Waiter::new(progress.clone(), context.shows_progress)?;
    let inspector = match snapshot {
        Some(point) => waiter.wait(Inspector::of_snapshot(&point, backup, progress)).await?,
        None => Inspector::of_cluster(
            waiter.wait(context.open(&settings)).await?.client,
            backup,
            progress,
        ),
    };
    // Without a quorum, one member's state is better than none. A revert asks for a quorum itself.
    let wait = Some(context.flags.duration("command-timeout")).filter(|wait| !wait.is_zero());
    let inspector = inspector.with_quorum_wait(wait.unwrap_or(Duration::MAX));
    let records = Records::new(settings.printer, waiter.line.clone());
    Ok(((inspector, waiter, records), settings))
}

fn backup(context: &Context<'_>) -> Result<Option<Backup>, Failure> {
    let text = |name| Some(context.flags.text(name).to_owned()).filter(|text| !text.is_empty());
    let mut backup = Backup::default();
    backup.key_files = context.flags.list("backup-key-file").to_vec();
    (backup.cluster, backup.timeline) = (text("backup-cluster"), text("backup-timeline"));
    backup.url = match text("backup") {
        Some(url) => url,
        None if backup.key_files.is_empty() && backup.cluster.or(backup.timeline).is_none() => {
            return Ok(None);
        }
        None => {
            return Err(Failure::arguments(
                "--backup-key-file, --backup-cluster and --backup-timeline require --backup URL",
            ));
        }
    };
    Ok(Some(backup))
}

/// `None` if the flag is not given, and has no default.
fn point(context: &Context<'_>, flag: &str) -> Result<Option<Point>, Failure> {
    let text = Some(context.flags.text(flag))
        .filter(|text| !text.is_empty() || context.flags.changed(flag));
    let point = text.map(Point::parse_or_file).transpose();
    point.map_err(|error| Failure::arguments(format!("--{flag}: {error}")))
}

/// A flag that takes only a time.
pub(super) fn time(flag: &str, text: &str) -> Result<u64, Failure> {
    let time_ms = read::time(text)
        .map_err(|reason| Failure::arguments(format!("--{flag}={text} {reason}")))?;
    time_ms.ok_or_else(|| {
        Failure::arguments(format!(
            "--{flag}={text} is not a valid time: use a value such as 10m or 2026-01-31T12:00:00Z"
        ))
    })
}

pub(super) fn required_point(context: &Context<'_>, flag: &str) -> Result<Point, Failure> {
    let message =
        format!("--{flag} is required: specify a revision, a time such as 10m, or a snapshot file");
    point(context, flag)?.ok_or_else(|| Failure::arguments(message))
}

/// The prefix in the arguments, and the flags that narrow it.
fn selection(context: &Context<'_>) -> Result<KeySelection, Failure> {
    let prefix = match context.args() {
        [] => Vec::new(),
        [prefix] => prefix.clone(),
        _ => {
            return Err(Failure::arguments(
                "expected at most one prefix. If you use --match, quote the pattern so that the \
                 shell does not expand it",
            ));
        }
    };
    let selection = KeySelection::new(prefix, repeated(context, "match")?)
        .with_keys(repeated(context, "only")?)
        .without_keys(repeated(context, "except")?);
    if !context.flags.changed("namespace") {
        return Ok(selection);
    }
    match context.flags.text("namespace") {
        name if name.is_empty() || name.contains(['/', '*', ',', ' ']) => {
            Err(Failure::arguments("--namespace must be the name of a single namespace"))
        }
        name => Ok(selection.in_namespace(name.to_owned().into())),
    }
}

fn repeated(context: &Context<'_>, flag: &str) -> Result<Vec<Bytes>, Failure> {
    let values = context.flags.repeated(flag);
    // An empty variable in a script must not select everything.
    if values.iter().any(Vec::is_empty) {
        return Err(Failure::arguments(format!("--{flag} is empty")));
    }
    Ok(values.iter().cloned().map(Bytes::from).collect())
}

/// Says why a view may not be the state that was meant.
pub(super) fn warn_of(context: &mut Context<'_>, view: &View) {
    if let Some(warning) = view.warning() {
        context.err(format!("Warning: {warning}"));
    }
}

pub(super) fn keys(count: u64) -> String {
    format!("{count} key{}", if count == 1 { "" } else { "s" })
}

/// A flag for which 0 means no limit.
fn limit(context: &Context<'_>, flag: &str) -> usize {
    usize::try_from(context.flags.int(flag)).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
}
