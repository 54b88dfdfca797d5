//! `Maintenance.Defragment`: erases compacted revisions from the store, the WAL and etcd's original files, while the
//! member serves.

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::alarm_request::AlarmAction;
use drystone_backend::Reclaimer;
use drystone_datadir::etcd::remove_kept_files;
use drystone_datadir::space::free_bytes;
use drystone_machine::Alarm;
use drystone_member::ErasureObstacle;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::Status;

const POLL: Duration = Duration::from_millis(20);
/// For each step of erasing the WAL. etcdctl gives up after five seconds.
const LOG_WAIT_MAX: Duration = Duration::from_secs(1);
/// Four of the store's files.
const REWRITTEN_BYTES_MAX: u64 = 64 << 20;
/// For the store's manifest, and the files of its small tables.
const SMALL_FILES_BYTES: u64 = 1 << 20;
/// Nobody waits for an erasure that continues after a restart.
const RESUME_POLL: Duration = Duration::from_secs(1);

const NO_LEADER: &str = "recently compacted values may remain on disk, because this member has no \
     leader and may have missed a compaction. To erase them, defragment again later";

/// Once the store has begun, it continues if the caller gives up. As in etcd, it waits for snapshot downloads.
/// Returns a warning if some files still have old values.
pub(super) async fn run(
    proposer: &Proposer,
    authority: &Authority,
) -> Result<Option<String>, Status> {
    let cluster = &proposer.cluster;
    let (allocated_bytes, _) = cluster.db_bytes();
    require_room(cluster).await?;

    // Scripts compact on one member without `--physical`, and then defragment all of them.
    let is_caught_up = catch_up(&proposer.reader).await;
    let erasure = &cluster.log_erasure;
    // Each request starts a WAL segment, so they must not pile up behind one that cannot finish.
    let blocker = || erasure.obstacle().filter(waits_for_others);
    await_log(cluster, || blocker().is_none()).await;
    let earlier = blocker();
    if earlier.is_none() {
        erasure.request();
    }

    loop {
        proposer.swept(authority).await?;
        if erase(cluster).await {
            break;
        }
    }

    // The WAL can only drop entries that the store has flushed.
    await_log(cluster, || erasure.is_covered_by(cluster.applied.position().index)).await;

    push_backup(proposer);

    // If rewriting the files has failed, as on a full disk, the store takes no more writes. This flush
    // then ends the member with the cause.
    let membership = cluster.membership();
    let member = cluster.clone();
    let flushed = tokio::task::spawn_blocking(move || crate::member::threads::flush(&member));
    flushed.await.map_err(|_| EtcdError::Stopped)??;
    if let Some(error) = cluster.own_store().and_then(|it| it.reclaimer()?.defragment_error()) {
        return Err(Status::internal(format!("defragmentation failed: {error}")));
    }

    let layout = cluster.layout.clone();
    let removed = tokio::task::spawn_blocking(move || remove_kept_files(&layout, &membership));
    let removed = removed.await.map_err(|_| EtcdError::Stopped)?;
    let etcd_warning =
        removed.map_err(|error| Status::internal(format!("defragmentation failed: {error:#}")))?;

    await_log(cluster, || earlier.is_some() || erasure.obstacle().is_none()).await;
    let is_recorded = record_erasure(cluster).await;
    let log_warning = earlier.or(erasure.obstacle()).map(|obstacle| {
        let next = if is_recorded && earlier.is_none() && waits_for_others(&obstacle) {
            "The member will erase them as soon as it can, and log `erased old WAL entries`"
        } else {
            "To erase them, defragment again later"
        };
        format!("the WAL may still contain compacted values, because {obstacle}. {next}")
    });
    let leader_warning = (!is_caught_up).then(|| NO_LEADER.to_owned());
    let warnings = [leader_warning, log_warning, etcd_warning].into_iter().flatten();
    let warning = warnings.reduce(|a, b| format!("{a}. Also, {b}"));
    warning.iter().for_each(|warning| tracing::warn!("{warning}"));

    tracing::info!(
        "previous-db-size-bytes" = allocated_bytes,
        "current-db-size-bytes" = cluster.db_bytes().0,
        "finished defragmenting directory"
    );
    Ok(warning)
}

