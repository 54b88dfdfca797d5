//! Segments of etcd's log: any bytes, and any records with correct checksums.

#![no_main]

use drystone_api::walpb::Record;
use drystone_etcd::{Error, Log, Records};
use drystone_types::LogIndex;
use libfuzzer_sys::fuzz_target;
use prost::Message as _;

thread_local! {
    static FOLDER: tempfile::TempDir = tempfile::tempdir().expect("a temporary folder");
}

fuzz_target!(|data: &[u8]| {
    let records = Records::new(data, data.len() as u64, 0, true);
    assert!(records.flatten().map(|record| record.data.len()).sum::<usize>() <= data.len());

    FOLDER.with(|folder| {
        let path = folder.path().join("0000000000000000-0000000000000000.wal");
        std::fs::write(path, segment(data)).expect("space for a segment");
        let Ok(log) = Log::open(folder.path()) else { return };
        let _ = (log.snapshot().index.next(), log.last().map(LogIndex::next));
        let Some(mut next) = log.first() else { return };
        let _ = log.entries(LogIndex(next.0 - 1), |entry| {
            assert_eq!((entry.index, Some(entry.term)), (next, log.term(next)));
            next = next.next();
            Ok::<_, Error>(())
        });
    });
});

/// The input has a type, a length and the data for each record.
fn segment(mut input: &[u8]) -> Vec<u8> {
    let (mut segment, mut crc) = (Vec::new(), 0);
    while let [kind, length, rest @ ..] = input {
        let (data, later) = rest.split_at(rest.len().min(usize::from(*length)));
        input = later;
        crc = crc32c::crc32c_append(crc, data);
        let record = Record { r#type: i64::from(*kind), crc, data: data.to_vec().into() };
        let record = record.encode_to_vec();
        let padding = record.len().wrapping_neg() % 8;
        let flag = if padding == 0 { 0 } else { 0x80 | padding as u64 };
        segment.extend((record.len() as u64 | flag << 56).to_le_bytes());
        segment.extend(record);
        segment.resize(segment.len() + padding, 0);
    }
    segment
}
