//! Converts JSON to a message, with the rules of Go's `protojson` with unknown fields dropped, and
//! the same error texts.
//!
//! The decoder of `prost-reflect` cannot replace this one. It rejects requests that etcd accepts, such as the
//! integers `"7.0"` and `"7e0"` and Base64 with line breaks, and it keeps the whole message decoded in memory.

use crate::number;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, Engine, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use prost::Message as _;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, Value,
};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};
use thiserror::Error;

/// The JSON is no request of the expected type. The position is a line and a column, both from one.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub(crate) enum DecodeError {
    #[error("proto: syntax error (line {}:{}): unexpected token {token}", .at.0, .at.1)]
    UnexpectedToken { at: (usize, usize), token: String },
    #[error("proto: syntax error (line {}:{}): invalid {what} in string", .at.0, .at.1)]
    InvalidString { at: (usize, usize), what: &'static str },
    #[error("proto: (line {}:{}): duplicate field {name}", .at.0, .at.1)]
    DuplicateField { at: (usize, usize), name: String },
    #[error("proto: (line {}:{}): error parsing {name}, oneof {choice} is already set", .at.0, .at.1)]
    SecondChoice { at: (usize, usize), name: String, choice: String },
    #[error("proto: (line {}:{}): invalid value for {kind} field {field}: {token}", .at.0, .at.1)]
    InvalidValue { at: (usize, usize), kind: String, field: String, token: String },
}

/// Extra bits after the last byte are dropped, as in Go.
const LENIENT: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true);
const PADDED: GeneralPurposeConfig =
    LENIENT.with_decode_padding_mode(DecodePaddingMode::RequireCanonical);
const UNPADDED: GeneralPurposeConfig =
    LENIENT.with_decode_padding_mode(DecodePaddingMode::RequireNone);

/// Converts one JSON value to an encoded message. `json` is a complete value, as delimited by
/// [`crate::scan`], so that its nesting is bounded.
///
/// Each value is encoded at once, because a decoded list of empty objects is many times larger than its JSON.
pub(crate) fn to_protobuf(input: &MessageDescriptor, json: &[u8]) -> Result<Vec<u8>, DecodeError> {
    Cursor { json, at: 0 }.message(input)
}

/// A token: its position and its bytes.
#[derive(Clone, Copy, Debug)]
struct Token<'a> {
    at: usize,
    raw: &'a [u8],
}

impl Token<'_> {
    fn first(&self) -> u8 {
        self.raw.first().copied().unwrap_or_default()
    }

    fn is(&self, text: &str) -> bool {
        self.raw == text.as_bytes()
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(self.raw).into_owned()
    }
}

struct Cursor<'a> {
    json: &'a [u8],
    at: usize,
}

impl<'a> Cursor<'a> {
    /// Line and column of a byte, both from one; columns count characters.
    fn place(&self, at: usize) -> (usize, usize) {
        let before = String::from_utf8_lossy(&self.json[..at]);
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        (before.matches('\n').count() + 1, before[line_start..].chars().count() + 1)
    }

    fn unexpected(&self, token: Token<'_>) -> DecodeError {
        DecodeError::UnexpectedToken { at: self.place(token.at), token: token.text() }
    }

    fn peek(&self) -> u8 {
        self.json.get(self.at).copied().unwrap_or_default()
    }

    /// Skips spaces and separators; the scanner has checked their order.
    fn skip_gap(&mut self) {
        while matches!(self.peek(), b' ' | b'\t' | b'\r' | b'\n' | b',' | b':') {
            self.at += 1;
        }
    }

