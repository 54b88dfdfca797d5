//! Text: the encodings of files, errors on one line, and names that are safe in a terminal or a shell.

pub use drystone_types::text::with_sources;

/// The text of an I/O error as Go prints it: lower case first, and without the error number.
#[must_use]
pub fn io_error(error: &std::io::Error) -> String {
    let text = error.to_string();
    let mut letters = text.split(" (os error ").next().unwrap_or_default().chars();
    let first = letters.next().map(|letter| letter.to_ascii_lowercase());
    first.into_iter().chain(letters).collect()
}

/// Adds the escapes that Go's JSON encoder writes to make its output safe inside HTML.
#[must_use]
pub fn escape_json_as_go(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        match c {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => out += &format!("\\u{:04x}", u32::from(c)),
            _ => out.push(c),
        }
    }
    out
}

/// A key up to a slash, with at most `depth` names.
#[must_use]
pub fn leading_folders(key: &[u8], depth: usize) -> &[u8] {
    let ends = (1..=key.len()).filter(|end| key[end - 1] == b'/');
    &key[..ends.take(depth.saturating_add(usize::from(key.starts_with(b"/")))).last().unwrap_or(0)]
}

/// Why bytes are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid {encoding} at byte {offset}; save the file as UTF-8")]
pub struct NotText {
    encoding: &'static str,
    offset: usize,
}

/// At the start of a file, this character announces the encoding.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// An encoding that a byte order mark can announce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8.
    Utf8,
    /// UTF-16 with the low byte first.
    Utf16Little,
    /// UTF-16 with the high byte first.
    Utf16Big,
}

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark, which is what `>` writes in
/// Windows PowerShell. The mark is removed; line ends stay as they are.
///
/// ```
/// use drystone_common::text::decode;
///
/// assert_eq!(decode(b"\xef\xbb\xbfa: 1").as_deref(), Ok("a: 1"));
/// assert_eq!(decode(b"\xff\xfea\0:\0 \x001\0").as_deref(), Ok("a: 1"));
/// ```
///
/// # Errors
/// [`NotText`], with the offset of the first byte that is not part of a valid character.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    match marked_encoding(bytes) {
        // The mark of UTF-32, which would pass as UTF-16 with a NUL after each character.
        Some(Encoding::Utf16Little) if bytes[2..].starts_with(&[0, 0]) => {
            Err(NotText { encoding: "UTF-16", offset: 2 })
        }
        Some(Encoding::Utf16Little) => utf16(&bytes[2..], u16::from_le_bytes),
        Some(Encoding::Utf16Big) => utf16(&bytes[2..], u16::from_be_bytes),
        Some(Encoding::Utf8) | None => match std::str::from_utf8(bytes) {
            Ok(text) => Ok(without_mark(text).to_owned()),
            Err(error) => Err(NotText { encoding: "UTF-8", offset: error.valid_up_to() }),
        },
    }
}

/// Text without the byte order mark at its start, which editors on Windows add.
#[must_use]
pub fn without_mark(text: &str) -> &str {
    text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text)
}

/// Text without the white space and byte order marks that editors and `echo` put around a secret.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(|letter: char| letter.is_whitespace() || letter == BYTE_ORDER_MARK)
}

/// The encoding that the byte order mark at the start of `bytes` announces, if they have one.
#[must_use]
pub fn marked_encoding(bytes: &[u8]) -> Option<Encoding> {
    match bytes {
        [0xef, 0xbb, 0xbf, ..] => Some(Encoding::Utf8),
        [0xff, 0xfe, ..] => Some(Encoding::Utf16Little),
        [0xfe, 0xff, ..] => Some(Encoding::Utf16Big),
        _ => None,
    }
}

/// Decodes the bytes after the mark.
fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (pairs, odd) = bytes.as_chunks();
    let invalid = |offset| NotText { encoding: "UTF-16", offset };
    let mut text = String::with_capacity(pairs.len());
    let mut offset = 2;
    for letter in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let letter = letter.map_err(|_| invalid(offset))?;
        offset += 2 * letter.len_utf16();
        text.push(letter);
    }
    if odd.is_empty() { Ok(text) } else { Err(invalid(offset)) }
}

