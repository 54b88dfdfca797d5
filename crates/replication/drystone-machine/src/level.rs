//! The feature level: which rules of applying all members of a cluster know. It is Drystone's own,
//! and independent of etcd's cluster version (`docs/internals/formats/feature-levels.md`).

use crate::corrupt::corrupt;
use crate::extension::Extension;
use drystone_backend::own::OwnRecord;
use drystone_backend::{BackendError, Batch, Read, Table};
use drystone_types::MemberId;
use prost::Message as _;
use std::fmt;

/// Key of the level in [`Table::Meta`]. A restore leaves it out, so a new cluster begins at 0.
const KEY: &[u8] = OwnRecord::FeatureLevel.key();
/// Level 0 in a store that 0.2 to 0.5 restored with quotas or tenants. It would parse as the number 5.
const INITIAL_WITH_TENANTS: &str = "+5";

/// A feature level. A log entry raises it, once all members support the new one. It falls only when the
/// cluster is opened to etcd.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The level of releases that know no levels, and of every new cluster.
    pub const INITIAL: Self = Self(0);
    /// Entries can set a [`HistoryId`](crate::HistoryId). From level 1, stores have no fallback
    /// [`EntrySettings`](crate::EntrySettings) of their own.
    pub const HISTORY_ID: Self = Self(2);
    /// Entries are checked as etcd checks them. A cluster that is open to etcd stays at this level: see
    /// [`Migration`](crate::Migration).
    pub const ETCD_RULES: Self = Self(3);
    /// Leaders are replaced at once, proposals are bound to their term, and members repair themselves.
    /// Entries do what they did before.
    pub const FAST_FAILOVER: Self = Self(4);
    /// Entries can set quotas on prefixes, and add tenants.
    pub const TENANTS: Self = Self(5);
    /// Entries can set leader priorities, and a follower says when it should not lead.
    pub const LEADER_PRIORITIES: Self = Self(5);
    /// Entries can restore and move a tenant with the create revisions and versions of its keys.
    pub const TENANT_TRANSFERS: Self = Self(6);
    /// Stores may have deltas and deferred deletes (`drystone-delta`). Entries do what they did before.
    pub const DELTAS: Self = Self(7);
    /// Entries can restore the whole cluster while it runs.
    pub const ONLINE_RESTORE: Self = Self(8);
    /// A restore, a rollback or a recovery lowers no key's modification revision, and does not change where a
    /// tenant is served. A recovery ends all leases.
    pub const SAFE_SWITCH: Self = Self(9);
    /// A switch keeps the API servers' compaction key, gives the keys that it changes new revisions, and gives no tenant
    /// the keys of another. The lease ID of a lost lock stays taken. etcd gets no history from before a tenant restore.
    pub const CLIENT_SAFE_SWITCH: Self = Self(10);
    /// The rules of release 0.6, which make the safe outcome the default. Only `auth disable` makes authentication
    /// count as disabled on purpose, and only enabling it, or a restore of users that have it enabled, undoes that.
    pub const SAFE_DEFAULTS: Self = Self(11);
    /// The highest level that this program supports.
    pub const SUPPORTED: Self = Self::SAFE_DEFAULTS;

    /// The level of a store.
    ///
    /// # Errors
    /// When the store cannot be read, or the record is damaged.
    pub fn of(store: &dyn Read) -> Result<Self, BackendError> {
        let Some(text) = store.get(Table::Meta, KEY)? else { return Ok(Self::INITIAL) };
        if text == INITIAL_WITH_TENANTS {
            return Ok(Self::INITIAL);
        }
        let level = str::from_utf8(&text).ok().and_then(|text| text.parse().ok());
        level.map(Self).ok_or_else(|| corrupt(Table::Meta, KEY, "not a number"))
    }

    /// The level that a cluster at this one can be raised to. `published` has the level of each
    /// member, `None` for one that did not respond.
    #[must_use]
    pub fn next(self, published: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        // `None` is less than every level.
        published.into_iter().min().flatten().filter(|lowest| *lowest > self)
    }

    /// The bytes that make an encoded `cluster_member_attr_set` raise the cluster to this level. The
    /// entry has no such effect if the cluster has a member that is not in `supported_by` by then.
    #[must_use]
    pub fn raise(self, supported_by: impl IntoIterator<Item = MemberId>) -> Vec<u8> {
        let supported_by = supported_by.into_iter().map(|id| id.0).collect();
        Extension { feature_level: self.0, supported_by, ..Extension::default() }.encode_to_vec()
    }

    pub(crate) fn store(self, out: &mut Batch) {
        out.put(Table::Meta, KEY, self.to_string());
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
