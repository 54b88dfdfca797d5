//! Renewals of leases. Those that have arrived on a stream form a batch, which takes one check of
//! permissions, one forward to the leader and one confirmation of its leadership.
//!
//! Nothing here runs on the apply thread, which other clients can keep busy for longer than a TTL. A few renewals do
//! need an entry to be applied first. The leader refuses those with [`NOT_YET`] instead of waiting, and they are
//! deferred, so that they do not hold up the renewals of other leases.

use super::{LeaseService, ask_leader, may_pass, pause};
use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::services::authorizer::Authorizer;
use drystone_access::{Authority, Caller};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    LeaseCheckpoint, LeaseCheckpointRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
};
use drystone_machine::command::Command;
use drystone_machine::{Call, Identity, LeaseTable, Renewed};
use drystone_peer::{FetchError, LeaseRefused, PeerUrl, RENEWALS_MAX};
use drystone_types::LeaseId;
use futures::stream::{self, FuturesUnordered, Stream, StreamExt as _, TryStreamExt as _};
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, Streaming};

/// Batches of one stream that are in progress at the same time. If one waits, the later ones still keep their
/// leases alive.
const BATCHES_MAX: usize = 16;
/// Renewals of one batch that are in progress at the same time, after the batch had to be split.
const SINGLES_MAX: usize = 32;
/// The leader's refusal of a batch in which a renewal needs an entry that is not applied yet.
const NOT_YET: EtcdError = EtcdError::TimeoutWaitAppliedIndex;
/// How long the leader waits for such an entry.
const ENTRY_WAIT_MAX: Duration = Duration::from_millis(100);
/// Pause before deferred renewals are tried again.
const DEFERRAL: Duration = Duration::from_millis(200);
/// The most keys whose permissions are checked on a thread of the runtime.
const INLINE_KEYS_MAX: usize = 2 * RENEWALS_MAX;
/// Pause before the leases are tried again while another thread has them locked.
const LOCK_PAUSE: Duration = Duration::from_millis(1);
/// The most bytes of a log entry that the checkpoint of one lease takes, with a margin.
const CHECKPOINT_BYTES: usize = 32;

/// Answers the requests of a stream in their order, except for deferred ones. The first error ends it.
pub(super) fn serve(
    LeaseService { proposer, authorizer, .. }: LeaseService,
    caller: Caller,
    requests: Streaming<LeaseKeepAliveRequest>,
) -> impl Stream<Item = Result<LeaseKeepAliveResponse, Status>> + Send {
    let metrics = proposer.cluster.metrics.clone();
    let refusal = Arc::new(OnceLock::new());
    let ids = requests.scan(refusal.clone(), move |refusal, request| {
        if let Err(broken) = &request
            && broken.code() != Code::Cancelled
        {
            metrics.stream_broke("lease-keepalive");
            refusal.get_or_init(|| broken.clone());
        }
        ready(request.ok().map(|request| request.id))
    });
    let answer = move |ids: Vec<i64>, patience: Duration| {
        let proposer = proposer.clone();
        let authorizer = authorizer.clone();
        let caller = caller.clone();
        async move {
            // The header has the revision of the contacted member before the renewal, as in etcd.
            let header = proposer.cluster.header(proposer.cluster.revision());
            let renewed = renew_permitted(&authorizer, &proposer, &caller, &ids, patience).await;
            let (ttls, error) = renewed.unwrap_or_else(|error| (Vec::new(), Some(error)));
            (header, ids.into_iter().zip(ttls), error)
        }
    };

    let first_answer = answer.clone();
    let batches = ids.ready_chunks(RENEWALS_MAX).map(move |ids| first_answer(ids, ENTRY_WAIT_MAX));
    let batches = batches.buffered(BATCHES_MAX);
    let mut batches = batches.fuse().boxed();
    async_stream::stream! {
        let mut deferred = Vec::new();
        let mut retry = FuturesUnordered::new();
        loop {
            if retry.is_empty() && !deferred.is_empty() {
                let oldest = deferred.drain(..deferred.len().min(RENEWALS_MAX)).collect();
                let again = answer(oldest, Duration::MAX);
                retry.push(async {
                    sleep(DEFERRAL).await;
                    again.await
                });
            }
            let (header, ttls, error) = tokio::select! {
                Some(answered) = batches.next(), if deferred.len() < RENEWALS_MAX => answered,
                Some(answered) = retry.next() => answered,
                else => break,
            };

            for (id, ttl) in ttls {
                match ttl {
                    Some(ttl) => yield Ok(LeaseKeepAliveResponse { header, id, ttl }),
                    None => deferred.push(id),
                }
            }
            if let Some(error) = error {
                yield Err(error.into());
                return;
            }
        }

        if let Some(refusal) = refusal.get() {
            yield Err(refusal.clone());
        }
    }
}

