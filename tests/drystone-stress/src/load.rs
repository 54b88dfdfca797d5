//! The load of a run: clients that write, read, hold leases and compact, each with one call after
//! another, and watches. No two requests that change something are alike, so that each can be found
//! in the log.

mod leases;
mod requests;

use crate::recorder::{RecordedClient, Recorder, revision};
use crate::report::Report;
use crate::watch_recorder::{self, LastRevisions};
use anyhow::Context as _;
use drystone_api::etcdserverpb as pb;
use drystone_judge::{History, LeaseClock, Request, Response, WatchStream};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
pub(crate) use requests::Keyspace;
use requests::{delete, guard, put, range};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

/// Most keys: their names sort as their numbers do.
pub(crate) const KEYS_MAX: u16 = 9_999;
/// Readers of a member: one linearizable, one serializable.
const READERS_PER_MEMBER: u16 = 2;
/// How often the prober writes, whether or not it was answered.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// Pause of a client after a call without an answer.
const FAILURE_PAUSE: Duration = Duration::from_millis(50);
/// How often old revisions are compacted, and how many stay.
const COMPACT_INTERVAL: Duration = Duration::from_secs(15);
const REVISIONS_KEPT: i64 = 2_000;
/// How many revisions back reads of the past go; some of these are compacted.
const REVISIONS_BACK_MAX: i64 = 3_000;
/// The longest a lease may live beyond its TTL once the faults are over.
const LEASE_SLACK: Duration = Duration::from_secs(6);
/// Limit on the last writes and reads together.
const LAST_CALLS_MAX: Duration = Duration::from_secs(60);

/// What the clients do.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Config {
    /// Seed of all that clients choose.
    pub(crate) seed: u64,
    pub(crate) keyspace: Keyspace,
    /// Clients that write.
    pub(crate) writers: u16,
    /// Writes per second, over all writers.
    pub(crate) writes_per_second: u32,
    /// Reads per second, over all readers.
    pub(crate) reads_per_second: u32,
    /// Keys that are written; each has a second one that transactions write with it.
    pub(crate) keys: u16,
    /// Clients also hold leases, and compact. Then only the members' own log has the whole history.
    pub(crate) leases_and_compactions: bool,
    /// Reads may sort by revision keys that one transaction changed. Drystone lists them in key order;
    /// etcd leaves their order open.
    pub(crate) sort_ties: bool,
    /// Pause of the watches that begin again and again.
    pub(crate) watch_pause: Duration,
}

/// A running load.
pub(crate) struct RecordedWorkload {
    recorder: Arc<Recorder>,
    config: Config,
    clients: JoinSet<()>,
    watches: JoinSet<Vec<WatchStream>>,
    last_revisions: watch::Sender<LastRevisions>,
}

impl RecordedWorkload {
    /// Starts all clients and watches.
    pub(crate) fn start(recorder: &Arc<Recorder>, config: &Config) -> RecordedWorkload {
        let (last_revisions, receiver) = watch::channel(None);
        RecordedWorkload {
            recorder: recorder.clone(),
            config: *config,
            clients: clients(recorder, config),
            watches: watch_recorder::start(recorder, &receiver, config),
            last_revisions,
        }
    }

    /// Stops the load, and moves what was recorded into the report, even after an error.
    ///
    /// `injected` is the result of the fault injection. After a failure there, the cluster may make no
    /// progress, so leases and watches are not awaited, and that error is returned.
    pub(crate) async fn finish(
        mut self,
        injected: anyhow::Result<()>,
        Report { history, counts, .. }: &mut Report,
    ) -> anyhow::Result<()> {
        let settled = self.settle(injected, history).await;
        history.operations = self.recorder.take_operations();
        counts.count(history, &self.recorder);
        counts.revisions = settled?;
        Ok(())
    }

    /// Stops the load without waiting for the cluster, and returns what was recorded.
    pub(crate) async fn interrupt(mut self) -> anyhow::Result<History> {
        let mut history = History::default();
        self.stop_clients().await?;
        self.stop_watches(vec![0; self.config.keys.into()], &mut history).await?;
        history.operations = self.recorder.take_operations();
        Ok(history)
    }

