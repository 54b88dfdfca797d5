//! A certificate and its key, parsed for handshakes.

use crate::certificate::Certificate;
use crate::files::{Watched, WhileInvalid};
use crate::{Error, Pair, key, pem_file};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

/// A parsed pair, and when it expires.
#[derive(Debug)]
pub(crate) struct CertifiedPair {
    pub(crate) key: Arc<CertifiedKey>,
    pub(crate) expires: Option<SystemTime>,
}

/// Watches the two files of a pair.
pub(crate) fn watch(pair: &Pair) -> Watched<CertifiedPair> {
    let of = pair.clone();
    let make = move |contents: &[Vec<u8>]| match contents {
        [cert, key] => shown(&of, cert, key),
        _ => Err(Error::NoPair),
    };
    Watched::new("certificate and key", WhileInvalid::UseLastValid, &pair.files(), make)
}

pub(crate) fn shown(pair: &Pair, cert: &[u8], key: &[u8]) -> Result<CertifiedPair, Error> {
    let refused =
        |path: &Path, what, reason: String| Error::Content { path: path.to_owned(), what, reason };
    let chain = certificates(&pair.cert, cert)?;
    let keys: Vec<PrivateKeyDer<'_>> =
        pem_file::sections(&pair.key, key, "PRIVATE KEY", "no private key")?;
    let leaf = Certificate::parse(&chain[0])
        .map_err(|reason| refused(&pair.cert, "no certificate", reason))?;
    let (key, matches) = key::load(&keys[0], &leaf.key).ok_or_else(|| {
        let reason = "the key is corrupted or has an unsupported type; the supported types are \
                      RSA (2048, 3072 or 4096 bits), P-256, P-384, P-521 and Ed25519";
        refused(&pair.key, "an unusable private key", reason.to_owned())
    })?;
    if !matches {
        return Err(Error::Mismatch { key: pair.key.clone(), cert: pair.cert.clone() });
    }
    Ok(CertifiedPair { key: Arc::new(CertifiedKey::new(chain, key)), expires: leaf.expires() })
}

/// The certificates of a PEM file; at least one.
pub(crate) fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    pem_file::sections(path, pem, "CERTIFICATE", "no certificate")
}
