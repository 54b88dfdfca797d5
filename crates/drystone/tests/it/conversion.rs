//! A conversion, an import, an export or a restore that is refused changes nothing.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const ETCD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../operations/drystone-etcd/testdata/3.7");

/// A file system in memory. Dropping it unmounts it.
pub(crate) struct Disk(PathBuf);

impl Disk {
    /// `None` without root.
    pub(crate) fn mount(at: PathBuf) -> Option<Self> {
        fs::create_dir(&at).unwrap();
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "drystone-test"]).arg(&at).output();
        mounted.is_ok_and(|output| output.status.success()).then(|| Self(at))
    }

    pub(crate) fn remount(&self, options: &str) {
        let mut mount = Command::new("mount");
        mount.args(["-o", &format!("remount,{options}")]).arg(&self.0);
        assert!(mount.status().unwrap().success());
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// All files below a folder with their content, and all folders.
fn contents(folder: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(contents(&path));
        }
        all.insert(path.clone(), fs::read(path).ok());
    }
    all
}

/// Runs a line of shell in which `drystone` is the program. Returns its success and its messages.
fn run(folder: &Path, line: &str) -> (bool, String) {
    // A server that is not refused would run for ever.
    let script = format!("drystone() {{ timeout 60 \"$DRYSTONE\" \"$@\"; }}; {line}");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(folder);
    shell.env("DRYSTONE", env!("CARGO_BIN_EXE_drystone")).env("FROM", ETCD);
    let output = shell.output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn succeeds(folder: &Path, line: &str) -> String {
    let (is_success, messages) = run(folder, line);
    assert!(is_success, "{line}: {messages}");
    messages
}

fn changes_nothing(folder: &Path, line: &str, reason: &str) {
    let before = contents(folder);
    let (is_success, messages) = run(folder, line);
    assert!(!is_success && messages.contains(reason), "{line}: {messages}");
    let after = contents(folder);
    assert!(before == after, "{line} left {:?}", after.keys());
}

/// The command that starts a server.
fn server(flags: &str) -> String {
    let ports = drystone_cluster::free_ports(2).unwrap();
    let [client, peer] = [0, 1].map(|at| format!("http://127.0.0.1:{}", ports[at]));
    format!(
        "drystone --listen-client-urls {client} --advertise-client-urls {client} \
         --listen-peer-urls {peer} {flags}"
    )
}

#[test]
fn nothing_is_written_unless_both_disks_are_writable_and_have_room() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let [Some(data), Some(log)] = ["data", "log"].map(|name| Disk::mount(folder.join(name))) else {
        return drystone_process::skip("root, to mount small file systems");
    };
    succeeds(folder, "cp -r $FROM data/etcd && mv data/etcd/member/wal log/etcd");
    succeeds(folder, "drystone utl import --from-data-dir $FROM --data-dir own");
    succeeds(folder, "drystone utl export s.db --data-dir own");
    let lines = [
        &server("--data-dir data/etcd --wal-dir log/etcd"),
        "drystone utl import --from-data-dir $FROM --data-dir data/new --wal-dir log/new",
        "drystone utl export --data-dir own --to-data-dir data/new --to-wal-dir log/new",
        "drystone utl snapshot restore s.db --data-dir data/new --wal-dir log/new",
    ];
    // The log's disk has room for the reserve or for a segment, but not for both.
    for (disk, options, reason) in [
        (&data, "size=24m", "bytes are free for data/"),
        (&log, "size=40m", "bytes are free for log/"),
        (&data, "ro", "cannot write to data"),
        (&log, "ro", "cannot write to log"),
    ] {
        disk.remount(options);
        lines.iter().for_each(|line| changes_nothing(folder, line, reason));
        disk.remount("rw,size=200m");
    }
    succeeds(folder, lines[1]);
}

#[test]
fn a_conversion_replaces_no_store_of_drystone() {
    let folder = tempfile::tempdir().unwrap();
    succeeds(folder.path(), "cp -r $FROM d && mkdir d/member/store && echo x > d/member/store/x");
    changes_nothing(folder.path(), &server("--data-dir d"), "contains a Drystone store");
}

#[test]
fn an_export_for_another_version_of_etcd_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    succeeds(folder.path(), "drystone utl import --from-data-dir $FROM --data-dir own");
    let export = "drystone utl export --data-dir own --to-data-dir back --target-version";
    changes_nothing(folder.path(), &format!("{export} 3.5"), "migrate reopen --to 3.5");
    changes_nothing(folder.path(), &format!("{export} 3.9"), "must be from 3.5 to 3.8");
    succeeds(folder.path(), &format!("{export} 3.7.1 && rm -r back && {export} 3.8"));
}

#[test]
fn import_and_export_name_the_flags_with_which_the_new_log_is_found() {
    let folder = tempfile::tempdir().unwrap();
    let import = "import --from-data-dir $FROM";
    for (command, flags) in [
        (&*format!("{import} --data-dir a --wal-dir log"), "--data-dir=a --wal-dir=log"),
        (
            &format!("{import} --from-wal-dir $FROM/member/wal --data-dir b"),
            "--data-dir=b and without --wal-dir",
        ),
        ("export --data-dir a --wal-dir log --to-data-dir c", "--data-dir=c and without --wal-dir"),
        ("export --data-dir b --to-data-dir d --to-wal-dir new", "--data-dir=d --wal-dir=new"),
        ("export --data-dir b --to-data-dir e", "--data-dir=e. Use only"),
    ] {
        let messages = succeeds(folder.path(), &format!("drystone utl {command}"));
        assert!(messages.contains(flags), "{command}: {messages}");
    }
}

#[test]
fn commands_of_etcdutl_name_that_program_for_a_directory_of_etcd() {
    let folder = tempfile::tempdir().unwrap();
    succeeds(folder.path(), "cp -r $FROM d");
    for command in ["migrate --target-version 3.6", "defrag", "--timeout 1s defrag"] {
        let line = format!("drystone utl {command} --data-dir d");
        changes_nothing(folder.path(), &line, "etcd's own etcdutl");
    }
}

#[test]
fn a_log_of_etcd_without_its_data_directory_is_named_and_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    succeeds(folder, "mkdir empty && cp -r $FROM/member/wal log");
    succeeds(folder, "drystone utl import --from-data-dir $FROM --data-dir own");
    succeeds(folder, "mkdir -p part/member && cp -r log part/member/wal");
    for line in [
        &server("--data-dir empty --wal-dir log"),
        &server("--data-dir missing --wal-dir log"),
        &server("--data-dir own --wal-dir log"),
        &server("--data-dir part"),
        "drystone utl export s.db --data-dir own --wal-dir log",
    ] {
        changes_nothing(folder, line, "contains an etcd WAL");
    }
}
