//! A record of the store as a line.

use super::Line;
use bytes::Bytes;
use drystone_backend::Table;
use drystone_mvcc::KeyValue;
use drystone_types::Revision;
use serde_json::json;

pub(super) fn line(table: Table, key: &[u8], value: &[u8]) -> Line {
    match table {
        Table::Key => pair(key, value).unwrap_or_else(|| other(table, key, value)),
        _ => other(table, key, value),
    }
}

/// A key with one of its revisions.
fn pair(key: &[u8], value: &[u8]) -> Option<Line> {
    let (revision, is_deleted) = Revision::from_key(key)?;
    let pair = KeyValue::decode(&Bytes::copy_from_slice(value)).ok()?;
    let name = pair.key.escape_ascii().to_string();
    let main = revision.main;
    let sub = revision.sub;
    let bytes = pair.value.len();
    let created = pair.create_revision;
    let version = pair.version;
    let lease = pair.lease;
    let text = if is_deleted {
        format!("key {main}.{sub} delete {name}")
    } else {
        format!(
            "key {main}.{sub} put {name} created={created} version={version} lease={lease:x} \
             value={bytes} bytes"
        )
    };
    let json = json!({
        "table": "key", "revision": main, "sub": sub, "key": name, "deleted": is_deleted,
        "createRevision": created, "version": version, "lease": lease, "valueBytes": bytes,
    });
    Some(Line { text, json })
}

/// A record whose value is text or a number. Those of users have password hashes.
fn other(table: Table, key: &[u8], value: &[u8]) -> Line {
    let name = key.escape_ascii().to_string();
    let is_text = |text: &&str| !text.chars().any(char::is_control);
    let shown = match (table, <[u8; 8]>::try_from(value), str::from_utf8(value)) {
        (Table::AuthUsers | Table::Key, ..) => format!("{} bytes", value.len()),
        // Places in the log.
        (Table::Meta, Ok(number), _) => u64::from_be_bytes(number).to_string(),
        (_, _, Ok(text)) if is_text(&text) => text.to_owned(),
        _ => value.escape_ascii().to_string(),
    };
    let text = format!("{} {name} {shown}", table.name());
    Line { text, json: json!({ "table": table.name(), "key": name, "value": shown }) }
}
