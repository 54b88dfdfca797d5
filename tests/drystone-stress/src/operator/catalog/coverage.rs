//! Which pairs of command, flag, feature and fault a campaign has run.

use super::Catalog;
use crate::operator::plan::{Options, Overlap};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fmt;

/// The catalog, and what has been run of it. All clusters of a campaign share one.
#[derive(Debug, Default)]
pub(in crate::operator) struct Coverage {
    pub(in crate::operator) catalog: Catalog,
    /// A command or one of its flags, and a flag, a feature or a fault that it has met.
    pairs: Mutex<BTreeSet<(String, String)>>,
}

impl Coverage {
    pub(in crate::operator) fn new(catalog: Catalog) -> Coverage {
        Coverage { catalog, pairs: Mutex::default() }
    }

    /// `circumstances` are the names of features and faults.
    pub(in crate::operator) fn record(&self, args: &[&str], circumstances: &[&str]) {
        let Some((command, _)) = self.catalog.find(args) else { return };
        let flags = args.iter().filter(|it| it.starts_with("--"));
        let flags = Vec::from_iter(flags.filter_map(|it| it.split('=').next()));

        let subjects = flags.iter().map(|flag| format!("{command} {flag}"));
        for subject in subjects.chain([command.clone()]) {
            let others = flags.iter().chain(circumstances);
            self.pairs.lock().extend(others.map(|other| (subject.clone(), (*other).to_owned())));
        }
    }

    /// Each command and each flag, with the flags of that command that come after it.
    fn subjects(&self) -> Vec<(String, Vec<&str>)> {
        let mut subjects = Vec::new();
        for (command, flags) in &self.catalog.commands {
            subjects.push((command.clone(), Vec::new()));
            let mut later = Vec::from_iter(flags.keys().map(String::as_str));
            for flag in flags.keys() {
                later.remove(0);
                subjects.push((format!("{command} {flag}"), later.clone()));
            }
        }
        subjects
    }

    /// A line that says which of the `others` the subject has not met, if there are any.
    fn gap(&self, subject: &str, others: &[&str]) -> Option<String> {
        let pairs = self.pairs.lock();
        let has_met = |other: &&str| pairs.contains(&(subject.into(), (*other).into()));
        let missing = Vec::from_iter(others.iter().copied().filter(|other| !has_met(other)));
        (!missing.is_empty()).then(|| format!("  {subject}: never with {}\n", missing.join(", ")))
    }
}

/// The pairs that have never run. Those that every campaign should run come last.
impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subjects = self.subjects();
        let features = Options::default().features().map(|(name, _)| name);
        writeln!(f, "pairs with other flags, faults and features that have not run:")?;
        for (subject, flags) in &subjects {
            let others = [flags, &Overlap::OTHERS[..], &features].concat();
            f.write_str(&self.gap(subject, &others).unwrap_or_default())?;
        }

        let gaps = subjects.iter().filter_map(|(it, _)| self.gap(it, &Overlap::REQUIRED));
        let (gaps, all) = (Vec::from_iter(gaps), subjects.len());
        let met = all - gaps.len();
        writeln!(
            f,
            "{met} of {all} commands and flags have met a partition, a power cut and a tight disk"
        )?;
        f.write_str(&gaps.concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pairs_that_ran_together_are_covered() {
        let mut catalog = Catalog::default();
        catalog.add("ctl cluster drop".to_owned(), "Options:\n  --a\n  --b\n");
        let coverage = Coverage::new(catalog);
        let features = Options::default().features().map(|(name, _)| name);
        let all = [&Overlap::REQUIRED[..], &Overlap::OTHERS, &features].concat();

        coverage.record(&["ctl", "cluster", "drop", "--a"], &all);
        coverage.record(&["ctl", "cluster", "drop", "--b=1"], &all[1..]);

        let expected = [
            "  ctl cluster drop --a: never with --b",
            "2 of 3 commands and flags have met a partition, a power cut and a tight disk",
            "  ctl cluster drop --b: never with partitions",
        ];
        assert_eq!(Vec::from_iter(coverage.to_string().lines().skip(1)), expected);
    }
}
