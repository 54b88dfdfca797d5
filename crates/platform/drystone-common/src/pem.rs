//! The only reader of keys, certificates and revocation lists in PEM.
//!
//! It accepts what Go's `encoding/pem` and `crypto/tls` accept, and files as editors and shells save
//! and join them. The parsers of rustls and of the `pem` crate reject Go's header lines or silently skip a
//! damaged section, which would drop a CA or a revocation list.

use crate::text;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
pub use rustls_pki_types::PrivateKeyDer;

const CERTIFICATE: &str = "CERTIFICATE";
const PRIVATE_KEY: &str = "PRIVATE KEY";
const PUBLIC_KEY: &str = "PUBLIC KEY";
const REVOCATION_LIST: &str = "X509 CRL";

/// Why a file cannot be read. No message quotes the file, which may contain a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error(
        "the file mixes encodings, is corrupted, or is UTF-16 without a byte order mark; save it \
         as UTF-8"
    )]
    Encoding,
    #[error("the file has no {0} PEM section")]
    Missing(&'static str),
    #[error("a PEM section has no valid BEGIN line")]
    NoBegin,
    #[error("a PEM section has no END line")]
    NoEnd,
    #[error("a PEM section is not valid Base64")]
    Base64,
    #[error("the file's line breaks were lost; put BEGIN, the data and END on separate lines")]
    OneLine,
    #[error("the file is encrypted; decrypt it with `openssl pkey`")]
    Encrypted,
    #[error("the key is not in PKCS #8, PKCS #1 or SEC 1 format")]
    KeyFormat,
}

/// The certificates of a file, in DER; at least one.
///
/// # Errors
/// The file has none, or one of their sections is damaged.
pub fn certificates(file: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    sections(file, CERTIFICATE, |label| label == CERTIFICATE)
}

/// The revocation lists of a file, in DER; at least one.
///
/// # Errors
/// The file has none, or one of their sections is damaged.
pub fn revocation_lists(file: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    sections(file, REVOCATION_LIST, |label| label == REVOCATION_LIST)
}

/// The first private key of a file. As in Go, its content determines the format. The label does not,
/// because many programs write the wrong one.
///
/// # Errors
/// The file has no private key, or the key is damaged or encrypted.
pub fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, Error> {
    let key = sections(file, PRIVATE_KEY, |label| label.ends_with(PRIVATE_KEY))?.swap_remove(0);
    PrivateKeyDer::try_from(key).map_err(|_| {
        // OpenSSL writes this word in the label or in a header line.
        let is_encrypted = decode(file).is_ok_and(|text| text.contains("ENCRYPTED"));
        if is_encrypted { Error::Encrypted } else { Error::KeyFormat }
    })
}

/// The first public key or certificate of a file, in DER. The caller tries each format.
///
/// # Errors
/// The file has neither, or one of their sections is damaged.
pub fn public_key(file: &[u8]) -> Result<Vec<u8>, Error> {
    let is_public = |label: &str| label.ends_with(PUBLIC_KEY) || label == CERTIFICATE;
    Ok(sections(file, "PUBLIC KEY or CERTIFICATE", is_public)?.swap_remove(0))
}

fn decode(file: &[u8]) -> Result<String, Error> {
    // Comments between the sections may be in any encoding.
    let text = text::decode(file).unwrap_or_else(|_| String::from_utf8_lossy(file).into_owned());
    // Two dashes of UTF-16 read as UTF-8, and the other way round.
    if text.contains("-\0-\0") || text.contains('\u{2d2d}') {
        return Err(Error::Encoding);
    }
    // `cat` leaves byte order marks between files, and no line end if a file had none.
    Ok(text.replace(text::BYTE_ORDER_MARK, "").replace("----------BEGIN ", "-----\n-----BEGIN "))
}

