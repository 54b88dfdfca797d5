//! Which settings concern security.

use crate::flags::{Flag, is_own, is_security};

/// Settings outside the help's security group that protect data or restrict clients.
const OTHERS: &[&str] = &[
    "cors",
    "host-whitelist",
    "config-file",
    "settings-dir",
    "backup-key-file",
    "join-user",
    "join-password",
    "join-cert-file",
    "join-key-file",
    "join-trusted-ca-file",
    "drystone-max-connections-per-address",
    "drystone-connections-per-second-per-address",
    "drystone-access-log",
    "audit-log-path",
    "audit-log-maxsize",
    "audit-log-maxbackup",
];

/// These count anywhere in a name, because `clientCrlFile` has no separators.
const FRAGMENTS: &[&str] = &[
    "allowed",
    "audit",
    "auth",
    "cert",
    "cipher",
    "crl",
    "crypt",
    "jwt",
    "passw",
    "revoc",
    "revok",
    "secur",
    "ssl",
    "tls",
    "token",
    "trust",
    "whitelist",
];

/// These are too short to count inside another word.
const WORDS: &[&str] = &["ca", "cafile", "cn", "cors", "key", "keyfile"];

pub(crate) fn concerns_security(flag: &Flag) -> bool {
    is_security(flag) || OTHERS.contains(&flag.name)
}

/// Whether it is a security setting that etcd does not have.
pub(crate) fn is_own_security(flag: &Flag) -> bool {
    concerns_security(flag)
        && (is_own(flag) || ["initial-auth-file", "settings-dir"].contains(&flag.name))
}

/// Whether an unknown name in lowercase was probably meant as a security setting.
pub(crate) fn sounds_like_security(name: &str) -> bool {
    name.split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !["author", "authors"].contains(word))
        .any(|word| WORDS.contains(&word) || FRAGMENTS.iter().any(|it| word.contains(it)))
}
