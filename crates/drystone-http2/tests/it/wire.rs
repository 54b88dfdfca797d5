//! Frames and header blocks as a client writes them.

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const END_STREAM: u8 = 1;
pub(crate) const END_HEADERS: u8 = 4;

/// `POST`, `http` and the path `/`.
pub(crate) const POST: &[u8] = b"\x83\x86\x84";

pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let [.., a, b, c] = payload.len().to_be_bytes();
    [&[a, b, c, kind, flags][..], &stream.to_be_bytes(), payload].concat()
}

pub(crate) fn hello() -> Vec<u8> {
    [&drystone_http2::PREFACE[..], &frame(SETTINGS, 0, 0, &[])].concat()
}

/// A field with a short name and value.
pub(crate) fn field(name: &str, value: &str, is_added_to_table: bool) -> Vec<u8> {
    let string = |text: &str| [&text.len().to_le_bytes()[..1], text.as_bytes()].concat();
    [vec![if is_added_to_table { 0x40 } else { 0 }], string(name), string(value)].concat()
}
