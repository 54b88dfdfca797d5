//! `drystone utl`: output, errors and exit codes are those of etcdutl.

use crate::ETCD_TESTDATA;
use drystone_backend::{Backend as _, Batch, MemBackend, Read as _, Table};
use drystone_snapshot::{Export, SnapshotFile};
use std::fs::{self, File};
use std::ops::{Bound, ControlFlow};
use std::path::Path;
use std::process::Command;

/// Records of an etcd 3.7.1 after `put foo bar`, `del foo`, `put foo baz`, and their hashes.
const RECORDS: [(&[u8], &[u8]); 3] = [
    (b"\0\0\0\0\0\0\0\x02_\0\0\0\0\0\0\0\0", b"\x0a\x03foo\x10\x02\x18\x02\x20\x01\x2a\x03bar"),
    (b"\0\0\0\0\0\0\0\x03_\0\0\0\0\0\0\0\0t", b"\x0a\x03foo"),
    (b"\0\0\0\0\0\0\0\x04_\0\0\0\0\0\0\0\0", b"\x0a\x03foo\x10\x04\x18\x04\x20\x01\x2a\x03baz"),
];

fn save(path: &Path) {
    save_records(path, &RECORDS);
}

fn save_records(path: &Path, records: &[(&'static [u8], &'static [u8])]) {
    let store = MemBackend::new();
    let mut batch = Batch::new();
    for &(key, value) in records {
        batch.put(Table::Key, key, value);
    }
    store.write(&batch).unwrap();
    let view = store.view().unwrap();
    let export = Export::plan(&*view, Some("3.7.0")).unwrap();
    export.write(&*view, File::create(path).unwrap()).unwrap();
}

/// Runs a command in a folder: exit code, output, errors.
fn utl(folder: &Path, args: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_drystone"));
    let output = command.arg("utl").args(args).current_dir(folder).output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn a_snapshot_has_the_status_and_the_hashes_that_etcd_gives() {
    let folder = tempfile::tempdir().unwrap();
    save(&folder.path().join("s.db"));
    let run = |args: &[&str]| {
        let (code, output, errors) = utl(folder.path(), args);
        assert_eq!((code, &*errors), (Some(0), ""), "{args:?}");
        output
    };
    assert_eq!(run(&["hashkv", "s.db", "--rev", "2"]), "3305255506, 2, -1\n");
    assert_eq!(run(&["hashkv", "s.db", "--rev=3"]), "2489925301, 3, -1\n");
    let status = run(&["snap", "stat", "s.db", "-w", "fields"]);
    assert!(status.contains("\"Revision\" : 4\n\"Keys\" : 1\n"), "{status}");
    assert!(status.ends_with("\"Version\" : 3.7.0\n"), "{status}");
    assert_eq!(run(&["version"]), "etcdutl version: 3.7.5\nAPI version: 3.7\n");
}

#[test]
fn restore_and_status_are_read_as_guides_write_them() {
    let folder = tempfile::tempdir().unwrap();
    save(&folder.path().join("s.db"));
    let run = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_drystone"));
        command.args(line.split(' ')).current_dir(&folder).output().unwrap()
    };
    for (dir, line) in [
        ("a", "utl --data-dir a snapshot restore s.db --skip-hash-check=true --wal-dir="),
        ("r", "ctl --endpoints :1 --cacert x --data-dir r snapshot restore s.db"),
    ] {
        let output = run(line);
        assert!(output.status.success(), "{line}: {output:?}");
        assert!(folder.path().join(dir).join("member/identity.json").exists(), "{line}");
    }
    let status = run("ctl --write-out=fields snapshot status s.db").stdout;
    assert!(String::from_utf8(status).unwrap().contains("\"Revision\" : 4\n"));
    assert_eq!(run("ctl snapshot status none.db").status.code(), Some(1));
    // This is `save`, which wants one file.
    assert_eq!(
        run("ctl snapshot s").stderr,
        b"Error: snapshot save expects one argument <filename>\n"
    );
}

