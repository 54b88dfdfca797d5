//! Stores similar values as deltas against shared bases, and defers deletes. It does no I/O except through
//! [`Backend`](drystone_backend::Backend), and starts no threads.
//!
//! # Invariants
//! * Readers see exactly what was written. The stored form may differ between members.
//! * The engine gets every batch unchanged until the store reaches [`FEATURE_LEVEL`].
//! * A base is a whole value, never changes, and is stored for as long as a record refers to it.
//! * A new delta and its base belong to the same tenant.
//! * A decoded value is returned only if it matches its checksum.

mod bounded;
pub mod codec;
mod collection;
mod deleted;
mod encoder;
pub mod format;
mod reader;
mod schedule;
mod sketch;
mod store;
mod writer;

pub use collection::{Collection, Mode, Progress, Report};
pub use format::FEATURE_LEVEL;
pub use reader::DeltaView;
pub use store::{Config, DeltaStore};
