//! Clusters with a given log, the reference model of their states, and their members as an archiver
//! sees them.

use super::JUMP_MS;
use bytes::Bytes;
use drystone_api::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest, PutRequest};
use drystone_archive::{
    Applied, BaseName, Cause, Export, ImageWriter, Now, Recent, Report, Source,
};
use drystone_backend::{Backend, Batch, MemBackend, Read, Table};
use drystone_machine::{HistoryId, Machine, MachineConfig, header};
use drystone_types::{Entry, LogIndex, Term};
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(super) const MEMBERS: usize = 3;
/// The time at which a run begins, in milliseconds since 1970.
pub(super) const BEGIN_MS: u64 = 1_800_000_000_000;

/// The keys and the revision, as the reference model has them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Model {
    pub(super) revision: i64,
    pub(super) keys: BTreeMap<Bytes, Bytes>,
}

/// A state that a leader has reported as restorable.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) cluster: usize,
    pub(super) timeline: u64,
    pub(super) index: LogIndex,
    pub(super) key: u8,
    /// The retention of its cluster; 0 keeps everything.
    pub(super) kept_ms: u64,
    /// When it was current, according to the lag.
    pub(super) time_ms: u64,
}

pub(super) struct Cluster {
    pub(super) history: HistoryId,
    pub(super) is_running: bool,
    /// Its `--backup-retention`; `None` until it is founded, unless it is a copy.
    pub(super) retention: Option<Duration>,
    pub(super) leader: usize,
    /// The store before the first entry.
    origin: MemBackend,
    log: Vec<Entry>,
    /// The model after each entry from 0 on, and when it became current.
    pub(super) states: Vec<(Model, u64)>,
    pub(super) members: Vec<Member>,
}

pub(super) struct Member {
    store: MemBackend,
    machine: Machine,
    /// Its log has the entries after this one.
    log_start: LogIndex,
    is_lagging: bool,
    /// It has appended and sent entries, but applies nothing.
    is_frozen: bool,
    /// The term in which it believes that it leads.
    leads: Option<Term>,
    skew_ms: u64,
    key: u8,
    recent: Arc<Recent>,
    /// Its last report.
    report: Report,
    pub(super) claim: Option<Claim>,
}

impl Member {
    fn clock(&self, now: Now) -> Now {
        Now::new(now.wall_ms + self.skew_ms, now.steady_ms)
    }

    /// Applies what it lacks of `log`.
    fn apply(&mut self, log: &[Entry], now: Now) {
        let entries = &log[self.machine.applied().index.0 as usize..];
        self.machine.apply(entries, Duration::ZERO).expect("the entries are sound");
        let reader = self.machine.reader();
        let mark = reader.digests_at(&[reader.revision()])[0];
        self.recent.push(entries, Applied::new(self.clock(now), self.leads, mark));
    }
}

pub(super) fn open(store: &MemBackend) -> Machine {
    Machine::open(Arc::new(store.clone()), MachineConfig::default()).expect("the store is sound")
}

impl Cluster {
    pub(super) fn empty() -> Self {
        Self::restored(MemBackend::new(), Model { revision: 1, keys: BTreeMap::new() })
    }

    /// A cluster whose log begins at entry 1, with `origin` in its stores.
    pub(super) fn restored(origin: MemBackend, model: Model) -> Self {
        Self {
            history: HistoryId::NONE,
            is_running: true,
            retention: None,
            leader: 0,
            origin,
            log: Vec::new(),
            states: vec![(model, 0)],
            members: Vec::new(),
        }
    }

    /// This cluster as it was some entries ago.
    pub(super) fn copy(&self, entries_ago: usize) -> Self {
        let entries = self.log.len().saturating_sub(entries_ago);
        let log = self.log[..entries].to_vec();
        let states = self.states[..=entries].to_vec();
        let first = Self::restored(self.origin.fork(), states[0].0.clone());
        Self { history: self.history, retention: self.retention, log, states, ..first }
    }

    fn term(&self) -> Term {
        self.log.last().map_or(Term(1), |entry| entry.term)
    }

    fn append(&mut self, term: Term, data: Bytes, model: Model, now: Now) {
        let index = LogIndex(self.log.len() as u64 + 1);
        let entry = Entry { term, index, data, ..Entry::default() };
        let leader = &self.members[self.leader];
        leader.recent.appending(std::slice::from_ref(&entry), term, leader.clock(now));
        self.log.push(entry);
        self.states.push((model, now.wall_ms));
    }

    fn model(&self) -> Model {
        self.states[self.log.len()].0.clone()
    }

    /// The members that do not lag apply what they lack.
    fn apply(&mut self, now: Now) {
        for member in self.members.iter_mut().filter(|it| !it.is_lagging && !it.is_frozen) {
            member.apply(&self.log, now);
        }
    }

