//! Any bytes as text that is safe on a terminal and in a page.

use crate::error::{Error, Result};
use bytes::Bytes;

/// Keeps what is printable, doubles backslashes, and writes all other bytes as `\xNN`.
#[must_use]
pub fn escape(bytes: &[u8]) -> String {
    drystone_common::text::escape(bytes)
}

/// Writes each byte as `\xNN`.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    drystone_common::text::hex(bytes)
}

/// The inverse of [`escape`].
///
/// # Errors
/// For a backslash that begins neither `\\` nor `\xNN`.
pub fn unescape(text: &str) -> Result<Vec<u8>> {
    let invalid = || {
        Error::Invalid(
            r"invalid escape sequence: use \xNN for a byte, or \\ for a backslash".to_owned(),
        )
    };
    let digit = |byte: &u8| {
        char::from(*byte).to_digit(16).and_then(|it| u8::try_from(it).ok()).ok_or_else(invalid)
    };
    let mut out = Vec::new();
    let mut rest = text.as_bytes();
    loop {
        let (byte, length) = match rest {
            [] => return Ok(out),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', b'x', high, low, ..] => (digit(high)? << 4 | digit(low)?, 4),
            [b'\\', ..] => return Err(invalid()),
            [byte, ..] => (*byte, 1),
        };
        out.push(byte);
        rest = &rest[length..];
    }
}

/// A key up to its last slash.
#[must_use]
pub fn folder(key: &Bytes) -> Bytes {
    key.slice(..key.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1))
}

/// The longest folder that contains both keys.
pub(crate) fn common_folder(a: &Bytes, b: &[u8]) -> Bytes {
    folder(&a.slice(..a.iter().zip(b).take_while(|(a, b)| a == b).count()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn letters_stay_and_what_is_invisible_is_shown() {
        assert_eq!(
            escape("größe/हिंदी \"\\\n\u{202e}".as_bytes()),
            r#"größe/हिंदी "\\\x0a\xe2\x80\xae"#
        );
    }

    proptest! {
        #[test]
        fn escaped_bytes_come_back(bytes: Vec<u8>, text in r"[\\xa0é]{0,8}") {
            for bytes in [bytes, unescape(&text).unwrap_or(text.into())] {
                prop_assert!(!escape(&bytes).contains(char::is_control));
                prop_assert_eq!(unescape(&escape(&bytes)).unwrap(), bytes);
            }
        }
    }
}
