//! A whole cluster in one thread, from one seed: real members under simulated time, disks and
//! network, and checkers of everything they do.

#![cfg_attr(not(feature = "full"), allow(dead_code, reason = "only scripts use parts of a world"))]

mod attempt;
#[cfg(feature = "full")]
mod backup;
mod checkers;
mod clock;
#[cfg(feature = "full")]
mod deltas;
pub mod faults;
mod generate;
mod host;
mod knobs;
pub mod marks;
mod network;
mod panics;
pub mod plan;
mod random;
mod report;
mod requests;
#[cfg(feature = "full")]
mod restore;
pub mod rights;
mod rule;
mod saved_plan;
#[cfg(feature = "full")]
mod scenario;
mod shrink;
mod tally;
#[cfg(feature = "full")]
mod tenants;
mod trace;
#[cfg(feature = "full")]
mod transfers;
mod world;

pub use attempt::{Attempt, Finding, PANIC, attempt};
pub use knobs::{Birth, Knobs, Scenario};
pub use panics::capture_panics;
pub use plan::Plan;
pub use report::{Counts, Report};
pub use saved_plan::SavedPlan;
pub use shrink::{Shrunk, shrink};
pub use tally::{Passed, Tally};
pub use world::gray::GrayFailure;
pub use world::{LiveCall, LiveCluster};

/// Runs a plan and checks it.
#[must_use]
pub fn run(plan: Plan, keep_trace: bool) -> Report {
    #[cfg(feature = "full")]
    if plan.knobs.scenario != Scenario::Clients {
        return scenario::run(plan, keep_trace);
    }
    world::World::new(plan, keep_trace).with_load_rules().run()
}

/// As [`run`], without direct rounds and pauses of the hub, whatever the seed draws.
#[must_use]
pub fn run_without_load_rules(plan: Plan) -> Report {
    world::World::new(plan, false).run()
}
