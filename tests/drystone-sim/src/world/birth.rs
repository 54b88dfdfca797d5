//! The ways in which a cluster begins: founded, restored, imported, or forced out of one member.

use super::World;
use super::partial_restore::record_restored_state;
use super::serve::response;
use crate::checkers::replay::Replay;
use crate::knobs::Birth;
use crate::plan::{Crash, Keys, Op, Put, Rev};
use crate::random::{Draw, Purpose, stream};
use crate::requests::{self, Seen};
use drystone_backend::{Backend, MemBackend};
use drystone_judge::{Operation, Outcome};
use drystone_machine::command::ClusterChange;
use drystone_machine::{Machine, MachineConfig, header};
use drystone_member::start::{self, Origin, ResumeError};
use drystone_snapshot::RestoreOptions;
use drystone_types::{Entry, LogIndex, MemberId, Term};
use drystone_wal::{Recovered, Wal};
use prost::Message as _;
use rand::RngExt;
use std::sync::Arc;
use std::time::Duration;

/// The name of the client that wrote the data before the cluster began.
const EARLIER_CLIENT: u64 = 999;
/// Numbers of its values, which no other put has.
const EARLIER_VALUES_FROM: u32 = 2_000_000_000;
/// Its lease.
const EARLIER_LEASE: i64 = 1;

/// What a script's cluster inherits from another one.
#[derive(Debug, Default)]
pub(crate) struct Past {
    /// The snapshot that it is restored from.
    pub(crate) snapshot: Option<MemBackend>,
    /// The committed entries on copied disks.
    pub(crate) log: Vec<Entry>,
}

impl World {
    /// Makes the disks of a new cluster and starts its members.
    pub(super) fn found(&mut self, past: &Past) {
        let (mut entries, mut hard_state) = self.founding.log();
        if let Some(last) = past.log.last() {
            entries.clone_from(&past.log);
            hard_state.term = last.term;
            hard_state.commit = last.index;
        }

        let earlier = (self.knobs.birth != Birth::Founded).then(|| self.earlier_data());
        let snapshot = earlier.or(past.snapshot.clone());
        let restored_state = self.restored_state();
        for member in self.founding.members.clone() {
            let address = member.name.strip_prefix('m').and_then(|number| number.parse().ok());
            let m = self.new_host(member.member_id(), address.unwrap_or(0));
            self.new_disks(m, &entries, Some(hard_state));
            if let (Some(snapshot), Some(disks)) = (&snapshot, &mut self.hosts[m].disks) {
                fill(self.knobs.birth, snapshot, &entries, &disks.store).expect("a new store");
                record_restored_state(&disks.store, restored_state).expect("a new store");
                disks.origin = Origin::Unknown;
            }
        }
        if let (Some(_), Some(disks)) = (self.knobs.scenario.script_checker(), &self.hosts[0].disks)
        {
            let mut replay = Replay::new(disks.store.fork()).expect("a new store");
            replay.committed(0, &entries).expect("they were applied before");
            self.checkers.replay = Some(replay);
        }

        // A store may hold the first of these before its member runs.
        if snapshot.is_some() {
            self.checkers.raft.handed_out(0, 0, &entries);
            self.checkers.store.committed(&entries, &mut self.history.log);
        }
        for m in 0..self.hosts.len() {
            self.start(m);
        }
    }

    /// The hash of the data that the cluster was restored from. An import has none.
    pub(super) fn restored_state(&self) -> Option<u64> {
        (self.knobs.birth == Birth::Restored).then_some(1)
    }

