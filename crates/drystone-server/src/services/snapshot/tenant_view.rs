//! A tenant's keys and leases, presented as the tables of a store that contains nothing else.

use bytes::Bytes;
use drystone_api::leasepb::Lease;
use drystone_backend::own::OwnRecord;
use drystone_backend::{Backend as _, BackendError, KeyBounds, MemBackend, Read, Table, Visit};
use drystone_machine::tenancy::{Origin, Tenant};
use drystone_mvcc::{KeyValue, Snapshot};
use drystone_types::{ClusterId, KeyRange, Revision};
use prost::Message as _;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow, RangeBounds};

/// The file is ordered by revision and the index by key. One pass over the index sorts this many
/// revisions, which take 4 MiB.
const SORTED_MAX: usize = 256 << 10;

/// Holds only the leases in memory. Values are read one at a time.
#[derive(Debug)]
pub(super) struct TenantView<'a> {
    tenant: &'a Tenant,
    keys: &'a Snapshot,
    range: KeyRange,
    /// By the lease IDs that the tenant sees.
    ttls: BTreeMap<i64, i64>,
    small_tables: MemBackend,
}

impl<'a> TenantView<'a> {
    /// `store` provides the leases, and must not be older than `keys`.
    pub(super) fn new(
        tenant: &'a Tenant,
        cluster: ClusterId,
        keys: &'a Snapshot,
        store: &dyn Read,
    ) -> anyhow::Result<Self> {
        // The bare prefix would become an empty key.
        let range = KeyRange { start: format!("{}\0", tenant.prefix).into(), ..tenant.range() };

        // An operator may have attached keys to leases that the tenant does not own.
        let mut leases = keys.leases_in(&range);
        let owners = KeyRange::prefix(OwnRecord::LeaseOwner.key());
        store.scan(Table::Meta, owners.bounds(), &mut |key, owner| {
            if owner == tenant.id.to_be_bytes() {
                leases.extend(key.last_chunk::<8>().map(|id| i64::from_be_bytes(*id)));
            }
            ControlFlow::Continue(())
        })?;
        let mut ttls = BTreeMap::new();
        for id in leases {
            if let Some(record) = store.get(Table::Lease, &id.to_be_bytes())? {
                ttls.insert(tenant.translate_lease(id), Lease::decode(record)?.ttl);
            }
        }

        let mut batch = drystone_snapshot::tenant::small_tables(&ttls, keys.revision());
        let origin = Origin {
            tenant: tenant.name.clone(),
            tenant_id: Tenant::public_id(tenant.id),
            cluster_id: cluster.0,
            is_fenced: false,
            restore_point: None,
        };
        origin.store(&mut batch);
        let small_tables = MemBackend::new();
        small_tables.write(&batch)?;
        Ok(Self { tenant, keys, range, ttls, small_tables })
    }

    fn scan_keys(&self, visit: &mut Visit<'_>) -> Result<(), BackendError> {
        let mut after = Revision::default();
        let mut newest = 0;
        loop {
            let revisions = self.keys.live_revisions(&self.range, after, SORTED_MAX);
            for &revision in &revisions {
                after = revision;
                let Some(record) = self.record(revision)? else { continue };
                newest = revision.main;
                if visit(&revision.to_key(false), &record).is_break() {
                    return Ok(());
                }
            }
            if revisions.len() < SORTED_MAX {
                break;
            }
        }

        // `etcdutl snapshot restore --bump-revision` adds to the revision of the last record.
        if newest < self.keys.revision() {
            let _ = visit(&Revision::first(self.keys.revision()).to_key(false), &[]);
        }
        Ok(())
    }

    /// The pair as the tenant sees it, or `None` if its lease was revoked while the view was created.
    fn record(&self, revision: Revision) -> Result<Option<Bytes>, BackendError> {
        let prefix = self.tenant.prefix.as_bytes();
        let stored = self.keys.value_at(revision);
        let pair = stored
            .map_err(|error| BackendError::io("read a tenant's key", error))?
            .and_then(|stored| KeyValue::decode(&stored).ok())
            .filter(|pair| pair.key.starts_with(prefix));
        let Some(pair) = pair else {
            let place = format!("revision {}", revision.main);
            return Err(BackendError::corrupt(place, "the record does not match the index"));
        };

        let lease = self.tenant.translate_lease(pair.lease);
        let pair = KeyValue { key: pair.key.slice(prefix.len()..), lease, ..pair };
        Ok((lease == 0 || self.ttls.contains_key(&lease)).then(|| pair.encode()))
    }
}

impl Read for TenantView<'_> {
    /// Slow, but writing a snapshot needs only scans.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        let mut found = None;
        self.scan(table, (Bound::Included(key), Bound::Included(key)), &mut |_, value| {
            found = Some(Bytes::copy_from_slice(value));
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        if table != Table::Key {
            return self.small_tables.scan(table, bounds, visit);
        }

        // An export looks for later records first, and that must not read every value.
        if matches!(bounds.0, Bound::Included(from) if Revision::from_key(from).is_some_and(|(it, _)| it.main > self.keys.revision()))
        {
            return Ok(());
        }
        self.scan_keys(&mut |key, value| {
            let is_inside = RangeBounds::<[u8]>::contains(&bounds, key);
            if is_inside { visit(key, value) } else { ControlFlow::Continue(()) }
        })
    }
}
