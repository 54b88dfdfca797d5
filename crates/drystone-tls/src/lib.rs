//! TLS with etcd's settings, for servers and clients.
//!
//! # What it is
//! [`Settings`] are etcd's: files with certificates, keys, authorities and revocation lists,
//! allowed clients, versions and cipher suites. An [`Acceptor`] performs the handshake of accepted
//! connections, a [`Connector`] that of dialled ones. [`self_signed()`] creates the certificates of
//! `--auto-tls`.
//!
//! # What it is not
//! It opens no sockets, does not log refused connections and has no users: the server does that. It
//! is no TLS implementation: handshakes use rustls, x509-parser reads certificates, and ring and
//! RustCrypto verify signatures. The rules for chains are here, because they must be Go's.
//!
//! # Model
//! Files are *watched*: at each handshake their metadata (device, inode, size, change times) is
//! checked, and only changed files are read and parsed again. A rustls configuration is rebuilt
//! when a part of it changed. Established connections are not affected.
//!
//! When a certificate, key or CA bundle is invalid, because it is being written or was damaged, the
//! last valid one stays in use, and one warning is logged. With an invalid revocation list all
//! clients are refused, as in etcd, because it might revoke their certificates.
//!
//! # Where it differs from etcd
//! * The CA bundle is watched too; etcd needs a restart.
//! * Sessions are never resumed, on either side: a resumed one would bypass changed revocation
//!   lists and authorities.
//! * The revocation list also applies to the certificates of dialled servers.
//! * Suites with CBC, RC4, 3DES or plain RSA key exchange are not supported. Their names are
//!   accepted and ignored.
//! * RSA keys below 2048 bits and keys on P-224 are refused. `docs/operate/tls.md` has the whole list.
//!
//! # Invariants
//! * A handshake ends within [`HANDSHAKE_MAX`].
//! * A common name is only returned from a verified certificate, and is the one that Go reads.
//! * Every certificate of an accepted chain, the trusted one too, is valid at the handshake.
//! * No key, and no part of one, is in any `Debug` output or error.

mod accept;
#[cfg(unix)]
mod auto;
mod bundle;
mod certificate;
mod chain;
mod connect;
mod constraints;
mod deprecated;
mod error;
mod files;
mod key;
mod key_exchange;
mod materials;
mod names;
mod pair;
mod pem_file;
mod policies;
mod protocol;
mod refusal;
mod reverse;
mod revoked;
mod san;
mod settings;
mod signature;
mod verify;
mod version;

#[cfg(feature = "testing")]
#[doc(hidden)]
pub mod fuzzing;
#[cfg(feature = "testing")]
pub mod testing;

pub use accept::{Accepted, Acceptor, HandshakeInfo};
#[cfg(unix)]
pub use auto::{SelfSigned, self_signed};
pub use connect::Connector;
pub use error::{Error, HANDSHAKE_MAX, Rejected};
pub use materials::Expiry;
/// The version that [`Connector::from_rustls`] takes.
pub use rustls;
pub use san::{Resolver, SystemResolver};
pub use settings::{Pair, Settings};
pub use version::Version;

#[doc(hidden)]
pub use deprecated::*;
