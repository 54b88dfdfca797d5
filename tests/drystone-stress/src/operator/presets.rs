//! Fixed sequences of the operator's steps, each with checks of its own besides the operator's.

pub mod archive;
pub mod chaos;
mod flip;
mod frozen_leader;
mod grow;
mod import;
pub mod mixed;
mod old_disk;
pub mod rejoin;
mod rolling_restart;
pub mod rotation;
mod round_trip;
mod rounds;
pub mod siege;
pub mod torture;
mod turnover;
mod upgrade;
mod upgrade_faults;
mod upgrade_guide;

use super::clients::Load;
use super::cluster::{Operator, Setup, VOLUME_BYTES};
use super::plan::Security;
use crate::report::Run;
use drystone_cluster::Program;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use std::time::Duration;

/// What is done.
#[derive(Clone, Debug)]
pub enum Preset {
    /// One member starts, and a second and a third are added as early as can be.
    Grow,
    /// Of three members one is stopped and one gets an old copy of its data directory back; then
    /// the third, which alone has the last writes, is killed and the stopped one starts.
    OldDisk,
    /// A fourth member joins, the leader is removed, and wiped members rejoin by themselves.
    Turnover {
        /// Writes before the first change.
        writes: u64,
        /// Members whose disks are wiped, one after the other; the first leads.
        wipes: u32,
        /// How often each of them is killed while it rejoins.
        crashes: u32,
    },
    /// The leader's disk hangs for that long. Needs root.
    FrozenLeader(Duration),
    /// All members are upgraded to this program, while one is quarantined or repairs itself.
    Upgrade(Program),
    /// All members are upgraded to this program, while leaders of both releases fail. Needs root.
    UpgradeFaults(Program),
    /// A cluster with a tenant and a backup is upgraded to this program, and rolled back.
    UpgradeGuide(Program),
    /// Single bytes of the members' files are corrupted.
    Flip,
    /// Three members are restarted six times in all, and etcd's own Go client gets no error that etcd would
    /// not have given. With a program, each member is upgraded to it once, and no error is allowed.
    RollingRestart(Option<Program>),
    /// etcd is killed, by turns with one and with three members, and this program goes on with its data.
    Import(Program),
    /// A snapshot of etcd is restored into this program, and one of that into etcd.
    RoundTrip(Program),
}

/// How often a member may exit that joins, or that has an old disk.
const EXITS_MAX: u32 = 5;

impl Preset {
    /// Does it once on a new cluster. The seed gives its delays and its choices of members.
    pub async fn run(&self, program: &Program, flags: &[String], seed: u64) -> Run {
        let mut setup = Setup::new(program, 3, flags).with_load();
        setup.load.pause = Duration::from_millis(10);
        match self {
            Preset::Grow => setup.members = 1,
            Preset::OldDisk => {}
            Preset::RollingRestart(_) => setup.load = Load::default(),
            Preset::Import(_) => setup.members = if seed.is_multiple_of(2) { 1 } else { 3 },
            Preset::RoundTrip(_) => setup = Setup::new(program, 1, flags),
            // A start reads the newest values, so the damage must lie well before them.
            Preset::Upgrade(_) => setup.load.first_writes = 500,
            Preset::UpgradeFaults(_) => setup.volume_bytes = Some(VOLUME_BYTES),
            Preset::UpgradeGuide(_) => {
                setup.options.security = Security::Tenants;
                setup.options.has_archive = true;
            }
            Preset::Flip => setup.flags.extend(flip::FLAGS.map(str::to_owned)),
            Preset::Turnover { writes, .. } => {
                let pause = Duration::from_millis(40);
                setup.load = Load { writers: 8, pause, first_writes: *writes, ..setup.load };
            }
            Preset::FrozenLeader(_) => {
                setup.volume_bytes = Some(VOLUME_BYTES);
                setup.load = Load { writers: 8, pause: Duration::ZERO, ..setup.load };
            }
        }
        let random = SmallRng::seed_from_u64(seed);
        Operator::run(setup, seed, async |operator| {
            let seen = match self {
                Preset::Grow => grow::run(operator, random).await?,
                Preset::OldDisk => old_disk::run(operator, random).await?,
                Preset::Turnover { wipes, crashes, .. } => {
                    turnover::run(operator, *wipes, *crashes, random).await?
                }
                Preset::FrozenLeader(time) => frozen_leader::run(operator, *time).await?,
                Preset::Upgrade(to) => upgrade::run(operator, to, seed, random).await?,
                Preset::UpgradeFaults(to) => upgrade_faults::run(operator, to).await?,
                Preset::UpgradeGuide(to) => upgrade_guide::run(operator, to).await?,
                Preset::Flip => flip::run(operator, random).await?,
                Preset::RollingRestart(to) => {
                    return rolling_restart::run(operator, to.as_ref(), random).await;
                }
                Preset::Import(to) => import::run(operator, to, random).await?,
                Preset::RoundTrip(to) => {
                    return round_trip::run(&mut operator.nodes[0].process, program, to, random)
                        .await;
                }
            };
            operator.check_members().await?;
            Ok(format!("{seen}; {} writes", operator.clients.acknowledged()))
        })
        .await
    }
}