/// Erases the WAL if a defragmentation before the last restart could not.
pub(crate) async fn resume_erasure(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let cluster = &proposer.cluster;
    let erasure = &cluster.log_erasure;
    if !cluster.layout.is_erasing() {
        return;
    }

    erasure.request();
    let is_applied = || erasure.is_covered_by(cluster.applied.position().index);
    if !await_resumed(cluster, &mut stop, || cluster.has_leader() && is_applied()).await {
        return;
    }

    push_backup(&proposer);
    let member = cluster.clone();
    let flushed = tokio::task::spawn_blocking(move || crate::member::threads::flush(&member));
    if matches!(flushed.await, Ok(Ok(())))
        && await_resumed(cluster, &mut stop, || erasure.obstacle().is_none()).await
    {
        record_erasure(cluster).await;
    }
}

/// Returns false if the member stops first.
async fn await_resumed(
    cluster: &Cluster,
    stop: &mut watch::Receiver<bool>,
    is_done: impl Fn() -> bool,
) -> bool {
    while !is_done() {
        cluster.log_erasure.hurry();
        if tokio::time::timeout(RESUME_POLL, stop.wait_for(|it| *it)).await.is_ok() {
            return false;
        }
    }
    true
}

/// Stores whether the erasure is still pending, for [`resume_erasure`]. Returns false if that fails, as on a full disk.
async fn record_erasure(cluster: &Arc<Cluster>) -> bool {
    let member = cluster.clone();
    let record = move || member.layout.set_erasing(member.log_erasure.obstacle().is_some());
    matches!(tokio::task::spawn_blocking(record).await, Ok(Ok(())))
}

/// The backup always holds on to the newest entries, which an idle cluster would never replace.
fn push_backup(proposer: &Proposer) {
    if proposer.cluster.log_erasure.obstacle() == Some(ErasureObstacle::Backup) {
        for _ in 0..drystone_archive::COMPARED_MAX {
            let _ = proposer.propose_own_alarm(AlarmAction::Get, Alarm::NoSpace);
        }
    }
}

/// A flush or a rewrite that fills the disk ends the member. etcd needs room for all live data, and keeps serving
/// if it has none. Files are rewritten a few at a time, so a large store needs less here.
async fn require_room(cluster: &Cluster) -> Result<(), Status> {
    let needed = cluster.applied.live_bytes().min(REWRITTEN_BYTES_MAX) + SMALL_FILES_BYTES;
    let dir = cluster.layout.member().to_owned();
    match tokio::task::spawn_blocking(move || free_bytes(&dir)).await {
        Ok(Ok(free)) if free < needed => Err(Status::resource_exhausted(format!(
            "cannot defragment: no space left on device. It needs {needed} bytes, but only {free} \
             are free. Free some space, or enlarge the disk"
        ))),
        _ => Ok(()),
    }
}

fn waits_for_others(obstacle: &ErasureObstacle) -> bool {
    matches!(obstacle, ErasureObstacle::Member(_) | ErasureObstacle::Backup)
}

async fn await_log(cluster: &Cluster, is_done: impl Fn() -> bool) {
    // The erasure advances with consensus ticks.
    let deadline = cluster.now() + LOG_WAIT_MAX + cluster.config.heartbeat_interval;
    while !is_done() && cluster.now() < deadline {
        cluster.log_erasure.hurry();
        tokio::time::sleep(POLL).await;
    }
}

/// Waits until this member has applied every acknowledged compaction. etcd also defragments without a quorum, which
/// may be what frees a full disk, so this returns false when there is no leader.
async fn catch_up(reader: &Reader) -> bool {
    let cluster = &reader.cluster;
    let config = &cluster.config;
    while cluster.raft.leader_becomes(config.election_timeout(), |it| it.is_some()).await {
        tokio::select! {
            confirmed = reader.confirm_read() => match confirmed {
                Ok(()) | Err(EtcdError::Stopped) => return true,
                Err(_) if cluster.quarantine.get().is_some() => return true,
                Err(_) => tokio::time::sleep(POLL).await,
            },
            true = cluster.raft.leader_becomes(config.request_timeout(), |it| it.is_none()) => {}
        }
    }
    false
}

/// Returns false if a snapshot from the leader has replaced the store meanwhile.
async fn erase(cluster: &Cluster) -> bool {
    let store = cluster.await_own_store().await;
    if let Some(reclaimer) = store.reclaimer() {
        reclaimer.defragment(cluster.applied.live_bytes());
    }
    // A strong reference would keep a replaced store on the disk.
    let erased = Arc::downgrade(&store);
    drop(store);

    let current = || cluster.own_store().filter(|it| erased.ptr_eq(&Arc::downgrade(it)));
    while current().is_some_and(|it| it.reclaimer().is_some_and(Reclaimer::is_defragmenting)) {
        tokio::time::sleep(POLL).await;
    }
    current().is_some()
}
