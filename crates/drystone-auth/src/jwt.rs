//! Signed tokens: JSON web tokens (RFC 7519) in the compact form of RFC 7515.
//!
//! Any member that has the key can verify such a token without knowing it before. The algorithm is
//! the configured one, never the token's: a header with another one is refused, and so is `none`.
//! Tokens are not replicated, so signatures need not be equal on all members.

mod key;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use drystone_types::auth::Algorithm;
use key::{SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// Maximum length of a token in bytes; a longer one is refused without parsing it.
pub const JWT_BYTES_MAX: usize = 8 << 10;

/// Why a key or a token is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JwtError {
    /// None of the keys that the algorithm could use was given.
    #[error(
        "no key is set for algorithm {0}: set priv-key to sign and verify tokens, or set pub-key if you only need to verify them"
    )]
    MissingKey(&'static str),
    /// A key cannot be read.
    #[error("{place} is not a valid key for algorithm {algorithm}: {reason}")]
    Key {
        /// `pub-key` or `priv-key`.
        place: &'static str,
        /// The algorithm's name.
        algorithm: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// The public key does not belong to the private key.
    #[error("pub-key does not match priv-key")]
    KeyMismatch,
    /// There is only a public key; clients rely on the text.
    #[error("auth: token signing attempted with verify-only key")]
    VerifyOnly,
    /// The cryptographic library failed to sign.
    #[error("failed to sign the token")]
    Sign,
    /// The token's form, algorithm, signature or validity is wrong.
    #[error("not a valid token: {0}")]
    Invalid(&'static str),
}

/// The content of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The user that it authenticates.
    pub user: String,
    /// The auth revision at which it was created.
    pub revision: u64,
}

/// The header of new tokens. `typ` is for readers that expect it.
#[derive(Serialize)]
struct Written {
    alg: &'static str,
    typ: &'static str,
}

/// The header of received tokens. Other fields are ignored, except `crit`, which lists extensions
/// that a reader must support; none is supported here.
#[derive(Deserialize)]
struct Header {
    alg: String,
    crit: Option<serde_json::Value>,
}

/// The claims of new and received tokens. Times are seconds since 1970; some issuers write
/// fractions.
#[derive(Serialize, Deserialize)]
struct Payload {
    username: String,
    revision: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    exp: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nbf: Option<f64>,
    /// Identifies the password of the login. Tokens from etcd and other issuers lack it.
    #[serde(skip_serializing_if = "Option::is_none")]
    drystone_login: Option<String>,
}

/// Creates and verifies signed tokens.
pub struct Jwt {
    algorithm: Algorithm,
    ttl: Duration,
    signing: Option<SigningKey>,
    verifying: VerifyingKey,
}

/// Shows the algorithm and the TTL, but no key.
impl fmt::Debug for Jwt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jwt")
            .field("algorithm", &self.algorithm)
            .field("ttl", &self.ttl)
            .field("signs", &self.signing.is_some())
            .finish_non_exhaustive()
    }
}

impl Jwt {
    /// Creates an issuer of tokens that use one algorithm and are valid for `ttl`. Keys are in PEM
    /// format, except for HMAC, where the bytes of `private` are the secret. With only `public`,
    /// tokens can be verified but not signed.
    ///
    /// # Errors
    /// [`JwtError`] for keys that are missing, unreadable, of another algorithm, or do not belong
    /// together.
    pub fn new(
        algorithm: Algorithm,
        public: Option<&[u8]>,
        private: Option<&[u8]>,
        ttl: Duration,
    ) -> Result<Self, JwtError> {
        let signing = private.map(|bytes| SigningKey::read(algorithm, bytes)).transpose()?;
        // HMAC has a single secret; a public key is ignored, as in etcd.
        let given = match public {
            Some(bytes) if !key::is_hmac(algorithm) => Some(VerifyingKey::read(algorithm, bytes)?),
            _ => None,
        };
        let derived = signing.as_ref().map(SigningKey::verifying).transpose()?;
        let verifying = match (given, derived) {
            (Some(given), Some(derived)) if given != derived => {
                return Err(JwtError::KeyMismatch);
            }
            (_, Some(key)) | (Some(key), None) => key,
            (None, None) => return Err(JwtError::MissingKey(algorithm.name())),
        };
        Ok(Self { algorithm, ttl, signing, verifying })
    }

