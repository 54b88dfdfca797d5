//! YAML in which every value knows its line, and stays text: the password `0123` is not a number.

use drystone_yaml::Value;
use std::collections::BTreeSet;

/// A text in the file.
#[derive(Clone, PartialEq, Eq)]
pub struct Text {
    /// The text without quotes.
    pub text: String,
    /// Its line number, starting at 1.
    pub line: usize,
}

/// It may be a password.
impl std::fmt::Debug for Text {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}", self.line)
    }
}

impl Text {
    /// An error message that names the line.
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
    let mut documents =
        drystone_yaml::documents(text).map(|root| convert(root.map_err(|it| it.to_string())?));
    let root = documents.next().transpose()?.unwrap_or(Node::Null);

    for more in documents {
        if !matches!(more?, Node::Null) {
            return Err("the file contains several YAML documents; remove the `---` between them"
                .to_owned());
        }
    }
    Ok(root)
}

fn convert(node: drystone_yaml::Node) -> Result<Node, String> {
    let line = node.line;
    match node.value {
        Value::List(items) => {
            items.into_iter().map(convert).collect::<Result<_, _>>().map(Node::List)
        }
        Value::Map(entries) => into_map(entries),
        Value::Plain(text) if matches!(&*text, "" | "~" | "null") => Ok(Node::Null),
        // YAML would silently drop the first word of such a password.
        _ if node.is_anchored || node.tag.is_some() => {
            Err(format!("line {line}: a value that starts with *, & or ! must be in quotes"))
        }
        Value::Plain(text) | Value::Quoted(text) => Ok(Node::Text(Text { text, line })),
    }
}

fn into_map(pairs: Vec<(drystone_yaml::Node, drystone_yaml::Node)>) -> Result<Node, String> {
    let mut entries = Vec::new();
    let mut seen = BTreeSet::new();

    for (key, value) in pairs {
        let line = key.line;
        let Node::Text(key) = convert(key)? else {
            return Err(format!("line {line}: this entry has no name"));
        };
        if !seen.insert(key.text.clone()) {
            return Err(key.error("this name is listed twice"));
        }
        entries.push((key, convert(value)?));
    }
    Ok(Node::Map(entries))
}
