//! Describes requests for the log: their structure and the prefixes of their keys, never a value.
//!
//! Only fields in the tables below are logged. The message may be truncated.

use std::fmt::Write as _;

/// Maximum length of a key's prefix.
const FOLDER_BYTES_MAX: usize = 64;
/// Maximum depth of nested transactions.
const DEPTH_MAX: usize = 8;

/// A field that may be logged.
#[derive(Debug)]
struct Field {
    number: u64,
    name: &'static str,
    kind: Kind,
}

/// How a field is logged.
#[derive(Debug)]
enum Kind {
    /// Its prefix and length.
    Key,
    /// Its length.
    Size,
    Number,
    Bool,
    /// The name of its value.
    Enum(&'static [&'static str]),
    Message(&'static [Field]),
    /// A repeated message. It is logged even if it is empty.
    Messages(&'static [Field]),
}

const fn field(number: u64, name: &'static str, kind: Kind) -> Field {
    Field { number, name, kind }
}

static RANGE: [Field; 13] = [
    field(1, "key", Kind::Key),
    field(2, "range_end", Kind::Key),
    field(3, "limit", Kind::Number),
    field(4, "revision", Kind::Number),
    field(5, "sort_order", Kind::Enum(&["NONE", "ASCEND", "DESCEND"])),
    field(6, "sort_target", Kind::Enum(&["KEY", "VERSION", "CREATE", "MOD", "VALUE"])),
    field(7, "serializable", Kind::Bool),
    field(8, "keys_only", Kind::Bool),
    field(9, "count_only", Kind::Bool),
    field(10, "min_mod_revision", Kind::Number),
    field(11, "max_mod_revision", Kind::Number),
    field(12, "min_create_revision", Kind::Number),
    field(13, "max_create_revision", Kind::Number),
];

static PUT: [Field; 6] = [
    field(1, "key", Kind::Key),
    field(2, "value", Kind::Size),
    field(3, "lease", Kind::Number),
    field(4, "prev_kv", Kind::Bool),
    field(5, "ignore_value", Kind::Bool),
    field(6, "ignore_lease", Kind::Bool),
];

static DELETE_RANGE: [Field; 3] =
    [field(1, "key", Kind::Key), field(2, "range_end", Kind::Key), field(3, "prev_kv", Kind::Bool)];

static COMPARE: [Field; 9] = [
    field(1, "result", Kind::Enum(&["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])),
    field(2, "target", Kind::Enum(&["VERSION", "CREATE", "MOD", "VALUE", "LEASE"])),
    field(3, "key", Kind::Key),
    field(4, "version", Kind::Number),
    field(5, "create_revision", Kind::Number),
    field(6, "mod_revision", Kind::Number),
    field(7, "value", Kind::Size),
    field(8, "lease", Kind::Number),
    field(64, "range_end", Kind::Key),
];

static OPERATION: [Field; 4] = [
    field(1, "request_range", Kind::Message(&RANGE)),
    field(2, "request_put", Kind::Message(&PUT)),
    field(3, "request_delete_range", Kind::Message(&DELETE_RANGE)),
    field(4, "request_txn", Kind::Message(&TXN)),
];

static TXN: [Field; 3] = [
    field(1, "compare", Kind::Messages(&COMPARE)),
    field(2, "success", Kind::Messages(&OPERATION)),
    field(3, "failure", Kind::Messages(&OPERATION)),
];

/// Messages of which only the key is logged.
static KEYED: [Field; 1] = [field(1, "key", Kind::Key)];
/// Messages that contain one of those.
static NESTED_KEY: [Field; 1] = [field(1, "", Kind::Message(&KEYED))];

/// The first key of a request, as far as it was received; `None` if the method has no key.
pub(super) fn first_key<'a>(service: &str, method: &str, message: &'a [u8]) -> Option<&'a [u8]> {
    let fields: &[Field] = match (service, method) {
        ("etcdserverpb.KV", "RangeStream") => &RANGE,
        ("etcdserverpb.KV", method) => fields(method),
        // A watch begins with its create request, a proclamation with the leader's key.
        ("etcdserverpb.Watch", _) | ("v3electionpb.Election", "Proclaim" | "Resign") => &NESTED_KEY,
        ("v3lockpb.Lock" | "v3electionpb.Election", _) => &KEYED,
        _ => &[],
    };
    key_in(fields, message, 0)
}

/// The key of the first event, if `sent` begins with a response of a watch stream that has one.
pub(super) fn first_event_key(sent: &[u8]) -> Option<&[u8]> {
    const EVENTS: u64 = 11;
    const PAIR: u64 = 2;
    const KEY: u64 = 1;
    // No compression and a length, then the response's header. Other pieces are parts of values.
    let [0, _, _, _, _, message @ ..] = sent else { return None };
    message.first().filter(|tag| **tag == 0x0a)?;
    [EVENTS, PAIR, KEY].into_iter().try_fold(message, bytes)
}

/// The first keys of the puts and deletes in one branch of a transaction, as far as it was received.
pub(super) fn written_keys(txn: &[u8], has_succeeded: bool) -> Vec<&[u8]> {
    let branch = if has_succeeded { 2 } else { 3 };
    let operations = Wire(txn).filter_map(|(number, item)| match item {
        Item::Bytes { held, .. } if number == branch => Some(held),
        _ => None,
    });
    // The operations after the read.
    operations.filter_map(|operation| key_in(&OPERATION[1..], operation, 1)).collect()
}

fn key_in<'a>(fields: &[Field], message: &'a [u8], depth: usize) -> Option<&'a [u8]> {
    if depth > DEPTH_MAX {
        return None;
    }
    fields.iter().find_map(|field| {
        let mut items = Wire(message).filter(|(number, _)| *number == field.number);
        items.find_map(|(_, item)| match (&field.kind, item) {
            (Kind::Key, Item::Bytes { held, .. }) => Some(held),
            (Kind::Message(inner) | Kind::Messages(inner), Item::Bytes { held, .. }) => {
                key_in(inner, held, depth + 1)
            }
            _ => None,
        })
    })
}

