//! Finds a bug in a small leader election by trying seeds, and shows that its fix passes them.

use drystone_testing::Simulation;
use drystone_testing::client::{Error, Kv};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

const SEEDS: u64 = 20;

/// One term of a candidate. Returns true if another one worked as leader at the same time.
async fn term(kv: &Kv, working: &Cell<u32>, is_fixed: bool) -> Result<bool, Error> {
    let session = kv.session(Duration::from_secs(5)).await?;
    let leadership = session.campaign("scheduler", "").await?;
    let others = working.replace(working.get() + 1);
    tokio::select! {
        biased;
        // The bug is to leave this out: a leader that is cut off works on after its lease has expired.
        () = leadership.lost(), if is_fixed => {}
        () = sleep(Duration::from_secs(7)) => {}
    }
    working.set(working.get() - 1);
    Ok(others > 0)
}

fn has_two_leaders(seed: u64, is_fixed: bool) -> bool {
    Simulation::run(seed, async |sim| {
        let working = Cell::new(0);
        let candidate = async || {
            let kv = sim.host().client().kv();
            while !term(&kv, &working, is_fixed).await.unwrap_or(false) {}
        };
        tokio::select! {
            biased;
            () = candidate() => true,
            () = candidate() => true,
            () = sim.inject_random_faults(Duration::from_secs(60)) => false,
        }
    })
}

#[cfg_attr(test, test)]
fn main() {
    let seed =
        (0..SEEDS).find(|seed| has_two_leaders(*seed, false)).expect("no seed finds the bug");
    assert!(has_two_leaders(seed, false));
    eprintln!("seed {seed} has two leaders, each time it runs");
    assert_eq!((0..SEEDS).find(|seed| has_two_leaders(*seed, true)), None);
    eprintln!("with the fix, none of {SEEDS} seeds has");
}
