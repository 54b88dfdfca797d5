//! Trusted certificate authorities.

use crate::Error;
use crate::certificate::Certificate;
use crate::files::{Watched, WhileInvalid};
use crate::pair::certificates;
use rustls_native_certs::{CertificateResult, load_certs_from_paths, load_native_certs};
use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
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
                let reason = format!("none of its certificates can be used; {first}");
                return Err(Error::Content { path: path.to_owned(), what: "no CA", reason });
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
pub(crate) fn of_system() -> Arc<Bundle> {
    static SYSTEM: OnceLock<Arc<Bundle>> = OnceLock::new();
    let read = || {
        let found = load_system(env::var_os("SSL_CERT_FILE"), env::var_os("SSL_CERT_DIR"));
        for error in &found.errors {
            tracing::warn!(%error, "some of the system's CAs cannot be read");
        }
        let certs = found.certs.iter().filter_map(|der| Certificate::parse(der).ok()).collect();
        Arc::new(Bundle { certs })
    };
    SYSTEM.get_or_init(read).clone()
}

/// As in Go, each variable replaces only its own default, and an empty one counts as unset.
/// `load_native_certs` drops both defaults if either variable is present.
fn load_system(file: Option<OsString>, dirs: Option<OsString>) -> CertificateResult {
    const FILES: [&str; 4] = [
        "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
    ];
    const DIRS: [&str; 2] = ["/etc/ssl/certs", "/etc/pki/tls/certs"];
    if !cfg!(target_os = "linux") || (file.is_none() && dirs.is_none()) {
        return load_native_certs();
    }

    let existing =
        |paths: &'static [&str]| paths.iter().map(PathBuf::from).filter(|it| it.exists());
    let file =
        file.filter(|it| !it.is_empty()).map(PathBuf::from).or_else(|| existing(&FILES).next());
    let dirs = match dirs.filter(|it| !it.is_empty()) {
        Some(dirs) => Vec::from_iter(env::split_paths(&dirs)),
        None => existing(&DIRS).collect(),
    };

    let mut all = load_certs_from_paths(file.as_deref(), None);
    for dir in dirs {
        let found = load_certs_from_paths(None, Some(&dir));
        all.certs.extend(found.certs);
        all.errors.extend(found.errors);
    }
    all.certs.sort_unstable_by(|left, right| left[..].cmp(right));
    all.certs.dedup();
    all
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_variable_replaces_only_its_own_default() {
        if !Path::new("/etc/ssl/certs/ca-certificates.crt").exists() {
            return drystone_process::skip("the package ca-certificates");
        }
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("own.pem");
        std::fs::write(&file, rcgen::generate_simple_self_signed([]).unwrap().cert.pem()).unwrap();
        let count =
            |file: &Path, dir: &Path| load_system(Some(file.into()), Some(dir.into())).certs.len();

        let unset = Path::new("");
        assert_eq!(count(&file, dir.path()), 1);
        assert_eq!(count(&file, unset), count(unset, unset) + 1);
        assert!(count(unset, dir.path()) > 1);
    }
}
