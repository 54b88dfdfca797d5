//! The result of a run, and what it leaves behind when something was wrong.

use anyhow::Context as _;
use drystone_judge::{History, Verdict};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// The result of one run; [`fmt::Display`] prints it.
#[derive(Clone, Debug)]
pub struct Run {
    /// Its seed, which repeats its steps and delays.
    pub seed: u64,
    /// What was seen, or what was wrong.
    pub seen: Result<String, String>,
    /// How long it took.
    pub took: Duration,
    /// Where data and logs are kept, if something was wrong.
    pub kept: Option<PathBuf>,
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verdict, seen) = match &self.seen {
            Ok(seen) => ("right", seen),
            Err(wrong) => ("WRONG", wrong),
        };
        write!(f, "seed {}, {:.1?}: {verdict}: {seen}", self.seed, self.took)?;
        // What was wrong may be followed by lines of steps.
        let separator = if seen.ends_with('\n') { "" } else { "; " };
        match &self.kept {
            Some(dir) => write!(f, "{separator}data and logs are kept in {}", dir.display()),
            None => Ok(()),
        }
    }
}

/// The violations that the checkers found, a line for each.
pub(crate) fn violations(verdict: &Verdict) -> Vec<String> {
    verdict.to_string().lines().map(str::to_owned).collect()
}

/// The median and the maximum.
pub(crate) fn spread(times: &[Duration]) -> String {
    let mut sorted = times.to_vec();
    sorted.sort();
    let both = sorted.get(sorted.len() / 2).zip(sorted.last());
    both.map_or("none".into(), |(median, worst)| format!("median {median:.2?}, worst {worst:.2?}"))
}

pub(crate) fn mib(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

/// What a subcommand measured and found; [`fmt::Display`] prints the measurements as Markdown.
#[derive(Debug, Default)]
pub struct Report {
    /// Lines that precede the figures.
    pub lines: Vec<String>,
    /// Names and values.
    pub figures: Vec<(String, String)>,
    /// What was wrong; empty if nothing was.
    pub faults: Vec<String>,
    /// Where data and logs are kept after a failure.
    pub kept: Option<PathBuf>,
    pub(crate) history: History,
}

impl Report {
    pub(crate) fn figure(&mut self, name: &str, value: impl fmt::Display) {
        self.figures.push((name.to_owned(), value.to_string()));
    }

    /// Adds a fault unless a condition `holds`. The run continues.
    pub(crate) fn require(&mut self, holds: bool, fault: impl fmt::Display) {
        self.faults.extend((!holds).then(|| fault.to_string()));
    }

    /// The hash that all members had at a revision.
    pub(crate) fn hash(&mut self, (revision, hash): (i64, u32)) {
        self.figure(&format!("hash at revision {revision}"), hash);
    }

    /// Adds the faults and the recorded history to the kept files, if there are any.
    pub(crate) fn save(&self) -> anyhow::Result<()> {
        let history = &self.history;
        let Some(dir) = &self.kept else { return Ok(()) };
        let write = |name: &str, lines: &mut dyn Iterator<Item = String>| {
            let text = String::from_iter(lines.map(|line| line + "\n"));
            let written = std::fs::write(dir.join(name), text);
            written.with_context(|| format!("cannot write {name} in {}", dir.display()))
        };

        write("faults.txt", &mut self.faults.iter().cloned())?;
        write("operations.txt", &mut history.operations.iter().map(|each| format!("{each:?}")))?;
        write("streams.txt", &mut history.streams.iter().map(|each| format!("{each:?}")))?;
        write("log.txt", &mut history.log.iter().map(|each| format!("{each:?}")))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))?;

        if !self.figures.is_empty() {
            writeln!(f, "| figure | value |\n| --- | --- |")?;
        }
        self.figures.iter().try_for_each(|(name, value)| writeln!(f, "| {name} | {value} |"))
    }
}
