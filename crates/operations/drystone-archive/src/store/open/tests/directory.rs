//! What is in the directory of a `file://` archive.

use super::*;
use object_store::PutMode;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

fn create(root: &Path) -> Arc<dyn ObjectStore> {
    Archive::create(&format!("file://{}", root.display()), None, []).unwrap().store
}

/// Paths below `root` with their modes, and without the numbers of unfinished files.
fn tree(root: &Path) -> Vec<(String, u32)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root).into_iter().flatten().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        let name = name.split_inclusive('#').next().unwrap();
        found.push((name.to_owned(), entry.metadata().unwrap().permissions().mode() & 0o777));
        let below = tree(&entry.path()).into_iter();
        found.extend(below.map(|(path, mode)| (format!("{name}/{path}"), mode)));
    }
    found.sort();
    found
}

fn names(root: &Path) -> Vec<String> {
    tree(root).into_iter().map(|(name, _)| name).collect()
}

#[tokio::test]
async fn only_the_owner_can_read_what_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let store = create(&folder.path().join("a/b"));
    store.put(&"c/log".into(), "log".into()).await.unwrap();
    let mut upload = store.put_multipart(&"c/image".into()).await.unwrap();
    let first = upload.put_part("one".into());
    let second = upload.put_part("two".into());
    second.await.unwrap();
    first.await.unwrap();
    let expected = |image: &str| {
        let folders = ["a", "a/b", "a/b/c"].map(|name| (name.to_owned(), 0o700));
        [&folders[..], &[(image.to_owned(), 0o600), ("a/b/c/log".to_owned(), 0o600)]].concat()
    };
    assert_eq!(tree(folder.path()), expected("a/b/c/image#"));
    upload.complete().await.unwrap();
    assert_eq!(tree(folder.path()), expected("a/b/c/image"));
    assert_eq!(store.get(&"c/image".into()).await.unwrap().bytes().await.unwrap(), "onetwo");
}

#[tokio::test]
async fn a_directory_that_is_opened_lazily_may_appear_later_under_any_name() {
    let folder = tempfile::tempdir().unwrap();
    let share = folder.path().join("share");
    fs::write(&share, "").unwrap();
    let url = format!("file://{}//a%20%2541%231/", share.display());
    let archive = Archive::open_lazily(&url, None).unwrap();
    archive.clusters().await.unwrap_err();

    fs::remove_file(&share).unwrap();
    std::os::unix::fs::symlink(folder.path(), &share).unwrap();
    assert!(archive.clusters().await.unwrap().is_empty());

    let name = "000000000000000c/log".into();
    archive.store.put(&name, "log".into()).await.unwrap();
    assert!(folder.path().join("a %41#1/000000000000000c/log").is_file());
    assert_eq!(archive.clusters().await.unwrap(), [drystone_types::ClusterId(12)]);
    assert_eq!(archive.store.get(&name).await.unwrap().bytes().await.unwrap(), "log");
}

#[tokio::test]
async fn a_file_belongs_to_the_owner_of_its_folder_also_if_root_writes_it() {
    let folder = tempfile::tempdir().unwrap();
    let owner = |name: &str| fs::metadata(folder.path().join(name)).unwrap().uid();
    let store = create(folder.path());
    store.put(&"timeline/head".into(), "head".into()).await.unwrap();
    if owner("timeline") == 0 {
        chown(folder.path().join("timeline"), Some(1234), None).unwrap();
    }
    for name in ["timeline/head", "timeline/request"] {
        store.put(&name.into(), "note".into()).await.unwrap();
        assert_eq!(owner(name), owner("timeline"));
    }
}

#[tokio::test]
async fn a_write_removes_what_a_killed_writer_left_and_nothing_else() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let mut running = create(folder.path()).put_multipart(&"c/live/image".into()).await.unwrap();
    let leave = || {
        for name in ["c/old/base", "c/empty/log", "other/empty"] {
            fs::create_dir_all(at(name)).unwrap();
        }
        for name in ["c/old/base/image#1", "c/note#a", "other/note#1"] {
            fs::write(at(name), "half").unwrap();
        }
    };
    leave();
    let store = create(folder.path());
    let listed = store.list_with_delimiter(Some(&"c".into())).await.unwrap();
    assert_eq!(listed.common_prefixes, []);

    store.put(&"c/log".into(), "log".into()).await.unwrap();
    let kept = ["c", "c/live", "c/live/image#", "c/log", "c/note#", "other", "other/empty"];
    assert_eq!(names(folder.path()), [&kept[..], &["other/note#"]].concat());
    running.complete().await.unwrap();

    leave();
    store.put_multipart(&"c/image".into()).await.unwrap().complete().await.unwrap();
    assert_eq!(names(&at("c")), ["image", "live", "live/image", "log", "note#"]);
}

#[tokio::test]
async fn no_empty_folder_stays() {
    let folder = tempfile::tempdir().unwrap();
    let store = create(folder.path());
    store.put(&"c/1/log/a".into(), "".into()).await.unwrap();
    store.put(&"c/2/log/a".into(), "".into()).await.unwrap();
    store.put_multipart(&"c/3/base/a".into()).await.unwrap().abort().await.unwrap();
    store.delete(&"c/1/log/a".into()).await.unwrap();
    assert_eq!(names(folder.path()), ["c", "c/2", "c/2/log", "c/2/log/a"]);
    store.delete(&"c/2/log/a".into()).await.unwrap();
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    let again = store.delete(&"c/2/log/a".into()).await;
    assert!(matches!(again, Err(object_store::Error::NotFound { .. })), "{again:?}");
}

#[tokio::test]
async fn a_failed_write_leaves_the_object_as_it_was() {
    let folder = tempfile::tempdir().unwrap();
    let store = create(folder.path());
    let name = "c/a".into();
    store.put_opts(&name, "first".into(), PutMode::Create.into()).await.unwrap();
    let again = store.put_opts(&name, "second".into(), PutMode::Create.into()).await;
    assert!(matches!(again, Err(object_store::Error::AlreadyExists { .. })), "{again:?}");
    let mut upload = store.put_multipart(&name).await.unwrap();
    drop(upload.put_part("lost".into()));
    upload.put_part("written".into()).await.unwrap();
    assert_has(upload.complete().await.unwrap_err(), "part of the upload was not written");
    assert_eq!(names(folder.path()), ["c", "c/a"]);
    assert_eq!(fs::read(folder.path().join("c/a")).unwrap(), b"first");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writers_do_not_disturb_each_other() {
    let folder = tempfile::tempdir().unwrap();
    let writer = |name: &'static str| {
        let store = create(folder.path());
        tokio::spawn(async move {
            for _ in 0..10 {
                store.put_multipart(&name.into()).await?.complete().await?;
                store.delete(&name.into()).await?;
            }
            object_store::Result::<()>::Ok(())
        })
    };
    for writer in ["c/1/base/a", "c/1/base/b", "c/1/log/c"].map(writer) {
        writer.await.unwrap().unwrap();
    }
}
