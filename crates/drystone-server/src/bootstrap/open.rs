//! From flags and a data directory to the parts of a member: it resumes, founds a cluster, joins
//! one, or is refused.

use crate::bootstrap::create::create;
use crate::bootstrap::enroll::enroll;
use crate::bootstrap::error::StartError;
use crate::bootstrap::founding::{StartMode, start_mode};
use crate::bootstrap::lost::advise_on_damage;
use crate::bootstrap::recover::{Found, Parts, recover};
use crate::bootstrap::rejoin::rejoin;
use crate::error::ErrorKind;
use crate::milestones;
use anyhow::Context;
use drystone_config::{Bootstrap, Config};
use drystone_datadir::Layout;
use drystone_discovery::find_members;
use drystone_observability::metrics::Metrics;
use drystone_peer::{Listen, PeerUrl};
use drystone_types::MemberId;
use drystone_wal::Wal;
use std::sync::Arc;
use tokio::task::spawn_blocking;

/// A member that is ready for its threads.
pub(crate) struct Opened {
    pub(crate) parts: Parts,
    /// Whether it has run before.
    pub(crate) initialized: bool,
    /// Of a member that joins: the others, which its log does not name yet.
    pub(crate) others: Vec<(MemberId, Vec<PeerUrl>)>,
}

/// Restores the member in the data directory, or creates one. The flags for the initial cluster only
/// apply to a member that cannot resume.
///
/// # Errors
/// Why this member must not start, and what to do.
pub(crate) async fn open(
    config: &mut Config,
    layout: &Layout,
    metrics: &Arc<Metrics>,
    peers: &mut [Box<dyn Listen>],
    seed: u64,
) -> Result<Opened, StartError> {
    layout.refuse_unfinished()?;
    // Taking the lock would create the directory.
    if !config.data_dir.exists() {
        layout.refuse_etcd()?;
    }

    // Held until there is a log, which has a lock of its own.
    let is_used = || {
        let dir = config.data_dir.display();
        let error = anyhow::anyhow!(
            "{dir} is in use by another process. Stop that process, or use a different --data-dir"
        );
        StartError::of_kind(ErrorKind::DataDirInUse, error)
    };
    let _lock = layout.lock()?.ok_or_else(is_used)?;
    if Wal::exists(&*layout.log_disk(), layout.wal())? {
        layout.check_records().map_err(|error| advise_on_damage(error.into(), config, layout))?;
    }

    crate::migration::convert::in_place(config, layout, metrics).await?;
    layout.refuse_etcd()?;
    crate::migration::convert::refuse_copied_database(layout)?;
    let initialized = Wal::exists(&*layout.log_disk(), layout.wal())?;
    if initialized {
        milestones::starting(config, true);
    }

    // Resume if the data allows it. Otherwise, decide how a new member enters the cluster.
    let fingerprint = layout.fingerprint();
    let flags = config.clone();
    let dirs = layout.clone();
    let counters = metrics.clone();
    let found = spawn_blocking(move || recover(&flags, &dirs, &counters, seed)).await;
    let found = found.context("startup was interrupted")?;
    let mode = match found.map_err(|error| advise_on_damage(error, config, layout))? {
        Found::Member(parts) => {
            if config.join.is_none() {
                warn_of_flags(config, &parts);
            }
            return Ok(Opened { parts: *parts, initialized, others: Vec::new() });
        }
        Found::Nothing => {
            let check = crate::backup::check_archive(config.backup.clone());
            let mode = async {
                match config.join.clone() {
                    Some(join) => enroll(config, &join, layout).await.map(StartMode::Joiner),
                    None => start_mode(config, layout, peers).await,
                }
            };
            // Concurrently, because a founder also lists the archive, and the two timeouts must not add up.
            futures::future::try_join(check, mode).await?.1
        }
        Found::Lost(lost) => {
            let mut joining = None;
            if lost.may_rejoin(config.auto_join && !config.force_new_cluster) {
                find_members(config).await?;
                layout.refuse_replaced(&fingerprint)?;
                joining = rejoin(config, layout, lost.owner).await?;
            }
            let Some(joining) = joining else { return Err(lost.into_error(config, layout)) };
            StartMode::Joiner(joining)
        }
    };

    // Other starts read the file only if it still applies, so it can be deleted with its passwords.
    if let (StartMode::Founder, Some(path)) = (&mode, &config.initial_auth_file) {
        crate::initial_auth::load(path, config)?;
    }

    // That may have waited for peers, and `create` clears the directory, so it must still be the one that was read.
    layout.refuse_replaced(&fingerprint)?;
    if !initialized {
        milestones::starting(config, false);
    }
    let others = match &mode {
        StartMode::Joiner(joining) => joining.others.clone(),
        StartMode::Founder => Vec::new(),
    };
    let flags = config.clone();
    let dirs = layout.clone();
    let counters = metrics.clone();
    let parts = spawn_blocking(move || create(&flags, &dirs, &counters, seed, &mode)).await;
    let parts = parts.context("startup was interrupted")??;
    Ok(Opened { parts, initialized: false, others })
}

fn warn_of_flags(config: &Config, parts: &Parts) {
    match config.bootstrap {
        Bootstrap::Registry(_) => tracing::warn!(
            "discovery token is ignored since cluster already initialized; valid logs are found"
        ),
        Bootstrap::Listed { .. }
            if config.initial_cluster.len() == 1 && parts.expected.members().count() > 1 =>
        {
            tracing::warn!(
                "--initial-cluster lists only this member, but the cluster has other members. If \
                 this member loses its data and starts while the other members are unreachable, it \
                 will bootstrap the cluster again with the same ID. List all members in \
                 --initial-cluster"
            );
        }
        _ => {}
    }
}
