//! The values of a configuration file, with plain scalars interpreted as by etcd's YAML library.

use drystone_yaml::{Error, Value};
use std::borrow::Cow;

/// The prefix of the tags that are written as `!!str`.
const CORE_TAGS: &str = "tag:yaml.org,2002:";

/// A value of the file.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Node {
    Null,
    Bool(bool),
    /// A number, as JSON writes it.
    Number(String),
    Text(String),
    List(Vec<Node>),
    /// Keys as written, in their order.
    Map(Vec<(Key, Node)>),
}

/// A key of a map.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Key {
    pub(super) text: String,
    pub(super) line: usize,
    /// Whether the value has an anchor, and so is meant to be used elsewhere.
    pub(super) is_template: bool,
}

/// The first character outside comments that looks like a space or like nothing, but is text for
/// YAML, with its line. Files that were copied from web pages have them.
pub(super) fn false_space(text: &str) -> Option<(usize, char)> {
    let is_false = |c: &char| {
        !c.is_ascii() && c.is_whitespace()
            || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
    };
    (1..).zip(text.lines()).find_map(|(number, line)| {
        let is_comment = |(at, _): &(usize, &str)| *at == 0 || line[..*at].ends_with([' ', '\t']);
        let end = line.match_indices('#').find(is_comment).map_or(line.len(), |(at, _)| at);
        Some((number, line[..end].chars().find(is_false)?))
    })
}

/// The documents of a file. An empty file has none.
pub(super) fn documents(text: &str) -> impl Iterator<Item = Result<(usize, Node), Error>> {
    drystone_yaml::documents(text).map(|root| root.and_then(|it| Ok((it.line, interpret(it)?))))
}

fn interpret(node: drystone_yaml::Node) -> Result<Node, Error> {
    let tag = node.tag.as_deref().map(|tag| tag.strip_prefix(CORE_TAGS));
    match (node.value, tag) {
        (Value::List(items), _) => {
            items.into_iter().map(interpret).collect::<Result<_, _>>().map(Node::List)
        }
        (Value::Map(entries), _) => {
            entries.into_iter().map(entry).collect::<Result<_, _>>().map(Node::Map)
        }
        (Value::Plain(text), None) => Ok(resolve(&text)),
        (Value::Plain(text) | Value::Quoted(text), None | Some(Some("str"))) => {
            Ok(Node::Text(text))
        }
        (
            Value::Plain(text) | Value::Quoted(text),
            Some(Some("int" | "float" | "bool" | "null")),
        ) => Ok(resolve(&text)),
        // The tag may be a password that lacks its quotes.
        _ => Err(Error::new(
            node.line,
            "this tag is not supported; put a value that starts with ! in quotes",
        )),
    }
}

fn entry((key, value): (drystone_yaml::Node, drystone_yaml::Node)) -> Result<(Key, Node), Error> {
    let text = key.text().ok_or_else(|| Error::new(key.line, "a key must be a scalar"))?;
    let key = Key { text: text.to_owned(), line: key.line, is_template: value.is_anchored };
    Ok((key, interpret(value)?))
}

/// Interprets a plain scalar. This is YAML 1.1, as in etcd: `yes` and `on` are true.
fn resolve(text: &str) -> Node {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Node::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            return Node::Bool(true);
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            return Node::Bool(false);
        }
        _ => {}
    }
    if !text.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '-' | '+' | '.')) {
        return Node::Text(text.to_owned());
    }
    let plain: Cow<'_, str> =
        if text.contains('_') { text.replace('_', "").into() } else { text.into() };
    if let Ok(number) = super::numbers::parse_int(&plain) {
        return Node::Number(number.to_string());
    }
    if let Ok(number) = super::numbers::parse_uint(&plain) {
        return Node::Number(number.to_string());
    }
    let is_float = plain.bytes().all(|c| c.is_ascii_digit() || b"+-.eE".contains(&c));
    match plain.parse::<f64>() {
        Ok(number) if is_float && number.is_finite() => Node::Number(number.to_string()),
        _ => Node::Text(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Node, String> {
        documents(text).next().unwrap().map(|(_, node)| node).map_err(|error| error.to_string())
    }

    fn map(text: &str) -> Vec<(String, Node)> {
        match read(text) {
            Ok(Node::Map(items)) => items.into_iter().map(|(key, it)| (key.text, it)).collect(),
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn plain_scalars_are_read_as_in_etcd() {
        for (text, node) in [
            ("yes", Node::Bool(true)),
            ("off", Node::Bool(false)),
            ("~", Node::Null),
            ("", Node::Null),
            ("0x10", Node::Number("16".to_owned())),
            ("1_000", Node::Number("1000".to_owned())),
            ("-5", Node::Number("-5".to_owned())),
            ("1.5", Node::Number("1.5".to_owned())),
            ("99999999999999999999", Node::Number("100000000000000000000".to_owned())),
            ("10m", Node::Text("10m".to_owned())),
            ("127.0.0.1", Node::Text("127.0.0.1".to_owned())),
            ("'5'", Node::Text("5".to_owned())),
            ("!!str 5", Node::Text("5".to_owned())),
            ("http://a:1,http://b:2", Node::Text("http://a:1,http://b:2".to_owned())),
        ] {
            assert_eq!(map(&format!("key: {text}")), [("key".to_owned(), node)], "{text}");
        }
        assert_eq!(map("a: &x [1]\nb: *x")[1].1, Node::List(vec![Node::Number("1".to_owned())]));
    }

    #[test]
    fn syntax_errors_name_the_line() {
        for text in ["a: 1\nb: [", "a: b: c", "a: \"x", "? [a]\n: b", "<<: 1", "a: !!binary x"] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with("line "), "{text}: {error}");
        }
    }
}
