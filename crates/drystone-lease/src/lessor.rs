//! The leases of one member.

mod primary;
#[cfg(test)]
mod tests;

use crate::keys::Keys;
use crate::record::{self, Record};
use crate::{Config, Error};
use bytes::Bytes;
use drystone_backend::{BackendError, Batch, Read, Table};
use drystone_probe::{mark, mutant};
use drystone_types::LeaseId;
use primary::{Primary, Timing};
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest lease that is granted, in seconds (etcd's `server/lease/lessor.go`).
pub const TTL_SECONDS_MAX: i64 = 9_000_000_000;

/// The result of a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Granted {
    /// The lease.
    pub id: LeaseId,
    /// Its TTL in seconds: the requested one, or the minimum.
    pub ttl_seconds: i64,
}

/// The result of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewed {
    /// The granted TTL in seconds, which starts again now.
    pub ttl_seconds: i64,
    /// The log contains, or is about to contain, a shorter remaining TTL. A checkpoint of this
    /// lease with remainder 0 must be applied before the client receives the response. Otherwise
    /// the next primary would expire the lease earlier than promised.
    pub checkpoint_zero: bool,
}

/// Remaining time of a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeToLive {
    /// Whole seconds left, rounded down; 0 for a lease that has expired and waits to be revoked. On
    /// a member that is not primary: what a new primary would start with.
    pub remaining_seconds: i64,
    /// The granted TTL in seconds.
    pub granted_seconds: i64,
    /// The attached keys, ascending; empty unless requested.
    pub keys: Vec<Bytes>,
}

#[derive(Clone, Debug)]
struct Lease {
    ttl_seconds: i64,
    /// The remaining TTL of the last checkpoint; 0 without one.
    remaining_seconds: i64,
    keys: Keys,
    /// See [`Lessor::set_paused`].
    is_paused: bool,
    /// Only used on the primary.
    timing: Timing,
}

impl Lease {
    /// The time that a new primary gives the lease, in seconds.
    fn base_seconds(&self) -> i64 {
        if self.remaining_seconds > 0 { self.remaining_seconds } else { self.ttl_seconds }
    }

    fn record(&self, id: LeaseId) -> Record {
        Record { id, ttl_seconds: self.ttl_seconds, remaining_seconds: self.remaining_seconds }
    }
}

/// The leases of one member. See the crate's documentation.
#[derive(Clone, Debug)]
pub struct Lessor {
    config: Config,
    leases: BTreeMap<LeaseId, Lease>,
    primary: Option<Primary>,
}

impl Lessor {
    /// A lessor without leases, not primary.
    #[must_use]
    pub fn new(config: Config) -> Self {
        Self { config, leases: BTreeMap::new(), primary: None }
    }

    /// Reads the records of [`Table::Lease`], in any order. Attached keys are not stored there: add
    /// them with [`Lessor::attach_all`]. Not primary.
    ///
    /// # Errors
    /// [`Error::Corrupt`] for the first invalid record.
    pub fn open<K, V>(
        records: impl IntoIterator<Item = (K, V)>,
        config: Config,
    ) -> Result<Self, Error>
    where
        K: AsRef<[u8]>,
        V: AsRef<[u8]>,
    {
        let mut lessor = Self::new(config);
        for (key, value) in records {
            let record = Record::decode(key.as_ref(), value.as_ref())?;
            let lease = Lease {
                ttl_seconds: record.ttl_seconds.max(lessor.config.ttl_seconds_min),
                remaining_seconds: record.remaining_seconds,
                keys: Keys::default(),
                is_paused: false,
                timing: Timing::default(),
            };
            lessor.leases.insert(record.id, lease);
        }
        Ok(lessor)
    }

    /// [`Lessor::open`] with the records that a backend has.
    ///
    /// # Errors
    /// When the backend fails, or has an invalid record.
    pub fn load(store: &dyn Read, config: Config) -> Result<Self, BackendError> {
        Self::open(drystone_backend::own::records(store, Table::Lease, b"")?, config)
            .map_err(|error| BackendError::corrupt("table lease", error))
    }

    /// Attaches the keys found while rebuilding, each with the lease of its newest version. Returns
    /// how many had a lease that does not exist; those are skipped, as in etcd.
    pub fn attach_all(&mut self, keys: impl IntoIterator<Item = (LeaseId, Bytes)>) -> usize {
        let mut unknown = 0;
        for (id, key) in keys {
            match self.leases.get_mut(&id) {
                Some(lease) => lease.keys.insert(key),
                None => unknown += 1,
            }
        }
        unknown
    }

