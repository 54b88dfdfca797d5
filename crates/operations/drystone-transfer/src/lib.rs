//! Restores, imports and moves tenants. All I/O goes through traits.
//!
//! # Invariants
//! * A client whose lease renewals succeed still has its keys, unless a client has changed them.
//! * At most one cluster serves a tenant and renews its leases.
//! * Keys keep their create revisions and versions.
//! * Keys are deleted and shrunk before any is created or grown, so a transfer needs room only for its result.
//! * An interrupted procedure can always be completed by running it again.

mod difference;
mod relocate;
mod replace;
mod rules;
mod site;
mod writer;

pub use difference::Forecast;
pub use relocate::{Move, Moved, Plan};
pub use replace::{Replaced, forecast_import, forecast_restore, import, restore};
pub use site::{Error, Keys, Page, Result, Site, Snapshot, Transfer, tenant_of};
