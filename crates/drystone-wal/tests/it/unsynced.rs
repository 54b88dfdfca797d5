//! A log that skips its syncs.

use crate::world::{create, entry, mark, open, small};
use drystone_wal::testing::{CrashMode, SimDisk};

#[test]
fn unsynced_entries_survive_a_kill_and_are_durable_once_syncs_resume() {
    for (resumes, loses_power, last) in
        [(false, false, mark(5, 1)), (false, true, mark(0, 0)), (true, true, mark(5, 1))]
    {
        let config = small(4096);
        let disk = SimDisk::new(1);
        let mut wal = create(&disk, &config).unwrap();
        wal.skip_syncs();
        for index in 1..=5 {
            wal.append_and_sync(&[entry(index, 1, "value")], None).unwrap();
        }
        if resumes {
            assert!(wal.resume_syncs().unwrap());
        }

        drop(wal);
        if loses_power {
            disk.crash(CrashMode::Lose);
        }
        assert_eq!(open(&disk, &config).unwrap().1.last, last);
    }
}
