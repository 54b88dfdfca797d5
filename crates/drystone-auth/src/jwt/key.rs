//! Keys and algorithms of signed tokens.

use super::JwtError;
use drystone_common::pem::{self, PrivateKeyDer};
use drystone_types::auth::Algorithm;
use p256::pkcs8::spki::SubjectPublicKeyInfoRef;
use p256::pkcs8::{DecodePrivateKey, DecodePublicKey};
use ring::signature::{
    self, Ed25519KeyPair, KeyPair, RsaEncoding, RsaKeyPair, RsaParameters, UnparsedPublicKey,
};
use ring::{hmac, rand::SystemRandom};
use std::fmt::Display;
use x509_parser::prelude::FromDer;
use x509_parser::public_key::RSAPublicKey;

pub(super) fn is_hmac(algorithm: Algorithm) -> bool {
    matches!(algorithm, Algorithm::Hs256 | Algorithm::Hs384 | Algorithm::Hs512)
}

fn bad_key(algorithm: Algorithm, place: &'static str, reason: impl Display) -> JwtError {
    JwtError::Key { place, algorithm: algorithm.name(), reason: reason.to_string() }
}

fn hmac_of(algorithm: Algorithm) -> hmac::Algorithm {
    match algorithm {
        Algorithm::Hs384 => hmac::HMAC_SHA384,
        Algorithm::Hs512 => hmac::HMAC_SHA512,
        _ => hmac::HMAC_SHA256,
    }
}

fn rsa_of(algorithm: Algorithm) -> (&'static dyn RsaEncoding, &'static RsaParameters) {
    use signature as s;
    match algorithm {
        Algorithm::Rs384 => (&s::RSA_PKCS1_SHA384, &s::RSA_PKCS1_2048_8192_SHA384),
        Algorithm::Rs512 => (&s::RSA_PKCS1_SHA512, &s::RSA_PKCS1_2048_8192_SHA512),
        Algorithm::Ps256 => (&s::RSA_PSS_SHA256, &s::RSA_PSS_2048_8192_SHA256),
        Algorithm::Ps384 => (&s::RSA_PSS_SHA384, &s::RSA_PSS_2048_8192_SHA384),
        Algorithm::Ps512 => (&s::RSA_PSS_SHA512, &s::RSA_PSS_2048_8192_SHA512),
        _ => (&s::RSA_PKCS1_SHA256, &s::RSA_PKCS1_2048_8192_SHA256),
    }
}

const PRIVATE: &str = "priv-key";
const PUBLIC: &str = "pub-key";
/// Object identifiers of keys (RFC 8017, RFC 8410).
const RSA: &str = "1.2.840.113549.1.1.1";
const ED25519: &str = "1.3.101.112";

/// The key that signs. Each variant is used by the algorithms of its family only.
pub(super) enum SigningKey {
    Hmac(Vec<u8>),
    Rsa(Box<RsaKeyPair>),
    P256(Box<p256::ecdsa::SigningKey>),
    P384(Box<p384::ecdsa::SigningKey>),
    P521(Box<p521::ecdsa::SigningKey>),
    Ed(Box<Ed25519KeyPair>),
}

/// The key that verifies.
#[derive(PartialEq, Eq)]
pub(super) enum VerifyingKey {
    Hmac(Vec<u8>),
    /// DER of PKCS #1's `RSAPublicKey`.
    Rsa(Vec<u8>),
    P256(Box<p256::ecdsa::VerifyingKey>),
    P384(Box<p384::ecdsa::VerifyingKey>),
    P521(Box<p521::ecdsa::VerifyingKey>),
    Ed(Vec<u8>),
}

/// Parses an elliptic curve's private key, in either of the two formats.
macro_rules! curve {
    ($curve:ident, $key:expr) => {{
        let secret = match $key {
            PrivateKeyDer::Sec1(_) => $curve::SecretKey::from_sec1_der($key.secret_der()).ok(),
            _ => $curve::SecretKey::from_pkcs8_der($key.secret_der()).ok(),
        };
        secret.map(|secret| Box::new($curve::ecdsa::SigningKey::from(secret)))
    }};
}

impl SigningKey {
    pub(super) fn read(algorithm: Algorithm, bytes: &[u8]) -> Result<Self, JwtError> {
        use Algorithm as A;
        if is_hmac(algorithm) {
            // With an empty secret everyone could sign.
            let none = || bad_key(algorithm, PRIVATE, "the file is empty");
            return (!bytes.is_empty()).then(|| Self::Hmac(bytes.to_vec())).ok_or_else(none);
        }

        let private =
            pem::private_key(bytes).map_err(|error| bad_key(algorithm, PRIVATE, error))?;
        let der = private.secret_der();
        let key = match algorithm {
            A::Es256 => curve!(p256, private).map(Self::P256),
            A::Es384 => curve!(p384, private).map(Self::P384),
            A::Es512 => curve!(p521, private).map(Self::P521),
            A::EdDsa => Ed25519KeyPair::from_pkcs8_maybe_unchecked(der)
                .ok()
                .map(|pair| Self::Ed(Box::new(pair))),
            _ => {
                let is_pkcs1 = matches!(private, PrivateKeyDer::Pkcs1(_));
                let pair =
                    if is_pkcs1 { RsaKeyPair::from_der(der) } else { RsaKeyPair::from_pkcs8(der) };
                let reason = "the key must be an intact RSA key with 2048, 3072 or 4096 bits and a \
                              public exponent of at least 65537";
                Some(Self::Rsa(Box::new(pair.map_err(|_| bad_key(algorithm, PRIVATE, reason))?)))
            }
        };
        key.ok_or_else(|| {
            bad_key(algorithm, PRIVATE, "the key is of a different type, or corrupted")
        })
    }

