//! TLS with etcd's settings, for servers and clients.
//!
//! # What it is
//! [`Settings`] mirrors etcd's TLS settings: certificate, key, CA and revocation list files,
//! allowed clients, protocol versions and cipher suites. An [`Acceptor`] performs the handshake for
//! incoming connections, and a [`Connector`] for outgoing connections. [`self_signed()`] generates
//! the certificates for `--auto-tls`.
//!
//! # What it is not
//! This crate does not open sockets, log rejected connections or authenticate users; the server
//! does. It does not implement TLS either: rustls performs handshakes, x509-parser parses
//! certificates, and ring and RustCrypto verify signatures. Chain validation is implemented here,
//! because it must follow Go's rules.
//!
//! # Model
//! Files are *watched*: their metadata (device, inode, size and change times) is checked at each
//! handshake, and only changed files are reloaded. The rustls configuration is rebuilt when any
//! part of it changes. Established connections are not affected, except that Drystone's own
//! listeners and peer connections close those whose certificate is revoked (`revocable.rs`).
//!
//! If a certificate, key or CA bundle is invalid, because it is partly written or corrupted, the
//! last valid version stays in use and one warning is logged. If the revocation list is invalid,
//! all new connections are rejected, as in etcd, because the list might revoke their certificates.
//!
//! # Where it differs from etcd
//! * The CA bundle is watched too; etcd needs a restart.
//! * Sessions are never resumed, on either side, because a resumed session would bypass changes to
//!   revocation lists and CAs.
//! * The revocation list also applies to server certificates on outgoing connections.
//! * Suites with CBC, RC4, 3DES or plain RSA key exchange are not supported. Their names are
//!   accepted and ignored.
//! * RSA keys below 2048 bits and P-224 keys are rejected. `docs/operate/tls.md` lists all
//!   differences.
//!
//! # Invariants
//! * A handshake ends within [`HANDSHAKE_MAX`].
//! * A common name is only returned from a verified certificate, and is the same name that Go would
//!   return.
//! * Every certificate in an accepted chain, including the trusted CA, is valid at the time of the
//!   handshake.
//! * Key material never appears in `Debug` output or errors.

mod accept;
#[cfg(unix)]
mod auto;
mod bundle;
mod certificate;
mod chain;
mod connect;
mod constraints;
mod error;
mod files;
mod key;
mod key_exchange;
mod materials;
mod names;
mod pair;
mod policies;
mod protocol;
mod refusal;
mod revocable;
mod revoked;
mod san;
mod settings;
mod shared_check;
mod signature;
mod verify;
mod version;

#[cfg(feature = "testing")]
pub mod fuzzing;
#[cfg(feature = "testing")]
pub mod testing;

pub use accept::{Accepted, Acceptor, HandshakeInfo};
#[cfg(unix)]
pub use auto::{SelfSigned, self_signed};
pub use connect::Connector;
pub use error::{Error, HANDSHAKE_MAX, Rejected};
pub use materials::Expiry;
pub use revocable::Revocable;
/// The version that [`Connector::from_rustls`] takes.
pub use rustls;
pub use san::{Resolver, SystemResolver};
pub use settings::{Pair, Settings};
pub use version::Version;
