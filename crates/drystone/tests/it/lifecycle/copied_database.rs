//! Files in the place of etcd's database, `member/snap/db`, in a directory that has Drystone's data.

use super::{FORCE, founded, has_old_key};
use std::fs;

const DATABASE: &str = "m0/member/snap/db";

#[test]
fn a_snapshot_that_was_copied_into_the_data_directory_is_not_ignored() {
    let mut site = founded(&[]);
    site.ask(0, &format!("snapshot save {}", site.text("etcd")));
    site.terminate(0);
    site.start(0, &[0], &["--native-snapshot"]);
    site.ask(0, &format!("snapshot save {}", site.text("native")));
    site.terminate(0);

    let [etcd, native] = ["etcd", "native"].map(|name| fs::read(site.path(name)).unwrap());
    let truncated = etcd[..5_000].to_vec();
    for snapshot in [etcd, native, truncated] {
        fs::write(site.path(DATABASE), snapshot).unwrap();
        for flags in [&[][..], &[FORCE]] {
            site.start(0, &[0], flags);
            let log = site.refusal(0);
            assert!(log.contains("drystone utl snapshot restore"), "{log}");
        }
    }

    fs::remove_file(site.path(DATABASE)).unwrap();
    site.start(0, &[0], &[]);
    has_old_key(&site, 0);
}

#[test]
fn a_corrupted_placeholder_does_not_keep_a_member_from_starting() {
    let mut site = founded(&[]);
    let bytes = fs::read(site.path(DATABASE)).unwrap().len();
    for length in [bytes, 1, 0] {
        site.terminate(0);
        fs::write(site.path(DATABASE), vec![0; length]).unwrap();
        site.start(0, &[0], &[]);
        has_old_key(&site, 0);
    }
}
