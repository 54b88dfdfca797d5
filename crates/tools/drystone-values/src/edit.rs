//! Whether an edited value can still be read by the programs that read the old one.

use crate::decode::{Format, Secrets, decode};
use crate::{kubernetes, printable};

/// `None` if a value can be edited as text or as bytes.
#[must_use]
pub fn why_not_editable(value: &[u8]) -> Option<&'static str> {
    if crate::is_encrypted(value) {
        Some(
            "Kubernetes encrypted this value, and any change would make it unreadable. Use \
             `kubectl edit` instead.",
        )
    } else if value.starts_with(kubernetes::MAGIC) {
        Some(
            "This Kubernetes object is stored as protobuf, and only the API server can validate \
             changes to it. Use `kubectl edit` instead.",
        )
    } else if crate::stored_as(value).is_some() {
        Some(
            "This is a Kubernetes object. A single invalid field could make every list request \
             for its resource fail. Use `kubectl edit` instead.",
        )
    } else {
        None
    }
}

/// A JSON object or array without white space. Strings, numbers and the order of fields stay as they are. `None` for
/// any other text.
#[must_use]
pub fn compact_json(text: &str) -> Option<String> {
    check_json(text.as_bytes()).ok()?;
    let is_kept = |(letter, is_quoted): &(char, bool)| *is_quoted || !letter.is_ascii_whitespace();
    Some(letters(text).filter(is_kept).map(|(letter, _)| letter).collect())
}

/// [`compact_json`] with one field or item per line.
#[must_use]
pub fn indent_json(text: &str) -> Option<String> {
    // This keeps the result linear in the size of the text.
    const INDENTS_MAX: usize = 16;
    let compact = compact_json(text)?;
    let mut letters = letters(&compact).peekable();
    let mut out = String::new();
    let mut depth = 0_usize;

    while let Some((letter, is_quoted)) = letters.next() {
        out.push(letter);
        let opens = !is_quoted && matches!(letter, '{' | '[');
        let closes_next = matches!(letters.peek(), Some(('}' | ']', false)));
        depth = (depth + usize::from(opens)).saturating_sub(usize::from(closes_next));

        if opens != closes_next || !is_quoted && letter == ',' {
            out.push('\n');
            out.push_str(&"  ".repeat(depth.min(INDENTS_MAX)));
        } else if !is_quoted && letter == ':' {
            out.push(' ');
        }
    }
    Some(out)
}

/// The characters of valid JSON, each with whether it belongs to a string.
fn letters(json: &str) -> impl Iterator<Item = (char, bool)> {
    let mut is_in_string = false;
    let mut is_escaped = false;
    json.chars().map(move |letter| {
        let is_quoted = is_in_string || letter == '"';
        is_in_string ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        (letter, is_quoted)
    })
}

/// Checks the value that replaces `old`, which is empty for a new key.
///
/// # Errors
/// Why the new value would not be read.
pub fn check_edit(old: &[u8], new: &[u8]) -> Result<(), String> {
    if old == new {
        return Ok(());
    }
    if let Some(reason) = why_not_editable(old).or(why_not_editable(new)) {
        return Err(reason.to_owned());
    }
    let broken = |format: &str, cause: &str| {
        format!(
            "The value is no longer valid {format}: {cause}. To change a value's format, use \
             `drystone ctl put`."
        )
    };
    match decode(b"", old, Secrets::Shown).format {
        Format::Json => check_json(new).map_err(|cause| broken("JSON", &cause))?,
        Format::Yaml if check_yaml(old).is_ok() => {
            check_yaml(new).map_err(|cause| broken("YAML", &cause))?
        }
        Format::Binary
            if kubernetes::read_by_numbers(old).is_some()
                && kubernetes::read_by_numbers(new).is_none() =>
        {
            return Err(broken("protobuf", "a field has an invalid length"));
        }
        _ => {}
    }
    Ok(())
}

fn text(value: &[u8]) -> Result<&str, String> {
    let text = printable::as_text(value).ok_or("it contains binary data")?;
    Ok(drystone_common::text::without_mark(text))
}

fn check_json(value: &[u8]) -> Result<(), String> {
    let text = text(value)?;
    serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|error| error.to_string())?;
    if text.trim_start().starts_with(['{', '[']) {
        Ok(())
    } else {
        Err("expected an object or an array".to_owned())
    }
}

fn check_yaml(value: &[u8]) -> Result<(), String> {
    let mut documents = drystone_yaml::documents(text(value)?);
    documents.try_for_each(|document| document.map(drop).map_err(|error| error.to_string()))
}
