//! The two guarantees for gray failures: a healthy majority serves, and no lease is lost through the
//! cluster's own delay.
//!
//! These rules are about time, so a [`Record`] also has the faults that were injected, and the stalls
//! of the machine that ran the test. A stall extends every deadline that it overlaps. [`Findings`]
//! counts the checks, which shows when stalls have left nothing to check.
//!
//! The rules assume that each client sends a request several times per election timeout, whether or
//! not its earlier requests have been answered.

mod leases;
mod record;
mod service;

pub use record::{Call, Conditions, Lease, Phase, Record, Slack, Span, Voter};

use crate::Verdict;
use std::collections::BTreeMap;
use std::fmt;

/// The result of [`check`].
#[derive(Debug, Default)]
pub struct Findings {
    /// The violations.
    pub verdict: Verdict,
    /// For each rule, how many phases, leases or requests could have broken it.
    pub checked: BTreeMap<&'static str, u64>,
}

impl Findings {
    fn count(&mut self, rule: &'static str) {
        *self.checked.entry(rule).or_default() += 1;
    }

    fn add(&mut self, rule: &'static str, text: fmt::Arguments<'_>) {
        self.verdict.add("liveness", rule, text);
    }
}

/// Checks all rules. The crate's README lists them.
#[must_use]
pub fn check(record: &Record) -> Findings {
    let mut findings = Findings::default();
    service::check(record, &mut findings);
    leases::check(record, &mut findings);
    findings
}
