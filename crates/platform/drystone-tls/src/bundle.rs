//! Trusted certificate authorities.

use crate::Error;
use crate::certificate::Certificate;
use crate::files::{Watched, WhileInvalid};
use crate::pair::certificates;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

/// Trusted certificates.
#[derive(Debug)]
pub(crate) struct Bundle {
    pub(crate) certs: Vec<Certificate>,
}

impl Bundle {
    pub(crate) fn of(path: &Path, pem: &[u8]) -> Result<Self, Error> {
        let mut certs = Vec::new();
        let mut faults = Vec::new();
        for (number, der) in (1..).zip(certificates(path, pem)?) {
            match Certificate::parse(&der) {
                Ok(cert) => certs.push(cert),
                Err(fault) => faults.push(format!("certificate {number}: {fault}")),
            }
        }
        if let Some(first) = faults.first() {
            if certs.is_empty() {
                let reason = format!("none of the certificates in the file can be used; {first}");
                return Err(Error::Content {
                    path: path.to_owned(),
                    what: "no usable CA certificate",
                    reason,
                });
            }
            let path = path.display().to_string();
            let unusable = faults.len();
            tracing::warn!(path, unusable, first, "some trusted CAs cannot be used");
        }
        Ok(Self { certs })
    }

    /// When the first of them expires.
    pub(crate) fn expires(&self) -> Option<SystemTime> {
        self.certs.iter().filter_map(Certificate::expires).min()
    }
}

/// Watches a PEM bundle.
pub(crate) fn watch(path: &Path) -> Watched<Bundle> {
    let of = path.to_owned();
    let make = move |contents: &[Vec<u8>]| Bundle::of(&of, &contents.concat());
    Watched::new("trusted CAs", WhileInvalid::UseLastValid, &[path], make)
}

/// The system's authorities, read once. Blocks on file I/O.
///
/// `SSL_CERT_FILE` or `SSL_CERT_DIR` alone replaces all of them. Go would keep the other variable's default,
/// but existing configurations may rely on one variable to exclude public CAs.
pub(crate) fn of_system() -> Arc<Bundle> {
    static SYSTEM: OnceLock<Arc<Bundle>> = OnceLock::new();
    let read = || {
        let found = rustls_native_certs::load_native_certs();
        for error in &found.errors {
            tracing::warn!(%error, "some of the system's CA certificates cannot be read");
        }
        let certs = found.certs.iter().filter_map(|der| Certificate::parse(der).ok()).collect();
        Arc::new(Bundle { certs })
    };
    SYSTEM.get_or_init(read).clone()
}
