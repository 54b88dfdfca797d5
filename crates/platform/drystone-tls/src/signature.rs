//! Verifies the signatures of certificates, CRLs and handshakes.
//!
//! The mathematics is ring's. For the pairs of curve and hash that ring lacks it is RustCrypto's.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest;
use ring::signature::{self as ring_signature, UnparsedPublicKey, VerificationAlgorithm};
use rustls::SignatureScheme;
use std::ops::RangeInclusive;
use x509_parser::asn1_rs::{Any, BitString, FromDer, Oid, Tag, oid};
use x509_parser::oid_registry as registry;
use x509_parser::public_key::RSAPublicKey;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

/// The sizes that ring verifies. Go also takes 1024 bits, which are too few.
const RSA_BITS: RangeInclusive<usize> = 2048..=8192;
/// The mask generation function of RSA-PSS (RFC 8017, appendix B.2.1).
const MGF1: Oid<'_> = oid!(1.2.840.113549.1.1.8);
const P224: Oid<'_> = oid!(1.3.132.0.33);

/// The schemes of handshakes, in order of preference.
const SCHEMES: [(SignatureScheme, Algorithm); 10] = [
    (SignatureScheme::ECDSA_NISTP384_SHA384, Algorithm::Ecdsa(Hash::Sha384)),
    (SignatureScheme::ECDSA_NISTP256_SHA256, Algorithm::Ecdsa(Hash::Sha256)),
    (SignatureScheme::ECDSA_NISTP521_SHA512, Algorithm::Ecdsa(Hash::Sha512)),
    (SignatureScheme::ED25519, Algorithm::Ed25519),
    (SignatureScheme::RSA_PSS_SHA512, Algorithm::Pss(Hash::Sha512)),
    (SignatureScheme::RSA_PSS_SHA384, Algorithm::Pss(Hash::Sha384)),
    (SignatureScheme::RSA_PSS_SHA256, Algorithm::Pss(Hash::Sha256)),
    (SignatureScheme::RSA_PKCS1_SHA512, Algorithm::Pkcs1(Hash::Sha512)),
    (SignatureScheme::RSA_PKCS1_SHA384, Algorithm::Pkcs1(Hash::Sha384)),
    (SignatureScheme::RSA_PKCS1_SHA256, Algorithm::Pkcs1(Hash::Sha256)),
];

/// Why a signature is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unverified {
    /// The key did not make it.
    Wrong,
    /// Its algorithm is not supported.
    Algorithm,
    /// The key's kind or size is not supported.
    Key,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Algorithm {
    Pkcs1(Hash),
    Pss(Hash),
    Ecdsa(Hash),
    Ed25519,
}

/// The kind of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Rsa,
    P256,
    P384,
    P521,
    Ed25519,
    /// It verifies nothing, which does not matter in a certificate that no chain needs.
    Unsupported,
}

/// The key in a certificate.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PublicKey {
    pub(crate) kind: Kind,
    /// The content of `subjectPublicKey`.
    pub(crate) bytes: Vec<u8>,
}

/// The signed part of a certificate or CRL, with its signature.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Signed {
    message: Vec<u8>,
    algorithm: Option<Algorithm>,
    signature: Vec<u8>,
}

impl Signed {
    pub(crate) fn new(message: &[u8], id: &AlgorithmIdentifier<'_>, bits: &BitString<'_>) -> Self {
        let signature = if bits.unused_bits == 0 { bits.data.to_vec() } else { Vec::new() };
        Self { message: message.to_vec(), algorithm: Algorithm::of(id), signature }
    }

    pub(crate) fn verify(&self, key: &PublicKey) -> Result<(), Unverified> {
        key.verify(self.algorithm.ok_or(Unverified::Algorithm)?, &self.message, &self.signature)
    }
}

/// The schemes that [`PublicKey::verify_handshake`] supports.
pub(crate) fn schemes() -> Vec<SignatureScheme> {
    SCHEMES.iter().map(|(scheme, _)| *scheme).collect()
}

