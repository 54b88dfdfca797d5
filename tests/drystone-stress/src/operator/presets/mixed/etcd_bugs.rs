//! What etcd does wrong with leases also without Drystone, and the evidence by which it is known.
//!
//! A leader that was paused goes on for a moment with its old times of leases (etcd's issue 15247).

use drystone_judge::{History, Outcome, Response};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long after a pause an etcd may not know that it was deposed.
const WAKING: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Evidence {
    /// When a paused etcd went on.
    pub(super) woken: Vec<Duration>,
    /// The terms that an etcd led, with the part of its id that begins the ids of its proposals.
    leaders: BTreeMap<u64, u64>,
}

impl Evidence {
    /// Notes the elections that an etcd has won.
    pub(super) fn read(&mut self, output: &str) {
        self.leaders.extend(output.split('"').filter_map(|text| {
            let (id, term) = text.split_once(" became leader at term ")?;
            Some((term.parse::<u64>().ok()?, u64::from_str_radix(id, 16).ok()? & 0xffff))
        }));
    }

    /// Leases whose first revoke has the id of an etcd that led only earlier terms. The expiries of
    /// Drystone have no id.
    pub(super) fn revoked_by_deposed(&self, history: &History) -> Vec<i64> {
        let mut revoked = BTreeSet::new();
        let leases = history.log.iter().filter_map(|entry| {
            let command = entry.command.as_ref()?;
            let lease = command.lease_revoke.filter(|revoke| revoked.insert(revoke.id))?.id;
            let proposer = command.header.as_ref()?.id >> 48;
            let has_led = self.leaders.range(..entry.term.0).any(|(_, id)| *id == proposer);
            (has_led && self.leaders.get(&entry.term.0) != Some(&proposer)).then_some(lease)
        });
        leases.collect()
    }

    /// Drops answers about leases that a waking etcd may have given, and the negative times that etcd
    /// gives between expiry and revoke. Returns how many.
    pub(super) fn drop_answers(&self, history: &mut History) -> u64 {
        let mut dropped = 0;
        for operation in &mut history.operations {
            let during = operation.called_at.saturating_sub(WAKING)..operation.returned_at;
            let waking = self.woken.iter().any(|at| during.contains(at));
            let doubtful = match &operation.outcome {
                Outcome::Answered(Response::LeaseKeepAlive(_)) => waking,
                Outcome::Answered(Response::LeaseTimeToLive(answer)) => {
                    waking || (answer.ttl < 0 && answer.granted_ttl > 0)
                }
                _ => false,
            };
            if doubtful {
                operation.outcome = Outcome::Unknown;
                dropped += 1;
            }
        }
        dropped
    }
}