/// The value of a numeric field.
pub(super) fn number(message: &[u8], field: u64) -> Option<i64> {
    Wire(message).find_map(|(number, item)| match item {
        Item::Number(value) if number == field => Some(value.cast_signed()),
        _ => None,
    })
}

/// The value of a bytes field, as far as it was received.
pub(super) fn bytes(message: &[u8], field: u64) -> Option<&[u8]> {
    Wire(message).find_map(|(number, item)| match item {
        Item::Bytes { held, .. } if number == field => Some(held),
        _ => None,
    })
}

/// The fields that are logged for a method of the KV service.
fn fields(method: &str) -> &'static [Field] {
    match method {
        "Range" => &RANGE,
        "Put" => &PUT,
        "DeleteRange" => &DELETE_RANGE,
        "Txn" => &TXN,
        _ => &[],
    }
}

/// Describes a request to the KV service in protobuf's text format. `message` is its beginning,
/// `bytes` its full length.
pub(super) fn describe(method: &str, message: &[u8], bytes: u64) -> String {
    let mut out = String::new();
    write(&mut out, fields(method), message, 0);
    if (message.len() as u64) < bytes {
        out.push_str("...");
    }
    out
}

/// The number of occurrences of a field.
pub(super) fn occurrences(message: &[u8], field: u64) -> i64 {
    let found = Wire(message).filter(|(number, _)| *number == field);
    i64::try_from(found.count()).unwrap_or(i64::MAX)
}

