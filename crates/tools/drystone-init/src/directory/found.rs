//! Reads the certificates and revocation lists that are in the directory.

use super::Directory;
use crate::address::{MEMBER_PREFIX, parse_name};
use crate::files::list;
use crate::record::{Entry, Side};
use crate::settings::list_file;
use drystone_common::pem;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// `None` if the file is missing or is not a certificate.
pub(super) fn with_certificate<T>(
    path: &Path,
    inspect: impl FnOnce(&X509Certificate<'_>) -> T,
) -> Option<T> {
    let der = pem::certificates(&fs::read(path).ok()?).ok()?.swap_remove(0);
    Some(inspect(&x509_parser::parse_x509_certificate(&der).ok()?.1))
}

pub(super) fn has_host(certificate: &X509Certificate<'_>, host: &str) -> bool {
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return false };
    names.value.general_names.iter().any(|name| match (name, host.parse()) {
        (GeneralName::IPAddress(bytes), Ok(IpAddr::V4(ip))) => **bytes == ip.octets(),
        (GeneralName::IPAddress(bytes), Ok(IpAddr::V6(ip))) => **bytes == ip.octets(),
        (GeneralName::DNSName(name), Err(_)) => *name == host,
        _ => false,
    })
}

/// The serial numbers in a file of lists, in PEM or DER.
fn revoked_serials(path: &Path) -> Vec<Vec<u8>> {
    let bytes = fs::read(path).unwrap_or_default();
    let decoded = pem::revocation_lists(&bytes).map_or(bytes, |lists| lists.concat());
    let mut der = &decoded[..];

    let mut serials = Vec::new();
    while let Ok((rest, list)) = x509_parser::parse_x509_crl(der) {
        serials.extend(list.iter_revoked_certificates().map(|it| it.raw_serial().to_vec()));
        der = rest;
    }
    serials
}

fn names_in(dir: &Path) -> Vec<String> {
    list(dir).iter().filter_map(|path| parse_name(path.file_name()?.to_str()?).ok()).collect()
}

impl Directory {
    /// Adds what the record lacks, because Drystone 0.3.0 wrote it or `ca/` is from an old backup.
    pub(super) fn record_existing_files(&mut self) -> anyhow::Result<()> {
        // A member that was deleted from the list may still have a directory.
        let members = names_in(&self.path).into_iter().filter(|it| it != "ca" && it != "clients");
        let members = Vec::from_iter(members.map(|name| format!("{MEMBER_PREFIX}{name}")));

        for holder in names_in(&self.path.join("clients")).iter().chain(&members) {
            for path in list(&self.dir_of(holder)) {
                if let Some(entry) = self.entry_of(holder, &path) {
                    self.record.add(entry);
                }
            }
        }

        for holder in &members {
            for side in Side::BOTH {
                for serial in revoked_serials(&self.dir_of(holder).join(list_file(side))) {
                    self.record.revoke_serial(side, &serial);
                }
            }
        }
        self.record.save()
    }

    fn entry_of(&self, holder: &str, path: &Path) -> Option<Entry> {
        if path.extension()? != "crt" {
            return None;
        }

        with_certificate(path, |certificate| {
            let is_issuer = |side: &Side| self.authority(*side).has_issued(certificate);
            let mut entry =
                Entry::new(Side::BOTH.into_iter().find(is_issuer)?, holder, certificate);
            entry.is_found = true;
            Some(entry)
        })?
    }
}
