//! Errors in settings and files, and refused connections. Where etcd has a text, it is used.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Why settings or files are invalid. Fix them and restart, or, for files that are watched, just
/// fix them.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// A certificate without its key, or the other way round.
    #[error("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]")]
    HalfPair {
        /// The key's file, empty when it is missing.
        key: String,
        /// The certificate's file, empty when it is missing.
        cert: String,
    },
    /// The same for the pair for dialling.
    #[error(
        "ClientKeyFile and ClientCertFile must both be present or both absent: key: {key}, \
         cert: {cert}]"
    )]
    HalfClientPair {
        /// The key's file, empty when it is missing.
        key: String,
        /// The certificate's file, empty when it is missing.
        cert: String,
    },
    /// A listener without a certificate.
    #[error("KeyFile and CertFile are not presented")]
    NoPair,
    /// Two kinds of lists of allowed clients.
    #[error(
        "AllowedCNs and AllowedHostnames are mutually exclusive (cns={cns:?}, \
         hostnames={hostnames:?})"
    )]
    TwoLists {
        /// The common names.
        cns: Vec<String>,
        /// The host names.
        hostnames: Vec<String>,
    },
    /// An unknown version.
    #[error("unexpected TLS version {word:?} (must be one of: TLS1.2, TLS1.3)")]
    Version {
        /// The configured version.
        word: String,
    },
    /// No version is left.
    #[error("min version ({min}) is greater than max version ({max})")]
    Versions {
        /// The lowest requested version.
        min: crate::Version,
        /// The highest requested version.
        max: crate::Version,
    },
    /// An unknown cipher suite.
    #[error("unexpected TLS cipher suite {name:?}")]
    Suite {
        /// The configured name.
        name: String,
    },
    /// Cipher suites are set where they cannot be configured.
    #[error("cipher suites cannot be configured when only TLS1.3 is enabled")]
    SuitesOfTls13,
    /// None of the configured suites is supported.
    #[error(
        "none of the cipher suites {names:?} is supported, and TLS1.3 is disabled: add an ECDHE \
         suite that uses AES-GCM or CHACHA20, or enable TLS1.3"
    )]
    NoSuite {
        /// The configured suites.
        names: Vec<String>,
    },
    /// A file cannot be read.
    #[error("cannot read {path}")]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: Arc<io::Error>,
    },
    /// A file is too large.
    #[error("{path} is larger than {bytes_max} bytes")]
    TooLong {
        /// The file.
        path: PathBuf,
        /// The limit.
        bytes_max: u64,
    },
    /// A file has invalid content.
    #[error("{path} contains {what}: {reason}")]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong or missing.
        what: &'static str,
        /// The parser's error.
        reason: String,
    },
    /// A certificate and a key that do not belong together.
    #[error("the private key in {key} does not match the certificate in {cert}")]
    Mismatch {
        /// The key's file.
        key: PathBuf,
        /// The certificate's file.
        cert: PathBuf,
    },
    /// There are no trusted authorities.
    #[error(
        "no trusted certificate authority was found: specify a CA file, or install the system's \
         CA certificates"
    )]
    NoAuthorities,
    /// The validity of a certificate is zero.
    #[error("selfSignedCertValidity is invalid,it should be greater than 0")]
    NoValidity,
    /// The validity of a certificate ends after the year 9999.
    #[error("a certificate cannot be valid for {years} years")]
    Validity {
        /// The requested number of years.
        years: u64,
    },
    /// A certificate could not be created.
    #[error("cannot generate a certificate: {reason}")]
    Make {
        /// Why.
        reason: String,
    },
    /// A new certificate could not be written.
    #[error("cannot write {path}")]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: Arc<io::Error>,
    },
    /// rustls refuses the configuration.
    #[error("invalid TLS settings: {reason}")]
    Refused {
        /// Why.
        reason: String,
    },
}

/// Timeout of a handshake, from the connection's first byte on (etcd: 10 s).
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// Why a connection was refused. It is closed.
#[derive(Debug, thiserror::Error)]
pub enum Rejected {
    /// The client closed it before the handshake.
    #[error("EOF")]
    Closed,
    /// The handshake timed out.
    #[error("the TLS handshake took longer than {HANDSHAKE_MAX:?}")]
    Late,
    /// The handshake failed.
    #[error("{reason}")]
    Handshake {
        /// rustls' error text.
        reason: String,
        /// The server name that was requested.
        server_name: Option<String>,
    },
    /// The certificate files of this listener are invalid.
    #[error(transparent)]
    Files(#[from] Error),
    /// The client's address does not match its certificate.
    #[error("{reason}")]
    Address {
        /// The reason.
        reason: String,
        /// The IP addresses in the certificate.
        ip_addresses: Vec<IpAddr>,
        /// The DNS names in the certificate.
        dns_names: Vec<String>,
    },
}
