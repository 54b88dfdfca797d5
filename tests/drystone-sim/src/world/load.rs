//! Drives the rules for low and high load: direct rounds, delayed syncs, and pauses of the hub.
//!
//! A run has a few dozen writes a second. So the rules are told that each entry and each response is
//! many, by a weight that the seed draws.

use super::World;
use crate::host::{Actor, Input, LoadRules};
use crate::random::{Draw as _, Purpose, stream};
use drystone_member::drive::LogInput;
use drystone_probe::mark;
use std::time::Duration;

/// Three entries fill a batch of the log.
const BATCH_WEIGHT: usize = 22;
/// The hub pauses at ten times the rate at which the load is high, and allows a longer burst.
const RESPONSE_WEIGHT: usize = 20;

impl World {
    /// Draws the weight from the seed. With 0 the rules stay off, with 1 the load is always low.
    pub(crate) fn with_load_rules(mut self) -> Self {
        self.load_weight = stream(self.seed, Purpose::Load).pick(&[0, 1, 60, 300]);
        self
    }

    /// Runs the round for a proposal or a sync at once, if the rules allow it.
    pub(super) fn run_round_or_wake(&mut self, m: usize, proposal: Option<Input>) {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &mut self.hosts[m].process else { return };
        let until_tick = process.consensus.next_tick().saturating_sub(clock);
        let is_direct = self.load_weight > 0
            && process.inbox.is_empty()
            && !process.load.is_in_round
            && process.load.direct.admit(proposal.is_some(), until_tick);
        process.inbox.extend(proposal);
        if is_direct {
            mark!("sim.round_run_directly");
            self.run_node(m);
        } else {
            self.wake(m, Actor::Node);
        }
    }

    pub(super) fn round_ended(&mut self, m: usize) {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &mut self.hosts[m].process else { return };
        let committed = process.consensus.node().committed().0 * u64::from(self.load_weight);
        process.load.is_high = process.load.direct.after_round(committed, process.persisted, clock);
        process.load.is_in_round = false;
    }

    /// Whether the log waits for more entries. If so, a timer ends the wait.
    pub(super) fn is_sync_delayed(&mut self, m: usize) -> bool {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &mut self.hosts[m].process else { return false };
        let entries: usize = process.log_inputs.iter().map(LogInput::entries).sum();
        let LoadRules { delay, delayed_entries, is_high, .. } = &mut process.load;
        let known = std::mem::replace(delayed_entries, entries);
        match delay.deadline() {
            None => delay.begin(entries * BATCH_WEIGHT, *is_high, clock),
            Some(deadline) if clock >= deadline => {
                mark!("sim.sync_delay_expired");
                delay.expired(clock);
            }
            Some(_) => {
                delay.add((entries - known) * BATCH_WEIGHT);
                if delay.deadline().is_none() {
                    mark!("sim.sync_delay_filled_the_batch");
                }
            }
        }
        let Some(deadline) = delay.deadline() else { return false };
        self.set_timer(m, Actor::Log, deadline - clock);
        true
    }

    /// The hub has no more work, after so many responses with events.
    pub(super) fn pause_hub(&mut self, m: usize, responses: usize) {
        let host = &mut self.hosts[m];
        let Some(process) = &mut host.process else { return };
        let responses = responses * usize::from(self.load_weight) * RESPONSE_WEIGHT;
        let pause = process.load.pause.after(responses, host.clock.duration(self.now));
        if !pause.is_zero() {
            process.load.hub_paused_until = self.now + host.clock.span_of(pause);
        }
    }

    /// Whether the hub pauses. If so, it runs when the pause ends.
    pub(super) fn is_hub_paused(&mut self, m: usize) -> bool {
        let Some(process) = &self.hosts[m].process else { return false };
        let left = process.load.hub_paused_until.saturating_sub(self.now);
        if left > 0 {
            mark!("sim.hub_woken_in_a_pause");
            self.set_timer(m, Actor::Hub, Duration::from_micros(left));
        }
        left > 0
    }
}
