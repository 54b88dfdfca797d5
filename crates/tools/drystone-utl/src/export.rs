//! `export`: a data directory or a native snapshot becomes a snapshot that etcd restores, or a data
//! directory becomes one of etcd.

use crate::cancel::{advise_if_cancelled, remove_if_cancelled};
use crate::failure::Failure;
use crate::offline::flags_for;
use crate::print::{progress, reading};
use crate::snapshot::Snapshot;
use crate::space::check_space;
use crate::workspace::Workspace;
use anyhow::{Context, bail};
use clap::Args;
use drystone_backend::{Backend, Table};
use drystone_common::etcd::{self, MINOR_MAX, MINOR_MIN, MINOR_NEXT};
use drystone_datadir::DataDir;
use drystone_datadir::etcd::{Database, write_data_dir};
use drystone_snapshot::Export as Plan;
use std::fs::{self, File, TryLockError};
use std::ops::{Bound, ControlFlow};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// The snapshot file to create.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The data directory of a stopped member. It is not modified.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The member's --wal-dir, if it has one.
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    wal_dir: Option<PathBuf>,
    /// Write the snapshot even if it may lack acknowledged writes, as after a crash or the loss of
    /// the WAL.
    #[arg(long, requires = "data_dir", conflicts_with = "to_data_dir")]
    allow_incomplete: bool,
    /// Export this native snapshot (from a server with --native-snapshot) instead of a data
    /// directory.
    #[arg(long, value_name = "FILE")]
    from_snapshot: Option<PathBuf>,
    /// Create an etcd data directory instead of a snapshot. etcd can run on it as the same member.
    #[arg(long, value_name = "DIR", requires = "data_dir", conflicts_with_all = ["files", "from_snapshot"])]
    to_data_dir: Option<PathBuf>,
    /// A separate directory for etcd's WAL.
    #[arg(long, value_name = "DIR", requires = "to_data_dir")]
    to_wal_dir: Option<PathBuf>,
    /// The etcd minor version that will use --to-data-dir, such as 3.6. Must match the cluster
    /// version, except that 3.8 uses data for 3.7.
    #[arg(long, value_name = "X.Y", requires = "to_data_dir")]
    target_version: Option<String>,
}

pub(crate) fn run(args: &Export) -> anyhow::Result<()> {
    if let (Some(from), Some(to)) = (&args.data_dir, &args.to_data_dir) {
        return to_data_dir(args, from, to);
    }
    let [path] = args.files.as_slice() else {
        return Err(Failure::arguments("export requires exactly one argument"));
    };
    let folder = check_target(path)?;
    match (&args.data_dir, &args.from_snapshot) {
        (Some(data_dir), None) => {
            let dir = DataDir::open_even_without_log(data_dir, args.wal_dir.as_deref())?;
            let workspace = crate::offline::workspace(data_dir, folder)?;
            let (store, missing) = load(&dir, &workspace)?;

            let last = store.applied().index;
            match missing {
                None => {}
                Some(_) if args.allow_incomplete => {
                    eprintln!("the snapshot ends at entry {last}; any later writes are missing");
                }
                Some(reason) => bail!(
                    "the snapshot could lack acknowledged writes: {reason}. To export only the \
                     data up to entry {last}, add --allow-incomplete"
                ),
            }
            save(&*store, path)
        }
        (None, Some(from)) => {
            let snapshot = Snapshot::at(from)?;
            if !snapshot.is_native {
                bail!(
                    "{} does not need to be exported: it is not a native snapshot \
                     (--native-snapshot), so etcd can restore it directly",
                    from.display()
                );
            }
            snapshot.read(folder, |store| save(&*store, path))
        }
        _ => bail!("export requires either --data-dir or --from-snapshot"),
    }
}

/// Copies the store and applies the log, or as much of a corrupted log as is usable. Also returns why acknowledged
/// writes may be missing, if they may.
fn load(
    dir: &DataDir,
    workspace: &Workspace,
) -> anyhow::Result<(Arc<dyn Backend>, Option<String>)> {
    let bytes = crate::space::bytes_below(&dir.store_path()?);
    let copy = || dir.copy_acknowledged(&workspace.path("store"));
    let damage = match reading("loading the store", bytes, copy) {
        Ok((store, uncertain)) => {
            let missing = missing_writes(dir, &*store, uncertain)?;
            return Ok((store, missing));
        }
        Err(error) if matches!(error.downcast_ref(), Some(drystone_wal::Error::Corrupt { .. })) => {
            error
        }
        Err(error) => return Err(error),
    };

    let copy = || dir.copy_salvaged(&workspace.path("salvaged"));
    let (store, uncertain) = reading("reading the intact entries", bytes, copy)?;
    let missing = match uncertain {
        Some(uncertain) => {
            eprintln!(
                "warning: {damage}. The corrupted records are not needed to create the snapshot"
            );
            missing_writes(dir, &*store, uncertain)?
        }
        None if is_empty(&*store)? => bail!(
            "{damage}. No keys can be recovered from this data directory; restore a backup instead"
        ),
        None => Some(format!("{damage}. If another member has the data, use that member")),
    };
    Ok((store, missing))
}

