//! One line of the log: etcd's keys in etcd's order.

use super::level::Level;
use super::paths::with_real_paths;
use chrono::{DateTime, SecondsFormat, Utc};
use drystone_config::LogFormat;
use std::fmt::{self, Write as _};
use std::ops::Range;
use std::time::SystemTime;
use tracing::field::{Field, Visit};

/// Maximum length of a text in a line; longer ones are truncated.
const TEXT_BYTES_MAX: usize = 16 << 10;
/// Maximum size of the fields in a line; more fields are dropped.
const FIELDS_BYTES_MAX: usize = 64 << 10;

/// The part of a line before its message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Head<'a> {
    pub(crate) time: SystemTime,
    pub(crate) level: Level,
    /// The library that logs, if it is not the server itself.
    pub(crate) logger: Option<&'a str>,
    /// File and line of the code.
    pub(crate) place: Option<(&'a str, u32)>,
}

/// A line as it goes to the outputs.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    /// With the newline.
    pub(crate) bytes: Vec<u8>,
    pub(crate) level: Level,
    /// Position of the code's directory in the line.
    pub(crate) package: Range<usize>,
}

impl Line {
    /// Formats a line.
    pub(crate) fn new(format: LogFormat, head: &Head<'_>, message: &str, fields: &Fields) -> Self {
        let mut out = String::with_capacity(160 + message.len() + fields.written.len());
        let package = match format {
            LogFormat::Json => json(&mut out, head, message, &fields.written),
            LogFormat::Console => console(&mut out, head, message, &fields.written),
        };
        out.push('\n');
        Self { bytes: out.into_bytes(), level: head.level, package }
    }
}

fn json(out: &mut String, head: &Head<'_>, message: &str, fields: &str) -> Range<usize> {
    let _ = write!(out, "{{\"level\":\"{}\",\"ts\":\"", head.level.name());
    out.push_str(&timestamp(head.time));
    out.push('"');
    if let Some(logger) = head.logger {
        out.push_str(",\"logger\":");
        text(out, logger);
    }
    let mut package = 0..0;
    if let Some((file, line)) = head.place {
        out.push_str(",\"caller\":\"");
        package = caller(out, file, line);
        out.push('"');
    }
    out.push_str(",\"msg\":");
    text(out, message);
    if !fields.is_empty() {
        out.push(',');
        out.push_str(fields);
    }
    out.push('}');
    package
}

fn console(out: &mut String, head: &Head<'_>, message: &str, fields: &str) -> Range<usize> {
    out.push_str(&timestamp(head.time));
    let _ = write!(out, "\t{}\t", head.level.name());
    if let Some(logger) = head.logger {
        let _ = write!(out, "{logger}\t");
    }
    let mut package = 0..0;
    if let Some((file, line)) = head.place {
        package = caller(out, file, line);
        out.push('\t');
    }
    // Newlines would split the line.
    out.extend(
        cut(&with_real_paths(message)).chars().map(|c| if c.is_control() { ' ' } else { c }),
    );
    if !fields.is_empty() {
        let _ = write!(out, "\t{{{fields}}}");
    }
    package
}

/// A time in the format of the log.
pub fn timestamp(time: SystemTime) -> String {
    DateTime::<Utc>::from(time).to_rfc3339_opts(SecondsFormat::Micros, true)
}

/// Writes the last two parts of a file's path, without the `src` that all have, and the line.
/// Returns the position of the first part.
fn caller(out: &mut String, file: &str, line: u32) -> Range<usize> {
    let mut parts = file.rsplit('/').filter(|part| *part != "src");
    let name = parts.next().unwrap_or_default();
    let start = out.len();
    out.push_str(parts.next().unwrap_or("."));
    let package = start..out.len();
    let _ = write!(out, "/{name}:{line}");
    package
}

fn cut(value: &str) -> &str {
    &value[..value.floor_char_boundary(TEXT_BYTES_MAX)]
}

fn text(out: &mut String, value: &str) {
    let value = with_real_paths(value);
    let kept = cut(&value);
    let kept = if kept.len() < value.len() { format!("{kept}...") } else { kept.to_owned() };
    // Writing to a string never fails.
    out.push_str(&serde_json::to_string(&kept).unwrap_or_default());
}

/// The formatted fields of a line, and the values that are formatted separately.
#[derive(Debug)]
pub struct Fields {
    spaced: bool,
    written: String,
    /// The message.
    pub(crate) message: String,
    /// The level, if the event sets one that `tracing` does not have.
    pub(crate) level: Option<Level>,
    /// The source of events from the crate `log`.
    pub(crate) target: Option<String>,
    pub(crate) file: Option<String>,
    pub(crate) line: Option<u32>,
}

impl Fields {
    pub(crate) fn new(format: LogFormat) -> Self {
        Self {
            spaced: format == LogFormat::Console,
            written: String::new(),
            message: String::new(),
            level: None,
            target: None,
            file: None,
            line: None,
        }
    }

    /// Writes a field's name; false if there is no room for more.
    fn name(&mut self, name: &str) -> bool {
        if self.written.len() > FIELDS_BYTES_MAX {
            return false;
        }
        if !self.written.is_empty() {
            self.written.push_str(if self.spaced { ", " } else { "," });
        }
        text(&mut self.written, name.strip_prefix("r#").unwrap_or(name));
        self.written.push_str(if self.spaced { ": " } else { ":" });
        true
    }

    /// Adds a field.
    pub fn text(&mut self, name: &str, value: &str) {
        if self.name(name) {
            text(&mut self.written, value);
        }
        if let Some(member) = crate::names::of(name, value) {
            self.text(&format!("{name}-name"), &member);
        }
    }

    /// Adds a number.
    pub fn number(&mut self, name: &str, value: u64) {
        self.plain(name, value);
    }

    fn plain(&mut self, name: &str, value: impl fmt::Display) {
        if self.name(name) {
            let _ = write!(self.written, "{value}");
        }
    }
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => value.clone_into(&mut self.message),
            "level" => self.level = Some(Level::named(value)),
            "log.target" => self.target = Some(value.to_owned()),
            "log.file" => self.file = Some(value.to_owned()),
            "log.module_path" => {}
            name => self.text(name, value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let name = field.name();
        if name == "message" {
            let _ = write!(self.message, "{value:?}");
            return;
        }
        let value = format!("{value:?}");
        // Lists of strings are logged as JSON arrays.
        let may_be_list = value.starts_with('[') && value.len() <= TEXT_BYTES_MAX;
        match may_be_list.then(|| serde_json::from_str::<Vec<String>>(&value)) {
            Some(Ok(_)) if self.spaced => self.plain(name, value),
            Some(Ok(items)) => self.plain(name, serde_json::Value::from(items)),
            _ => self.text(name, &value),
        }
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        match field.name() {
            "log.line" => self.line = u32::try_from(value).ok(),
            name => self.plain(name, value),
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.plain(field.name(), value);
    }

    fn record_u128(&mut self, field: &Field, value: u128) {
        self.plain(field.name(), value);
    }

    fn record_i128(&mut self, field: &Field, value: i128) {
        self.plain(field.name(), value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.plain(field.name(), value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        // JSON has neither infinity nor NaN.
        if value.is_finite() {
            self.plain(field.name(), value);
        } else {
            self.text(field.name(), &value.to_string());
        }
    }
}
