//! Binary output as text, in which ids can be hidden.

use prost::encoding::{WireType, decode_key, decode_varint};

/// The fields of an encoded message with their numbers; `None` if the bytes are no message. A field
/// that can be read as a message is shown as one, unless it is printable.
pub(super) fn fields(mut bytes: &[u8]) -> Option<String> {
    let mut text = String::new();
    while !bytes.is_empty() {
        let (number, kind) = decode_key(&mut bytes).ok()?;
        let varint = decode_varint(&mut bytes).ok()?;
        text += &match kind {
            WireType::Varint => format!("{number}:{varint} "),
            WireType::LengthDelimited => {
                let value = bytes.split_off(..usize::try_from(varint).ok()?)?;
                let nested = is_binary(value).then(|| fields(value)).flatten();
                format!(
                    "{number}:({}) ",
                    nested.unwrap_or_else(|| value.escape_ascii().to_string())
                )
            }
            _ => return None,
        };
    }
    Some(text)
}

pub(crate) fn is_binary(bytes: &[u8]) -> bool {
    bytes.iter().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace())
}