impl PublicKey {
    pub(crate) fn parse(info: &SubjectPublicKeyInfo<'_>) -> Result<Self, String> {
        let AlgorithmIdentifier { algorithm, parameters } = &info.algorithm;
        let bytes = info.subject_public_key.data.to_vec();
        let malformed = || "its public key is malformed".to_owned();
        let kind = if *algorithm == registry::OID_PKCS1_RSAENCRYPTION {
            parameters.as_ref().filter(|null| is_null(null)).ok_or_else(malformed)?;
            let (_, key) = RSAPublicKey::from_der(&bytes).map_err(|_| malformed())?;
            let bits = 8 * key.modulus.iter().skip_while(|byte| **byte == 0).count();
            if RSA_BITS.contains(&bits) { Kind::Rsa } else { Kind::Unsupported }
        } else if *algorithm == registry::OID_KEY_TYPE_EC_PUBLIC_KEY {
            let curves = [
                (P224, Kind::Unsupported, 28),
                (registry::OID_EC_P256, Kind::P256, 32),
                (registry::OID_NIST_EC_P384, Kind::P384, 48),
                (registry::OID_NIST_EC_P521, Kind::P521, 66),
            ];
            let curve = parameters.as_ref().and_then(|curve| curve.as_oid().ok());
            let found = curves.into_iter().find(|(id, ..)| Some(id) == curve.as_ref());
            let (_, kind, size) = found
                .ok_or("its public key uses an elliptic curve other than P-256, P-384 or P-521")?;
            if bytes.len() != 1 + 2 * size || bytes[0] != 4 {
                return Err("its elliptic curve public key is not in uncompressed form".to_owned());
            }
            kind
        } else if *algorithm == registry::OID_SIG_ED25519 {
            (parameters.is_none() && bytes.len() == 32)
                .then_some(Kind::Ed25519)
                .ok_or_else(malformed)?
        } else {
            Kind::Unsupported
        };
        Ok(Self { kind, bytes })
    }

    /// Verifies the signature of a handshake.
    pub(crate) fn verify_handshake(
        &self,
        version: crate::Version,
        scheme: SignatureScheme,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), Unverified> {
        let known = SCHEMES.iter().find(|(known, _)| *known == scheme);
        let (_, algorithm) = known.ok_or(Unverified::Algorithm)?;
        // TLS 1.3 has no PKCS #1 v1.5, and one hash for each curve (RFC 8446, section 4.2.3).
        let is_of_tls13 = match algorithm {
            Algorithm::Pkcs1(_) => false,
            Algorithm::Ecdsa(Hash::Sha256) => self.kind == Kind::P256,
            Algorithm::Ecdsa(Hash::Sha384) => self.kind == Kind::P384,
            Algorithm::Ecdsa(Hash::Sha512) => self.kind == Kind::P521,
            Algorithm::Pss(_) | Algorithm::Ed25519 => true,
        };
        if version == crate::Version::Tls13 && !is_of_tls13 {
            return Err(Unverified::Algorithm);
        }
        self.verify(*algorithm, message, signature)
    }

