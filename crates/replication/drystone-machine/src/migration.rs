//! Whether a cluster is open to members of etcd (`docs/internals/formats/feature-levels.md`).
//!
//! Members of etcd apply the same log, so in an open cluster an entry must do exactly what it does there, even
//! where etcd does worse. An open cluster differs from a closed one in these points. Paths with `server/` are in
//! `drystone-server/src/`.
//!
//! * **Peers.** Raft messages of a supported etcd are accepted (`server/migration/programs.rs`). Members report the
//!   cluster's version as their own, so that no leader raises it. Snapshots for and from etcd are converted
//!   (`server/migration/snapshots.rs`), and a member's directory may be exported for etcd.
//! * **Rules.** The feature level stays at [`FeatureLevel::ETCD_RULES`], so a failed leader is replaced as slowly as in
//!   etcd, and lost proposals are not made again. Entries of etcd carry no settings, such as the
//!   number of learners, so the settings that are stored with the cluster apply (`machine/rules.rs`).
//! * **Entries.** An alarm has no mark of who raised it (`machine.rs`). Remaining times of leases are not logged
//!   (`drystone-member/src/lead.rs`). A permission that is granted twice, and a transaction that fails, leave what
//!   they leave in etcd (`machine/auth.rs`, `machine/etcd_txn.rs`).
//! * **Requests.** The server proposes nothing at which etcd would panic or its members would diverge
//!   (`server/member/etcd_checks.rs`), and allows one learner.
//! * **Comparison.** etcd has no digests, so members compare hashes, one pair at a time
//!   (`drystone-member/src/agreement/decision.rs`). This replaces the check at the start and the leader's periodic
//!   one, and the status never says `unconfirmed`. A member compares before it serves, and quarantines itself if it is
//!   outvoted. An etcd that differs is logged; it gets a CORRUPT alarm only with
//!   `--corrupt-check-time`. Hashes that etcd asks for are refused.
//! * **Recovery.** There is no history id, so no member repairs itself. `--auto-join` does not begin while a member runs
//!   etcd, and otherwise keeps the old store. A member that has joined cannot rebuild a lost store from its log.
//! * **Backup.** Nothing is archived while etcd leads. Without a history id, earlier timelines never expire.
//!
//! After [`Migration::Finished`] this ends, but the log may still have entries that were applied by etcd's rules. So a
//! new member always begins with a snapshot, and one that joined the open cluster still cannot rebuild its store. A
//! peer that names no restore is accepted (`drystone-member/src/health/history.rs`).
//!
//! Reopening lowers the feature level, and removes the history id, the marks of alarms, the remaining times of
//! leases, quotas and tenants (`machine/rules.rs`).

use crate::corrupt::corrupt;
use crate::extension::Extension;
use crate::level::FeatureLevel;
use crate::settings::EntrySettings;
use drystone_backend::own::OwnRecord;
use drystone_backend::{BackendError, Batch, Read, Table};
use drystone_types::MemberId;
use prost::Message as _;

/// Key of the state in [`Table::Meta`]. A restore leaves it out, so a restored cluster is closed.
const KEY: &[u8] = OwnRecord::Migration.key();

/// Whether a cluster is open to members of etcd.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Migration {
    /// Drystone founded or restored it, and it was never open.
    #[default]
    Never,
    /// Members may be etcd. Entries do exactly what they do there.
    Open,
    /// An operator has closed it.
    Finished,
}

impl Migration {
    /// The state in a store.
    ///
    /// # Errors
    /// When the store cannot be read, or the record is damaged.
    pub fn of(store: &dyn Read) -> Result<Self, BackendError> {
        match store.get(Table::Meta, KEY)?.as_deref() {
            None => Ok(Self::Never),
            Some(b"open") => Ok(Self::Open),
            Some(b"finished") => Ok(Self::Finished),
            Some(_) => Err(corrupt(Table::Meta, KEY, "not a valid migration state")),
        }
    }

    /// Adds the records of a store whose data or log comes from etcd.
    pub fn begin(out: &mut Batch) {
        FeatureLevel::ETCD_RULES.store(out);
        Self::Open.store(out);
    }

    /// The bytes that make an encoded `cluster_member_attr_set` close an open cluster, unless it has a
    /// member by then that is not among the `drystones`.
    #[must_use]
    pub fn finish(drystones: impl IntoIterator<Item = MemberId>) -> Vec<u8> {
        let supported_by = drystones.into_iter().map(|id| id.0).collect();
        Extension { is_open: Some(false), supported_by, ..Extension::default() }.encode_to_vec()
    }

    /// The bytes that make an encoded `cluster_member_attr_set` open a closed cluster, with `fallback`
    /// for the entries of etcd.
    #[must_use]
    pub fn reopen(fallback: EntrySettings) -> Vec<u8> {
        let extension = Extension {
            is_open: Some(true),
            ttl_seconds_min: Some(fallback.ttl_seconds_min),
            learners_max: fallback.learners_max as u64,
            ..Extension::default()
        };
        extension.encode_to_vec()
    }

    pub(crate) fn store(self, out: &mut Batch) {
        match self {
            Self::Never => out.delete(Table::Meta, KEY),
            Self::Open => out.put(Table::Meta, KEY, "open"),
            Self::Finished => out.put(Table::Meta, KEY, "finished"),
        }
    }
}
