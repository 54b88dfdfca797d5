//! The form that JSON and protobuf are read into.

use std::borrow::Cow;

/// The nesting that each reader accepts. It bounds all recursion over a tree.
const DEPTH_MAX: usize = 100;
const NODES_MAX: usize = 1 << 20;

pub(crate) type Entry<'a> = (Cow<'a, str>, Node<'a>);

pub(crate) enum Node<'a> {
    Null,
    Bool(bool),
    /// As it was written.
    Number(Cow<'a, str>),
    String(Cow<'a, str>),
    /// Shown in base64.
    Bytes(&'a [u8]),
    List(Vec<Node<'a>>),
    Map(Vec<Entry<'a>>),
}

impl Node<'_> {
    pub(crate) fn number(value: impl ToString) -> Self {
        Self::Number(value.to_string().into())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        matches!(self, Self::Map(entries) if entries.iter().any(|(key, _)| key == name))
    }

    /// The string of that name in a map.
    pub(crate) fn string(&self, name: &str) -> Option<&str> {
        let Self::Map(entries) = self else { return None };
        entries.iter().find_map(|entry| match entry {
            (key, Self::String(text)) if key == name => Some(&**text),
            _ => None,
        })
    }
}

/// Limits the size of a tree, because two bytes of input can take a hundred as a node.
#[derive(Default)]
pub(crate) struct NodeCount(usize);

impl NodeCount {
    /// Counts a node, unless it is one too many or too deep.
    pub(crate) fn add(&mut self, depth: usize) -> Option<()> {
        self.0 += 1;
        (self.0 <= NODES_MAX && depth <= DEPTH_MAX).then_some(())
    }
}