    /// The store of an earlier cluster. Its writes are the beginning of the history.
    fn earlier_data(&mut self) -> MemBackend {
        let rng = &mut stream(self.seed, Purpose::Birth);
        let mut ops = vec![Op::Grant { id: EARLIER_LEASE, ttl: rng.random_range(2..=8) }];
        for value in EARLIER_VALUES_FROM..EARLIER_VALUES_FROM + rng.random_range(1..8) {
            let key = rng.random_range(0..self.knobs.keys);
            let lease = rng.pick(&[0, EARLIER_LEASE]);
            ops.push(Op::Put(Put { key, value, lease, ..Put::default() }));
        }
        ops.push(Op::Delete { keys: Keys::One(0), prev_kv: false });
        ops.extend(
            rng.percent(50).then_some(Op::Compact { revision: Rev::At(2), physical: false }),
        );

        let store = MemBackend::new();
        let mut machine = open(&store).expect("an empty store opens");
        for (index, op) in (1..).zip(&ops) {
            let request = requests::request(op, &Seen::default()).expect("these are requests");
            let id = self.fresh_id();
            let mut command = request.command().expect("these are writes");
            command.header = Some(header(id, None));
            let data = command.encode_to_vec().into();
            let entry = Entry { term: Term(1), index: LogIndex(index), data, ..Entry::default() };
            let mut output = machine.apply(&[entry], Duration::ZERO).expect("a store in memory");
            let answer = output.outcomes.remove(0).answer.ok().and_then(response);
            self.checkers.store.written_before(command, &mut self.history.log);
            self.history.operations.push(Operation {
                client: EARLIER_CLIENT,
                member: MemberId(0),
                proposal: Some(id),
                called_at: Duration::ZERO,
                returned_at: Duration::ZERO,
                request,
                outcome: answer.map_or(Outcome::Unknown, Outcome::Answered),
            });
        }
        store
    }

    /// All members stop, and one goes on alone. It is one that has all committed entries, so that
    /// everything that clients saw must still hold.
    pub(crate) fn force_new_cluster(&mut self) {
        let fits = |m: &usize| {
            let host = &self.hosts[*m];
            let is_sound =
                host.disks.as_ref().is_some_and(|it| !it.is_quarantined && !it.is_damaged);
            let serves = host.process.as_ref().is_some_and(|process| process.serving);
            serves && is_sound && !host.impaired && self.checkers.raft.holds_all_committed(*m)
        };
        let survivors: Vec<usize> = (0..self.hosts.len()).filter(fits).collect();
        if survivors.is_empty() {
            return;
        }
        let survivor = self.timing.pick(&survivors);
        let running = (0..self.hosts.len()).filter(|m| self.hosts[*m].process.is_some());
        for m in running.collect::<Vec<_>>() {
            self.crash(m, Crash::Kill);
            self.come_back(m, 1);
        }
        self.hosts[survivor].is_forced = true;
        self.start(survivor);
        // It refuses if its log removes it; then all start again.
        if std::mem::take(&mut self.hosts[survivor].is_forced) {
            self.counts.fault("new cluster forced");
            for (_, host) in self.hosts.iter_mut().enumerate().filter(|(m, _)| *m != survivor) {
                (host.disks, host.copy, host.is_awaited) = (None, None, false);
                host.is_retired = true;
            }
        }
    }

    /// `--force-new-cluster` at the start of a member.
    pub(super) fn force(
        &mut self,
        m: usize,
        log: (&mut Wal, &mut Recovered),
        machine: &Machine,
    ) -> anyhow::Result<()> {
        self.hosts[m].is_forced = false;
        let history = drystone_machine::HistoryId(self.now + 1);
        let changes = vec![ClusterChange::ReplaceHistory(history)];
        let forced = match start::force(self.hosts[m].id, &[], changes, log, machine) {
            Err(ResumeError::Force(_)) => return Ok(()),
            forced => forced?,
        };
        self.checkers.raft.forced(m, &forced.entries, forced.hard_state);
        self.hosts[m].is_forced = true;
        Ok(())
    }
}

fn open(store: &MemBackend) -> anyhow::Result<Machine> {
    Ok(Machine::open(Arc::new(store.clone()), MachineConfig::default())?)
}

/// Writes the first store of a member from a snapshot.
fn fill(
    birth: Birth,
    snapshot: &MemBackend,
    founding: &[Entry],
    store: &MemBackend,
) -> anyhow::Result<()> {
    let options = RestoreOptions::default();
    if birth != Birth::Imported {
        return Ok(drystone_snapshot::restore(snapshot, store, &options, |_| {})?);
    }
    // As etcdutl restores: the database has the members, and the log begins with their entries.
    let database = MemBackend::new();
    drystone_snapshot::restore(snapshot, &database, &options, |_| {})?;
    open(&database)?.apply(founding, Duration::ZERO)?;
    Ok(drystone_snapshot::copy(&database, database.applied(), store, |_| {})?)
}
