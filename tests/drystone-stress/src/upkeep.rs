//! Operators' tasks, again and again with other delays: members are restarted one by one, and data moves
//! between etcd and Drystone.
//!
//! The delays of a run come from its seed.

mod import;
mod rolling_restart;
mod round_trip;

use crate::report::Run;
use drystone_cluster::{Cluster, Launch, Limits, Program};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use std::time::Duration;
use tokio::time::Instant;

/// What is done, with the program that takes over the data.
#[derive(Clone, Debug)]
pub enum Sequence {
    /// Three members are restarted by SIGTERM, six times in all, under writers with etcd's own Go
    /// client. Wrong: the client returns an error that etcd would not have given.
    /// With a program, each member is upgraded to it once, and no error is allowed.
    RollingRestart(Option<Program>),
    /// etcd is killed under load, by turns with one and with three members, and Drystone goes on with
    /// its converted data. Wrong: a data directory is not converted, an acknowledged write is lost, or
    /// the hash is not etcd's.
    Import(Program),
    /// A snapshot of etcd is restored into Drystone, and one of that into etcd, with random load on
    /// each. Wrong: hashes, pairs, history, leases, users or roles differ, or a watch misses an event.
    RoundTrip(Program),
}

/// Limit on each wait.
const STEP_MAX: Duration = Duration::from_secs(60);

impl Sequence {
    /// Does it once on a new cluster of `program`.
    pub async fn run(&self, program: &Program, flags: &[String], seed: u64) -> Run {
        let begun = Instant::now();
        let members = match self {
            Self::RoundTrip(_) => 1,
            Self::Import(_) if seed.is_multiple_of(2) => 1,
            Self::Import(_) | Self::RollingRestart(_) => 3,
        };
        let limits = Limits { start: STEP_MAX, ..Limits::default() };
        let launch = Launch { flags: flags.to_vec(), limits, ..Launch::of(members) };

        let mut kept = None;
        let work = async {
            let cluster = &mut Cluster::spawn(program, &launch)?;
            let random = SmallRng::seed_from_u64(seed);
            let done = match self {
                Self::RollingRestart(to) => {
                    rolling_restart::run(cluster, to.as_ref(), random).await
                }
                Self::Import(to) => import::run(cluster, to, random).await,
                Self::RoundTrip(to) => round_trip::run(cluster, program, to, random).await,
            };
            done.inspect_err(|_| kept = cluster.keep())
        };

        // The lines after the first quote the logs, which are kept.
        let seen = work.await.map_err(|error| format!("{error:#}").lines().take(1).collect());
        Run { seed, seen, took: begun.elapsed(), kept }
    }
}

#[cfg(test)]
mod tests;
