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

use std::ffi::OsString;
use std::time::Duration;

use bytes::Bytes;
use drystone_go::flags::items;
use drystone_go::read;
use drystone_inspect::{Backup, Inspector, KeySelection, Point, Progress, View};

use crate::context::{Context, Limit, Settings};
use crate::exit::Failure;
use crate::print::Format;
use crate::tree::{BackupFlags, Selection, SnapshotFlag};

const FORMATS: &[Format] = &[Format::Simple, Format::Json, Format::Fields, Format::Table];

/// What a command reads besides the cluster, or in its place.
#[derive(Clone, Copy, Default)]
pub(super) struct Sources<'a> {
    pub(super) snapshot: Option<&'a SnapshotFlag>,
    pub(super) backup: Option<&'a BackupFlags>,
    /// The states in `--from` and `--to`.
    pub(super) points: &'a [&'a Point],
}

impl<'a> Sources<'a> {
    pub(super) fn new(snapshot: &'a SnapshotFlag, backup: &'a BackupFlags) -> Self {
        Self { snapshot: Some(snapshot), backup: Some(backup), points: &[] }
    }
}

/// Opens the cluster.
pub(super) async fn open(
    context: &mut Context<'_>,
) -> Result<(Inspector, Waiter, Records), Failure> {
    open_sources(context, Sources::default()).await
}

/// Opens `--snapshot`, or else the cluster.
async fn open_sources(
    context: &mut Context<'_>,
    sources: Sources<'_>,
) -> Result<(Inspector, Waiter, Records), Failure> {
    open_with_settings(context, sources, Limit::Command).await.map(|(opened, _)| opened)
}

/// [`open_sources`] for a command that needs another timeout, or connects to a second cluster.
pub(super) async fn open_with_settings(
    context: &mut Context<'_>,
    sources: Sources<'_>,
    limit: Limit,
) -> Result<((Inspector, Waiter, Records), Settings), Failure> {
    let snapshot = point("snapshot", sources.snapshot.and_then(|flag| flag.snapshot.as_deref()))?;
    let backup = sources.backup.map_or(Ok(None), backup)?;
    let names_history =
        backup.as_ref().is_some_and(|backup| backup.cluster.is_some() || backup.timeline.is_some());
    let has_points = snapshot.is_none() && !sources.points.is_empty();
    let has_backup_point = sources.points.iter().any(|point| matches!(point, Point::Backup(_)));
    if names_history && has_points && !has_backup_point {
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
    let wait = Some(context.global.command_timeout).filter(|wait| !wait.is_zero());
    let inspector = inspector.with_quorum_wait(wait.unwrap_or(Duration::MAX));
    let records = Records::new(settings.printer, waiter.line.clone());
    Ok(((inspector, waiter, records), settings))
}

fn backup(flags: &BackupFlags) -> Result<Option<Backup>, Failure> {
    let text = |text: &String| (!text.is_empty()).then(|| text.clone());
    let key_files = items(&flags.backup_key_file);
    let cluster = text(&flags.backup_cluster);
    let timeline = text(&flags.backup_timeline);
    match text(&flags.backup) {
        Some(url) => Ok(Some(Backup { url, key_files, cluster, timeline })),
        None if key_files.is_empty() && cluster.is_none() && timeline.is_none() => Ok(None),
        None => Err(Failure::arguments(
            "--backup-key-file, --backup-cluster and --backup-timeline require --backup URL",
        )),
    }
}

/// The state that a flag names, if it is given.
fn point(flag: &str, text: Option<&str>) -> Result<Option<Point>, Failure> {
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

pub(super) fn required_point(flag: &str, text: Option<&str>) -> Result<Point, Failure> {
    let message =
        format!("--{flag} is required: specify a revision, a time such as 10m, or a snapshot file");
    point(flag, text)?.ok_or_else(|| Failure::arguments(message))
}

/// The prefix in the arguments, narrowed by `--match`.
fn matching(context: &Context<'_>, patterns: &[OsString]) -> Result<KeySelection, Failure> {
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
    Ok(KeySelection::new(prefix, repeated("match", patterns)?))
}

/// The prefix in the arguments, and the flags that narrow it.
fn selection(context: &Context<'_>, flags: &Selection) -> Result<KeySelection, Failure> {
    let selection = matching(context, &flags.patterns)?
        .with_keys(repeated("only", &flags.only)?)
        .without_keys(repeated("except", &flags.except)?);
    let Some(namespace) = flags.namespace.as_deref() else { return Ok(selection) };
    match namespace {
        name if name.is_empty() || name.contains(['/', '*', ',', ' ']) => {
            Err(Failure::arguments("--namespace must be the name of a single namespace"))
        }
        name => Ok(selection.in_namespace(name.to_owned().into())),
    }
}

fn repeated(flag: &str, values: &[OsString]) -> Result<Vec<Bytes>, Failure> {
    // An empty variable in a script must not select everything.
    if values.iter().any(|value| value.is_empty()) {
        return Err(Failure::arguments(format!("--{flag} is empty")));
    }
    Ok(values.iter().map(|value| Bytes::copy_from_slice(value.as_encoded_bytes())).collect())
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
fn limit(flag: u64) -> usize {
    usize::try_from(flag).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
}