fn to_data_dir(args: &Export, from: &Path, to: &Path) -> anyhow::Result<()> {
    let to_wal = args.to_wal_dir.as_deref();
    drystone_datadir::check_unused(to, to_wal)?;
    let dir = DataDir::open(from, args.wal_dir.as_deref())?;
    let workspace = crate::offline::workspace(from, &std::env::temp_dir())?;
    let bytes = crate::space::bytes_below(&dir.store_path()?);
    let store = reading("loading the store", bytes, || dir.copy_state(&workspace.path("store")))?;
    let view = store.view()?;
    let database = reading("computing the size", bytes, || Database::plan(view))?;
    let version = database.membership().version().unwrap_or_default().trim_end_matches(".0");
    args.target_version.iter().try_for_each(|target| check_version(version, target))?;
    let version = args.target_version.as_deref().unwrap_or(version);

    advise_if_cancelled(format!(
        "{} is incomplete; empty the directory and run the export again",
        to.display()
    ))?;
    let bar = progress("writing the database", database.bytes())?;
    write_data_dir(&dir, &database, (to, to_wal), |out| database.write(bar.wrap_write(out)))?;
    bar.finish_and_clear();
    eprintln!(
        "exported member {} of cluster {}. The database is {} bytes, so etcd's \
         --quota-backend-bytes must be larger than that. Start etcd {version} with {}. Use only \
         one of the two data directories from now on: after you start the member from one \
         directory, never start it from the other",
        dir.member(),
        dir.cluster(),
        database.bytes(),
        flags_for(to, to_wal, args.wal_dir.is_some())
    );
    Ok(())
}

/// Whether etcd `target` can start from the data of a cluster that has `version`.
fn check_version(version: &str, target: &str) -> anyhow::Result<()> {
    let Some(minor @ MINOR_MIN..=MINOR_NEXT) = etcd::minor(target.trim_start_matches('v')) else {
        bail!("--target-version must be from 3.{MINOR_MIN} to 3.{MINOR_NEXT}, not {target:?}");
    };
    // Like any upgrade of etcd, the next release starts from the data of the one before it.
    let needed = minor.min(MINOR_MAX);
    if etcd::minor(version) != Some(needed) {
        bail!(
            "the cluster is in mixed mode for etcd {version}, not {target}. Start this member \
             again, and run `drystone ctl migrate reopen --to 3.{needed}`"
        );
    }

    if minor > needed {
        eprintln!(
            "note: etcd {target} can start from data for etcd {version}. It upgrades the cluster \
             once it runs on all members. A return to Drystone then needs `etcdctl downgrade \
             enable {version}`"
        );
    }
    Ok(())
}

/// Why `store` may lack acknowledged writes, and how to get them. `uncertain` writes are in the log after it.
fn missing_writes(
    dir: &DataDir,
    store: &dyn Backend,
    uncertain: usize,
) -> anyhow::Result<Option<String>> {
    if !dir.has_log() {
        let log = dir.log_path().display();
        // A store that was never flushed. A restored one has keys before its first entry.
        if store.applied().index.0 == 0 && is_empty(store)? {
            bail!(
                "there is no WAL in {log} and the store is empty, so all of the data was in \
                 the WAL. If the WAL is in a different directory, specify it with --wal-dir"
            );
        }
        return Ok(Some(format!(
            "there is no WAL in {log}, and the store lacks the last writes unless the member was \
             stopped cleanly. If the WAL is in a different directory, specify it with --wal-dir"
        )));
    }

    Ok((uncertain > 0).then(|| {
        format!(
            "this member cannot tell whether the last writes in its WAL were committed (count: \
             {uncertain}). If the cluster can regain its quorum, start the members and save a \
             snapshot. If the other members are lost, start this member once with \
             --force-new-cluster, which keeps those writes, then stop it and export again"
        )
    }))
}

fn is_empty(store: &dyn Backend) -> anyhow::Result<bool> {
    let mut is_empty = true;
    store.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |_, _| {
        is_empty = false;
        ControlFlow::Break(())
    })?;
    Ok(is_empty)
}

/// Checks that a snapshot can be created at `path`, and returns its folder.
pub(crate) fn check_target(path: &Path) -> anyhow::Result<&Path> {
    if path.exists() {
        bail!("{} already exists", path.display());
    }
    match path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        Some(folder) if !folder.is_dir() => {
            bail!("the directory {} does not exist", folder.display())
        }
        folder => Ok(folder.unwrap_or(Path::new("."))),
    }
}

/// Writes a store as a snapshot. The file gets its name when it is complete.
pub(crate) fn save(store: &dyn Backend, path: &Path) -> anyhow::Result<()> {
    let folder = check_target(path)?;
    let view = store.view()?;
    let version = drystone_datadir::storage_version(&*view)?;
    let bytes = store.size().allocated_bytes;
    let plan = reading("computing the size", bytes, || Plan::plan(&*view, version.as_deref()))?;
    check_space(folder, plan.database_bytes())?;

    // Do not truncate the file before it is locked: another export may be writing it.
    let mut part = path.as_os_str().to_owned();
    part.push(".part");
    // Only the owner may read the keys.
    let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(&part);
    let file = file.with_context(|| format!("cannot create {}", part.display()))?;
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        bail!("another export is writing {}", part.display());
    }
    // Another export may have ended meanwhile, and this would be its file.
    check_target(path)?;

    // Sync before the rename, so that a crash cannot leave a partial file under the final name.
    let write = || -> anyhow::Result<()> {
        remove_if_cancelled(part.clone().into())?;
        file.set_len(0)?;
        let bar = progress("writing the snapshot", plan.database_bytes())?;
        plan.write(&*view, bar.wrap_write(&file))?;
        bar.finish_and_clear();
        file.sync_all()?;
        fs::rename(&part, path)?;
        // A folder that may not be read cannot be synced. A journal has the name with the file's sync.
        Ok(File::open(folder).map_or_else(|_| file.sync_all(), |folder| folder.sync_all())?)
    };

    let written = write().with_context(|| format!("cannot write {}", path.display()));
    if written.is_err() {
        // The first error is the one to report.
        let _ = fs::remove_file(&part);
    }
    written
}
