//! A start on etcd's data directory.
//!
//! Flags, files, the other members, permissions and room are checked before anything is written. The copy
//! is compared with etcd's database before etcd's files are moved aside, and those are kept.

use super::programs::{program, supported};
use super::progress::{self, Stoppable, reporter};
use super::snapshots::check_members;
use crate::membership::force::refuse_live_quorum;
use anyhow::{Context as _, bail, ensure};
use drystone_access::tokens::Tokens;
use drystone_backend::{Backend, Read};
use drystone_common::text::shell_path;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_datadir::etcd::{
    Import, InPlace, Restored, dropped_tenancy, is_unused_database, refuse_log_beside_restore,
};
use drystone_etcd::DataDir;
use drystone_machine::{Alarms, Auth, Membership};
use drystone_observability::calls::Observers;
use drystone_observability::metrics::Metrics;
use drystone_peer::{Fetch, Program};
use drystone_snapshot::RestoreOptions;
use drystone_wal::Identity;
use futures::future::join_all;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;

/// Other members may be down, or converting too. They are checked again when they connect.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// Converts the data directory if it is etcd's. The work ends soon after the future is dropped.
///
/// # Errors
/// What stands in the way, and what to do.
pub(crate) async fn in_place(
    config: &Config,
    layout: &Layout,
    metrics: &Arc<Metrics>,
) -> anyhow::Result<()> {
    if layout.storage.is_some() {
        return Ok(());
    }
    let config = config.clone();
    let layout = layout.clone();
    let metrics = metrics.clone();
    let (_waiting, stop) = watch::channel(false);
    let convert = move |pinned: &Layout| {
        let conversion = InPlace::find(pinned)?;
        refuse_log_beside_restore(&config.data_dir, config.wal_dir.as_deref(), "--wal-dir")?;
        let Some(conversion) = conversion else {
            return refuse_moved_data_dir(&config.data_dir);
        };
        let dir = config.data_dir.display();
        tracing::info!("data-dir" = %dir, "converting an etcd data directory");
        // Its lock keeps etcd out until the files have changed places.
        let _found = import(&config, &metrics, &conversion, stop).with_context(|| {
            format!("failed to import the etcd data directory {dir}; etcd's files are unchanged")
        })?;
        conversion.switch()?;
        let [log, database] = conversion.kept();
        tracing::info!(
            kept = format!("{},{}", database.display(), log.display()),
            "converted the data directory. etcd's files were kept, but never start etcd from them \
             again. To roll back, use `drystone utl export --to-data-dir`"
        );
        Ok(())
    };
    tokio::task::spawn_blocking(move || layout.with_pinned(convert)).await?
}

/// The working directory of etcd's container image, and of Drystone's image `etcd`.
const IMAGE_DIR: &str = "/var/lib/etcd";

/// Earlier releases of the image `etcd` worked in `/`. A single member whose data is there would found a
/// new cluster.
fn refuse_moved_data_dir(data_dir: &Path) -> anyhow::Result<()> {
    if std::env::current_dir().is_ok_and(|dir| dir == Path::new(IMAGE_DIR)) {
        return refuse_data_elsewhere(data_dir, &Path::new("/").join(data_dir));
    }
    Ok(())
}

fn refuse_data_elsewhere(data_dir: &Path, other: &Path) -> anyhow::Result<()> {
    let has_data = |dir: &Path| dir.join("member").exists();
    ensure!(
        has_data(data_dir) || !has_data(other),
        "{} in the working directory has no data, but {} does: set --data-dir to the directory \
         with the data. To start without data, set --data-dir to the absolute path of an empty \
         directory",
        data_dir.display(),
        other.display()
    );
    Ok(())
}

/// Fails if a database was copied next to this member's own data. That is a way to restore etcd, so whoever did it
/// expects the member to serve the database.
pub(crate) fn refuse_copied_database(layout: &Layout) -> anyhow::Result<()> {
    let file = layout.etcd_database();
    if is_unused_database(&file) {
        tracing::warn!(
            file = %file.display(),
            "ignoring an empty database that etcd created when it failed to start in this \
             directory; delete the file. To roll back to etcd, use \
             `drystone utl export --to-data-dir`"
        );
        return Ok(());
    }

    ensure!(
        !layout.has_more_than_placeholder(),
        "{} was copied into a data directory that already has Drystone's own data, which the \
         member would serve instead. To restore that file, run `drystone utl snapshot restore {} \
         --data-dir NEW` with this member's --name and --initial-* flags. To keep the current \
         data, move the file out of the data directory",
        file.display(),
        shell_path(&file)
    );
    Ok(())
}

