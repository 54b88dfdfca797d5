//! Scalars, and the messages that have a `MarshalJSON` of their own in Go.

use super::wire::{self, Value};
use crate::json;
use crate::tree::{Node, NodeCount};

/// Returns nothing if the value is not of that type.
pub(super) fn read<'a>(
    type_name: &str,
    value: Value<'a>,
    count: &mut NodeCount,
) -> Option<Node<'a>> {
    Some(match (type_name, value) {
        ("int", Value::Varint(number)) => Node::number(number),
        ("bool", Value::Varint(number)) => Node::Bool(number != 0),
        ("float", Value::Fixed(bits)) => {
            Node::number(serde_json::Number::from_f64(f64::from_bits(bits))?)
        }
        ("string", Value::Bytes(bytes)) => Node::String(String::from_utf8_lossy(bytes)),
        ("bytes", Value::Bytes(bytes)) => Node::Bytes(bytes),
        ("time" | "microtime" | "json", Value::Bytes([])) => Node::Null,
        ("time", Value::Bytes(bytes)) => timestamp(bytes, false)?,
        ("microtime", Value::Bytes(bytes)) => timestamp(bytes, true)?,
        ("quantity", Value::Bytes(bytes)) => {
            let [text] = wire::numbered(bytes)?;
            Node::String(text?.string()?.into())
        }
        ("intorstring", Value::Bytes(bytes)) => match wire::numbered(bytes)? {
            [Some(Value::Varint(1)), _, text] => Node::String(text?.string()?.into()),
            [_, number, _] => Node::number(number?.integer()?),
        },
        ("json", Value::Bytes(bytes)) => {
            let [raw] = wire::numbered(bytes)?;
            let tree = raw?.string().and_then(|text| json::read(text, count));
            tree.unwrap_or(Node::Bytes(raw?.bytes()?))
        }
        _ => return None,
    })
}

fn timestamp(message: &[u8], has_micros: bool) -> Option<Node<'static>> {
    let [seconds, nanos] =
        wire::numbered(message)?.map(|part| part.map_or(Some(0), Value::integer));
    let at = chrono::DateTime::from_timestamp(seconds?, 0)?.format("%Y-%m-%dT%H:%M:%S");
    let fraction = if has_micros { format!(".{:06}", nanos? / 1000) } else { String::new() };
    Some(Node::String(format!("{at}{fraction}Z").into()))
}
