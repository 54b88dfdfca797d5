//! `snapshot save` with a server that sends a small database.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use drystone_api::etcdserverpb as pb;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::fake::Fake;
use crate::{Case, line, ran};

/// A database with its checksum.
fn database() -> Vec<u8> {
    let mut database: Vec<u8> = (0..4096_u32).map(|n| n.to_le_bytes()[0]).collect();
    let checksum = Sha256::digest(&database);
    database.extend_from_slice(&checksum);
    database
}

/// The pieces that an etcd would send.
fn pieces(bytes: &[u8]) -> Vec<pb::SnapshotResponse> {
    let mut sent = 0;
    let piece = |blob: &[u8]| {
        sent += blob.len();
        pb::SnapshotResponse {
            remaining_bytes: (bytes.len() - 32).saturating_sub(sent) as u64,
            blob: blob.to_vec().into(),
            version: "3.7.0".to_owned(),
            header: None,
        }
    };
    bytes.chunks(1000).map(piece).collect()
}

async fn save(fake: &Fake, file: &Path, flags: &[&str]) -> (u8, String, String) {
    let args = ["snapshot", "save", file.to_str().unwrap(), "--endpoints", &fake.address];
    ran(Case { args: &[&args[..], flags].concat(), env: &[], stdin: "" }).await
}

fn names(folder: &TempDir) -> Vec<String> {
    let entries = fs::read_dir(folder.path()).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[tokio::test]
async fn the_file_is_complete_and_private() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("s.db");
    let fake = Fake::start().await;
    fake.state().snapshot = pieces(&database());
    fake.state().snapshot_end = Some(Ok(()));
    // An older attempt, with another mode, and an older snapshot.
    fs::write(folder.path().join("s.db.part"), "old").unwrap();
    fs::write(&file, "old").unwrap();

    let (code, out, err) = save(&fake, &file, &["--user", "root:secret"]).await;
    let expected = format!("Snapshot saved at {}\nServer version 3.7.0\n", file.display());
    assert_eq!((code, out, err), (0, expected, String::new()));
    assert_eq!(fs::read(&file).unwrap(), database());
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(names(&folder), ["s.db"]);
    // The fake gives out the user's name as the token.
    assert!(fake.state().calls.contains(&("Snapshot".to_owned(), "root".to_owned())));
}

#[tokio::test]
async fn a_failure_leaves_no_file_and_keeps_the_old_one() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("s.db");
    fs::write(&file, "old").unwrap();
    let fake = Fake::start().await;
    let mut damaged = database();
    damaged[7] ^= 1;
    let huge = pb::SnapshotResponse { remaining_bytes: 1 << 60, ..Default::default() };
    for (pieces, end, message) in [
        (pieces(&database()[..4096]), Ok(()), "sha256 checksum not found [bytes: 4096]\n"),
        (Vec::new(), Ok(()), "sha256 checksum not found [bytes: 0]\n"),
        (pieces(&damaged), Ok(()), "the snapshot is corrupted: expected sha256 "),
        (pieces(&database()), Err((7, "etcdserver: permission denied")), "etcdserver: permission"),
        (vec![huge], Ok(()), "not enough space for "),
    ] {
        fake.state().snapshot = pieces;
        fake.state().snapshot_end = Some(end);
        let (code, out, err) = save(&fake, &file, &[]).await;
        assert_eq!((code, out.as_str()), (5, ""), "{err}");
        assert!(err.starts_with(&format!("Error: {message}")), "{err}");
        assert_eq!(names(&folder), ["s.db"]);
        assert_eq!(fs::read(&file).unwrap(), b"old");
    }
}