    async fn stop_clients(&mut self) -> anyhow::Result<()> {
        self.recorder.state.stop();
        while let Some(done) = self.clients.join_next().await {
            done.context("a client of the load panicked")?;
        }
        Ok(())
    }

    /// Each watch ends once it has received the last revision of its keys.
    async fn stop_watches(&mut self, last: Vec<i64>, history: &mut History) -> anyhow::Result<()> {
        self.last_revisions.send_replace(Some(last));
        while let Some(done) = self.watches.join_next().await {
            history.streams.extend(done.context("a watch of the load panicked")?);
        }
        Ok(())
    }

    /// Lets leases expire and watches catch up, and returns the last revision.
    async fn settle(
        &mut self,
        injected: anyhow::Result<()>,
        history: &mut History,
    ) -> anyhow::Result<i64> {
        let settled_at = self.recorder.state.epoch.elapsed();
        self.stop_clients().await?;
        injected?;

        if self.config.leases_and_compactions {
            history.lease_clock = LeaseClock { fastest: 1.0, slack: LEASE_SLACK };
            let ttl = Duration::from_secs(leases::TTL_SECONDS_MAX.unsigned_abs());
            tokio::time::sleep(ttl + LEASE_SLACK + Duration::from_secs(1)).await;
        }

        let revisions = self.write_last().await?;
        self.stop_watches(revisions.clone(), history).await?;
        history.settled_at = Some(settled_at);
        Ok(revisions.last().copied().unwrap_or(0))
    }

    /// Writes every key once more, so that each watch has a last event to wait for, and gives the
    /// revision of each write. Then each member lists all keys, which shows the judge any lost write.
    async fn write_last(&self) -> anyhow::Result<Vec<i64>> {
        let until = Instant::now() + LAST_CALLS_MAX;
        let insist = async |client: &mut RecordedClient, request: &(dyn Fn() -> Request + Sync)| loop {
            if let Some(answer) = client.call(request()).await {
                return anyhow::Ok(revision(&answer));
            }
            anyhow::ensure!(Instant::now() < until, "the last calls took over {LAST_CALLS_MAX:?}");
            tokio::time::sleep(FAILURE_PAUSE).await;
        };

        let mut client = self.recorder.client(None);
        let mut revisions = Vec::new();
        for number in 0..self.config.keys {
            let write = || put(self.config.keyspace.key(number), self.recorder.serial(), (0, true));
            revisions.push(insist(&mut client, &write).await?);
        }

        let (key, range_end) = self.config.keyspace.range();
        let list = pb::RangeRequest { key, range_end, ..Default::default() };
        for n in 0..self.recorder.state.endpoints.len() {
            insist(&mut self.recorder.client(Some(n)), &|| Request::Range(list.clone())).await?;
        }
        Ok(revisions)
    }
}

fn clients(recorder: &Arc<Recorder>, config: &Config) -> JoinSet<()> {
    let Config { seed, keyspace, .. } = *config;
    let members = u16::try_from(recorder.state.endpoints.len()).unwrap_or(u16::MAX);
    let mut tasks = JoinSet::new();
    let random = |number: u16| SmallRng::seed_from_u64(seed ^ (u64::from(number) << 32));
    let writers = config.writers.max(1);
    let writes = (config.writes_per_second / u32::from(writers)).max(1);
    for number in 0..writers {
        // Each member has writers of its own, and some use all members.
        let member = usize::from(number % (members + 1));
        let client = recorder.client((member < usize::from(members)).then_some(member));
        tasks.spawn(write(client, random(number), (*config, writes)));
    }
    let readers = members * READERS_PER_MEMBER + 1;
    let reads = (config.reads_per_second / u32::from(readers)).max(1);
    for reader in 0..readers {
        let member = reader / READERS_PER_MEMBER;
        let serializable = member < members && reader % READERS_PER_MEMBER == 1;
        let client = recorder.client((member < members).then_some(usize::from(member)));
        tasks.spawn(read(client, serializable, random(writers + reader), (*config, reads)));
    }
    if keyspace == Keyspace::Whole {
        tasks.spawn(probe(recorder.clone(), config.keys));
    }
    if config.leases_and_compactions {
        for member in 0..=members {
            let client = recorder.client((member < members).then_some(usize::from(member)));
            tasks.spawn(leases::hold(client, member, random(1_000 + member)));
        }
        tasks.spawn(compact(recorder.client(None)));
    }
    tasks
}

