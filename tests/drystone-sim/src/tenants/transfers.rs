//! Restores, imports and moves of one tenant between two clusters, driven by the real procedures.
//!
//! Between any two requests of a command, time passes, clients write and renew, members crash, holds expire and old
//! requests arrive again. The command may die at any request, and is then run again.

mod clients;
mod site;

use super::cluster::Cluster;
use super::{Broken, equal};
use crate::random::{Draw, Purpose, stream};
use clients::Clients;
use drystone_api::drystonepb::{self as own, TenantName, tenancy_change::Change};
use drystone_api::transferpb::{Empty, Step, step::Action};
use drystone_transfer::{Move, Snapshot, Transfer};
use futures::FutureExt as _;
use rand::Rng;
use rand::rngs::StdRng;
use site::{Saved, SimulatedSite};
use std::cell::RefCell;
use std::fmt;
use std::time::Duration;

const NAME: &str = "a";
const COMMANDS: usize = 4;

#[derive(Clone, Copy, Debug)]
enum Command {
    Move,
    Restore,
    Import,
    /// The tenant is frozen, exported and taken back.
    Export,
}

struct World {
    clusters: [Cluster; 2],
    clients: Clients,
    /// What a restore or an import goes back to.
    saved: Saved,
    random: StdRng,
    now: Duration,
    /// The running command dies after so many requests. Without it there are no faults, so the command must succeed.
    requests_left: Option<u32>,
    /// Steps that may reach their cluster again.
    sent: Vec<(usize, Step)>,
    broken: Option<Broken>,
}

/// Runs this part of a seed.
pub(super) fn run(seed: u64, mut trace: impl FnMut(fmt::Arguments<'_>)) -> Result<(), Broken> {
    let world = RefCell::new(World::new(stream(seed, Purpose::Transfers))?);
    let mut home = 0;
    for _ in 0..COMMANDS {
        let (command, snapshot) = world.borrow_mut().prepare(home)?;
        trace(format_args!("tenants: {command:?} in cluster {home}"));

        for has_faults in [true, true, false] {
            let requests = if matches!(command, Command::Move) { 45 } else { 15 };
            let lifetime = world.borrow_mut().random.random_range(0..requests);
            world.borrow_mut().requests_left = has_faults.then_some(lifetime);
            let outcome =
                execute(&world, command, home, &snapshot).now_or_never().expect("nothing waits");
            world.borrow_mut().broken.take().map_or(Ok(()), Err)?;
            match outcome {
                Ok(()) => break,
                Err(error) if !has_faults => {
                    return Err(("a command finishes when it is run again", error.to_string()));
                }
                Err(_) => {}
            }
        }

        home = if matches!(command, Command::Move) { 1 - home } else { home };
        equal(
            "a finished command leaves the tenant online",
            &command,
            world.borrow().serving()?,
            Some(home),
        )?;
    }

    let mut world = world.into_inner();
    world.pass_time()?;
    world.clusters.iter_mut().try_for_each(|cluster| cluster.catch_up(1))
}

async fn execute(
    world: &RefCell<World>,
    command: Command,
    home: usize,
    snapshot: &Snapshot<Saved>,
) -> drystone_transfer::Result<()> {
    let site = SimulatedSite { world, at: home };
    let version = || world.borrow().clusters[home].tenant(NAME).version;
    let change = |change: fn(TenantName) -> Change| {
        let outcome = world.borrow_mut().clusters[home]
            .change("root", change(TenantName { name: NAME.to_owned() }));
        assert!(matches!(outcome, Ok(Ok(_))), "{outcome:?}");
    };

    match command {
        Command::Move => Move { source: &site, target: &SimulatedSite { world, at: 1 - home } }
            .run()
            .await
            .map(drop),
        Command::Restore => {
            drystone_transfer::restore(&site, version(), snapshot, 0).await.map(drop)
        }
        Command::Import => drystone_transfer::import(&site, version(), snapshot, 0).await.map(drop),
        Command::Export => {
            change(Change::FreezeTenant);
            Transfer::new(&site).step_from(version(), Action::Fence(Empty {})).await?;
            Transfer::new(&site).step_from(version(), Action::Reclaim(0)).await?;
            change(Change::ResumeTenant);
            Ok(())
        }
    }
}

impl World {
    fn new(mut random: StdRng) -> Result<Self, Broken> {
        let mut clusters = [Cluster::found(&mut random)?, Cluster::found(&mut random)?];
        clusters.iter_mut().for_each(|it| it.leader().promote(Duration::ZERO, Duration::ZERO));

        let id = random.random_range(1..1 << 63);
        let tenant = own::Tenant {
            name: NAME.to_owned(),
            prefix: "/t/".to_owned(),
            id,
            ..Default::default()
        };
        let settings = own::TenantSettings {
            tenant: Some(tenant),
            quota_bytes: random.pick(&[1_000, 100_000]),
        };
        let added = clusters[0].change("root", Change::AddTenant(settings))?;
        equal("a change that is possible succeeds", &NAME, added.map(drop), Ok(()))?;

        Ok(Self {
            clusters,
            clients: Clients::default(),
            saved: Saved::default(),
            random,
            now: Duration::ZERO,
            requests_left: None,
            sent: Vec::new(),
            broken: None,
        })
    }

    /// Takes a snapshot while the clients work, and chooses the next command.
    fn prepare(&mut self, home: usize) -> Result<(Command, Snapshot<Saved>), Broken> {
        self.pass_time()?;
        self.saved = Saved(self.pairs(home));
        let found = self.clusters[home].machine().describe(NAME, false);
        self.pass_time()?;

        let command = self.random.pick(&[
            Command::Move,
            Command::Move,
            Command::Restore,
            Command::Import,
            Command::Export,
        ]);
        Ok((
            command,
            Snapshot { keys: self.saved.clone(), leases: found.leases, revision: found.revision },
        ))
    }

    fn pass_time(&mut self) -> Result<(), Broken> {
        (0..15).try_for_each(|_| self.tick())
    }

    fn tick(&mut self) -> Result<(), Broken> {
        self.now += Duration::from_millis(self.random.random_range(0..800));
        for cluster in &mut self.clusters {
            cluster.advance_clock(self.now)?;
        }
        if self.requests_left.is_some() {
            self.disturb()?;
        }
        self.act_as_clients()
    }

    fn disturb(&mut self) -> Result<(), Broken> {
        let at = self.random.random_range(0..2);
        match self.random.random_range(0..50) {
            0 => {
                self.clusters[at].crash(0, &mut self.random)?;
                self.clusters[at].leader().promote(self.now, Duration::ZERO);
            }
            1 => {
                let transfer_id = self.clusters[at].machine().describe(NAME, false).transfer_id;
                let action = Some(Action::Release(Empty {}));
                let _ = self.apply_step(
                    at,
                    Step { name: NAME.to_owned(), transfer_id, tenant_version: 0, action },
                )?;
            }
            2..7 if !self.sent.is_empty() => {
                let (at, step) =
                    self.sent.swap_remove(self.random.random_range(0..self.sent.len()));
                let _ = self.apply_step(at, step)?;
            }
            7..10 => self.write_as_root()?,
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_delayed_copy_of_a_restore_step_changes_no_version() {
        for seed in [3345, 6118, 9278] {
            assert_eq!(super::run(seed, |_| {}), Ok(()), "seed {seed}");
        }
    }
}
