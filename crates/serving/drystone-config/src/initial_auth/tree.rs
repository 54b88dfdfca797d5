//! YAML in which every value knows its line, and stays text: the password `0123` is not a number.

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use std::collections::BTreeSet;

const DEPTH_MAX: usize = 8;

/// A text in the file.
#[derive(Clone, PartialEq, Eq)]
pub struct Text {
    pub text: String,
    pub line: usize,
}

/// It may be a password.
impl std::fmt::Debug for Text {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}", self.line)
    }
}

impl Text {
    pub fn error(&self, message: impl std::fmt::Display) -> String {
        format!("line {}: {message}", self.line)
    }
}

pub(super) enum Node {
    Null,
    Text(Text),
    List(Vec<Node>),
    Map(Vec<(Text, Node)>),
}

/// Each method takes the node's key, for the line in its errors.
impl Node {
    pub(super) fn into_map(self, key: &Text) -> Result<Vec<(Text, Self)>, String> {
        match self {
            Self::Null => Ok(Vec::new()),
            Self::Map(entries) => Ok(entries),
            _ => Err(key.error("this entry must contain lines of the form `name: value`")),
        }
    }

    pub(super) fn into_text(self, key: &Text) -> Result<Text, String> {
        match self {
            Self::Text(text) => Ok(text),
            _ => Err(key.error("the value must be a string; put it in quotes")),
        }
    }

    /// A single text counts as a list of one.
    pub(super) fn into_list(self, key: &Text) -> Result<Vec<Text>, String> {
        match self {
            Self::Null => Ok(Vec::new()),
            Self::List(items) => items.into_iter().map(|item| item.into_text(key)).collect(),
            other => Ok(vec![other.into_text(key)?]),
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Node, String> {
    let mut events = Parser::new_from_str(text);
    let root = next_node(&mut events, 0)?.unwrap_or(Node::Null);

    while let Some(more) = next_node(&mut events, 0)? {
        if !matches!(more, Node::Null) {
            return Err("the file contains several YAML documents; remove the `---` between them"
                .to_owned());
        }
    }
    Ok(root)
}

/// `None` at the end of a list, a map or the file.
fn next_node<'a>(
    events: &mut Parser<'a, StrInput<'a>>,
    depth: usize,
) -> Result<Option<Node>, String> {
    while let Some(event) = events.next() {
        let (event, span) = event.map_err(|error| crate::yaml::syntax_error(&error))?;
        let line = span.start.line();
        if depth > DEPTH_MAX {
            return Err(format!("line {line}: values are nested too deeply"));
        }
        let mut children = || {
            std::iter::from_fn(|| next_node(events, depth + 1).transpose())
                .collect::<Result<Vec<_>, _>>()
        };

        return Ok(Some(match event {
            Event::Scalar(text, ScalarStyle::Plain, ..) if matches!(&*text, "" | "~" | "null") => {
                Node::Null
            }
            Event::Scalar(text, _, 0, None) => Node::Text(Text { text: text.into_owned(), line }),
            Event::Scalar(..) | Event::Alias(_) => {
                return Err(format!(
                    "line {line}: a value that starts with *, & or ! must be in quotes"
                ));
            }
            Event::SequenceStart(..) => Node::List(children()?),
            Event::MappingStart(..) => into_map(children()?, line)?,
            Event::SequenceEnd | Event::MappingEnd | Event::StreamEnd => break,
            _ => continue,
        }));
    }
    Ok(None)
}

fn into_map(children: Vec<Node>, line: usize) -> Result<Node, String> {
    let mut entries = Vec::new();
    let mut seen = BTreeSet::new();
    let mut children = children.into_iter();

    while let Some((key, value)) = children.next().zip(children.next()) {
        let Node::Text(key) = key else {
            return Err(format!("line {line}: an entry in this block has no name"));
        };
        if !seen.insert(key.text.clone()) {
            return Err(key.error("this name is listed twice"));
        }
        entries.push((key, value));
    }
    Ok(Node::Map(entries))
}
