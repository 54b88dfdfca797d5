//! Reading entries back while the log is written to.

use crate::world::{World, small};
use drystone_types::{Applied, Entry, LogIndex};
use drystone_wal::Reader;

fn markers(entries: &[Entry]) -> Vec<Applied> {
    entries.iter().map(|entry| Applied { index: entry.index, term: entry.term }).collect()
}

/// Reads everything in pieces of about `bytes_max` bytes.
fn read_all(reader: &mut Reader, wanted: &[Applied], bytes_max: usize) -> Vec<Entry> {
    let mut entries = Vec::new();
    while entries.len() < wanted.len() {
        let more = reader.read(&wanted[entries.len()..], bytes_max).unwrap();
        assert!(!more.is_empty(), "{} of {}", entries.len(), wanted.len());
        entries.extend(more);
    }
    entries
}

#[test]
fn entries_are_read_back_over_segments_reopenings_and_overruled_ones() {
    for seed in 0..30 {
        let mut world = World::new(seed, small(1000));
        for round in 0..20 {
            // Every few rounds the last entries are replaced.
            world.append_synced(3, if round % 4 == 3 { 2 } else { 0 }, 90, true);
            if round == 11 {
                world.kill();
                world.reopen().unwrap();
            }
        }
        let entries = world.expected.durable.entries.clone();
        let wanted = markers(&entries);
        let mut reader = world.wal().reader();
        for bytes_max in [0, 200, 5000] {
            for from in [0, 7, wanted.len() - 1] {
                assert_eq!(read_all(&mut reader, &wanted[from..], bytes_max), entries[from..]);
            }
        }
        // The log continues, and so does the reader.
        world.append_synced(5, 0, 300, false);
        let entries = world.expected.durable.entries.clone();
        assert_eq!(read_all(&mut reader, &markers(&entries), 1000), entries);
    }
}

#[test]
fn what_the_log_does_not_hold_is_not_found() {
    let mut world = World::new(1, small(600));
    for _ in 0..12 {
        world.append_synced(2, 0, 100, false);
    }
    let before = markers(&world.expected.durable.entries);
    let mut reader = world.wal().reader();
    assert!(reader.read(&[], 100).unwrap().is_empty());
    let last = *before.last().unwrap();
    let later = Applied { index: LogIndex(last.index.0 + 1), ..last };
    assert!(reader.read(&[later], 100).unwrap().is_empty());
    assert_eq!(reader.read(&before[..1], 100).unwrap().len(), 1);
    // Segments that were dropped, and reused, contain nothing any more.
    world.compact(4).unwrap();
    world.sync().unwrap();
    for _ in 0..12 {
        world.append_synced(2, 0, 100, false);
    }
    assert!(reader.read(&before[1..], 100).unwrap().is_empty());
}
