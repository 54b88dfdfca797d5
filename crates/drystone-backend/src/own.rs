//! The replicated state that Drystone has and etcd does not, and what becomes of each part when a store is copied.
//!
//! All of it is in [`Table::Meta`]. Snapshots, backup images and transfers between members carry that table whole.
//! A conversion to or from etcd drops all of it, because etcd would not keep it current. A restore asks
//! [`OwnRecord::on_restore`], so a new record does not compile until that is decided.
//!
//! The one exception is a mark that `drystone-auth` keeps with the users, and that etcd cannot make outdated.

use crate::{BackendError, Read, Table};
use bytes::Bytes;
use drystone_types::KeyRange;
use std::ops::ControlFlow;

/// What a restore does with a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnRestore {
    Keep,
    /// The key ends with a lease ID. An etcd that has run on the data leaves the records of revoked leases behind.
    KeepIfLeaseExists,
    /// The key ends with a member ID, which the new cluster may or may not have.
    KeepIfMemberStays,
    /// It describes the old cluster or its log.
    Drop,
}

macro_rules! own_records {
    ($($(#[$doc:meta])* $name:ident = $key:literal, $on_restore:ident;)*) => {
        /// A kind of record.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum OwnRecord { $($(#[$doc])* $name),* }

        impl OwnRecord {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Its key, or the prefix of its keys if that ends with a slash.
            pub const fn key(self) -> &'static [u8] {
                match self { $(Self::$name => concat!("drystone", $key).as_bytes()),* }
            }

            pub fn on_restore(self) -> OnRestore {
                match self { $(Self::$name => OnRestore::$on_restore),* }
            }
        }
    };
}

own_records! {
    Tenant = "Tenancy/tenant/", Keep;
    Quota = "Tenancy/quota/", Keep;
    LeaseOwner = "Tenancy/lease/", KeepIfLeaseExists;
    LeaderPriority = "LeaderPriority/", KeepIfMemberStays;
    /// Without these records, all keys count as compacted up to the highest compacted revision of
    /// any prefix.
    PrefixCompaction = "CompactRev/", Drop;
    /// These records require a feature level. Without them, a tenant can read its retained history
    /// again.
    CompactionFloor = "CompactFloor/", Drop;
    /// A new cluster raises its level once it knows what its members support.
    FeatureLevel = "FeatureLevel", Drop;
    FallbackSettings = "FallbackSettings", Drop;
    Migration = "Migration", Drop;
    HistoryId = "History", Drop;
    FirstRequest = "FirstRequest", Drop;
    RestoredState = "RestoredState", Drop;
    RestoredByEtcd = "RestoredByEtcd", Drop;
    FormerMembers = "FormerMembers", Drop;
    /// These three belong to online restores. A snapshot has only the state that clients see.
    Restores = "Restores", Drop;
    LiveRevisions = "LiveRevisions", Drop;
    Standby = "Standby/", Drop;
}

/// The key prefix of all Drystone-specific records.
pub const OWN_PREFIX: &[u8] = b"drystone";
/// The prefix of the records of tenants, their leases, and quotas.
pub const TENANCY_PREFIX: &[u8] = b"drystoneTenancy/";

impl OwnRecord {
    /// The kind of the record with this key, and the rest of the key.
    pub fn of(key: &[u8]) -> Option<(Self, &[u8])> {
        Self::ALL.iter().find_map(|kind| Some((*kind, key.strip_prefix(kind.key())?)))
    }
}

/// The records of [`Table::Meta`] whose keys begin with `prefix`, without that prefix.
pub fn meta_records(store: &dyn Read, prefix: &[u8]) -> Result<Vec<(Bytes, Bytes)>, BackendError> {
    records(store, Table::Meta, prefix)
}

/// [`meta_records`] for any table that fits into memory.
pub fn records(
    store: &dyn Read,
    table: Table,
    prefix: &[u8],
) -> Result<Vec<(Bytes, Bytes)>, BackendError> {
    let mut records = Vec::new();
    store.scan(table, KeyRange::prefix(prefix).bounds(), &mut |key, value| {
        records.push((Bytes::copy_from_slice(&key[prefix.len()..]), Bytes::copy_from_slice(value)));
        ControlFlow::Continue(())
    })?;
    Ok(records)
}

/// The prefix under which the standby state `id` has the records of `table`.
pub fn standby_prefix(id: i64, table: Table) -> Vec<u8> {
    [OwnRecord::Standby.key(), &id.to_be_bytes(), table.name().as_bytes(), b"/"].concat()
}

/// The key that a record of a standby state will have in [`Table::Meta`].
pub fn standby_meta_key(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(OwnRecord::Standby.key())?.get(size_of::<i64>()..)?.strip_prefix(b"meta/")
}
