//! The import for clusters that still have members of version 0.2: it deletes all keys and writes them anew.
//!
//! The tenant is offline from the first change until all keys were read back and compared. An import that is
//! interrupted leaves it so, and is run again from its start.

use super::contents::FileKeys;
use super::{TenantSite, new_id};
use crate::error::{Error, Result};
use crate::view::{Pages, Source, View};
use bytes::Bytes;
use drystone_api::drystonepb::{ImportedKey, TenantImport, tenancy_change::Change};
use drystone_api::etcdserverpb::LeaseRevokeRequest;
use drystone_api::mvccpb::KeyValue;
use drystone_transfer::{Site as _, Snapshot, is_in_a_queue};
use drystone_types::text::escape;
use prost::Message as _;
use std::collections::BTreeSet;
use tonic::Code;

/// The most keys in one entry. The writes of all other tenants wait for it.
const BATCH_KEYS_MAX: usize = 256;

pub(super) struct Rewrite<'a> {
    pub(super) site: &'a TenantSite,
    pub(super) snapshot: &'a Snapshot<FileKeys>,
}

impl Rewrite<'_> {
    /// Replaces the tenant's keys, unless the tenant has changed since it had this version. Returns how many keys it has
    /// then: those whose leases have expired meanwhile are gone.
    ///
    /// # Errors
    /// Those of the cluster and the snapshot. The tenant may be offline then.
    pub(super) async fn run(&self, tenant_version: u64, min_revision: i64) -> Result<u64> {
        let TenantSite { cluster, tenant, progress, .. } = self.site;
        let import_id = new_id();
        let name = tenant.name.clone();
        let import =
            TenantImport { name, import_id, min_revision, keys: Vec::new(), tenant_version };

        // The tenant goes offline first, so its clients never see a partial set of keys.
        cluster.change_tenancy(Change::BeginImport(import.clone())).await?;
        cluster.clear_tenant(&import.name, import_id, progress).await?;
        self.write(&import).await?;

        // These leases expired during the import and took keys with them, and a later batch granted
        // them again. Their holders would keep renewing them and never notice the loss.
        for lease in self.compare().await? {
            let revoke = LeaseRevokeRequest { id: tenant.translate_lease(lease) };
            if let Err(error) = cluster.client.lease_revoke(revoke).await
                && error.code() != Code::NotFound
            {
                return Err(error.into());
            }
        }

        // Count while the tenant is still offline and cannot change the number.
        let keys = self.now().await?.count(tenant.range()).await?;
        cluster.change_tenancy(Change::FinishImport(import)).await?;
        Ok(keys.cast_unsigned())
    }

    async fn now(&self) -> Result<View> {
        let TenantSite { cluster, tenant, progress, .. } = self.site;
        let revision = cluster.header(tenant.prefix.as_bytes(), false).await?.revision;
        Ok(View::new(Source::Cluster(cluster.clone()), revision, progress))
    }

    /// etcd keeps a key whose lease it does not have for ever, so it is imported without one.
    fn imported(&self, pair: KeyValue) -> ImportedKey {
        let (lease, lease_ttl) =
            self.snapshot.leases.get(&pair.lease).map_or((0, 0), |ttl| (pair.lease, *ttl));
        ImportedKey { key: pair.key, value: pair.value, lease, lease_ttl }
    }

    async fn write(&self, import: &TenantImport) -> Result<()> {
        let mut batch = Batch { site: self.site, import: import.clone(), bytes: 0 };
        let mut queued = Vec::new();
        let mut written = 0;
        let mut pages = Pages::new(&self.snapshot.keys.view, self.snapshot.keys.range.clone());
        while let Some(pairs) = pages.next().await? {
            written += pairs.len() as u64;
            for pair in pairs {
                match is_in_a_queue(&pair) {
                    true => queued.push((pair.create_revision, pair.key)),
                    false => batch.add(self.imported(pair)).await?,
                }
            }
            self.site.progress.set("keys written", written);
        }
        // The create revisions of these keys decide who holds a lock, so each gets its own, in the old order.
        queued.sort_unstable();
        for (_, key) in queued {
            batch.send().await?;
            if let Some(pair) = self.snapshot.keys.view.get(&key).await? {
                batch.add(self.imported(pair)).await?;
            }
        }
        for (&lease, &lease_ttl) in &self.snapshot.leases {
            batch.add(ImportedKey { lease, lease_ttl, ..ImportedKey::default() }).await?;
        }
        batch.send().await
    }

    /// Only keys whose leases have expired meanwhile may be missing. Returns those leases.
    async fn compare(&self) -> Result<BTreeSet<i64>> {
        let tenant = &self.site.tenant;
        let prefix = tenant.prefix.as_bytes();
        let now = self.now().await?;
        let mut expired = BTreeSet::new();
        let differs = |what: String| {
            Error::Invalid(format!(
                "verification failed after the import: {what}. Stop any other client that writes \
                 to the tenant's prefix"
            ))
        };
        let mut found = 0_i64;
        let mut pages = Pages::new(&self.snapshot.keys.view, self.snapshot.keys.range.clone());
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
                let stored = stored.map(|it| (it.value, tenant.translate_lease(it.lease)));
                if stored.map_or(lease == 0, |stored| stored != (value, lease)) {
                    return Err(differs(format!(
                        "key {} does not match the imported data",
                        escape(&key)
                    )));
                }
            }
            self.site.progress.set("keys compared", found.cast_unsigned());
        }
        if now.count(tenant.range()).await? != found {
            return Err(differs("the tenant has unexpected keys".to_owned()));
        }
        Ok(expired)
    }
}

/// Keys that are not sent yet.
struct Batch<'a> {
    site: &'a TenantSite,
    import: TenantImport,
    bytes: usize,
}

impl Batch<'_> {
    async fn add(&mut self, key: ImportedKey) -> Result<()> {
        let bytes = key.encoded_len();
        if self.import.keys.len() == BATCH_KEYS_MAX
            || self.bytes + bytes > self.site.batch_bytes_max()
        {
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
            self.site.cluster.change_tenancy(change).await?;
        }
        Ok(())
    }
}
