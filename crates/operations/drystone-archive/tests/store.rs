//! An archive in a directory.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use drystone_archive::{
    Archive, BaseName, Error, Expired, Key, LogName, LoggedEntry, Settings, encode,
};
use drystone_types::{ClusterId, Entry, LogIndex, Term};
use std::fs;
use std::path::Path;

const CLUSTER: ClusterId = ClusterId(7);

fn open(dir: &Path, key: Option<Key>) -> Archive {
    Archive::open(&format!("file://{}", dir.display()), key, []).unwrap()
}

fn key(dir: &Path, digit: &str) -> Key {
    let path = dir.join("key");
    fs::write(&path, digit.repeat(64)).unwrap();
    Key::read(&path).unwrap()
}

fn log(first: u64, last: u64) -> (LogName, Vec<u8>) {
    let entry = |index| LoggedEntry {
        entry: Entry {
            index: LogIndex(index),
            term: Term(2),
            data: format!("secret {index}").into(),
            ..Entry::default()
        },
        time_ms: index * 10,
    };
    let entries: Vec<_> = (first..=last).map(entry).collect();
    let (first, last) = (LogIndex(first), LogIndex(last));
    let name = LogName { first, last, time_ms: first.0 * 10, revision: 3, term: Term(2) };
    (name, encode(Settings::default(), &entries).unwrap())
}

fn base(index: u64) -> BaseName {
    BaseName { index: LogIndex(index), revision: 1, time_ms: index * 10, term: Term(2) }
}

async fn put_base(archive: &Archive, name: BaseName, content: &[u8]) {
    let mut upload = archive.put_base(CLUSTER, 5, name, content.len() as u64).await.unwrap();
    for piece in content.chunks(100_000) {
        upload.write(piece).await.unwrap();
    }
    assert!(upload.finish().await.unwrap() >= content.len() as u64);
}

async fn read_base(archive: &Archive, name: BaseName) -> Result<Vec<u8>, Error> {
    let mut content = Vec::new();
    let out = |_: &drystone_archive::ImageHeader, piece: &[u8]| {
        content.extend_from_slice(piece);
        Ok(())
    };
    archive.image(CLUSTER, 5, name, out).await?;
    Ok(content)
}

#[tokio::test]
async fn objects_are_listed_read_and_removed() {
    for encrypts in [false, true] {
        let (dir, keys) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let archive = open(dir.path(), encrypts.then(|| key(keys.path(), "a")));
        assert_eq!(archive.newest(CLUSTER).await.unwrap(), None);
        let content: Vec<u8> = (0..9_000_000_u32).map(|at| at.to_le_bytes()[1]).collect();
        put_base(&archive, base(3), &content).await;
        put_base(&archive, base(8), b"x").await;
        for (first, last) in [(7, 9), (1, 6), (10, 12)] {
            let (name, batch) = log(first, last);
            archive.put_log(CLUSTER, 5, name, batch).await.unwrap();
        }

        assert_eq!(archive.clusters().await.unwrap(), [CLUSTER]);
        let [timeline] = &archive.timelines(CLUSTER).await.unwrap()[..] else { panic!() };
        let firsts: Vec<u64> = timeline.logs.iter().map(|log| log.name.first.0).collect();
        assert_eq!((timeline.id, timeline.bases.len(), firsts), (5, 2, vec![1, 7, 10]));
        let newest = archive.newest(CLUSTER).await.unwrap().unwrap();
        assert_eq!(newest.end(), Some((LogIndex(12), Term(2))));

        assert_eq!(read_base(&archive, base(3)).await.unwrap(), content);
        let batch = archive.log(CLUSTER, 5, log(7, 9).0).await.unwrap();
        let entries: Vec<LoggedEntry> = batch.entries().collect::<Result<_, _>>().unwrap();
        assert_eq!(entries[2].entry.data, "secret 9");

        let gone = [Expired::Base(5, base(3)), Expired::Log(5, log(1, 6).0)];
        archive.remove(CLUSTER, &gone).await.unwrap();
        archive.remove(CLUSTER, &gone).await.unwrap();
        let timelines = archive.timelines(CLUSTER).await.unwrap();
        assert_eq!((timelines[0].bases.len(), timelines[0].logs.len()), (1, 2));
    }
}

#[tokio::test]
async fn objects_open_with_the_key_that_wrote_them_only() {
    let (dir, keys) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let sealed = open(dir.path(), Some(key(keys.path(), "a")));
    put_base(&sealed, base(3), b"content").await;
    let read = read_base(&open(dir.path(), None), base(3)).await;
    assert!(matches!(read, Err(Error::NoKey { .. })), "{read:?}");
    let read = read_base(&open(dir.path(), Some(key(keys.path(), "b"))), base(3)).await;
    assert!(matches!(read, Err(Error::OtherKey { .. })), "{read:?}");
    put_base(&open(dir.path(), None), base(4), b"content").await;
    let read = read_base(&sealed, base(4)).await;
    assert!(matches!(read, Err(Error::NotEncrypted { .. })), "{read:?}");
}

#[tokio::test]
async fn an_image_that_is_not_finished_does_not_exist() {
    let dir = tempfile::tempdir().unwrap();
    let archive = open(dir.path(), None);
    let mut upload = archive.put_base(CLUSTER, 5, base(3), 10).await.unwrap();
    upload.write(b"half").await.unwrap();
    let bases = async || {
        let newest = archive.newest(CLUSTER).await.unwrap();
        newest.map_or(0, |timeline| timeline.bases.len())
    };
    assert_eq!(bases().await, 0);
    upload.abort().await.unwrap();
    assert_eq!(bases().await, 0);
}

#[test]
fn urls_that_cannot_be_used_are_refused() {
    let env = || [("AWS_REGION".to_owned(), "x".to_owned())];
    for url in ["", "/dir", "ftp://host/dir", "file://host/dir", "s3://", "s3://b:1", "s3://b?x"] {
        assert!(Archive::open(url, None, env()).is_err(), "{url}");
    }
    let key = ("AWS_ACCESS_KEY_ID".to_owned(), "x".to_owned());
    let secret = ("AWS_SECRET_ACCESS_KEY".to_owned(), "x".to_owned());
    Archive::open("s3://bucket/some/prefix", None, [key, secret]).unwrap();
}
