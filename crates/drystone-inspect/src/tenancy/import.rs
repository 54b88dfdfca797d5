//! Replaces the keys of a tenant by those of a snapshot.
//!
//! The tenant is offline from the first change until all keys were read back and compared. An import that is
//! interrupted leaves it so, and is run again from its start.

use super::Tenancy;
use crate::backup::open_snapshot;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::file::{StoreFile, for_each_record, read_failed};
use crate::progress::Progress;
use crate::view::{Pages, Source, View};
use bytes::Bytes;
use drystone_api::drystonepb::{self as pb, ImportedKey, TenantImport, tenancy_change::Change};
use drystone_api::etcdserverpb::LeaseRevokeRequest;
use drystone_api::leasepb::Lease;
use drystone_api::mvccpb::KeyValue;
use drystone_auth::Tenant;
use drystone_backend::Table;
use drystone_go::format_bytes;
use drystone_mvcc::{RAISED_REVISION_MAX, put_cost};
use drystone_types::KeyRange;
use drystone_types::text::escape;
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::sync::Arc;
use tonic::Code;

/// Limits of one entry. The writes of all other tenants wait for it.
const BATCH_KEYS_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 256 << 10;
/// More than an entry with one key has besides that key and its value.
const ENTRY_OVERHEAD_BYTES: usize = 256;

/// An import that was found possible, and has changed nothing yet.
#[derive(Debug)]
pub struct Import {
    cluster: Cluster,
    tenant: Tenant,
    snapshot: View,
    /// The granted TTLs of the snapshot's leases.
    ttls: BTreeMap<i64, i64>,
    min_revision: i64,
    batch_bytes_max: usize,
    /// The number of keys in the snapshot.
    pub keys: u64,
    /// By how much it raises the revision of the cluster.
    pub raises_by: i64,
}

impl Import {
    /// Reads the whole snapshot, and checks that the tenant and the cluster can take it. With `bump`, the import will
    /// raise the cluster's revision so far above that of the snapshot.
    ///
    /// # Errors
    /// Why the import would fail.
    pub async fn plan(
        cluster: &Cluster,
        tenancy: &Tenancy,
        tenant: &pb::Tenant,
        path: &Path,
        bump: Option<i64>,
        progress: &Progress,
    ) -> Result<Self> {
        let file = Arc::new(open_snapshot(path, progress).await?);
        if !file.tenants()?.is_empty() {
            return Err(Error::Invalid(format!(
                "{0} has a whole cluster with tenants: take one out with `drystone ctl tenant export \
                 NAME FILE --snapshot {0}`",
                file.name
            )));
        }

        let revision = cluster.header(tenant.prefix.as_bytes(), false).await?.revision;
        let min_revision = raised_revision(revision, file.revision, bump)?;
        let ttls = lease_ttls(&file)?;

        // `run` deletes the tenant's keys before it writes the new ones, so find out now whether
        // those fit.
        let snapshot = View::new(Source::File(file.clone()), file.revision, progress);
        let (keys, bytes) = measure(&snapshot, tenancy, tenant).await?;
        check_room(tenancy, tenant, bytes)?;

        let pb::Tenant { name, prefix, id, .. } = tenant.clone();
        let tenant = Tenant { name, prefix, id: id.cast_signed(), ..Tenant::default() };
        let request_bytes_max = usize::try_from(tenancy.0.max_request_bytes).unwrap_or(usize::MAX);
        Ok(Self {
            cluster: cluster.clone(),
            tenant,
            snapshot,
            ttls,
            min_revision,
            batch_bytes_max: BATCH_BYTES_MAX.min(request_bytes_max / 2),
            keys,
            raises_by: (min_revision - revision).max(0),
        })
    }

    /// Replaces the tenant's keys, unless the tenant has changed since it had this version. Returns how many keys it has
    /// then: those whose leases have expired meanwhile are gone.
    ///
    /// # Errors
    /// Those of the cluster and the snapshot. The tenant may be offline then.
    pub async fn run(&self, tenant_version: u64) -> Result<u64> {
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
            cluster: &self.cluster,
            import: import.clone(),
            bytes: 0,
            bytes_max: self.batch_bytes_max,
        };
        let mut queued = Vec::new();
        let mut written = 0;
        let mut pages = Pages::new(&self.snapshot, KeyRange::all());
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
        for (&lease, &lease_ttl) in &self.ttls {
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
                "{what} after the import: stop whatever else writes to that prefix"
            ))
        };
        let mut found = 0_i64;
        let mut pages = Pages::new(&self.snapshot, KeyRange::all());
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
                    return Err(differs(format!("the key {} differs", escape(&key))));
                }
            }
            self.snapshot.progress.set("keys compared", found.cast_unsigned());
        }
        if now.count(self.tenant.range()).await? != found {
            return Err(differs("the tenant has other keys too".to_owned()));
        }
        Ok(expired)
    }
}