/// Calls at a pace; one that comes late does not make the next ones come sooner.
pub(crate) fn pace(period: Duration) -> tokio::time::Interval {
    let mut turns = tokio::time::interval(period);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    turns
}

async fn write(
    mut client: RecordedClient,
    mut random: SmallRng,
    (config, per_second): (Config, u32),
) {
    let Config { keyspace, keys, .. } = config;
    let mut seen: BTreeMap<u16, i64> = BTreeMap::new();
    let mut turns = pace(Duration::from_secs(1) / per_second);
    while !client.state().is_stopped() {
        turns.tick().await;
        let number = random.random_range(0..keys);
        let serial = client.recorder.serial();
        let prev = random.random_ratio(1, 4);
        let request = match random.random_range(0..10) {
            0 => delete(keyspace.key(number), serial, prev),
            1..=3 => guard(keyspace, number, seen.get(&number).copied().unwrap_or(0), serial),
            _ => put(keyspace.key(number), serial, (0, prev)),
        };
        match client.call(request).await {
            Some(answer) => {
                seen.insert(number, modified(&answer));
            }
            None => tokio::time::sleep(FAILURE_PAUSE).await,
        }
    }
}

/// The revision of the key's last change by an answer; 0 if the key is not there.
fn modified(answer: &Response) -> i64 {
    match answer {
        Response::DeleteRange(_) => 0,
        Response::Txn(txn) if !txn.succeeded => requests::found(txn),
        answer => revision(answer),
    }
}

async fn read(
    mut client: RecordedClient,
    serializable: bool,
    mut random: SmallRng,
    (config, per_second): (Config, u32),
) {
    let mut turns = pace(Duration::from_secs(1) / per_second);
    while !client.state().is_stopped() {
        turns.tick().await;
        let request = match random.random_range(0..100) {
            0 => Request::LeaseLeases,
            1..6 => {
                let back = random.random_range(0..REVISIONS_BACK_MAX);
                let revision =
                    (client.state().revision() - back).max(config.keyspace.first_revision());
                range(&mut random, &config, (serializable, revision))
            }
            _ => range(&mut random, &config, (serializable, 0)),
        };
        if client.call(request).await.is_none() {
            tokio::time::sleep(FAILURE_PAUSE).await;
        }
    }
}

/// Writes at a fixed pace, whether or not earlier writes have been answered: so that the time
/// without an answer is the cluster's and not that of clients that wait.
async fn probe(recorder: Arc<Recorder>, keys: u16) {
    let mut probes = JoinSet::new();
    let mut turns = pace(PROBE_INTERVAL);
    // One set of connections for all probes; each call counts as another client's.
    let all = recorder.client(None);
    while !recorder.state.is_stopped() {
        turns.tick().await;
        let serial = recorder.serial();
        let number = u16::try_from(serial % u64::from(keys)).unwrap_or(0);
        let mut client = all.another();
        let request = put(Keyspace::Whole.key(number), serial, (0, false));
        probes.spawn(async move { client.call(request).await });
        while probes.try_join_next().is_some() {}
    }
    while probes.join_next().await.is_some() {}
}

async fn compact(mut client: RecordedClient) {
    // What was written before the load may be compacted already.
    let mut last = client.state().revision();
    let mut turns = pace(COMPACT_INTERVAL);
    while !client.state().is_stopped() {
        let state = client.recorder.state.clone();
        tokio::select! {
            _ = turns.tick() => {}
            () = state.stopped() => return,
        }
        let revision = state.revision() - REVISIONS_KEPT;
        if revision > last {
            // Never the same revision again, whatever the outcome.
            last = revision;
            let physical = false;
            client.call(Request::Compaction(pb::CompactionRequest { revision, physical })).await;
        }
    }
}
