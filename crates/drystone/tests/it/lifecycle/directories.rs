//! An operator moves, copies or replaces the directories of a member.

use super::site::Site;
use super::{EXISTING, founded, has_old_key};
use crate::{DRYSTONE, can_unshare, run, stdout_of};
use drystone_process::{Process, Signal};
use std::fs;
use std::process::Command;

impl Site {
    /// Runs a shell command in the site's folder, and returns its output.
    pub(super) fn shell(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(self.path(""));
        stdout_of(shell.env("DRYSTONE", DRYSTONE))
    }

    /// Restores `s.db` for member 0 into `dir`.
    pub(super) fn restore_into(&self, dir: &str, flags: &str) {
        let peer = self.peer(0);
        self.shell(&format!(
            "$DRYSTONE utl snapshot restore s.db --data-dir {dir} {flags} --name m0 \
             --initial-cluster m0={peer} --initial-advertise-peer-urls {peer}"
        ));
    }

    /// Starts member 0. `color` is `saved` in the snapshot `s.db`, and `newer` in the member.
    pub(super) fn start_and_save(&mut self, flags: &[&str]) {
        self.start(0, &[0], flags);
        self.ask(0, "put color saved");
        self.ask(0, &format!("snapshot save {}", self.text("s.db")));
        self.ask(0, "put color newer");
    }

    /// Starts member 0, checks that it accepts a write, and kills it. Returns the value of `color`.
    pub(super) fn served_color(&mut self, flags: &[&str]) -> String {
        self.start(0, &[0], flags);
        self.ask(0, "put probe v");
        let color = self.ask(0, "get color --print-value-only");
        self.kill(0);
        color.trim().to_owned()
    }

