//! `import`: a data directory of etcd becomes one of Drystone.

use crate::offline::flags_for;
use crate::print::{copying, progress};
use crate::resume::{announce, identify};
use anyhow::{Context, anyhow};
use clap::Args;
use drystone_datadir::etcd::{self, Restored, dropped_tenancy, refuse_log_beside_restore};
use drystone_datadir::{Layout, NewDataDir};
use drystone_etcd::{DataDir, Error};
use drystone_snapshot::RestoreOptions;
use indicatif::ProgressBar;
use std::cell::LazyCell;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct Import {
    /// The data directory of a stopped etcd member (3.4 to 3.7). It is not modified.
    #[arg(long, value_name = "DIR")]
    from_data_dir: PathBuf,
    /// etcd's --wal-dir, if it had one.
    #[arg(long, value_name = "DIR")]
    from_wal_dir: Option<PathBuf>,
    /// The data directory to create.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// A separate directory for the new WAL.
    #[arg(long, value_name = "DIR")]
    wal_dir: Option<PathBuf>,
    /// Skip any keys from etcd's v2 API instead of failing.
    #[arg(long)]
    without_v2_keys: bool,
}

pub(crate) fn run(args: &Import) -> anyhow::Result<()> {
    // Run the quick checks first. Nothing is written before `NewDataDir::begin`.
    let from = args.from_data_dir.display();
    anyhow::ensure!(args.from_data_dir.exists(), "{from} does not exist; check --from-data-dir");
    drystone_datadir::check_unused(&args.data_dir, args.wal_dir.as_deref())?;
    refuse_log_beside_restore(&args.from_data_dir, args.from_wal_dir.as_deref(), "--from-wal-dir")?;
    let found = DataDir::open(&args.from_data_dir, args.from_wal_dir.as_deref())?;
    let database = found.database();
    let import = etcd::Import::new(&found)?;
    if !args.without_v2_keys {
        found.refuse_v2_keys().map_err(|error| match error {
            Error::V2Keys { .. } => anyhow!(
                "{error}. Alternatively, use --without-v2-keys to import without the v2 keys"
            ),
            error => error.into(),
        })?;
    }
    import.check_room(&Layout::new(&args.data_dir, args.wal_dir.as_deref()))?;
    check_source(&found)?;

    let restored = match Restored::find(&found)? {
        Some(restored) if !restored.starts_mixed(None)? => Some(restored),
        _ => None,
    };

    // An interrupted attempt is resumed only if this text is unchanged.
    let kind = if restored.is_some() { "restore" } else { "import" };
    let file = identify(found.database_path())?;
    let source = format!("{kind} of {file}, entry {}", found.applied().index);
    let dir = NewDataDir::begin(&args.data_dir, args.wal_dir.as_deref(), Some(&source))?;
    announce(&dir, &args.data_dir)?;

    let notes = match restored {
        Some(restored) => restored.write(dir, |store| {
            copying("restoring", database, |progress| {
                drystone_snapshot::restore(database, store, &RestoreOptions::default(), progress)
            })
        })?,
        None => import_mixed(&found, &import, dir)?,
    };

    for note in notes {
        eprintln!("note: {note}");
    }
    for line in import.describe_members() {
        eprintln!("{line}");
    }
    eprintln!(
        "imported member {} of cluster {}: the database up to entry {} and the WAL up to \
         entry {}. Start Drystone with etcd's flags and {}",
        found.member(),
        found.cluster(),
        found.applied().index,
        found.last(),
        flags_for(&args.data_dir, args.wal_dir.as_deref(), args.from_wal_dir.is_some())
    );
    Ok(())
}

/// Reports a torn end of etcd's log, and checks every page of its database.
fn check_source(found: &DataDir) -> anyhow::Result<()> {
    if let Some(torn) = found.log().torn() {
        eprintln!(
            "note: the last write to {} was interrupted by a crash. The data after byte {} \
             was never acknowledged, so it is not imported",
            torn.file.display(),
            torn.offset
        );
    }

    let checking = progress("checking the database", 0)?;
    let checked = found.database().check(|done| {
        checking.set_length(done.pages);
        checking.set_position(done.checked);
    });
    checked.with_context(|| format!("{} is corrupted", found.database_path().display()))?;
    checking.finish_and_clear();
    Ok(())
}

/// Copies the database and the log, for a member in mixed mode. Returns notes for the operator.
fn import_mixed(
    found: &DataDir,
    import: &etcd::Import<'_>,
    dir: NewDataDir,
) -> anyhow::Result<Vec<String>> {
    // Created on first use, so that its estimate does not include the time for the database.
    let writing =
        LazyCell::new(|| progress("copying the WAL", found.last().0 - found.start().index.0));
    import.write(
        dir,
        |store| {
            copying("copying the database", found.database(), |progress| {
                drystone_snapshot::copy(import.records(), found.applied(), store, progress)
            })
        },
        || writing.iter().for_each(|bar| bar.inc(1)),
    )?;
    writing.iter().for_each(ProgressBar::finish_and_clear);

    Ok(Vec::from_iter(dropped_tenancy(found.database())?.map(str::to_owned)))
}