/// The contents of the sections with a wanted label; at least one. Errors call them `name`.
fn sections(
    file: &[u8],
    name: &'static str,
    is_wanted: fn(&str) -> bool,
) -> Result<Vec<Vec<u8>>, Error> {
    let text = decode(file)?;
    let mut found = Vec::new();
    let mut open: Option<String> = None;

    for line in text.split(['\r', '\n']).map(str::trim) {
        let marks = |start| {
            let label = line.strip_prefix(start).and_then(|rest| rest.strip_suffix("-----"));
            label.is_some_and(is_wanted)
        };

        if line.starts_with("-----BEGIN ") && line.contains("-----END ") {
            return Err(Error::OneLine);
        } else if marks("-----BEGIN ") {
            if open.replace(String::new()).is_some() {
                return Err(Error::NoEnd);
            }
        } else if marks("-----END ") {
            let data = open.take().ok_or(Error::NoBegin)?;
            found.push(STANDARD.decode(data).map_err(|_| Error::Base64)?);
        } else if let Some(data) = &mut open {
            let is_header = data.is_empty() && line.contains(':');
            if !is_header {
                data.extend(line.split_whitespace());
            }
        }
    }

    match open {
        Some(_) => Err(Error::NoEnd),
        None if found.is_empty() => Err(Error::Missing(name)),
        None => Ok(found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The beginnings of keys in PKCS #8, PKCS #1 and SEC 1.
    const KEYS: [&[u8]; 3] =
        [b"\x30\x05\x02\x01\0\x30\0", b"\x30\x03\x02\x01\0", b"\x30\x03\x02\x01\x01"];

    fn section(label: &str, headers: &str, content: &[u8]) -> String {
        let data = STANDARD.encode(content);
        format!("-----BEGIN {label}-----\n{headers}{data}\n-----END {label}-----\n")
    }

    #[test]
    fn the_content_of_a_key_determines_its_format() {
        let before = section("EC PARAMETERS", "", b"a") + &section(CERTIFICATE, "", b"b");
        for prefix in ["", "RSA ", "EC ", "ECDSA ", "ED25519 ", "ENCRYPTED "] {
            for headers in ["", "Comment: a\n\n", "A: b\nC: d\n"] {
                let keys = KEYS.map(|key| {
                    let own = section(&format!("{prefix}PRIVATE KEY"), headers, key);
                    private_key(format!("{before}{own}").as_bytes()).unwrap()
                });
                use PrivateKeyDer::{Pkcs1, Pkcs8, Sec1};
                assert!(matches!(keys, [Pkcs8(_), Pkcs1(_), Sec1(_)]), "{prefix}{headers}");
            }
        }
    }

    #[test]
    fn a_damaged_section_is_never_skipped() {
        let whole = section(CERTIFICATE, "", b"abc");
        for (damaged, error) in [
            (whole[1..].to_owned(), Error::NoBegin),
            (whole[..32].to_owned() + "\n", Error::NoEnd),
            (whole.replace("YWJj", "YW*j"), Error::Base64),
            (whole.trim_end().replace('\n', " ") + "\n", Error::OneLine),
        ] {
            for file in [format!("{whole}{damaged}"), format!("{damaged}{whole}")] {
                assert_eq!(certificates(file.as_bytes()), Err(error), "{file}");
            }
        }
    }

    #[test]
    fn an_encrypted_key_is_reported_as_such() {
        for (label, headers, error) in [
            ("ENCRYPTED PRIVATE KEY", "", Error::Encrypted),
            ("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: A,0\n\n", Error::Encrypted),
            ("OPENSSH PRIVATE KEY", "", Error::KeyFormat),
        ] {
            assert_eq!(private_key(section(label, headers, b"noise").as_bytes()), Err(error));
        }
    }

    proptest! {
        #[test]
        fn any_content_comes_back_and_no_bytes_cause_a_panic(bytes: Vec<u8>) {
            let file = section(CERTIFICATE, "", &bytes);
            prop_assert_eq!(certificates(file.as_bytes()), Ok(vec![bytes.clone()]));
            prop_assert!(private_key(&bytes).is_err());
        }
    }
}
