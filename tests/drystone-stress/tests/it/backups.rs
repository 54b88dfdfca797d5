//! Snapshots and continuous backups of real servers, through `drystone utl`.

use crate::{alone, options};
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Cluster, Launch, Program, Stop};
use drystone_stress::operator::Preset;
use drystone_stress::snapshot;
use std::fs;
use std::io::{PipeReader, PipeWriter, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const WAIT_MAX: Duration = Duration::from_secs(120);

fn command(folder: &Path, line: &str) -> Command {
    let mut command = Command::new(Program::drystone().unwrap().path());
    command.args(line.split(' ')).current_dir(folder).env("TMPDIR", folder.join("tmp"));
    command
}

/// Runs `drystone` in a folder: its output and errors if it succeeds, otherwise its errors.
fn run(folder: &Path, line: &str) -> Result<String, String> {
    let output = command(folder, line).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_done() {
        assert!(begun.elapsed() < WAIT_MAX, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

async fn start(flags: &[&str]) -> Cluster {
    let flags = flags.iter().map(ToString::to_string).collect();
    Cluster::start(&Program::drystone().unwrap(), &Launch { flags, ..Launch::of(1) }).await.unwrap()
}

/// Writes ten revisions, and returns what `utl hashkv` must print for the result.
async fn write(cluster: &Cluster) -> String {
    let client = cluster.client();
    for n in 0..10 {
        let put =
            pb::PutRequest { key: format!("/registry/{}", n % 4).into(), ..Default::default() };
        client.put(put).await.unwrap();
    }
    let found = client.hash_kv(pb::HashKvRequest { revision: 0 }).await.unwrap();
    format!("{}, {}, -1\n", found.hash, found.hash_revision)
}

fn hash_of_data_dir(folder: &Path, name: &str) -> String {
    run(folder, &format!("utl export {name}.db --data-dir {name}")).unwrap();
    run(folder, &format!("utl hashkv {name}.db")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_native_snapshot_is_read_restored_and_converted() {
    let _turn = alone().await;
    let (cluster, folder) = (start(&["--native-snapshot"]).await, tempfile::tempdir().unwrap());
    let (hash, folder) = (write(&cluster).await, folder.path());
    let ok = |line: &str| run(folder, line).unwrap();
    ok(&format!("ctl --endpoints {} snapshot save s.tar", cluster.endpoints()[0]));
    assert_eq!(ok("utl hashkv s.tar"), hash);

    ok("utl export s.db --from-snapshot s.tar");
    assert_eq!(ok("utl hashkv s.db"), hash);
    assert_eq!(ok("utl snapshot status s.tar -w json"), ok("utl snapshot status s.db -w json"));
    assert_eq!(folder.join("s.db").metadata().unwrap().permissions().mode() & 0o777, 0o600);

    ok("utl snapshot restore s.tar --data-dir new");
    assert_eq!(hash_of_data_dir(folder, "new"), hash);
    for scratch in ["tmp", "new/member/snapshots"] {
        assert_eq!(fs::read_dir(folder.join(scratch)).unwrap().count(), 0, "{scratch}");
    }

    fs::write(folder.join("cut.tar"), &fs::read(folder.join("s.tar")).unwrap()[..3000]).unwrap();
    for line in ["hashkv", "snapshot status", "snapshot restore", "export x --from-snapshot"] {
        let error = run(folder, &format!("utl {line} cut.tar")).unwrap_err();
        assert!(error.contains("corrupted, truncated"), "{line}: {error}");
    }
}

/// A pipe that is full: a process that writes to it blocks.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = std::io::pipe().unwrap();
    rustix::io::ioctl_fionbio(&writer, true).unwrap();
    while writer.write(b" ").is_ok() {}
    rustix::io::ioctl_fionbio(&writer, false).unwrap();
    (reader, writer)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_restore_starts_no_member_and_is_continued() {
    let _turn = alone().await;
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let url = format!("file://{}/archive", folder.display());
    let mut cluster = start(&[&format!("--backup-url={url}"), "--backup-interval=100ms"]).await;
    let list = || run(folder, &format!("utl backup list {url} -w json")).unwrap_or_default();
    wait_until("an image", || list().contains("\"images\":1"));
    let (older, hash) = (write(&cluster).await, write(&cluster).await);
    wait_until("the entries", || list().contains("\"lastRevision\":21"));
    let member = cluster.member_mut(0);
    member.stop(Stop::Terminate).await.unwrap();

    run(folder, &format!("utl backup export {url} older.db --to-revision 11")).unwrap();
    assert_eq!(run(folder, "utl hashkv older.db").unwrap(), older);

    run(folder, &format!("utl backup export {url} newest.db")).unwrap();
    for (name, source, written) in [
        ("a", format!("backup restore {url} --bump-revision=0"), "member/snapshots/store/CURRENT"),
        ("b", "snapshot restore newest.db".to_owned(), "member/unfinished"),
    ] {
        let restore = format!("utl {source} --data-dir {name}/");
        // It cannot get past its note about Kubernetes, however fast it is.
        let (_unread, errors) = full_pipe();
        let mut first = command(folder, &restore).stderr(errors).spawn().unwrap();
        wait_until("the restore", || folder.join(name).join(written).exists());
        first.kill().unwrap();
        first.wait().unwrap();

        member.replace(&Program::drystone().unwrap(), folder.join(name));
        member.spawn().unwrap();
        let error = member.ready().await.unwrap_err().to_string();
        assert!(error.contains(&format!("{name}/member has not finished")), "{error}");

        let printed = run(folder, &restore).unwrap();
        assert!(printed.contains("continuing an interrupted attempt"), "{printed}");
        assert_eq!(hash_of_data_dir(folder, name), hash);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_goes_from_etcd_to_drystone_and_back() {
    let _turn = alone().await;
    let trip = Preset::RoundTrip(Program::drystone().unwrap());
    for seed in [1, 2] {
        let run = trip.run(&Program::etcd().unwrap(), &["--bcrypt-cost=4".to_owned()], seed).await;
        assert!(run.seen.is_ok(), "{run}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_is_not_held_in_memory() {
    let _turn = alone().await;
    // The cache is so large that it would show if the snapshot filled it.
    let line = "snapshot --store-mib 128 --puts-per-second 50 --calm-seconds 2 \
                --server-flag=--block-cache-bytes=268435456";
    let report = snapshot::run(&options(line)).await.unwrap();
    // The latency limit needs an idle machine.
    assert!(report.faults.iter().all(|fault| fault.starts_with("the p99")), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn defrag_waits_for_a_running_server_until_its_timeout() {
    let _turn = alone().await;
    let mut cluster = start(&[]).await;
    let data_dir = cluster.members()[0].data_dir().to_owned();
    let mut waiting = command(&data_dir, "utl defrag --data-dir . --timeout 0").spawn().unwrap();
    let error = run(&data_dir, "utl defrag --data-dir . --timeout 1s").unwrap_err();
    assert!(error.contains("a running server is using .; stop it first"), "{error}");
    cluster.member_mut(0).stop(Stop::Terminate).await.unwrap();
    assert!(waiting.wait().unwrap().success());
}
