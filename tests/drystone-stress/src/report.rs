//! The result of a run, and what it leaves behind when something was wrong.

use anyhow::Context as _;
use drystone_judge::{History, VIOLATIONS_MAX, Verdict};
use std::fmt;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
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
    let mut faults: Vec<String> = verdict.violations().iter().map(ToString::to_string).collect();
    if verdict.left_out() > 0 {
        faults.push(format!("{} violations more than {VIOLATIONS_MAX}", verdict.left_out()));
    }
    faults
}

/// Writes what was wrong, and the recorded history, into files of `dir`.
pub(crate) fn write(dir: &Path, history: &History, faults: &[String]) -> anyhow::Result<()> {
    let write = |name: &str, lines: &mut dyn Iterator<Item = String>| -> anyhow::Result<()> {
        let path = dir.join(name);
        let file = File::create(&path);
        let file = file.with_context(|| format!("cannot create {}", path.display()))?;
        let mut file = BufWriter::new(file);
        for line in lines {
            writeln!(file, "{line}").with_context(|| format!("cannot write {name}"))?;
        }
        file.flush().with_context(|| format!("cannot write {name}"))
    };
    write("faults.txt", &mut faults.iter().cloned())?;
    write("operations.txt", &mut history.operations.iter().map(|each| format!("{each:?}")))?;
    write("streams.txt", &mut history.streams.iter().map(|each| format!("{each:?}")))?;
    write("log.txt", &mut history.log.iter().map(|each| format!("{each:?}")))
}
