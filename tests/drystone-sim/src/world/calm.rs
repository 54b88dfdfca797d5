//! A leader that works stays: it loses its role only to a recent fault, a command, a priority or its own removal.

use super::World;
use super::gray::REST_TIMEOUTS;
use crate::clock::Micros;
use crate::report::Counts;

/// How many reasons for an election the run has had, and when the last one was seen.
#[derive(Debug, Default)]
pub(super) struct Calm {
    events: u64,
    pub(super) since: Micros,
}

impl World {
    /// Call it at each tick.
    pub(super) fn note_disturbances(&mut self) {
        let Counts { starts, crashes, stops, joined, promoted, removed, .. } = self.counts;
        let members = starts + crashes + stops + joined + promoted + removed;
        let events = members + self.counts.faults_in_all();
        if std::mem::replace(&mut self.calm.events, events) != events {
            self.calm.since = self.now;
        }
    }

    /// Checks that `m`, which has just stopped leading, had a reason.
    pub(super) fn check_cause(&mut self, m: usize) {
        self.note_disturbances();
        // The judge checks these drills.
        if self.settle.gray.is_some() {
            return;
        }

        let hosts = self.hosts.iter().flat_map(|host| {
            [host.paused_until, host.slow_disk.1, host.slow_apply.1, host.hung_disk.end]
        });
        let calm_since = hosts.fold(self.calm.since.max(self.network.faulty_until()), Micros::max);
        let is_recent = self.now < calm_since.saturating_add(REST_TIMEOUTS * self.election());

        let Some(process) = &self.hosts[m].process else { return };
        let membership = process.apply.machine().membership();
        let (priorities, voters) =
            (membership.priorities().current(), membership.conf_state().voters);
        let is_outranked =
            voters.iter().any(|id| priorities.of(*id) > priorities.of(self.hosts[m].id));
        if !is_recent && !is_outranked && !process.is_quarantined() {
            let text =
                format!("at {} us m{m} stops leading, in calm since {calm_since} us", self.now);
            self.checkers.add_violation("liveness", "a leader change has a cause", text);
        }
    }
}
