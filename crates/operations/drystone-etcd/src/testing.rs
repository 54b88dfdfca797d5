//! Writes logs as etcd does, for tests.

use drystone_api::{etcdserverpb, raftpb, walpb};
use prost::Message;
use std::fs;
use std::path::{Path, PathBuf};

/// One log, segment by segment.
#[derive(Debug)]
pub(crate) struct TestLog {
    dir: PathBuf,
    segments: u64,
    bytes: Vec<u8>,
    checksum: u32,
    first: u64,
}

impl TestLog {
    pub(crate) fn new(dir: &Path) -> Self {
        fs::create_dir_all(dir).unwrap();
        let mut log =
            Self { dir: dir.to_owned(), segments: 0, bytes: Vec::new(), checksum: 0, first: 0 };
        log.begin();
        log.snapshot(0, 0);
        log
    }

    fn begin(&mut self) {
        self.record(4, Vec::new());
        let owner = etcdserverpb::Metadata { node_id: Some(7), cluster_id: Some(9) };
        self.record(1, owner.encode_to_vec());
    }

    pub(crate) fn record(&mut self, kind: i64, data: Vec<u8>) {
        self.bytes.extend(crate::log::writer::frame(kind, data, &mut self.checksum));
    }

    pub(crate) fn entry(&mut self, term: u64, index: u64, data: &[u8]) {
        let entry = raftpb::Entry { term, index, r#type: 0, data: data.to_vec().into() };
        self.record(2, entry.encode_to_vec());
    }

    pub(crate) fn state(&mut self, term: u64, vote: u64, commit: u64) {
        self.record(3, raftpb::HardState { term, vote, commit }.encode_to_vec());
    }

    pub(crate) fn snapshot(&mut self, index: u64, term: u64) {
        self.record(5, walpb::Snapshot { index, term, conf_state: None }.encode_to_vec());
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.dir.join(format!("{:016x}-{:016x}.wal", self.segments, self.first))
    }

    /// Begins the next segment, which may have entries from `first` on.
    pub(crate) fn cut(&mut self, first: u64) {
        fs::write(self.path(), &self.bytes).unwrap();
        self.bytes.clear();
        (self.segments, self.first) = (self.segments + 1, first);
        self.begin();
    }

    /// Writes the last segment with the space that etcd allocates behind it.
    pub(crate) fn finish(&self) {
        let mut bytes = self.bytes.clone();
        bytes.resize(bytes.len() + 4096, 0);
        fs::write(self.path(), bytes).unwrap();
    }

    /// The last segment.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The number of bytes in the last segment.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }
}
