//! A member that has data starts, serves and stops without its backup, the readers of its logs, the tracing
//! collector and DNS.

use super::site::Site;
use super::{ALL, EXISTING, founded, has_old_key};
use crate::process::{after, has_namespaces, with_private_mounts};
use crate::{DRYSTONE, free_port, run, stdout_of};
use drystone_process::Signal;
use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Instant;

const OFTEN: &str = "--backup-interval=100ms";
const BUCKET: &str = "--backup-url=s3://bucket/prefix";
const TRACE_ALL: [&str; 2] =
    ["--enable-distributed-tracing", "--distributed-tracing-sampling-rate=1000000"];

/// Member 0, stopped, with the key `old`.
fn stopped() -> Site {
    let mut site = founded(&[]);
    site.terminate(0);
    site
}

/// Starts member 0, and checks that it serves its data and stops cleanly.
fn starts_serves_and_stops(site: &mut Site, server: Command, flags: &[&str]) {
    site.start_command(server, 0, &[0], flags);
    site.ask(0, "put new v");
    assert_eq!(site.ask(0, "get old"), "old\nv\n");
    // For the backup and the collector.
    stops_within(site, 8 + 2);
    assert!(site.log(0).contains("closed etcd server"), "{}", site.log(0));
}

/// Stops member 0, which may take the documented delay, and some more on a busy machine.
fn stops_within(site: &mut Site, delay_seconds: u64) {
    let began = Instant::now();
    site.terminate(0);
    assert!(
        began.elapsed().as_secs() < delay_seconds + 10,
        "{:?}: {}",
        began.elapsed(),
        site.log(0)
    );
}

fn fifo(site: &Site, name: &str) -> String {
    stdout_of(Command::new("mkfifo").arg(site.path(name)));
    site.text(name)
}

fn put_many(site: &Site, flags: &[&str]) {
    site.ask(0, "put ready v");
    let endpoint = site.endpoints(&[0]);
    site.awaited(|| run(&[&["bench", "put", "--endpoints", &endpoint], flags].concat()));
}

/// The shell command that points [`BUCKET`] at `endpoint`.
fn bucket_at(endpoint: &str) -> String {
    format!(
        "export AWS_ENDPOINT_URL={endpoint} AWS_ALLOW_HTTP=true AWS_REGION=test \
         AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret"
    )
}

/// Drystone, for which the directory `share` hangs like a hard NFS mount whose server is down. It is a FUSE mount
/// whose requests nobody reads. `None` if the test is skipped.
fn with_hung_share(site: &Site) -> Option<Command> {
    fs::create_dir(site.path("share")).unwrap();
    let options = "fd=7,rootmode=40000,user_id=0,group_id=0";
    let mount =
        format!("exec 7<>/dev/fuse; mount -ci -t fuse -o {options} share {}", site.text("share"));
    if !with_private_mounts(&mount).arg("--version").output().is_ok_and(|it| it.status.success()) {
        drystone_process::skip("unshare with user namespaces, and /dev/fuse");
        return None;
    }
    Some(with_private_mounts(&mount))
}

fn share_flag(site: &Site) -> String {
    format!("--backup-url=file://{}", site.text("share/archive"))
}

#[test]
fn a_member_restarts_while_the_backup_directory_hangs() {
    let mut site = stopped();
    let Some(server) = with_hung_share(&site) else { return };
    let url = share_flag(&site);
    starts_serves_and_stops(&mut site, server, &[&url, OFTEN]);
}

#[test]
fn no_cluster_is_bootstrapped_while_the_backup_directory_hangs() {
    let mut site = Site::new();
    let Some(server) = with_hung_share(&site) else { return };
    let url = share_flag(&site);
    refuses_to_bootstrap(&mut site, server, &url);
}

#[test]
fn no_cluster_is_bootstrapped_while_the_bucket_refuses_connections() {
    let server = after(&bucket_at(&format!("http://127.0.0.1:{}", free_port())));
    refuses_to_bootstrap(&mut Site::new(), server, BUCKET);
}

#[test]
fn a_cluster_is_bootstrapped_once_its_backup_can_be_listed() {
    let mut site = Site::new();
    let url = share_flag(&site);
    site.start(0, &[0], &[&url, OFTEN]);
    let folder = site.awaited(|| {
        let found = fs::read_dir(site.path("share/archive")).ok().and_then(|mut it| it.next());
        Ok(found.ok_or("the archive is empty")?.unwrap().path())
    });
    site.lose_disk(0);

    // A link to itself cannot be listed.
    fs::remove_dir_all(&folder).unwrap();
    std::os::unix::fs::symlink(&folder, &folder).unwrap();
    site.start(0, &[0], &[&url]);
    site.wait_for_log(0, "cannot list the backup; retrying");
    fs::remove_file(&folder).unwrap();
    site.ask(0, "put new v");
}

fn refuses_to_bootstrap(site: &mut Site, server: Command, url_flag: &str) {
    site.start_command(server, 0, &[0], &[url_flag]);
    let log = site.refusal(0);
    assert!(log.contains("cannot check whether --backup-url has a backup"), "{log}");
    assert!(!site.path("m0/member/wal").exists());
}

#[test]
fn members_enter_a_running_cluster_while_its_bucket_refuses_connections() {
    let server = || after(&bucket_at(&format!("http://127.0.0.1:{}", free_port())));
    let mut site = Site::new();
    (0..2).for_each(|n| site.start(n, ALL, &[]));
    site.ask(0, "put old v");

    // A founding member that starts late, and a new one.
    site.start_command(server(), 2, ALL, &[BUCKET]);
    has_old_key(&site, 2);
    site.add_learner(3);
    site.start_command(server(), 3, &[0, 1, 2, 3], &[BUCKET, EXISTING]);
    has_old_key(&site, 3);
}

