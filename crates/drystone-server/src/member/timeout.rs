//! Which error a client gets whose proposal timed out. Operators use these texts to find a failed
//! leader or a broken network.

use crate::member::cluster::Cluster;
use drystone_api::errors::EtcdError;
use drystone_types::MemberId;
use std::time::Duration;
use tokio::time::Instant;

/// The leader when the proposal timed out, and whether it was reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaderContact {
    /// There was none all the time, so the proposal never left this member.
    Never,
    /// There is none any more.
    Lost,
    /// The leader was reachable all the time; if it is this member, a majority was.
    Reached,
    Cut,
}

/// The error for a proposal that began at `began`, if the leader was elected at `elected`. Both are
/// times since this member's start (etcd's `parseProposeCtxErr`).
fn reason(
    began: Duration,
    elected: Duration,
    election_timeout: Duration,
    leader: LeaderContact,
) -> EtcdError {
    let lost = elected.saturating_sub(2 * election_timeout);
    match leader {
        _ if lost < began && began < elected => EtcdError::TimeoutDueToLeaderFail,
        // etcd's Go client repeats any call after this error, also a write.
        LeaderContact::Never => EtcdError::ContextDeadlineExceeded,
        LeaderContact::Cut => EtcdError::TimeoutDueToConnectionLost,
        LeaderContact::Lost | LeaderContact::Reached => EtcdError::Timeout,
    }
}

/// The error for a proposal that began at `began` and was not applied in time. `rounds_before` was
/// `rounds_with_leader` then.
pub(crate) fn timeout_error(cluster: &Cluster, began: Instant, rounds_before: u64) -> EtcdError {
    let elected = cluster.raft.elected_at();
    let leader = match cluster.raft.leader() {
        None if cluster.raft.rounds_with_leader() == rounds_before => LeaderContact::Never,
        None => LeaderContact::Lost,
        Some(leader) if reached_since(cluster, leader, began) => LeaderContact::Reached,
        Some(_) => LeaderContact::Cut,
    };
    let began = began.saturating_duration_since(cluster.origin);
    reason(began, elected, cluster.config.election_timeout(), leader)
}

fn reached_since(cluster: &Cluster, leader: MemberId, began: Instant) -> bool {
    let reached = |id: MemberId| {
        id == cluster.member
            || cluster.connected_since(id).is_some_and(|since| since <= began.into_std())
    };
    if leader != cluster.member {
        return reached(leader);
    }
    let membership = cluster.membership();
    let mut voters = 0;
    let mut in_reach = 0;
    for member in membership.members().filter(|member| !member.is_learner) {
        voters += 1;
        in_reach += usize::from(reached(member.member_id()));
    }
    in_reach > voters / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_names_its_cause() {
        let error = |began, elected, leader| {
            let seconds = Duration::from_secs;
            reason(seconds(began), seconds(elected), seconds(1), leader)
        };
        // The leader was elected at 10, and the one before it was lost at 8.
        for leader in [LeaderContact::Never, LeaderContact::Cut, LeaderContact::Reached] {
            assert_eq!(error(9, 10, leader), EtcdError::TimeoutDueToLeaderFail);
        }
        for began in [7, 8, 10, 11] {
            assert_eq!(error(began, 10, LeaderContact::Reached), EtcdError::Timeout);
            assert_eq!(error(began, 10, LeaderContact::Lost), EtcdError::Timeout);
            assert_eq!(error(began, 10, LeaderContact::Cut), EtcdError::TimeoutDueToConnectionLost);
            assert_eq!(error(began, 10, LeaderContact::Never), EtcdError::ContextDeadlineExceeded);
        }
    }
}
