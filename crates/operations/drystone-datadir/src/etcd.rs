//! Data from and for etcd: directories of stopped members, and the databases of snapshots.

mod export;
mod import;
mod in_place;
mod kept;
mod members;
mod overlay;
mod restored;
mod stray;

pub use export::{Database, write_data_dir};
pub use import::{Import, of_snapshot};
pub use in_place::InPlace;
pub use kept::remove_kept_files;
pub use restored::{Restored, dropped_tenancy, refuse_log_beside_restore};
pub use stray::is_unused_database;

/// More than either log adds to the data of an entry.
const ENTRY_OVERHEAD_BYTES: u64 = 64;
