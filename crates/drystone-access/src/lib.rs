//! Authentication and authorization: the only way from a request to the store.
//!
//! Proposals, snapshots, requests to the apply thread and watchers all need an [`Authority`]. A client gets
//! one from [`check`], which checks its permissions for the request. The member's own work says
//! [`Authority::of_this_member`].
//!
//! The check here keeps requests out of the log that would be refused anyway, and protects reads,
//! which never enter it. A proposal is checked again by the state machine when it is applied.
//!
//! The check also puts a tenant's prefix before the keys of its request, so no service can leave that out.

#![doc(hidden)]

mod authority;
mod caller;
pub mod passwords;
mod request;
pub mod tokens;

pub use authority::{AttachedKeys, Authority, Authorized, cancel_reason, check, decide};
pub use caller::{Caller, split};
pub use request::{Access, ClientRequest};
