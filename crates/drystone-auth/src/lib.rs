//! Authentication and authorization: etcd's role-based access control.
//!
//! # What it is
//! [`Auth`] is the replicated state: whether auth is enabled, the auth revision, users and roles.
//! Changes that the log orders are applied on every member and write their records into a
//! [`drystone_backend::Batch`], in etcd's tables and encoding. [`Auth::decide`] checks whether a
//! caller has the permissions that a request needs ([`Need`]); all checks go through it.
//!
//! Password hashing and tokens ([`SimpleTokens`] and [`Jwt`]) are separate from that state. They
//! are local to a member and are not replicated.
//!
//! # What it is not
//! This crate does not define which permissions a request needs; `drystone-machine` does. It has no
//! clock or source of randomness.
//!
//! # The model
//! A user has roles, and a role has permissions on keys or key ranges. A role's ranges are stored
//! in merged form, separately for reads and writes. A user may read a range if the *combined*
//! ranges of the user's roles cover it. A user with the `root` role may do anything, even if that
//! role was never created.
//!
//! A [`Policy`] can restrict users further. Drystone's server uses one for its tenants.
//!
//! Clones share their data: a snapshot for readers costs two reference counts, and a change after
//! it copies only the path to one user or role.
//!
//! # Example
//! ```
//! use drystone_auth::{Auth, Denied, Identity, Need, Permission, PermissionKind};
//! use drystone_backend::{Batch, MemBackend};
//! use drystone_types::KeyRange;
//!
//! let mut auth = Auth::open(&MemBackend::new())?;
//! let mut batch = Batch::new();
//! for user in ["root", "ada"] {
//!     auth.add_user(&mut batch, user, Some("a hash".into()), false)?;
//! }
//! auth.grant_role(&mut batch, "root", "root")?;
//! auth.add_role(&mut batch, "reader")?;
//! let songs = Permission::new(PermissionKind::Read, "song/", "song0");
//! auth.grant_permission(&mut batch, "reader", songs)?;
//! auth.grant_role(&mut batch, "ada", "reader")?;
//! auth.enable(&mut batch)?;
//!
//! let ada = Identity { user: "ada".to_owned(), revision: auth.revision() };
//! let song = KeyRange::key("song/1");
//! assert_eq!(auth.decide(Some(&ada), &[Need::Read(song.clone())]), Ok(()));
//! let denied = auth.decide(Some(&ada), &[Need::Write(song)]);
//! assert_eq!(denied, Err(Denied::PermissionDenied));
//! assert_eq!(auth.decide(None, &[Need::User]), Err(Denied::UserEmpty));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Invariants
//! * The same changes in the same order produce the same state, records and errors.
//! * A rejected change has no effect. Every other change increments the auth revision by one,
//!   except for [`Auth::enable`] and no-op changes.
//! * While auth is enabled, the user `root` has the role `root`.
//! * Access to a range is granted only if every possible key in the range is allowed, whether or
//!   not the key exists.
//! * Memory is proportional to the number of users, their roles, and permissions, plus at most 8 MiB
//!   for the merged ranges of users with many roles.

mod access;
mod auth;
mod corrupt;
mod error;
mod jwt;
mod merged;
pub mod name;
mod order;
mod password;
mod policy;
mod record;
mod simple;
mod spans;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use access::{Denied, Identity, Need};
pub use auth::{Auth, ROOT};
pub use drystone_types::auth::{
    Algorithm, JWT_TTL_DEFAULT, JwtSpec, TokenSpec, TokenSpecError, UnknownAlgorithm,
};
pub use error::Error;
pub use jwt::{Claims, JWT_BYTES_MAX, Jwt, JwtError};
pub use password::{
    COMPARE_COST_MAX, COST_MAX, COST_MIN, PASSWORD_BYTES_MAX, PasswordError, decode_hash,
    encode_hash, hash_password, is_comparable, password_matches,
};
pub use policy::Policy;
pub use record::{Permission, PermissionKind, Role, User};
pub use simple::{SIMPLE_TOKENS_MAX, SimpleTokens, WORD_LETTERS, random_word, token_index};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_backend as backend;
pub use drystone_types as types;
#[cfg(feature = "testing")]
pub use rand;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
