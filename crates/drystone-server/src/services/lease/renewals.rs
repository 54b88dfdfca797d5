//! Renewals of leases. Those that have arrived on a stream form a batch, which takes one check of
//! permissions, one forward to the leader and one confirmation of its leadership.
//!
//! Nothing here runs on the apply thread, which other clients can keep busy for longer than a TTL.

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
use drystone_machine::{Call, LeaseTable, Renewed};
use drystone_peer::RENEWALS_MAX;
use drystone_types::LeaseId;
use futures::stream::{Stream, StreamExt as _};
use std::future::ready;
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Code, Status, Streaming};

/// Batches of one stream that are in progress at the same time. If one waits, the later ones still keep their
/// leases alive.
const BATCHES_MAX: usize = 16;
/// Pause before the leases are tried again while another thread has them locked.
const LOCK_PAUSE: Duration = Duration::from_millis(1);
/// The most bytes of a log entry that the checkpoint of one lease takes, with a margin.
const CHECKPOINT_BYTES: usize = 32;

/// Answers the requests of a stream in their order. The first error ends it.
pub(super) fn serve(
    LeaseService { proposer, authorizer, .. }: LeaseService,
    caller: Caller,
    requests: Streaming<LeaseKeepAliveRequest>,
) -> impl Stream<Item = Result<LeaseKeepAliveResponse, Status>> + Send {
    let metrics = proposer.cluster.metrics.clone();
    let ids = requests.scan((), move |(), request| {
        if request.as_ref().is_err_and(|broken| broken.code() != Code::Cancelled) {
            metrics.stream_broke("lease-keepalive");
        }
        ready(request.ok().map(|request| request.id))
    });
    let answer = move |ids: Vec<i64>| {
        let proposer = proposer.clone();
        let authorizer = authorizer.clone();
        let caller = caller.clone();
        async move {
            // The header has the revision of the contacted member before the renewal, as in etcd.
            let header = proposer.cluster.header(proposer.cluster.revision());
            let renewed = renew_permitted(&authorizer, &proposer, &caller, &ids).await;
            let (ttls, error) = renewed.unwrap_or_else(|error| (Vec::new(), Some(error)));
            let response = move |(id, ttl)| LeaseKeepAliveResponse { header, id, ttl };
            (ids.into_iter().zip(ttls).map(response), error)
        }
    };
    let mut batches = ids.ready_chunks(RENEWALS_MAX).map(answer).buffered(BATCHES_MAX).boxed();
    async_stream::stream! {
        while let Some((responses, error)) = batches.next().await {
            for response in responses {
                yield Ok(response);
            }
            if let Some(error) = error {
                yield Err(error.into());
                return;
            }
        }
    }
}

/// Renews the leases up to the first that the caller may not renew. Returns their TTLs, and that denial.
async fn renew_permitted(
    authorizer: &Authorizer,
    proposer: &Proposer,
    caller: &Caller,
    ids: &[i64],
) -> Result<(Vec<i64>, Option<EtcdError>), EtcdError> {
    let mut is_retry = false;
    loop {
        // This check does not depend on the lease.
        let request = LeaseKeepAliveRequest::default();
        let (_, authority) = authorizer.authorize_current(caller, request).await?.into_parts();
        let (in_store, denied) = permitted(&proposer.cluster, &authority, ids).await;
        let ttls = renew_all(proposer, &in_store).await?;

        if ttls.contains(&0) && authorizer.has_tenant_changed(&authority).await? {
            continue;
        }
        if is_retry || !ttls.contains(&0) || !authorizer.has_missed_tenant(&authority).await {
            return Ok((ttls, denied));
        }
        is_retry = true;
    }
}

/// The ids that leases have in the store, up to the first that the caller may not renew, and why not. It must be
/// allowed to write all keys that are attached to a lease. For a tenant, the lease of another is 0, which no lease is.
async fn permitted(
    cluster: &Cluster,
    authority: &Authority,
    ids: &[i64],
) -> (Vec<i64>, Option<EtcdError>) {
    if let Some(tenant) = authority.tenant() {
        let in_store = |leases: &mut LeaseTable| {
            let ids = ids.iter().map(|id| tenant.translate_lease(*id));
            ids.map(|id| if leases.is_of_another(tenant, LeaseId(id)) { 0 } else { id }).collect()
        };
        return (with_leases(cluster, in_store).await, None);
    }

    let Some(who) = authority.who() else { return (ids.to_vec(), None) };
    let auth = cluster.auth();
    let first_denial = |leases: &mut LeaseTable| {
        ids.iter().enumerate().find_map(|(at, &id)| {
            let call = Call::LeaseKeepAlive(&LeaseKeepAliveRequest { id });
            Some((at, leases.permit(&auth, Some(who), &call).err()?))
        })
    };
    match with_leases(cluster, first_denial).await {
        Some((at, error)) => (ids[..at].to_vec(), Some(error)),
        None => (ids.to_vec(), None),
    }
}

/// Never blocks the thread, which may also be the one that sends heartbeats.
async fn with_leases<T>(cluster: &Cluster, work: impl FnOnce(&mut LeaseTable) -> T) -> T {
    loop {
        let leases = cluster.view().leases.clone();
        if let Some(mut table) = leases.try_lock() {
            return work(&mut table);
        }
        tokio::time::sleep(LOCK_PAUSE).await;
    }
}

/// Renews a lease on the leader, which may be another member. `None` for an unknown lease.
pub(crate) async fn renew(proposer: &Proposer, id: LeaseId) -> Result<Option<i64>, EtcdError> {
    Ok(renew_all(proposer, &[id.0]).await?.pop().filter(|ttl| *ttl > 0))
}

/// [`renew_here`] on the leader, which may be another member.
async fn renew_all(proposer: &Proposer, ids: &[i64]) -> Result<Vec<i64>, EtcdError> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let forward = |url| async move { proposer.cluster.fetch.renew_leases(&url, ids).await };
    let deadline = Instant::now() + proposer.cluster.config.request_timeout();
    loop {
        if proposer.cluster.raft.is_leader() {
            match renew_here(proposer, ids).await {
                Err(error) if may_pass(error) => {}
                other => return other,
            }
        } else if let Some(answer) = ask_leader(&proposer.cluster, forward).await {
            match answer {
                Ok(ttls) => return Ok(ttls),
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
        proposer.propose(own, proposal).await.map(drop)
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
    let mut confirmed = pin!(proposer.reader.confirm_renewal(leases));
    loop {
        let _ = reset_clocks(proposer, leases).await;
        match tokio::time::timeout(cluster.config.heartbeat_interval, &mut confirmed).await {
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
        let now = proposer.consensus.lease_clock.read(proposer.consensus.now());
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
