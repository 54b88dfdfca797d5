//! Input and output of a command.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{BufRead, BufReader, Cursor, Read, Write};

use drystone_common::text::{self, Encoding};

/// Standard streams and environment of one run. Tests use their own.
pub struct Io {
    /// Input: values of `put`, transactions, commands of `watch -i`, passwords.
    pub stdin: Box<dyn BufRead + Send>,
    /// The command's results.
    pub stdout: Box<dyn Write + Send>,
    /// Errors and messages.
    pub stderr: Box<dyn Write + Send>,
    /// Environment variables; those that begin with `ETCDCTL_` are used, and `revert` looks for the user's
    /// name and state directory.
    pub env: BTreeMap<String, String>,
}

impl Io {
    /// The streams and environment of the process.
    pub fn process() -> Io {
        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        Io {
            stdin: Box::new(BufReader::new(std::io::stdin())),
            stdout: Box::new(std::io::stdout()),
            stderr: Box::new(std::io::stderr()),
            env: std::env::vars_os().filter_map(text).collect(),
        }
    }
}

impl fmt::Debug for Io {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Io").finish_non_exhaustive()
    }
}

/// The longest accepted line in bytes: longer than any request that a server accepts.
const LINE_BYTES_MAX: u64 = 16 << 20;
/// The longest accepted input in UTF-16, which is converted as a whole.
const UTF16_BYTES_MAX: u64 = 64 << 20;

type Input = Box<dyn BufRead + Send>;

/// The next line without its newline; `None` at the end, also after an incomplete line.
pub(crate) fn read_line(input: &mut Input) -> std::io::Result<Option<Vec<u8>>> {
    let mut line = read_to_newline(input)?;
    Ok(line.pop_if(|last| *last == b'\n').map(|_| line))
}

/// The next line without the white space around it. A file with a password often has no newline at
/// its end.
pub(crate) fn read_password(input: &mut Input) -> std::io::Result<String> {
    Ok(String::from_utf8_lossy(&read_to_newline(input)?).trim().to_owned())
}

fn read_to_newline(input: &mut Input) -> std::io::Result<Vec<u8>> {
    let mut line = Vec::new();
    // A terminal reports its end only once.
    if input.fill_buf()?.is_empty() {
        return Ok(line);
    }
    follow_byte_order_mark(input)?;
    input.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    Ok(line)
}

/// Removes a byte order mark, and converts what follows it to UTF-8. Other input stays as it is,
/// since keys and values in a line need not be text.
fn follow_byte_order_mark(input: &mut Input) -> std::io::Result<()> {
    match text::marked_encoding(input.fill_buf()?) {
        Some(Encoding::Utf8) => input.consume(text::BYTE_ORDER_MARK.len_utf8()),
        Some(Encoding::Utf16Little | Encoding::Utf16Big) => {
            let mut bytes = Vec::new();
            if input.take(UTF16_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > UTF16_BYTES_MAX {
                return Err(std::io::Error::other(format!(
                    "UTF-16 input is limited to {UTF16_BYTES_MAX} bytes; save the file as UTF-8"
                )));
            }
            let text = text::decode(&bytes).map_err(std::io::Error::other)?;
            *input = Box::new(Cursor::new(text));
        }
        None => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `text` in each encoding.
    fn inputs(text: &str) -> [Input; 4] {
        let marked = format!("\u{feff}{text}");
        let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        [little, big, marked.into_bytes(), text.into()]
            .map(|bytes: Vec<u8>| -> Input { Box::new(Cursor::new(bytes)) })
    }

    #[test]
    fn lines_are_the_same_in_every_encoding() {
        for mut input in inputs("put ä 1\n\nget") {
            assert_eq!(read_line(&mut input).unwrap().unwrap(), "put ä 1".as_bytes());
            assert_eq!(read_line(&mut input).unwrap().unwrap(), b"");
            assert_eq!(read_line(&mut input).unwrap(), None);
        }
        let mut binary: Input = Box::new(&b"put k \xff\xfe\n"[..]);
        assert_eq!(read_line(&mut binary).unwrap().unwrap(), b"put k \xff\xfe");
    }

    #[test]
    fn a_password_is_the_same_in_every_encoding_and_needs_no_newline() {
        for mut input in ["pä", "pä\n", "pä\r\n"].into_iter().flat_map(inputs) {
            assert_eq!(read_password(&mut input).unwrap(), "pä");
        }
    }
}
