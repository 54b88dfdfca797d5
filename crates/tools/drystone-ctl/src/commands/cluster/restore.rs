//! `cluster restore`.

use super::Task;
use super::objections::{Caller, exposure};
use super::plan::Plan;
use super::states::{conclude, require_same_plan};
use super::tenants::SnapshotOfSource;
use crate::commands::{exact_args, inspect};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::RestoreFlags;
use drystone_admin::restore::{Restore, Target as _, is_unused, plan, switch};
use drystone_admin::revisions::{revision_after_loss, staging_revision};
use drystone_admin::source::Source;
use drystone_api::adminpb::{ClusterSurvey, RestoresDescription, Switch};
use drystone_common::text::shell_word;
use drystone_go::flags::items;
use drystone_inspect::{Backup, Point, Progress, format_time, now_ms, snapshot_records};
use std::path::PathBuf;
use std::sync::Arc;

enum Location {
    Snapshot(PathBuf),
    /// With the flag that chooses the state.
    Backup(Backup, Option<String>),
}

impl Location {
    /// Why restoring `source` from here needs `--force`.
    fn objection(&self, source: &Source) -> Option<String> {
        // A database has whole sectors, and a snapshot adds its SHA-256.
        let lacks_checksum =
            |path: &PathBuf| path.metadata().is_ok_and(|it| it.len().is_multiple_of(512));
        let objection = match self {
            _ if source.description.keys == 0 => {
                "the source has no keys. Check that you chose the right snapshot or backup"
            }
            Self::Snapshot(path) if lacks_checksum(path) => {
                "the file has no checksum, so corruption would go unnoticed. Use a file from \
                 `snapshot save`"
            }
            _ => return None,
        };
        Some(objection.to_owned())
    }

    /// Where `tenant export` finds `source`.
    fn as_snapshot(&self, source: &Source) -> SnapshotOfSource {
        let (backup, point) = match self {
            Self::Snapshot(path) => {
                let file = shell_word(path.as_os_str().as_encoded_bytes());
                return SnapshotOfSource { file, command: None };
            }
            Self::Backup(backup, point) => (backup, point),
        };

        // `tenant export` can read a backup too, but not at an index.
        let revision = source.description.revision;
        let point = point.clone().unwrap_or_else(|| format!("--to-revision={revision}"));
        let flags = (backup.key_files.iter().map(|it| ("key-file", it)))
            .chain(backup.cluster.iter().map(|it| ("cluster", it)))
            .chain(backup.timeline.iter().map(|it| ("timeline", it)));
        let flags = String::from_iter(
            flags.map(|(name, value)| format!(" --{name} {}", shell_word(value))),
        );

        let (url, file) = (shell_word(&backup.url), format!("backup-{revision}.db"));
        let command = format!("drystone utl backup export {url} {file} {point}{flags}");
        SnapshotOfSource { file, command: Some(command) }
    }
}

