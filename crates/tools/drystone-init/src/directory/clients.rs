//! The clients' directories.

use super::{Directory, Key, found};
use crate::address::parse_name;
use crate::authority::Request;
use crate::files::{list, write_bytes};
use crate::record::{Entry, Side};
use crate::settings;
use rcgen::DnType;
use std::path::PathBuf;

/// How a client proves which user it is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Login {
    Certificate,
    /// As in etcd, the JSON gateway rejects every certificate that has a common name.
    Password,
}

impl Directory {
    /// The clients that have a key and are not revoked.
    pub(super) fn clients(&self) -> Vec<String> {
        list(&self.path.join("clients"))
            .iter()
            .filter(|dir| dir.join("client.key").exists())
            .filter_map(|dir| parse_name(dir.file_name()?.to_str()?).ok())
            .filter(|name| !self.is_revoked(name))
            .collect()
    }

    /// The kind of the client's current certificate, if it has one.
    pub(crate) fn login_of(&self, name: &str) -> Option<Login> {
        let in_file = found::with_certificate(&self.dir_of(name).join("client.crt"), |it| {
            it.subject().iter_common_name().next().is_some()
        });
        let in_record = self.record.held_by(name).filter(|it| !it.is_revoked()).last();
        let has_user = in_file.or(in_record.map(Entry::has_user))?;
        Some(if has_user { Login::Certificate } else { Login::Password })
    }

    pub(crate) fn has_valid_certificate(&self, name: &str) -> bool {
        self.record.held_by(name).any(Entry::is_valid)
    }

    /// Returns the file with the client's variables.
    pub(crate) fn write_client(
        &mut self,
        name: &str,
        login: Login,
        key: Key,
    ) -> anyhow::Result<PathBuf> {
        // Strict verifiers reject an empty subject.
        let field = match login {
            Login::Certificate => DnType::CommonName,
            Login::Password => DnType::OrganizationName,
        };
        let request = Request { subject: (field, name.into()), hosts: Vec::new(), days: self.days };

        self.issue(Side::Client, name, "client", &request, key)?;
        self.write_env(name)
    }

    pub(super) fn write_env(&self, name: &str) -> anyhow::Result<PathBuf> {
        let dir = self.dir_of(name);
        write_bytes(&dir, "env", &settings::of_client(&dir.canonicalize()?, &self.members))
            .map(|()| dir.join("env"))
    }

    pub(crate) fn renew_clients(&mut self) -> anyhow::Result<()> {
        for name in self.clients() {
            let login = self.login_of(&name).unwrap_or(Login::Certificate);
            self.write_client(&name, login, Key::Kept)?;
        }
        Ok(())
    }
}
