//! Tenants and quotas on prefixes. It is the third part of each run.
//!
//! Consensus is given: there is one log, which three members apply while they lag, sweep, crash and get
//! snapshots. Each tenant also has a private store without authentication, which gets the same requests. The two must
//! give the same answers. Revisions that others take are filled in, so even their numbers are equal.

mod calls;
pub(crate) mod cluster;
mod operator;
mod private;
mod requests;
mod transfers;

use crate::random::{Draw, Purpose, stream};
use cluster::{Cluster, MEMBERS};
use private::PrivateStore;
use rand::Rng;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::fmt;

/// The rule that is broken, and how.
pub(crate) type Broken = (&'static str, String);

const STEPS: usize = 150;
/// The last one begins where the keys of the first one end.
const NAMES: [&str; 3] = ["a", "b", "a0"];

#[derive(Clone, Copy, Debug)]
enum Step {
    Write,
    Read,
    Watch,
    Lease,
    Compact,
    /// The leader removes the history that a tenant has compacted.
    EndGrace,
    /// A tenant fills its quota, and updates a key.
    Fill,
    /// The operator writes below a quota for each folder, or changes such quotas.
    Folders,
    CompactAll,
    ChangeLimits,
    Freeze,
    Import,
    /// A tenant is purged, and another one gets its name and prefix.
    Replace,
    CatchUp,
    Sweep,
    Crash,
    Snapshot,
    Count,
}

const WEIGHTS: [(Step, usize); 18] = [
    (Step::Write, 50),
    (Step::Read, 12),
    (Step::Watch, 6),
    (Step::Lease, 10),
    (Step::Compact, 4),
    (Step::EndGrace, 3),
    (Step::Fill, 1),
    (Step::Folders, 8),
    (Step::CompactAll, 3),
    (Step::ChangeLimits, 1),
    (Step::Freeze, 1),
    (Step::Import, 1),
    (Step::Replace, 1),
    (Step::CatchUp, 8),
    (Step::Sweep, 20),
    (Step::Crash, 3),
    (Step::Snapshot, 1),
    (Step::Count, 1),
];

struct World {
    cluster: Cluster,
    private: BTreeMap<&'static str, PrivateStore>,
    /// The greatest quota that each tenant's prefix has had.
    quotas: BTreeMap<&'static str, u64>,
    random: StdRng,
}

/// Runs the tenants' part of a seed. `trace` gets what happens.
pub(crate) fn run(seed: u64, mut trace: impl FnMut(fmt::Arguments<'_>)) -> Result<(), Broken> {
    let mut random = stream(seed, Purpose::Tenants);
    let cluster = Cluster::found(&mut random)?;
    let mut world = World { cluster, private: BTreeMap::new(), quotas: BTreeMap::new(), random };
    NAMES.into_iter().try_for_each(|name| world.add_tenant(name))?;
    let steps: Vec<Step> =
        WEIGHTS.into_iter().flat_map(|(step, times)| vec![step; times]).collect();
    for _ in 0..STEPS {
        let (step, name) = (world.random.pick(&steps), world.random.pick(&NAMES));
        world.step(step, name)?;
        world.follow_revision(name)?;
        trace(format_args!("tenants: {step:?} of {name}: revision {}", world.cluster.revision()));
    }
    world.cluster.check_counts(world.quotas.values().sum())?;
    world.cluster.check_restore()?;
    world.cluster.check_reopening()?;
    transfers::run(seed, trace)
}

impl World {
    fn step(&mut self, step: Step, name: &'static str) -> Result<(), Broken> {
        let member = self.random.random_range(0..MEMBERS);
        match step {
            Step::Write => self.write(name),
            Step::Read => self.read(name),
            Step::Watch => self.watch(member),
            Step::Lease => self.use_lease(name),
            Step::Compact => self.compact(name),
            Step::EndGrace => self.end_grace(name),
            Step::Fill => self.fill(name),
            Step::Folders => self.use_folders(),
            Step::CompactAll => self.compact_all(),
            Step::ChangeLimits => self.change_limits(name),
            Step::Freeze => self.freeze(name),
            Step::Import => self.import(name),
            Step::Replace => self.replace(name),
            Step::CatchUp => self.cluster.catch_up(member),
            Step::Sweep => self.cluster.sweep(member, &mut self.random),
            Step::Crash => self.cluster.crash(member, &mut self.random),
            Step::Snapshot => self.cluster.install_snapshot(member),
            Step::Count => self.cluster.check_counts(self.quotas.values().sum()),
        }
    }

    /// Brings the private stores to the cluster's revision. A step of `actor` has compacted no other tenant.
    fn follow_revision(&mut self, actor: &str) -> Result<(), Broken> {
        let snapshot = self.cluster.snapshot(0);
        for (name, private) in &mut self.private {
            private.fill_up_to(snapshot.revision());
            let compacted = self.cluster.compacted_for(name);
            let rule = "only a tenant itself and the operator compact it";
            equal(rule, &(name, actor), compacted, private.snapshot().compacted())?;
        }
        Ok(())
    }
}

pub(crate) fn equal<T: PartialEq + fmt::Debug>(
    rule: &'static str,
    about: &dyn fmt::Debug,
    found: T,
    expected: T,
) -> Result<(), Broken> {
    if found == expected {
        return Ok(());
    }
    Err((rule, format!("{about:?}: {found:?}, and not {expected:?}")))
}

#[cfg(test)]
mod tests {
    /// This part alone, for the seeds of `DRYSTONE_TENANT_SEEDS=FIRST..END`, or for a few.
    #[test]
    fn seeds_run_clean() {
        let seeds = std::env::var("DRYSTONE_TENANT_SEEDS").unwrap_or("0..100".to_owned());
        let (first, end) = seeds.split_once("..").unwrap();
        for seed in first.parse().unwrap()..end.parse().unwrap() {
            assert_eq!(super::run(seed, |_| {}), Ok(()), "seed {seed}");
        }
    }
}