/// Renews the leases up to the first that the caller may not renew. Returns their TTLs, and that denial.
///
/// A tenant hears that a lease has ended only after this member has caught up. If that takes longer than `patience`,
/// the news is deferred.
async fn renew_permitted(
    authorizer: &Authorizer,
    proposer: &Proposer,
    caller: &Caller,
    ids: &[i64],
    patience: Duration,
) -> Result<(Vec<Option<i64>>, Option<EtcdError>), EtcdError> {
    let mut is_retry = false;
    loop {
        // This check does not depend on the lease.
        let request = LeaseKeepAliveRequest::default();
        let (_, authority) = authorizer.authorize_current(caller, request).await?.into_parts();
        let (in_store, denied) = permitted(proposer, &authority, ids).await;
        let ttls = renew_each(proposer, &in_store).await?;

        if ttls.contains(&Some(0)) {
            let Ok(has_changed) =
                timeout(patience, authorizer.has_tenant_changed(&authority)).await
            else {
                return Ok((
                    ttls.into_iter().map(|ttl| ttl.filter(|ttl| *ttl > 0)).collect(),
                    denied,
                ));
            };
            if has_changed? {
                continue;
            }
        }
        if is_retry || !ttls.contains(&Some(0)) || !authorizer.has_missed_tenant(&authority).await {
            return Ok((ttls, denied));
        }
        is_retry = true;
    }
}

/// The ids that leases have in the store, up to the first that the caller may not renew, and why not. It must be
/// allowed to write all keys that are attached to a lease. For a tenant, the lease of another is 0, which no lease is.
async fn permitted(
    proposer: &Proposer,
    authority: &Authority,
    ids: &[i64],
) -> (Vec<i64>, Option<EtcdError>) {
    let cluster = &proposer.cluster;
    if let Some(tenant) = authority.tenant() {
        let in_store = |leases: &mut LeaseTable| {
            let ids = ids.iter().map(|id| tenant.translate_lease(*id));
            ids.map(|id| if leases.is_of_another(tenant, LeaseId(id)) { 0 } else { id }).collect()
        };
        return (with_leases(cluster, in_store).await, None);
    }

    let Some(who) = authority.who() else { return (ids.to_vec(), None) };
    match first_denial(proposer, who, ids).await {
        Some((at, error)) => (ids[..at].to_vec(), Some(error)),
        None => (ids.to_vec(), None),
    }
}

/// The position of the first lease that `who` may not renew, and why not.
async fn first_denial(
    proposer: &Proposer,
    who: &Identity,
    ids: &[i64],
) -> Option<(usize, EtcdError)> {
    let auth = proposer.cluster.auth();
    if auth.is_open_to(Some(who)) {
        return None;
    }
    let mut seen = BTreeSet::new();
    let distinct = Vec::from_iter(ids.iter().copied().enumerate().filter(|it| seen.insert(it.1)));

    let check_if_cheap = |leases: &mut LeaseTable| {
        let keys: usize = distinct.iter().map(|(_, id)| leases.key_count(LeaseId(*id))).sum();
        let denial = |&(at, id): &(usize, i64)| {
            let call = Call::LeaseKeepAlive(&LeaseKeepAliveRequest { id });
            Some((at, leases.permit(&auth, Some(who), &call).err()?))
        };
        (keys <= INLINE_KEYS_MAX).then(|| distinct.iter().find_map(denial))
    };
    if let Some(denial) = with_leases(&proposer.cluster, check_if_cheap).await {
        return denial;
    }

    let turn = proposer.checking_leases.clone().lock_owned().await;
    let (leases, who) = (proposer.cluster.view().leases.clone(), who.clone());
    let check = move || {
        let _turn = turn;
        let denial = |(at, id)| Some((at, leases.permit_renewal(&auth, &who, id).err()?));
        distinct.into_iter().find_map(denial)
    };
    tokio::task::spawn_blocking(check).await.unwrap_or(Some((0, EtcdError::Stopped)))
}

