//! Damaged snapshots are errors.

use crate::stores::{build, ops, save};
use drystone_backend::MemBackend;
use drystone_snapshot::{RestoreOptions, SnapshotFile, Trailer, restore, status};
use proptest::prelude::*;
use std::fs;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_damage_panics_and_the_trailer_finds_it(
        ops in ops(),
        flips in prop::collection::vec((any::<prop::sample::Index>(), 1..=u8::MAX), 1..8),
        cut in prop::option::of(any::<prop::sample::Index>()),
    ) {
        let folder = tempfile::tempdir().unwrap();
        let path = save(&build(&ops), &folder);
        let before = fs::read(&path).unwrap();
        let mut bytes = before.clone();
        for (place, flip) in flips {
            let place = place.index(bytes.len());
            bytes[place] ^= flip;
        }
        if let Some(cut) = cut {
            bytes.truncate(cut.index(bytes.len()));
        }
        fs::write(&path, &bytes).unwrap();
        if bytes != before {
            prop_assert_ne!(SnapshotFile::verify_trailer(&path).unwrap(), Trailer::Valid);
        }
        let Ok(file) = SnapshotFile::open(&path) else { return Ok(()) };
        // Without the checksum some damage looks like data.
        let _ = status(&file);
        let _ = restore(&file, &MemBackend::new(), &RestoreOptions::default(), |_| {});
    }
}