/// The revision to raise the cluster to, or 0 if its `current` one is high enough.
fn raised_revision(current: i64, of_snapshot: i64, bump: Option<i64>) -> Result<i64> {
    let wanted = bump.map_or(0, |bump| of_snapshot.saturating_add(bump));
    let min_revision = if wanted > current { wanted } else { 0 };
    if min_revision > RAISED_REVISION_MAX {
        return Err(Error::Invalid(format!(
            "the revision can be raised to {RAISED_REVISION_MAX} at most: give a smaller --bump-revision"
        )));
    }
    Ok(min_revision)
}

/// The granted TTLs of a snapshot's leases, by lease ID.
fn lease_ttls(file: &StoreFile) -> Result<BTreeMap<i64, i64>> {
    let mut ttls = BTreeMap::new();
    for_each_record(&file.records, &file.name, Table::Lease, |_, record| {
        let lease = Lease::decode(record).map_err(read_failed(&file.name))?;
        ttls.insert(lease.id, lease.ttl.max(1));
        Ok(())
    })?;
    Ok(ttls)
}

/// Returns the number of keys and the bytes of quota that they need. Fails if a key is too large
/// for a request.
async fn measure(snapshot: &View, tenancy: &Tenancy, tenant: &pb::Tenant) -> Result<(u64, u64)> {
    let mut keys = 0;
    let mut bytes = 0;
    let mut pages = Pages::new(snapshot, KeyRange::all());
    while let Some(pairs) = pages.next().await? {
        let cost = |it: &KeyValue| put_cost(tenant.prefix.len() + it.key.len(), it.value.len());
        bytes += pairs.iter().map(cost).sum::<u64>();
        keys += pairs.len() as u64;
        pairs.iter().try_for_each(|pair| check_size(tenancy, pair))?;
        snapshot.progress.set("keys measured", keys);
    }
    Ok((keys, bytes))
}

fn check_size(tenancy: &Tenancy, pair: &KeyValue) -> Result<()> {
    let needed = (pair.key.len() + pair.value.len() + ENTRY_OVERHEAD_BYTES) as u64;
    if needed > tenancy.0.max_request_bytes {
        return Err(Error::Invalid(format!(
            "the key {} is too large for this cluster: raise the members' --max-request-bytes to {needed}",
            escape(&pair.key)
        )));
    }
    Ok(())
}

/// Checks that keys of this size fit into the quotas of the tenant and of the cluster.
fn check_room(tenancy: &Tenancy, tenant: &pb::Tenant, needed: u64) -> Result<()> {
    let pb::QuotaUse { quota_bytes, used_bytes, .. } = tenancy.use_of(tenant.prefix.as_bytes());
    if needed > quota_bytes {
        return Err(Error::Invalid(format!(
            "the keys need a quota of {}, and the tenant has {}: raise it with `drystone ctl \
             tenant update {} --quota`",
            format_bytes(needed),
            format_bytes(quota_bytes),
            tenant.name
        )));
    }
    let pb::TenancyListResponse { cluster_quota_bytes: limit, cluster_used_bytes, .. } = tenancy.0;
    let free = limit.saturating_sub(cluster_used_bytes.saturating_sub(used_bytes));
    if limit > 0 && needed > free {
        return Err(Error::Invalid(format!(
            "the keys need {}, and the cluster has {} free: compact it, or raise --quota-backend-bytes",
            format_bytes(needed),
            format_bytes(free)
        )));
    }
    Ok(())
}

/// A random number.
pub(super) fn new_id() -> u64 {
    RandomState::new().hash_one(0)
}

/// The key of a lock or an election ends with its lease.
fn is_in_a_queue(pair: &KeyValue) -> bool {
    pair.lease != 0 && pair.key.ends_with(format!("{:x}", pair.lease.unsigned_abs()).as_bytes())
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
