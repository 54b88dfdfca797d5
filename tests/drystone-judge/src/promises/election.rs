//! What the candidates of a Kubernetes election believe.

use super::Promise::OneLockHolder;
use crate::Violation;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The candidates for one Lease object. No etcd lease tells a leader that it was replaced. It leads until its own
/// clock says that its last renewal is too old.
#[derive(Debug, Default)]
pub struct Election {
    /// By candidate, the time that its last renewal covers.
    terms: BTreeMap<usize, Range<Duration>>,
}

impl Election {
    /// Checks a successful write of the Lease, with which the candidate leads during this `term`.
    pub fn lead(&mut self, candidate: usize, term: Range<Duration>) -> Result<(), Violation> {
        self.terms.insert(candidate, term.clone());
        for (other, held) in self.terms.iter().filter(|(other, _)| **other != candidate) {
            let both = term.end.min(held.end).saturating_sub(term.start.max(held.start));
            require!(
                both.is_zero(),
                OneLockHolder,
                "candidates {candidate} and {other} both lead through a Lease object for {both:.1?}"
            );
        }
        Ok(())
    }

    /// Call this before the candidate releases the Lease.
    pub fn resign(&mut self, candidate: usize) {
        self.terms.remove(&candidate);
    }
}
