//! Corruption in entries that nobody needs does not block the other entries.

use crate::damage::segment_files;
use crate::world::{DIR, create, entry, identity, mark, open, small};
use drystone_types::{HardState, LogIndex};
use drystone_wal::Wal;
use drystone_wal::testing::SimDisk;
use std::path::Path;

#[test]
fn a_copy_in_two_passes_opens_wherever_the_first_pass_was() {
    let config = small(1000);
    let disk = SimDisk::new(1);
    let mut wal = create(&disk, &config).unwrap();
    let mut first_passes = Vec::new();
    for index in 1..=20 {
        wal.append_and_sync(&[entry(index, 1, vec![7; 100])], None).unwrap();
        first_passes.push(disk.fork(index));
    }
    wal.compact(LogIndex(13)).unwrap();
    wal.close().unwrap();
    let current = segment_files(&disk);

    for first_pass in first_passes {
        let copy = disk.fork(1);
        for path in segment_files(&first_pass).iter().filter(|path| !current.contains(path)) {
            copy.set_contents(path, &first_pass.contents(path).unwrap());
        }

        let (_, found) = open(&copy, &config).unwrap();
        assert!(found.entries.iter().map(|entry| entry.index.0).eq(14..=20));
        assert_eq!(segment_files(&copy), current);
    }
}

#[test]
fn salvaged_entries_are_correct_whichever_byte_is_corrupted() {
    let disk = SimDisk::new(1);
    let mut wal = create(&disk, &small(1000)).unwrap();
    // The store has 3 entries. A new leader replaces entries 7 and 8.
    let first_term = (1..=8).map(|index| (index, 1, index.min(6)));
    for (index, term, commit) in first_term.chain((7..=12).map(|index| (index, 2, index))) {
        let state = HardState { commit: LogIndex(commit), ..HardState::default() };
        wal.append_and_sync(&[entry(index, term, format!("value {index}."))], Some(state)).unwrap();
    }
    wal.close().unwrap();
    let right = Wal::inspect(&disk, Path::new(DIR), identity(), LogIndex(4)).unwrap().entries;

    for path in segment_files(&disk) {
        let bytes = disk.contents(&path).unwrap();
        let last_applied = bytes.windows(8).position(|found| found == b"value 3.");
        let unneeded = 72..last_applied.map_or(0, |at| at + 8);
        for byte in 0..bytes.len() {
            let disk = disk.fork(1);
            disk.flip_bit(&path, byte, 0);
            let found = Wal::salvage(&disk, Path::new(DIR), identity(), mark(3, 1)).unwrap();

            let (entries, commit) = (found.log.entries, found.log.hard_state.commit);
            let committed = entries.partition_point(|entry| entry.index <= commit);
            assert!(right.starts_with(&entries[..committed]), "{path:?} {byte}");
            assert!(!found.is_complete || entries == right, "{path:?} {byte}");
            assert!(!unneeded.contains(&byte) || committed == right.len(), "{path:?} {byte}");
        }
    }
}
