//! `drystone utl`: output, errors and exit codes are those of etcdutl.

use drystone_backend::{Backend as _, Batch, MemBackend, Table};
use drystone_snapshot::Export;
use std::fs::{self, File};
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
    assert_eq!(run(&["version"]), "etcdutl version: 3.7.1\nAPI version: 3.7\n");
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
    let raised = utl(folder.path(), &[&restore[..], &raised].concat());
    assert_eq!(raised, (Some(0), String::new(), String::new()));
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
        (&["changed.db"], 1, "the file was damaged or cut"),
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
        assert!(!path("default.drystone/member").exists(), "{args:?}");
    }

    let restore = ["snapshot", "restore", "copied.db", "--skip-hash-check"];
    assert_eq!(utl(folder.path(), &restore).0, Some(0));
    assert!(path("default.drystone/member/identity.json").exists());
}

/// The hashes are those that etcd gave before it was killed.
#[test]
fn a_data_directory_of_etcd_is_imported_checked_and_exported() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../drystone-etcd/testdata");
    for (version, hash) in
        [("3.4", 3_527_661_094), ("3.5", 2_759_440_595), ("3.7", 3_063_892_324_u32)]
    {
        let folder = tempfile::tempdir().unwrap();
        let from = source.join(version);
        let import = ["import", "--data-dir=new", "--from-data-dir", from.to_str().unwrap()];
        let (code, output, errors) = utl(folder.path(), &import);
        assert_eq!((code, &*output), (Some(0), ""), "{version}: {errors}");
        assert!(errors.contains("the log up to entry 14"), "{version}: {errors}");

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
    let etcd = Path::new(env!("CARGO_MANIFEST_DIR")).join("../drystone-etcd/testdata/3.7");
    let etcd = etcd.to_str().unwrap();
    let (code, _, errors) = utl(folder.path(), &["verify", "--data-dir", etcd]);
    assert_eq!(code, Some(1));
    assert!(errors.contains("convert it with drystone utl import"), "{errors}");
    let import = ["import", "--from-data-dir=.", "--data-dir=new"];
    let (code, _, errors) = utl(folder.path(), &import);
    assert_eq!(code, Some(1));
    assert!(errors.contains("this is not the data directory of an etcd v3"), "{errors}");
    assert!(!folder.path().join("new").exists());
}
