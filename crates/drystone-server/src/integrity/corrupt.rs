//! etcd's corruption checks: members compare hashes periodically, and after compactions
//! (`server/etcdserver/corrupt.go`, with its messages).

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::member::timers::Timer;
use crate::member::transport::parse_urls;
use crate::member::view::ThisMember;
use crate::periodic::sleep_unless_stopped;
use anyhow::Context;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{AlarmRequest, alarm_request::AlarmAction};
use drystone_machine::Alarm;
use drystone_machine::command::Command;
use drystone_member::{CompactionVerdict, PeriodicAnswer, check_periodic};
use drystone_mvcc::{HashKv, OpError, Snapshot};
use drystone_peer::{FetchError, HashKvRefused};
use drystone_types::MemberId;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Read timeout while another member hashes its store. Drystone sends progress during that time, but
/// etcd does not.
const HASH_SILENCE_MAX: Duration = Duration::from_secs(10);
/// Compaction checks that pass before the whole store is hashed again. Some prefix may be compacted all the time.
const CHECKS_BETWEEN_HASHES: u32 = 4;
/// Before a member that gave no hash is asked again.
const LAGGING_PEER_PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(2)];

/// Why a member gave no hash.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoHash {
    #[error("{}", HashKvRefused::Compacted)]
    Compacted,
    #[error("{0}")]
    Other(String),
}

/// A member's hash, or why it is missing.
pub(super) type PeerHash = Result<drystone_peer::HashKv, NoHash>;

/// Asks all other members for their hashes at `revision`, concurrently.
pub(super) async fn ask(cluster: &Cluster, revision: i64) -> Vec<(MemberId, PeerHash)> {
    ask_some(cluster, revision, |_| true).await
}

/// [`ask`] for the members that `is_asked` selects.
pub(super) async fn ask_some(
    cluster: &Cluster,
    revision: i64,
    is_asked: impl Fn(MemberId) -> bool,
) -> Vec<(MemberId, PeerHash)> {
    let membership = cluster.membership();
    let fetch = &cluster.fetch_in_history().with_timeout(HASH_SILENCE_MAX);
    let others = membership.members().filter(|member| member.member_id() != cluster.member);
    let others: Vec<_> = others.filter(|member| is_asked(member.member_id())).collect();
    join_all(others.into_iter().map(|member| async move {
        let mut answer = Err(NoHash::Other("the member has no peer URL".to_owned()));
        for url in fetch.working_first(parse_urls(&member.peer_urls)).await {
            match fetch.hash_kv(&url, cluster.id, revision).await {
                Ok(hash) => return (member.member_id(), Ok(hash)),
                Err(FetchError::Refused(HashKvRefused::Compacted)) => {
                    return (member.member_id(), Err(NoHash::Compacted));
                }
                Err(error) => answer = Err(NoHash::Other(error.to_string())),
            }
        }
        (member.member_id(), answer)
    }))
    .await
}

pub(crate) fn as_kv(hash: &drystone_peer::HashKv) -> HashKv {
    HashKv {
        hash: hash.hash,
        compact_revision: hash.compact_revision,
        revision: hash.hash_revision,
    }
}

/// The hash of a snapshot at `revision`, or at its newest if that is 0. This reads the whole store,
/// so only one hash is computed at a time, and the work ends soon after the future is dropped.
pub(crate) async fn hash(
    reader: &Reader,
    snapshot: Snapshot,
    revision: i64,
) -> Result<Result<HashKv, OpError>, EtcdError> {
    hash_with(reader, snapshot, revision, Snapshot::hash_kv_while).await
}

/// [`hash`] for comparisons between members. It reads the values only with `--corrupt-check-time`:
/// otherwise each start would make all members read their whole stores.
pub(crate) async fn hash_for_members(
    reader: &Reader,
    snapshot: Snapshot,
    revision: i64,
) -> Result<Result<HashKv, OpError>, EtcdError> {
    match reader.cluster.config.corrupt_check_interval {
        Duration::ZERO => hash_with(reader, snapshot, revision, Snapshot::hash_kv_as_written).await,
        _ => hash(reader, snapshot, revision).await,
    }
}

type Hasher = fn(&Snapshot, i64, &dyn Fn() -> bool) -> Result<Option<HashKv>, OpError>;

