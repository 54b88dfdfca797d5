//! `--repeat`: the same seed must give the same run in another process too, with its memory
//! elsewhere and its hash maps in another order.

use super::{bar, in_parallel};
use anyhow::Context;
use drystone_sim::{Plan, attempt};
use std::process::Command;

/// Seeds from `from` on, each run here and in a second process; true if all were alike.
pub(crate) fn run(from: u64, count: u64, jobs: usize) -> anyhow::Result<bool> {
    let program = std::env::current_exe().context("cannot find the path of this program")?;
    let bar = bar(Some(count));
    let hashes = in_parallel(from..from + count, jobs, |seed| {
        let here = format!("{:016x}", attempt(Plan::draw(seed), None, false).trace_hash());
        let output = Command::new(&program)
            .args(["--hash", "--seed", &seed.to_string()])
            .output()
            .context("cannot start a second process")?;
        let there = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        bar.inc(1);
        Ok((seed, here, there))
    });
    bar.finish_and_clear();

    let mut differing = hashes.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    differing.retain(|(_, here, there)| here != there);
    differing.sort();
    println!("{} of {count} seeds ran alike in two processes", count - differing.len() as u64);
    for (seed, here, there) in &differing {
        println!("  seed {seed}: {here} here, {there} there");
    }
    Ok(differing.is_empty())
}
