//! Data from and for etcd: directories of stopped members, and the databases of snapshots.

mod export;
mod import;
mod in_place;
mod members;
mod overlay;

pub use export::{Database, write_data_dir};
pub use import::{Import, of_snapshot};
pub use in_place::InPlace;
