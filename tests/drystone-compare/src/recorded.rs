//! The counts of instructions that are recorded in the repository, so that a rise is noticed.

use super::driver::Driver;
use super::instructions::count_all;
use anyhow::{Context as _, ensure};
use drystone_cluster::Program;
use std::fs;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/instructions.txt");
const RECORD: &str = "cargo xtask bench --instructions record";
const RISE_MAX: f64 = 1.05;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(super) enum Action {
    /// Fail if a count is more than 5 % above the recorded one.
    Check,
    /// Write the counts to tests/drystone-compare/instructions.txt.
    Record,
}

pub(super) async fn run(
    action: Action,
    program: &Program,
    driver: &Driver,
) -> anyhow::Result<String> {
    match action {
        Action::Check => {
            let recorded = fs::read_to_string(FILE).context(FILE)?;
            check(&recorded, &count_all(program, driver).await?)
        }
        Action::Record => {
            let counts = count_all(program, driver).await?;
            let mut text = format!("# Instructions per operation. Written by `{RECORD}`.\n");
            for (name, count) in counts {
                text += &format!("{name} {count:.0}\n");
            }
            fs::write(FILE, &text).context(FILE)?;
            Ok(text)
        }
    }
}

/// Returns the table of both counts. It is part of the error if one has risen.
pub(super) fn check(recorded: &str, counts: &[(&str, f64)]) -> anyhow::Result<String> {
    let mut table =
        "| instructions per operation | now | recorded | ratio |\n|---|---|---|---|\n".to_owned();
    let mut risen = Vec::new();
    for (name, now) in counts {
        let before = recorded.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let before: Option<f64> = before.and_then(|text| text.parse().ok());
        let before = before.with_context(|| format!("{name} has no count: run `{RECORD}`"))?;
        table += &format!("| {name} | {now:.0} | {before:.0} | {:.3} |\n", now / before);
        if *now > before * RISE_MAX {
            risen.push(*name);
        }
    }
    ensure!(
        risen.is_empty(),
        "more than 5 % above the recorded count: {}. If that is intended, run `{RECORD}`.\n{table}",
        risen.join(", ")
    );
    Ok(table)
}
