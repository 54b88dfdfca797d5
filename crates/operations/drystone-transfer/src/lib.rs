//! Restores, imports and moves tenants. All I/O goes through traits.
//!
//! # Invariants
//! * A client whose lease renewals succeed still has its keys, unless a client has changed them.
//! * At most one cluster serves a tenant and renews its leases.
//! * Keys keep their create revisions and versions.
//! * An interrupted procedure can always be completed by running it again.

#![doc(hidden)]

mod relocate;
mod replace;
mod site;
mod writer;

pub use relocate::{Move, Moved, Plan};
pub use replace::{Replaced, import, is_in_a_queue, restore};
pub use site::{Error, Keys, Page, Result, Site, Snapshot, Transfer, tenant_of};
