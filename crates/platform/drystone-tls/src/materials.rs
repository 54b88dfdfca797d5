//! The current content of all files that handshakes need.

use crate::bundle::{self, Bundle};
use crate::files::Watched;
use crate::pair::{self, CertifiedPair};
use crate::protocol::Chosen;
use crate::revocable::Revocations;
use crate::revoked::Revoked;
use crate::{Error, Settings};
use std::sync::Arc;
use std::time::SystemTime;

/// The expiry time of a certificate in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// `certificate`, `client_certificate` or `trusted_ca`.
    pub of: &'static str,
    /// The expiry time; for a bundle, that of the certificate that expires first.
    pub at: SystemTime,
}

/// Which certificates are refused although their path is valid.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    pub(crate) allowed_cns: Vec<String>,
    pub(crate) allowed_hostnames: Vec<String>,
    pub(crate) revoked: Option<Arc<Revoked>>,
}

/// The files of one endpoint.
#[derive(Debug)]
pub(crate) struct TlsFiles {
    pub(crate) settings: Settings,
    pub(crate) chosen: Chosen,
    pair: Option<(&'static str, Watched<CertifiedPair>)>,
    trusted: Option<Watched<Bundle>>,
    pub(crate) revoked: Option<Arc<Revocations>>,
}

/// The current content of the files. Two are [`LoadedFiles::same`] if nothing changed between them.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadedFiles {
    pub(crate) pair: Option<Arc<CertifiedPair>>,
    /// The authorities of the bundle, or the system's.
    pub(crate) trusted: Option<Arc<Bundle>>,
    pub(crate) revoked: Option<Arc<Revoked>>,
}

impl LoadedFiles {
    pub(crate) fn same(&self, other: &Self) -> bool {
        fn same<T>(a: Option<&Arc<T>>, b: Option<&Arc<T>>) -> bool {
            a.map(Arc::as_ptr) == b.map(Arc::as_ptr)
        }
        same(self.pair.as_ref(), other.pair.as_ref())
            && same(self.trusted.as_ref(), other.trusted.as_ref())
            && same(self.revoked.as_ref(), other.revoked.as_ref())
    }
}

/// The side of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Accepts,
    Dials,
}

impl TlsFiles {
    /// Checks the settings and reads the files once, except the revocation list: that is read at
    /// the first handshake.
    pub(crate) fn open(settings: &Settings, side: Side) -> Result<Self, Error> {
        settings.check()?;
        let chosen = settings.chosen()?;
        if !chosen.weak.is_empty() {
            let suites = &chosen.weak;
            tracing::warn!(?suites, "ignoring weak cipher suites, which are not supported");
        }
        let shown = match side {
            Side::Accepts => settings.pair.as_ref().map(|pair| ("certificate", pair)),
            Side::Dials => {
                let own = settings.client_pair.as_ref();
                own.or(settings.pair.as_ref()).map(|pair| ("client_certificate", pair))
            }
        };
        let materials = Self {
            settings: settings.clone(),
            pair: shown.map(|(of, pair)| (of, pair::watch(pair))),
            trusted: settings.trusted_ca.as_deref().map(bundle::watch),
            revoked: settings.crl.as_deref().map(Revocations::new),
            chosen,
        };
        if let Some((_, pair)) = &materials.pair {
            pair.open()?;
        }
        if let Some(trusted) = &materials.trusted {
            trusted.open()?;
        }
        Ok(materials)
    }

    /// Checks the files for changes. Blocks on file I/O.
    ///
    /// # Errors
    /// When a file was never valid, or the revocation list is invalid.
    pub(crate) fn load(&self, system_too: bool) -> Result<LoadedFiles, Error> {
        let found = self.load_without_revoked(system_too)?;
        let revoked = self.revoked.as_deref().map(Revocations::load).transpose()?;
        Ok(LoadedFiles { revoked, ..found })
    }

    /// Like [`TlsFiles::load`], without the revocation list.
    ///
    /// # Errors
    /// When a file was never valid.
    pub(crate) fn load_without_revoked(&self, system_too: bool) -> Result<LoadedFiles, Error> {
        let pair = self.pair.as_ref().map(|(_, pair)| last_good(pair)).transpose()?;
        let trusted = match &self.trusted {
            Some(trusted) => Some(last_good(trusted)?),
            None => system_too.then(bundle::of_system),
        };
        Ok(LoadedFiles { pair, trusted, revoked: None })
    }

    pub(crate) fn rules(&self, found: &LoadedFiles) -> Rules {
        Rules {
            allowed_cns: self.settings.allowed_cns.clone(),
            allowed_hostnames: self.settings.allowed_hostnames.clone(),
            revoked: found.revoked.clone(),
        }
    }

    /// The expiry times of the certificates in use.
    pub(crate) fn expiries(&self) -> Vec<Expiry> {
        let pair = self.pair.as_ref().and_then(|(of, pair)| {
            let at = pair.check().last_good?.expires?;
            Some(Expiry { of, at })
        });
        let trusted = self.trusted.as_ref().and_then(|trusted| {
            let at = trusted.check().last_good?.expires()?;
            Some(Expiry { of: "trusted_ca", at })
        });
        pair.into_iter().chain(trusted).collect()
    }
}

/// The last valid value, while the files are being replaced.
fn last_good<T>(watched: &Watched<T>) -> Result<Arc<T>, Error> {
    let status = watched.check();
    status.last_good.ok_or_else(|| status.invalid.unwrap_or(Error::NoPair))
}
