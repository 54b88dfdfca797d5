//! The import for clusters that still have members of version 0.2: it deletes all keys and writes them anew.
//!
//! The tenant is offline from the first change until all keys were read back and compared. An import that is
//! interrupted leaves it so, and is run again from its start.

use super::new_id;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::view::{Pages, Source, View};
use bytes::Bytes;
use drystone_api::drystonepb::{ImportedKey, TenantImport, tenancy_change::Change};
use drystone_api::etcdserverpb::LeaseRevokeRequest;
use drystone_api::mvccpb::KeyValue;
use drystone_machine::tenancy::Tenant;
use drystone_transfer::is_in_a_queue;
use drystone_types::KeyRange;
use drystone_types::text::escape;
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};
use tonic::Code;

/// The most keys in one entry. The writes of all other tenants wait for it.
const BATCH_KEYS_MAX: usize = 256;

pub(super) struct Rewrite<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) tenant: &'a Tenant,
    pub(super) snapshot: &'a View,
    pub(super) range: &'a KeyRange,
    /// The granted TTLs of the snapshot's leases.
    pub(super) ttls: &'a BTreeMap<i64, i64>,
    pub(super) min_revision: i64,
    pub(super) batch_bytes_max: usize,
}

impl Rewrite<'_> {
    /// Replaces the tenant's keys, unless the tenant has changed since it had this version. Returns how many keys it has
    /// then: those whose leases have expired meanwhile are gone.
    ///
    /// # Errors
    /// Those of the cluster and the snapshot. The tenant may be offline then.
    pub(super) async fn run(&self, tenant_version: u64) -> Result<u64> {
        let import_id = new_id();
        let name = self.tenant.name.clone();
        let import = TenantImport {
            name,
            import_id,
            min_revision: self.min_revision,
            keys: Vec::new(),
            tenant_version,
        };

        // The tenant goes offline first, so its clients never see a partial set of keys.
        self.cluster.change_tenancy(Change::BeginImport(import.clone())).await?;
        self.cluster.clear_tenant(&import.name, import_id, &self.snapshot.progress).await?;
        self.write(&import).await?;

        // These leases expired during the import and took keys with them, and a later batch granted
        // them again. Their holders would keep renewing them and never notice the loss.
        for lease in self.compare().await? {
            let revoke = LeaseRevokeRequest { id: self.tenant.translate_lease(lease) };
            if let Err(error) = self.cluster.client.lease_revoke(revoke).await
                && error.code() != Code::NotFound
            {
                return Err(error.into());
            }
        }

        // Count while the tenant is still offline and cannot change the number.
        let keys = self.now().await?.count(self.tenant.range()).await?;
        self.cluster.change_tenancy(Change::FinishImport(import)).await?;
        Ok(keys.cast_unsigned())
    }

    async fn now(&self) -> Result<View> {
        let revision = self.cluster.header(self.tenant.prefix.as_bytes(), false).await?.revision;
        Ok(View::new(Source::Cluster(self.cluster.clone()), revision, &self.snapshot.progress))
    }

    /// etcd keeps a key whose lease it does not have for ever, so it is imported without one.
    fn imported(&self, pair: KeyValue) -> ImportedKey {
        let (lease, lease_ttl) =
            self.ttls.get(&pair.lease).map_or((0, 0), |ttl| (pair.lease, *ttl));
        ImportedKey { key: pair.key, value: pair.value, lease, lease_ttl }
    }

    async fn write(&self, import: &TenantImport) -> Result<()> {
        let mut batch = Batch {
            cluster: self.cluster,
            import: import.clone(),
            bytes: 0,
            bytes_max: self.batch_bytes_max,
        };
        let mut queued = Vec::new();
        let mut written = 0;
        let mut pages = Pages::new(self.snapshot, self.range.clone());
        while let Some(pairs) = pages.next().await? {
            written += pairs.len() as u64;
            for pair in pairs {
                match is_in_a_queue(&pair) {
                    true => queued.push((pair.create_revision, pair.key)),
                    false => batch.add(self.imported(pair)).await?,
                }
            }
            self.snapshot.progress.set("keys written", written);
        }
        // The create revisions of these keys decide who holds a lock, so each gets its own, in the old order.
        queued.sort_unstable();
        for (_, key) in queued {
            batch.send().await?;
            if let Some(pair) = self.snapshot.get(&key).await? {
                batch.add(self.imported(pair)).await?;
            }
        }
        for (&lease, &lease_ttl) in self.ttls {
            batch.add(ImportedKey { lease, lease_ttl, ..ImportedKey::default() }).await?;
        }
        batch.send().await
    }

    /// Only keys whose leases have expired meanwhile may be missing. Returns those leases.
    async fn compare(&self) -> Result<BTreeSet<i64>> {
        let prefix = self.tenant.prefix.as_bytes();
        let now = self.now().await?;
        let mut expired = BTreeSet::new();
        let differs = |what: String| {
            Error::Invalid(format!(
                "verification failed after the import: {what}. Stop any other client that writes \
                 to the tenant's prefix"
            ))
        };
        let mut found = 0_i64;
        let mut pages = Pages::new(self.snapshot, self.range.clone());
        while let Some(pairs) = pages.next().await? {
            let keys =
                Vec::from_iter(pairs.iter().map(|it| Bytes::from([prefix, &it.key].concat())));
            for (pair, stored) in pairs.into_iter().zip(now.get_all(&keys).await?) {
                let ImportedKey { key, value, lease, .. } = self.imported(pair);
                if stored.is_some() {
                    found += 1;
                } else {
                    expired.insert(lease);
                }
                let stored = stored.map(|it| (it.value, self.tenant.translate_lease(it.lease)));
                if stored.map_or(lease == 0, |stored| stored != (value, lease)) {
                    return Err(differs(format!(
                        "key {} does not match the imported data",
                        escape(&key)
                    )));
                }
            }
            self.snapshot.progress.set("keys compared", found.cast_unsigned());
        }
        if now.count(self.tenant.range()).await? != found {
            return Err(differs("the tenant has unexpected keys".to_owned()));
        }
        Ok(expired)
    }
}

/// Keys that are not sent yet.
struct Batch<'a> {
    cluster: &'a Cluster,
    import: TenantImport,
    bytes: usize,
    bytes_max: usize,
}

impl Batch<'_> {
    async fn add(&mut self, key: ImportedKey) -> Result<()> {
        let bytes = key.encoded_len();
        if self.import.keys.len() == BATCH_KEYS_MAX || self.bytes + bytes > self.bytes_max {
            self.send().await?;
        }
        self.bytes += bytes;
        self.import.keys.push(key);
        Ok(())
    }

    async fn send(&mut self) -> Result<()> {
        let keys = std::mem::take(&mut self.import.keys);
        self.bytes = 0;
        if !keys.is_empty() {
            let change = Change::ImportKeys(TenantImport { keys, ..self.import.clone() });
            self.cluster.change_tenancy(change).await?;
        }
        Ok(())
    }
}
