//! Reads a YAML file into values, with plain scalars interpreted as by etcd's YAML library.
//!
//! `saphyr-parser` parses the syntax. The values are built here from its events, with limits on
//! nesting and on the number of values, because aliases can make a small file expand without bound.

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, Tag};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Maximum nesting depth. etcd's file has four levels.
const DEPTH_MAX: usize = 32;
/// Maximum number of values in a file, including those repeated by aliases.
const NODES_MAX: usize = 10_000;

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
}

impl Node {
    fn count(&self) -> usize {
        match self {
            Self::List(items) => items.iter().map(Self::count).sum::<usize>() + 1,
            Self::Map(items) => items.iter().map(|(_, node)| node.count()).sum::<usize>() + 1,
            Self::Null | Self::Bool(_) | Self::Number(_) | Self::Text(_) => 1,
        }
    }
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

/// Reads the first document of a file; an empty file is null.
///
/// # Errors
/// The line of the syntax error, and the reason.
pub(super) fn read(text: &str) -> Result<Node, String> {
    let mut reader =
        Reader { events: Parser::new_from_str(text), line: 0, nodes: 0, anchors: BTreeMap::new() };
    loop {
        match reader.next()? {
            Event::StreamStart | Event::DocumentStart(_) | Event::Nothing => {}
            Event::StreamEnd | Event::DocumentEnd => return Ok(Node::Null),
            event => return reader.node(event, 0),
        }
    }
}

/// The line of the first value or error after the first document.
pub(super) fn later_document(text: &str) -> Option<usize> {
    let events = Parser::new_from_str(text);
    let mut rest = events.skip_while(|it| !matches!(it, Ok((Event::DocumentEnd, _)) | Err(_)));
    rest.find_map(|event| match event {
        Ok((Event::Scalar(text, ..), span)) if resolve(&text) != Node::Null => {
            Some(span.start.line())
        }
        Ok(_) => None,
        Err(error) => Some(error.marker().line()),
    })
}

/// The line and the reason, without the character that one reason quotes: it may begin a password.
pub(super) fn syntax_error(error: &ScanError) -> String {
    let reason = if error.info().starts_with("unexpected character") {
        "unexpected character; put the value in quotes"
    } else {
        error.info()
    };
    format!("line {}: {reason}", error.marker().line())
}

struct Reader<'a, P: Iterator<Item = Result<(Event<'a>, saphyr_parser::Span), ScanError>>> {
    events: P,
    line: usize,
    nodes: usize,
    anchors: BTreeMap<usize, Node>,
}

impl<'a, P: Iterator<Item = Result<(Event<'a>, saphyr_parser::Span), ScanError>>> Reader<'a, P> {
    fn next(&mut self) -> Result<Event<'a>, String> {
        match self.events.next() {
            Some(Ok((event, span))) => {
                self.line = span.start.line();
                Ok(event)
            }
            Some(Err(error)) => Err(syntax_error(&error)),
            None => Ok(Event::StreamEnd),
        }
    }

    fn fail<T>(&self, reason: &str) -> Result<T, String> {
        Err(format!("line {}: {reason}", self.line))
    }

    fn spend(&mut self, nodes: usize) -> Result<(), String> {
        self.nodes = self.nodes.saturating_add(nodes);
        if self.nodes > NODES_MAX {
            return self.fail("the document contains too many values");
        }
        Ok(())
    }

    fn node(&mut self, event: Event<'a>, depth: usize) -> Result<Node, String> {
        if depth > DEPTH_MAX {
            return self.fail("values are nested too deeply");
        }
        self.spend(1)?;
        let (node, anchor) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                (self.scalar(&text, style, tag.as_deref())?, anchor)
            }
            Event::SequenceStart(anchor, _) => (self.list(depth)?, anchor),
            Event::MappingStart(anchor, _) => (self.map(depth)?, anchor),
            Event::Alias(anchor) => {
                let Some(node) = self.anchors.get(&anchor).cloned() else {
                    return self.fail("unknown anchor referenced");
                };
                self.spend(node.count())?;
                (node, 0)
            }
            _ => return self.fail("a value is missing"),
        };
        if anchor > 0 {
            self.spend(node.count())?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn list(&mut self, depth: usize) -> Result<Node, String> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd => return Ok(Node::List(items)),
                event => items.push(self.node(event, depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Node, String> {
        let mut items = Vec::new();
        loop {
            let key = match self.next()? {
                Event::MappingEnd => return Ok(Node::Map(items)),
                Event::Scalar(text, _, _, _) if text == "<<" => {
                    return self
                        .fail("merge keys (<<) are not supported; list each key explicitly");
                }
                Event::Scalar(text, _, _, _) => Key { text: text.into_owned(), line: self.line },
                _ => return self.fail("a key must be a scalar"),
            };
            let event = self.next()?;
            items.push((key, self.node(event, depth + 1)?));
        }
    }

    fn scalar(&self, text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Node, String> {
        let tag = tag.map(|tag| (tag.is_yaml_core_schema(), tag.suffix.as_str()));
        match tag {
            None if style == ScalarStyle::Plain => Ok(resolve(text)),
            None | Some((true, "str")) => Ok(Node::Text(text.to_owned())),
            Some((true, "int" | "float" | "bool" | "null")) => Ok(resolve(text)),
            // The tag may be a password that lacks its quotes.
            Some(_) => {
                self.fail("this tag is not supported; put a value that starts with ! in quotes")
            }
        }
    }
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
    use proptest::prelude::*;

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
        assert_eq!(read("# nothing\n"), Ok(Node::Null));
        assert_eq!(map("a: &x [1]\nb: *x")[1].1, Node::List(vec![Node::Number("1".to_owned())]));
    }

    #[test]
    fn syntax_errors_name_the_line() {
        for text in ["a: 1\nb: [", "a: b: c", "a: \"x", "? [a]\n: b", "<<: 1", "a: !!binary x"] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with("line "), "{text}: {error}");
        }
    }

    #[test]
    fn depth_and_aliases_are_bounded() {
        assert!(read(&"[".repeat(5_000)).is_err());
        assert!(read(&"{a: ".repeat(5_000)).is_err());
        let mut bomb = String::from("a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n");
        for level in 1..30 {
            let below = format!("*a{},", level - 1).repeat(10);
            bomb.push_str(&format!("a{level}: &a{level} [{below}]\n"));
        }
        assert!(read(&bomb).unwrap_err().ends_with("too many values"));
    }

    proptest! {
        #[test]
        fn no_text_makes_it_panic(text in "[-a:\\[\\]{},&*!|>'\"#%?~ \t\n0-9.]{0,200}") {
            let _ = read(&text);
        }

        #[test]
        fn no_characters_make_it_panic(text in "\\PC{0,100}") {
            let _ = read(&text);
        }
    }
}
