//! The report of a run.

use drystone_judge::Violation;
use std::collections::BTreeMap;
use std::time::Duration;

/// The report of a run.
#[derive(Debug)]
pub struct Report {
    /// The plan's seed.
    pub seed: u64,
    /// Hash of everything that happened, in order.
    pub trace_hash: u64,
    /// Things that happened.
    pub events: u64,
    /// Time that passed in the simulation.
    pub simulated: Duration,
    /// What must not have happened; empty for a clean run.
    pub violations: Vec<Violation>,
    /// How much of everything there was.
    pub counts: Counts,
    /// Marks that were passed, each with how often.
    pub marks: BTreeMap<&'static str, u64>,
    /// The trace, if it was kept.
    pub trace: Vec<String>,
}

impl Report {
    /// True when no checker found a violation.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }
}

macro_rules! counts {
    ($($field:ident: $name:literal,)*) => {
        /// How much of everything there was in one run, or in many.
        #[derive(Clone, Debug, Default)]
        pub struct Counts {
            $(#[doc = $name] pub $field: u64,)*
            /// Faults by kind.
            pub faults: BTreeMap<&'static str, u64>,
        }

        impl Counts {
            /// Adds those of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$field += other.$field;)*
                for (kind, count) in &other.faults {
                    *self.faults.entry(kind).or_default() += count;
                }
            }

            /// All numbers but the faults, with their names.
            #[must_use]
            pub fn numbers(&self) -> Vec<(&'static str, u64)> {
                vec![$(($name, self.$field)),*]
            }
        }
    };
}

counts! {
    operations: "operations",
    answered: "answered",
    refused: "refused",
    turned_away: "turned away",
    unknown: "outcome unknown",
    streams: "watch streams",
    watch_requests: "watch requests",
    watch_responses: "watch responses",
    watch_events: "watch events",
    entries: "entries applied",
    messages: "messages",
    messages_lost: "messages lost",
    messages_doubled: "messages doubled",
    syncs: "syncs",
    flushes: "flushes",
    leaders: "leaders elected",
    snapshots: "snapshots installed",
    starts: "starts",
    starts_refused: "starts refused",
    crashes: "crashes",
    stops: "stops by themselves",
    searched: "histories searched",
    joined: "members added",
    promoted: "learners promoted",
    removed: "members removed",
    without_majority: "runs left without a majority",
}

impl Counts {
    pub(crate) fn fault(&mut self, kind: &'static str) {
        *self.faults.entry(kind).or_default() += 1;
    }

    /// Faults of all kinds.
    #[must_use]
    pub fn faults_in_all(&self) -> u64 {
        self.faults.values().sum()
    }
}
