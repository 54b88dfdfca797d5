//! The recorded load: clients that write, read, hold leases, compact and watch, and whose whole history the judge
//! checks afterward. No two requests that change something are alike, so that each can be found in the log.

mod leases;
mod recorder;
mod requests;
mod watches;

pub(in crate::operator) use recorder::Recorder;
pub(in crate::operator) use requests::Keyspace;

use crate::report::Report;
use crate::traffic::{open_loop, pace};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_judge::{LeaseClock, Request, Response, StreamEnd};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use recorder::RecordedClient;
use requests::{delete, guard, put, range};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Most keys: their names sort as their numbers do.
pub(in crate::operator) const KEYS_MAX: u16 = 9_999;
/// How often the prober writes, whether or not it was answered.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// How often old revisions are compacted, and how many stay.
const COMPACT_INTERVAL: Duration = Duration::from_secs(15);
const REVISIONS_KEPT: i64 = 2_000;
/// How many revisions back reads of the past go; some of these are compacted.
const REVISIONS_BACK_MAX: i64 = 3_000;
/// The longest a lease may live beyond its TTL once the faults are over.
const LEASE_SLACK: Duration = Duration::from_secs(6);
/// Limit on the last writes and reads together, and then on the watches' last events.
const LAST_CALLS_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// What the clients do.
#[derive(Clone, Copy, Debug)]
pub(in crate::operator) struct Config {
    /// Seed of all that clients choose.
    pub(crate) seed: u64,
    pub(crate) keyspace: Keyspace,
    /// Clients that write.
    pub(crate) writers: u32,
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

impl Default for Config {
    fn default() -> Config {
        Config {
            seed: 0,
            keyspace: Keyspace::WHOLE,
            writers: 8,
            writes_per_second: 200,
            reads_per_second: 200,
            keys: 64,
            leases_and_compactions: false,
            sort_ties: true,
            watch_pause: Duration::from_secs(3),
        }
    }
}

impl Config {
    fn random(&self, client: usize) -> SmallRng {
        SmallRng::seed_from_u64(self.seed ^ ((client as u64) << 32))
    }
}

/// A running load. It ends when this is dropped.
pub(in crate::operator) struct RecordedWorkload {
    recorder: Recorder,
    config: Config,
    clients: JoinSet<()>,
    watches: JoinSet<()>,
}

impl RecordedWorkload {
    pub(in crate::operator) fn start(recorder: &Recorder, config: Config) -> RecordedWorkload {
        let mut watches = JoinSet::new();
        watches::start(recorder, &config, &mut watches);
        RecordedWorkload {
            recorder: recorder.clone(),
            config,
            clients: clients(recorder, config),
            watches,
        }
    }

    /// Stops the load, and moves what was recorded into the report, even after an error. Returns the last revision.
    ///
    /// `injected` is the result of the fault injection. After a failure there, the cluster may make no
    /// progress, so leases and watches are not awaited, and that error is returned.
    pub(in crate::operator) async fn finish(
        mut self,
        injected: anyhow::Result<()>,
        report: &mut Report,
    ) -> anyhow::Result<i64> {
        let settled_at = self.recorder.now();
        stop(&mut self.clients).await?;
        let settled = match injected {
            Ok(()) => self.settle().await,
            Err(error) => Err(error),
        };
        stop(&mut self.watches).await?;

        report.history = self.recorder.history();
        self.recorder
            .recording()
            .counts
            .iter()
            .for_each(|(name, count)| report.figure(name, count));
        let last = settled?;
        report.figure("revisions", last);

        report.history.settled_at = Some(settled_at);
        report.history.lease_clock = LeaseClock { fastest: 1.0, slack: LEASE_SLACK };
        for (_, stream) in self.recorder.recording().followers.values() {
            report.history.streams[*stream].end = StreamEnd::Drained;
        }
        Ok(last)
    }

    /// Lets leases expire and watches catch up, and returns the last revision.
    async fn settle(&self) -> anyhow::Result<i64> {
        if self.config.leases_and_compactions {
            let ttl = Duration::from_secs(leases::TTL_SECONDS_MAX.unsigned_abs());
            sleep(ttl + LEASE_SLACK + Duration::from_secs(1)).await;
        }
        let last = timeout(LAST_CALLS_MAX, self.write_last()).await.context("in the last calls")?;

        let until = self.recorder.now() + LAST_CALLS_MAX;
        let is_behind = || self.recorder.recording().followers.values().any(|it| it.0 <= last);
        // The judge says what a watch lacks.
        while is_behind() && self.recorder.now() < until {
            sleep(POLL).await;
        }
        Ok(last)
    }