async fn hash_with(
    reader: &Reader,
    snapshot: Snapshot,
    revision: i64,
    hasher: Hasher,
) -> Result<Result<HashKv, OpError>, EtcdError> {
    let remembered = compaction_hashes(&reader.cluster);
    if let Some(hash) = remembered.into_iter().find(|hash| hash.revision == revision) {
        return Ok(Ok(hash));
    }
    let permit = reader.hashing.clone().acquire_owned().await.map_err(|_| EtcdError::Stopped)?;
    let caller = Arc::new(());
    let waits = Arc::downgrade(&caller);
    let metrics = reader.cluster.metrics.clone();
    let hashed = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let waits = || waits.strong_count() > 0;
        metrics.timed_hash_kv(|| hasher(&snapshot, revision, &waits))
    });
    let hashed = hashed.await.map_err(|_| EtcdError::Stopped)?;
    drop(caller);
    hashed.transpose().ok_or(EtcdError::Stopped)
}

/// Whether this member compares hashes for the cluster. In one that is open to etcd it may be the one that
/// differs, so `migration/agreement.rs` compares instead, and raises CORRUPT only with a majority.
fn is_checking(cluster: &Cluster) -> bool {
    cluster.raft.is_leader() && !cluster.is_open_to_etcd()
}

/// The hash of a snapshot at its newest revision.
pub(crate) async fn own_hash(reader: &Reader, snapshot: Snapshot) -> anyhow::Result<HashKv> {
    hash_for_members(reader, snapshot, 0).await?.context("cannot hash the store")
}

/// Compares whole stores every `--corrupt-check-time`, while this member leads.
pub(crate) async fn check_periodically(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let interval = proposer.cluster.config.corrupt_check_interval;
    if interval.is_zero() {
        return;
    }
    let timers = &proposer.cluster.timers;
    while sleep_unless_stopped(timers.left(Timer::HashCheck, interval), &mut stop).await {
        if is_checking(&proposer.cluster)
            && let Err(error) = check_peers(&proposer).await
        {
            tracing::warn!(error = format!("{error:#}"), "failed to check hashes of peers");
        }
        timers.restart(Timer::HashCheck);
    }
}

async fn check_peers(proposer: &Proposer) -> anyhow::Result<()> {
    let first = own_hash(&proposer.reader, frozen(&proposer.cluster)?).await?;
    let answers = ask(&proposer.cluster, first.revision).await;
    // After this, everything is applied here that the others had applied when they responded.
    proposer.reader.confirm_read().await.context("cannot catch up with the cluster")?;
    let second = own_hash(&proposer.reader, frozen(&proposer.cluster)?).await?;
    let answer = |(member, answer): &(MemberId, PeerHash)| {
        let answer = answer.as_ref().ok()?;
        let revision = answer.revision;
        let hash = as_kv(answer);
        Some(PeriodicAnswer { member: *member, revision, hash })
    };
    let answers: Vec<PeriodicAnswer> = answers.iter().filter_map(answer).collect();
    if let Some((member, fault)) = check_periodic(proposer.cluster.member, first, second, &answers)
    {
        let revision = first.revision;
        tracing::error!(%member, revision, "{}", fault.text());
        raise(proposer, member).await;
    }
    let number_of_peers_checked = answers.len();
    tracing::info!(number_of_peers_checked, "finished peer corruption check");
    Ok(())
}

/// Compares the hashes of compactions every `--compact-hash-check-time`, while this member leads.
pub(crate) async fn check_compactions(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    if !proposer.cluster.config.compact_hash_check {
        return;
    }
    let mut checked = 0;
    let mut checks_to_skip = 0;
    while sleep_unless_stopped(proposer.cluster.config.compact_hash_check_interval, &mut stop).await
    {
        if is_checking(&proposer.cluster) {
            let mut hashes = compaction_hashes(&proposer.cluster);
            if checks_to_skip > 0 {
                checks_to_skip -= 1;
            } else if let Some(hash) = hash_for_prefixes(&proposer, &hashes, checked).await {
                hashes.insert(0, hash);
                checks_to_skip = CHECKS_BETWEEN_HASHES;
            }

            let hashes = check_newest_compaction(&proposer, hashes, &mut checked).await;
            tracing::info!("number-of-hashes-checked" = hashes, "finished compaction hash check");
        }
    }
}

