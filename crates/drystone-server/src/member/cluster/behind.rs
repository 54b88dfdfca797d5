//! Notices that this member has stopped applying entries while the cluster goes on committing them.
//!
//! Raft does not tell it, because a leader stops sending to a follower that does not acknowledge. But each peer asks
//! for digests every second in which it has applied something, and that request has its newest revision.

use super::Cluster;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A rise proves commits for at most so long before it. If the whole cluster stalls, some members resume a moment
/// before the others, and the stall must not count against those.
const EVIDENCE_MAX: Duration = Duration::from_secs(2);

/// This member's progress. Any change shows that it is still working.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Own {
    applied: u64,
    /// Within a large entry, a large message or a snapshot.
    partial: [u64; 2],
}

#[derive(Debug, Default)]
pub(super) struct Behind {
    own: Own,
    /// The highest revision of any peer, and when it last rose.
    peers: (i64, Duration),
    /// For how long the peers have advanced while this member has not.
    evidence: Duration,
    /// The applied index at which it was left behind. Only applying more ends that, so clients do not return while it
    /// receives a snapshot that it may never install.
    left_at: Option<u64>,
}

impl Behind {
    /// A peer has applied `revision`, which this member has not.
    fn observe(&mut self, revision: i64, own: Own, now: Duration, patience: Duration) {
        if revision <= self.peers.0 {
            return;
        }

        let (_, rose_at) = std::mem::replace(&mut self.peers, (revision, now));
        self.evidence = if std::mem::replace(&mut self.own, own) == own {
            self.evidence + now.saturating_sub(rose_at).min(EVIDENCE_MAX)
        } else {
            Duration::ZERO
        };
        if self.evidence >= patience && self.left_at.replace(own.applied) != Some(own.applied) {
            tracing::warn!(
                "this member has stopped applying entries while the cluster commits them; ending \
                 watches that require a leader, so that their clients use another member"
            );
        }
    }
}

impl Cluster {
    pub(crate) fn peer_has_applied(&self, revision: i64) {
        // Installing a snapshot shows no progress, but it is work.
        if revision <= self.revision() || self.own_keys().is_none() {
            return;
        }

        // What arrives is no progress if the member cannot write or apply what it has already.
        let stalled = *self.raft.stalled_ticks.lock();
        let is_hung = self.time_of_ticks(stalled.log.max(stalled.apply)) >= EVIDENCE_MAX;
        let arrived = match self.transport.get() {
            Some(transport) if !is_hung => transport.large_message_bytes(),
            _ => 0,
        };
        let partial = [self.view().apply_progress.load(Ordering::Relaxed), arrived];
        let own = Own { applied: self.applied.index(), partial };
        self.behind.lock().observe(revision, own, self.now(), self.config.request_timeout());
    }

    /// Whether this member has applied nothing for a request timeout during which its peers have.
    pub(crate) fn is_left_behind(&self) -> bool {
        self.behind.lock().left_at == Some(self.applied.index())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a member is left behind after its peers' revision has risen at each of these seconds.
    fn is_left(rises: impl IntoIterator<Item = u64>, own: impl Fn(u64) -> Own) -> bool {
        let mut behind = Behind::default();
        for (revision, second) in (10..).zip(rises) {
            for _peer in 0..2 {
                let now = Duration::from_secs(second);
                behind.observe(revision, own(second), now, Duration::from_secs(7));
            }
        }
        behind.left_at == Some(behind.own.applied)
    }

    #[test]
    fn only_a_member_that_stands_still_while_its_peers_advance_is_left_behind() {
        let stopped = |_| Own { applied: 5, partial: [0, 0] };
        assert!(!is_left(1..=7, stopped));
        assert!(is_left(1..=8, stopped));
        assert!(is_left([10, 20, 30, 40, 50], stopped), "writes may be rare");
        assert!(!is_left([1, 600, 601, 602], stopped), "the whole cluster has stalled");

        assert!(!is_left(1..60, |second| Own { applied: second / 5, partial: [0, 0] }));
        assert!(!is_left(1..60, |second| Own { applied: 5, partial: [0, second] }));
    }

    #[test]
    fn only_applying_ends_it() {
        let receives_late = |second: u64| Own { applied: 5, partial: [0, second.max(20)] };
        assert!(is_left(1..60, receives_late));
        assert!(!is_left(1..23, |second| Own { applied: second.max(20), partial: [0, 0] }));
    }
}
