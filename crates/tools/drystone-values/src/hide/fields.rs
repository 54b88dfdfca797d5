//! Finds secret fields in text: `name: value` and `name=value`.
//!
//! It parses no language, so that it also works on templates, command lines and damaged files.

use super::names;
use crate::json;
use std::ops::Range;

/// The values of secret fields. They may overlap.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    if !text.contains([':', '=']) {
        return Vec::new();
    }
    let mut found = by_indentation(text);
    found.extend(within_lines(text));
    found.retain(|range| !names::is_trivial(&text[range.clone()]));
    found
}

struct Line<'a> {
    /// The column after indentation and the dashes of lists.
    column: usize,
    is_item: bool,
    name: Option<&'a str>,
    value: &'a str,
    end: usize,
}

impl<'a> Line<'a> {
    fn new(line: &'a str, start: usize) -> Self {
        let line = line.trim_end();
        let content = line.trim_start().trim_start_matches("- ").trim_start();
        let field = content.find([':', '=']).and_then(|at| {
            let name = unquote(&content[..at]);
            let rest = &content[at..];
            let is_yaml = rest == ":" || rest.starts_with(": ");
            let is_assignment = rest.starts_with('=') && !name.contains(' ');
            // Otherwise, the padding of base64 would make a name of a secret.
            let is_field = is_yaml || (is_assignment && names::is_secret(name));
            (is_field && name.chars().all(|c| is_in_name(c) || c == ' ' || c == '/'))
                .then(|| (name, rest[1..].trim_start()))
        });
        Self {
            column: line.len() - content.len(),
            is_item: line.trim_start().starts_with("- "),
            name: field.map(|(name, _)| name),
            value: field.map_or(content, |(_, value)| value),
            end: start + line.len(),
        }
    }

    fn names_secret_variable(&self) -> bool {
        self.name == Some("name") && names::is_secret(unquote(self.value))
    }
}

/// Fields that begin a line, with the deeper lines that continue them, as in YAML.
fn by_indentation(text: &str) -> Vec<Range<usize>> {
    let lines = text.split_inclusive('\n').scan(0, |end, line| {
        *end += line.len();
        Some(Line::new(line, *end - line.len()))
    });
    let mut lines = lines.filter(|line| line.name.is_some() || !line.value.is_empty()).peekable();
    let is_manifest = has_secret_kind(text);
    let mut found = Vec::new();
    let mut parents = Vec::<(usize, bool)>::new();
    let mut follows_variable = false;
    while let Some(line) = lines.next() {
        if line.name.is_none() && line.value.starts_with('#') {
            continue;
        }
        while parents.pop_if(|(column, _)| *column >= line.column).is_some() {}
        let is_in_secret = parents.last().is_some_and(|&(_, is_secret)| is_secret);
        let is_variable = (follows_variable && !line.is_item)
            || lines.peek().is_some_and(|next| !next.is_item && next.names_secret_variable());
        follows_variable = line.names_secret_variable();
        let (is_secret, is_whole) = match line.name {
            Some("value") if is_variable => (true, true),
            Some("data" | "stringData") if is_manifest => (true, true),
            Some(name) => (names::is_secret_field(name, is_in_secret), false),
            None => (is_in_secret, true),
        };
        if is_secret && (is_whole || !line.value.is_empty()) {
            let mut range = line.end - line.value.len()..line.end;
            while let Some(next) = lines.next_if(|next| next.column > line.column) {
                range.end = next.end;
            }
            found.push(range);
        } else {
            parents.push((line.column, is_secret));
        }
    }
    found
}

/// Fields anywhere in a line, as in flags, queries, connection strings and JSON.
fn within_lines(text: &str) -> Vec<Range<usize>> {
    let is_manifest = has_secret_kind(text);
    let mut found = Vec::new();
    let mut at = 0;
    let mut follows_variable = false;
    while let Some(offset) = text[at..].find([':', '=']) {
        let before = text[at..at + offset].trim_end_matches([' ', '\t', '"', '\'', '\\']);
        let name = &before[before.trim_end_matches(is_in_name).len()..];
        // Such a colon is part of a word, as in the image `vault-token:1.2`.
        let is_in_word = before.len() == offset
            && !name.eq_ignore_ascii_case("password")
            && text[at + offset..]
                .strip_prefix(':')
                .is_some_and(|rest| rest.starts_with(is_in_name));
        let rest = text[at + offset + 1..].trim_start_matches([' ', '\t']);
        at = text.len() - rest.len();
        let is_secret = match name {
            "value" => follows_variable,
            "data" | "stringData" => is_manifest,
            _ => names::is_secret(name),
        };
        let mut words = rest.trim_start_matches(['"', '\'', '\\']).split(|c| !is_in_name(c));
        follows_variable = name == "name" && words.next().is_some_and(names::is_secret);
        if is_secret && !is_in_word {
            let end = at + value_len(rest).unwrap_or(rest.len());
            found.push(at..end);
            at = end;
        }
    }
    found
}

/// The length of a word with its quoted and bracketed parts, unless it goes on to the end.
fn value_len(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = 0;
    let mut depth = 0_usize;
    let mut quote_end = 0;
    loop {
        match bytes.get(at)? {
            b'"' | b'\'' if depth > 0 || at == quote_end => {
                quote_end = at + json::quoted_len(&text[at..])?;
                at = quote_end - 1;
            }
            b'{' | b'[' if depth > 0 || at == 0 => depth += 1,
            b'}' | b']' if depth == 1 => return Some(at + 1),
            b'}' | b']' if depth > 1 => depth -= 1,
            b',' | b';' | b'}' if depth == 0 && at > 0 && at == quote_end => return Some(at),
            b' ' | b'\t' | b'\r' | b'\n' if depth == 0 => return Some(at),
            _ => {}
        }
        at += 1;
    }
}

/// Whether the text has the manifest of a Kubernetes Secret.
fn has_secret_kind(text: &str) -> bool {
    text.split("kind").skip(1).any(|rest| {
        let rest = rest.trim_start_matches([' ', ':', '"', '\'', '\\']);
        rest.strip_prefix("Secret").is_some_and(|rest| !rest.starts_with(is_in_name))
    })
}

fn unquote(text: &str) -> &str {
    text.trim_matches([' ', '\t', '"', '\'', ','])
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.')
}
