//! etcd's TLS settings of one endpoint, as data.

use crate::protocol::Chosen;
use crate::{Error, Version};
use std::path::{Path, PathBuf};

/// A certificate and its private key, in PEM files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// The certificate, followed by intermediate ones.
    pub cert: PathBuf,
    /// The private key: PKCS#8, SEC1 or PKCS#1, whatever its PEM label says.
    pub key: PathBuf,
}

impl Pair {
    /// Both files, or neither (both empty).
    ///
    /// # Errors
    /// [`Error::HalfPair`] for one of two.
    pub fn of(cert: &str, key: &str) -> Result<Option<Self>, Error> {
        match (cert.is_empty(), key.is_empty()) {
            (true, true) => Ok(None),
            (false, false) => Ok(Some(Self { cert: cert.into(), key: key.into() })),
            _ => Err(Error::HalfPair { key: key.to_owned(), cert: cert.to_owned() }),
        }
    }

    /// [`Pair::of`] for a pair to dial with.
    ///
    /// # Errors
    /// [`Error::HalfClientPair`] for one of two.
    pub fn for_dialling(cert: &str, key: &str) -> Result<Option<Self>, Error> {
        Self::of(cert, key)
            .map_err(|_| Error::HalfClientPair { key: key.to_owned(), cert: cert.to_owned() })
    }

    pub(crate) fn files(&self) -> [&Path; 2] {
        [&self.cert, &self.key]
    }
}

/// etcd's TLS settings for one endpoint (clients or peers).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The certificate of this process as a server, and as a client if it has no other.
    pub pair: Option<Pair>,
    /// The certificate of this process as a client.
    pub client_pair: Option<Pair>,
    /// Trusted authorities: a PEM bundle. Without it the system's are used. If it is set, clients
    /// must send a certificate.
    pub trusted_ca: Option<PathBuf>,
    /// Requires client certificates even without [`Settings::trusted_ca`].
    pub client_cert_auth: bool,
    /// If not empty, the other side's certificate must have one of these common names.
    pub allowed_cns: Vec<String>,
    /// If not empty, the other side's certificate must be valid for one of these host names. Cannot
    /// be combined with [`Settings::allowed_cns`].
    pub allowed_hostnames: Vec<String>,
    /// A certificate revocation list, in DER or PEM.
    pub crl: Option<PathBuf>,
    /// Whether clients must connect from an address that belongs to their certificate.
    pub check_remote_address: bool,
    /// The minimum version.
    pub version_min: Version,
    /// The maximum version; `None` is the newest one.
    pub version_max: Option<Version>,
    /// Cipher suites of TLS 1.2 by their names at IANA or in Go; empty means all supported ones.
    pub suites: Vec<String>,
    /// Whether to accept any server certificate.
    pub skip_verify: bool,
    /// The name that a server's certificate must have instead of the host in its URL.
    pub server_name: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            pair: None,
            client_pair: None,
            trusted_ca: None,
            client_cert_auth: false,
            allowed_cns: Vec::new(),
            allowed_hostnames: Vec::new(),
            crl: None,
            check_remote_address: false,
            version_min: Version::Tls12,
            version_max: None,
            suites: Vec::new(),
            skip_verify: false,
            server_name: None,
        }
    }
}

impl Settings {
    /// Whether clients must send a valid certificate.
    #[must_use]
    pub fn wants_client_certs(&self) -> bool {
        self.client_cert_auth || self.trusted_ca.is_some()
    }

    /// Checks the settings that do not need files.
    ///
    /// # Errors
    /// When settings contradict each other.
    pub fn check(&self) -> Result<(), Error> {
        if !self.allowed_cns.is_empty() && !self.allowed_hostnames.is_empty() {
            return Err(Error::TwoLists {
                cns: self.allowed_cns.clone(),
                hostnames: self.allowed_hostnames.clone(),
            });
        }
        self.chosen().map(drop)
    }

    pub(crate) fn chosen(&self) -> Result<Chosen, Error> {
        Chosen::of(self.version_min, self.version_max, &self.suites)
    }
}