pub(crate) async fn restore(
    context: &mut Context<'_>,
    flags: &RestoreFlags,
) -> Result<Exit, Failure> {
    let mut location = locate(context, flags)?;
    let mut task = Task::new(context, flags.approval)?;
    let keeps_users = super::keeps_users(flags.switch)?;
    let admin = task.connect_for_change().await?;

    // Reading a backup can take minutes, so the cluster is described again afterwards.
    let cluster = task.wait(admin.describe()).await?;
    let source = task.wait(open(&mut location, &cluster, admin.progress.clone())).await?;
    let state = &cluster.restores.unwrap_or_default();
    let resumed = Restore { source: &source, state }.resumed().map_or(0, |it| it.first_revision);
    let cluster = task.wait(admin.describe_for_plan(resumed, Some(&source))).await?;
    let restore = Restore { source: &source, state: &cluster.restores.clone().unwrap_or_default() };
    let unreported = restore.already_switched();
    if let Some(done) = unreported.filter(|done| cluster.revision == done.revision) {
        let verb = "Already restored by an interrupted run";
        return conclude(&mut task, flags.switch, &admin, verb, done, Some(restore.state), &[])
            .await;
    }

    // Only the operator knows whether this run is a retry, or is meant to undo the later writes.
    if let Some(done) = unreported.filter(|_| flags.approval.confirmation.yes) {
        return Err(format!(
            "nothing was changed: an interrupted run already restored this source at revision {}, \
             and keys have been written since. If you only wanted to finish that run, you are \
             done. To restore the source again and discard those writes, run the command without \
             --yes",
            done.revision
        )
        .into());
    }

    let survey = task.wait(admin.survey()).await?;
    let (effects, chunk_bytes) = check(&source, &cluster, &survey, keeps_users)?;
    let plan = Plan {
        restore: &restore,
        cluster: &cluster,
        survey: &survey,
        effects: &effects,
        snapshot: location.as_snapshot(&source),
        includes_owned: flags.switch.include_owned,
        released_keys: task.wait(admin.count_released_keys(&source)).await?,
    };
    let mut lines = plan.lines();
    let caller = Caller::new(&admin.client.config().credentials, &cluster);
    let lockout = caller.lockout(&effects, "the source");
    let is_acknowledged = lockout.is_some();
    for objection in [location.objection(&source), exposure(&effects, "the source"), lockout] {
        task.require_force(&mut lines, objection, flags.force)?;
    }
    if !task.approve(&lines).await? {
        return Ok(Exit::SUCCESS);
    }

    // A relative time would mean another state by then.
    let again = match &location {
        Location::Backup(_, Some(point)) => format!("Run the command again with {point}"),
        _ => "Run the command again".to_owned(),
    };
    let min_revision = if plan.is_foreign() {
        revision_after_loss(source.description.revision, now_ms())
    } else {
        0
    };
    let staged = async {
        let new_id = rand::random_range(2..u64::MAX);
        let ahead = staging_revision(cluster.revision, now_ms()).max(min_revision);
        let id = restore.stage(&admin, new_id, chunk_bytes, ahead).await?;

        // Staging takes minutes, in which disks fill and tenants change.
        let state = admin.describe().await?.restores.unwrap_or_default();
        if let Some(staged) = state.staged.filter(|it| it.id == id) {
            let cluster = admin.describe_for_plan(staged.first_revision, Some(&source)).await?;
            let survey = admin.survey().await?;
            let (now, _) = check(&source, &cluster, &survey, Some(effects.keeps_users))?;
            require_same_plan(&effects, &now)?;
        }
        Ok::<_, String>(id)
    };
    let id = task.wait(staged).await.map_err(|failure| Failure {
        after: format!(
            "The cluster has not been switched to the restored data. {again} to continue, or \
             cancel the restore with `drystone ctl cluster drop staged`.\n"
        ),
        ..failure
    })?;

    let request = Switch {
        kept_revision: 0,
        min_revision,
        keeps_users: effects.keeps_users,
        restores_users: !effects.keeps_users,
        time_ms: now_ms(),
        includes_owned: plan.includes_owned,
        is_acknowledged,
    };
    let switched = task.wait(switch(&admin, id, request)).await;
    let advice = if request.is_acknowledged {
        "Check `drystone ctl cluster status` for a new previous state before you run the command again".to_owned()
    } else {
        format!("{again}; the restore will not be applied twice")
    };
    let done = switched.map_err(|failure| Failure {
        after: format!("The cluster may already have switched to the restored data. {advice}.\n"),
        ..failure
    })?;
    conclude(&mut task, flags.switch, &admin, "Restored", &done, None, &effects.tenants).await
}

/// Returns what the switch would do, and the size of the chunks.
fn check(
    source: &Source,
    cluster: &RestoresDescription,
    survey: &ClusterSurvey,
    keeps_users: Option<bool>,
) -> Result<(plan::Plan, usize), String> {
    let refuse = |reason: String| format!("cannot restore: {reason}");
    let restore = Restore { source, state: &cluster.restores.clone().unwrap_or_default() };
    let effects = plan::plan(cluster, &restore.as_earlier(cluster), keeps_users)
        .map_err(|it| refuse(it.to_string()))?;

    let chunk_bytes = restore.check(survey, effects.cost).map_err(refuse)?;
    Ok((effects, chunk_bytes))
}

