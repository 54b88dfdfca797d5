//! The operator commands, on clusters from `drystone init`.

mod accounts;
mod auth_file;
mod clients;
mod diagnosis;
mod erase;
mod members;
mod names;
mod recover;
mod restore;
mod revocation;
mod running_clients;
mod setup;
mod switch;

use crate::DRYSTONE;
use drystone_process::{Process, Signal, awaited};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU8, Ordering};
use tempfile::TempDir;

const BACKUP: &str = "--backup-url file://$PWD/backup --backup-interval 200ms";
/// Grants a lease, and gives its ID as it appears in the key of a lock.
const GRANT: &str = "$(printf %x 0x$(ctl lease grant 600 | cut -d' ' -f2))";

/// A directory in which shell commands run, and the members that were started there.
struct Site {
    running: BTreeMap<u8, Process>,
    dir: TempDir,
    /// A loopback address of its own, so that `init` can use consecutive ports.
    host: String,
}

/// A loopback address that no other test uses.
fn unused_host() -> String {
    static HOSTS: AtomicU8 = AtomicU8::new(100);
    let [.., high, low] = std::process::id().to_be_bytes();
    format!("127.{}.{high}.{low}", HOSTS.fetch_add(1, Ordering::Relaxed))
}

impl Site {
    fn init(members: u8) -> Self {
        let host = unused_host();
        let site = Self { running: BTreeMap::new(), dir: tempfile::tempdir().unwrap(), host };

        site.ok(&format!(
            "drystone init{}",
            String::from_iter((1..=members).map(|n| format!(" m{n}={}", site.address(n))))
        ));
        site
    }

    fn started(members: u8, flags: &str) -> Self {
        let mut site = Self::init(members);
        (1..=members).for_each(|n| site.start(n, flags));
        site.wait_for_voters(members);
        // A backup has no revision from before its first base image.
        if flags.contains(BACKUP) {
            site.wait_for_backup();
        }
        site
    }

    fn address(&self, n: u8) -> String {
        format!("{}:{n}379", self.host)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn shell(&self, script: &str) -> Command {
        let prelude = r#"set -e; as() { . "drystone-cluster/clients/$1/env"; }; ctl() { drystone ctl --command-timeout 20s "$@"; }
            [ ! -d drystone-cluster ] || as root; first() { ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS%%,*}; }"#;
        let mut command = Command::new("sh");
        command
            .arg("-c")
            .arg(format!("{prelude}\n{script}"))
            .current_dir(&self.dir)
            .env("PATH", crate::path_with_drystone());
        command
    }

    fn run(&self, script: &str) -> Output {
        self.shell(script).output().unwrap()
    }

    #[track_caller]
    fn ok(&self, script: &str) -> String {
        let output = self.run(script);
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn fails(&self, script: &str, message: &str) {
        let output = self.run(script);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!output.status.success() && text.contains(message), "{script}: {text}");
    }

    fn spawn(&self, name: &str, script: &str) -> Process {
        Process::start(&mut self.shell(script), &self.path(&format!("{name}.log"))).unwrap()
    }

    fn start(&mut self, n: u8, flags: &str) {
        let script = format!(
            "exec {DRYSTONE} --settings-dir drystone-cluster/m{n} --data-dir d{n} --bcrypt-cost 4 {flags}"
        );
        self.running.insert(n, self.spawn(&format!("m{n}"), &script));
    }

    fn kill(&mut self, n: u8) {
        self.running.remove(&n).unwrap().end(Signal::KILL);
    }

    fn status(&self) -> Value {
        // Tests poll this, and each survey costs the members several TLS handshakes.
        std::thread::sleep(std::time::Duration::from_millis(200));
        let first = self.running.keys().next().unwrap();
        serde_json::from_slice(
            &self.run(&format!("ctl cluster status -w json --data-dir d{first}")).stdout,
        )
        .unwrap()
    }

    fn wait_for_voters(&self, count: u8) {
        awaited(|| {
            let status = self.status();
            let members = status["members"].as_array().into_iter().flatten();
            let healthy =
                members.filter(|it| it["healthy"] == true && it["role"] != "learner").count();
            (healthy == usize::from(count) && status["feature_level"] != 0)
                .then_some(())
                .ok_or_else(|| status.to_string())
        });
    }

    /// All keys and values, separated by spaces.
    #[track_caller]
    fn contents(&self) -> String {
        self.ok("ctl get '' --prefix").trim().replace('\n', " ")
    }

    fn revision(&self) -> i64 {
        self.field("k", "Revision")
    }

    /// A number in the response to a read of `key`.
    #[track_caller]
    fn field(&self, key: &str, name: &str) -> i64 {
        self.ok(&format!("ctl get {key} -w fields | sed -n 's/^.{name}. : //p'"))
            .trim()
            .parse()
            .unwrap()
    }

    /// Repeats a script until it succeeds.
    fn eventually(&self, script: &str) {
        awaited(|| {
            Some(self.run(script))
                .filter(|it| !it.status.success())
                .map_or(Ok(()), |it| Err(format!("{it:?}")))
        });
    }

    fn wait_for_backup(&self) {
        self.eventually(&format!(
            "drystone utl backup verify file://$PWD/backup --backup-cluster {} | grep 'complete: revision {},'",
            self.status()["cluster_id"],
            self.revision()
        ));
    }

    fn assert_equal_hashes(&self) {
        awaited(|| {
            let hashes = self.ok("ctl endpoint hashkv --cluster | cut -d, -f2- | sort -u");
            if hashes.lines().count() == 1 { Ok(()) } else { Err(hashes) }
        });
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", String::from_utf8_lossy(&self.run("tail -n 12 ./*.log").stdout));
        }
    }
}
