//! The checksum of a request's or response's body. It is a header, which etcd ignores.

use crate::headers::{CHECKSUM, text, value};
use http::HeaderMap;

/// The text with which a damaged message is refused. Such a message has had no effect.
pub(crate) const MISMATCH: &str = "the message does not match its checksum";

/// The checksum in its form in headers.
fn of(bytes: &[u8]) -> String {
    format!("{:08x}", crc32c::crc32c(bytes))
}

pub(crate) fn add(headers: &mut HeaderMap, body: &[u8]) {
    headers.insert(CHECKSUM, value(&of(body)));
}

/// True also if there is no checksum.
pub(crate) fn matches(headers: &HeaderMap, body: &[u8]) -> bool {
    !headers.contains_key(CHECKSUM) || text(headers, &CHECKSUM) == of(body)
}
