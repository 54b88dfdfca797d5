//! The subset of protobuf's encoding that the records need.

use drystone_types::varint;

const VARINT: u64 = 0;
const BYTES: u64 = 2;

/// Writes fields in the order of the calls; numbers and bytes that are zero or empty are left out,
/// elements never.
#[derive(Debug, Default)]
pub(super) struct Writer(pub(super) Vec<u8>);

impl Writer {
    pub(super) fn number(&mut self, field: u64, value: u64) {
        if value != 0 {
            varint::put(&mut self.0, field << 3 | VARINT);
            varint::put(&mut self.0, value);
        }
    }

    pub(super) fn bytes(&mut self, field: u64, value: &[u8]) {
        if !value.is_empty() {
            self.element(field, value);
        }
    }

    /// An element of a repeated field, or a message, which are written even when empty.
    pub(super) fn element(&mut self, field: u64, value: &[u8]) {
        varint::put(&mut self.0, field << 3 | BYTES);
        varint::put(&mut self.0, value.len() as u64);
        self.0.extend_from_slice(value);
    }
}
