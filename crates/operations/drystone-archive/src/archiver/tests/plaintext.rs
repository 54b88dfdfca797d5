//! Members without a key, beside encrypted timelines.

use super::bucket::{Bucket, Rules};
use super::member::Member;
use super::{CLUSTER, PERIOD, SECOND, config, write_for};
use crate::{Archive, Config, Key};
use drystone_types::ClusterId;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::oneshot;
use tokio::time::sleep;

const OTHER: ClusterId = ClusterId(8);

/// Runs a leader for a few seconds, and stops it.
async fn archive_once(bucket: &Bucket, cluster: ClusterId, history: u64, key: Option<Key>) {
    let leader = Member::new(history);
    let archive = Archive::in_store(Arc::new(bucket.clone()), key);
    let running = leader.run_in(archive, Config { cluster, ..config(3_600, 0) });
    write_for(&[&leader], 3).await;
    drop(running);
    sleep(SECOND).await;
}

async fn archive_encrypted(bucket: &Bucket, cluster: ClusterId, history: u64) {
    archive_once(bucket, cluster, history, Some(Key::from([1; 32]))).await;
}

/// Runs a leader without a key through images, checks, the retention and a shutdown. Returns whether it has changed
/// any object, after checking that its report agrees.
async fn writes_without_key(bucket: &Bucket, history: u64) -> bool {
    let before = bucket.versions().await;
    let leader = Member::new(history);
    let running = leader.run(bucket, config(5, 1));
    write_for(&[&leader], 60).await;
    let report = leader.last_report();

    let (done, flushed) = oneshot::channel();
    running.send(done).await.unwrap();
    flushed.await.unwrap();
    drop(running);
    sleep(SECOND).await;

    let has_written = bucket.versions().await != before;
    assert_eq!(report.lag < PERIOD, has_written, "{report:?}");
    assert!(has_written || report.failures > 50, "{report:?}");
    has_written
}

#[tokio::test(start_paused = true)]
async fn plaintext_follows_only_the_clusters_own_plaintext() {
    let encrypted = |cluster, history| (cluster, history, true);
    let plain = |cluster, history| (cluster, history, false);

    // The timelines in the archive, oldest first. The member is of `CLUSTER` and history 1.
    for (timelines, is_permitted) in [
        (vec![], true),
        (vec![plain(OTHER, 2)], true),
        (vec![encrypted(CLUSTER, 1)], false),
        (vec![encrypted(CLUSTER, 0)], false),
        (vec![encrypted(OTHER, 2)], false),
        (vec![plain(CLUSTER, 1), encrypted(CLUSTER, 1)], false),
        (vec![plain(CLUSTER, 1), encrypted(OTHER, 2)], true),
        (vec![plain(CLUSTER, 0), encrypted(OTHER, 2)], true),
        // A restored cluster has no timeline of its own history yet.
        (vec![encrypted(CLUSTER, 2)], false),
        (vec![plain(CLUSTER, 0), encrypted(CLUSTER, 2)], false),
        (vec![plain(CLUSTER, 2), encrypted(OTHER, 3)], true),
        // Two clusters with the same ID.
        (vec![plain(CLUSTER, 1), encrypted(CLUSTER, 2)], true),
        (vec![plain(CLUSTER, 2), encrypted(CLUSTER, 1), plain(CLUSTER, 2)], false),
    ] {
        let bucket = Bucket::new(Rules::default());
        for (cluster, history, has_key) in timelines.iter().copied() {
            archive_once(&bucket, cluster, history, has_key.then(|| Key::from([1; 32]))).await;
        }
        assert_eq!(writes_without_key(&bucket, 1).await, is_permitted, "{timelines:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeline_without_a_usable_head_is_judged_by_its_objects() {
    for (has_key, corrupted, bytes, is_permitted) in [
        (true, "/head", None, false),
        (true, "/head", Some("junk"), false),
        (true, "/", Some("junk"), false),
        (true, "/", Some(""), false),
        (false, "/head", None, true),
        (false, "/head", Some("junk"), true),
    ] {
        let bucket = Bucket::new(Rules::default());
        archive_once(&bucket, OTHER, 2, has_key.then(|| Key::from([1; 32]))).await;
        bucket.replace(corrupted, bytes).await;
        let has_written = writes_without_key(&bucket, 1).await;
        assert_eq!(has_written, is_permitted, "{has_key} {corrupted} {bytes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_archive_that_cannot_be_read_permits_nothing() {
    let bucket = Bucket::new(Rules::default());
    archive_once(&bucket, OTHER, 2, None).await;
    let archive = bucket.archive();
    let permit = || archive.permit_writing(CLUSTER, drystone_machine::HistoryId(1), None);

    permit().await.unwrap();
    bucket.denies_objects.store(true, Relaxed);
    assert!(permit().await.unwrap_err().is_denied());
}

#[tokio::test(start_paused = true)]
async fn a_running_leader_stops_writing_when_an_encrypted_share_is_mounted() {
    let share = Bucket::new(Rules::default());
    archive_encrypted(&share, CLUSTER, 1).await;

    let bucket = Bucket::new(Rules::default());
    let leader = Member::new(1);
    let running = leader.run(&bucket, config(5, 1));
    write_for(&[&leader], 20).await;
    sleep(SECOND / 2).await;

    bucket.mount(&share).await;
    let before = bucket.versions().await;
    write_for(&[&leader], 60).await;
    drop(running);
    sleep(SECOND).await;
    assert_eq!(bucket.versions().await, before);
}

/// The old leader has not noticed yet that it was replaced. It has an image and a deletion under way.
#[tokio::test(start_paused = true)]
async fn nothing_that_was_under_way_is_completed_after_a_leader_with_a_key_takes_over() {
    let bucket = Bucket::new(Rules::default());
    let old = Member::new(1);
    let running = old.run(&bucket, config(5, 1));
    write_for(&[&old], 15).await;
    bucket.hang_images(true);
    write_for(&[&old], 6).await;

    let archive = Archive::in_store(Arc::new(bucket.clone()), Some(Key::from([1; 32])));
    let _new = Member::new(1).run_in(archive, config(3_600, 0));
    sleep(2 * SECOND).await;

    let plain = bucket.archive().timeline_ids(CLUSTER).await.unwrap()[0];
    let plain_objects = async || {
        let mut objects = bucket.versions().await;
        objects.retain(|it| it.location.as_ref().contains(&format!("{plain:016x}/")));
        objects
    };
    let before = plain_objects().await;
    bucket.hang_images(false);
    write_for(&[&old], 60).await;
    drop(running);
    sleep(SECOND).await;
    assert_eq!(plain_objects().await, before);
}
