//! Reads and writes JSON. Unlike `serde_json::Value`, it keeps order, duplicates and number literals.

use crate::tree::{Entry, Node, NodeCount};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::borrow::Cow;

pub(crate) fn read<'a>(text: &'a str, count: &mut NodeCount) -> Option<Node<'a>> {
    serde_json::from_str::<serde::de::IgnoredAny>(text).ok()?;
    Reader { rest: text, count }.node(0)
}

/// Reads an object or an array. Other JSON, such as `1`, is better taken for text.
pub(crate) fn read_document(text: &str) -> Option<Node<'_>> {
    text.trim_start().starts_with(['{', '[']).then(|| read(text, &mut NodeCount::default()))?
}

/// Gives up when the text grows beyond `bytes_max`.
pub(crate) fn indented(node: &Node, bytes_max: usize) -> Option<String> {
    let mut writer = Writer { out: String::new(), indents: true, bytes_max };
    writer.node(node, 0);
    (writer.out.len() <= bytes_max).then(|| writer.out + "\n")
}

pub(crate) fn compact(node: &Node) -> String {
    let mut writer = Writer { out: String::new(), indents: false, bytes_max: usize::MAX };
    writer.node(node, 0);
    writer.out
}

pub(crate) fn quote(text: &str) -> String {
    serde_json::to_string(text).expect("every string has a form in JSON")
}

/// The length of the quoted string at the start of `text`, with both quotes.
pub(crate) fn quoted_len(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = 1;
    while bytes.get(at)? != bytes.first()? {
        at += if bytes[at] == b'\\' { 2 } else { 1 };
    }
    Some(at + 1)
}

/// Its input is valid, so it skips separators like white space.
struct Reader<'a, 'c> {
    rest: &'a str,
    count: &'c mut NodeCount,
}

const SEPARATORS: [char; 6] = [' ', '\t', '\r', '\n', ',', ':'];

impl<'a> Reader<'a, '_> {
    fn node(&mut self, depth: usize) -> Option<Node<'a>> {
        self.count.add(depth)?;
        if self.skip('{') {
            let mut entries = Vec::new();
            while !self.skip('}') {
                entries.push((self.string()?, self.node(depth + 1)?));
            }
            entries.shrink_to_fit();
            Some(Node::Map(entries))
        } else if self.skip('[') {
            let mut items = Vec::new();
            while !self.skip(']') {
                items.push(self.node(depth + 1)?);
            }
            items.shrink_to_fit();
            Some(Node::List(items))
        } else if self.rest.starts_with('"') {
            self.string().map(Node::String)
        } else {
            let end = self.rest.find(|c| SEPARATORS.contains(&c) || c == '}' || c == ']');
            Some(match self.take(end.unwrap_or(self.rest.len()))? {
                "null" => Node::Null,
                word => word.parse().map_or(Node::Number(word.into()), Node::Bool),
            })
        }
    }

    fn string(&mut self) -> Option<Cow<'a, str>> {
        let quoted = self.take(quoted_len(self.rest)?)?;
        if quoted.contains('\\') {
            serde_json::from_str(quoted).ok().map(Cow::Owned)
        } else {
            Some(quoted.trim_matches('"').into())
        }
    }

    fn skip(&mut self, bracket: char) -> bool {
        self.rest = self.rest.trim_start_matches(SEPARATORS);
        self.rest.starts_with(bracket) && self.take(1).is_some()
    }

    fn take(&mut self, bytes: usize) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_at_checked(bytes)?;
        self.rest = rest;
        Some(taken)
    }
}

struct Writer {
    out: String,
    indents: bool,
    bytes_max: usize,
}

impl Writer {
    fn node(&mut self, node: &Node, depth: usize) {
        match node {
            Node::Null => self.out += "null",
            Node::Bool(value) => self.out += if *value { "true" } else { "false" },
            Node::Number(literal) => self.out += literal,
            Node::String(text) => self.out += &quote(text),
            Node::Bytes(bytes) => self.out += &quote(&BASE64_STANDARD.encode(bytes)),
            Node::List(items) => self.children(['[', ']'], items, depth, Self::node),
            Node::Map(entries) => self.children(['{', '}'], entries, depth, Self::entry),
        }
    }

    fn entry(&mut self, (name, value): &Entry, depth: usize) {
        self.out += &quote(name);
        self.out += if self.indents { ": " } else { ":" };
        self.node(value, depth);
    }

    fn children<T>(
        &mut self,
        [open, close]: [char; 2],
        children: &[T],
        depth: usize,
        write: fn(&mut Self, &T, usize),
    ) {
        self.out.push(open);
        for (index, child) in children.iter().enumerate() {
            if self.out.len() > self.bytes_max {
                return;
            }
            self.new_line(depth + 1);
            write(self, child, depth + 1);
            if index + 1 < children.len() {
                self.out.push(',');
            } else {
                self.new_line(depth);
            }
        }
        self.out.push(close);
    }

    fn new_line(&mut self, depth: usize) {
        if self.indents {
            self.out.push('\n');
            self.out.extend(std::iter::repeat_n("  ", depth));
        }
    }
}
