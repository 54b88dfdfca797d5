//! Members change between etcd and Drystone under load, and are killed while they do
//! (`docs/internals/chaos.md`).

mod etcd_bugs;
mod fleet;
mod log;
mod steps;

use crate::commit_log;
use crate::operator::clients::recorded::{self, RecordedWorkload, Recorder};
use crate::operator::cluster::{Operator, Setup};
use crate::options::{Server, or_random};
use crate::report::{self, Report};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Program, Stop};
use drystone_judge::{History, Request};
use fleet::{Fleet, LOG_ENTRIES, MEMBERS};
use rand::RngExt as _;
use std::path::PathBuf;
use std::time::Duration;

/// Size of the values that fill the store.
const FILL_VALUE_BYTES: u64 = 128 << 10;

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// etcd's binary. Otherwise it is found as for `import`.
    #[arg(long)]
    etcd_bin: Option<PathBuf>,
    /// Minutes for which steps are begun.
    #[arg(long, default_value_t = 20)]
    minutes: u64,
    /// Seed of the steps and of the clients' choices; random if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// MiB of values in the store. With more, conversions and snapshots last longer.
    #[arg(long, default_value_t = 24)]
    store_mib: u64,
}

/// Runs it, with its progress on standard error.
///
/// # Errors
/// What kept it from being done; what it found is in the [`Report`].
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let drystone = config.server.program()?;
    let etcd = config.etcd_bin.as_ref().map_or_else(Program::etcd, |it| Program::at("etcd", it))?;
    let seed = or_random(config.seed);
    eprintln!("mixed: {} and {}, seed {seed}", drystone.title(), etcd.title());

    let flags = ["count", "catchup-entries"].map(|it| format!("--snapshot-{it}={LOG_ENTRIES}"));
    let setup = Setup::new(&etcd, MEMBERS, &[&flags[..], &config.server.flags].concat());
    Operator::report(setup, async |operator, report| {
        mix(Fleet::new(operator, drystone, seed), config, seed, report).await
    })
    .await
}

async fn mix(
    mut fleet: Fleet<'_>,
    config: &Config,
    seed: u64,
    report: &mut Report,
) -> anyhow::Result<()> {
    let recorder = Recorder::new(&fleet.operator.clients, 1);
    fill(&mut fleet, &recorder, config.store_mib).await?;
    let load = recorded::Config {
        seed,
        writers: 4,
        writes_per_second: 40,
        reads_per_second: 42,
        keys: 32,
        leases_and_compactions: true,
        sort_ties: false,
        watch_pause: Duration::from_secs(10),
        ..Default::default()
    };
    let load = RecordedWorkload::start(&recorder, load);
    let time = Duration::from_secs(config.minutes.saturating_mul(60));
    let stepped = steps::run(&mut fleet, time).await;

    let done = async {
        load.finish(stepped, report).await?;
        report.hash(fleet.verify().await?);
        stop(&mut fleet).await?;
        fleet.log.complete(&mut report.history)?;
        report.faults = judge(&mut fleet, &mut report.history);
        Ok(())
    };
    let done = done.await;

    fleet.happened.iter().for_each(|(name, times)| report.figure(name, times));
    done
}

/// What the checkers find, without the known bugs of etcd, which are counted.
fn judge(fleet: &mut Fleet<'_>, history: &mut History) -> Vec<String> {
    let dropped = fleet.evidence.drop_answers(history);
    let revoked = fleet.evidence.revoked_by_deposed(history);
    log::mark_expiries(history);
    let (known, faults): (Vec<_>, _) =
        report::violations(&commit_log::check(history)).into_iter().partition(|fault| {
            revoked.iter().any(|id| fault.contains(&format!("lease-early: lease {id} ")))
        });
    fleet.happened.extend([
        ("etcd's bugs: answers about leases not checked".into(), dropped),
        ("etcd's bugs: leases ended early by a deposed etcd".into(), known.len() as u64),
    ]);
    faults
}

/// Fills the store, and compacts so that watches do not receive all that.
async fn fill(fleet: &mut Fleet<'_>, recorder: &Recorder, mib: u64) -> anyhow::Result<()> {
    let mut client = recorder.client(None);
    for n in 0..(mib << 20) / FILL_VALUE_BYTES {
        let value = (0..FILL_VALUE_BYTES).map(|_| fleet.random.random_range(b'a'..=b'z')).collect();
        let put = pb::PutRequest { key: format!("fill/{n}").into(), value, ..Default::default() };
        client.call(Request::Put(put)).await;
    }
    let compaction = pb::CompactionRequest { revision: recorder.revision(), physical: false };
    client.call(Request::Compaction(compaction)).await.context("etcd does not compact").map(drop)
}

async fn stop(fleet: &mut Fleet<'_>) -> anyhow::Result<()> {
    // A member may write its commit index only with later entries. This one changes nothing.
    let last = fleet.operator.status(0).await?.raft_applied_index;
    let nothing = pb::DeleteRangeRequest { key: "nothing".into(), ..Default::default() };
    fleet.operator.clients.of(0).delete_range(nothing).await?;
    for n in 0..MEMBERS {
        fleet.stop(n, Stop::Kill).await?;
    }
    ensure!(fleet.log.end_at(last), "no member's log has entry {last}");
    Ok(())
}
