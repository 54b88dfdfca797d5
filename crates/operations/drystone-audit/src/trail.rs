//! Which lines an entry gets.
//!
//! Each change is in the trail once, because the trail knows the last entry that it has. Entries up to that
//! one are skipped when a restart applies them again. If the next entry is a later one, whatever the reason,
//! a `gap` line says what lies between.

use crate::line::{Heads, Line, MORE, TrailId, write_author, write_number, write_text};
use crate::operation::Operation;
use drystone_machine::{AppliedEntry, Author};
use drystone_probe::{mark, mutant};
use drystone_types::{EventKind, LogIndex};
use std::io::Write as _;

/// Only a line with a single long key exceeds this. rsyslog cuts lines at 8,096 bytes by default.
const LINE_BYTES_MAX: usize = 8_000;
/// Room for the cluster and the trail, and for what [`Trail::end_line`] adds to the keys. It is fixed, so that all
/// members and the backup split an entry alike.
const FRAME_BYTES_MAX: usize = 128;

/// How far a trail goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The last entry that is done.
    pub index: LogIndex,
    /// The lines that the next entry has already.
    pub parts: u32,
    /// The revision after `index`.
    pub revision: i64,
}

impl Position {
    /// The position of a trail that ends with this line.
    #[must_use]
    pub fn after(line: &Line) -> Self {
        let index = line.index;
        let revision = line.newest_revision();
        if line.more {
            Self {
                index: LogIndex(index.saturating_sub(1)),
                parts: line.part,
                revision: revision - 1,
            }
        } else {
            Self { index: LogIndex(index), parts: 0, revision }
        }
    }
}

/// Takes the lines of a trail.
pub trait Sink {
    /// Adds a line with its line feed. False if it cannot: the line is lost then.
    fn add(&mut self, line: &[u8]) -> bool;

    /// The time in milliseconds since 1970, for lines whose entries have none.
    fn now_ms(&mut self) -> u64;

    /// A `gap` line was added for the entries after `from`, up to `to`.
    fn gap(&mut self, from: Position, to: Position);
}

/// Turns applied entries into lines.
#[derive(Debug)]
pub struct Trail {
    heads: Heads,
    position: Position,
    /// The last entry, which is ahead of `position` if the sink has refused lines.
    applied: Position,
    line: Vec<u8>,
    key: Vec<u8>,
    /// The keys of the next line, as JSON between commas.
    put: Vec<u8>,
    deleted: Vec<u8>,
}

impl Trail {
    /// Continues a trail. A new one has the default position.
    #[must_use]
    pub fn new(id: TrailId, position: Position) -> Self {
        Self {
            heads: Heads::new(id),
            position,
            applied: Position::default(),
            line: Vec::new(),
            key: Vec::new(),
            put: Vec::new(),
            deleted: Vec::new(),
        }
    }

    /// How far the lines go that the sink has taken.
    #[must_use]
    pub fn position(&self) -> Position {
        self.position
    }

