//! Recognises YAML, and writes it in the style of `kubectl`.

use crate::tree::Node;
use crate::{json, printable};
use base64::prelude::{BASE64_STANDARD, Engine};

/// A longer key needs a `?` before it (YAML 1.2, section 7.4.2).
const KEY_BYTES_MAX: usize = 1000;

/// Whether there are several lines, and the outermost are entries or items. A parser would not
/// tell, since nearly all text is valid YAML.
pub(crate) fn is_likely(text: &str) -> bool {
    let is_entry = |line: &str| {
        let word = line.split(' ').next().unwrap_or(line);
        word.ends_with(':') || matches!(word, "-" | "---" | "...")
    };
    let mut outer =
        text.lines().filter(|line| !line.is_empty() && !line.starts_with([' ', '#'])).peekable();
    text.contains('\n') && outer.peek().is_some() && outer.all(is_entry)
}

/// Gives up when the text grows beyond `bytes_max`.
pub(crate) fn write(node: &Node, bytes_max: usize) -> Option<String> {
    let mut writer = Writer { out: String::new(), bytes_max };
    writer.node(node, 0)?;
    Some(writer.out + "\n")
}

struct Writer {
    out: String,
    bytes_max: usize,
}

impl Writer {
    /// Continues the current line. Further lines are indented by `depth`.
    fn node(&mut self, node: &Node, depth: usize) -> Option<()> {
        match node {
            Node::Map(entries) if !entries.is_empty() => {
                for (index, (name, value)) in entries.iter().enumerate() {
                    if index > 0 {
                        self.new_line(depth)?;
                    }
                    self.entry(name, value, depth)?;
                }
            }
            Node::List(items) if !items.is_empty() => {
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        self.new_line(depth)?;
                    }
                    self.out += "- ";
                    self.node(item, depth + 1)?;
                }
            }
            Node::String(text) if fits_block(text) => self.block(text, depth)?,
            Node::String(text) => self.out += &scalar(text),
            Node::Bytes(bytes) => self.out += &scalar(&BASE64_STANDARD.encode(bytes)),
            _ => self.out += &json::compact(node),
        }
        Some(())
    }

    fn entry(&mut self, name: &str, value: &Node, depth: usize) -> Option<()> {
        let key = scalar(name);
        if key.len() > KEY_BYTES_MAX {
            self.out.extend(["? ", &key]);
            self.new_line(depth)?;
        } else {
            self.out += &key;
        }
        self.out.push(':');
        let depth = depth + usize::from(!matches!(value, Node::List(_)));
        match value {
            Node::Map(entries) if !entries.is_empty() => self.new_line(depth)?,
            Node::List(items) if !items.is_empty() => self.new_line(depth)?,
            _ => self.out.push(' '),
        }
        self.node(value, depth)
    }

    fn block(&mut self, text: &str, depth: usize) -> Option<()> {
        self.out += if text.starts_with([' ', '\t', '\n']) { "|2" } else { "|" };
        if !text.ends_with('\n') {
            self.out.push('-');
        } else if text.ends_with("\n\n") {
            self.out.push('+');
        }
        for line in text.lines() {
            self.new_line(if line.is_empty() { 0 } else { depth })?;
            self.out += line;
        }
        Some(())
    }

    fn new_line(&mut self, depth: usize) -> Option<()> {
        self.out.push('\n');
        self.out.extend(std::iter::repeat_n("  ", depth));
        (self.out.len() <= self.bytes_max).then_some(())
    }
}

fn fits_block(text: &str) -> bool {
    text.contains('\n') && !text.trim().is_empty() && !text.contains(printable::needs_escape)
}

fn scalar(text: &str) -> String {
    let needs_quotes = text.starts_with(|c| " ?:,[]{}#&*!|>'\"%@`".contains(c))
        || ["- ", "---", "..."].iter().any(|start| text.starts_with(start))
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
        || text.contains(|c: char| c.is_control() || printable::needs_escape(c))
        || has_other_type(text);
    if needs_quotes { printable::escape(json::quote(text)) } else { text.to_owned() }
}

/// Whether YAML 1.1 or 1.2 might take it for something else than a string.
fn has_other_type(text: &str) -> bool {
    const WORDS: [&str; 15] = [
        "", "~", "=", "<<", "null", "true", "false", "yes", "no", "y", "n", "on", "off", ".inf",
        ".nan",
    ];
    let text = text.strip_prefix(['+', '-']).unwrap_or(text);
    if WORDS.iter().any(|word| text.eq_ignore_ascii_case(word)) {
        return true;
    }
    if !text.starts_with(|c: char| c.is_ascii_digit() || c == '.' || c == '_') {
        return false;
    }
    let digits = text.replace(['_', ':'], "").to_ascii_lowercase();
    let is_date = text.as_bytes().get(4) == Some(&b'-');
    let has_radix = matches!(digits.as_bytes(),
        [b'0', b'x' | b'o' | b'b', rest @ ..] if rest.iter().all(u8::is_ascii_hexdigit));
    is_date || has_radix || digits.parse::<f64>().is_ok()
}
