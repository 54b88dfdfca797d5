//! Restores, imports and moves a tenant. It does no I/O except through traits.
//!
//! # Invariants
//! * A client whose lease renewals succeed still has its keys, unless a client has changed them.
//! * At most one cluster serves a tenant and renews its leases.
//! * Keys keep their create revisions and versions.
//! * A procedure that is interrupted at any point finishes when it is run again.

mod relocate;
mod replace;
mod site;
mod writer;

#[doc(hidden)]
pub use {
    relocate::{Move, Moved, Plan},
    replace::{Replaced, import, is_in_a_queue, restore},
    site::{Error, Keys, Page, Result, Site, Snapshot, Transfer, tenant_of},
};
