//! Automatic compaction (`--auto-compaction-mode`), and the deferred compactions of tenants.

use crate::member::etcd_checks::check_compaction;
use crate::member::proposer::Proposer;
use crate::member::timers::{Samples, Timer, milliseconds};
use crate::periodic::sleep_unless_stopped;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::CompactionRequest;
use drystone_config::AutoCompaction;
use drystone_machine::command::Command;
use drystone_member::tenants::Grace;
use drystone_member::{Compactor, Retention};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Root can read the history that a tenant has compacted for at least this long, unless the space is needed.
const TENANT_GRACE: Duration = Duration::from_secs(300);

/// Removes the history that tenants compacted a grace period ago, while this member leads.
pub(crate) async fn compact_tenants(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let cluster = &proposer.cluster;
    let mut grace = Grace::new(TENANT_GRACE);
    while cluster.applied.wait_for_tenants(&mut stop).await {
        let due = cluster.own_keys().and_then(|store| {
            let leads = cluster.raft.is_leader() && proposer.can_compact_tenants();
            grace.turn(cluster.now(), &cluster.auth(), &store, leads)
        });
        if let Some(compaction) = due
            && let Err(error) = proposer.compact_tenant(compaction).await
        {
            tracing::warn!(%error, "failed to remove a tenant's compacted history; will retry");
        }

        if !sleep_unless_stopped(grace.pause(cluster.now()), &mut stop).await {
            return;
        }
    }
}

/// Compacts old revisions while this member leads, until `stop` is set. The log messages are
/// etcd's.
pub(crate) async fn auto_compact(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let mode = proposer.cluster.config.auto_compaction;
    let retention = match mode {
        AutoCompaction::Off => return,
        AutoCompaction::Periodic(period) => Retention::Period(period),
        AutoCompaction::Revisions(kept) => Retention::Revisions(kept),
    };
    let timers = &proposer.cluster.timers;
    let period_ms = match retention {
        Retention::Period(period) => milliseconds(period),
        Retention::Revisions(_) => 0,
    };
    let earlier = timers.samples().filter(|samples| samples.period_ms == period_ms);
    let began_ms = earlier.as_ref().map_or(milliseconds(timers.now()), |it| it.began_ms);
    let mut compactor = Compactor::new(retention, Duration::from_millis(began_ms));
    // The next sample is due only a full pause after the last one before the restart.
    let mut is_resumed = earlier.is_some();
    earlier.into_iter().flat_map(|it| it.revisions).for_each(|it| compactor.sample(it));

    loop {
        if !std::mem::take(&mut is_resumed) {
            compactor.sample(proposer.cluster.revision());
            timers.set_samples(Samples { period_ms, began_ms, revisions: compactor.samples() });
        }
        let pause = timers.left(Timer::Compaction, compactor.pause());
        if !sleep_unless_stopped(pause, &mut stop).await {
            return;
        }
        let leads = proposer.cluster.raft.is_leader();
        let revision = match retention {
            Retention::Revisions(kept) if leads => match unraised_revision(&proposer, kept).await {
                Ok(revision) => revision,
                Err(error) => {
                    tracing::warn!(%error, "skipped auto revision compaction");
                    continue;
                }
            },
            _ => proposer.cluster.revision(),
        };
        let Some(target) = compactor.turn(timers.now(), revision, leads) else {
            continue;
        };
        if compact(&proposer, &compactor, retention, target).await {
            compactor.done(timers.now(), target);
        }
    }
}

/// The current revision, less those that imports have skipped during the last `kept` writes.
async fn unraised_revision(proposer: &Proposer, kept: i64) -> anyhow::Result<i64> {
    let snapshot = proposer.reader.snapshot(&Authority::of_this_member())?;
    let revision = snapshot.revision();
    let skipped = tokio::task::spawn_blocking(move || snapshot.skipped_revisions(kept)).await??;
    Ok(revision - skipped)
}

/// Compacts up to `revision`; true if it is compacted, even if it was before.
async fn compact(
    proposer: &Proposer,
    compactor: &Compactor,
    retention: Retention,
    revision: i64,
) -> bool {
    let (mode, kept) = match retention {
        Retention::Period(period) => ("periodic", format!("compact-period {period:?}")),
        Retention::Revisions(kept) => ("revision", format!("revision-compaction-retention {kept}")),
    };
    let own = Authority::of_this_member();
    if let Err(refusal) = check_compaction(&proposer.reader, &own, revision).await {
        tracing::warn!(revision, kept, error = refusal.message(), "skipped auto {mode} compaction");
        return false;
    }
    tracing::info!(revision, kept, "starting auto {mode} compaction");
    let began = proposer.cluster.now();
    let compaction = CompactionRequest { revision, physical: false };
    let took = |now: Duration| format!("{:?}", now.saturating_sub(began));
    match proposer.propose(&own, Command::Compact(compaction)).await {
        Ok(_) | Err(EtcdError::Compacted) => {
            let took = took(proposer.cluster.now());
            tracing::info!(revision, kept, took, "completed auto {mode} compaction");
            true
        }
        Err(error) => {
            let again_in = format!("{:?}", compactor.pause());
            tracing::warn!(revision, kept, again_in, %error, "failed auto {mode} compaction");
            false
        }
    }
}
