//! A segment of the log on disk. The first byte is the number of records whose checksums and places
//! are corrected, so that the reader gets past them.

#![no_main]

use drystone_types::{ClusterId, LogIndex, MemberId};
use drystone_wal::testing::SimDisk;
use drystone_wal::{Config, Disk, Identity, Wal};
use libfuzzer_sys::fuzz_target;
use std::path::Path;
use std::sync::Arc;

const SEGMENT_HEADER: usize = 72;
const RECORD_HEADER: usize = 56;
/// The kind of a record that begins a new generation.
const OPEN: u8 = 6;

fuzz_target!(|data: &[u8]| {
    let [corrected, segment @ ..] = data else { return };
    let mut segment = segment.to_vec();
    correct(&mut segment, usize::from(*corrected));
    let dir = Path::new("/wal");
    let disk = SimDisk::new(0);
    disk.create_dir_all(dir).expect("a directory");
    disk.set_contents(&dir.join("0000000000000001-0000000000000001.wal"), &segment);
    let config = Config { segment_bytes: 4096, ..Config::default() };
    let owner = Identity { cluster: ClusterId(1), member: MemberId(1) };
    if let Ok(found) = Wal::salvage(&disk, dir, owner, Default::default()) {
        assert!(found.log.entries.iter().zip(1..).all(|(entry, index)| entry.index.0 == index));
    }
    let open = || Wal::open(Arc::new(disk.clone()), dir, config.clone(), owner, LogIndex(0));
    let Ok((wal, found)) = open() else { return };
    drop(wal);
    let (_, again) = match open() {
        // The input claims that the log was opened four billion times, which is the format's limit.
        Err(error) if error.to_string().contains("no generation left") => return,
        opened => opened.expect("a log that was opened can be opened again"),
    };
    assert_eq!(
        (again.hard_state, again.start, again.conf),
        (found.hard_state, found.start, found.conf)
    );
    assert_eq!(again.entries, found.entries);
});

/// Writes a valid segment header, and valid places and checksums into the first records.
/// `docs/internals/formats/wal.md` describes the format.
fn correct(segment: &mut [u8], records: usize) {
    if segment.len() < SEGMENT_HEADER {
        return;
    }
    segment[..8].copy_from_slice(b"DRYSTWAL");
    put32(segment, 8, 1);
    segment[12..16].fill(0);
    for field in [16, 24, 32, 40] {
        put32(segment, field, 1);
        put32(segment, field + 4, 0);
    }
    segment[56..68].fill(0);
    let salt = get32(segment, 48);
    let mut generation = get32(segment, 52);
    let mut chain = crc32c::crc32c(&segment[..68]);
    put32(segment, 68, chain);
    let mut at = SEGMENT_HEADER;
    for _ in 0..records {
        if segment.len() < at + RECORD_HEADER {
            return;
        }
        let length = (get32(segment, at + 8) as usize).next_multiple_of(8);
        let Some(payload) = segment.get(at + RECORD_HEADER..at + RECORD_HEADER + length) else {
            return;
        };
        let payload = crc32c::crc32c(payload);
        let record = &mut segment[at..];
        if record[12] != OPEN {
            put32(record, 24, generation);
        }
        generation = get32(record, 24);
        put32(record, 4, payload);
        record[14..16].fill(0);
        put32(record, 16, 1);
        put32(record, 20, 0);
        put32(record, 28, chain);
        put32(record, 32, u32::try_from(at).expect("inputs are short"));
        chain = crc32c::crc32c_append(salt, &record[4..RECORD_HEADER]);
        put32(record, 0, chain);
        at += RECORD_HEADER + length;
    }
}

fn get32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn put32(bytes: &mut [u8], at: usize, value: u32) {
    bytes[at..at + 4].copy_from_slice(&value.to_le_bytes());
}