    fn verify(&self, by: Algorithm, message: &[u8], signature: &[u8]) -> Result<(), Unverified> {
        use Algorithm::{Ecdsa, Pkcs1, Pss};
        use Hash::{Sha256, Sha384, Sha512};
        let ring = |algorithm: &'static dyn VerificationAlgorithm| {
            UnparsedPublicKey::new(algorithm, &self.bytes).verify(message, signature).is_ok()
        };
        macro_rules! prehashed {
            ($curve:ident, $hash:expr) => {{
                let key = $curve::ecdsa::VerifyingKey::from_sec1_bytes(&self.bytes);
                let signature = $curve::ecdsa::Signature::from_der(signature);
                let digest = digest::digest($hash.algorithm(), message);
                key.and_then(|key| key.verify_prehash(digest.as_ref(), &signature?)).is_ok()
            }};
        }
        let is_right = match (self.kind, by) {
            (Kind::Unsupported, _) => return Err(Unverified::Key),
            (Kind::Rsa, Pkcs1(Sha256)) => ring(&ring_signature::RSA_PKCS1_2048_8192_SHA256),
            (Kind::Rsa, Pkcs1(Sha384)) => ring(&ring_signature::RSA_PKCS1_2048_8192_SHA384),
            (Kind::Rsa, Pkcs1(Sha512)) => ring(&ring_signature::RSA_PKCS1_2048_8192_SHA512),
            (Kind::Rsa, Pss(Sha256)) => ring(&ring_signature::RSA_PSS_2048_8192_SHA256),
            (Kind::Rsa, Pss(Sha384)) => ring(&ring_signature::RSA_PSS_2048_8192_SHA384),
            (Kind::Rsa, Pss(Sha512)) => ring(&ring_signature::RSA_PSS_2048_8192_SHA512),
            (Kind::P256, Ecdsa(Sha256)) => ring(&ring_signature::ECDSA_P256_SHA256_ASN1),
            (Kind::P256, Ecdsa(Sha384)) => ring(&ring_signature::ECDSA_P256_SHA384_ASN1),
            (Kind::P256, Ecdsa(Sha512)) => prehashed!(p256, Sha512),
            (Kind::P384, Ecdsa(Sha256)) => ring(&ring_signature::ECDSA_P384_SHA256_ASN1),
            (Kind::P384, Ecdsa(Sha384)) => ring(&ring_signature::ECDSA_P384_SHA384_ASN1),
            (Kind::P384, Ecdsa(Sha512)) => prehashed!(p384, Sha512),
            (Kind::P521, Ecdsa(hash)) => prehashed!(p521, hash),
            (Kind::Ed25519, Algorithm::Ed25519) => ring(&ring_signature::ED25519),
            _ => false,
        };
        is_right.then_some(()).ok_or(Unverified::Wrong)
    }
}

impl Hash {
    fn algorithm(self) -> &'static digest::Algorithm {
        match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        }
    }

    fn of(id: &AlgorithmIdentifier<'_>) -> Option<Self> {
        let hashes = [
            (registry::OID_NIST_HASH_SHA256, Self::Sha256),
            (registry::OID_NIST_HASH_SHA384, Self::Sha384),
            (registry::OID_NIST_HASH_SHA512, Self::Sha512),
        ];
        let (_, hash) = hashes.into_iter().find(|(known, _)| *known == id.algorithm)?;
        id.parameters.as_ref().is_none_or(is_null).then_some(hash)
    }
}

impl Algorithm {
    fn of(id: &AlgorithmIdentifier<'_>) -> Option<Self> {
        if id.algorithm == registry::OID_PKCS1_RSASSAPSS {
            return Self::pss(id.parameters.as_ref()?);
        }
        if id.algorithm == registry::OID_SIG_ED25519 {
            return id.parameters.is_none().then_some(Self::Ed25519);
        }
        let others = [
            (registry::OID_PKCS1_SHA256WITHRSA, Self::Pkcs1(Hash::Sha256)),
            (registry::OID_PKCS1_SHA384WITHRSA, Self::Pkcs1(Hash::Sha384)),
            (registry::OID_PKCS1_SHA512WITHRSA, Self::Pkcs1(Hash::Sha512)),
            (registry::OID_SIG_ECDSA_WITH_SHA256, Self::Ecdsa(Hash::Sha256)),
            (registry::OID_SIG_ECDSA_WITH_SHA384, Self::Ecdsa(Hash::Sha384)),
            (registry::OID_SIG_ECDSA_WITH_SHA512, Self::Ecdsa(Hash::Sha512)),
        ];
        others.into_iter().find(|(known, _)| *known == id.algorithm).map(|(_, found)| found)
    }

    /// Go and ring take one form of RSA-PSS: one hash for message and mask, and a salt of its size.
    fn pss(parameters: &Any<'_>) -> Option<Self> {
        let parameters = RsaSsaPssParams::try_from(parameters).ok()?;
        let hash = Hash::of(parameters.hash_algorithm()?)?;
        let mask = parameters.mask_gen_algorithm_raw().filter(|mask| mask.algorithm == MGF1)?;
        let mask_hash = AlgorithmIdentifier::try_from(mask.parameters.clone()?).ok()?;
        let is_usual = Hash::of(&mask_hash) == Some(hash)
            && usize::try_from(parameters.salt_length()) == Ok(hash.algorithm().output_len())
            && parameters.trailer_field() == 1;
        is_usual.then_some(Self::Pss(hash))
    }
}

fn is_null(value: &Any<'_>) -> bool {
    value.tag() == Tag::Null && value.data.is_empty()
}
