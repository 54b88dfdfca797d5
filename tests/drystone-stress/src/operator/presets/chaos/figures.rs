//! What a run counted and measured.

use super::schedule::Kind;
use crate::counts::{REVOKES, spread};
use crate::report::Report;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(crate) struct Figures {
    /// Faults injected, of each kind.
    pub(crate) faults: BTreeMap<Kind, u64>,
    /// Members that stopped with an error under a fault, of each kind.
    pub(crate) stops: BTreeMap<Kind, u64>,
    /// From the end of a round's faults until every member answered and writes were
    /// acknowledged.
    pub(crate) recoveries: Vec<Duration>,
    /// The longest time without an acknowledged write, for each round.
    pub(crate) gaps: Vec<Duration>,
    /// File systems that recovered their journal after a power cut.
    pub(crate) journals: usize,
    /// Faults in which a sync did fail.
    pub(crate) syncs_failed: u64,
    /// Syncs that were delayed.
    pub(crate) syncs_slowed: u64,
}

impl Figures {
    /// Also warns about the kinds of faults that were never injected.
    pub(crate) fn add_to(&self, report: &mut Report) {
        let mut table = "| fault | times | members that stopped with an error |\n".to_owned();
        table += "| --- | --- | --- |\n";
        for kind in Kind::ALL {
            let of = |counts: &BTreeMap<Kind, u64>| counts.get(&kind).copied().unwrap_or(0);
            table += &format!("| {kind} | {} | {} |\n", of(&self.faults), of(&self.stops));
            if of(&self.faults) == 0 {
                eprintln!("chaos: the run was too short for: {kind}");
            }
        }
        report.lines.push(table);

        let revokes =
            report.history.log.iter().filter_map(|entry| entry.command.as_ref()?.lease_revoke);
        let expiries = (revokes.count() as u64).saturating_sub(report.counts.answered(REVOKES));
        let syncs = format!("{}, {}", self.syncs_failed, self.syncs_slowed);
        report.figure("faults", self.faults.values().sum::<u64>());
        report.figure("rounds", self.recoveries.len());
        report.figure("until all members serve again, after a round", spread(&self.recoveries));
        report.figure("no write acknowledged, in a round", spread(&self.gaps));
        report.figure("journals recovered after power cuts", self.journals);
        report.figure("syncs failed, syncs delayed", syncs);
        report.figure("leases that expired", expiries);
        report.figure("entries of the log", report.history.log.len());
    }
}
