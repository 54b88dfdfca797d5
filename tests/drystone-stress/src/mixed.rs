//! Members change between etcd and Drystone under load, and are killed while they do
//! (`docs/internals/chaos.md`).

mod etcd_bugs;
mod fleet;
mod log;
mod steps;

use crate::chaos::finish::{LEASE_SLACK, check};
use crate::commit_log;
use crate::counts::Counts;
use crate::load::{self, RecordedWorkload, leases};
use crate::members::leader;
use crate::recorder::Recorder;
use crate::report;
use crate::state::RunState;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Member, Program, Stop};
use drystone_judge::{History, LeaseClock, Request};
use fleet::{Fleet, Kinds, MEMBERS};
use rand::Rng as _;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Size of the values that fill the store.
const FILL_VALUE_BYTES: u64 = 128 << 10;
/// How often the members are asked who leads.
const LEADER_POLL: Duration = Duration::from_millis(500);

/// How the run is done.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// No step begins after this time.
    pub time: Duration,
    /// Seed of the steps and of the clients' choices.
    pub seed: u64,
    /// Data that makes conversions and snapshots last.
    pub store_mib: u64,
    /// More flags for every member.
    pub flags: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config { time: Duration::from_secs(20 * 60), seed: 1, store_mib: 24, flags: Vec::new() }
    }
}

/// The result of a run; [`fmt::Display`] prints its counts as tables.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// Counts of the load.
    pub counts: Counts,
    /// What happened to the members, and how often.
    pub happened: BTreeMap<String, u64>,
    /// What was wrong; empty if nothing was.
    pub faults: Vec<String>,
    /// Data, logs and the history, kept if anything was wrong.
    pub kept: Option<PathBuf>,
}

/// Runs it, with its progress on standard error.
///
/// # Errors
/// What kept it from being done; what it found is in the [`Outcome`].
pub async fn run(drystone: &Program, etcd: &Program, config: &Config) -> anyhow::Result<Outcome> {
    eprintln!("mixed: {} and {}, seed {}", drystone.title(), etcd.title(), config.seed);
    let mut fleet = Fleet::found(drystone, etcd, config.seed, &config.flags).await?;
    let ids = fleet.cluster.members().iter().map(Member::id).collect();
    let recorder = Arc::new(Recorder::new(fleet.state.clone(), ids));
    fill(&mut fleet, &recorder, config.store_mib).await?;
    let load = load::Config {
        seed: config.seed,
        writers: 4,
        writes_per_second: 40,
        reads_per_second: 42,
        keys: 32,
        leases_and_compactions: true,
        sort_ties: false,
        watch_pause: Duration::from_secs(10),
    };
    let mut load = RecordedWorkload::start(&recorder, &load);
    let led = tokio::spawn(time_leaders(fleet.state.clone(), fleet.kinds.clone()));
    let mut done = steps::run(&mut fleet, config.time).await;
    load.stop_clients().await?;

    let mut outcome = Outcome::default();
    let mut history = History::default();
    if done.is_ok() {
        done = settle(&mut fleet, load, &mut history, &mut outcome.counts).await;
    }
    history.operations = recorder.take_operations();
    outcome.counts.count(&history, &recorder);
    match done.and_then(|()| fleet.log.complete(&mut history)) {
        Ok(()) => outcome.faults = judge(&mut fleet, &mut history),
        Err(error) => outcome.faults.push(format!("{error:#}")),
    }
    outcome.happened = fleet.happened;
    outcome.happened.extend(led.await?.into_iter().map(|(name, time)| (name, time.as_secs())));
    outcome.kept = if outcome.faults.is_empty() { None } else { fleet.cluster.keep() };
    if let Some(dir) = &outcome.kept {
        report::write(dir, &history, &outcome.faults)?;
    }
    Ok(outcome)
}

/// What the checkers find, without the known bugs of etcd, which are counted.
fn judge(fleet: &mut Fleet, history: &mut History) -> Vec<String> {
    let dropped = fleet.evidence.drop_answers(history);
    let revoked = fleet.evidence.revoked_by_deposed(history);
    log::mark_expiries(history);
    commit_log::assign(history);
    let (known, faults): (Vec<_>, _) =
        report::violations(&check(history)).into_iter().partition(|fault| {
            revoked.iter().any(|id| fault.contains(&format!("lease-early: lease {id} ")))
        });
    fleet.happened.extend([
        ("etcd's bugs: answers about leases not checked".into(), dropped),
        ("etcd's bugs: leases ended early by a deposed etcd".into(), known.len() as u64),
    ]);
    faults
}

/// Fills the store, and compacts so that watches do not receive all that.
async fn fill(fleet: &mut Fleet, recorder: &Arc<Recorder>, mib: u64) -> anyhow::Result<()> {
    let mut client = recorder.client(None);
    for n in 0..(mib << 20) / FILL_VALUE_BYTES {
        let value = (0..FILL_VALUE_BYTES).map(|_| fleet.random.random_range(b'a'..=b'z')).collect();
        let put = pb::PutRequest { key: format!("fill/{n}").into(), value, ..Default::default() };
        client.call(Request::Put(put)).await;
    }
    let compaction = pb::CompactionRequest { revision: fleet.state.revision(), physical: false };
    client.call(Request::Compaction(compaction)).await.context("etcd does not compact").map(drop)
}

/// How long each kind leads, until the load stops.
async fn time_leaders(state: Arc<RunState>, kinds: Kinds) -> BTreeMap<String, Duration> {
    let mut led = BTreeMap::new();
    while !state.is_stopped() {
        let begun = Instant::now();
        tokio::time::sleep(LEADER_POLL).await;
        let Some(leader) = leader(&state.endpoints).await else { continue };
        let kinds = *kinds.lock();
        let kind = kinds[leader.member];
        let cluster = if kinds == [kind; MEMBERS] { "only its kind" } else { "a mixed cluster" };
        *led.entry(format!("seconds in which {kind} led {cluster}")).or_default() +=
            begun.elapsed();
    }
    led
}

/// Lets leases expire, writes every key once more, compares the members and stops them.
async fn settle(
    fleet: &mut Fleet,
    load: RecordedWorkload,
    history: &mut History,
    counts: &mut Counts,
) -> anyhow::Result<()> {
    history.settled_at = Some(fleet.state.epoch.elapsed());
    history.lease_clock = LeaseClock { fastest: 1.0, slack: LEASE_SLACK };
    let ttl = Duration::from_secs(leases::TTL_SECONDS_MAX.unsigned_abs());
    tokio::time::sleep(ttl + LEASE_SLACK).await;
    let revisions = load.write_last().await?;
    history.streams = load.drain_watches(revisions).await?;
    let (revision, hash) = fleet.verify().await?;
    (counts.revisions, counts.hashes) = (revision, vec![(revision, hash, MEMBERS)]);
    // A member may write its commit index only with later entries. This one changes nothing.
    let last = fleet.status(0).await?.raft_applied_index;
    let nothing = pb::DeleteRangeRequest { key: "nothing".into(), ..Default::default() };
    fleet.cluster.client().delete_range(nothing).await?;
    for n in 0..MEMBERS {
        fleet.stop(n, Stop::Kill).await?;
    }
    ensure!(fleet.log.end_at(last), "no member's log has entry {last}");
    Ok(())
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n| figure | value |\n| --- | --- |", self.counts)?;
        let happened = self.happened.iter().map(|(name, times)| (name.clone(), times.to_string()));
        let mut rows = happened.chain(self.counts.rows());
        rows.try_for_each(|(name, value)| writeln!(f, "| {name} | {value} |"))
    }
}
