//! What must hold after a switch or a recovery, and after all standby states are dropped.

use super::clients::{COMPACTOR_KEY, LEASE_OBJECT, LEASES, LOCK};
use crate::checkers::replay;
use crate::rule::{Broken, ensure, equal, failed};
use bytes::Bytes;
use drystone_api::adminpb::Switch;
use drystone_backend::own::{OwnRecord, meta_records, records};
use drystone_backend::{Backend, Read as _, Table};
use drystone_common::lease_rule::lost_lock_lease_of;
use drystone_judge::{StreamEnd, StreamMessage, WatchStream};
use drystone_machine::{FeatureLevel, Machine, MachineConfig};
use drystone_mvcc::scope::{Revisions, Scoped};
use drystone_mvcc::{KeyValue, PrefixQuota};
use drystone_types::LeaseId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

/// What clients see, except for modification revisions.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct State {
    keys: BTreeMap<Bytes, KeyValue>,
    leases: BTreeMap<i64, BTreeSet<Bytes>>,
    accounts: (Vec<String>, Vec<PrefixQuota>),
}

impl State {
    pub(super) fn of(state: &replay::State) -> Self {
        let replay::State { mut keys, leases, auth, quotas, .. } = state.clone();
        keys.values_mut().for_each(|pair| pair.mod_revision = 0);
        Self { keys, leases, accounts: (auth.users().map(str::to_owned).collect(), quotas) }
    }
}

/// A switch has no events, so it must cancel every watcher. `switches` has the last revision before each.
pub(super) fn watchers(stream: &WatchStream, switches: &[i64]) -> Result<(), Broken> {
    let rule = "no watcher continues across a switch";
    let era = |revision: i64| switches.partition_point(|last| *last < revision);
    let mut eras = BTreeMap::new();
    for event in &stream.events {
        let StreamMessage::Response { response, .. } = &event.what else { continue };
        for pair in response.events.iter().filter_map(|event| event.kv.as_ref()) {
            let now = era(pair.mod_revision);
            equal(rule, response, now, *eras.entry(response.watch_id).or_insert(now))?;
        }
        if response.canceled
            && eras.remove(&response.watch_id).is_some_and(|it| it < era(response.compact_revision))
        {
            drystone_probe::mark!("sim.watcher_canceled_by_switch");
            let has_ended = !matches!(stream.end, StreamEnd::Drained);
            ensure(has_ended, "a switch ends the streams of its watchers", response)?;
        }
    }

    let are_current = eras.values().all(|era| *era == switches.len());
    ensure(are_current || !matches!(stream.end, StreamEnd::Drained), rule, eras)
}

/// A client that finds the key of its lease ID takes the lock for its own.
pub(super) fn locks_end_with_their_leases(state: &replay::State) -> Result<(), Broken> {
    for id in LEASES.filter(|id| state.leases.contains_key(id)) {
        let lease = state.keys.get(format!("{LOCK}{id:x}").as_bytes()).map_or(id, |it| it.lease);
        equal("a lock's key belongs to the lease that it names", &(), lease, id)?;
    }
    Ok(())
}

pub(super) fn recovered(before: &State, after: &State) -> Result<(), Broken> {
    // No client knows the lease of a lost lock.
    let is_held = |id: i64| lost_lock_lease_of(id) != id;
    let renewable = before.leases.keys().find(|id| is_held(**id) && after.leases.contains_key(id));
    equal("a recovery ends every lease", &(), renewable, None)?;

    let mut expected = before.keys.clone();
    for pair in expected.values_mut().filter(|pair| pair.lease != 0) {
        let lease = after.leases.iter().find(|(_, keys)| keys.contains(&pair.key));
        pair.lease = lease.map_or(-1, |(id, _)| *id);
    }
    equal(
        "a recovery keeps all keys and accounts",
        &(),
        (&after.keys, &after.accounts),
        (&expected, &before.accounts),
    )
}

pub(super) fn switched(
    before: &State,
    wanted: &State,
    after: &State,
    Switch { keeps_users, includes_owned, .. }: Switch,
    level: FeatureLevel,
) -> Result<(), Broken> {
    // Nobody holds the leases of an earlier restore, so they protect no key.
    let mut before = before.clone();
    before.leases.retain(|id, _| !LeaseId(*id).is_stand_in());
    before.keys.retain(|_, pair| !LeaseId(pair.lease).is_stand_in());

    let is_lock = |key: &Bytes| key.starts_with(LOCK.as_bytes());
    for (key, pair) in wanted.keys.iter().filter(|(key, _)| includes_owned && !is_lock(key)) {
        if before.keys.get(key).is_none_or(|it| it.lease == 0)
            && let Some(keys) = before.leases.get_mut(&pair.lease)
        {
            keys.insert(key.clone());
            before.keys.insert(key.clone(), pair.clone());
        }
    }
    let before = &before;

    equal(
        "users and quotas are restored",
        &(),
        &after.accounts,
        if keeps_users { &before.accounts } else { &wanted.accounts },
    )?;
    for (id, keys) in &before.leases {
        equal("a live lease keeps its keys", id, after.leases.get(id), Some(keys))?;
    }

    for key in [before, wanted, after].into_iter().flat_map(|state| state.keys.keys()) {
        let [old, source, new] = [before, wanted, after].map(|state| state.keys.get(key));
        match source.filter(|pair| pair.lease != 0) {
            _ if key == COMPACTOR_KEY
                && old.is_some()
                && level >= FeatureLevel::CLIENT_SAFE_SWITCH =>
            {
                equal("API servers keep their compaction key", key, new, old)?
            }
            _ if key == LEASE_OBJECT && old.is_some() && level >= FeatureLevel::SAFE_DEFAULTS => {
                equal("a leader keeps its Lease object", key, new, old)?
            }
            _ if is_lock(key) => equal("a lock keeps its holder and its queue", key, new, old)?,
            _ if old.is_some_and(|pair| pair.lease != 0) => {
                equal("a live lease keeps its keys", key, new, old)?
            }
            None => equal("a switch gives exactly the source", key, new, source)?,
            Some(pair) if before.leases.contains_key(&pair.lease) => {
                equal("a released key stays released", key, new, old)?
            }
            Some(pair) => {
                let is_revived = |(id, keys): &(&i64, &BTreeSet<Bytes>)| {
                    keys.contains(key) && **id != pair.lease
                };
                let lease = after.leases.iter().find(is_revived).map_or(-1, |(id, _)| *id);
                equal(
                    "the key of an ended lease returns under a new one",
                    key,
                    new,
                    Some(&KeyValue { lease, ..pair.clone() }),
                )?;
            }
        }
    }
    Ok(())
}

pub(super) fn leaves_nothing(store: Arc<dyn Backend>) -> Result<(), Broken> {
    let mut machine = Machine::open(store.clone(), MachineConfig::default()).map_err(failed)?;
    while machine.sweep(3).map_err(failed)? {}

    let hidden =
        Scoped::standby(&*store, Revisions::live_in(&*store).map_err(failed)?.complement());
    let mut left = records(&hidden, Table::Key, b"").map_err(failed)?;
    left.extend(meta_records(&*store, OwnRecord::Standby.key()).map_err(failed)?);
    let scanned = hidden.scan_summaries(b"", &mut |key, _| {
        left.push((Bytes::copy_from_slice(key), Bytes::new()));
        ControlFlow::Continue(())
    });
    scanned.map_err(failed)?;
    equal("a dropped state leaves no record", &(), left, Vec::new())
}