    /// The next entry follows this state. False if a line about that was lost.
    pub fn resume(&mut self, index: LogIndex, revision: i64, sink: &mut impl Sink) -> bool {
        let from = self.position;
        let to = Position { index, parts: 0, revision };
        self.applied = to;
        if index <= from.index {
            return true;
        }
        // A member that had no entry yet is new, and its trail misses nothing.
        let is_new = from.index == LogIndex(0);
        self.line.clear();
        if is_new {
            self.heads.write(&mut self.line, sink.now_ms(), index);
            writeln!(self.line, r#","after_revision":{revision},"operation":"start"}}"#)
                .expect("a vector takes all bytes");
        } else if !mutant!("audit.gap_not_reported") {
            mark!("audit.gap");
            write_gap(&mut self.line, &mut self.heads, sink.now_ms(), from, to);
        }
        if !sink.add(&self.line) {
            return false;
        }
        if !is_new {
            sink.gap(from, to);
        }
        self.position = to;
        true
    }

    /// Adds the lines of an entry. If the sink refuses one, the entry becomes part of a gap.
    pub fn record(&mut self, applied: &AppliedEntry<'_>, sink: &mut impl Sink) {
        let index = applied.entry.index;
        let revision = applied.revision();
        if index <= self.position.index && !mutant!("audit.replayed_entry_recorded_again") {
            mark!("audit.replayed_entry_skipped");
            return;
        }
        let revision_before = revision - i64::from(applied.has_changed_keys);
        if self.resume(LogIndex(index.0 - 1), revision_before, sink)
            && self.add_lines(applied, sink)
        {
            self.position = Position { index, parts: 0, revision };
        }
        self.applied = Position { index, parts: 0, revision };
    }

    /// Reports refused lines as a gap now, instead of before the next entry.
    pub fn catch_up(&mut self, sink: &mut impl Sink) {
        self.resume(self.applied.index, self.applied.revision, sink);
    }

    fn add_lines(&mut self, applied: &AppliedEntry<'_>, sink: &mut impl Sink) -> bool {
        let author = Author::of(&applied.entry.data);
        let Some(operation) = Operation::of(applied, &author) else { return true };
        self.begin_line(applied, &author, &operation, sink);
        let head_bytes = self.line.len();
        let room = (LINE_BYTES_MAX - FRAME_BYTES_MAX)
            .saturating_sub(head_bytes - self.heads.identity_bytes());

        let mut part = 0;
        let mut is_whole = true;
        applied.for_each_key(&mut |key, kind| {
            self.key.clear();
            write_text(&mut self.key, key);
            let used = self.put.len() + self.deleted.len();
            if used > 0 && used + self.key.len() >= room {
                part += 1;
                self.end_line(part, MORE);
                is_whole = is_whole && (part <= self.position.parts || sink.add(&self.line));
                self.line.truncate(head_bytes);
            }
            let keys = if kind == EventKind::Delete { &mut self.deleted } else { &mut self.put };
            if !keys.is_empty() {
                keys.push(b',');
            }
            keys.extend_from_slice(&self.key);
        });
        self.end_line(if part == 0 { 0 } else { part + 1 }, "}\n");
        is_whole && sink.add(&self.line)
    }

    fn begin_line(
        &mut self,
        applied: &AppliedEntry<'_>,
        author: &Author<'_>,
        operation: &Operation,
        sink: &mut impl Sink,
    ) {
        let line = &mut self.line;
        line.clear();
        let time_ms = if author.time_ms == 0 { sink.now_ms() } else { author.time_ms };
        self.heads.write(line, time_ms, applied.entry.index);
        self.heads.write_history(line, applied.history);
        // A search for a revision must find only the entry that made it.
        let name =
            if applied.has_changed_keys { r#","revision":"# } else { r#","after_revision":"# };
        line.extend_from_slice(name.as_bytes());
        write_number(line, applied.revision());
        line.extend_from_slice(br#","operation":""#);
        line.extend_from_slice(operation.name.as_bytes());
        line.push(b'"');
        // A login from etcd has the server as its author, and names its user itself.
        if operation.details.get("user").is_none() {
            write_author(line, author);
        }
        for (name, value) in operation.details.as_object().into_iter().flatten() {
            write!(line, r#","{name}":{value}"#).expect("a vector takes all bytes");
        }
    }

    /// `part` is 0 for the only line of an entry.
    fn end_line(&mut self, part: u32, ending: &str) {
        for (name, keys) in [(r#","put":["#, &mut self.put), (r#","deleted":["#, &mut self.deleted)]
        {
            if !keys.is_empty() {
                self.line.extend_from_slice(name.as_bytes());
                self.line.append(keys);
                self.line.push(b']');
            }
        }
        if part > 0 {
            self.line.extend_from_slice(br#","part":"#);
            write_number(&mut self.line, part);
        }
        self.line.extend_from_slice(ending.as_bytes());
    }
}

/// The line for the entries after `from`, up to `to`.
pub(crate) fn write_gap(
    out: &mut Vec<u8>,
    heads: &mut Heads,
    time_ms: u64,
    from: Position,
    to: Position,
) {
    heads.write(out, time_ms, to.index);
    writeln!(
        out,
        r#","after_revision":{},"operation":"gap","first_index":{},"first_revision":{}}}"#,
        to.revision,
        from.index.next().0,
        from.revision + 1
    )
    .expect("a vector takes all bytes");
}
