//! Writes a tenant as the snapshot of an etcd that has only its keys and leases, and no history.

use super::TenantSite;
use crate::error::{Error, Result};
use crate::file::{StoreFile, read_failed, unreadable};
use crate::temp_table::{TableWriter, TempTable, blocking};
use crate::view::{Pages, Source, View};
use bytes::Bytes;
use drystone_api::etcdserverpb::LeaseTimeToLiveRequest;
use drystone_api::leasepb::Lease;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{self, Empty, step::Action};
use drystone_backend::{Backend as _, BackendError, KeyBounds, MemBackend, Read, Table, Visit};
use drystone_common::text::{escape, with_sources};
use drystone_go::rotation::folder_of;
use drystone_machine::tenancy::{Origin, Phase, Tenant};
use drystone_snapshot::Export;
use drystone_snapshot::tenant::{STORAGE_VERSION, small_tables};
use drystone_transfer::Transfer;
use drystone_types::{KeyRange, Revision};
use prost::Message as _;
use redb::ReadableTable as _;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::path::Path;

/// What an export has written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Exported {
    /// The id of the tenant. Another one of the same name has another id.
    pub tenant_id: u64,
    /// The number of keys.
    pub keys: u64,
    /// The number of leases.
    pub leases: usize,
    /// The number of keys that are left out, because their leases have ended since.
    pub expired_keys: u64,
}

/// Why a tenant is exported.
#[derive(Clone, Copy, Debug)]
pub enum Purpose<'a> {
    /// The tenant keeps running.
    Copy,
    /// For a restore to this point.
    Restore(&'a str),
    /// The tenant is frozen and has this version. Its cluster stops renewing its leases before the file gets its name.
    Leave(&'a TenantSite, u64),
}

/// Writes the tenant `name`, as `view` has it, to a new file. The file gets its name when it is complete.
///
/// # Errors
/// If the view has no such tenant or only a part of it, or the file exists or cannot be written.
pub async fn export(
    view: &View,
    name: &str,
    path: &Path,
    purpose: Purpose<'_>,
) -> Result<Exported> {
    let file = new_file(path)?;
    let (tenant, mut ttls) = tenant_in(view, name).await?;
    if let Phase::Moved { revision } = tenant.phase() {
        refuse_stale(view, name, revision)?;
    } else if tenant.state.import().is_some() {
        return Err(Error::Invalid(format!(
            "an import, a restore or a purge of tenant {name} was in progress at {view}, so the \
             tenant's keys are incomplete at that point. Choose an earlier revision or time"
        )));
    }

    if let Some((before, _)) =
        tenant.restores.iter().find(|(before, after)| (before + 1..*after).contains(&view.revision))
    {
        return Err(Error::Invalid(format!(
            "tenant {name} was being restored at {view}, so its keys are a mix of two states at \
             that point. Use revision {before}, from before that restore"
        )));
    }

    let records = TableWriter::new()?;
    let mut exported = Exported { tenant_id: tenant.id.cast_unsigned(), ..Exported::default() };
    let mut newest = 0;
    // The prefix alone is no key of the tenant.
    let start = format!("{}\0", tenant.prefix).into();
    let mut pages = Pages::new(view, KeyRange { start, ..tenant.range() });
    while let Some(pairs) = pages.next().await? {
        let mut rows = Vec::new();
        for pair in pairs {
            let lease = tenant.translate_lease(pair.lease);
            // An operator may have attached the key to a lease that is not the tenant's.
            if let (true, Entry::Vacant(unknown)) = (lease != 0, ttls.entry(lease)) {
                unknown.insert(ttl_in(view, pair.lease).await?.unwrap_or(0));
            }
            if lease != 0 && ttls[&lease] == 0 {
                exported.expired_keys += 1;
                continue;
            }

            newest = newest.max(pair.mod_revision);
            // Sub revisions only have to differ.
            let revision = Revision { main: pair.mod_revision, sub: exported.keys.cast_signed() };
            let pair = KeyValue { key: pair.key.slice(tenant.prefix.len()..), lease, ..pair };
            rows.push((revision.to_key(false), pair.encode_to_vec()));
            exported.keys += 1;
        }
        records.insert(rows.iter().map(|(key, value)| (&key[..], &value[..])))?;
        view.progress.set("keys read", exported.keys);
    }

    let revision = Revision::first(view.revision).to_key(false);
    if newest < view.revision {
        // `etcdutl snapshot restore --bump-revision` adds to the revision of the last record.
        records.insert([(&revision[..], &[][..])])?;
    }

    // A TTL of 0 marks a lease that has expired. Its keys were left out above.
    ttls.retain(|_, ttl| *ttl > 0);
    exported.leases = ttls.len();
    let mut batch = small_tables(&ttls, view.revision);
    origin(view, &tenant, purpose).await?.store(&mut batch);
    let small = MemBackend::new();
    small.write(&batch).map_err(Error::temporary)?;

    view.progress.set("writing the snapshot", 0);
    let store = Staged { records: records.finish()?, small };
    let name = path.to_owned();
    let file =
        blocking(move || write(&store, file).map_err(|cause| unwritable(&name, &*cause))).await?;

    // Nobody can import the file while this cluster still renews the leases.
    if let Purpose::Leave(site, version) = purpose {
        Transfer::new(site).step_from(version, Action::Fence(Empty {})).await?;
    }
    publish(file, path).map_err(|cause| unwritable(path, &cause))?;
    Ok(exported)
}

/// From the revision at which a tenant has moved away, its keys here say nothing about its state.
fn refuse_stale(view: &View, name: &str, moved_at: i64) -> Result<()> {
    if view.revision < moved_at {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "tenant {name} had already moved to another cluster at {view}. Use that cluster's \
         history or backup, or a revision before {moved_at}"
    )))
}

