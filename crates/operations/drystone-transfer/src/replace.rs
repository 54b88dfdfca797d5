//! Gives a tenant the keys of a snapshot.
//!
//! The tenant is offline from the first change until a whole pass has found nothing left to change. A restore serves
//! the same clients as before, so their leases keep exactly the keys that they have. An import serves the clients of
//! the snapshot, so a lease that it would take a key from is revoked, and its holder notices.

use crate::site::{Cursor, Error, Keys, Result, Site, Snapshot, Transfer};
use crate::writer::{Choice, Writer};
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{Empty, step::Action};
use drystone_probe::mutant;
use drystone_types::LeaseId;
use drystone_types::lease_rule::{LeasedKey, Verdict, is_compactor_key, queue_of};
use std::collections::{BTreeMap, BTreeSet};

/// Up to two passes write, and one verifies. The others absorb leases that were already expiring.
const PASSES_MAX: usize = 6;

/// The result of a restore or an import.
#[derive(Clone, Copy, Debug, Default)]
pub struct Replaced {
    /// The number of keys that the tenant has now.
    pub keys: u64,
    /// Keys that differ from the snapshot, because they belong to live leases or to locks.
    pub spared_keys: u64,
    /// Leases that had keys, and were revoked.
    pub revoked_leases: usize,
}

/// Returns a tenant with this version to its own past, above `min_revision`.
///
/// # Errors
/// The tenant may then be offline until a restore or an import succeeds.
pub async fn restore<S: Site>(
    site: &S,
    version: u64,
    snapshot: &Snapshot<impl Keys>,
    min_revision: i64,
) -> Result<Replaced> {
    let transfer = Transfer::new(site);
    transfer.step_from(version, Action::BeginRestore(Empty {})).await?;
    let before = transfer.describe(false).await?;
    let mut writer = Writer::new(&transfer, &before);
    writer.raise(min_revision).await?;

    let stand_in = |(number, id): (usize, &i64)| (*id, LeaseId::stand_in(transfer.id, number).0);
    let stand_ins = BTreeMap::from_iter(snapshot.leases.keys().enumerate().map(stand_in));
    let verdict = |pair: &KeyValue| {
        let has_live_lease = before.leases.contains_key(&pair.lease);
        LeasedKey { has_live_lease, is_lock: is_in_a_queue(pair), ..LeasedKey::default() }.verdict()
    };
    let choose = |wanted: Option<KeyValue>, present: Option<&KeyValue>| match wanted {
        // The cluster enforces this too.
        _ if present.is_some_and(|it| it.lease != 0) => Choice::Leave,
        _ if present.is_some_and(|it| is_compactor_key(&it.key)) => Choice::Leave,
        None => Choice::Delete,
        // Watchers expect a key to be created before it is modified, so it gets its old numbers in the next pass.
        Some(pair) if pair.lease == 0 && present.is_none() => {
            Choice::Put(KeyValue { create_revision: 0, ..pair }, None)
        }
        Some(pair) if pair.lease == 0 => Choice::Put(pair, None),
        _ if mutant!("transfer.released_lock_restored") => Choice::copy(wanted, &snapshot.leases),
        Some(pair) if verdict(&pair) != Verdict::Revive => Choice::Leave,
        Some(pair) => {
            let ttl = snapshot.leases.get(&pair.lease).copied();
            // The cluster ignores a create revision of 0 for a key that exists.
            let create_revision = present.map_or(0, |_| pair.create_revision);
            match stand_ins.get(&pair.lease) {
                Some(&lease) => Choice::Put(KeyValue { lease, create_revision, ..pair }, ttl),
                None => Choice::Delete,
            }
        }
    };

    for _ in 0..PASSES_MAX {
        let mut spared_keys = 0;
        let counting = |wanted: Option<KeyValue>, present: Option<&KeyValue>| {
            let differs = wanted.as_ref().map(|it| &it.value) != present.map(|it| &it.value);
            let is_counted = differs && !present.is_some_and(|it| is_compactor_key(&it.key));
            let choice = choose(wanted, present);
            spared_keys += u64::from(is_counted && matches!(choice, Choice::Leave));
            choice
        };
        if writer.merge(&snapshot.keys, counting).await? == 0 {
            return Ok(Replaced { keys: finish(&transfer).await?, spared_keys, revoked_leases: 0 });
        }
    }
    Err(unsettled(site))
}

