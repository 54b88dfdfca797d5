//! Reads and writes the fields of a protobuf message without its schema. Errors are texts for messages.

use crate::varint;

const CUT: &str = "a protobuf field is truncated";

/// A field's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// A varint, without bits above the 64th.
    Number(u64),
    /// Bytes, a string or a message.
    Bytes(&'a [u8]),
    /// Four or eight bytes, which etcd's messages do not have.
    Fixed,
}

/// Reads a field's number and value from the front of `bytes`, and advances `bytes` past the field.
#[inline]
pub fn take<'a>(bytes: &mut &'a [u8]) -> Result<(u64, Value<'a>), &'static str> {
    let tag = number(bytes)?;
    Ok((tag >> 3, take_value(bytes, tag & 7)?))
}

/// The fields of a message. An error is the last item.
#[inline]
pub fn iter(mut message: &[u8]) -> impl Iterator<Item = Result<(u64, Value<'_>), &'static str>> {
    std::iter::from_fn(move || {
        if message.is_empty() {
            return None;
        }
        Some(take(&mut message).inspect_err(|_| message = &[]))
    })
}

/// Like [`take`], after the field's tag.
#[inline]
pub fn take_value<'a>(bytes: &mut &'a [u8], wire_type: u64) -> Result<Value<'a>, &'static str> {
    let length = match wire_type {
        0 => return number(bytes).map(Value::Number),
        1 => 8,
        2 => usize::try_from(number(bytes)?).map_err(|_| CUT)?,
        5 => 4,
        _ => return Err("a protobuf field has an unknown wire type"),
    };
    let taken = bytes.split_off(..length).ok_or(CUT)?;
    Ok(if wire_type == 2 { Value::Bytes(taken) } else { Value::Fixed })
}

/// Appends a numeric field, unless it is zero.
pub fn put_number(out: &mut Vec<u8>, field: u64, value: u64) {
    if value != 0 {
        varint::put(out, field << 3);
        varint::put(out, value);
    }
}

/// Appends a field of bytes or text, unless it is empty.
pub fn put_bytes(out: &mut Vec<u8>, field: u64, value: &[u8]) {
    if !value.is_empty() {
        varint::put(out, field << 3 | 2);
        varint::put(out, value.len() as u64);
        out.extend_from_slice(value);
    }
}

#[inline]
fn number(bytes: &mut &[u8]) -> Result<u64, &'static str> {
    let is_short = bytes.len() < varint::BYTES_MAX;
    varint::take_truncating(bytes).ok_or(if is_short {
        CUT
    } else {
        "a protobuf varint is too long"
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_wire_type_is_read_and_its_prefixes_are_cut() {
        let cases: [(&[u8], _); 4] = [
            (&[0x08, 0xac, 0x02], (1, Value::Number(300))),
            (&[0x11, 0, 0, 0, 0, 0, 0, 0, 0], (2, Value::Fixed)),
            (&[0x1a, 2, b'a', b'b'], (3, Value::Bytes(b"ab"))),
            (&[0x25, 0, 0, 0, 0], (4, Value::Fixed)),
        ];
        for (mut bytes, field) in cases {
            for cut in 0..bytes.len() {
                assert_eq!(take(&mut &bytes[..cut]), Err(CUT));
            }
            assert_eq!(take(&mut bytes), Ok(field));
            assert!(bytes.is_empty());
        }
    }

    #[test]
    fn groups_and_long_numbers_are_refused() {
        assert_eq!(take(&mut &[0x0b][..]), Err("a protobuf field has an unknown wire type"));
        assert_eq!(take(&mut &[0x80; 10][..]), Err("a protobuf varint is too long"));
    }
}