fn import(
    config: &Config,
    metrics: &Arc<Metrics>,
    conversion: &InPlace<'_>,
    stop: watch::Receiver<bool>,
) -> anyhow::Result<DataDir> {
    // A start that fails on its flags must leave the directory to etcd.
    Tokens::open(&config.auth_token, config.auth_token_ttl)?;
    Handle::current().block_on(crate::backup::check_archive(config.backup.clone()))?;
    Observers::open(config, metrics.calls.clone())?.close();
    let fetch = Fetch::new(crate::tls::dialer(config)?, ASK_TIMEOUT);
    let found = DataDir::open(&config.data_dir, config.wal_dir.as_deref())?;
    let import = Import::new(&found)?;
    let membership = Membership::load(import.records())?;
    drystone_datadir::version::refuse_newer(&membership)?;
    if config.force_new_cluster {
        let owner = Identity { cluster: found.cluster(), member: found.member() };
        refuse_live_quorum(config, owner, &membership).context("--force-new-cluster")?;
    }

    let restored = Restored::find(&found)?;
    let is_mixed = match &restored {
        Some(restored) => {
            restored.starts_mixed(peers_are_mixed(config, &fetch, &found, &membership))?
        }
        None => true,
    };
    check_alarms(import.records(), restored.is_some())?;
    if is_mixed {
        preflight(config, &fetch, &found, import.records(), &membership)?;
    }
    conversion.check(&import)?;
    progress::check(metrics, found.database())?;

    let modified = found.database_path().metadata()?.modified()?;
    let source = format!("{:?}, {modified:?}", found.applied());
    let notes = if let Some(restored) = restored.filter(|_| !is_mixed) {
        tracing::info!(
            "this directory was restored by etcdutl, so the cluster starts with Drystone members \
             only, not in mixed mode"
        );
        let dir = conversion.begin(&format!("restore of {source}"))?;
        let records = Stoppable { records: found.database(), stop };
        restored.write(dir, |store| {
            let options = RestoreOptions::default();
            Ok(drystone_snapshot::restore(&records, store, &options, reporter(metrics))?)
        })?
    } else {
        let records = Stoppable { records: import.records(), stop };
        let copy = |store: &dyn Backend| {
            Ok(drystone_snapshot::copy(&records, found.applied(), store, reporter(metrics))?)
        };
        import.write(conversion.begin(&source)?, copy, || {})?;
        Vec::from_iter(dropped_tenancy(found.database())?.map(str::to_owned))
    };

    for note in notes {
        tracing::warn!("{note}");
    }
    for member in import.describe_members() {
        tracing::info!(member, "found a member in etcd's data");
    }
    Ok(found)
}

/// Whether any other member runs etcd or is in mixed mode; `None` if none responds.
fn peers_are_mixed(
    config: &Config,
    fetch: &Fetch,
    found: &DataDir,
    membership: &Membership,
) -> Option<bool> {
    if config.force_new_cluster {
        return None;
    }
    let others = membership.members().filter(|member| member.member_id() != found.member());
    let asked = join_all(others.map(|member| program(fetch, &member.peer_urls)));
    let is_mixed =
        |it| matches!(it, Program::Etcd(_) | Program::Drystone { is_open_to_etcd: true });
    Handle::current().block_on(asked).into_iter().flatten().map(is_mixed).max()
}

/// An alarm postpones a migration. A restore must go on: there may be no etcd to disarm it with.
fn check_alarms(records: &dyn Read, is_restored: bool) -> anyhow::Result<()> {
    for (member, alarm) in Alarms::load(records)?.list(None) {
        let alarm = alarm.name();
        ensure!(
            is_restored,
            "member {member} has an active {alarm} alarm: start etcd, fix the cause, and disarm \
             the alarm"
        );
        tracing::warn!(
            "the snapshot contains a {alarm} alarm for member {member}, so the cluster rejects \
             writes. Fix the cause, and run `etcdctl alarm disarm`"
        );
    }
    Ok(())
}

/// What `drystone ctl migrate check` would name, as far as files and peer ports show it.
fn preflight(
    config: &Config,
    fetch: &Fetch,
    found: &DataDir,
    records: &dyn Read,
    membership: &Membership,
) -> anyhow::Result<()> {
    // 3.0 stands for a version that is not decided yet.
    if let Some(minor @ 1..drystone_common::etcd::MINOR_MIN) = found.minor_version() {
        bail!(
            "the cluster version is 3.{minor}: upgrade the cluster to etcd 3.5.26 or later, or \
             stop all members and use `drystone utl import`"
        );
    }
    ensure!(
        !membership.downgrade().enabled
            || drystone_datadir::version::is_downgraded_to_own(membership),
        "a downgrade is in progress: start etcd, and either finish the downgrade or run \
         `etcdctl downgrade cancel`"
    );
    check_members(found.database(), records)?;
    found.refuse_v2_keys()?;
    if !config.force_new_cluster {
        let members = membership.members().map(|it| (it.member_id(), it.peer_urls.as_slice()));
        let others = members.filter(|(id, _)| *id != found.member());
        Handle::current().block_on(supported(fetch, others, Auth::open(records)?.is_enabled()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cluster_is_founded_while_the_data_is_below_the_former_working_directory() {
        let folder = tempfile::tempdir().unwrap();
        let [now, before] = ["now", "before"].map(|name| folder.path().join(name));
        refuse_data_elsewhere(&now, &before).unwrap();
        std::fs::create_dir_all(before.join("member")).unwrap();
        let error = refuse_data_elsewhere(&now, &before).unwrap_err().to_string();
        assert!(
            error.contains("before does: set --data-dir to the directory with the data"),
            "{error}"
        );
        std::fs::create_dir_all(now.join("member")).unwrap();
        refuse_data_elsewhere(&now, &before).unwrap();
    }

    #[test]
    fn the_command_for_a_copied_database_quotes_its_path() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(&dir.path().join("My Data"), None);
        let file = layout.etcd_database();
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, vec![1_u8; 1 << 20]).unwrap();

        let error = refuse_copied_database(&layout).unwrap_err().to_string();
        assert!(error.contains(&format!("restore '{}' --data-dir", file.display())), "{error}");
    }
}
