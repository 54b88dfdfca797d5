//! A start on etcd's data directory.

use super::programs::supported;
use super::progress::{self, Stoppable};
use super::snapshots::{V2_KEYS, check_members};
use crate::auth::tokens::Tokens;
use crate::member::snapshots::room;
use crate::observability::calls::Observers;
use crate::observability::metrics::Metrics;
use anyhow::{Context as _, bail, ensure};
use drystone_backend::{Backend, Read};
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_datadir::etcd::{Import, InPlace};
use drystone_etcd::DataDir;
use drystone_machine::{Alarms, Auth, Membership, writes_v2_key};
use drystone_peer::Fetch;
use drystone_types::EntryKind;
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
    let (config, layout, metrics) = (config.clone(), layout.clone(), metrics.clone());
    let (_waiting, stop) = watch::channel(false);
    let convert = move || {
        let Some(conversion) = InPlace::find(&layout)? else { return Ok(()) };
        let dir = config.data_dir.display();
        tracing::info!("data-dir" = %dir, "converting a data directory of etcd");
        // Its lock keeps etcd out until the files have changed places.
        let _found = import(&config, &layout, &metrics, &conversion, stop).with_context(|| {
            format!("{dir} is a data directory of etcd, and its import failed; etcd's files are unchanged")
        })?;
        conversion.switch()?;
        let [log, database] = conversion.kept();
        tracing::info!(
            kept = format!("{},{}", database.display(), log.display()),
            "converted the data directory. etcd's files are kept, but it must never start from them \
             again: the way back is `drystone utl export --to-data-dir`"
        );
        Ok(())
    };
    tokio::task::spawn_blocking(convert).await?
}

fn import(
    config: &Config,
    layout: &Layout,
    metrics: &Arc<Metrics>,
    conversion: &InPlace<'_>,
    stop: watch::Receiver<bool>,
) -> anyhow::Result<DataDir> {
    // A start that fails on its flags must leave the directory to etcd.
    Tokens::open(&config.auth_token, config.auth_token_ttl)?;
    crate::backup::open_archive(config)?;
    Observers::open(config, metrics.calls.clone())?.close();
    let fetch = Fetch::new(crate::tls::dialer(config)?, ASK_TIMEOUT);
    let found = DataDir::open(&config.data_dir, config.wal_dir.as_deref())?;
    let import = Import::new(&found)?;
    preflight(config, &fetch, &found, import.records())?;
    let file = found.database_path().metadata()?;
    let dir = conversion.begin(&format!("{:?}, {:?}", found.applied(), file.modified()?))?;
    let (needed, free) = (found.database().size().allocated_bytes, room(layout)?);
    ensure!(
        dir.is_resumed() || needed <= free,
        "a second copy needs up to {needed} bytes, and {free} are available: free some space"
    );
    progress::check(metrics, found.database())?;
    let records = Stoppable { records: import.records(), stop };
    let copy = |store: &dyn Backend| progress::copy(metrics, &records, found.applied(), store);
    import.write(dir, copy, || {})?;
    for member in import.describe_members() {
        tracing::info!(member, "found a member in etcd's data");
    }
    Ok(found)
}

/// What `drystone ctl migrate check` would name, as far as files and peer ports show it.
fn preflight(
    config: &Config,
    fetch: &Fetch,
    found: &DataDir,
    records: &dyn Read,
) -> anyhow::Result<()> {
    let membership = Membership::load(records)?;
    drystone_datadir::version::refuse_newer(&membership)?;
    // 3.0 stands for a version that is not decided yet.
    if let Some(minor @ 1..drystone_types::etcd::MINOR_MIN) = found.minor_version() {
        bail!(
            "the cluster's version is 3.{minor}: upgrade it to etcd 3.5.26 or later, or stop all \
             members and use `drystone utl import`"
        );
    }
    ensure!(!membership.downgrade().enabled, "a downgrade is in progress: finish or cancel it");
    if let Some((member, alarm)) = Alarms::load(records)?.list(None).next() {
        let alarm = alarm.name();
        bail!("member {member} has the alarm {alarm}: start etcd, remove the cause, and disarm it");
    }
    check_members(found.database(), records)?;
    let snapshot = found.snapshot_members()?;
    ensure!(!snapshot.has_v2_keys, V2_KEYS);
    if found.minor_version().is_none_or(|minor| minor < 6) {
        found.log().entries(snapshot.index, |entry| {
            ensure!(entry.kind != EntryKind::Normal || !writes_v2_key(&entry.data), V2_KEYS);
            Ok(())
        })?;
    }
    if !config.force_new_cluster {
        let members = membership.members().map(|it| (it.member_id(), it.peer_urls.as_slice()));
        let others = members.filter(|(id, _)| *id != found.member());
        Handle::current().block_on(supported(fetch, others, Auth::open(records)?.is_enabled()))?;
    }
    Ok(())
}