/// Gives a tenant with this version the keys and leases of another store, above `min_revision`.
///
/// # Errors
/// As [`restore`].
pub async fn import<S: Site>(
    site: &S,
    version: u64,
    snapshot: &Snapshot<impl Keys>,
    min_revision: i64,
) -> Result<Replaced> {
    let transfer = Transfer::new(site);
    transfer.step_from(version, Action::BeginImport(Empty {})).await?;
    let before = transfer.describe(false).await?;
    let mut writer = Writer::new(&transfer, &before);
    writer.raise(min_revision).await?;

    let doomed = if before.leases.is_empty() {
        BTreeSet::new()
    } else {
        doomed_leases(site, snapshot).await?
    };
    let mut leases = before.leases.clone();
    leases.extend(&snapshot.leases);
    leases.retain(|id, _| !doomed.contains(id) || mutant!("transfer.robbed_lease_lives_on"));
    writer.set_leases(&leases).await?;

    for _ in 0..PASSES_MAX {
        let live = transfer.describe(false).await?.leases;
        let choose = |wanted, present: Option<&KeyValue>| match wanted {
            None if present.is_some_and(|it| is_compactor_key(&it.key)) => Choice::Leave,
            _ => Choice::copy(wanted, &live),
        };
        if writer.merge(&snapshot.keys, choose).await? == 0 {
            return Ok(Replaced {
                keys: finish(&transfer).await?,
                spared_keys: 0,
                revoked_leases: doomed.len(),
            });
        }
    }
    Err(unsettled(site))
}

/// The leases with a key that the snapshot knows nothing about. Keys that are merely older than the snapshot are left
/// from an earlier import, and their holders have changed them since.
async fn doomed_leases(site: &impl Site, snapshot: &Snapshot<impl Keys>) -> Result<BTreeSet<i64>> {
    let mut doomed = BTreeSet::new();
    let mut present = Cursor::new(site);
    let mut saved = Cursor::new(&snapshot.keys);
    let mut twin = saved.next().await?;
    while let Some(pair) = present.next().await? {
        if pair.lease == 0 {
            continue;
        }
        while twin.as_ref().is_some_and(|it| it.key < pair.key) {
            twin = saved.next().await?;
        }

        let is_older = |it: &KeyValue| {
            it.key == pair.key
                && (it.create_revision, it.version) < (pair.create_revision, pair.version)
        };
        let is_newer =
            pair.create_revision > snapshot.revision || twin.as_ref().is_some_and(is_older);
        if is_newer || !snapshot.leases.contains_key(&pair.lease) {
            doomed.insert(pair.lease);
        }
    }
    Ok(doomed)
}

/// Returns the number of keys, counted while the tenant cannot change it yet.
async fn finish<S: Site>(transfer: &Transfer<'_, S>) -> Result<u64> {
    let keys = transfer.describe(true).await?.keys;
    transfer.step(Action::Finish(0)).await?;
    Ok(keys)
}

fn unsettled(site: &impl Site) -> Error {
    Error::Failed(format!(
        "the keys of tenant {} keep changing: stop any other client that writes to the tenant's \
         prefix",
        site.name()
    ))
}

/// Whether this is the key of a lock or an election, which ends with its lease ID.
#[must_use]
pub fn is_in_a_queue(pair: &KeyValue) -> bool {
    pair.lease != 0 && queue_of(&pair.key, pair.lease).is_some()
}