async fn origin(view: &View, tenant: &Tenant, purpose: Purpose<'_>) -> Result<Origin> {
    let cluster_id = match view.cluster() {
        Some(cluster) => cluster.header(tenant.prefix.as_bytes(), true).await?.cluster_id,
        None => 0,
    };
    Ok(Origin {
        tenant: tenant.name.clone(),
        tenant_id: Tenant::public_id(tenant.id),
        cluster_id,
        is_fenced: matches!(purpose, Purpose::Leave(..)),
        restore_point: if let Purpose::Restore(point) = purpose {
            Some(point.to_owned())
        } else {
            None
        },
    })
}

/// A tenant, and the TTLs of its leases by the ids that it sees. A cluster has both only as they are now.
async fn tenant_in(view: &View, name: &str) -> Result<(Tenant, BTreeMap<i64, i64>)> {
    let file = match &view.source {
        Source::File(file) => file,
        Source::Cluster(cluster) => {
            let listed = cluster.tenancy().await?.tenant(name)?.clone();
            let found = cluster.describe_tenant(name, false).await?;
            let is_whole = !listed.importing
                || match found.phase() {
                    transferpb::Phase::Moved => {
                        refuse_stale(view, name, found.revision).map(|()| true)?
                    }
                    // An interrupted restore has kept the history, and can start over from it.
                    transferpb::Phase::Restoring => true,
                    _ => false,
                };
            if !is_whole {
                // A revision of its history may lie in the middle of the import.
                return Err(Error::Invalid(format!(
                    "the keys of tenant {name} are incomplete because an import or restore has \
                     not finished. Import the file that was saved when the unfinished operation \
                     started, or use a revision or time from the backup"
                )));
            }
            let tenant = Tenant {
                name: listed.name,
                restores: found.restores.into_iter().collect(),
                prefix: listed.prefix,
                id: listed.id.cast_signed(),
                ..Tenant::default()
            };
            return Ok((tenant, cluster.leases_of(name).await?));
        }
    };
    let tenant = file.tenants()?.into_iter().find(|tenant| tenant.name == name).ok_or_else(|| {
        Error::Invalid(format!("tenant {} does not exist at {view}. If this file is a tenant export, use `drystone \
             ctl tenant import`", escape(name.as_bytes())))
    })?;
    let mut ttls = BTreeMap::new();
    for (id, owner) in
        drystone_machine::tenancy::lease_owners(&file.records).map_err(read_failed(&file.name))?
    {
        if owner == tenant.id {
            ttls.extend(file.ttl(id.0)?.map(|ttl| (tenant.translate_lease(id.0), ttl)));
        }
    }
    Ok((tenant, ttls))
}

async fn ttl_in(view: &View, id: i64) -> Result<Option<i64>> {
    match &view.source {
        Source::File(file) => file.ttl(id),
        Source::Cluster(cluster) => {
            let request = LeaseTimeToLiveRequest { id, keys: false };
            let lease = cluster.client.lease_time_to_live(request).await?;
            Ok((lease.ttl >= 0).then_some(lease.granted_ttl))
        }
    }
}

