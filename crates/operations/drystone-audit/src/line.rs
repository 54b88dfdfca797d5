//! The JSON of a line. It is written by hand, because that happens for each put on the apply thread.

use chrono::DateTime;
use drystone_common::text::escape;
use drystone_machine::{Author, AuthorKind, HistoryId};
use drystone_types::{ClusterId, LogIndex};
use std::io::Write as _;
use std::net::SocketAddr;

/// How each line begins.
pub(crate) const BEGINNING: &str = "{\"time\":\"";
/// How a line ends if its entry has another.
pub(crate) const MORE: &str = ",\"more\":true}\n";

/// Tells the lines of one data directory from those of another in the same file. After a restore, both
/// have the same cluster id, and the same indexes for other entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrailId {
    /// The cluster.
    pub cluster: ClusterId,
    /// Random; 0 for lines that are read from a backup.
    pub trail: u32,
}

/// What the trail itself reads of its lines.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(default)]
pub struct Line {
    /// In RFC 3339.
    pub time: String,
    /// In hexadecimal digits.
    pub trail: String,
    /// The entry; of a gap, the last one.
    pub index: u64,
    /// The revision that the entry made.
    pub revision: Option<i64>,
    /// The newest revision, if the entry made none.
    pub after_revision: i64,
    /// Such as `put`.
    pub operation: String,
    /// Empty if there is none.
    pub user: String,
    /// Empty if it is unknown.
    pub address: String,
    /// Counts the lines of an entry that has several, from 1.
    pub part: u32,
    /// Whether the entry has another line.
    pub more: bool,
}

impl Line {
    /// `None` unless it is a line of that trail.
    #[must_use]
    pub fn parse(text: &[u8], id: TrailId) -> Option<Self> {
        let line: Self = serde_json::from_slice(text).ok()?;
        (u32::from_str_radix(&line.trail, 16) == Ok(id.trail)).then_some(line)
    }

    /// The newest revision after its entry. It never falls within a trail.
    pub(crate) fn newest_revision(&self) -> i64 {
        self.revision.unwrap_or(self.after_revision)
    }

    pub(crate) fn time_ms(&self) -> u64 {
        let time = DateTime::parse_from_rfc3339(&self.time).unwrap_or_default();
        time.timestamp_millis().unsigned_abs()
    }
}

/// A time as lines have it. Such texts sort like their times.
pub(crate) fn format_time(time_ms: u64) -> String {
    const YEAR_9999_MS: u64 = 253_402_300_799_999;
    let time = DateTime::from_timestamp_millis(time_ms.min(YEAR_9999_MS).cast_signed());
    time.unwrap_or_default().format("%Y-%m-%dT%H:%M:%S%.3fZ").to_string()
}

/// The time of a line, without parsing it. `None` for a line of another program.
pub(crate) fn time_of(line: &[u8]) -> Option<&[u8]> {
    line.strip_prefix(BEGINNING.as_bytes())?.get(.."2026-01-31T12:00:00.000Z".len())
}

/// Writes the fields that each line begins with.
#[derive(Debug)]
pub(crate) struct Heads {
    /// From the end of the time to the beginning of the index.
    identity: String,
    /// The second of the last line, and that line up to its milliseconds.
    second: u64,
    beginning: String,
    /// The history ID of the last change, and its field.
    history: (HistoryId, String),
}

impl Heads {
    pub(crate) fn new(TrailId { cluster, trail }: TrailId) -> Self {
        let trail = if trail == 0 { String::new() } else { format!(",\"trail\":\"{trail:08x}\"") };
        let identity = format!("Z\",\"cluster\":\"{:x}\"{trail},\"index\":", cluster.0);
        Self {
            identity,
            second: u64::MAX,
            beginning: String::new(),
            history: (HistoryId::NONE, String::new()),
        }
    }

    pub(crate) fn write(&mut self, out: &mut Vec<u8>, time_ms: u64, index: LogIndex) {
        if self.second != time_ms / 1_000 {
            self.second = time_ms / 1_000;
            let time = DateTime::from_timestamp(self.second.cast_signed(), 0).unwrap_or_default();
            self.beginning = format!("{BEGINNING}{}.", time.format("%Y-%m-%dT%H:%M:%S"));
        }
        out.extend_from_slice(self.beginning.as_bytes());
        let digits = [100, 10, 1].map(|unit| b'0' + (time_ms / unit % 10) as u8);
        out.extend_from_slice(&digits);
        out.extend_from_slice(self.identity.as_bytes());
        write_number(out, index.0);
    }

    pub(crate) fn write_history(&mut self, out: &mut Vec<u8>, history: HistoryId) {
        if self.history.0 != history || self.history.1.is_empty() {
            self.history = (history, format!(",\"history\":\"{:x}\"", history.0));
        }
        out.extend_from_slice(self.history.1.as_bytes());
    }

    /// The length of the part that differs between the members and the backup.
    pub(crate) fn identity_bytes(&self) -> usize {
        self.identity.len()
    }
}

pub(crate) fn write_number(out: &mut Vec<u8>, number: impl itoa::Integer) {
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

/// A JSON string with the escapes that `drystone ctl` prints for bytes.
pub(crate) fn write_text(out: &mut Vec<u8>, bytes: &[u8]) {
    let is_plain = |byte: &u8| (b' '..=b'~').contains(byte) && *byte != b'"' && *byte != b'\\';
    // Without an early end, the compiler checks many bytes at once.
    if bytes.iter().fold(true, |all, byte| all & is_plain(byte)) {
        out.push(b'"');
        out.extend_from_slice(bytes);
        out.push(b'"');
    } else {
        serde_json::to_writer(out, &escape(bytes)).expect("a vector takes all bytes");
    }
}

pub(crate) fn write_author(out: &mut Vec<u8>, author: &Author<'_>) {
    if author.kind == AuthorKind::Member {
        out.extend_from_slice(b",\"automatic\":true");
    }
    if !author.name.is_empty() {
        out.extend_from_slice(b",\"user\":");
        write_text(out, author.name);
    }
    if let Some(proxy) = author.proxy {
        write!(out, r#","proxy":"{proxy}""#).expect("a vector takes all bytes");
    }

    let Some(address) = author.address else { return };
    out.extend_from_slice(b",\"address\":\"");
    if let SocketAddr::V4(address) = address {
        for (octet, separator) in address.ip().octets().into_iter().zip(*b"...:") {
            write_number(out, octet);
            out.push(separator);
        }
        write_number(out, address.port());
    } else {
        write!(out, "{address}").expect("a vector takes all bytes");
    }
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::net::IpAddr;

    proptest! {
        #[test]
        fn any_name_and_address_make_one_line_of_json(time_ms in 0..1u64 << 45, name: Vec<u8>, ip: IpAddr, port: u16) {
            let id = TrailId { cluster: ClusterId(1), trail: 2 };
            let address = SocketAddr::new(ip, port);
            let mut text = Vec::new();
            Heads::new(id).write(&mut text, time_ms, LogIndex(3));
            write_author(&mut text, &Author { name: &name, address: Some(address), ..Author::default() });
            text.push(b'}');
            prop_assert!(!text.iter().any(u8::is_ascii_control));
            let line = Line::parse(&text, id).unwrap();
            prop_assert_eq!((line.time_ms(), line.index), (time_ms, 3));
            prop_assert_eq!(time_of(&text).map(<[u8]>::to_vec), Some(format_time(time_ms).into_bytes()));
            prop_assert_eq!((line.user, line.address), (escape(&name), address.to_string()));
            prop_assert_eq!(Line::parse(&text, TrailId { trail: 3, ..id }), None);
        }
    }
}
