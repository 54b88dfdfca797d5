//! Writes a log that etcd continues.

use super::{CHECKSUM, ENTRY, METADATA, SNAPSHOT, STATE};
use drystone_api::{etcdserverpb, raftpb, walpb};
use drystone_types::{Applied, ClusterId, ConfState, Entry, HardState, MemberId};
use prost::Message as _;
use std::io::{self, Write};

/// The only segment of a new log. Its methods return the errors of its output.
#[derive(Debug)]
pub struct LogWriter<W> {
    out: W,
    checksum: u32,
}

impl<W: Write> LogWriter<W> {
    /// The name of the segment.
    pub const NAME: &str = "0000000000000000-0000000000000000.wal";

    /// Begins the log of a member after the snapshot `at`.
    pub fn new(
        out: W,
        (cluster, member): (ClusterId, MemberId),
        at: Applied,
        conf: &ConfState,
    ) -> io::Result<Self> {
        let mut log = Self { out, checksum: 0 };
        log.record(CHECKSUM, Vec::new())?;
        let owner = etcdserverpb::Metadata { node_id: Some(member.0), cluster_id: Some(cluster.0) };
        log.record(METADATA, owner.encode_to_vec())?;
        let conf_state = Some(crate::snap::conf_message(conf));
        let snapshot = walpb::Snapshot { index: at.index.0, term: at.term.0, conf_state };
        log.record(SNAPSHOT, snapshot.encode_to_vec())?;
        Ok(log)
    }

    /// Appends an entry.
    pub fn entry(&mut self, entry: Entry) -> io::Result<()> {
        let Entry { term, index, kind, data } = entry;
        let entry = raftpb::Entry { term: term.0, index: index.0, r#type: kind as i32, data };
        self.record(ENTRY, entry.encode_to_vec())
    }

    /// Ends the log with term, vote and commit index.
    pub fn finish(mut self, HardState { term, vote, commit }: HardState) -> io::Result<()> {
        let state = raftpb::HardState { term: term.0, vote: vote.0, commit: commit.0 };
        self.record(STATE, state.encode_to_vec())?;
        self.out.flush()
    }

    fn record(&mut self, kind: i64, data: Vec<u8>) -> io::Result<()> {
        self.out.write_all(&frame(kind, data, &mut self.checksum))
    }
}

/// A record as a segment has it. `checksum` covers the data of all records so far.
pub(crate) fn frame(kind: i64, data: Vec<u8>, checksum: &mut u32) -> Vec<u8> {
    *checksum = crc32c::crc32c_append(*checksum, &data);
    let record = walpb::Record { r#type: kind, crc: *checksum, data: data.into() }.encode_to_vec();
    let padding = record.len().wrapping_neg() % 8;
    let flag = if padding == 0 { 0 } else { 0x80 | padding as u64 };
    [&(record.len() as u64 | flag << 56).to_le_bytes(), &record[..], &[0; 8][..padding]].concat()
}
