//! Which pairs of command, flag, feature and fault a campaign has run.

use super::Catalog;
use crate::operator::plan::{Options, Overlap};
use parking_lot::Mutex;
use std::collections::BTreeSet;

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

    /// A line for each command and each flag that has not met everything.
    pub(in crate::operator) fn gaps(&self) -> Vec<String> {
        let pairs = self.pairs.lock();
        let features = Options::default().features().map(|(name, _)| name);
        let mut lines = Vec::new();
        let mut report = |subject: &str, flags: &[&str]| {
            let others = flags.iter().chain(&Overlap::NAMES).chain(&features);
            let has_met = |other: &&str| pairs.contains(&(subject.into(), (*other).into()));
            let missing = Vec::from_iter(others.copied().filter(|other| !has_met(other)));
            let has_run = pairs.iter().any(|(known, _)| known == subject);
            if !has_run {
                lines.push(format!("{subject}: never"));
            } else if !missing.is_empty() {
                lines.push(format!("{subject}: never with {}", missing.join(", ")));
            }
            has_run
        };

        for (command, flags) in &self.catalog.commands {
            let flags = Vec::from_iter(flags.keys().map(String::as_str));
            if report(command, &[]) {
                for (at, flag) in flags.iter().enumerate() {
                    report(&format!("{command} {flag}"), &flags[at + 1..]);
                }
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pairs_that_ran_together_are_covered() {
        let mut catalog = Catalog::default();
        catalog.add("ctl cluster drop".to_owned(), "Options:\n  --a\n  --b\n  --c\n");
        catalog.add("utl recover".to_owned(), "");
        let coverage = Coverage::new(catalog);
        let features = Options::default().features().map(|(name, _)| name);

        coverage
            .record(&["ctl", "cluster", "drop", "--a"], &[&Overlap::NAMES[..], &features].concat());
        coverage.record(
            &["ctl", "cluster", "drop", "--b=1"],
            &[&Overlap::NAMES[1..], &features].concat(),
        );

        let expected = [
            "ctl cluster drop --a: never with --b, --c",
            "ctl cluster drop --b: never with --c, partitions",
            "ctl cluster drop --c: never",
            "utl recover: never",
        ];
        assert_eq!(coverage.gaps(), expected);
    }
}