/// Never blocks the thread, which may also be the one that sends heartbeats.
async fn with_leases<T>(cluster: &Cluster, work: impl FnOnce(&mut LeaseTable) -> T) -> T {
    loop {
        let leases = cluster.view().leases.clone();
        if let Some(mut table) = leases.try_lock() {
            return work(&mut table);
        }
        sleep(LOCK_PAUSE).await;
    }
}

/// Renews a lease on the leader, which may be another member. `None` for an unknown lease.
pub(crate) async fn renew(proposer: &Proposer, id: LeaseId) -> Result<Option<i64>, EtcdError> {
    let deadline = Instant::now() + proposer.cluster.config.request_timeout();
    loop {
        match renew_each(proposer, &[id.0]).await?[0] {
            Some(ttl) => return Ok(Some(ttl).filter(|ttl| *ttl > 0)),
            None => pause(&proposer.cluster, deadline).await?,
        }
    }
}

/// The TTL of each lease, 0 for an unknown one, or `None` if its renewal must be deferred.
async fn renew_each(proposer: &Proposer, ids: &[i64]) -> Result<Vec<Option<i64>>, EtcdError> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let fetch = &proposer.cluster.fetch;
    let merged = |url| async move { fetch.renew_leases(&url, ids).await };
    match on_leader(proposer, ids, merged).await {
        Err(NOT_YET) => {}
        outcome => return Ok(outcome?.into_iter().map(Some).collect()),
    }

    // The refusal may be due to any one lease, also of another client: forwarded batches are merged.
    let renew_alone = |id: i64| async move {
        let alone = |url| async move {
            match fetch.lease_keep_alive(&url, LeaseKeepAliveRequest { id }).await {
                Err(FetchError::Refused(LeaseRefused::NotFound)) => Ok(vec![0]),
                response => Ok(vec![response?.ttl.max(0)]),
            }
        };
        match on_leader(proposer, &[id], alone).await {
            Err(NOT_YET) => Ok((id, None)),
            outcome => outcome.map(|ttls| (id, Some(ttls[0]))),
        }
    };
    let distinct = stream::iter(BTreeSet::from_iter(ids.iter().copied()));
    let ttls: BTreeMap<i64, Option<i64>> =
        distinct.map(renew_alone).buffer_unordered(SINGLES_MAX).try_collect().await?;
    Ok(ids.iter().map(|id| ttls[id]).collect())
}

/// [`renew_here`] if this member leads, and `forward` otherwise.
async fn on_leader<F: Future<Output = Result<Vec<i64>, FetchError<LeaseRefused>>>>(
    proposer: &Proposer,
    ids: &[i64],
    forward: impl Fn(PeerUrl) -> F,
) -> Result<Vec<i64>, EtcdError> {
    let deadline = Instant::now() + proposer.cluster.config.request_timeout();
    loop {
        if proposer.cluster.raft.is_leader() {
            match renew_here(proposer, ids).await {
                Err(error) if may_pass(error) => {}
                other => return other,
            }
        } else if let Some(answer) = ask_leader(&proposer.cluster, &forward).await {
            match answer {
                Ok(ttls) => return Ok(ttls),
                Err(FetchError::Refused(LeaseRefused::ApplyTimeout)) => return Err(NOT_YET),
                Err(error) => tracing::debug!(%error, "failed to renew leases; retrying"),
            }
        }
        pause(&proposer.cluster, deadline).await?;
    }
}

/// Renews leases on this member, which must lead. Returns the TTL of each, or 0 for an unknown one.
pub(crate) async fn renew_here(proposer: &Proposer, ids: &[i64]) -> Result<Vec<i64>, EtcdError> {
    let own = &Authority::of_this_member();
    let leases = Vec::from_iter(ids.iter().copied().map(LeaseId));
    confirm(proposer, &leases).await?;

    let log = |mut checkpoints: Vec<LeaseCheckpoint>| async move {
        // The next round finds the others again.
        checkpoints.truncate((proposer.cluster.config.max_request_bytes / CHECKPOINT_BYTES).max(1));
        let proposal = Command::LeaseCheckpoint(LeaseCheckpointRequest { checkpoints });
        timeout(ENTRY_WAIT_MAX, proposer.propose(own, proposal))
            .await
            .map_err(|_| NOT_YET)?
            .map(drop)
    };
    let ttls = renew_and_log(ids, || reset_clocks(proposer, &leases), log).await?;
    proposer
        .cluster
        .metrics
        .leases_renewed
        .increment(ttls.iter().filter(|ttl| **ttl > 0).count() as u64);
    Ok(ttls)
}

