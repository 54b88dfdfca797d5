//! Reads PEM files as editors and shells save and join them.
//!
//! rustls' parser silently skips a section whose first line does not begin with `-----BEGIN`. That
//! would drop a CA or a CRL, so the lines are tidied first.

use crate::Error;
use drystone_types::text;
use rustls::pki_types::pem::{self, PemObject};
use std::path::Path;

/// The sections of one kind; at least one. `label` is their usual name in PEM, and errors say that
/// the file contains `missing`. They quote nothing, because the file may hold a key.
pub(crate) fn sections<T: PemObject>(
    path: &Path,
    bytes: &[u8],
    label: &str,
    missing: &'static str,
) -> Result<Vec<T>, Error> {
    let refused = |reason: String| Error::Content { path: path.to_owned(), what: missing, reason };
    // Comments between the sections may be in any encoding.
    let text = text::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned());
    // Two dashes of UTF-16 read as UTF-8, and the other way round.
    if text.contains("-\0-\0") || text.contains('\u{2d2d}') {
        let reason = "the file mixes encodings, is corrupted, or is UTF-16 without a byte order \
                      mark; save it as UTF-8";
        return Err(refused(reason.to_owned()));
    }
    // `cat` leaves byte order marks between files, and no line end if a file had none.
    let text = text.replace('\u{feff}', "").replace("----------BEGIN ", "-----\n-----BEGIN ");
    let lines: Vec<&str> = text.split(['\r', '\n']).map(str::trim).collect();
    let last_line = format!("-----END {label}-----");
    let ends = lines.iter().filter(|line| **line == last_line).count();
    let all: Result<Vec<T>, _> = T::pem_slice_iter(lines.join("\n").as_bytes()).collect();
    let reason = match all {
        Ok(all) if !all.is_empty() && all.len() >= ends => return Ok(all),
        _ if text.contains("ENCRYPTED") => {
            "the file is encrypted; decrypt it with `openssl pkey`".into()
        }
        Ok(_) if ends == 0 => format!("the file has no {label} PEM section"),
        Ok(_) => format!("a {label} PEM section has no valid BEGIN line"),
        Err(pem::Error::MissingSectionEnd { .. }) => "a PEM section has no END line".into(),
        Err(pem::Error::IllegalSectionStart { .. }) => "a BEGIN line is malformed".into(),
        Err(_) => "a PEM section is not valid Base64".into(),
    };
    Err(refused(reason))
}