fn write(out: &mut String, fields: &[Field], message: &[u8], depth: usize) {
    if depth > DEPTH_MAX {
        out.push_str("...");
        return;
    }
    for field in fields {
        let items = Wire(message).filter(|(number, _)| *number == field.number);
        let items = items.map(|(_, item)| item);
        if let Kind::Messages(inner) = field.kind {
            let _ = write!(out, "{}:<", field.name);
            for (place, item) in items.enumerate() {
                if let Item::Bytes { held, .. } = item {
                    out.push_str(if place > 0 { " " } else { "" });
                    write(out, inner, held, depth + 1);
                }
            }
            out.push_str("> ");
        } else if let Some(last) = items.last() {
            // As in protobuf, the last value of a singular field counts.
            write_one(out, field, last, depth);
        }
    }
}

fn write_one(out: &mut String, field: &Field, item: Item<'_>, depth: usize) {
    let name = field.name;
    // Writing to a string never fails.
    let _ = match (&field.kind, item) {
        (Kind::Key, Item::Bytes { length, held }) => {
            let _ = write!(out, "{name}:\"");
            quote(out, folder(held));
            write!(out, "...\" {name}_size:{length} ")
        }
        (Kind::Size, Item::Bytes { length, .. }) => write!(out, "{name}_size:{length} "),
        (Kind::Number, Item::Number(number)) => write!(out, "{name}:{} ", number.cast_signed()),
        (Kind::Bool, Item::Number(number)) => write!(out, "{name}:{} ", number != 0),
        (Kind::Enum(values), Item::Number(number)) => {
            let value = usize::try_from(number).ok().and_then(|at| values.get(at));
            write!(out, "{name}:{} ", value.unwrap_or(&"?"))
        }
        (Kind::Message(inner), Item::Bytes { held, .. }) => {
            let _ = write!(out, "{name}:<");
            write(out, inner, held, depth + 1);
            write!(out, "> ")
        }
        _ => Ok(()),
    };
}

/// The part of a key up to its last slash, ignoring a trailing one.
fn folder(key: &[u8]) -> &[u8] {
    prefix(&key[..key.len().saturating_sub(1)])
}

/// The part of a key up to its last slash.
pub(super) fn prefix(key: &[u8]) -> &[u8] {
    let begin = &key[..key.len().min(FOLDER_BYTES_MAX)];
    let slash = begin.iter().rposition(|byte| *byte == b'/');
    &key[..slash.map_or(0, |slash| slash + 1)]
}

/// Escapes bytes as protobuf's text format does.
fn quote(out: &mut String, bytes: &[u8]) {
    for byte in bytes {
        match byte {
            b'"' | b'\\' => out.extend(['\\', char::from(*byte)]),
            b' '..=b'~' => out.push(char::from(*byte)),
            _ => drop(write!(out, "\\{byte:03o}")),
        }
    }
}

/// The fields of a message, up to the first invalid one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wire<'a>(pub(super) &'a [u8]);

/// The value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item<'a> {
    Number(u64),
    /// Bytes, which may be truncated.
    Bytes {
        length: u64,
        held: &'a [u8],
    },
    /// A type that is not logged.
    Other,
}

impl<'a> Iterator for Wire<'a> {
    type Item = (u64, Item<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        let mut rest = self.0;
        self.0 = &[];
        let tag = prost::encoding::decode_varint(&mut rest).ok()?;
        let item = match tag & 7 {
            0 => Item::Number(prost::encoding::decode_varint(&mut rest).ok()?),
            2 => {
                let length = prost::encoding::decode_varint(&mut rest).ok()?;
                let end = usize::try_from(length).unwrap_or(usize::MAX).min(rest.len());
                let (held, after) = rest.split_at(end);
                rest = after;
                Item::Bytes { length, held }
            }
            kind @ (1 | 5) => {
                rest = rest.get(if kind == 1 { 8 } else { 4 }..)?;
                Item::Other
            }
            _ => return None,
        };
        self.0 = rest;
        Some((tag >> 3, item))
    }
}

#[cfg(test)]
mod tests;
