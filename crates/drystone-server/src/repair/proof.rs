//! Shows a damaged member that it can count on this one.

use super::scan::scan_log;
use crate::auth::access::Authority;
use crate::member::proposer::Proposer;
use drystone_peer::CommitProof;
use tokio::sync::Semaphore;

/// Proofs at a time: each reads the whole log.
pub(crate) const PROOFS_MAX: usize = 3;

/// Commits an entry that changes nothing. An entry is applied only after this member has synced it, so
/// the answer shows that its log and its store work, and that it has every earlier entry.
pub(crate) async fn prove_commit(
    proposer: &Proposer,
    proofs: &Semaphore,
) -> Result<CommitProof, String> {
    let cluster = &proposer.cluster;
    let _permit = proofs.try_acquire().map_err(|_| "too many members ask at once")?;
    // One fault may have damaged the logs of several members, which their scans find at different times.
    if !scan_log(cluster).await {
        return Err("this member cannot read its log".to_owned());
    }
    let term = cluster.status.term();
    let leader = cluster.status.leader().ok_or("there is no leader")?;
    if !cluster.can_be_counted_on() {
        return Err(format!("this member is {}, or does not serve", cluster.health().name()));
    }
    let proposed = proposer.propose(&Authority::of_this_member(), cluster.own_attributes()).await;
    proposed.map_err(|error| error.to_string())?;
    if cluster.status.term() != term || !cluster.can_be_counted_on() {
        return Err("the leader or the state of this member has changed".to_owned());
    }
    Ok(CommitProof {
        member: cluster.member.0,
        leader: leader.0,
        history: cluster.history().id().0,
        revision: cluster.revision(),
        store_bytes: cluster.store_size().allocated_bytes,
    })
}
