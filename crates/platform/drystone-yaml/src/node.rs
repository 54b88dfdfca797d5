//! The values of a document.

/// A value, and how it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The line in which the value starts. The first line is 1.
    pub line: usize,
    /// The full tag, such as `tag:yaml.org,2002:str` for `!!str`.
    pub tag: Option<String>,
    /// Whether the value has an anchor (`&name`) or comes from an alias (`*name`).
    pub is_anchored: bool,
    /// The content.
    pub value: Value,
}

/// The content of a [`Node`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A scalar without quotes, which may stand for a number, a boolean or null.
    Plain(String),
    /// A scalar in quotes or in a block.
    Quoted(String),
    /// A sequence.
    List(Vec<Node>),
    /// Keys and values in their order. A key may be repeated.
    Map(Vec<(Node, Node)>),
}

impl Node {
    /// The text of a scalar.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Plain(text) | Value::Quoted(text) => Some(text),
            Value::List(_) | Value::Map(_) => None,
        }
    }

    /// The entries of a map. Any other value has none.
    #[must_use]
    pub fn entries(&self) -> &[(Self, Self)] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    /// The memory that a copy needs.
    pub(crate) fn bytes(&self) -> usize {
        let content = match &self.value {
            Value::Plain(text) | Value::Quoted(text) => text.len(),
            Value::List(items) => items.iter().map(Self::bytes).sum(),
            Value::Map(entries) => entries.iter().map(|(key, it)| key.bytes() + it.bytes()).sum(),
        };
        size_of::<Self>() + self.tag.as_ref().map_or(0, String::len) + content
    }
}
