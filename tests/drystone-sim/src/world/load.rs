//! Drives direct rounds and pauses of the hub.
//!
//! A run has a few dozen writes a second. So the hub is told that each response is
//! many, by a weight that the seed draws.

use super::World;
use crate::host::{Actor, Input};
use crate::random::{Draw as _, Purpose, stream};
use drystone_probe::mark;
use std::time::Duration;

/// With the greater weights, a few dozen responses make the hub pause.
const RESPONSE_WEIGHT: usize = 20;

impl World {
    /// Draws the weight from the seed. With 0 the rules stay off, with 1 the hub never pauses.
    pub(crate) fn with_load_rules(mut self) -> Self {
        self.load_weight = stream(self.seed, Purpose::Load).pick(&[0, 1, 60, 300]);
        self
    }

    /// Runs the round for a proposal, a message or a sync at once, unless one is running.
    pub(super) fn run_round_or_wake(&mut self, m: usize, input: Input) {
        let Some(process) = &mut self.hosts[m].process else { return };
        process.inbox.push(input);
        if self.load_weight > 0 && !process.load.is_in_round {
            mark!("sim.round_run_directly");
            self.run_node(m);
        } else {
            self.wake(m, Actor::Node);
        }
    }

    pub(super) fn round_ended(&mut self, m: usize) {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &mut self.hosts[m].process else { return };
        process.inbox.settled(
            process.consensus.node().settled(),
            process.leadership.is_leader,
            clock,
        );
        process.load.is_in_round = false;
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