#[test]
fn a_member_restarts_while_the_backup_directory_fails_and_then_continues_the_backup() {
    let mut site = Site::new();
    let flag = share_flag(&site);
    let (_, url) = flag.split_once('=').unwrap();
    let has_revision = |site: &Site, revision: u8| {
        let file = site.text(&format!("{revision}.db"));
        let target = format!("--to-revision={revision}");
        site.awaited(|| run(&["utl", "backup", "export", url, &file, &target]));
    };
    site.start(0, &[0], &[&flag, OFTEN]);
    site.ask(0, "put old v");
    has_revision(&site, 2);
    site.terminate(0);

    fs::rename(site.path("share"), site.path("away")).unwrap();
    fs::write(site.path("share"), "").unwrap();
    site.start(0, &[0], &[&flag, OFTEN]);
    (0..2).for_each(|_| drop(site.ask(0, "put new v")));
    site.wait_for_log(0, "the backup failed");

    // Otherwise the member could create the directory between these two steps.
    site.signal(Signal::STOP, &[0]);
    fs::remove_file(site.path("share")).unwrap();
    fs::rename(site.path("away"), site.path("share")).unwrap();
    site.signal(Signal::CONT, &[0]);
    has_revision(&site, 3);
}

#[test]
fn a_new_member_refuses_an_unusable_backup_directory_before_it_creates_data() {
    let mut site = founded(&[]);
    fs::write(site.path("share"), "").unwrap();
    let url = share_flag(&site);
    site.add_learner(1);
    site.is_advised(1, &[0, 1], &[&url, EXISTING], "as the backup location");
    site.is_advised(2, &[2], &[&url], "as the backup location");
    assert!(!site.path("m1/member/wal").exists() && !site.path("m2/member/wal").exists());
}

/// Restarts a member whose bucket and tracing collector are both at `address`, after the shell command `setup`.
fn restarts_with_services_at(address: &str, shell: fn(&str) -> Command, setup: &str) {
    let server = shell(&format!("{setup}; {}", bucket_at(&format!("http://{address}"))));
    let collector = format!("--distributed-tracing-address={address}");
    let flags = [BUCKET, OFTEN, TRACE_ALL[0], TRACE_ALL[1], &collector];
    starts_serves_and_stops(&mut stopped(), server, &flags);
}

#[test]
fn a_member_restarts_while_its_bucket_and_collector_refuse_connections() {
    restarts_with_services_at(&format!("127.0.0.1:{}", free_port()), after, "true");
}

#[test]
fn a_member_restarts_while_its_bucket_and_collector_never_respond() {
    // The kernel accepts the connections, but their data is never read.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    restarts_with_services_at(&silent.local_addr().unwrap().to_string(), after, "true");
}

#[test]
fn a_member_restarts_while_all_lookups_hang() {
    if !has_namespaces() {
        return;
    }
    // The resolver waits forever for a pipe without a writer, and asks no name server.
    let files = tempfile::tempdir().unwrap();
    let setup = format!(
        "cd {}; mkfifo hosts; mount --bind hosts /etc/hosts; \
         echo 'hosts: files' > nsswitch; mount --bind nsswitch /etc/nsswitch.conf",
        files.path().display()
    );
    restarts_with_services_at("service.invalid:4317", with_private_mounts, &setup);
}

#[test]
fn a_member_does_not_wait_until_its_log_pipes_are_opened() {
    let mut site = stopped();
    let (log, access) = (fifo(&site, "log.pipe"), fifo(&site, "access.pipe"));
    let flags = [format!("--log-outputs={log}"), format!("--drystone-access-log={access}")];
    site.start(0, &[0], &[&flags[0], &flags[1]]);
    site.ask(0, "put new v");

    // A late reader gets the earlier lines.
    stdout_of(Command::new("timeout").args(["120", "grep", "-qm1", "ready to serve", &log]));
    site.terminate(0);
}

#[test]
fn a_member_serves_and_stops_while_nobody_reads_its_output() {
    let mut site = stopped();
    let server = after(&format!("exec 1<>{} 2>&1", fifo(&site, "output.pipe")));
    site.start_command(server, 0, &[0], &["--drystone-access-log=stdout"]);
    // Their lines overflow the pipe.
    put_many(&site, &["--total=500"]);
    stops_within(&mut site, 2);
}

#[test]
fn a_member_serves_and_stops_while_a_reader_of_its_audit_log_hangs() {
    let mut site = Site::new();
    site.start(0, &[0], &[&format!("--audit-log-path={}", site.text("audit"))]);
    // Their lines overflow the buffers between the member and the reader.
    put_many(&site, &["--total=100", "--key-size=65536", "--clients=4"]);

    let mut reader = Command::new(DRYSTONE);
    reader.env_clear().args(["ctl", "audit", "--limit=0", "-w", "json", "--command-timeout=120s"]);
    reader.args(["--endpoints", &site.endpoints(&[0])]).stdout(Stdio::piped());
    let mut reader = reader.spawn().unwrap();
    reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();

    site.ask(0, "put new v");
    // Like any request, the search gets a request timeout to finish.
    stops_within(&mut site, 7);
    reader.kill().unwrap();
    reader.wait().unwrap();
    assert!(site.log(0).contains("closed etcd server"), "{}", site.log(0));
}
