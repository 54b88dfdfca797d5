//! Mutual TLS on every connection. Users log in with their certificates.

use super::network::member_addresses;
use drystone_client::{Pair, TlsSettings};
use drystone_tls::testing::{Authority, Order, write};
use std::path::{Path, PathBuf};

pub(super) const ROOT: &str = "root";
pub(super) const TENANT: &str = "shop";
/// The names of accounts that come and go. A server knows a certificate only by its name, so one per name stands for
/// those of all customers who get that name.
pub(super) const POOL_TENANTS: [&str; 2] = ["bank", "farm"];
pub(super) const POOL_USERS: [&str; 2] = ["alice", "bob"];
/// Each restore is surrounded by many logins.
pub(super) const CHEAP_PASSWORDS: &str = "--bcrypt-cost=4";

pub(super) const SERVER_FILES: &[(&str, &str)] = &[
    ("trusted-ca-file", "ca.crt"),
    ("cert-file", "member.crt"),
    ("key-file", "member.key"),
    ("peer-trusted-ca-file", "ca.crt"),
    ("peer-cert-file", "member.crt"),
    ("peer-key-file", "member.key"),
];
pub(super) const CTL_FILES: &[(&str, &str)] =
    &[("cacert", "ca.crt"), ("cert", "root.crt"), ("key", "root.key")];
pub(super) const TARGET_FILES: &[(&str, &str)] =
    &[("to-cacert", "ca.crt"), ("to-cert", "root.crt"), ("to-key", "root.key")];
pub(super) const JOIN_FILES: &[(&str, &str)] = &[
    ("join-trusted-ca-file", "ca.crt"),
    ("join-cert-file", "root.crt"),
    ("join-key-file", "root.key"),
];

/// The directory of the certificates, if a run uses TLS.
#[derive(Clone, Debug, Default)]
pub(super) struct Certificates(Option<PathBuf>);

impl Certificates {
    pub(super) fn create(dir: &Path) -> Certificates {
        let authority = Authority::new("authority 0");
        write(&dir.join("ca.crt"), authority.pem.as_bytes());
        for name in ["member", ROOT, TENANT].into_iter().chain(POOL_TENANTS).chain(POOL_USERS) {
            issue(&authority, name, dir);
        }
        Certificates(Some(dir.to_owned()))
    }

    pub(super) fn url(&self, address: &str) -> String {
        format!("{}://{address}", if self.0.is_some() { "https" } else { "http" })
    }

    pub(super) fn flags(&self, files: &[(&str, &str)]) -> Vec<String> {
        let Some(dir) = &self.0 else { return Vec::new() };
        files.iter().map(|(flag, file)| format!("--{flag}={}", dir.join(file).display())).collect()
    }

    pub(super) fn of(&self, user: &str) -> Option<TlsSettings> {
        let dir = self.0.as_ref()?;
        let [cert, key] = ["crt", "key"].map(|end| dir.join(format!("{user}.{end}")));
        let (trusted_ca, client_pair) = (Some(dir.join("ca.crt")), Some(Pair { cert, key }));
        Some(TlsSettings { trusted_ca, client_pair, ..TlsSettings::default() })
    }
}

pub(super) fn issue(authority: &Authority, common_name: &str, dir: &Path) {
    let addresses = Vec::from_iter(member_addresses().map(|it| it.to_string()));
    let hosts = addresses.iter().map(String::as_str).chain(["127.0.0.1", "*.members.test"]);
    let hosts = &Vec::from_iter(hosts);
    let order = Order { common_name, hosts, serial: rand::random(), ..Order::default() };
    let _ = authority.issue(&order).write(dir, common_name);
}