    /// Writes every key once more, ending with the one that all watches have, and returns that revision. Then each
    /// member lists all keys, which shows the judge any lost write.
    async fn write_last(&self) -> i64 {
        let Config { keyspace, keys, .. } = self.config;
        let (mut client, mut last) = (self.recorder.client(None), None);
        for number in (0..keys).rev() {
            last = None;
            while last.is_none() {
                last =
                    client.call(put(keyspace.key(number), self.recorder.serial(), (0, true))).await;
            }
        }

        let (key, range_end) = keyspace.range();
        let list = Request::Range(pb::RangeRequest { key, range_end, ..Default::default() });
        for n in self.recorder.clients.all() {
            while self.recorder.client(Some(n)).call(list.clone()).await.is_none() {}
        }
        last.and_then(|response| response.revision()).unwrap_or(0)
    }
}

async fn stop(tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
    tasks.abort_all();
    while let Some(done) = tasks.join_next().await {
        ensure!(!done.is_err_and(|error| error.is_panic()), "a client of the load panicked");
    }
    Ok(())
}

fn clients(recorder: &Recorder, config: Config) -> JoinSet<()> {
    // Each member has clients of its own, and some use all members.
    let targets = Vec::from_iter(recorder.clients.all().into_iter().map(Some).chain([None]));
    let mut tasks = JoinSet::new();
    for (target, _) in targets.iter().cycle().zip(0..config.writers) {
        tasks.spawn(write(recorder.client(*target), config.random(tasks.len()), config));
    }

    let serializable = targets.iter().flatten().map(|member| (Some(*member), true));
    let readers = Vec::from_iter(targets.iter().map(|it| (*it, false)).chain(serializable));
    let period = Duration::from_secs(readers.len() as u64) / config.reads_per_second.max(1);
    for (target, serializable) in readers {
        let random = config.random(tasks.len());
        tasks.spawn(read(recorder.client(target), random, config, serializable, period));
    }

    if config.keyspace == Keyspace::WHOLE {
        tasks.spawn(probe(recorder.client(None), config.keys));
    }
    if config.leases_and_compactions {
        for (holder, target) in (0..).zip(targets) {
            tasks.spawn(leases::hold(recorder.client(target), holder, config.random(tasks.len())));
        }
        tasks.spawn(compact(recorder.client(None)));
    }
    tasks
}

async fn write(mut client: RecordedClient, mut random: SmallRng, config: Config) {
    let Config { keyspace, keys, writers, writes_per_second, .. } = config;
    let mut seen: BTreeMap<u16, i64> = BTreeMap::new();
    let mut turns = pace(Duration::from_secs(writers.into()) / writes_per_second.max(1));
    loop {
        turns.tick().await;
        let number = random.random_range(0..keys);
        let serial = client.recorder.serial();
        let prev = random.random_ratio(1, 4);
        let request = match random.random_range(0..10) {
            0 => delete(keyspace.key(number), serial, prev),
            1..=3 => guard(keyspace, number, seen.get(&number).copied().unwrap_or(0), serial),
            _ => put(keyspace.key(number), serial, (0, prev)),
        };
        seen.extend(client.call(request).await.map(|answer| (number, modified(&answer))));
    }
}

/// The revision of the key's last change by an answer; 0 if the key is not there.
fn modified(answer: &Response) -> i64 {
    match answer {
        Response::DeleteRange(_) => 0,
        Response::Txn(txn) if !txn.succeeded => requests::found(txn),
        answer => answer.revision().unwrap_or(0),
    }
}

async fn read(
    mut client: RecordedClient,
    mut random: SmallRng,
    config: Config,
    serializable: bool,
    period: Duration,
) {
    let mut turns = pace(period);
    loop {
        turns.tick().await;
        let past = client.recorder.revision() - random.random_range(0..REVISIONS_BACK_MAX);
        let past = past.max(config.keyspace.first_revision);
        let request = match random.random_range(0..100) {
            0 if config.keyspace == Keyspace::WHOLE => Request::LeaseLeases,
            1..6 => range(&mut random, &config, (serializable, past)),
            _ => range(&mut random, &config, (serializable, 0)),
        };
        client.call(request).await;
    }
}

/// Writes whether or not earlier writes have been answered, so that the time without a response is the cluster's.
async fn probe(all: RecordedClient, keys: u16) {
    let write = |n: u64| {
        let key = Keyspace::WHOLE.key(u16::try_from(n % u64::from(keys)).unwrap_or(0));
        let (mut client, request) = (all.another(), put(key, all.recorder.serial(), (0, false)));
        async move { drop(client.call(request).await) }
    };
    open_loop(PROBE_INTERVAL, write).await;
}

async fn compact(mut client: RecordedClient) {
    // What was written before the load may be compacted already.
    let mut last = client.recorder.revision();
    loop {
        sleep(COMPACT_INTERVAL).await;
        let revision = client.recorder.revision() - REVISIONS_KEPT;
        if revision > last {
            // Never the same revision again, whatever the outcome.
            last = revision;
            let physical = false;
            client.call(Request::Compaction(pb::CompactionRequest { revision, physical })).await;
        }
    }
}
