//! Builds values from the parser's events.

use crate::events::{Event, Events, Kind};
use crate::{Error, Node, Value};
use std::collections::BTreeMap;

/// Limits the stack, and also libyaml's time, which is quadratic in the depth.
const DEPTH_MAX: usize = 128;
/// Limits the copies for anchors and aliases, with which a small text can expand without bound.
const COPIED_BYTES_MAX: usize = 16 << 20;

/// The documents of a text, up to and including the first one with an error.
pub fn documents(text: &str) -> impl Iterator<Item = Result<Node, Error>> {
    let mut builder =
        Builder { events: Events::new(text), anchors: BTreeMap::new(), copied_bytes: 0 };
    let mut has_failed = false;

    std::iter::from_fn(move || {
        if has_failed {
            return None;
        }
        let document = builder.document().transpose()?;
        has_failed = document.is_err();
        Some(document)
    })
}

struct Builder<'a> {
    events: Events<'a>,
    anchors: BTreeMap<String, Node>,
    copied_bytes: usize,
}

impl Builder<'_> {
    /// A document has exactly one value, so only the end of the text gives `None`.
    fn document(&mut self) -> Result<Option<Node>, Error> {
        Ok(self.children(0)?.pop())
    }

    /// The values up to the next end.
    fn children(&mut self, depth: usize) -> Result<Vec<Node>, Error> {
        let mut children = Vec::new();
        loop {
            let Event { kind, line, anchor, tag } = self.events.next()?;
            let value = match kind {
                Kind::Start => continue,
                Kind::End => return Ok(children),
                Kind::Alias => {
                    children.push(self.alias(&anchor.unwrap_or_default(), line, depth)?);
                    continue;
                }
                Kind::Scalar { text, is_plain: true } => Value::Plain(text),
                Kind::Scalar { text, is_plain: false } => Value::Quoted(text),
                Kind::List | Kind::Map if depth == DEPTH_MAX => return Err(too_deep(line)),
                Kind::List => Value::List(self.children(depth + 1)?),
                Kind::Map => Value::Map(entries(self.children(depth + 1)?)?),
            };

            let node = Node { line, tag, is_anchored: anchor.is_some(), value };
            if let Some(anchor) = anchor {
                self.charge(node.bytes(), line)?;
                self.anchors.insert(anchor, node.clone());
            }
            children.push(node);
        }
    }

    fn alias(&mut self, anchor: &str, line: usize, depth: usize) -> Result<Node, Error> {
        let Some(node) = self.anchors.get(anchor).cloned() else {
            let reason = "unknown anchor referenced; put a value that starts with * in quotes";
            return Err(Error::new(line, reason));
        };
        if depth + height(&node) > DEPTH_MAX {
            return Err(too_deep(line));
        }
        self.charge(node.bytes(), line)?;
        Ok(Node { line, ..node })
    }

    fn charge(&mut self, bytes: usize, line: usize) -> Result<(), Error> {
        self.copied_bytes += bytes;
        if self.copied_bytes > COPIED_BYTES_MAX {
            return Err(Error::new(line, "aliases expand to too many values"));
        }
        Ok(())
    }
}

fn too_deep(line: usize) -> Error {
    Error::new(line, "values are nested too deeply")
}

/// The number of nested lists and maps.
fn height(node: &Node) -> usize {
    let below = match &node.value {
        Value::Plain(_) | Value::Quoted(_) => return 0,
        Value::List(items) => items.iter().map(height).max(),
        Value::Map(entries) => entries.iter().map(|(key, it)| height(key).max(height(it))).max(),
    };
    below.unwrap_or(0) + 1
}

/// Pairs keys with values. As in etcd, a merge key (`<<`) stands for the entries of its maps, and
/// of a merged entry and another one with the same key, the later one counts.
fn entries(children: Vec<Node>) -> Result<Vec<(Node, Node)>, Error> {
    let mut entries = Vec::new();
    // Whether any of the entries with this key that were seen so far is merged.
    let mut later = BTreeMap::new();
    let mut keep = |(key, value): (Node, Node), is_merged: bool| {
        if let Some(name) = key.text() {
            let is_replaced = later.get(name).is_some_and(|was_merged| *was_merged || is_merged);
            *later.entry(name.to_owned()).or_insert(false) |= is_merged;
            if is_replaced {
                return;
            }
        }
        entries.push((key, value));
    };

    let mut backwards = children.into_iter().rev();
    while let Some((value, key)) = backwards.next().zip(backwards.next()) {
        if !matches!(&key.value, Value::Plain(text) if text == "<<") {
            keep((key, value), false);
            continue;
        }

        // In a list of maps, the first map has precedence.
        let maps = if let Value::List(maps) = value.value { maps } else { vec![value] };
        for map in maps {
            let Value::Map(merged) = map.value else {
                return Err(Error::new(key.line, "a merge key (<<) needs a map or a list of maps"));
            };
            merged.into_iter().rev().for_each(|entry| keep(entry, true));
        }
    }

    entries.reverse();
    Ok(entries)
}

#[cfg(test)]
mod tests;
