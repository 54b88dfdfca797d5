//! Every member equals a state machine that applies the committed log one entry at a time, on a store without deltas,
//! and that never restarts or sweeps. It replaces the reference model in runs with a script.
//!
//! That shows only that members agree. The scripts check whether the states in [`Replay::log`] are right.

use crate::clock::Micros;
use crate::rule::{Broken, equal, failed};
use bytes::Bytes;
use drystone_api::adminpb::Restores;
use drystone_api::mvccpb;
use drystone_backend::MemBackend;
use drystone_machine::{Auth, Machine, MachineConfig, Outcome};
use drystone_mvcc::{HashKv, KeyValue, PrefixQuota, RangeQuery};
use drystone_types::{Entry, KeyRange, LeaseId, LogIndex, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How seldom a member's whole history is read, in entries.
const VERIFIED_EVERY: u64 = 8;

/// What clients and operators can see.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    pub(crate) revision: i64,
    /// The newest compaction of any prefix.
    pub(crate) compacted: i64,
    pub(crate) keys: BTreeMap<Bytes, KeyValue>,
    pub(crate) leases: BTreeMap<i64, BTreeSet<Bytes>>,
    pub(crate) auth: Auth,
    pub(crate) quotas: Vec<PrefixQuota>,
    pub(crate) restores: Restores,
}

impl State {
    pub(crate) fn of(machine: &Machine) -> Result<Self, Broken> {
        let snapshot = machine.reader().snapshot();
        let all = snapshot.range(&RangeQuery::new(KeyRange::from_fields("\0", "\0")));
        let decode = |pair| KeyValue::decode(&pair).map(|it| (it.key.clone(), it)).map_err(failed);
        let attached = |id: LeaseId| {
            Some((id.0, machine.time_to_live(id, Duration::ZERO, true)?.keys.into_iter().collect()))
        };

        Ok(Self {
            revision: snapshot.revision(),
            compacted: snapshot.newest_compacted(),
            keys: all.map_err(failed)?.kvs.into_iter().map(decode).collect::<Result<_, _>>()?,
            leases: machine.leases().into_iter().filter_map(attached).collect(),
            auth: machine.auth().clone(),
            quotas: machine.reader().quotas(),
            restores: machine.restores().clone(),
        })
    }
}

/// A pair as clients receive it.
pub(crate) fn on_wire(pair: &KeyValue) -> mvccpb::KeyValue {
    let KeyValue { key, value, create_revision, mod_revision, version, lease } = pair.clone();
    mvccpb::KeyValue { key, value, create_revision, mod_revision, version, lease }
}

/// A committed entry, when it was first applied, and what came of it.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) entry: Entry,
    pub(crate) at: Micros,
    pub(crate) outcome: Option<Outcome>,
    pub(crate) state: State,
}

/// The checker.
#[derive(Debug)]
pub(crate) struct Replay {
    pub(crate) store: MemBackend,
    pub(crate) machine: Machine,
    /// By index. The first record has the state before any entry.
    pub(crate) log: Vec<Record>,
    /// The hashes that any member has taken during compactions, by the two revisions.
    compaction_hashes: BTreeMap<(i64, i64), HashKv>,
}

impl Replay {
    pub(crate) fn new(store: MemBackend) -> Result<Self, Broken> {
        let machine =
            Machine::open(Arc::new(store.clone()), MachineConfig::default()).map_err(failed)?;
        let state = State::of(&machine)?;
        let log = vec![Record { entry: Entry::default(), at: 0, outcome: None, state }];
        Ok(Self { store, machine, log, compaction_hashes: BTreeMap::new() })
    }

    /// Applies the entries that are new.
    pub(crate) fn committed(&mut self, at: Micros, entries: &[Entry]) -> Result<(), Broken> {
        let known = self.machine.applied().index;
        for entry in entries.iter().filter(|entry| entry.index > known) {
            let output = self.machine.apply(std::slice::from_ref(entry), Duration::ZERO);
            let outcome = output.map_err(failed)?.outcomes.pop();
            let state = State::of(&self.machine)?;
            self.log.push(Record { entry: entry.clone(), at, outcome, state });
        }
        Ok(())
    }

    /// A member has applied these entries; none if it has started or installed a snapshot.
    pub(crate) fn compare(
        &mut self,
        machine: &Machine,
        entries: &[Entry],
        outcomes: &[Outcome],
    ) -> Result<(), Broken> {
        let record = |index: LogIndex| self.log.get(usize::try_from(index.0).ok()?);
        let index = machine.applied().index;
        let expected =
            Vec::from_iter(entries.iter().filter_map(|it| record(it.index)?.outcome.as_ref()));
        equal("all members answer alike", &index, outcomes.iter().collect(), expected)?;
        let expected = record(index).map(|it| &it.state);
        equal("all members have one state", &index, Some(&State::of(machine)?), expected)?;

        for hash in machine.reader().compaction_hashes() {
            let first = self.compaction_hashes.entry((hash.compact_revision, hash.revision));
            equal(
                "all members have one hash of a compaction",
                &index,
                hash,
                *first.or_insert(hash),
            )?;
        }
        if index.0.is_multiple_of(VERIFIED_EVERY) {
            machine.reader().snapshot().verify(Revision::default(), u64::MAX).map_err(failed)?;
        }
        Ok(())
    }
}
