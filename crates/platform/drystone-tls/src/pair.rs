//! A certificate and its key, parsed for handshakes.

use crate::certificate::Certificate;
use crate::files::{Watched, WhileInvalid};
use crate::{Error, Pair, key};
use drystone_common::pem;
use rustls::pki_types::CertificateDer;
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
    let key = pem::private_key(key)
        .map_err(|error| refused(&pair.key, "no private key", error.to_string()))?;
    let leaf = Certificate::parse(&chain[0])
        .map_err(|reason| refused(&pair.cert, "no certificate", reason))?;
    let (key, matches) = key::load(&key, &leaf.key).ok_or_else(|| {
        refused(&pair.key, "an unusable private key", key::why_unusable(&leaf.key))
    })?;
    if !matches {
        return Err(Error::Mismatch { key: pair.key.clone(), cert: pair.cert.clone() });
    }
    Ok(CertifiedPair { key: Arc::new(CertifiedKey::new(chain, key)), expires: leaf.expires() })
}

/// The certificates of a PEM file; at least one.
pub(crate) fn certificates(
    path: &Path,
    file: &[u8],
) -> Result<Vec<CertificateDer<'static>>, Error> {
    let found = pem::certificates(file).map_err(|error| Error::Content {
        path: path.to_owned(),
        what: "no certificate",
        reason: error.to_string(),
    })?;
    Ok(found.into_iter().map(CertificateDer::from).collect())
}