#[test]
fn a_restore_of_kubernetes_says_what_a_raised_revision_is_for() {
    let folder = tempfile::tempdir().unwrap();
    let record: &[u8] = b"\x0a\x0b/registry/a\x10\x02\x18\x02\x20\x01";
    save_records(&folder.path().join("s.db"), &[(RECORDS[0].0, record)]);
    let restore = ["snapshot", "restore", "s.db", "--data-dir"];
    let (code, _, errors) = utl(folder.path(), &[&restore[..], &["a"]].concat());
    assert_eq!(code, Some(0), "{errors}");
    assert!(errors.contains("--bump-revision 1000000000 --mark-compacted"), "{errors}");
    let raised = ["b", "--bump-revision=1000", "--mark-compacted"];
    let (code, output, errors) = utl(folder.path(), &[&restore[..], &raised].concat());
    assert_eq!((code, &*output), (Some(0), ""));
    assert_eq!(logged(&errors), ["restoring snapshot", "added member", "restored snapshot"]);
}

/// The messages of a log, and other lines as they are.
fn logged(errors: &str) -> Vec<&str> {
    errors.lines().map(|line| line.split('\t').nth(2).unwrap_or(line)).collect()
}

#[test]
fn a_restore_takes_new_volumes_and_logs_as_etcdutl() {
    let folder = tempfile::tempdir().unwrap();
    save(&folder.path().join("s.db"));
    for volume in ["data/lost+found", "log/lost+found"] {
        fs::create_dir_all(folder.path().join(volume)).unwrap();
    }
    let places = ["--data-dir=data", "--wal-dir=log"];
    let run = |args: &[&str]| utl(folder.path(), &[args, &places].concat());
    let (code, _, errors) = run(&["snapshot", "restore", "s.db"]);
    assert_eq!(code, Some(0), "{errors}");
    for id in [r#""cluster-id":"cdf818194e3a8c32""#, r#""added-peer-id":"8e9e05c52164694d""#] {
        assert!(errors.contains(id), "{errors}");
    }
    assert_eq!(run(&["verify"]).0, Some(0));
    let (_, _, errors) = run(&["defrag"]);
    assert_eq!(logged(&errors), ["defragmenting", "finished defragmenting directory"]);
    assert!(errors.contains("compacted values can remain in the WAL"), "{errors}");
}

#[test]
fn every_reader_of_snapshots_refuses_what_is_none_and_says_why() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    save(&path("s.db"));
    assert_eq!(utl(folder.path(), &["snapshot", "restore", "s.db", "--data-dir=d"]).0, Some(0));
    let bytes = fs::read(path("s.db")).unwrap();
    let mut changed = bytes.clone();
    changed[bytes.windows(3).position(|value| value == b"baz").unwrap()] = b'X';
    fs::write(path("changed"), changed).unwrap();
    fs::write(path("cut"), &bytes[..bytes.len() - 1]).unwrap();
    fs::write(path("longer"), [&bytes[..], b"\n"].concat()).unwrap();
    fs::write(path("a"), b"\x1f\x8b\x08\0").unwrap();
    fs::write(path("b"), b"\x28\xb5\x2f\xfd\0").unwrap();
    for (file, text) in [
        ("changed", "The file is corrupted, truncated"),
        ("cut", "The file is corrupted, truncated"),
        ("longer", "The file is corrupted, truncated"),
        ("a", "a is compressed with gzip; unpack it first: gzip -dc a > FILE"),
        ("b", "b is compressed with zstd"),
        ("d/member/snap/db", "`drystone utl export --data-dir d FILE`"),
        ("d", "`drystone utl export --data-dir d FILE`"),
    ] {
        for command in [&["snapshot", "status"][..], &["snapshot", "restore"], &["hashkv"]] {
            let (code, output, errors) = utl(folder.path(), &[command, &[file]].concat());
            assert_eq!((code, &*output), (Some(1), ""), "{command:?} {file}");
            assert!(errors.contains(text), "{command:?} {file}: {errors}");
        }
    }
    fs::write(path("copied"), &bytes[..bytes.len() - 32]).unwrap();
    let (code, _, errors) = utl(folder.path(), &["snapshot", "status", "copied"]);
    assert!(code == Some(0) && errors.contains("copied has no SHA-256"), "{errors}");
}

/// Imports a directory of `drystone-etcd/testdata` as `new`, and returns the command's messages.
fn import(folder: &Path, name: &str, flags: &[&str]) -> String {
    let from = format!("{ETCD_TESTDATA}/{name}");
    let import = ["import", "--data-dir=new", "--from-data-dir", &from];
    let (code, output, errors) = utl(folder, &[&import, flags].concat());
    assert_eq!((code, &*output), (Some(0), ""), "{name}: {errors}");
    errors
}