#[tokio::test]
async fn a_second_save_leaves_the_file_of_a_running_one_alone() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("s.db");
    let (stalled, quick) = (Fake::start().await, Fake::start().await);
    quick.state().snapshot = pieces(&database());
    quick.state().snapshot_end = Some(Ok(()));
    let second = async {
        stalled.until(|state| !state.calls.is_empty()).await;
        let (code, _, err) = save(&quick, &file, &[]).await;
        assert_eq!(code, 5);
        assert!(err.starts_with("Error: another snapshot save is writing "), "{err}");
        assert_eq!(names(&folder), ["s.db.part"]);
    };
    tokio::select! {
        first = save(&stalled, &file, &[]) => panic!("{first:?}"),
        () = second => {}
    }
    assert_eq!(save(&quick, &file, &[]).await.0, 0);
    assert_eq!(fs::read(&file).unwrap(), database());
}

#[tokio::test]
async fn only_a_regular_file_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let fake = Fake::start().await;
    rustix::fs::mkfifoat(rustix::fs::CWD, path("pipe"), rustix::fs::Mode::RWXU).unwrap();
    fs::create_dir(path("folder")).unwrap();
    symlink(path("pipe"), path("link")).unwrap();
    symlink("/proc/self/fd/1", path("stdout")).unwrap();
    for name in ["pipe", "folder", "link", "stdout"] {
        let (code, _, err) = save(&fake, &path(name), &[]).await;
        assert_eq!(code, 5);
        assert!(err.contains(&format!("{name} is not a regular file")), "{err}");
        assert!(!fs::symlink_metadata(path(name)).unwrap().is_file());
    }
    assert_eq!(names(&folder).len(), 4);
}

/// Root may list it all the same.
#[tokio::test]
async fn a_folder_that_cannot_be_listed_takes_a_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("s.db");
    let fake = Fake::start().await;
    fake.state().snapshot = pieces(&database());
    fake.state().snapshot_end = Some(Ok(()));
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o300)).unwrap();
    let (code, _, err) = save(&fake, &file, &[]).await;
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o700)).unwrap();
    assert_eq!((code, err.as_str()), (0, ""));
    assert_eq!(fs::read(&file).unwrap(), database());
}

#[tokio::test]
async fn other_commands_of_the_group_fail_and_name_utl() {
    for args in ["snapshot restore s.db --data-dir=d", "-w table snapshot status s.db", "snap x"] {
        let (code, out, err) = line(args).await;
        assert_eq!((code, out.as_str()), (1, ""), "{args}");
        assert!(
            err.ends_with("For restore and status, use drystone utl (etcdutl)\n"),
            "{args}: {err}"
        );
    }
}

#[tokio::test]
async fn only_a_given_timeout_ends_it() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("s.db");
    let fake = Fake::start().await;
    fake.state().snapshot = pieces(&database());
    let deadline = (5, String::new(), "Error: context deadline exceeded\n".to_owned());
    assert_eq!(save(&fake, &file, &["--command-timeout", "50ms"]).await, deadline);
    let env = &[("ETCDCTL_COMMAND_TIMEOUT", "50ms")];
    let args = &["snapshot", "save", file.to_str().unwrap(), "--endpoints", &fake.address];
    assert_eq!(ran(Case { args, env, stdin: "" }).await, deadline);
    assert_eq!(names(&folder), [""; 0]);
}

#[tokio::test]
async fn refused_before_anything_is_sent() {
    let folder = tempfile::tempdir().unwrap();
    let fake = Fake::start().await;
    let file = folder.path().join("s.db");
    let (code, _, err) = save(&fake, &file, &["more"]).await;
    let message = "Error: snapshot save expects one argument <filename>\n";
    assert_eq!((code, err.as_str()), (128, message));

    let address = &fake.address;
    let (code, _, err) = save(&fake, &file, &["--endpoints", address]).await;
    let message = format!(
        "Error: snapshot must be requested to one selected node, not multiple [{address} {address}]\n"
    );
    assert_eq!((code, err), (5, message));

    let part = folder.path().join("missing/s.db.part");
    let (code, _, err) = save(&fake, &part.with_extension(""), &[]).await;
    let part = part.display();
    let message =
        format!("Error: could not open {part} (open {part}: no such file or directory)\n");
    assert_eq!((code, err), (5, message));
    assert!(fake.state().calls.is_empty());
}
