//! Reads a message into the tree that its JSON would give.

use super::schema::{self, Field, Shape};
use super::special;
use super::wire::{self, Value};
use crate::printable;
use crate::tree::{Entry, Node, NodeCount};
use std::collections::BTreeMap;

/// Each guess may scan the same bytes again.
const GUESS_DEPTH_MAX: usize = 24;

/// Its methods return nothing if the input is damaged or exceeds the limits of a tree.
#[derive(Default)]
pub(super) struct Reader {
    count: NodeCount,
}

/// Orders by name, as `kubectl` does. Unknown fields come last and keep their order.
pub(super) fn sorted(mut entries: Vec<Entry>) -> Node {
    entries.sort_by(|(a, _), (b, _)| match (a.starts_with('#'), b.starts_with('#')) {
        (false, false) => a.cmp(b),
        (a, b) => a.cmp(&b),
    });
    Node::Map(entries)
}

impl Reader {
    pub(super) fn entries<'a>(
        &mut self,
        fields: &[Field],
        message: &'a [u8],
        depth: usize,
    ) -> Option<Vec<Entry<'a>>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (number, value) in wire::fields(message)? {
            self.count.add(depth)?;
            groups.entry(number).or_default().push(value);
        }
        let mut entries = Vec::with_capacity(groups.len());
        for (number, values) in groups {
            let Some(field) = fields.iter().find(|field| field.number == number) else {
                entries.push((format!("#{number}").into(), self.unknown(&values, depth + 1)?));
                continue;
            };
            let is_empty = matches!(values[..], [Value::Varint(0) | Value::Bytes([])]);
            if is_empty && field.shape == Shape::OmitEmpty {
                continue;
            }
            match self.field(field, &values, depth + 1)? {
                Node::Null => {}
                Node::Map(inlined) if field.name.is_empty() => entries.extend(inlined),
                node => entries.push((field.name.into(), node)),
            }
        }
        Some(entries)
    }

    fn field<'a>(&mut self, field: &Field, values: &[Value<'a>], depth: usize) -> Option<Node<'a>> {
        let mut read = |value| self.value(field.type_name, value, depth);
        match (field.shape, values) {
            (Shape::Map, _) => {
                let entries = values.iter().map(|entry| {
                    let [key, value] = wire::numbered(entry.bytes()?)?;
                    // With a damaged length, a key would show the value after it, whose tag is 0x12.
                    let key = key?.string().filter(|key| !key.contains('\x12'))?;
                    Some((key.into(), read(value.unwrap_or(Value::Bytes(&[])))?))
                });
                entries.collect::<Option<_>>().map(Node::Map)
            }
            (Shape::List, _) => {
                values.iter().copied().map(read).collect::<Option<_>>().map(Node::List)
            }
            (_, [value]) => read(*value),
            // Kubernetes never repeats a single field.
            _ => None,
        }
    }

    fn value<'a>(&mut self, type_name: &str, value: Value<'a>, depth: usize) -> Option<Node<'a>> {
        match (schema::message(type_name), value) {
            (Some(fields), Value::Bytes(bytes)) if wire::fields(bytes).is_some() => {
                let mut entries = self.entries(fields, bytes, depth)?;
                let is_wrapper = fields.first().is_some_and(|field| field.name == "=");
                if is_wrapper && entries.iter().all(|(name, _)| name == "=") {
                    return Some(entries.pop().map_or(Node::List(Vec::new()), |(_, node)| node));
                }
                Some(sorted(entries))
            }
            // Alpha versions have changed the types of fields.
            _ => special::read(type_name, value, &mut self.count)
                .or_else(|| self.unknown(&[value], depth)),
        }
    }

    /// Guesses the type, which the wire format does not tell.
    fn unknown<'a>(&mut self, values: &[Value<'a>], depth: usize) -> Option<Node<'a>> {
        Some(match *values {
            [Value::Varint(number)] => Node::number(number),
            [Value::Fixed(bits)] => Node::number(bits),
            [Value::Bytes(bytes)] => {
                let is_message = depth < GUESS_DEPTH_MAX && wire::fields(bytes).is_some();
                match printable::as_text(bytes) {
                    // A line feed is also the tag of field 1.
                    Some(text) if !(is_message && text.starts_with('\n')) => {
                        Node::String(text.into())
                    }
                    _ if is_message => Node::Map(self.entries(&[], bytes, depth)?),
                    _ => Node::Bytes(bytes),
                }
            }
            _ => Node::List(
                values.iter().map(|&value| self.unknown(&[value], depth)).collect::<Option<_>>()?,
            ),
        })
    }
}
