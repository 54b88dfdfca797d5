//! Whether an edited value can still be read by the programs that read the old one.

use crate::decode::{Format, Secrets, decode};
use crate::{kubernetes, printable};

/// `None` if a value can be edited as text or as bytes.
#[must_use]
pub fn why_not_editable(value: &[u8]) -> Option<&'static str> {
    if value.starts_with(b"k8s:enc:") {
        Some(
            "Kubernetes has encrypted this value, and could not read it after any change. Use `kubectl edit`.",
        )
    } else if value.starts_with(kubernetes::MAGIC) {
        Some(
            "This object is stored as protobuf, and only the API server can check a change. Use `kubectl edit`.",
        )
    } else {
        None
    }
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
            "The value is no longer {format}: {cause}. To change a value's format, use `drystone ctl put`."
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
            return Err(broken("protobuf", "a length does not fit its field"));
        }
        _ => {}
    }
    if crate::stored_as(old).is_some() && crate::stored_as(old) != crate::stored_as(new) {
        return Err(broken(
            "the same kind of Kubernetes object",
            "it needs its apiVersion and its metadata",
        ));
    }
    Ok(())
}

fn text(value: &[u8]) -> Result<&str, String> {
    let text = printable::as_text(value).ok_or("it has bytes that are no text")?;
    Ok(text.strip_prefix('\u{feff}').unwrap_or(text))
}

fn check_json(value: &[u8]) -> Result<(), String> {
    let text = text(value)?;
    serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|error| error.to_string())?;
    if text.trim_start().starts_with(['{', '[']) {
        Ok(())
    } else {
        Err("it is no object or array".to_owned())
    }
}

fn check_yaml(value: &[u8]) -> Result<(), String> {
    let mut events = saphyr_parser::Parser::new_from_str(text(value)?);
    events.try_for_each(|event| event.map(drop).map_err(|error| error.to_string()))
}
