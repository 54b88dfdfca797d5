//! Creates the data directory of a member of a new cluster that begins with data.

use crate::log::founding_log;
use crate::new_data_dir::NewDataDir;
use drystone_backend::own::{OnRestore, OwnRecord, TENANCY_PREFIX, meta_records};
use drystone_backend::{Backend, Batch, Read, Table};
use drystone_config::Config;
use drystone_discovery::find_members;
use drystone_machine::ClusterOrigin;
use drystone_member::start::Origin;
use drystone_types::MemberId;
use std::sync::Arc;

/// Creates the data directory of one member of the new cluster that `config` describes. `fill`
/// writes the data into its store. All members of the cluster must be created from the same data,
/// each with its own name, and can then start in any order.
///
/// # Errors
/// When the directory has data, the member is not one of its cluster, or `fill` fails. What was
/// created is removed then.
pub async fn restore(
    mut config: Config,
    fill: impl FnOnce(&dyn Backend) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    NewDataDir::begin_cluster(&mut config, None).await?.restore(&config, fill)
}

impl NewDataDir {
    /// [`NewDataDir::begin`] for a member of the new cluster that `config` describes.
    ///
    /// # Errors
    /// Also when the member is not one of its cluster.
    pub async fn begin_cluster(config: &mut Config, source: Option<&str>) -> anyhow::Result<Self> {
        find_members(config).await?;
        Self::begin(&config.data_dir, config.wal_dir.as_deref(), source)
    }

    /// Finishes the directory as [`restore()`] does. `config` is that of
    /// [`NewDataDir::begin_cluster`].
    ///
    /// # Errors
    /// Those of `fill` and of the disk.
    pub fn restore(
        self,
        config: &Config,
        fill: impl FnOnce(&dyn Backend) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.fill_restored_store(fill)?;
        let wal_config = crate::log::wal_config(rand::random());
        self.finish(|layout| {
            founding_log(config, layout, Origin::Unknown, (layout.log_disk(), wal_config)).map(drop)
        })
    }

    /// Lets `fill` write the store, and records which data the cluster begins with.
    pub(crate) fn fill_restored_store(
        &self,
        fill: impl FnOnce(&dyn Backend) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.fill_store(|store| fill(&*store))?;
        self.fill_store(record_state)
    }
}

/// Fits Drystone's own records to the new cluster, after `snapshot` was restored into `store`: those of its
/// `members` that keep their IDs keep their leader priorities, and tenants that etcd has broken are
/// dropped. Returns notes for the operator.
///
/// # Errors
/// Those of the two stores.
pub fn complete_restore(
    snapshot: &dyn Read,
    store: &dyn Backend,
    members: impl IntoIterator<Item = MemberId>,
) -> anyhow::Result<Vec<String>> {
    let mut batch = Batch::new();
    let kinds = OwnRecord::ALL.iter().filter(|it| it.on_restore() == OnRestore::KeepIfMemberStays);
    for member in members {
        for key in kinds.clone().map(|kind| [kind.key(), &member.0.to_be_bytes()].concat()) {
            if let Some(value) = snapshot.get(Table::Meta, &key)? {
                batch.put(Table::Meta, key, value);
            }
        }
    }

    drystone_machine::tenancy::Tenant::release_all(store, &mut batch)?;
    let broken = drystone_machine::tenancy::delete_broken_tenants(store, &mut batch)?;
    store.write(&batch)?;
    store.flush()?;

    let note = |name| {
        format!(
            "{name} is no longer a tenant. While this data was running on etcd, someone disabled \
             authentication, or changed the tenant's user or role. The tenant's keys remain under \
             its prefix, and the quota on that prefix still applies"
        )
    };
    Ok(broken.into_iter().map(note).collect())
}

/// Stores a hash of the restored data, which members compare when they connect. It does not depend on
/// which member a snapshot came from, or on how far that one had removed compacted records.
fn record_state(store: Arc<dyn Backend>) -> anyhow::Result<()> {
    let config = drystone_mvcc::Config::default().with_value_cache_bytes(0);
    let keys = drystone_mvcc::Store::open(store.clone(), config)?.reader().snapshot().hash_kv(0)?;
    let others = drystone_machine::checksum_of_tables(&*store)?;
    let mut others = crc32c::crc32c_append(others, &keys.revision.to_be_bytes());
    // So a member that was restored without the quotas and tenants is refused.
    for (key, value) in meta_records(&*store, TENANCY_PREFIX)? {
        others = crc32c::crc32c_append(crc32c::crc32c_append(others, &key), &value);
    }

    let mut batch = Batch::new();
    batch.put(Table::Meta, ClusterOrigin::RESTORED_STATE, format!("{:08x}{others:08x}", keys.hash));
    store.write(&batch)?;
    store.flush()?;
    Ok(())
}

/// The hash of the data that the cluster of a store was restored from.
pub fn restored_state(store: &dyn Read) -> anyhow::Result<Option<u64>> {
    Ok(ClusterOrigin::of(store)?.restored_state)
}
