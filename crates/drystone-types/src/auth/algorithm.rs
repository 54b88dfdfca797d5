//! Signature algorithms of JSON web tokens.

use std::str::FromStr;

macro_rules! algorithms {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
        /// The signature algorithm of a token, with the names of RFC 7518.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Algorithm {
            $($(#[$doc])* $name,)*
        }

        impl Algorithm {
            /// All of them.
            pub const ALL: &[Algorithm] = &[$(Algorithm::$name),*];

            /// The name in a token's header and in `--auth-token`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

algorithms! {
    /// HMAC with SHA-256.
    Hs256 = "HS256";
    /// HMAC with SHA-384.
    Hs384 = "HS384";
    /// HMAC with SHA-512.
    Hs512 = "HS512";
    /// RSA (PKCS #1 v1.5) with SHA-256.
    Rs256 = "RS256";
    /// RSA (PKCS #1 v1.5) with SHA-384.
    Rs384 = "RS384";
    /// RSA (PKCS #1 v1.5) with SHA-512.
    Rs512 = "RS512";
    /// RSA (PSS) with SHA-256.
    Ps256 = "PS256";
    /// RSA (PSS) with SHA-384.
    Ps384 = "PS384";
    /// RSA (PSS) with SHA-512.
    Ps512 = "PS512";
    /// ECDSA over P-256 with SHA-256.
    Es256 = "ES256";
    /// ECDSA over P-384 with SHA-384.
    Es384 = "ES384";
    /// ECDSA over P-521 with SHA-512.
    Es512 = "ES512";
    /// Ed25519.
    EdDsa = "EdDSA";
}

/// An unknown algorithm, or an unsafe one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unsupported token algorithm")]
pub struct UnknownAlgorithm;

impl FromStr for Algorithm {
    type Err = UnknownAlgorithm;

    fn from_str(name: &str) -> Result<Self, UnknownAlgorithm> {
        Self::ALL.iter().copied().find(|known| known.name() == name).ok_or(UnknownAlgorithm)
    }
}
