//! Creates the data directory of a member that goes on from the data of another program.

use crate::new_data_dir::NewDataDir;
use drystone_backend::Backend;
use drystone_member::start::Origin;
use drystone_wal::{Identity, Wal};
use std::path::Path;

/// Creates the data directory of the member `identity`. `fill_store` writes its store with the place
/// in the log, and `fill_log` the log from there on, with term and vote.
///
/// # Errors
/// When the directory has data, and those of the two functions. What was created is removed then.
pub fn import(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    identity: Identity,
    fill_store: impl FnOnce(&dyn Backend) -> anyhow::Result<()>,
    fill_log: impl FnOnce(&mut Wal) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    NewDataDir::begin(data_dir, wal_dir, None)?.import(identity, fill_store, fill_log)
}

impl NewDataDir {
    /// Finishes the directory as [`import()`] does.
    ///
    /// # Errors
    /// Those of the two functions and of the disk.
    pub fn import(
        self,
        identity: Identity,
        fill_store: impl FnOnce(&dyn Backend) -> anyhow::Result<()>,
        fill_log: impl FnOnce(&mut Wal) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.fill_store(|store| fill_store(&*store))?;
        self.finish_with_log(identity, fill_log)
    }

    /// Finishes a directory whose store is complete.
    pub(crate) fn finish_with_log(
        self,
        identity: Identity,
        fill_log: impl FnOnce(&mut Wal) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.finish(|layout| {
            layout.set_identity(identity, Origin::Unknown)?;
            let wal_config = crate::log::wal_config(rand::random());
            let mut wal = Wal::create(layout.log_disk(), layout.wal(), wal_config, identity)?;
            fill_log(&mut wal)?;
            Ok(wal.close()?)
        })
    }
}