/// Hashes the current state if an unchecked compaction is not covered by `hashes`. A compaction of a prefix
/// takes no hash, and neither does the next compaction of the store.
async fn hash_for_prefixes(proposer: &Proposer, hashes: &[HashKv], checked: i64) -> Option<HashKv> {
    let own = Authority::of_this_member();
    let quotas = proposer.cluster.own_keys()?.quotas();
    if quotas.is_empty() || proposer.cluster.membership().members().count() == 1 {
        return None;
    }

    let snapshot = proposer.reader.snapshot(&own).ok()?;
    let floors = quotas.iter().filter_map(|quota| snapshot.floor_of(&quota.prefix));
    let compacted = floors.fold(snapshot.newest_compacted(), i64::max);
    if compacted <= hashes.first().map_or(checked, |hash| hash.revision.max(checked)) {
        return None;
    }

    let hash = own_hash(&proposer.reader, snapshot).await;
    // This round trip lets the followers apply the hashed revision.
    proposer.reader.confirm_read().await.ok()?;
    hash.inspect_err(|error| tracing::warn!(%error, "failed to hash the compacted prefixes")).ok()
}

/// Compares the newest compaction for which all members have a hash. Returns how many were checked.
async fn check_newest_compaction(
    proposer: &Proposer,
    hashes: Vec<HashKv>,
    checked: &mut i64,
) -> usize {
    let unchecked = hashes.into_iter().take_while(|hash| hash.revision > *checked);
    let unchecked: Vec<HashKv> = unchecked.collect();
    for (number, hash) in (1..).zip(&unchecked) {
        let Some(verdict) = compare_compaction(&proposer.cluster, *hash).await else { continue };
        let revision = hash.revision;
        match verdict {
            CompactionVerdict::Whole => {
                tracing::info!(revision, "successfully checked hash on whole cluster");
                *checked = revision;
                return number;
            }
            CompactionVerdict::Part => {
                tracing::debug!(
                    revision,
                    "successfully checked hash on some members of the cluster"
                );
            }
            CompactionVerdict::Corrupt(members) => {
                for member in members {
                    tracing::error!(%member, revision, "Detected compaction hash mismatch");
                    raise(proposer, member).await;
                }
                return number;
            }
            CompactionVerdict::Undecided => {
                tracing::error!(
                    revision,
                    "Detected compaction hash mismatch but cannot identify the corrupted members, \
                     so intentionally set the memberID as 0"
                );
                raise(proposer, MemberId(0)).await;
                return number;
            }
        }
    }
    unchecked.len()
}

/// `None` without other members. A member that has not applied the revision yet may be the one that makes a majority,
/// so it gets a moment before the alarm is raised without naming anybody.
async fn compare_compaction(cluster: &Cluster, own: HashKv) -> Option<CompactionVerdict> {
    let mut answers: Vec<(MemberId, Option<HashKv>)> = Vec::new();
    let mut pauses = LAGGING_PEER_PAUSES.into_iter();
    loop {
        let is_missing = |member| answers.iter().all(|(known, _)| *known != member);
        let more = ask_some(cluster, own.revision, is_missing).await;
        let is_complete = more.iter().all(|(_, answer)| answer.is_ok());
        answers.extend(more.iter().map(|(member, it)| (*member, it.as_ref().ok().map(as_kv))));

        let verdict = CompactionVerdict::of((cluster.member, own), &answers);
        let may_change = verdict == CompactionVerdict::Undecided && !is_complete;
        let Some(pause) = pauses.next().filter(|_| may_change) else {
            return (!answers.is_empty()).then_some(verdict);
        };
        answers.retain(|(_, hash)| hash.is_some());
        tokio::time::sleep(pause).await;
    }
}

/// A snapshot of the current keys.
pub(crate) fn frozen(cluster: &Cluster) -> Result<Snapshot, EtcdError> {
    Ok(cluster.view().reader(ThisMember)?.snapshot())
}

/// The hashes that were taken at the latest compactions.
pub(crate) fn compaction_hashes(cluster: &Cluster) -> Vec<HashKv> {
    cluster.own_keys().map(|keys| keys.compaction_hashes()).unwrap_or_default()
}

/// Raises the CORRUPT alarm, which stops writes. Only an operator clears it.
pub(crate) async fn raise(proposer: &Proposer, member: MemberId) {
    if proposer.cluster.view().alarms.raised_by(member, Alarm::Corrupt).is_some() {
        return;
    }
    let alarm = AlarmRequest {
        action: AlarmAction::Activate as i32,
        member_id: member.0,
        alarm: Alarm::Corrupt.number(),
    };
    if let Err(error) = proposer.propose(&Authority::of_this_member(), Command::Alarm(alarm)).await
    {
        tracing::warn!(%member, %error, "failed to raise the CORRUPT alarm");
    }
}