    /// Grants lease `id` for `ttl_seconds`, raised to the minimum, and stores it. `now` is only
    /// used on the primary.
    ///
    /// # Errors
    /// [`Error::NoId`], [`Error::TtlTooLarge`], [`Error::Exists`].
    pub fn grant(
        &mut self,
        out: &mut Batch,
        id: LeaseId,
        ttl_seconds: i64,
        now: Duration,
    ) -> Result<Granted, Error> {
        if id.is_none() {
            return Err(Error::NoId);
        }
        if ttl_seconds > TTL_SECONDS_MAX {
            return Err(Error::TtlTooLarge { ttl_seconds });
        }
        if self.leases.contains_key(&id) {
            return Err(Error::Exists(id));
        }
        let ttl_seconds = ttl_seconds.max(self.config.ttl_seconds_min);
        let mut lease = Lease {
            ttl_seconds,
            remaining_seconds: 0,
            keys: Keys::default(),
            is_paused: false,
            timing: Timing::default(),
        };
        if !mutant!("lease.grant_not_recorded") {
            out.put(Table::Lease, record::key(id), lease.record(id).encode());
        }
        if let Some(primary) = &mut self.primary {
            primary.start(&self.config, id, &mut lease, now);
        }
        self.leases.insert(id, lease);
        Ok(Granted { id, ttl_seconds })
    }

    /// Revokes lease `id`, removes its record, and returns the attached keys, ascending: the store
    /// deletes them in one revision, in the same batch.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub fn revoke(&mut self, out: &mut Batch, id: LeaseId) -> Result<Vec<Bytes>, Error> {
        let lease = self.leases.remove(&id).ok_or(Error::NotFound(id))?;
        if let Some(primary) = &mut self.primary {
            primary.forget(id, &lease.timing);
        }
        if !mutant!("lease.revoke_not_recorded") {
            out.delete(Table::Lease, record::key(id));
        }
        let mut keys = lease.keys.to_vec();
        debug_assert!(keys.is_sorted_by(|a, b| a < b), "a key is attached once, and in order");
        if !keys.is_empty() {
            mark!("lease.revoked_with_keys");
        }
        if keys.len() > 1 && mutant!("lease.revoke_leaves_a_key") {
            keys.pop();
        }
        Ok(keys)
    }

    /// Moves a key from lease `before` to lease `after`; zero means no lease. The key's bytes are
    /// shared, not copied. It is no error when `before` does not exist any more: its revoke deletes
    /// the key.
    ///
    /// # Errors
    /// [`Error::NotFound`] when `after` does not exist. The key is still detached.
    pub fn attach(&mut self, key: &Bytes, before: LeaseId, after: LeaseId) -> Result<(), Error> {
        // Most overwrites keep their lease. The key is still inserted, in case the caller has not attached it yet.
        if before == after && self.exists(after) {
            self.leases.entry(after).and_modify(|lease| lease.keys.insert(key.clone()));
            return Ok(());
        }
        if let Some(lease) = self.leases.get_mut(&before)
            && !(!after.is_none() && mutant!("lease.overwrite_keeps_the_old_lease"))
        {
            lease.keys.remove(key);
        }
        if after.is_none() {
            return Ok(());
        }
        if !before.is_none() {
            mark!("lease.key_changed_its_lease");
        }
        let lease = self.leases.get_mut(&after).ok_or(Error::NotFound(after))?;
        lease.keys.insert(key.clone());
        Ok(())
    }

    /// Applies a logged checkpoint: the remaining seconds of each lease, 0 for the full TTL, in the
    /// order given. Running deadlines of a primary do not change.
    ///
    /// # Errors
    /// [`Error::NotFound`] at the first unknown lease; those before it keep their checkpoint.
    pub fn checkpoint(
        &mut self,
        out: &mut Batch,
        checkpoints: &[(LeaseId, i64)],
    ) -> Result<(), Error> {
        for &(id, remaining_seconds) in checkpoints {
            let lease = self.leases.get_mut(&id).ok_or(Error::NotFound(id))?;
            mark!("lease.checkpoint_applied");
            if mutant!("lease.checkpoint_grows_the_ttl") {
                lease.ttl_seconds = lease.ttl_seconds.saturating_add(remaining_seconds);
            }
            lease.remaining_seconds = remaining_seconds;
            lease.timing.settle(remaining_seconds);
            out.put(Table::Lease, record::key(id), lease.record(id).encode());
        }
        Ok(())
    }

    /// True when lease `id` exists, expired or not.
    #[must_use]
    pub fn exists(&self, id: LeaseId) -> bool {
        self.leases.contains_key(&id)
    }

    /// How many leases exist.
    #[must_use]
    pub fn len(&self) -> usize {
        self.leases.len()
    }

    /// True when there are no leases.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    /// The keys attached to lease `id`, ascending; `None` when it does not exist. Needed for the
    /// permission checks of revokes and renewals.
    #[must_use]
    pub fn keys(&self, id: LeaseId) -> Option<Vec<Bytes>> {
        self.leases.get(&id).map(|lease| lease.keys.to_vec())
    }

    /// How many keys are attached to lease `id`; `None` when it does not exist.
    #[must_use]
    pub fn key_count(&self, id: LeaseId) -> Option<usize> {
        self.leases.get(&id).map(|lease| lease.keys.len())
    }
}