/// The records of a table in the export of `new`.
fn exported(folder: &Path, table: Table) -> Vec<(String, String)> {
    if !folder.join("s.db").exists() {
        assert_eq!(utl(folder, &["export", "s.db", "--data-dir=new"]).0, Some(0));
    }
    let mut records = Vec::new();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let visit = &mut |key: &[u8], value: &[u8]| {
        records.push((text(key), text(value)));
        ControlFlow::Continue(())
    };
    let file = SnapshotFile::open(&folder.join("s.db")).unwrap();
    file.scan(table, (Bound::Unbounded, Bound::Unbounded), visit).unwrap();
    records
}

/// The members are those that etcd 3.5.17 listed. Its database has two of the voters as learners.
#[test]
fn an_import_keeps_promoted_members_as_voters() {
    let folder = tempfile::tempdir().unwrap();
    let errors = import(folder.path(), "3.5-promoted", &[]);
    let line = "voter f33a96240d70dfc2 \"m2\" at http://127.0.0.1:2400; \
                etcd's database incorrectly lists it as a learner";
    assert!(errors.contains(line), "{errors}");
    let voter = |id: u64, n: u16| {
        let url = |port: u16| format!(r#"["http://127.0.0.1:{}"]"#, port + 10 * n);
        let (peer, client) = (url(2380), url(2379));
        let json =
            format!(r#"{{"id":{id},"peerURLs":{peer},"name":"m{n}","clientURLs":{client}}}"#);
        (format!("{id:x}"), json)
    };
    let learner =
        r#"{"id":9224471941822630477,"peerURLs":["http://127.0.0.1:2420"],"isLearner":true}"#;
    let members = [
        voter(0x75fb_7df1_dacf_c315, 1),
        ("8003e85b94e54a4d".to_owned(), learner.to_owned()),
        voter(0x92ed_b0c5_07db_89a3, 3),
        voter(0xf33a_9624_0d70_dfc2, 2),
    ];
    assert_eq!(exported(folder.path(), Table::Members), members);
    let removed = exported(folder.path(), Table::MembersRemoved).into_iter().map(|(id, _)| id);
    assert_eq!(Vec::from_iter(removed), ["192a0a8d84abb3de", "faaabf737ef2d1d7"]);
}

#[test]
fn an_import_leaves_out_what_a_restore_by_etcd_has_kept_of_the_old_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let errors = import(folder.path(), "3.4-restored", &[]);
    assert!(errors.contains("left out b71f75320dc06a6c \"m0\""), "{errors}");
    let keys = |table| Vec::from_iter(exported(folder.path(), table).into_iter().map(|it| it.0));
    assert_eq!(keys(Table::Members), ["75fb7df1dacfc315"]);
    assert_eq!(keys(Table::Key).len(), 5);
    let meta = exported(folder.path(), Table::Meta);
    assert!(meta.contains(&("drystoneFeatureLevel".to_owned(), "3".to_owned())), "{meta:?}");
    assert!(!keys(Table::Meta).contains(&"drystoneHistory".to_owned()));
}

#[test]
fn an_export_for_etcd_has_its_log_wherever_that_is() {
    let folder = tempfile::tempdir().unwrap();
    let succeeds = |line: String| {
        let (code, _, errors) = utl(folder.path(), &Vec::from_iter(line.split(' ')));
        assert_eq!(code, Some(0), "{line}: {errors}");
    };
    import(folder.path(), "3.7", &[]);
    for (dir, wal) in [("a", "a/member/wal"), ("b", "./b/member/log"), ("c", "c/log"), ("d", "log")]
    {
        succeeds(format!("export --data-dir new --to-data-dir {dir} --to-wal-dir {wal}"));
        succeeds(format!("import --from-data-dir {dir} --from-wal-dir {wal} --data-dir {dir}2"));
    }
}

#[test]
fn an_import_takes_every_form_of_a_path_for_the_log() {
    for wal in ["wal", "wal/", "./a/wal/", "new/wal"] {
        let (folder, flag) = (tempfile::tempdir().unwrap(), format!("--wal-dir={wal}"));
        import(folder.path(), "3.7", &[&flag]);
        let (_, output, errors) = utl(folder.path(), &["verify", "--data-dir=new", &flag]);
        assert!(output.contains("entries 1 to 14 are sound"), "{wal}: {output}{errors}");
    }
}

#[test]
fn a_restore_that_cannot_succeed_says_why_and_creates_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    save(&path("s.db"));
    let bytes = fs::read(path("s.db")).unwrap();
    fs::write(path("copied.db"), &bytes[..bytes.len() - 32]).unwrap();
    let mut changed = bytes.clone();
    changed[5_000] ^= 1;
    fs::write(path("changed.db"), changed).unwrap();
    fs::create_dir_all(path("used/member")).unwrap();

    let cases: [(&[&str], i32, &str); 8] = [
        (&[], 128, "Error: snapshot restore requires exactly one argument"),
        (&["s.db", "--bump-revision=5"], 128, "Error: --mark-compacted required"),
        (&["copied.db"], 1, "Error: snapshot missing hash but --skip-hash-check=false"),
        (&["changed.db"], 1, "The file is corrupted, truncated"),
        (&["none.db"], 1, "Error: open none.db"),
        (&["s.db", "--data-dir=used"], 1, "Error: data-dir \"used\" not empty"),
        (&["s.db", "--name=zz"], 1, "Error: couldn't find local name \"zz\""),
        (
            &["s.db", "--initial-advertise-peer-urls=http://127.0.0.1:9"],
            1,
            "--initial-cluster has default=http://localhost:2380 but missing from",
        ),
    ];
    for (args, code, text) in cases {
        let args: Vec<&str> = ["snapshot", "restore"].iter().chain(args).copied().collect();
        let (found, output, errors) = utl(folder.path(), &args);
        assert_eq!((found, &*output), (Some(code), ""), "{args:?}: {errors}");
        assert!(errors.contains(text), "{args:?}: {errors}");
        assert!(!path("default.etcd/member").exists(), "{args:?}");
    }

    let restore = ["snapshot", "restore", "copied.db", "--skip-hash-check"];
    assert_eq!(utl(folder.path(), &restore).0, Some(0));
    assert!(path("default.etcd/member/identity.json").exists());
}

