//! Decodes header blocks, and keeps the dynamic table.

use super::static_table::STATIC_TABLE;
use super::{FIELD_OVERHEAD_BYTES, huffman};
use std::collections::VecDeque;

/// The size of the dynamic table: the protocol's default.
const TABLE_BYTES_MAX: usize = 4096;

#[derive(Debug)]
struct Field {
    /// The name, followed by the value.
    bytes: Vec<u8>,
    name_bytes: usize,
}

impl Field {
    fn parts(&self) -> (&[u8], &[u8]) {
        self.bytes.split_at(self.name_bytes)
    }

    fn size(&self) -> usize {
        self.bytes.len() + FIELD_OVERHEAD_BYTES
    }
}

/// The decoder of one connection.
#[derive(Debug)]
pub(crate) struct Decoder {
    /// The newest field first.
    table: VecDeque<Field>,
    bytes: usize,
    bytes_max: usize,
    version: u64,
}

impl Decoder {
    pub(crate) fn new() -> Self {
        Self { table: VecDeque::new(), bytes: 0, bytes_max: TABLE_BYTES_MAX, version: 0 }
    }

    /// Counts the changes of the table. With the same version, the same block has the same fields.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Calls `visit` with each name and value; `None` if the block is invalid.
    pub(crate) fn decode(
        &mut self,
        mut block: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]),
    ) -> Option<()> {
        let block = &mut block;
        while let Some(0x20..0x40) = block.first() {
            self.bytes_max = integer(block, 5).filter(|bytes| *bytes <= TABLE_BYTES_MAX)?;
            self.evict();
        }
        let mut name_buffer = Vec::new();
        let mut value_buffer = Vec::new();
        while let Some(first) = block.first() {
            let (index_bits, is_added) = match first {
                0x80.. => {
                    let (name, value) = self.field(integer(block, 7)?)?;
                    visit(name, value);
                    continue;
                }
                0x40.. => (6, true),
                // The table's size may change only before the first field.
                0x20.. => return None,
                _ => (4, false),
            };
            let name = match integer(block, index_bits)? {
                0 => string(block, &mut name_buffer)?,
                index => self.field(index)?.0,
            };
            let value = string(block, &mut value_buffer)?;
            visit(name, value);
            if is_added {
                let field = Field { bytes: [name, value].concat(), name_bytes: name.len() };
                self.bytes += field.size();
                self.table.push_front(field);
                self.evict();
            }
        }
        Some(())
    }

    fn field(&self, index: usize) -> Option<(&[u8], &[u8])> {
        let position = index.checked_sub(1)?;
        match STATIC_TABLE.get(position) {
            Some((name, value)) => Some((name.as_bytes(), value.as_bytes())),
            None => self.table.get(position - STATIC_TABLE.len()).map(Field::parts),
        }
    }

    /// Completes a change of the table.
    fn evict(&mut self) {
        self.version += 1;
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.table.pop_back()
        {
            self.bytes -= oldest.size();
        }
    }
}

/// Takes an integer that begins in the low `bits` of the first byte.
fn integer(block: &mut &[u8], bits: u32) -> Option<usize> {
    let mask = (1 << bits) - 1;
    let mut number = usize::from(*block.split_off_first()?) & mask;
    if number < mask {
        return Some(number);
    }
    // No valid index or length needs more bytes.
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Takes a string. A compressed one is decoded into `buffer`.
fn string<'a, 'b: 'a>(block: &mut &'b [u8], buffer: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    let is_compressed = *block.first()? >= 0x80;
    let length = integer(block, 7)?;
    let bytes = block.split_off(..length)?;
    if !is_compressed {
        return Some(bytes);
    }
    buffer.clear();
    buffer.reserve(2 * length);
    huffman::decode(bytes, buffer)?;
    Some(buffer)
}
