//! Encodes header blocks.

use super::static_table::STATIC_TABLE;
use http::{HeaderMap, StatusCode};

/// Encoded headers or trailers of a response.
///
/// A block does not use the dynamic table, so it can be sent any number of times on any connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderBlock(pub(crate) Vec<u8>);

impl HeaderBlock {
    /// The headers of a response with this status.
    #[must_use]
    pub fn response(status: StatusCode) -> Self {
        let mut block = Self(Vec::with_capacity(64));
        block.field(":status", status.as_str().as_bytes());
        block
    }

    /// The trailers of a response.
    #[must_use]
    pub fn trailers(trailers: &HeaderMap) -> Self {
        Self(Vec::with_capacity(16)).with(trailers)
    }

    /// Adds headers, except those that only HTTP/1 allows.
    #[must_use]
    pub fn with(mut self, headers: &HeaderMap) -> Self {
        for (name, value) in headers {
            if !crate::head::is_of_http1(name.as_ref()) {
                self.field(name.as_str(), value.as_bytes());
            }
        }
        self
    }

    fn field(&mut self, name: &str, value: &[u8]) {
        match STATIC_TABLE.iter().position(|(known, _)| *known == name) {
            Some(at) if STATIC_TABLE[at].1.as_bytes() == value => {
                return self.integer(0x80, 0x7f, at + 1);
            }
            Some(at) => self.integer(0, 0x0f, at + 1),
            None => {
                self.0.push(0);
                self.string(name.as_bytes());
            }
        }
        self.string(value);
    }

    fn string(&mut self, bytes: &[u8]) {
        self.integer(0, 0x7f, bytes.len());
        self.0.extend_from_slice(bytes);
    }

    /// Appends an integer that begins in the bits `mask` of a byte with `flags`.
    fn integer(&mut self, flags: u8, mask: u8, number: usize) {
        let low_byte = |number: usize| number.to_le_bytes()[0];
        let Some(mut rest) = number.checked_sub(usize::from(mask)) else {
            return self.0.push(flags | low_byte(number));
        };
        self.0.push(flags | mask);
        while rest >= 0x80 {
            self.0.push(low_byte(rest) | 0x80);
            rest >>= 7;
        }
        self.0.push(low_byte(rest));
    }
}
