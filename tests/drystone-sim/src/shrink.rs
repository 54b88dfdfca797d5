//! A failing plan made small: the fewest steps, the smallest cluster and the calmest network
//! that still fail in the same way.
//!
//! Steps go first, by delta debugging (Zeller and Hildebrandt, IEEE TSE 2002). A plan with a
//! step less draws other delays from then on, so a smaller plan may fail with another seed only:
//! each is tried with a few.

use crate::knobs::Knobs;
use crate::plan::{Op, Plan, Step, What};
use serde_json::{Value, json};

/// Seeds that each smaller plan is tried with.
const SEEDS: u64 = 3;
/// Time after the last step that a plan keeps, if it can do with so little.
const REST_MS: u64 = 500;

/// What [`shrink`] came to.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The smallest plan that still fails.
    pub plan: Plan,
    /// How many runs that took.
    pub runs: usize,
}

/// Makes a plan smaller as long as it fails in the same way by `still_fails`, in at most
/// `runs_max` runs. The plan itself must fail; it comes back as it is when nothing smaller does.
pub fn shrink(plan: Plan, runs_max: usize, still_fails: impl FnMut(&Plan) -> bool) -> Shrunk {
    let mut shrinker = Shrinker { best: plan, runs: 0, runs_max, still_fails };
    loop {
        let before = shrinker.best.clone();
        shrinker.fewer_requests();
        shrinker.fewer_steps();
        shrinker.simpler_knobs();
        shrinker.simpler_steps();
        if shrinker.best == before || shrinker.is_spent() {
            return Shrunk { plan: shrinker.best, runs: shrinker.runs };
        }
    }
}

struct Shrinker<F> {
    best: Plan,
    runs: usize,
    runs_max: usize,
    still_fails: F,
}

impl<F: FnMut(&Plan) -> bool> Shrinker<F> {
    fn is_spent(&self) -> bool {
        self.runs >= self.runs_max
    }

    /// Takes a smaller plan if it fails with its seed or one of a few others.
    fn take(&mut self, plan: Plan) -> bool {
        if plan == self.best {
            return false;
        }
        for other in 0..SEEDS {
            if self.is_spent() {
                return false;
            }
            let seed = if other == 0 { plan.seed } else { other };
            let plan = Plan { seed, ..plan.clone() };
            self.runs += 1;
            if (self.still_fails)(&plan) {
                self.best = plan;
                return true;
            }
        }
        false
    }

    /// Leaves out whole kinds of requests, which are most of a plan.
    fn fewer_requests(&mut self) {
        let kinds: [fn(&Op) -> bool; 4] = [
            |op| matches!(op, Op::Txn(_) | Op::Range(_) | Op::Watch { .. } | Op::Delete { .. }),
            |op| matches!(op, Op::Txn(_)),
            |op| matches!(op, Op::Range(_)),
            |op| matches!(op, Op::Watch { .. }),
        ];
        for is_dropped in kinds {
            let mut plan = self.best.clone();
            plan.steps.retain(|step| !matches!(&step.what, What::Ask(ask) if is_dropped(&ask.op)));
            self.take(plan);
        }
    }

    /// Leaves out runs of steps, long ones first.
    fn fewer_steps(&mut self) {
        let mut chunk = self.best.steps.len().div_ceil(2).max(1);
        loop {
            let mut at = 0;
            let mut fewer = false;
            while at < self.best.steps.len() && !self.is_spent() {
                let mut plan = self.best.clone();
                let end = (at + chunk).min(plan.steps.len());
                plan.steps.drain(at..end);
                if self.take(plan) {
                    fewer = true;
                } else {
                    at = end;
                }
            }
            if self.is_spent() || (chunk == 1 && !fewer) {
                return;
            }
            chunk = chunk.div_ceil(2);
        }
    }

    fn simpler_knobs(&mut self) {
        let last_ms = self.best.steps.last().map_or(0, |step| step.at_ms);
        self.tweak(|knobs| knobs.duration_ms = knobs.duration_ms.min(last_ms + REST_MS));
        for members in [1, 3] {
            self.tweak(|knobs| knobs.members = knobs.members.min(members));
        }
        for clients in [1, 2, 3] {
            self.tweak(|knobs| knobs.clients = knobs.clients.min(clients));
        }
        // A setting at its default does not matter for the failure.
        let Value::Object(mut usual) = json!(Knobs::default()) else { return };
        usual.retain(|name, _| {
            !["scenario", "duration_ms", "members", "clients"].contains(&&**name)
        });
        let usual = Vec::from_iter(usual);
        for group in usual.chunks(usual.len()).chain(usual.chunks(8)).chain(usual.chunks(1)) {
            let mut knobs = json!(self.best.knobs);
            group.iter().for_each(|(name, value)| knobs[name] = value.clone());
            self.tweak(|it| *it = serde_json::from_value(knobs).expect("the types are unchanged"));
        }
    }

    fn tweak(&mut self, change: impl FnOnce(&mut Knobs)) {
        let mut plan = self.best.clone();
        change(&mut plan.knobs);
        self.take(plan);
    }

    fn simpler_steps(&mut self) {
        for at in 0..self.best.steps.len() {
            for simpler in simpler(&self.best.steps[at]) {
                let mut plan = self.best.clone();
                plan.steps[at] = simpler;
                self.take(plan);
            }
        }
        // All at half the time.
        loop {
            let mut plan = self.best.clone();
            plan.steps.iter_mut().for_each(|step| step.at_ms /= 2);
            if !self.take(plan) {
                return;
            }
        }
    }
}

/// The same step with less to it.
fn simpler(step: &Step) -> Vec<Step> {
    let What::Ask(ask) = &step.what else { return Vec::new() };
    let mut with = Vec::new();
    let mut add = |change: &dyn Fn(&mut crate::plan::Ask)| {
        let mut ask = ask.clone();
        change(&mut ask);
        with.push(Step { what: What::Ask(ask), ..step.clone() });
    };
    add(&|ask| ask.client = 0);
    add(&|ask| ask.member = 0);
    add(&|ask| ask.retries = 0);
    with
}

#[cfg(test)]
mod tests;
