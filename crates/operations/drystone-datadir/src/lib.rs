//! A member's data directory. `docs/internals/formats/data-directory.md` describes its files.
//!
//! [`DataDir`] reads the data directory of a stopped member. [`NewDataDir`] writes a new data
//! directory for a restore or import. A running member accesses its files through [`Layout`].
//!
//! # Invariants
//! * Small metadata files are replaced atomically and durably.
//! * A member never starts from a directory with an unfinished restore or import.

pub mod etcd;
mod import;
mod layout;
mod locked_disk;
mod log;
mod new_data_dir;
mod offline;
mod restore;
pub mod space;
mod storage;
pub mod version;

pub use import::import;
pub use layout::{Fingerprint, PinnedDir, RecordError, is_placeholder};
pub use layout::{Layout, StoredIdentity, make_room, move_folder};
pub use log::{OpenLog, SEGMENT_BYTES, founding_log, wal_config};
pub use new_data_dir::{NewDataDir, check_unused};
pub use offline::{DataDir, storage_version};
pub use restore::complete_restore;
pub use restore::{restore, restored_state};
pub use storage::Storage;

#[cfg(all(test, feature = "rocksdb", target_os = "linux"))]
mod tests;