    /// The key that verifies this one's signatures.
    pub(super) fn verifying(&self) -> Result<VerifyingKey, JwtError> {
        Ok(match self {
            Self::Hmac(secret) => VerifyingKey::Hmac(secret.clone()),
            Self::Rsa(pair) => VerifyingKey::Rsa(pair.public_key().as_ref().to_vec()),
            Self::P256(key) => VerifyingKey::P256(Box::new(*key.verifying_key())),
            Self::P384(key) => VerifyingKey::P384(Box::new(*key.verifying_key())),
            Self::P521(key) => VerifyingKey::P521(Box::new(*key.verifying_key())),
            Self::Ed(pair) => VerifyingKey::Ed(pair.public_key().as_ref().to_vec()),
        })
    }

    /// The signature of `message`; `None` when the library fails.
    pub(super) fn sign(&self, algorithm: Algorithm, message: &[u8]) -> Option<Vec<u8>> {
        use p256::ecdsa::signature::Signer;
        Some(match self {
            Self::Hmac(secret) => {
                let key = hmac::Key::new(hmac_of(algorithm), secret);
                hmac::sign(&key, message).as_ref().to_vec()
            }
            Self::Rsa(pair) => {
                let mut signature = vec![0; pair.public().modulus_len()];
                #[expect(
                    clippy::disallowed_methods,
                    reason = "PSS needs a random salt; signatures are not replicated"
                )]
                let random = SystemRandom::new();
                pair.sign(rsa_of(algorithm).0, &random, message, &mut signature).ok()?;
                signature
            }
            Self::P256(key) => {
                let signature: p256::ecdsa::Signature = key.try_sign(message).ok()?;
                signature.to_bytes().to_vec()
            }
            Self::P384(key) => {
                let signature: p384::ecdsa::Signature = key.try_sign(message).ok()?;
                signature.to_bytes().to_vec()
            }
            Self::P521(key) => {
                let signature: p521::ecdsa::Signature = key.try_sign(message).ok()?;
                signature.to_bytes().to_vec()
            }
            Self::Ed(pair) => pair.sign(message).as_ref().to_vec(),
        })
    }
}

impl VerifyingKey {
    pub(super) fn read(algorithm: Algorithm, bytes: &[u8]) -> Result<Self, JwtError> {
        use Algorithm as A;
        let der = pem::public_key(bytes).map_err(|error| bad_key(algorithm, PUBLIC, error))?;
        let der = key_in_certificate(&der).unwrap_or(der);
        let key = match algorithm {
            A::Es256 => p256::ecdsa::VerifyingKey::from_public_key_der(&der)
                .ok()
                .map(|key| Self::P256(Box::new(key))),
            A::Es384 => p384::ecdsa::VerifyingKey::from_public_key_der(&der)
                .ok()
                .map(|key| Self::P384(Box::new(key))),
            A::Es512 => p521::ecdsa::VerifyingKey::from_public_key_der(&der)
                .ok()
                .map(|key| Self::P521(Box::new(key))),
            A::EdDsa => subject_key(&der, ED25519).filter(|key| key.len() == 32).map(Self::Ed),
            _ if RSAPublicKey::from_der(&der).is_ok() => Some(Self::Rsa(der)),
            _ => subject_key(&der, RSA).map(Self::Rsa),
        };
        key.ok_or_else(|| {
            bad_key(algorithm, PUBLIC, "the key is of a different type, or corrupted")
        })
    }

    /// True when `signature` is valid for `message`. A key of another family verifies nothing.
    pub(super) fn verify(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        use p256::ecdsa::signature::Verifier;
        match self {
            Self::Hmac(secret) => {
                let key = hmac::Key::new(hmac_of(algorithm), secret);
                hmac::verify(&key, message, signature).is_ok()
            }
            Self::Rsa(der) => {
                UnparsedPublicKey::new(rsa_of(algorithm).1, der).verify(message, signature).is_ok()
            }
            Self::P256(key) => p256::ecdsa::Signature::from_slice(signature)
                .is_ok_and(|signature| key.verify(message, &signature).is_ok()),
            Self::P384(key) => p384::ecdsa::Signature::from_slice(signature)
                .is_ok_and(|signature| key.verify(message, &signature).is_ok()),
            Self::P521(key) => p521::ecdsa::Signature::from_slice(signature)
                .is_ok_and(|signature| key.verify(message, &signature).is_ok()),
            Self::Ed(key) => {
                UnparsedPublicKey::new(&signature::ED25519, key).verify(message, signature).is_ok()
            }
        }
    }
}

/// The `SubjectPublicKeyInfo` of an X.509 certificate. All other fields are ignored, as in etcd:
/// the certificate may have expired.
fn key_in_certificate(der: &[u8]) -> Option<Vec<u8>> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    Some(certificate.public_key().raw.to_vec())
}

/// The key inside X.509's `SubjectPublicKeyInfo`, if it is of this kind.
fn subject_key(der: &[u8], kind: &str) -> Option<Vec<u8>> {
    let info = SubjectPublicKeyInfoRef::try_from(der).ok()?;
    let key = info.subject_public_key.as_bytes()?;
    (info.algorithm.oid.to_string() == kind).then(|| key.to_vec())
}