    fn catch_up(&mut self, member: usize, by_snapshot: bool, now: Now) {
        let store = self.members[self.leader].store.fork();
        let member = &mut self.members[member];
        if member.is_lagging {
            (member.is_lagging, member.leads) = (false, None);
            if by_snapshot && store.applied().index > member.machine.applied().index {
                (member.machine, member.log_start) = (open(&store), store.applied().index);
                member.store = store;
            }
        }
        self.apply(now);
    }
}

pub(super) struct Clusters {
    began: Instant,
    pub(super) clusters: Vec<Cluster>,
    /// The number of writes so far, which makes each one different.
    writes: u64,
    /// How often a clock was set.
    pub(super) jumps: u64,
    /// Those that the checker has not seen yet.
    pub(super) claims: Vec<Claim>,
}

impl Clusters {
    pub(super) fn now(&self) -> Now {
        let ms = self.began.elapsed().as_millis() as u64;
        Now::new(BEGIN_MS + ms, ms)
    }

    /// Returns its number.
    pub(super) fn add(&mut self, mut cluster: Cluster) -> usize {
        for _ in 0..MEMBERS {
            let store = cluster.origin.fork();
            let mut machine = open(&store);
            machine.apply(&cluster.log, Duration::ZERO).expect("the entries are sound");
            let (log_start, recent, report, claim) = Default::default();
            let is_lagging = false;
            let leads = None;
            let skew_ms = 0;
            let key = 0;
            let member = Member {
                store,
                machine,
                log_start,
                is_lagging,
                is_frozen: false,
                leads,
                skew_ms,
                key,
                recent,
                report,
                claim,
            };
            cluster.members.push(member);
        }
        self.clusters.push(cluster);
        self.clusters.len() - 1
    }

    /// Puts or deletes keys, by their numbers.
    pub(super) fn write(&mut self, cluster: usize, writes: &[(u8, bool)]) {
        let now = self.now();
        let cluster = &mut self.clusters[cluster];
        for (key, deletes) in writes {
            self.writes += 1;
            let key = Bytes::from(format!("k{key}"));
            let value = Bytes::from(self.writes.to_string());
            let mut model = cluster.model();
            let header = Some(header(self.writes, None));
            let mut request = InternalRaftRequest { header, ..InternalRaftRequest::default() };
            if *deletes {
                model.revision += i64::from(model.keys.remove(&key).is_some());
                request.delete_range = Some(DeleteRangeRequest { key, ..Default::default() });
            } else {
                model.revision += 1;
                model.keys.insert(key.clone(), value.clone());
                request.put = Some(PutRequest { key, value, ..Default::default() });
            }
            cluster.append(cluster.term(), request.encode_to_vec().into(), model, now);
        }
        cluster.apply(now);
    }

    pub(super) fn elect(&mut self, cluster: usize, member: usize, by_snapshot: bool) {
        let now = self.now();
        let cluster = &mut self.clusters[cluster];
        cluster.catch_up(member, by_snapshot, now);
        let term = Term(cluster.term().0 + 1);
        cluster.members.iter_mut().filter(|it| !it.is_lagging).for_each(|it| it.leads = None);
        (cluster.leader, cluster.members[member].leads) = (member, Some(term));
        cluster.append(term, Bytes::new(), cluster.model(), now);
        cluster.apply(now);
    }

    pub(super) fn depose(&mut self, number: usize, member: usize, by_snapshot: bool) {
        let now = self.now();
        let cluster = &mut self.clusters[number];
        cluster.catch_up(member, by_snapshot, now);
        cluster.members[cluster.leader].is_lagging = cluster.leader != member;
        self.elect(number, member, false);
    }

    /// The leader stops applying. What it appends is committed all the same. Returns its number.
    pub(super) fn freeze_leader(&mut self, cluster: usize) -> usize {
        let cluster = &mut self.clusters[cluster];
        cluster.members[cluster.leader].is_frozen = true;
        cluster.leader
    }

    /// A frozen member applies the entries of its term, and still believes that it leads.
    pub(super) fn thaw(&mut self, cluster: usize, member: usize) {
        let now = self.now();
        let cluster = &mut self.clusters[cluster];
        let member = &mut cluster.members[member];
        let own = cluster.log.partition_point(|entry| Some(entry.term) <= member.leads);
        member.is_frozen = false;
        member.apply(&cluster.log[..own], now);
    }

    pub(super) fn toggle_lag(&mut self, cluster: usize, member: usize, by_snapshot: bool) {
        let now = self.now();
        let cluster = &mut self.clusters[cluster];
        if cluster.members[member].is_lagging {
            cluster.catch_up(member, by_snapshot, now);
        } else {
            cluster.members[member].is_lagging = member != cluster.leader;
        }
    }

    pub(super) fn compact_logs(&mut self, cluster: usize) {
        for member in &mut self.clusters[cluster].members {
            member.log_start = member.machine.applied().index;
        }
    }

    /// Truncates each log as far as its member's archiver allows.
    pub(super) fn drop_released_entries(&mut self, cluster: usize) {
        for member in &mut self.clusters[cluster].members {
            member.log_start = member.log_start.max(member.report.released);
        }
    }

