//! Files that change in different ways.

use super::*;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Watches a file that contains a number, and counts how often it was read.
fn watched(path: &Path) -> (Watched<u32>, Arc<AtomicUsize>) {
    let made = Arc::new(AtomicUsize::new(0));
    let count = made.clone();
    let watched_file =
        Watched::new("numbers", WhileInvalid::UseLastValid, &[path], move |contents| {
            count.fetch_add(1, Ordering::Relaxed);
            let text = String::from_utf8_lossy(&contents[0]);
            text.trim().parse().map_err(|_| Error::Make { reason: text.into_owned() })
        });
    (watched_file, made)
}

fn age(path: &Path) {
    // A timestamp of an hour ago, as of a file that is not being modified.
    let then = SystemTime::now() - Duration::from_secs(3600);
    File::options().write(true).open(path).unwrap().set_modified(then).unwrap();
}

#[test]
fn what_did_not_change_is_made_once() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("number");
    std::fs::write(&path, "1").unwrap();
    let (watched_file, made) = watched(&path);
    for _ in 0..10 {
        assert_eq!(*watched_file.open().unwrap(), 1);
    }
    std::fs::write(&path, "1").unwrap();
    assert_eq!(*watched_file.open().unwrap(), 1);
    assert_eq!(made.load(Ordering::Relaxed), 1, "equal contents are not made again");
}

#[test]
fn a_change_is_seen_even_when_size_and_time_stay_the_same() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("number");
    std::fs::write(&path, "1").unwrap();
    age(&path);
    let (watched_file, _) = watched(&path);
    assert_eq!(*watched_file.open().unwrap(), 1);
    for number in 2..9 {
        std::fs::write(&path, number.to_string()).unwrap();
        age(&path);
        assert_eq!(*watched_file.open().unwrap(), number);
    }
    // Mounted secrets change like this: a symbolic link gets a new target.
    let old = folder.path().join("old");
    let new = folder.path().join("new");
    let link = folder.path().join("link");
    std::fs::write(&old, "1").unwrap();
    std::fs::write(&new, "2").unwrap();
    std::os::unix::fs::symlink(&old, &link).unwrap();
    let (watched_file, _) = watched(&link);
    assert_eq!(*watched_file.open().unwrap(), 1);
    let moved = folder.path().join("moved");
    std::os::unix::fs::symlink(&new, &moved).unwrap();
    std::fs::rename(&moved, &link).unwrap();
    assert_eq!(*watched_file.open().unwrap(), 2);
}

#[test]
fn the_last_good_stays_while_a_file_is_broken_or_gone() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("number");
    let (watched_file, _) = watched(&path);
    assert!(matches!(watched_file.open().unwrap_err(), Error::Read { .. }));
    std::fs::write(&path, "1").unwrap();
    assert_eq!(*watched_file.open().unwrap(), 1);
    std::fs::write(&path, "half a num").unwrap();
    for _ in 0..2 {
        let status = watched_file.check();
        assert_eq!(status.last_good.as_deref(), Some(&1));
        assert!(matches!(status.invalid, Some(Error::Make { .. })));
    }
    std::fs::remove_file(&path).unwrap();
    let status = watched_file.check();
    assert_eq!(status.last_good.as_deref(), Some(&1));
    assert!(matches!(status.invalid, Some(Error::Read { .. })));
    std::fs::write(&path, "1").unwrap();
    assert_eq!(*watched_file.open().unwrap(), 1);
    assert!(watched_file.check().invalid.is_none());
}

#[test]
fn a_file_without_end_is_not_read_to_its_end() {
    let (watched_file, _) = watched(Path::new("/dev/zero"));
    assert!(matches!(watched_file.open().unwrap_err(), Error::TooLong { .. }));
}

#[test]
fn a_pipe_is_read_once_for_all_its_users_and_a_file_beside_it_is_reloaded() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("pipe");
    assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
    let file = folder.path().join("file");
    let watch =
        || Watched::new("pipe", WhileInvalid::UseLastValid, &[&path, &file], |it| Ok(it.concat()));
    let users = [watch(), watch()];
    std::thread::spawn(move || std::fs::write(path, "once, "));
    for text in ["first", "renewed"] {
        std::fs::write(&file, text).unwrap();
        for user in &users {
            assert_eq!(*user.open().unwrap(), format!("once, {text}").as_bytes());
        }
    }
}
