//! Private keys, loaded for handshakes.
//!
//! ring signs wherever it can. RustCrypto signs with keys on P-521, and with those that were saved
//! without their public half, as Java does.

use crate::signature::{Kind, PublicKey};
use p256::ecdsa::signature::Signer as _;
use p256::pkcs8::DecodePrivateKey;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};
use std::fmt;
use std::sync::Arc;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::RSAPublicKey;

/// ring verifies signatures with smaller exponents, but does not create them.
const RSA_EXPONENT_MIN: u64 = 65_537;

/// Loads a private key, and returns it with whether it belongs to `public`; `None` if its kind or
/// size is not supported.
pub(crate) fn load(
    der: &PrivateKeyDer<'_>,
    public: &PublicKey,
) -> Option<(Arc<dyn SigningKey>, bool)> {
    if let Ok(key) = any_supported_type(der) {
        let info = key.public_key()?;
        let own = PublicKey::parse(&SubjectPublicKeyInfo::from_der(&info).ok()?.1).ok()?;
        return Some((key, own == *public));
    }
    macro_rules! on_curve {
        ($curve:ident, $scheme:ident) => {{
            let secret = match der {
                PrivateKeyDer::Sec1(_) => $curve::SecretKey::from_sec1_der(der.secret_der()).ok(),
                _ => $curve::SecretKey::from_pkcs8_der(der.secret_der()).ok(),
            };
            let key = $curve::ecdsa::SigningKey::from(secret?);
            let matches = key.verifying_key().to_sec1_point(false).as_bytes() == public.bytes;
            let sign = move |message: &[u8]| {
                let signature: $curve::ecdsa::Signature = key.try_sign(message).ok()?;
                Some(signature.to_der().as_bytes().to_vec())
            };
            let key = Ecdsa { scheme: SignatureScheme::$scheme, sign: Arc::new(sign) };
            Some((Arc::new(key), matches))
        }};
    }
    match public.kind {
        Kind::P256 => on_curve!(p256, ECDSA_NISTP256_SHA256),
        Kind::P384 => on_curve!(p384, ECDSA_NISTP384_SHA384),
        _ => on_curve!(p521, ECDSA_NISTP521_SHA512),
    }
}

/// Why [`load`] failed for the key of a certificate.
pub(crate) fn why_unusable(public: &PublicKey) -> String {
    let rsa = RSAPublicKey::from_der(&public.bytes).ok();
    match rsa.and_then(|(_, key)| key.try_exponent().ok()) {
        Some(exponent) if exponent < RSA_EXPONENT_MIN => format!(
            "the RSA public exponent is {exponent}, but must be at least {RSA_EXPONENT_MIN}; \
             generate a new key and certificate"
        ),
        _ => "the key is corrupted or has an unsupported type; the supported types are RSA (2048, \
              3072 or 4096 bits), P-256, P-384, P-521 and Ed25519"
            .to_owned(),
    }
}

/// A key of RustCrypto.
#[derive(Clone)]
struct Ecdsa {
    scheme: SignatureScheme,
    sign: Arc<Sign>,
}

type Sign = dyn Fn(&[u8]) -> Option<Vec<u8>> + Send + Sync;

impl SigningKey for Ecdsa {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme).then(|| Box::new(self.clone()) as _)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Ecdsa {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        (self.sign)(message).ok_or_else(|| rustls::Error::General("signing failed".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}

impl fmt::Debug for Ecdsa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ecdsa").field("scheme", &self.scheme).finish_non_exhaustive()
    }
}
