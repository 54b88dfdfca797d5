//! Tenants and quotas on prefixes.
//!
//! Each tenant also has a private store without authentication, which gets the same requests as the cluster. The two
//! must give the same answers. Revisions that others take are filled in, so even their numbers are equal.

mod calls;
pub(crate) mod checks;
mod operator;
mod private;
mod requests;

use crate::random::{Draw, Purpose, stream};
use crate::rule::{Broken, equal};
use crate::world::World;
use drystone_api::etcdserverpb::LeaseRevokeRequest;
use drystone_machine::command::Command;
use private::PrivateStore;
use rand::rngs::StdRng;
use std::collections::BTreeMap;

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
    /// A request does not fit into the cluster's quota.
    Reclaim,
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
    Wait,
    Fault,
    Count,
}

const WEIGHTS: [(Step, usize); 16] = [
    (Step::Write, 50),
    (Step::Read, 12),
    (Step::Watch, 6),
    (Step::Lease, 10),
    (Step::Compact, 4),
    (Step::Reclaim, 2),
    (Step::Fill, 1),
    (Step::Folders, 8),
    (Step::CompactAll, 3),
    (Step::ChangeLimits, 1),
    (Step::Freeze, 1),
    (Step::Import, 1),
    (Step::Replace, 1),
    (Step::Wait, 10),
    (Step::Fault, 2),
    (Step::Count, 1),
];

struct Script<'a> {
    cluster: &'a mut World,
    private: BTreeMap<&'static str, PrivateStore>,
    /// The greatest quota that each tenant's prefix has had.
    quotas: BTreeMap<&'static str, u64>,
    random: StdRng,
}

pub(crate) fn run(cluster: &mut World) -> Result<(), Broken> {
    cluster.begin_script()?;
    cluster.schedule_steps();

    let random = stream(cluster.seed, Purpose::Tenants);
    let mut script = Script { cluster, private: BTreeMap::new(), quotas: BTreeMap::new(), random };
    NAMES.into_iter().try_for_each(|name| script.add_tenant(name))?;
    let steps: Vec<Step> =
        WEIGHTS.into_iter().flat_map(|(step, times)| vec![step; times]).collect();
    for _ in 0..STEPS {
        let (step, name) = (script.random.pick(&steps), script.random.pick(&NAMES));
        script.step(step, name)?;
        script.follow_revision(name)?;
    }

    checks::counts(script.cluster, script.quotas.values().sum())?;
    checks::offline_restore(script.cluster)?;
    checks::grace(script.cluster)?;
    checks::reopening(script.cluster)?;

    // The run ends only after all leases have.
    cluster.machine().leases().into_iter().try_for_each(|lease| {
        cluster.commit("root", Command::LeaseRevoke(LeaseRevokeRequest { id: lease.0 })).map(drop)
    })
}

impl Script<'_> {
    fn step(&mut self, step: Step, name: &'static str) -> Result<(), Broken> {
        self.cluster.trace.record(self.cluster.now, format_args!("tenant {name}: {step:?}"));
        match step {
            Step::Write => self.write(name),
            Step::Read => self.read(name),
            Step::Watch => self.watch(),
            Step::Lease => self.use_lease(name),
            Step::Compact => self.compact(name),
            Step::Reclaim => self.reclaim(name),
            Step::Fill => self.fill(name),
            Step::Folders => self.use_folders(),
            Step::CompactAll => self.compact_all(),
            Step::ChangeLimits => self.change_limits(name),
            Step::Freeze => self.freeze(name),
            Step::Import => self.import(name),
            Step::Replace => self.replace(name),
            Step::Wait => self.cluster.pass(self.random.magnitude(10, 1_000)),
            Step::Fault => {
                self.cluster.disturb();
                Ok(())
            }
            Step::Count => checks::counts(self.cluster, self.quotas.values().sum()),
        }
    }

    /// Brings the private stores to the cluster's revision. A step of `actor` has compacted no other tenant.
    fn follow_revision(&mut self, actor: &str) -> Result<(), Broken> {
        let snapshot = self.cluster.snapshot();
        for (name, private) in &mut self.private {
            private.fill_up_to(snapshot.revision());
            let compacted = checks::compacted_for(self.cluster, name);
            let rule = "only a tenant itself and the operator compact it";
            equal(rule, &(name, actor), compacted, private.snapshot().compacted())?;
        }
        Ok(())
    }
}
