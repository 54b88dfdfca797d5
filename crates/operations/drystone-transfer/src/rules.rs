//! What a restore, an import and a move do with one key.
//!
//! A restore serves the same clients as before, so it leaves alone whatever a running program owns. Imports and moves
//! bring their own clients, whose locks and Lease objects must arrive with them.

use crate::difference::{Choice, Rule};
use crate::site::{Cursor, Keys, Result, Snapshot, tenant_of};
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::Description;
use drystone_common::lease_rule::{LeasedKey, Verdict};
use drystone_common::owned::{Owned, is_namespace, namespaces_of, owned, root_in_question};
use drystone_probe::mutant;
use drystone_types::LeaseId;
use std::collections::{BTreeMap, BTreeSet};

/// Copies every key whose lease, if it has one, is among these.
pub(crate) struct Moving<'a>(pub(crate) &'a BTreeMap<i64, i64>);

impl Rule for Moving<'_> {
    async fn choose(&mut self, wanted: Option<KeyValue>, _: Option<&KeyValue>) -> Result<Choice> {
        Ok(Choice::copy(wanted, self.0))
    }
}

/// Like [`Moving`], but an API server that is already running keeps the key without which it would panic.
pub(crate) struct Importing<'a>(pub(crate) &'a BTreeMap<i64, i64>);

impl Rule for Importing<'_> {
    async fn choose(
        &mut self,
        wanted: Option<KeyValue>,
        present: Option<&KeyValue>,
    ) -> Result<Choice> {
        let is_compactor = |it: &KeyValue| owned(&it.key, 0, |_| false) == Some(Owned::Compactor);
        Ok(match wanted {
            None if present.is_some_and(is_compactor) => Choice::Keep,
            wanted => Choice::copy(wanted, self.0),
        })
    }
}

/// Returns a tenant to its own past.
pub(crate) struct Restoring<'a, S, K> {
    site: &'a S,
    snapshot: &'a Snapshot<K>,
    before: &'a Description,
    /// The new leases for the keys of ended ones.
    stand_ins: BTreeMap<i64, i64>,
    /// Keys with a higher create revision were created by this restore, or by an interrupted run of it.
    began_at: i64,
    /// The prefixes that have Namespace objects, once a key has raised that question.
    roots: Option<BTreeSet<Vec<u8>>>,
    /// How often a Lease object was kept.
    pub(crate) lease_objects: u64,
}

impl<'a, S: Keys, K: Keys> Restoring<'a, S, K> {
    pub(crate) fn new(
        site: &'a S,
        snapshot: &'a Snapshot<K>,
        before: &'a Description,
        transfer_id: u64,
    ) -> Self {
        let stand_in =
            |(number, id): (usize, &i64)| (*id, LeaseId::stand_in(transfer_id, number).0);
        let unfinished = before.restores.iter().find(|(_, end)| **end == i64::MAX);
        Self {
            site,
            snapshot,
            before,
            stand_ins: snapshot.leases.keys().enumerate().map(stand_in).collect(),
            began_at: unfinished.map_or(i64::MAX, |(start, _)| *start),
            roots: None,
            lease_objects: 0,
        }
    }

    /// Whether a running program owns a key that has no lease.
    async fn is_owned(&mut self, present: &KeyValue) -> Result<bool> {
        if present.create_revision > self.began_at {
            return Ok(false);
        }

        let prefix = tenant_of(self.before).map_or(&b""[..], |it| it.prefix.as_bytes());
        let key = [prefix, &present.key].concat();
        if self.roots.is_none() && root_in_question(&key).is_some() {
            // Lease objects come before the namespaces of their root, so none of those has been deleted yet.
            let mut roots = roots_with_namespaces(self.site, prefix).await?;
            roots.extend(roots_with_namespaces(&self.snapshot.keys, prefix).await?);
            self.roots = Some(roots);
        }

        let found = owned(&key, 0, |root| self.roots.as_ref().is_some_and(|it| it.contains(root)));
        let is_lease_object = found == Some(Owned::LeaseObject);
        self.lease_objects += u64::from(is_lease_object);
        Ok(found.is_some() && !(is_lease_object && mutant!("transfer.lease_object_restored")))
    }

    /// Decides a key that has a lease in the snapshot, and none now.
    fn revive(&self, pair: KeyValue, present: Option<&KeyValue>) -> Choice {
        if mutant!("transfer.released_lock_restored") {
            return Choice::copy(Some(pair), &self.snapshot.leases);
        }

        let facts = LeasedKey {
            has_live_lease: self.before.leases.contains_key(&pair.lease),
            is_lock: matches!(owned(&pair.key, pair.lease, |_| false), Some(Owned::Lock { .. })),
            ..LeasedKey::default()
        };
        if facts.verdict() != Verdict::Revive {
            return Choice::Leave;
        }

        let ttl = self.snapshot.leases.get(&pair.lease).copied();
        // The cluster ignores a create revision of 0 for a key that exists.
        let create_revision = present.map_or(0, |_| pair.create_revision);
        match self.stand_ins.get(&pair.lease) {
            Some(&lease) => Choice::Put(KeyValue { lease, create_revision, ..pair }, ttl),
            None => Choice::Delete,
        }
    }
}

impl<S: Keys, K: Keys> Rule for Restoring<'_, S, K> {
    async fn choose(
        &mut self,
        wanted: Option<KeyValue>,
        present: Option<&KeyValue>,
    ) -> Result<Choice> {
        if let Some(present) = present {
            // The cluster enforces this too.
            if present.lease != 0 {
                return Ok(Choice::Leave);
            }
            if self.is_owned(present).await? {
                return Ok(Choice::Keep);
            }
        }

        Ok(match wanted {
            None => Choice::Delete,
            Some(pair) if pair.lease != 0 => self.revive(pair, present),
            // Watchers expect a key to be created before it is modified, so it gets its old numbers in the next pass.
            Some(pair) if present.is_none() => {
                Choice::Put(KeyValue { create_revision: 0, ..pair }, None)
            }
            Some(pair) => Choice::Put(pair, None),
        })
    }
}

/// The roots that have Namespace objects among the keys of a tenant with this prefix. They include that prefix.
async fn roots_with_namespaces(keys: &impl Keys, prefix: &[u8]) -> Result<BTreeSet<Vec<u8>>> {
    let mut roots = BTreeSet::new();
    let mut cursor = Cursor::new(keys);
    let mut previous = Vec::new();
    while let Some(pair) = cursor.next().await? {
        let key = [prefix, &pair.key].concat();
        if let Some(parent) = key.rsplitn(3, |byte| *byte == b'/').nth(2) {
            let root = &key[..=parent.len()];
            if is_namespace(root, &key, &pair.value) && !namespaces_of(root).contains(&previous) {
                roots.insert(root.to_vec());
            }
        }
        previous = key;
    }
    Ok(roots)
}