    /// The next token. At the end it is empty.
    fn next(&mut self) -> Token<'a> {
        self.skip_gap();
        let start = self.at;
        let rest = &self.json[start..];
        let length = match self.peek() {
            b'"' => string_length(rest),
            b'{' | b'}' | b'[' | b']' => 1,
            _ => rest
                .iter()
                .position(|b| matches!(b, b' ' | b'\t' | b'\r' | b'\n' | b',' | b':' | b']' | b'}'))
                .unwrap_or(rest.len()),
        };
        self.at += length;
        Token { at: start, raw: &rest[..length] }
    }

    /// Skips one whole value. Strings in it must be valid all the same.
    fn skip_value(&mut self) -> Result<(), DecodeError> {
        let mut depth = 0_usize;
        loop {
            let token = self.next();
            match token.first() {
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth = depth.saturating_sub(1),
                b'"' => drop(self.string(token)?),
                _ => {}
            }
            if depth == 0 {
                return Ok(());
            }
        }
    }

    /// The value of a string token.
    fn string(&self, token: Token<'_>) -> Result<String, DecodeError> {
        serde_json::from_slice(token.raw).map_err(|_| {
            let what = match std::str::from_utf8(token.raw) {
                Ok(_) => "escape code",
                Err(_) => "UTF-8",
            };
            DecodeError::InvalidString { at: self.place(token.at), what }
        })
    }

    fn message(&mut self, kind: &MessageDescriptor) -> Result<Vec<u8>, DecodeError> {
        let open = self.next();
        if !open.is("{") {
            return Err(self.unexpected(open));
        }
        // In the order of their numbers, so that the key comes first for the access log.
        let mut fields = BTreeMap::<u32, Vec<u8>>::new();
        let mut chosen = HashSet::new();
        loop {
            let token = self.next();
            if token.is("}") {
                return Ok(Vec::from_iter(fields.into_values()).concat());
            }
            let name = self.string(token)?;
            let field = kind.get_field_by_json_name(&name);
            let Some(field) = field.or_else(|| kind.get_field_by_name(&name)) else {
                self.skip_value()?;
                continue;
            };
            let Entry::Vacant(encoded) = fields.entry(field.number()) else {
                let at = self.place(token.at);
                return Err(DecodeError::DuplicateField { at, name: token.text() });
            };
            let encoded = encoded.insert(Vec::new());
            self.skip_gap();
            // Only `null` can begin like this, because the scanner has validated it.
            if self.peek() == b'n' {
                self.next();
                continue;
            }
            if let Some(choice) = field.containing_oneof()
                && !chosen.insert(choice.full_name().to_owned())
            {
                return Err(DecodeError::SecondChoice {
                    at: self.place(token.at),
                    name: token.text(),
                    choice: choice.full_name().to_owned(),
                });
            }
            self.field(&field, encoded)?;
        }
    }

    /// Appends the value of a field.
    fn field(&mut self, field: &FieldDescriptor, out: &mut Vec<u8>) -> Result<(), DecodeError> {
        if !field.is_list() {
            return self.single(field, out);
        }
        let open = self.next();
        if !open.is("[") {
            return Err(self.unexpected(open));
        }
        loop {
            self.skip_gap();
            if self.peek() == b']' {
                self.next();
                return Ok(());
            }
            self.single(field, out)?;
        }
    }

    /// Appends one value, or nothing for an unknown name of an enum.
    fn single(&mut self, field: &FieldDescriptor, out: &mut Vec<u8>) -> Result<(), DecodeError> {
        let kind = field.kind();
        if let Kind::Message(message) = &kind {
            prost::encoding::bytes::encode(field.number(), &self.message(message)?, out);
            return Ok(());
        }

        let token = self.next();
        let text = match token.first() {
            b'"' => Some(self.string(token)?),
            _ => None,
        };
        let value = scalar(&kind, token, text).ok_or_else(|| DecodeError::InvalidValue {
            at: self.place(token.at),
            kind: kind_name(&kind),
            field: field.json_name().to_owned(),
            token: token.text(),
        })?;

        if let Some(value) = value {
            let mut only = DynamicMessage::new(field.parent_message().clone());
            only.set_field(field, if field.is_list() { Value::List(vec![value]) } else { value });
            only.encode_raw(out);
        }
        Ok(())
    }
}

/// Bytes of the string that `rest` begins with, quotes included.
fn string_length(rest: &[u8]) -> usize {
    let mut escaped = false;
    for (at, byte) in rest.iter().enumerate().skip(1) {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return at + 1,
            _ => {}
        }
    }
    rest.len()
}

/// A value that is not a message. `text` is the content of a string token. `None` is an error; an
/// unknown name of an enum is `Some(None)`.
#[expect(clippy::option_option, reason = "refused, dropped and taken are three things")]
fn scalar(kind: &Kind, token: Token<'_>, text: Option<String>) -> Option<Option<Value>> {
    let value = match kind {
        Kind::Bool if token.is("true") => Value::Bool(true),
        Kind::Bool if token.is("false") => Value::Bool(false),
        Kind::String => Value::String(text?),
        Kind::Bytes => Value::Bytes(bytes_of(&text?)?),
        Kind::Enum(names) => return enum_number(names, token, text.as_deref()),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
            Value::I32(i32::try_from(integer(token, text.as_deref())?).ok()?)
        }
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            Value::I64(i64::try_from(integer(token, text.as_deref())?).ok()?)
        }
        Kind::Uint32 | Kind::Fixed32 => {
            Value::U32(u32::try_from(integer(token, text.as_deref())?).ok()?)
        }
        Kind::Uint64 | Kind::Fixed64 => {
            Value::U64(u64::try_from(integer(token, text.as_deref())?).ok()?)
        }
        // No request of etcd has floats; messages are parsed by the caller.
        Kind::Float | Kind::Double | Kind::Message(_) | Kind::Bool => return None,
    };
    Some(Some(value))
}

fn integer(token: Token<'_>, text: Option<&str>) -> Option<i128> {
    match text {
        Some(text) => number::is_number(text).then(|| number::integer(text))?,
        None if matches!(token.first(), b'-' | b'0'..=b'9') => {
            number::integer(std::str::from_utf8(token.raw).ok()?)
        }
        None => None,
    }
}

#[expect(clippy::option_option, reason = "refused, dropped and taken are three things")]
fn enum_number(
    names: &EnumDescriptor,
    token: Token<'_>,
    text: Option<&str>,
) -> Option<Option<Value>> {
    match text {
        Some(name) => {
            Some(names.get_value_by_name(name).map(|value| Value::EnumNumber(value.number())))
        }
        None => {
            let value = i32::try_from(integer(token, None)?).ok()?;
            Some(Some(Value::EnumNumber(value)))
        }
    }
}

/// Base64 of either alphabet, padded or not; line breaks are ignored.
fn bytes_of(text: &str) -> Option<Bytes> {
    let alphabet =
        if text.contains(['-', '_']) { &alphabet::URL_SAFE } else { &alphabet::STANDARD };
    let padding = if text.len().is_multiple_of(4) { PADDED } else { UNPADDED };
    let engine = GeneralPurpose::new(alphabet, padding);
    let decoded = if text.contains(['\r', '\n']) {
        engine.decode(text.replace(['\r', '\n'], ""))
    } else {
        engine.decode(text)
    };
    decoded.ok().map(Bytes::from)
}

fn kind_name(kind: &Kind) -> String {
    match kind {
        Kind::Enum(_) => "enum".to_owned(),
        // prost-reflect prints a scalar type as `.proto` files spell it.
        scalar => format!("{scalar:?}"),
    }
}

#[cfg(test)]
mod tests;