impl StoreFile {
    /// The export of a tenant has none.
    pub(crate) fn tenants(&self) -> Result<Vec<Tenant>> {
        Tenant::load_all(&self.records).map_err(read_failed(&self.name))
    }

    /// The granted TTL of a lease.
    fn ttl(&self, id: i64) -> Result<Option<i64>> {
        let record = self.records.get(Table::Lease, &id.to_be_bytes());
        let record = record.map_err(read_failed(&self.name))?;
        let lease = record.map(Lease::decode).transpose();
        Ok(lease
            .map_err(|_| unreadable(&self.name, "a lease record is corrupted"))?
            .map(|it| it.ttl))
    }
}

const PART_PREFIX: &str = ".export";
const PART_SUFFIX: &str = ".part";

/// A file beside `path` that only its owner can read, and that is removed unless it is kept.
fn new_file(path: &Path) -> Result<tempfile::NamedTempFile> {
    if path.symlink_metadata().is_ok() {
        return Err(Error::Invalid(format!(
            "{} already exists. Choose a different file name",
            path.display()
        )));
    }
    remove_abandoned_parts(folder_of(path));

    let file = tempfile::Builder::new()
        .prefix(PART_PREFIX)
        .suffix(PART_SUFFIX)
        .tempfile_in(folder_of(path));
    let file = file.map_err(|error| unwritable(path, &error))?;
    // Without locks, nothing counts as abandoned either.
    let _ = file.as_file().lock();
    Ok(file)
}

/// A killed export leaves a tenant's data in a hidden file. A running one locks its file before it writes.
fn remove_abandoned_parts(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let random =
            name.to_str().and_then(|it| it.strip_prefix(PART_PREFIX)?.strip_suffix(PART_SUFFIX));
        if random.is_some_and(|it| it.len() == 6 && it.bytes().all(|it| it.is_ascii_alphanumeric()))
            && entry.metadata().is_ok_and(|it| it.is_file() && it.len() > 0)
            && File::open(entry.path()).is_ok_and(|file| file.try_lock().is_ok())
        {
            let _ = std::fs::remove_file(entry.path());
        }
    }
}

fn write(
    store: &Staged,
    file: tempfile::NamedTempFile,
) -> std::result::Result<tempfile::NamedTempFile, Box<dyn std::error::Error>> {
    Export::plan(store, Some(STORAGE_VERSION))?.write(store, file.as_file())?;
    file.as_file().sync_all()?;
    Ok(file)
}

fn publish(file: tempfile::NamedTempFile, path: &Path) -> std::io::Result<()> {
    let file = match file.persist_noclobber(path) {
        // Some file systems have neither hard links nor a rename that refuses to replace.
        Err(failed) if path.symlink_metadata().is_err() => failed.file.persist(path)?,
        persisted => persisted?,
    };
    // A folder that may not be read cannot be synced.
    File::open(folder_of(path)).unwrap_or(file).sync_all()
}

fn unwritable(path: &Path, cause: &dyn std::error::Error) -> Error {
    Error::Unreadable(format!("cannot write {}: {}", path.display(), with_sources(cause)))
}

/// The tables of the snapshot. The keys are in a temporary file, which sorts them by revision.
#[derive(Debug)]
struct Staged {
    records: TempTable<&'static [u8], &'static [u8]>,
    small: MemBackend,
}

type Stored<T> = std::result::Result<T, BackendError>;

impl Read for Staged {
    fn get(&self, table: Table, key: &[u8]) -> Stored<Option<Bytes>> {
        if table != Table::Key {
            return self.small.get(table, key);
        }
        let record = self.records.rows.get(key).map_err(temporary)?;
        Ok(record.map(|record| Bytes::copy_from_slice(record.value())))
    }

    fn scan(&self, table: Table, bounds: KeyBounds<'_>, visit: &mut Visit<'_>) -> Stored<()> {
        if table != Table::Key {
            return self.small.scan(table, bounds, visit);
        }
        for row in self.records.rows.range(bounds).map_err(temporary)? {
            let (key, value) = row.map_err(temporary)?;
            if visit(key.value(), value.value()).is_break() {
                break;
            }
        }
        Ok(())
    }
}

fn temporary(cause: redb::StorageError) -> BackendError {
    BackendError::io("read a temporary file", Error::temporary(cause))
}