    pub(super) fn checksums(&self, dirs: &str) -> String {
        self.shell(&format!("find {dirs} -type f -exec cksum {{}} + | sort"))
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_directory_swap_under_a_running_member_harms_neither_copy() {
    for swap in [
        "mkdir aside; mv m0/member aside; mv restored/member m0",
        "mv m0 aside; mv restored m0",
        "mkdir -p aside/member; mv m0/member/* aside/member; mv restored/member/* m0/member",
    ] {
        let mut site = Site::new();
        site.start_and_save(&["--snapshot-count=2"]);
        site.restore_into("restored", "");

        site.shell(swap);
        let restored = site.checksums("m0");
        for color in ["red", "green", "newest"] {
            site.ask(0, &format!("put color {color}"));
        }
        site.terminate(0);

        assert_eq!(site.checksums("m0"), restored, "{swap}");
        assert_eq!(site.served_color(&[]), "saved", "{swap}");
        site.shell("rm -r m0; mv aside m0");
        assert_eq!(site.served_color(&[]), "newest", "{swap}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_member_whose_directories_are_deleted_does_not_touch_their_replacements() {
    for replace in ["rm -r wal; mv new-wal wal", "rm wal/*; mv new-wal/* wal"] {
        let mut site = Site::new();
        let wal_dir = format!("--wal-dir={}", site.text("wal"));
        site.start_and_save(&[&wal_dir]);
        site.restore_into("restored", "--wal-dir new-wal");

        // Paused, so that a periodic write cannot make `rm` fail.
        site.signal(Signal::STOP, &[0]);
        site.shell(&format!("rm -r m0; mv restored m0; {replace}"));
        let restored = site.checksums("m0 wal");
        site.signal(Signal::CONT, &[0]);
        site.terminate(0);

        assert_eq!(site.checksums("m0 wal"), restored, "{replace}");
        assert!(!site.log(0).contains("/proc/self"), "{}", site.log(0));
        assert_eq!(site.served_color(&[&wal_dir]), "saved", "{replace}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn swapping_the_contents_of_the_store_directory_harms_neither_store() {
    let mut site = Site::new();
    site.start_and_save(&["--snapshot-count=2"]);
    site.restore_into("restored", "");

    site.signal(Signal::STOP, &[0]);
    site.shell(
        "mkdir aside; mv m0/member/store/* aside; mv restored/member/store/* m0/member/store",
    );
    let restored = site.checksums("m0/member/store");
    site.signal(Signal::CONT, &[0]);
    for color in ["red", "green", "newest"] {
        site.ask(0, &format!("put color {color}"));
    }
    site.terminate(0);
    assert_eq!(site.checksums("m0/member/store"), restored);

    site.shell("mv m0/member/store/* restored/member/store; mv aside/* m0/member/store");
    assert_eq!(site.served_color(&[]), "newest");
    site.shell("rm -r m0; mv restored m0");
    assert_eq!(site.served_color(&[]), "saved");
}

#[test]
#[cfg(target_os = "linux")]
fn defrag_rewrites_only_the_store_that_it_has_locked() {
    let mut site = Site::new();
    site.start_and_save(&[]);
    site.restore_into("restored", "");

    // With a copy of the log, the command waits until the server has closed the store.
    site.signal(Signal::STOP, &[0]);
    site.copy("m0/member/wal", "wal");
    let mut command = Command::new(DRYSTONE);
    command.args(["utl", "defrag", "--data-dir=m0", "--wal-dir=wal"]).current_dir(site.path(""));
    let mut defrag = Process::start(&mut command, &site.path("log1")).unwrap();
    site.wait_for_log(1, "defragmenting");

    let restored = site.checksums("restored").replace("restored/", "m0/");
    site.shell("mv m0 aside; mv restored m0");
    site.kill(0);
    assert!(!defrag.wait_for_end().success());
    assert!(site.log(1).contains("was moved or deleted"), "{}", site.log(1));
    assert_eq!(site.checksums("m0"), restored);

    site.shell("rm -r m0; mv aside m0");
    assert_eq!(site.served_color(&[]), "newer");
}

#[test]
fn a_stopping_member_creates_no_files_in_a_directory_that_is_being_deleted() {
    for first in ["identity.json", "store/log-id.json", "store/db-*/LOCK"] {
        let mut site = founded(&[]);
        let list = "find m0 -name '*.sst' -o -name revision-times";
        let before = site.shell(list);

        site.shell(&format!("rm m0/member/{first}"));
        site.terminate(0);
        assert_eq!(site.shell(list), before, "{first}");
    }
}

#[test]
fn a_member_reports_that_its_files_were_deleted_and_keeps_serving() {
    let site = founded(&[]);
    site.shell("rm m0/member/identity.json");
    site.wait_for("files of this member were deleted", || Ok(site.log(0)));
    assert_eq!(site.ask(0, "get old --print-value-only").trim(), "v");
}

#[test]
fn the_placeholder_for_etcds_database_exists_and_cannot_be_restored() {
    let mut site = Site::new();
    site.start_and_save(&[]);
    site.restore_into("restored", "");
    site.shell("test -s restored/member/snap/db; cp m0/member/snap/db copied");

    let (file, dir) = (site.text("copied"), site.text("new"));
    let restore = ["utl", "snapshot", "restore", &file, "--skip-hash-check", "--data-dir", &dir];
    let error = run(&restore).unwrap_err();
    assert!(error.contains("placeholder") && error.contains("drystone utl export"), "{error}");

    site.kill(0);
    assert_eq!(site.served_color(&[]), "newer");
    assert!(!site.log(0).contains("an etcd database next to"));
}

#[test]
fn offline_tools_read_a_read_only_mount_unless_a_server_uses_it() {
    if !can_unshare("-m true") {
        return drystone_process::skip("root, to mount a directory read-only");
    }
    let mut site = Site::new();
    site.start_and_save(&[]);
    fs::create_dir(site.path("ro")).unwrap();
    let mounted = |script| format!("unshare -m sh -ec 'mount -o bind,ro m0 ro; {script}'");

    let refusal = site.shell(&mounted("! $DRYSTONE utl verify --data-dir ro 2>&1"));
    assert!(refusal.contains("a running server is using ro"), "{refusal}");

    site.kill(0);
    site.shell(&mounted(
        r#"rm s.db; for tool in verify "dump log" "dump store" "export s.db"; do $DRYSTONE utl $tool --data-dir ro; done"#,
    ));
    site.restore_by_drystone(0, &[0], &[]);
    assert_eq!(site.served_color(&[]), "newer");
}

#[test]
fn unsafe_no_fsync_survives_a_kill_and_ends_when_the_cluster_grows() {
    const FLAG: &str = "--unsafe-no-fsync";
    let mut site = founded(&[FLAG]);
    site.kill(0);
    site.start(0, &[0], &[FLAG]);
    has_old_key(&site, 0);
    site.wait_for_log(0, "writes are not synced");
    assert!(!site.log(0).contains("ignoring --unsafe-no-fsync"));

    site.add_learner(1);
    site.wait_for_log(0, "ignoring --unsafe-no-fsync from now on");
    site.kill(0);
    site.start(0, &[0], &[FLAG]);
    site.ask(0, "get old");
    site.start(1, &[0, 1], &[FLAG, EXISTING]);
    for n in [0, 1] {
        site.wait_for_log(n, "ignoring --unsafe-no-fsync: the cluster has more than one member");
    }
}

#[test]
fn a_copy_of_the_log_that_was_left_behind_is_refused_in_both_directions() {
    let mut site = Site::new();
    site.start_and_save(&[]);
    site.terminate(0);
    let flag = format!("--wal-dir={}", site.text("wal"));
    let (inside, apart) = (("m0/member/wal", &[][..]), ("wal", &[&*flag][..]));

    for ((from, old_flags), (to, new_flags)) in [(inside, apart), (apart, inside)] {
        site.shell(&format!("rm -rf {to}; cp -a {from} {to}"));
        site.start(0, &[0], new_flags);
        site.ask(0, &format!("put color {to}"));
        site.kill(0);

        site.is_advised(0, &[0], old_flags, "The matching WAL is in");
        assert_eq!(site.served_color(new_flags), to);
    }

    // The member ran once more before it got the flag.
    site.shell("rm -r wal; cp -a m0/member/wal wal");
    site.served_color(&[]);
    site.is_advised(0, &[0], &[&flag], "The matching WAL is in");
}

#[test]
#[cfg(target_os = "linux")]
fn offline_tools_leave_nothing_that_belongs_to_root() {
    if !rustix::process::geteuid().is_root() {
        return drystone_process::skip("root");
    }
    let mut site = founded(&[]);
    site.terminate(0);

    let strangers = site.shell(
        "rm -r m0/member/snapshots; chown -R 60:61 m0; chmod 700 .; umask 077
         for tool in defrag verify 'export s.db'; do $DRYSTONE utl $tool --data-dir m0 >&2; done
         find m0 ! -uid 60 -o ! -gid 61",
    );
    assert_eq!(strangers, "");
    site.start(0, &[0], &[]);
    has_old_key(&site, 0);
}

#[test]
fn a_renamed_tool_is_still_that_tool() {
    let printed = Site::new().shell(
        "mkdir etcdctl.d; for name in etcdctl-v3.7.1 .etcdctl-wrapped etcdutl.real; do
             ln -s $DRYSTONE $name; ./$name version | grep -o '^etcd.tl'
         done
         ln -s $DRYSTONE etcdctl.d/etcd; etcdctl.d/etcd --version | grep -o '^etcd V'",
    );
    assert_eq!(printed, "etcdctl\netcdctl\netcdutl\netcd V\n");
}