    pub(super) fn toggle_skew(&mut self, cluster: usize, member: usize) {
        self.clusters[cluster].members[member].skew_ms ^= JUMP_MS;
        self.jumps += 1;
    }
}

impl fmt::Display for Clusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {}", self.now().wall_ms)?;
        for (number, cluster) in self.clusters.iter().enumerate().filter(|(_, it)| it.is_running) {
            let leader = cluster.leader;
            let entries = cluster.log.len();
            let Report { lag, restorable, failures, .. } = cluster.members[leader].report;
            write!(
                f,
                "; cluster {number}, {entries} entries, m{leader}: {restorable:x?} {lag:?} {failures}"
            )?;
        }
        Ok(())
    }
}

/// All clusters. Clones share them.
#[derive(Clone)]
pub(super) struct Sim(Arc<Mutex<Clusters>>);

impl Sim {
    pub(super) fn new() -> Self {
        let clusters = Clusters {
            began: Instant::now(),
            clusters: Vec::new(),
            writes: 0,
            jumps: 0,
            claims: Vec::new(),
        };
        Self(Arc::new(Mutex::new(clusters)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Clusters> {
        self.0.lock()
    }
}

/// One start of a member.
pub(super) struct Process {
    sim: Sim,
    cluster: usize,
    member: usize,
    recent: Arc<Recent>,
}

impl Process {
    pub(super) fn start(sim: &Sim, cluster: usize, member: usize, key: u8) -> Self {
        let process = Self { sim: sim.clone(), cluster, member, recent: Arc::default() };
        process.with(|member| {
            (member.recent, member.report) = (process.recent.clone(), Default::default());
            (member.leads, member.claim, member.key) = (None, None, key);
        });
        process
    }

    fn with<T>(&self, look: impl FnOnce(&mut Member) -> T) -> T {
        look(&mut self.sim.lock().clusters[self.cluster].members[self.member])
    }
}

impl Source for Process {
    fn now(&self) -> Now {
        let now = self.sim.lock().now();
        self.with(|member| member.clock(now))
    }

    fn applied(&self) -> LogIndex {
        self.with(|member| member.machine.applied().index)
    }

    fn leader_term(&self) -> Option<Term> {
        self.with(|member| member.leads)
    }

    fn history(&self) -> HistoryId {
        self.sim.lock().clusters[self.cluster].history
    }

    fn recent(&self) -> &Recent {
        &self.recent
    }

    async fn confirm(&self) -> bool {
        tokio::time::sleep(Duration::from_millis(2)).await;
        self.with(|member| !member.is_lagging && !member.is_frozen)
    }

    async fn committed(&self, first: LogIndex, last: LogIndex) -> Vec<Entry> {
        if first <= self.with(|member| member.log_start) {
            return Vec::new();
        }
        let log = &self.sim.lock().clusters[self.cluster].log;
        log[first.0 as usize - 1..last.0 as usize].iter().take(4).cloned().collect()
    }

    async fn view(&self) -> Result<(BaseName, Export), Cause> {
        let time_ms = self.now().wall_ms;
        let (store, revision) = self.with(|it| (it.store.fork(), it.machine.reader().revision()));
        let applied = store.applied();
        let name = BaseName { index: applied.index, revision, time_ms, term: applied.term };
        let export = move |writer: ImageWriter| {
            let bytes = serde_json::to_vec(&records(&store)?)?;
            writer.write(bytes.len() as u64, |out| Ok(out.write_all(&bytes)?))
        };
        Ok((name, Box::new(export)))
    }

    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        Some(work())
    }

    fn report(&self, report: &Report) {
        let mut sim = self.sim.lock();
        let cluster = self.cluster;
        let time_ms = sim.now().wall_ms - report.lag.as_millis() as u64;
        let kept_ms = sim.clusters[cluster].retention.unwrap_or_default().as_millis() as u64;
        let member = &mut sim.clusters[cluster].members[self.member];
        let key = member.key;
        let claim = report.restorable.map(|(timeline, index)| Claim {
            cluster,
            timeline,
            index,
            key,
            kept_ms,
            time_ms,
        });
        let is_new = report.restorable != member.report.restorable;
        (member.report, member.claim) = (*report, claim);
        sim.claims.extend(claim.filter(|_| is_new));
    }
}

/// The records of a store's keys, which are all that these clusters have.
pub(super) type Records = Vec<(Vec<u8>, Vec<u8>)>;

pub(super) fn records(store: &MemBackend) -> Result<Records, Cause> {
    let mut records = Vec::new();
    store.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
        records.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    })?;
    Ok(records)
}

pub(super) fn store_of(records: Records, applied: drystone_types::Applied) -> MemBackend {
    let store = MemBackend::new();
    let mut batch = Batch::new();
    records.into_iter().for_each(|(key, value)| batch.put(Table::Key, key, value));
    batch.set_applied(applied);
    store.write(&batch).expect("a store in memory takes it");
    store
}