    /// A token for `user` at the auth revision `revision`; `now` is the time since 1970.
    ///
    /// # Errors
    /// [`JwtError::VerifyOnly`] without a private key.
    pub fn sign(&self, user: &str, revision: u64, now: Duration) -> Result<String, JwtError> {
        self.sign_login(user, revision, None, now)
    }

    /// [`Jwt::sign`] with a claim that identifies the password of the login, so that a token can end with its password.
    ///
    /// # Errors
    /// Those of [`Jwt::sign`].
    pub fn sign_login(
        &self,
        user: &str,
        revision: u64,
        login: Option<&str>,
        now: Duration,
    ) -> Result<String, JwtError> {
        let key = self.signing.as_ref().ok_or(JwtError::VerifyOnly)?;
        let header = Written { alg: self.algorithm.name(), typ: "JWT" };
        let ends = now.saturating_add(self.ttl).as_secs();
        let mut payload =
            serde_json::json!({ "username": user, "revision": revision, "exp": ends });
        if let Some(login) = login {
            payload["drystone_login"] = login.into();
        }
        let header = serde_json::to_vec(&header).map_err(|_| JwtError::Sign)?;
        let mut token = URL_SAFE_NO_PAD.encode(header);
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(payload.to_string(), &mut token);
        let signature = key.sign(self.algorithm, token.as_bytes()).ok_or(JwtError::Sign)?;
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        Ok(token)
    }

    /// The claims of `token`, if it was signed with our key and is valid at `now`, the time since
    /// 1970. A token without an expiry time never expires: that is the issuer's decision.
    ///
    /// # Errors
    /// [`JwtError::Invalid`], whose text contains nothing of the token.
    pub fn verify(&self, token: &str, now: Duration) -> Result<Claims, JwtError> {
        self.verify_login(token, now).map(|(claims, _)| claims)
    }

    /// [`Jwt::verify`] with the claim of [`Jwt::sign_login`].
    ///
    /// # Errors
    /// Those of [`Jwt::verify`].
    pub fn verify_login(
        &self,
        token: &str,
        now: Duration,
    ) -> Result<(Claims, Option<String>), JwtError> {
        if token.len() > JWT_BYTES_MAX {
            return Err(JwtError::Invalid("the token is too long"));
        }
        let not_jwt = JwtError::Invalid("the token is not in JWT compact form");
        let (signed, signature) = token.rsplit_once('.').ok_or(not_jwt.clone())?;
        let (header, payload) = signed.split_once('.').ok_or(not_jwt.clone())?;
        if payload.contains('.') {
            return Err(not_jwt);
        }
        let header: Header = read(header)?;
        if header.alg != self.algorithm.name() {
            return Err(JwtError::Invalid("the token is signed with a different algorithm"));
        }
        if header.crit.is_some() {
            return Err(JwtError::Invalid("the token uses an unknown extension"));
        }
        let signature = decode(signature)?;
        if !self.verifying.verify(self.algorithm, signed.as_bytes(), &signature) {
            return Err(JwtError::Invalid("the signature is invalid"));
        }
        let payload: Payload = read(payload)?;
        let now = now.as_secs_f64();
        if payload.exp.is_some_and(|ends| now >= ends) {
            return Err(JwtError::Invalid("the token has expired"));
        }
        if payload.nbf.is_some_and(|begins| now < begins) {
            return Err(JwtError::Invalid("the token is not valid yet"));
        }
        Ok((Claims { user: payload.username, revision: payload.revision }, payload.drystone_login))
    }
}

fn decode(part: &str) -> Result<Vec<u8>, JwtError> {
    URL_SAFE_NO_PAD.decode(part).map_err(|_| JwtError::Invalid("the token is not valid Base64"))
}

fn read<T: for<'a> Deserialize<'a>>(part: &str) -> Result<T, JwtError> {
    serde_json::from_slice(&decode(part)?).map_err(|_| JwtError::Invalid("unexpected content"))
}

#[cfg(test)]
mod tests;
