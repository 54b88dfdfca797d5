//! Authentication and authorization. A request can reach the store only through this crate.
//!
//! Proposals, snapshots, requests to the apply thread and watchers all require an [`Authority`]. A
//! client request gets its authority from [`check`], which verifies the client's permissions. The
//! member's own work uses [`Authority::of_this_member`].
//!
//! This check keeps requests that would be rejected anyway out of the log. It also protects reads,
//! which never enter the log. The state machine checks a proposal again when it is applied.
//!
//! The check also adds a tenant's prefix to the keys in the request, so that no service can forget
//! to.

mod authority;
mod caller;
pub mod passwords;
mod request;
pub mod tokens;

pub use authority::{AttachedKeys, Authority, Authorized, cancel_reason, check, decide};
pub use caller::{Caller, split};
pub use request::{Access, ClientRequest};
