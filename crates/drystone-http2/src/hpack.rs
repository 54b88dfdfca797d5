//! Header compression (RFC 7541).

mod decode;
mod encode;
mod huffman;
mod static_table;

pub(crate) use decode::Decoder;
pub use encode::HeaderBlock;

/// What a field counts besides its name and value, in the table and in a list of headers.
pub(crate) const FIELD_OVERHEAD_BYTES: usize = 32;
/// The instruction that sets the size of the dynamic table to 0.
pub(crate) const EMPTY_TABLE: u8 = 0x20;
