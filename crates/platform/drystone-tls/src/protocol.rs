//! Versions and cipher suites, with the names that etcd accepts.

use crate::{Error, Version};
use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, SupportedCipherSuite, SupportedProtocolVersion};
use std::str::FromStr;
use std::sync::Arc;

impl FromStr for Version {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self, Error> {
        match name {
            "TLS1.2" => Ok(Self::Tls12),
            "TLS1.3" => Ok(Self::Tls13),
            _ => Err(Error::Version { word: name.to_owned() }),
        }
    }
}

/// The meaning of a suite's name.
enum Named {
    /// A supported suite of TLS 1.2.
    Served(CipherSuite),
    /// A suite of TLS 1.3: those cannot be configured, they are always enabled.
    OfTls13,
    /// A suite that Go supports and that is not supported here, because it is weak.
    Weak,
}

/// The prefix of every suite's name.
const PREFIX: &str = "TLS_";

/// The supported suites of TLS 1.2. rustls and Go use the same names.
const SERVED: &[CipherSuite] = &[
    CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
    CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
];

/// The suites of TLS 1.3.
const OF_TLS13: &[&str] = &["AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256"];

/// Suites that Go supports, with a weak cipher, hash or key exchange.
const WEAK: &[&str] = &[
    "RSA_WITH_RC4_128_SHA",
    "RSA_WITH_3DES_EDE_CBC_SHA",
    "RSA_WITH_AES_128_CBC_SHA",
    "RSA_WITH_AES_256_CBC_SHA",
    "RSA_WITH_AES_128_CBC_SHA256",
    "RSA_WITH_AES_128_GCM_SHA256",
    "RSA_WITH_AES_256_GCM_SHA384",
    "ECDHE_ECDSA_WITH_RC4_128_SHA",
    "ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "ECDHE_RSA_WITH_RC4_128_SHA",
    "ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "ECDHE_RSA_WITH_AES_128_CBC_SHA256",
];

fn named(name: &str) -> Option<Named> {
    let rest = name.strip_prefix(PREFIX)?;
    // etcd also accepts the ChaCha20 suites without their hash.
    let full = if name.ends_with("_POLY1305") { format!("{name}_SHA256") } else { name.to_owned() };
    if let Some(suite) = SERVED.iter().find(|suite| suite.as_str() == Some(full.as_str())) {
        return Some(Named::Served(*suite));
    }
    if OF_TLS13.contains(&rest) {
        return Some(Named::OfTls13);
    }
    WEAK.contains(&rest).then_some(Named::Weak)
}

/// The configured versions and suites, validated.
#[derive(Debug)]
pub(crate) struct Chosen {
    pub(crate) provider: Arc<CryptoProvider>,
    pub(crate) versions: Vec<&'static SupportedProtocolVersion>,
    /// Names that were accepted and have no effect.
    pub(crate) weak: Vec<String>,
}

impl Chosen {
    pub(crate) fn of(min: Version, max: Option<Version>, names: &[String]) -> Result<Self, Error> {
        let max = max.unwrap_or(Version::Tls13);
        if min > max {
            return Err(Error::Versions { min, max });
        }
        let chooses = !names.is_empty();
        let mut wanted = Vec::new();
        let mut weak = Vec::new();
        for name in names {
            match named(name).ok_or_else(|| Error::Suite { name: name.clone() })? {
                Named::Served(suite) => wanted.push(suite),
                Named::Weak => weak.push(name.clone()),
                Named::OfTls13 => {}
            }
        }
        if chooses && min == Version::Tls13 {
            return Err(Error::SuitesOfTls13);
        }
        #[expect(deprecated, reason = "ring has no post-quantum key exchange; it is added here")]
        let mut provider = rustls::crypto::ring::default_provider();
        let hybrids = crate::key_exchange::hybrids(&std::env::var("GODEBUG").unwrap_or_default());
        provider.kx_groups.splice(..0, hybrids);
        if chooses {
            provider.cipher_suites.retain(|suite| match suite {
                SupportedCipherSuite::Tls12(_) => wanted.contains(&suite.suite()),
                SupportedCipherSuite::Tls13(_) => true,
            });
        }
        let mut versions = Vec::new();
        if max == Version::Tls13 {
            versions.push(&TLS13);
        }
        if min == Version::Tls12 && (!chooses || !wanted.is_empty()) {
            versions.push(&TLS12);
        }
        if versions.is_empty() {
            return Err(Error::NoSuite { names: names.to_vec() });
        }
        Ok(Self { provider: Arc::new(provider), versions, weak })
    }
}

#[cfg(test)]
mod tests;