/// Confirms leadership after the requests arrived: a deposed leader must not renew leases. The leases are kept alive
/// meanwhile, because the wait is not their clients' fault. That promises nothing, so it needs no confirmation.
async fn confirm(proposer: &Proposer, leases: &[LeaseId]) -> Result<(), EtcdError> {
    let cluster = &proposer.cluster;
    let mut confirmed = pin!(async {
        // Without leases, a confirmation waits only for what holds up all renewals alike.
        let others_pass = async {
            sleep(ENTRY_WAIT_MAX).await;
            proposer.reader.confirm_renewal(&[]).await
        };
        tokio::select! {
            biased;
            outcome = proposer.reader.confirm_renewal(leases) => outcome,
            Ok(()) = others_pass => Err(NOT_YET),
        }
    });

    loop {
        let _ = reset_clocks(proposer, leases).await;
        match timeout(cluster.config.heartbeat_interval, &mut confirmed).await {
            Ok(outcome) => return outcome,
            // It may have been deposed because its disk hangs, and would then never catch up.
            Err(_) if !cluster.raft.is_leader() => return Err(EtcdError::LeaderChanged),
            Err(_) => {}
        }
    }
}

async fn reset_clocks(
    proposer: &Proposer,
    leases: &[LeaseId],
) -> Result<Vec<Option<Renewed>>, EtcdError> {
    let renew = |table: &mut LeaseTable| {
        let now = proposer.consensus.lease_clock.read(proposer.consensus.runtime_now());
        leases
            .iter()
            .map(|id| table.renew(*id, now).map_err(|_| EtcdError::NotPrimaryLessor))
            .collect()
    };
    with_leases(&proposer.cluster, renew).await
}

/// The log may have a shorter remaining time for a lease, which the next leader would use. So its
/// renewal is acknowledged only when the log has the full time again. It is repeated then: a leader
/// that was elected meanwhile has started the lease with the shorter time.
async fn renew_and_log<R, L>(
    ids: &[i64],
    mut reset_clocks: impl FnMut() -> R,
    mut log: impl FnMut(Vec<LeaseCheckpoint>) -> L,
) -> Result<Vec<i64>, EtcdError>
where
    R: Future<Output = Result<Vec<Option<Renewed>>, EtcdError>>,
    L: Future<Output = Result<(), EtcdError>>,
{
    loop {
        let renewed = reset_clocks().await?;
        let checkpoints: Vec<_> = std::iter::zip(ids, &renewed)
            .filter(|(_, lease)| lease.is_some_and(|lease| lease.checkpoint_zero))
            .map(|(&id, _)| LeaseCheckpoint { id, remaining_ttl: 0 })
            .collect();
        if checkpoints.is_empty() {
            return Ok(renewed.iter().map(|lease| lease.map_or(0, |it| it.ttl_seconds)).collect());
        }
        match log(checkpoints).await {
            // A lease that was revoked meanwhile is not in the next round.
            Ok(()) | Err(EtcdError::LeaseNotFound) => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lease(checkpoint_zero: bool) -> Option<Renewed> {
        Some(Renewed { ttl_seconds: 60, checkpoint_zero })
    }

    #[tokio::test]
    async fn a_renewal_fails_if_the_leader_changed_while_its_checkpoint_was_logged() {
        let mut rounds = [Ok(vec![lease(true)]), Err(EtcdError::NotPrimaryLessor)].into_iter();
        let renewed = renew_and_log(&[1], || ready(rounds.next().unwrap()), |_| ready(Ok(())));
        assert_eq!(renewed.await, Err(EtcdError::NotPrimaryLessor));
    }

    #[tokio::test]
    async fn a_lease_that_is_revoked_meanwhile_does_not_fail_its_batch() {
        let mut rounds = [
            vec![lease(true), lease(false), lease(true)],
            vec![None, lease(false), lease(true)],
            vec![None, lease(false), lease(false)],
        ]
        .into_iter();
        let mut logged = Vec::new();
        let log = |checkpoints: Vec<LeaseCheckpoint>| {
            logged.push(checkpoints.iter().map(|checkpoint| checkpoint.id).collect::<Vec<_>>());
            ready(if logged.len() == 1 { Err(EtcdError::LeaseNotFound) } else { Ok(()) })
        };
        let ttls = renew_and_log(&[1, 2, 3], || ready(Ok(rounds.next().unwrap())), log).await;
        assert_eq!(ttls, Ok(vec![0, 60, 60]));
        assert_eq!(logged, [vec![1, 3], vec![3]]);
    }
}
