//! Certificate revocation lists.

use crate::Error;
use crate::bundle::Bundle;
use crate::certificate::{Certificate, serial, serial_text};
use crate::files::{Watched, WhileInvalid};
use crate::refusal::Refusal;
use crate::signature::Signed;
use drystone_common::pem;
use std::collections::BTreeSet;
use std::path::Path;
use x509_parser::prelude::{CertificateRevocationList, FromDer};
use x509_parser::time::ASN1Time;

const MISSING: &str = "no valid certificate revocation list";

/// The serial numbers in all lists of a file.
///
/// As in etcd only the serial number counts, independent of the issuers of the list and the
/// certificate, and also after the list has expired, so that every certificate that etcd refuses is
/// refused. A warning is logged when a loaded list has expired or is not signed by a trusted
/// authority.
#[derive(Debug, Default)]
pub(crate) struct Revoked {
    serials: BTreeSet<Vec<u8>>,
    lists: Vec<List>,
}

/// What the warnings about a list need.
#[derive(Debug)]
struct List {
    issuer: Vec<u8>,
    issuer_text: String,
    signed: Signed,
    next_update: Option<ASN1Time>,
}

impl Revoked {
    fn of(path: &Path, bytes: &[u8]) -> Result<Self, Error> {
        let mut revoked = Self::default();
        let refused = |reason| Error::Content { path: path.to_owned(), what: MISSING, reason };
        // DER in current versions of etcd; older ones accept PEM as well. In DER the tag of a
        // sequence is followed by a length and the same tag, which no text begins with.
        if matches!(bytes, [0x30, 0x81..=0x84, ..] | [0x30, _, 0x30, _, 2 | 0x30, ..=0x1f, ..]) {
            revoked.add(bytes).map_err(refused)?;
        } else {
            let lists = pem::revocation_lists(bytes).map_err(|error| refused(error.to_string()))?;
            lists.iter().try_for_each(|der| revoked.add(der)).map_err(refused)?;
            // Among PEM a list in DER would pass as a comment. It names its algorithm in a sequence
            // that begins with an object identifier, whose tag is a control character.
            if bytes.windows(3).any(|bytes| matches!(bytes, [0x30, _, 6])) {
                return Err(refused(
                    "the file mixes DER and PEM; convert all lists to one format with `openssl \
                     crl`"
                        .into(),
                ));
            }
        }
        Ok(revoked)
    }

    /// Adds one list in DER, or several that follow each other.
    fn add(&mut self, mut der: &[u8]) -> Result<(), String> {
        loop {
            let (rest, list) = CertificateRevocationList::from_der(der)
                .map_err(|error| format!("list {} is malformed: {error}", self.lists.len() + 1))?;
            let entries = list.iter_revoked_certificates();
            self.serials.extend(entries.map(|entry| serial(entry.raw_serial())));
            let signed = list.tbs_cert_list.as_ref();
            self.lists.push(List {
                issuer: list.issuer().as_raw().to_vec(),
                issuer_text: list.issuer().to_string(),
                signed: Signed::new(signed, &list.signature_algorithm, &list.signature_value),
                next_update: list.next_update(),
            });
            if rest.is_empty() {
                return Ok(());
            }
            der = rest;
        }
    }

    /// Checks that the certificate with this serial number is not revoked.
    pub(crate) fn check(&self, serial: &[u8]) -> Result<(), Refusal> {
        if self.serials.contains(serial) {
            return Err(Refusal::Revoked { serial: serial_text(serial) });
        }
        Ok(())
    }

    /// Logs problems of the lists other than their encoding.
    pub(crate) fn question(&self, trusted: &Bundle) {
        for list in &self.lists {
            let signs =
                |ca: &Certificate| ca.subject == list.issuer && list.signed.verify(&ca.key).is_ok();
            let issuer = &list.issuer_text;
            if !trusted.certs.iter().any(signs) {
                tracing::warn!(
                    issuer,
                    "the certificate revocation list is not signed by a trusted CA"
                );
            }
            if list.next_update.is_some_and(|due| due < ASN1Time::now()) {
                tracing::warn!(issuer, "the certificate revocation list has expired");
            }
        }
    }
}

/// Watches a file of lists.
pub(crate) fn watch(path: &Path) -> Watched<Revoked> {
    let of = path.to_owned();
    let make = move |contents: &[Vec<u8>]| Revoked::of(&of, &contents.concat());
    Watched::new("list of revocations", WhileInvalid::RefuseAll, &[path], make)
}
