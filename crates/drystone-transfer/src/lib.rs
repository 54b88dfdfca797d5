//! Restores, imports and moves a tenant. It does no I/O except through traits.
//!
//! # Invariants
//! * A client whose lease renewals succeed still has its keys, unless a client has changed them.
//! * At most one cluster serves a tenant and renews its leases.
//! * Keys keep their create revisions and versions.
//! * A procedure that is interrupted at any point finishes when it is run again.

#![doc(hidden)]

mod relocate;
mod replace;
mod site;
mod writer;

pub use relocate::{Move, Moved, Plan};
pub use replace::{Replaced, import, is_in_a_queue, restore};
pub use site::{Error, Keys, Page, Result, Site, Snapshot, Transfer, tenant_of};
