//! A directory that `etcdutl snapshot restore` has written, and that no member has used yet.
//!
//! Its log has only the new members, so no etcd depends on how its entries are applied. It can therefore
//! become exactly what `drystone utl snapshot restore` makes of the same snapshot: a member with tenants,
//! quotas and leader priorities, outside mixed mode.

use super::members::Members;
use crate::layout::Layout;
use crate::new_data_dir::NewDataDir;
use crate::restore::complete_restore;
use anyhow::ensure;
use drystone_backend::own::{OWN_PREFIX, TENANCY_PREFIX, meta_records};
use drystone_backend::{Backend, Read};
use drystone_common::etcd::MINOR_MIN;
use drystone_etcd::{DataDir, Log};
use drystone_machine::{Member, Membership};
use drystone_member::Founding;
use drystone_wal::Identity;
use std::path::Path;

/// An unused restore by etcdutl.
#[derive(Debug)]
pub struct Restored<'a> {
    found: &'a DataDir,
    founding: Founding,
}

impl<'a> Restored<'a> {
    /// `None` for any other directory of etcd.
    ///
    /// # Errors
    /// When the files do not show the members.
    pub fn find(found: &'a DataDir) -> anyhow::Result<Option<Self>> {
        // Any election raises the term, and a member that bootstraps a cluster begins without a snapshot.
        if found.hard_state().term.0 != 1 || found.log().snapshot().index != found.last() {
            return Ok(None);
        }
        let membership = Membership::load(&Members::find(found)?.tables()?)?;
        let members: Vec<Member> = membership.members().cloned().collect();
        let is_unused = members.len() as u64 == found.last().0
            && membership.member(found.member()).is_some()
            && !membership.has_published_member();
        let founding = Founding { cluster: found.cluster(), members };
        Ok(is_unused.then_some(Self { found, founding }))
    }

    /// Whether the member starts in mixed mode, because the others may run etcd. It follows the running
    /// peers, if there are any, and otherwise the cluster that saved the snapshot.
    ///
    /// # Errors
    /// When the database cannot be read.
    pub fn starts_mixed(&self, peers_are_mixed: Option<bool>) -> anyhow::Result<bool> {
        let database = self.found.database();
        let is_too_old = matches!(self.found.minor_version(), Some(1..MINOR_MIN));
        if is_too_old || has_tenancy(database)? {
            return Ok(false);
        }
        let is_from_etcd = meta_records(database, OWN_PREFIX)?.is_empty();
        let was_mixed = is_from_etcd || Membership::load(database)?.is_open_to_etcd();
        Ok(peers_are_mixed.unwrap_or(was_mixed))
    }

    /// Finishes `dir` outside mixed mode. `fill_store` restores etcd's database into the store. Returns
    /// notes for the operator.
    ///
    /// # Errors
    /// Those of `fill_store` and of the disks.
    pub fn write(
        &self,
        dir: NewDataDir,
        fill_store: impl FnOnce(&dyn Backend) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<String>> {
        let mut notes = Vec::new();
        dir.fill_restored_store(|store| {
            fill_store(store)?;
            let members = self.founding.members.iter().map(Member::member_id);
            notes = complete_restore(self.found.database(), store, members)?;
            Ok(())
        })?;

        let identity = Identity { cluster: self.found.cluster(), member: self.found.member() };
        let (entries, hard_state) = self.founding.log();
        dir.finish_with_log(identity, |wal| {
            wal.append_and_sync(&entries, Some(hard_state))?;
            Ok(())
        })?;
        Ok(notes)
    }
}

/// Fails if etcdutl has restored `data_dir` without `--wal-dir`, and `wal_dir` has no copy of the
/// restored log. A log from before the restore has the same IDs, and replaying it would undo the
/// restore. `flag` is the flag that names `wal_dir`.
///
/// # Errors
/// Also when the member's identity cannot be read.
pub fn refuse_log_beside_restore(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    flag: &str,
) -> anyhow::Result<()> {
    let layout = Layout::new(data_dir, wal_dir);
    if layout.separate_wal().is_none() || layout.identity()?.is_some() {
        return Ok(());
    }

    // Otherwise `member/wal` is at most an outdated copy, from before the log moved.
    let is_unused = |own: &DataDir| matches!(Restored::find(own), Ok(Some(_)));
    let Some(own) = DataDir::open(data_dir, None).ok().filter(is_unused) else { return Ok(()) };

    let is_copy = Log::open(layout.wal()).is_ok_and(|given| {
        given.owner() == own.log().owner()
            && given.snapshot() == own.log().snapshot()
            && given.hard_state().commit <= own.last()
    });
    ensure!(
        is_copy,
        "etcdutl restored {} without --wal-dir, so {} does not contain the restored WAL. {}",
        data_dir.display(),
        layout.wal().display(),
        layout.advise_own_log(&layout.member().join("wal"), flag)
    );
    Ok(())
}

fn has_tenancy(database: &dyn Read) -> anyhow::Result<bool> {
    Ok(!meta_records(database, TENANCY_PREFIX)?.is_empty())
}

/// The warning for a database that enters mixed mode with records of tenants or quotas, if it has any.
///
/// # Errors
/// When the database cannot be read.
pub fn dropped_tenancy(database: &dyn Read) -> anyhow::Result<Option<&'static str>> {
    Ok(has_tenancy(database)?.then_some(
        "etcd's database contains tenants or prefix quotas from a Drystone snapshot. etcd does \
         not enforce tenants or quotas, so Drystone drops them in mixed mode. Their keys and \
         users are kept. To get the tenants and quotas back, restore all members from etcd's \
         snapshot or database with `drystone utl snapshot restore`",
    ))
}
