//! What may reach a terminal.

use std::fmt::Write;

/// Controls, bidi characters, and invisible ones that no script needs.
pub(crate) fn needs_escape(c: char) -> bool {
    (c.is_control() && c != '\n' && c != '\t')
        || matches!(c, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}')
        || matches!(c, '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Writes such characters as `\u001b`, which is also right in quoted strings of JSON and YAML.
pub(crate) fn escape(text: String) -> String {
    if !text.contains(needs_escape) {
        return text;
    }
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if needs_escape(c) {
            let _ = write!(out, "\\u{:04x}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    out
}

/// UTF-8 without ASCII's controls, except white space, bells and escapes.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_binary = bytes.iter().any(|b| matches!(b, 0..=6 | 8 | 14..=26 | 28..=31));
    if is_binary { None } else { str::from_utf8(bytes).ok() }
}

/// Text that may be part of a label.
pub(crate) fn as_name(bytes: &[u8]) -> Option<&str> {
    let is_name =
        (1..=320).contains(&bytes.len()) && bytes.iter().all(|b| matches!(b, b' '..=b'~'));
    if is_name { str::from_utf8(bytes).ok() } else { None }
}

pub(crate) fn hex_dump(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len().div_ceil(16) * 78);
    for (index, row) in bytes.chunks(16).enumerate() {
        let _ = write!(out, "{:08x} ", index * 16);
        for byte in row {
            let _ = write!(out, " {byte:02x}");
        }
        out.extend(std::iter::repeat_n("   ", 16 - row.len()));
        out.push_str("  |");
        out.extend(row.iter().map(|&b| if matches!(b, b' '..=b'~') { char::from(b) } else { '.' }));
        out.push_str("|\n");
    }
    out
}
