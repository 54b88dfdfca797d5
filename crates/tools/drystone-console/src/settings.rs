//! The flags of `drystone ui`.

use drystone_inspect::revert::Records;
use drystone_inspect::{Error, Result};
use drystone_tls::Pair;
use std::path::PathBuf;

/// The flags of `drystone ui`.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Host and port.
    pub listen: String,
    /// The certificate to serve.
    pub tls: Option<Pair>,
    /// With TLS, the name that browsers use; empty for that in `listen`.
    pub host: String,
    /// Whether keys may be changed.
    pub may_write: bool,
    /// The address that browsers use, as behind a reverse proxy; empty for that of `listen`.
    pub public_url: String,
    /// A file with the secret. Without it, each start draws one.
    pub secret_file: Option<PathBuf>,
    /// The header in which a proxy names the visitor; empty for none.
    pub user_header: String,
    /// With TLS, the authorities whose certificates admit and name visitors.
    pub client_ca: Option<PathBuf>,
    /// The revocation list for those certificates.
    pub client_crl: Option<PathBuf>,
    /// Shown on each page; empty for the cluster's id.
    pub cluster_name: String,
    /// Where reverts are recorded.
    pub records: Records,
    /// Who has started the console. A visitor without a name acts under this one.
    pub owner: String,
}

impl Settings {
    /// Whether visitors log in as users of the cluster.
    #[must_use]
    pub fn needs_login(&self) -> bool {
        let is_shared = self.tls.is_some() || !self.public_url.is_empty();
        is_shared && self.client_ca.is_none() && self.user_header.is_empty()
    }

    /// Refuses flags that would not do what they say.
    pub(crate) fn check(&self) -> Result<()> {
        let is_public = !self.public_url.is_empty();
        let problem = if self.client_ca.is_some() && self.tls.is_none() {
            "--listen-client-ca requires --listen-cert and --listen-key"
        } else if self.client_crl.is_some() && self.client_ca.is_none() {
            "--listen-client-crl requires --listen-client-ca"
        } else if self.client_crl.as_ref().is_some_and(|path| !path.exists()) {
            "the file in --listen-client-crl does not exist, so every visitor would be rejected"
        } else if is_public && !self.host.is_empty() {
            "--host cannot be combined with --public-url, which already includes the host. Remove --host"
        } else if !self.user_header.is_empty() && (!is_public || self.secret_file.is_none()) {
            "--user-header requires --public-url and --secret-file, with a secret that only the \
             proxy knows. Otherwise, anyone who can reach the port could claim to be any user"
        } else {
            return Ok(());
        };
        Err(Error::Invalid(problem.into()))
    }
}