/// The hashes are those that etcd gave before it was killed.
#[test]
fn a_data_directory_of_etcd_is_imported_checked_and_exported() {
    for (version, hash) in
        [("3.4", 3_527_661_094), ("3.5", 2_759_440_595), ("3.7", 3_063_892_324_u32)]
    {
        let folder = tempfile::tempdir().unwrap();
        let errors = import(folder.path(), version, &[]);
        assert!(errors.contains("the WAL up to entry 14"), "{version}: {errors}");

        let (code, output, errors) = utl(folder.path(), &["verify", "--data-dir=new"]);
        assert_eq!((code, &*errors), (Some(0), ""), "{version}");
        assert!(output.contains("entries 1 to 14 are sound"), "{version}: {output}");

        // The store may lack the last entries, which are in the log.
        assert_eq!(utl(folder.path(), &["export", "s.db", "--data-dir=new"]).0, Some(0));
        let (_, output, _) = utl(folder.path(), &["hashkv", "s.db"]);
        assert_eq!(output, format!("{hash}, 6, 3\n"), "{version}");

        let (code, output, _) = utl(folder.path(), &["dump", "log", "--data-dir=new"]);
        assert_eq!((code, output.lines().count()), (Some(0), 14), "{version}: {output}");
        assert!(output.contains("publish member ca578491c480d9a4 name=m1"), "{version}: {output}");
        let (code, output, _) = utl(folder.path(), &["dump", "store", "--data-dir=new"]);
        assert_eq!(code, Some(0), "{version}: {output}");
        assert_eq!(utl(folder.path(), &["defrag", "--data-dir=new"]).0, Some(0), "{version}");
    }
}

#[test]
fn a_command_for_the_other_kind_of_directory_says_which_one_to_use() {
    let folder = tempfile::tempdir().unwrap();
    let etcd = &format!("{ETCD_TESTDATA}/3.7");
    let (code, _, errors) = utl(folder.path(), &["verify", "--data-dir", etcd]);
    assert_eq!(code, Some(1));
    assert!(errors.contains("convert it with `drystone utl import"), "{errors}");
    let import = ["import", "--from-data-dir=.", "--data-dir=new"];
    let (code, _, errors) = utl(folder.path(), &import);
    assert_eq!(code, Some(1));
    assert!(errors.contains("this is not an etcd v3 data directory"), "{errors}");
    assert!(!folder.path().join("new").exists());
}
