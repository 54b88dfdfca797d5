//! Passwords: bcrypt hashes, as in etcd.
//!
//! The member that receives a password hashes it before anything is proposed, so it is neither in
//! the log nor sent to other members. The proposal contains the bcrypt string in base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
pub use drystone_types::auth::{COST_MAX, COST_MIN};

/// Bytes of a password that bcrypt uses; a longer one is refused instead of truncated.
pub const PASSWORD_BYTES_MAX: usize = 72;
/// The highest hash cost that is checked, unless a higher cost is configured (2^16 rounds take a
/// few seconds). Without a limit, checking a hash supplied by a client could take days.
pub const COMPARE_COST_MAX: u32 = 16;

/// Why a password cannot be hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PasswordError {
    /// Longer than [`PASSWORD_BYTES_MAX`]; clients rely on the text.
    #[error("bcrypt: password length exceeds 72 bytes")]
    TooLong,
    /// The cost is not between [`COST_MIN`] and [`COST_MAX`].
    #[error("bcrypt: cost {0} is outside allowed inclusive range 4..31")]
    Cost(u32),
}

/// Hashes `password` with 2^`cost` rounds and `salt`, which must be random, and returns the bytes
/// of a bcrypt string. Takes tens of milliseconds or more, so do not call it on a thread that
/// others wait for.
///
/// # Errors
/// [`PasswordError`] for a password that is too long and for a cost that bcrypt does not support.
pub fn hash_password(password: &[u8], cost: u32, salt: [u8; 16]) -> Result<Vec<u8>, PasswordError> {
    if password.len() > PASSWORD_BYTES_MAX {
        return Err(PasswordError::TooLong);
    }
    let parts =
        bcrypt::hash_with_salt(password, cost, salt).map_err(|_| PasswordError::Cost(cost))?;
    Ok(parts.format_for_version(bcrypt::Version::TwoA).into_bytes())
}

/// True when `hash`, the bytes of a bcrypt string, belongs to `password`. A hash with more than
/// 2^`cost_max` rounds, and invalid bytes, match nothing.
#[must_use]
pub fn password_matches(password: &[u8], hash: &[u8], cost_max: u32) -> bool {
    // A password longer than bcrypt uses was never hashed here, but may have been elsewhere.
    is_comparable(hash, cost_max)
        && bcrypt::verify(password, &String::from_utf8_lossy(hash)).unwrap_or(false)
}

/// False if [`password_matches`] returns at once, without running bcrypt.
#[must_use]
pub fn is_comparable(hash: &[u8], cost_max: u32) -> bool {
    let parts = std::str::from_utf8(hash).ok().and_then(|it| it.parse::<bcrypt::HashParts>().ok());
    parts.is_some_and(|parts| (COST_MIN..=cost_max.min(COST_MAX)).contains(&parts.get_cost()))
}

/// A hash as contained in a proposal: base64 of the bcrypt string.
#[must_use]
pub fn encode_hash(hash: &[u8]) -> String {
    STANDARD.encode(hash)
}

/// The hash in a proposal; `None` when it is not base64.
#[must_use]
pub fn decode_hash(encoded: &str) -> Option<Vec<u8>> {
    STANDARD.decode(encoded).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Output of Go's `bcrypt.GenerateFromPassword`; this one is of OpenBSD's test vectors.
    const KNOWN: &[u8] = b"$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";

    #[test]
    fn a_hash_matches_its_password_only() {
        for password in [&b""[..], b"a", b"sea salt \0 and more", &[0xff; 72]] {
            let hash = hash_password(password, 4, [7; 16]).unwrap();
            assert!(hash.starts_with(b"$2a$04$"), "{hash:?}");
            assert_eq!(hash.len(), 60);
            assert!(password_matches(password, &hash, COMPARE_COST_MAX));
            assert!(!password_matches(b"another", &hash, COMPARE_COST_MAX));
            let again = hash_password(password, 4, [8; 16]).unwrap();
            assert_ne!(hash, again, "the salt is part of it");
        }
    }

    #[test]
    fn hashes_of_other_programs_are_understood() {
        assert!(password_matches(b"U*U", KNOWN, COMPARE_COST_MAX));
        assert!(!password_matches(b"U*V", KNOWN, COMPARE_COST_MAX));
    }

    #[test]
    fn a_password_that_would_be_cut_is_refused_with_etcds_text() {
        let error = hash_password(&[b'x'; 73], 4, [0; 16]).unwrap_err();
        assert_eq!(error.to_string(), "bcrypt: password length exceeds 72 bytes");
        assert_eq!(hash_password(b"x", 3, [0; 16]), Err(PasswordError::Cost(3)));
        assert_eq!(hash_password(b"x", 32, [0; 16]), Err(PasswordError::Cost(32)));
    }

    #[test]
    fn a_hash_that_would_take_days_matches_nothing_at_once() {
        let costly = String::from_utf8_lossy(KNOWN).replace("$05$", "$31$");
        assert!(!password_matches(b"U*U", costly.as_bytes(), COMPARE_COST_MAX));
    }

    #[test]
    fn bytes_that_are_no_hash_match_nothing() {
        for hash in [&b""[..], b"plain", &[0xff; 60], &KNOWN[..59], &[b'$'; 60], b"$2a$99$"] {
            assert!(!password_matches(b"", hash, COST_MAX));
        }
    }

    #[test]
    fn a_hash_travels_in_base64() {
        assert_eq!(decode_hash(&encode_hash(KNOWN)).as_deref(), Some(KNOWN));
        assert_eq!(decode_hash("not base64!"), None);
    }
}
