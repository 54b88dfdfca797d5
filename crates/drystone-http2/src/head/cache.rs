//! Recognises headers that a connection has received before.
//!
//! While the dynamic table is unchanged, the bytes of the block are enough. But grpc-go adds each
//! call's timeout to the table, so none of its blocks are equal. These are decoded, and recognised by
//! their other fields.

use super::Head;
use crate::hpack::{Decoder, FIELD_OVERHEAD_BYTES};
use crate::{Error, ErrorCode, Timeout};
use std::collections::VecDeque;

/// Total size of the cached headers, as the protocol counts it: about sixteen usual requests.
const CACHED_BYTES_MAX: usize = 8 << 10;
/// Larger headers are not cached.
const ENTRY_BYTES_MAX: usize = CACHED_BYTES_MAX / 4;

const INVALID: Error = ErrorCode::Compression.because("a header block cannot be decoded");

/// The result of decoding a request's headers.
#[derive(Clone, Debug)]
pub(crate) enum Decoded<H> {
    Request { head: H, timeout: Option<Timeout>, content_length: Option<u64> },
    TooLarge,
    Malformed,
}

/// Names and values in one buffer, each after its length.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Fields(Vec<u8>);

impl Fields {
    fn push(&mut self, name: &[u8], value: &[u8]) {
        for part in [name, value] {
            self.0.extend_from_slice(&part.len().to_ne_bytes());
            self.0.extend_from_slice(part);
        }
    }

    fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = self.0.as_slice();
        let mut part = move || {
            let (length, after) = rest.split_first_chunk()?;
            rest = after;
            rest.split_off(..usize::from_ne_bytes(*length))
        };
        std::iter::from_fn(move || Some((part()?, part()?)))
    }
}

#[derive(Debug)]
struct Entry<H> {
    fields: Fields,
    bytes: usize,
    head: H,
    content_length: Option<u64>,
    /// The last block with these fields that did not change the table.
    block: Option<Block>,
}

#[derive(Debug)]
struct Block {
    bytes: Vec<u8>,
    table_version: u64,
    timeout: Option<Timeout>,
}

impl<H: Clone> Entry<H> {
    fn request(&self, timeout: Option<Timeout>) -> Decoded<H> {
        Decoded::Request { head: self.head.clone(), timeout, content_length: self.content_length }
    }
}

/// Decodes the header blocks of one connection.
#[derive(Debug)]
pub(crate) struct HeadCache<H> {
    decoder: Decoder,
    header_bytes_max: usize,
    /// The newest first.
    entries: VecDeque<Entry<H>>,
}

impl<H: Clone> HeadCache<H> {
    pub(crate) fn new(header_bytes_max: usize) -> Self {
        Self { decoder: Decoder::new(), header_bytes_max, entries: VecDeque::new() }
    }

    /// Decodes the headers of a request. Calls `convert` if they are new.
    pub(crate) fn request(
        &mut self,
        block: &[u8],
        convert: impl FnOnce(Head) -> H,
    ) -> Result<Decoded<H>, Error> {
        let table_version = self.decoder.version();
        for entry in &self.entries {
            if let Some(known) = &entry.block
                && known.table_version == table_version
                && known.bytes == block
            {
                return Ok(entry.request(known.timeout));
            }
        }
        let mut fields = Fields(Vec::with_capacity(512));
        let mut bytes = 0_usize;
        let mut timeout = None;
        let mut is_misordered = false;
        let decoded = self.decoder.decode(block, |name, value| {
            bytes = bytes.saturating_add(name.len() + value.len() + FIELD_OVERHEAD_BYTES);
            is_misordered |= timeout.is_some() && name.starts_with(b":");
            if timeout.is_none()
                && name == Timeout::NAME.as_bytes()
                && let Some(valid) = Timeout::parse(value)
            {
                timeout = Some(valid);
            } else if bytes <= self.header_bytes_max {
                fields.push(name, value);
            }
        });
        decoded.ok_or(INVALID)?;
        if bytes > self.header_bytes_max {
            return Ok(Decoded::TooLarge);
        }
        if is_misordered {
            return Ok(Decoded::Malformed);
        }
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.fields == fields) {
            if self.decoder.version() == table_version && block.len() <= bytes {
                entry.block = Some(Block { bytes: block.to_vec(), table_version, timeout });
            }
            return Ok(entry.request(timeout));
        }
        let Some(head) = Head::parse(fields.iter(), bytes) else { return Ok(Decoded::Malformed) };
        let content_length = head.content_length;
        let entry = Entry { fields, bytes, head: convert(head), content_length, block: None };
        let request = entry.request(timeout);
        self.insert(entry);
        Ok(request)
    }

    fn insert(&mut self, mut entry: Entry<H>) {
        if entry.bytes > ENTRY_BYTES_MAX {
            return;
        }
        entry.fields.0.shrink_to_fit();
        self.entries.push_front(entry);
        let mut bytes = 0;
        self.entries.retain(|entry| {
            bytes += entry.bytes;
            bytes <= CACHED_BYTES_MAX
        });
    }

    /// Decodes a block only for its effect on the table. True if it has no pseudo-header.
    pub(crate) fn skip(&mut self, block: &[u8]) -> Result<bool, Error> {
        let mut is_plain = true;
        self.decoder.decode(block, |name, _| is_plain &= !name.starts_with(b":")).ok_or(INVALID)?;
        Ok(is_plain)
    }
}
