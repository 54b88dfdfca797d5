//! What a run counted and measured.

use super::schedule::Kind;
use crate::counts::{Counts, REVOKES, spread};
use crate::recorder::Recorder;
use drystone_judge::{Committed, History};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Figures of one run; [`fmt::Display`] prints them as tables.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// Which server.
    pub program: String,
    /// Seed of the faults and of what clients chose.
    pub seed: u64,
    /// Time of the load.
    pub took: Duration,
    /// Time of the checkers.
    pub checked: Duration,
    /// Faults injected, of each kind.
    pub faults: BTreeMap<Kind, u64>,
    /// Members that stopped with an error under a fault, of each kind.
    pub stops: BTreeMap<Kind, u64>,
    /// Rounds of faults after which the cluster served again.
    pub rounds: u64,
    /// From the end of a round's faults until every member answered and writes were
    /// acknowledged.
    pub recoveries: Vec<Duration>,
    /// The longest time without an acknowledged write, for each round.
    pub gaps: Vec<Duration>,
    /// File systems that recovered their journal after a power cut.
    pub journals: usize,
    /// Faults in which a sync did fail.
    pub syncs_failed: u64,
    /// Syncs that were delayed.
    pub syncs_slowed: u64,
    /// Counts of the load.
    pub counts: Counts,
    /// Committed entries of the log.
    pub entries: usize,
    /// Leases that expired.
    pub expiries: usize,
}

impl Figures {
    /// Kinds that never came.
    pub fn missing(&self) -> Vec<Kind> {
        Kind::ALL.into_iter().filter(|kind| !self.faults.contains_key(kind)).collect()
    }

    /// Counts what a history holds.
    pub(super) fn count(&mut self, history: &History, recorder: &Recorder) {
        self.counts.count(history, recorder);
        self.entries = history.log.len();
        let revokes = |entry: &&Committed| {
            entry.command.as_ref().is_some_and(|command| command.lease_revoke.is_some())
        };
        let requested = usize::try_from(self.counts.answered(REVOKES)).unwrap_or(0);
        self.expiries = history.log.iter().filter(revokes).count().saturating_sub(requested);
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| fault | times | members that stopped with an error |")?;
        writeln!(f, "| --- | --- | --- |")?;
        for kind in Kind::ALL {
            let of = |counts: &BTreeMap<Kind, u64>| counts.get(&kind).copied().unwrap_or(0);
            writeln!(f, "| {kind} | {} | {} |", of(&self.faults), of(&self.stops))?;
        }
        writeln!(f, "\n{}", self.counts)?;
        let rows = [
            ("figure", "value".to_owned()),
            ("---", "---".to_owned()),
            ("server", self.program.clone()),
            ("seed", self.seed.to_string()),
            ("time", format!("{:.1?}, and {:.1?} to check", self.took, self.checked)),
            ("faults", self.faults.values().sum::<u64>().to_string()),
            ("rounds", self.rounds.to_string()),
            ("until all members serve again, after a round", spread(&self.recoveries)),
            ("no write acknowledged, in a round", spread(&self.gaps)),
            ("journals recovered after power cuts", self.journals.to_string()),
            (
                "syncs failed, syncs delayed",
                format!("{}, {}", self.syncs_failed, self.syncs_slowed),
            ),
            ("leases that expired", self.expiries.to_string()),
            ("entries of the log", self.entries.to_string()),
        ];
        for (name, value) in rows {
            writeln!(f, "| {name} | {value} |")?;
        }
        for (name, value) in self.counts.rows() {
            writeln!(f, "| {name} | {value} |")?;
        }
        Ok(())
    }
}
