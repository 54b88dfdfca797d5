//! One run of a plan, with panics caught, and with a mutant if one is given.

use crate::panics;
use crate::plan::Plan;
use crate::report::Report;
use drystone_judge::Violation;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The name under which panics are reported.
pub const PANIC: &str = "panic";

/// What was found wrong in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The checker that found it, or [`PANIC`]. Saved plans have the field under this name.
    pub judge: String,
    /// Which rule was broken; of a panic the file that it came from.
    pub rule: String,
    /// What was seen, and what should have been.
    pub text: String,
}

impl Finding {
    /// A panic, by its message, which begins with the file that it came from.
    fn panic(text: String) -> Self {
        let rule = text.split(':').next().unwrap_or_default().to_owned();
        Self { judge: PANIC.to_owned(), rule, text }
    }

    /// True when both are of the same checker and rule.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        (&self.judge, &self.rule) == (&other.judge, &other.rule)
    }
}

impl From<&Violation> for Finding {
    fn from(violation: &Violation) -> Self {
        if violation.judge == PANIC {
            return Self::panic(violation.text.clone());
        }
        let judge = violation.judge.to_owned();
        let rule = violation.rule.to_owned();
        Self { judge, rule, text: violation.text.clone() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.judge, self.rule, self.text)
    }
}

/// The result of an attempt.
#[derive(Debug)]
pub struct Attempt {
    /// The plan's seed.
    pub seed: u64,
    /// The first thing that was wrong.
    pub finding: Option<Finding>,
    /// The run's report; `None` if a checker panicked.
    pub report: Option<Report>,
}

impl Attempt {
    /// The hash of what happened; 0 if a checker panicked.
    #[must_use]
    pub fn trace_hash(&self) -> u64 {
        self.report.as_ref().map_or(0, |report| report.trace_hash)
    }
}

/// Runs a plan, with a mutant or without, and catches panics.
///
/// Marks and mutants are thread-local: attempts in several threads do not affect each other.
#[must_use]
pub fn attempt(plan: Plan, mutant: Option<&'static str>, keep_trace: bool) -> Attempt {
    let seed = plan.seed;
    let _ = drystone_probe::take_marks();
    drystone_probe::set_mutant(mutant);
    let outcome = catch_unwind(AssertUnwindSafe(|| crate::run(plan, keep_trace)));
    drystone_probe::set_mutant(None);
    match outcome {
        Ok(report) => {
            let finding = report.violations.first().map(Finding::from);
            Attempt { seed, finding, report: Some(report) }
        }
        Err(payload) => {
            let finding = Finding::panic(panics::caught(payload.as_ref()));
            Attempt { seed, finding: Some(finding), report: None }
        }
    }
}