fn locate(context: &Context<'_>, flags: &RestoreFlags) -> Result<Location, Failure> {
    let [source] = exact_args(
        context,
        "expected one argument: a snapshot file or a backup URL (the servers' --backup-url)",
    )?;
    let path = PathBuf::from(source.strip_prefix("file://").unwrap_or(&source));

    if path.is_file() || !source.contains("://") && !path.is_dir() {
        let of_backup = [
            ("to", flags.to.is_some()),
            ("to-time", flags.to_time.is_some()),
            ("to-revision", flags.to_revision.is_some()),
            ("to-index", flags.to_index.is_some()),
            ("backup-key-file", !flags.backup_key_file.is_empty()),
            ("backup-cluster", flags.backup_cluster.is_some()),
            ("backup-timeline", flags.backup_timeline.is_some()),
        ];
        return match of_backup.into_iter().find(|(_, is_given)| *is_given) {
            Some((flag, _)) => Err(Failure::arguments(format!(
                "--{flag} requires a continuous backup as the source, such as file:///dir or \
                 s3://bucket/prefix"
            ))),
            None => Ok(Location::Snapshot(path)),
        };
    }
    if path.join("member").is_dir() {
        return Err(Failure::arguments(format!(
            "{source} is a data directory, not a snapshot. Create a snapshot from it with \
             `drystone utl export`"
        )));
    }

    // An empty variable in a script must not stand for the newest state.
    let point = match [&flags.to, &flags.to_time, &flags.to_revision, &flags.to_index] {
        [None, None, None, None] => None,
        [Some(point), None, None, None] => match point.parse() {
            Ok(Point::Now) => None,
            Ok(Point::Revision(revision)) => Some(format!("--to-revision={revision}")),
            Ok(Point::Time(time_ms)) => Some(format!("--to-time={}", format_time(time_ms))),
            Ok(_) => return Err(Failure::arguments("--to must be a revision or a time")),
            Err(error) => return Err(Failure::arguments(format!("--to: {error}"))),
        },
        [None, Some(time), None, None] => {
            Some(format!("--to-time={}", format_time(inspect::time("to-time", time)?)))
        }
        [None, None, Some(revision), None] => Some(format!("--to-revision={revision}")),
        [None, None, None, Some(index)] => Some(format!("--to-index={index}")),
        _ => {
            return Err(Failure::arguments(
                "specify only one of --to, --to-time, --to-revision and --to-index",
            ));
        }
    };

    let url = if source.contains("://") {
        source
    } else {
        format!("file://{}", path.canonicalize()?.display())
    };
    let backup = Backup {
        url,
        key_files: items(&flags.backup_key_file),
        cluster: flags.backup_cluster.clone(),
        timeline: flags.backup_timeline.clone(),
    };
    Ok(Location::Backup(backup, point))
}

async fn open(
    location: &mut Location,
    cluster: &RestoresDescription,
    progress: Progress,
) -> Result<Source, Failure> {
    let (records, name) = match location {
        Location::Snapshot(path) => snapshot_records(path, &progress).await?,
        Location::Backup(backup, point) => {
            // An archive can have several clusters. This one is meant, unless it has never had a key, as after a total loss.
            let mut flags = Vec::from_iter(point.clone());
            if backup.cluster.is_none() {
                let is_new = is_unused(cluster.revision);
                let flag = if is_new { "avoid-cluster" } else { "prefer-cluster" };
                flags.push(format!("--{flag}={:x}", cluster.cluster_id));
            }
            backup.records(&flags, &progress).await?
        }
    };

    progress.set("indexing the source", 0);
    let read =
        move || Source::open(Arc::new(records), &name, |keys| progress.set("keys checked", keys));
    Ok(tokio::task::spawn_blocking(read).await.map_err(std::io::Error::from)??)
}