/// Keeps what is printable, doubles backslashes, and writes all other bytes as `\xNN`.
#[must_use]
pub fn escape(bytes: &[u8]) -> String {
    let mut out = String::new();
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' => out.push_str(r"\\"),
                _ if is_printable(letter) => out.push(letter),
                _ => out += &hex(letter.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        out += &hex(chunk.invalid());
    }
    out
}

/// A message that contains names, with `\xNN` for whatever would break the line or control a terminal.
/// Unlike [`escape`], it leaves backslashes alone, so that escaped parts stay as they are.
#[must_use]
pub fn one_line(message: &str) -> String {
    let shown = |letter: char| {
        let text = letter.to_string();
        if is_printable(letter) { text } else { hex(text.as_bytes()) }
    };
    message.chars().map(shown).collect()
}

/// A name, key or path as one word of a shell command. Use it in every command that a message
/// suggests.
#[must_use]
pub fn shell_word(word: impl AsRef<[u8]>) -> String {
    let bytes = word.as_ref();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-:,@+".contains(byte);
    match escape(bytes) {
        text if !bytes.is_empty() && bytes.iter().all(is_plain) => text,
        text if text.replace(r"\\", r"\").as_bytes() == bytes => {
            format!("'{}'", String::from_utf8_lossy(bytes).replace('\'', r"'\''"))
        }
        text => format!("$'{}'", text.replace('\'', r"\'")),
    }
}

/// [`shell_word`] for a path.
#[must_use]
pub fn shell_path(path: impl AsRef<std::path::Path>) -> String {
    shell_word(path.as_ref().as_os_str().as_encoded_bytes())
}

/// Whether a character is visible, or is the space. This is Go's `unicode.IsPrint`.
#[must_use]
pub fn is_printable(letter: char) -> bool {
    use unicode_properties::{GeneralCategoryGroup as Group, UnicodeGeneralCategory as _};
    matches!(letter, ' '..='~')
        || !matches!(letter.general_category_group(), Group::Separator | Group::Other)
}

/// Writes each byte as `\xNN`.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    use std::fmt::Write as _;
    bytes.iter().fold(String::new(), |mut out, byte| {
        let _ = write!(out, r"\x{byte:02x}");
        out
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_gives_the_same_text() {
        for text in ["", "name: a\r\n", "größe: \u{1f5dd}\n"] {
            let marked = format!("\u{feff}{text}");
            let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.as_bytes(), marked.as_bytes(), &little, &big] {
                assert_eq!(decode(bytes).as_deref(), Ok(text), "{bytes:?}");
            }
        }
    }

    #[test]
    fn a_shell_reads_the_same_bytes() {
        for word in [&b""[..], b"/a/*", b"it's $HOME `x`", b"a\\b", b"\xff'\n\\1", b"~", b"=a"] {
            let script = format!("printf '<%s>' {}", shell_word(word));
            let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
            assert_eq!(output.stdout, [b"<", word, b">"].concat());
        }
    }

    #[test]
    fn io_errors_read_as_in_go() {
        let text = |number| io_error(&std::io::Error::from_raw_os_error(number));
        assert_eq!(text(2), "no such file or directory");
        assert_eq!(text(13), "permission denied");
    }

    #[test]
    fn other_bytes_are_refused_with_their_offset() {
        let cases: [(&[u8], &str); 6] = [
            (b"gr\xf6\xdfe", "UTF-8 at byte 2"),
            (b"\xef\xbb\xbfa\xff", "UTF-8 at byte 4"),
            (b"\xff", "UTF-8 at byte 0"),
            (b"\xff\xfea\0b", "UTF-16 at byte 4"),
            (b"\xfe\xff\0a\xd8\x3d\0b", "UTF-16 at byte 4"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-16 at byte 2"),
        ];
        for (bytes, place) in cases {
            let expected = format!("invalid {place}; save the file as UTF-8");
            assert_eq!(decode(bytes).unwrap_err().to_string(), expected);
        }
    }
}
