//! The archiver of single members, with a bucket in memory and simulated time.

mod bucket;
mod member;
mod plaintext;

use crate::{Archive, Config, Error, Listing, Target};
use bucket::{Bucket, Rules};
use drystone_machine::HistoryId;
use drystone_types::{ClusterId, LogIndex};
use member::{BEGIN_MS, Member};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::sleep;

const CLUSTER: ClusterId = ClusterId(7);
const SECOND: Duration = Duration::from_secs(1);
/// The time between two checks.
const PERIOD: Duration = Duration::from_secs(12);

fn config(base_seconds: u64, retention_seconds: u64) -> Config {
    let mut config = Config::new(CLUSTER, SECOND);
    config.base_interval = Duration::from_secs(base_seconds);
    config.retention = Duration::from_secs(retention_seconds);
    config
}

/// Writes once a second.
async fn write_for(members: &[&Arc<Member>], seconds: u32) {
    for _ in 0..seconds {
        members.iter().for_each(|member| member.write(8));
        sleep(SECOND).await;
    }
}

async fn listings(bucket: &Bucket) -> Vec<Listing> {
    bucket.archive().listings(CLUSTER).await.unwrap()
}

/// The last entry of the state at a time; `None` if that is refused.
async fn entry_at(bucket: &Bucket, time_ms: u64) -> Option<LogIndex> {
    let (archive, listings): (Archive, _) = (bucket.archive(), listings(bucket).await);
    match archive.choose(CLUSTER, &listings, Target::Time(time_ms), 2 * BEGIN_MS).await {
        Ok(crate::Choice { target: Target::Index(index), .. }) => Some(index),
        Err(Error::Refused(_)) => None,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_applies_late_does_not_extend_the_state_before() {
    for (late, is_known) in [(Duration::from_millis(400), true), (30 * SECOND, false)] {
        let bucket = Bucket::new(Rules::default());
        let leader = Member::new(1);
        let _running = leader.run(&bucket, config(3_600, 0));
        write_for(&[&leader], 3).await;
        let before = leader.last();
        let before_ms = leader.wall_ms();
        sleep(Duration::from_millis(100)).await;
        // Other members acknowledge this entry while the leader is frozen.
        leader.append(8);
        sleep(late / 2).await;
        let meanwhile_ms = leader.wall_ms();
        sleep(late / 2).await;
        leader.apply();
        sleep(3 * SECOND).await;
        assert_eq!(entry_at(&bucket, before_ms).await, Some(before));
        assert_eq!(entry_at(&bucket, meanwhile_ms).await, is_known.then_some(before.next()));
        assert_eq!(entry_at(&bucket, leader.wall_ms() - 2_500).await, Some(before.next()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_removes_nothing_of_another_one() {
    // A restored cluster or one with the same names, also while the first is down; clusters that are
    // open to etcd; and a copy of the data directories, which has the same history id.
    for (first, second, first_runs) in [(1, 2, true), (1, 2, false), (0, 0, false), (1, 1, true)] {
        let bucket = Bucket::new(Rules::default());
        let production = Member::new(first);
        let running = production.run(&bucket, config(5, 0));
        write_for(&[&production], 30).await;
        let _running = first_runs.then_some(running);
        sleep(SECOND).await;
        let before = listings(&bucket).await.remove(0).timeline;

        let drill = Member::new(second);
        // It checks far more often than production rewrites its head.
        let hasty = Config { interval: SECOND / 10, ..config(5, 1) };
        let _drill = drill.run(&bucket, hasty);
        write_for(&[&production, &drill], 90).await;
        let after = listings(&bucket).await;
        assert!(after[0].timeline.bases.starts_with(&before.bases), "{first} {second}");
        assert!(after[0].timeline.logs.starts_with(&before.logs), "{first} {second}");
        let has_trimmed_its_own = after[1].timeline.bases.len() < 10;
        assert_eq!(has_trimmed_its_own, (first, second) != (1, 1), "{first} {second}");
    }
}

/// Regression: without a batch to compare, only the ID of the last request was compared. Lease expiries have none.
#[tokio::test(start_paused = true)]
async fn a_copy_that_differs_only_in_entries_without_an_id_begins_its_own_timeline() {
    use drystone_api::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest, RequestHeader};
    use drystone_api::prost::Message as _;

    for (expired_in_copy, timelines) in [(2, 1), (3, 2)] {
        let bucket = Bucket::new(Rules::default());
        for expired in [2, expired_in_copy] {
            let member = Member::new(1);
            for (id, lease) in [(7, 1), (0, expired)] {
                let request = InternalRaftRequest {
                    header: Some(RequestHeader { id, ..Default::default() }),
                    lease_revoke: Some(LeaseRevokeRequest { id: lease }),
                    ..Default::default()
                };
                member.append_data(request.encode_to_vec());
            }
            member.apply();

            let running = member.run(&bucket, config(3_600, 0));
            sleep(5 * SECOND).await;
            drop(running);
            sleep(SECOND).await;
        }
        assert_eq!(listings(&bucket).await.len(), timelines);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_removes_its_own_earlier_timeline_in_small_requests() {
    let bucket = Bucket::new(Rules::default());
    let member = Member::new(1);
    let running = member.run(&bucket, config(3_600, 0));
    write_for(&[&member], 130).await;
    drop(running);
    sleep(SECOND).await;
    let old = listings(&bucket).await[0].timeline.id;
    member.write(8);
    member.compact();
    let _running = member.run(&bucket, config(5, 10));
    write_for(&[&member], 90).await;
    assert_eq!(listings(&bucket).await.len(), 1);
    assert_eq!(bucket.paths(&format!("{old:016x}")).await, []);
    assert_eq!(bucket.largest_removal(), 50);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_batch_is_found_whatever_the_size_of_the_image_and_of_the_batches() {
    // Thirty entries of 200 kB are far more than the least that a check reads.
    for (image_bytes, entry_bytes, is_new, checks) in
        [(6 << 20, 8, false, 1), (8, 200_000, true, 1), (8, 200_000, false, 5)]
    {
        let bucket = Bucket::new(Rules::default());
        let leader = Member::new(1);
        leader.set_image_bytes(image_bytes);
        let _running = leader.run(&bucket, config(96, 0));
        for _ in 0..30 {
            leader.write(entry_bytes);
            sleep(SECOND).await;
        }
        if !is_new {
            sleep(PERIOD).await;
        }
        assert_eq!(leader.last_report().failures, 0);
        bucket.damage(bucket.paths("/log/").await.last().unwrap()).await;
        sleep(checks * PERIOD + SECOND).await;
        assert_eq!(leader.last_report().failures, 1, "{image_bytes} {entry_bytes} {is_new}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_replaces_nothing_and_lists_only_whole_folders_gets_a_backup() {
    let bucket = Bucket::new(Rules {
        refuses_replacements: true,
        refuses_offsets: true,
        ..Rules::default()
    });
    let leader = Member::new(1);
    let _running = leader.run(&bucket, config(3_600, 0));
    write_for(&[&leader], 3).await;
    sleep(3 * PERIOD).await;
    assert_eq!(entry_at(&bucket, leader.wall_ms() - 13_000).await, Some(leader.last()));

    let archive = bucket.archive();
    for images in [2, 3] {
        let timeline = listings(&bucket).await.remove(0).timeline;
        let newest = timeline.bases.last().unwrap().name;
        archive.request_image(CLUSTER, timeline.id, newest).await.unwrap();
        sleep(2 * PERIOD).await;
        assert_eq!(listings(&bucket).await[0].timeline.bases.len(), images);
    }
    assert_eq!(leader.last_report().failures, 0);

    // A batch is written again if the answer to its upload was lost.
    let timeline = listings(&bucket).await.remove(0).timeline;
    archive.put_log(CLUSTER, timeline.id, timeline.logs[0].name, Vec::new()).await.unwrap();

    archive.remove_old_notes(CLUSTER, timeline.id, u64::MAX).await.unwrap();
    assert_eq!(bucket.paths("/heads/").await.len(), 1);
    assert_eq!(entry_at(&bucket, leader.wall_ms() - 14_000).await, Some(leader.last()));
    archive.remove_notes(CLUSTER, timeline.id).await.unwrap();
    assert_eq!([bucket.paths("/head").await, bucket.paths("/request").await], [[], []]);
}

#[tokio::test(start_paused = true)]
async fn a_followers_lag_is_zero_only_while_it_finds_its_entries() {
    for history in [HistoryId::NONE.0, 1] {
        let bucket = Bucket::new(Rules::default());
        let leader = Member::new(history);
        let follower = leader.follower();
        let _following = follower.run(&bucket, config(3_600, 0));
        // The leader does not archive, as one that runs etcd.
        for seconds in [5, 60] {
            write_for(&[&leader], seconds).await;
            assert!(follower.last_report().lag >= (seconds - 2) * SECOND, "{history}");
        }
        let running = leader.run(&bucket, config(3_600, 0));
        write_for(&[&leader], 30).await;
        assert_eq!(follower.last_report().lag, Duration::ZERO, "{history}");

        bucket.hang(true);
        sleep(3 * PERIOD).await;
        assert!(follower.last_report().lag >= 2 * PERIOD, "{history}");
        bucket.hang(false);
        drop(running);
        write_for(&[&leader], 120).await;
        assert!(follower.last_report().lag >= 4 * PERIOD, "{history}");
    }
}

/// Regression: with a long interval, a follower that had just started was reported as behind.
#[tokio::test(start_paused = true)]
async fn the_lag_of_a_working_backup_is_never_more_than_usual() {
    let bucket = Bucket::new(Rules::default());
    let leader = Member::new(1);
    let follower = leader.follower();
    let _running = [&follower, &leader].map(|member| member.run(&bucket, config(3_600, 0)));
    for _ in 0..20 {
        write_for(&[&leader], 3).await;
        for (member, period) in [(&leader, SECOND), (&follower, PERIOD)] {
            let report = member.last_report();
            assert_eq!(report.usual_lag, 2 * period);
            assert!(report.lag <= report.usual_lag, "{report:?}");
        }
    }
}

/// Writes entries that leave the log before the archiver sees them.
fn overrun(member: &Member) {
    (0..3).for_each(|_| member.write(8));
    member.compact();
}

#[tokio::test(start_paused = true)]
async fn a_gap_is_reported_also_by_the_next_leader() {
    for (has_gap, restarts) in [(true, false), (true, true), (false, true)] {
        let bucket = Bucket::new(Rules::default());
        let leader = Member::new(1);
        let mut running = leader.run(&bucket, config(3_600, 0));
        write_for(&[&leader], 3).await;
        sleep(2 * SECOND).await;
        if restarts {
            drop(running);
            sleep(SECOND).await;
            running = leader.run(&bucket, config(3_600, 0));
        }
        let end = leader.last();
        if has_gap {
            overrun(&leader);
        }
        sleep(3 * SECOND).await;

        assert_eq!(leader.last_report().gap_ms > 0, has_gap);
        assert_eq!(leader.last_report().failures, u64::from(has_gap));
        let mut listings = listings(&bucket).await;
        let gap = listings.pop().unwrap().gap_after(&listings);
        let gap = gap.map(|(before, after)| (before.index, after.index));
        assert_eq!(gap, has_gap.then_some((end, leader.last())));
        drop(running);
    }
}

#[tokio::test(start_paused = true)]
async fn gaps_do_not_cancel_the_first_image_of_a_timeline() {
    let bucket = Bucket::new(Rules::default());
    bucket.hang_images(true);
    let leader = Member::new(1);
    let _running = leader.run(&bucket, config(3_600, 0));
    for _ in 0..5 {
        sleep(2 * SECOND).await;
        overrun(&leader);
    }
    assert!(leader.last_report().lag >= 9 * SECOND);
    let meanwhile_ms = leader.wall_ms() - 3_000;

    bucket.hang_images(false);
    sleep(3 * SECOND).await;
    let listings = listings(&bucket).await;
    let images = listings.iter().map(|it| it.timeline.bases.first().map(|base| base.name.index));
    assert_eq!(Vec::from_iter(images), [Some(LogIndex(1)), Some(leader.last())]);
    assert_eq!(entry_at(&bucket, meanwhile_ms).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_follower_releases_only_the_log_that_it_has_found_in_the_archive() {
    let bucket = Bucket::new(Rules::default());
    let leader = Member::new(1);
    let follower = leader.follower();
    let _following = follower.run(&bucket, config(3_600, 0));
    write_for(&[&leader], 30).await;
    assert_eq!(follower.last_report().released, LogIndex(0));

    let running = leader.run(&bucket, config(3_600, 0));
    write_for(&[&leader], 5).await;
    drop(running);
    sleep(SECOND).await;
    let archived = leader.last();
    write_for(&[&leader], 60).await;
    assert_eq!(follower.last_report().released, LogIndex(archived.0 - 16));
}

#[tokio::test(start_paused = true)]
async fn a_share_that_is_mounted_between_any_two_requests_is_continued() {
    for requests in 1..24 {
        let bucket = Bucket::new(Rules::default());
        let leader = Member::new(1);
        let running = leader.run(&bucket, config(3_600, 0));
        write_for(&[&leader], 3).await;
        drop(running);
        write_for(&[&leader], 3).await;

        bucket.unmounted_requests.store(requests, Relaxed);
        let _running = leader.run(&bucket, config(3_600, 0));
        sleep(60 * SECOND).await;
        let ends = Vec::from_iter(listings(&bucket).await.iter().map(|it| it.last().index));
        assert_eq!(ends, [leader.last()], "mounted after {requests} requests");
    }
}

#[tokio::test(start_paused = true)]
async fn finding_the_newest_state_lists_no_more_batches_as_the_backup_ages() {
    for seconds in [115, 1_015] {
        let bucket = Bucket::new(Rules::default());
        let archive = bucket.archive();
        let leader = Member::new(1);
        let running = leader.run(&bucket, config(50, 0));
        write_for(&[&leader], seconds).await;
        sleep(SECOND).await;
        let listed = || bucket.listed_batches.swap(0, Relaxed);

        listed();
        assert_eq!(archive.ends(CLUSTER).await.unwrap()[0].last().index, leader.last());
        assert!(listed() <= 13, "only those after the head");

        for target in [Target::Newest, Target::Index(leader.last())] {
            let listings = archive.listings_for(CLUSTER, target).await.unwrap();
            assert!(listed() <= 100, "only those after the last two images");
            let choice = archive.choose(CLUSTER, &listings, target, leader.wall_ms()).await;
            let plan = choice.unwrap().plans().next().unwrap();
            assert_eq!(plan.logs.last().unwrap().name.last, leader.last());
        }

        // An idle cluster has no batch after its newest image, so its next leader compares earlier ones.
        sleep(120 * SECOND).await;
        drop(running);
        sleep(SECOND).await;
        listed();
        let _running = leader.run(&bucket, config(50, 0));
        sleep(2 * SECOND).await;
        assert!(listed() <= 60);
        assert_eq!(listings(&bucket).await.len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_shorter_listing_gives_the_same_plan_for_every_entry() {
    let bucket = Bucket::new(Rules::default());
    let archive = bucket.archive();
    let leader = Member::new(1);
    let _running = leader.run(&bucket, config(10, 0));
    write_for(&[&leader], 35).await;
    overrun(&leader);
    write_for(&[&leader], 35).await;

    let all = listings(&bucket).await;
    let plan = async |listings: &[Listing], target| {
        let choice = archive.choose(CLUSTER, listings, target, leader.wall_ms()).await;
        choice.ok().and_then(|choice| choice.plans().next())
    };
    for target in (1..=leader.last().0).map(LogIndex).map(Target::Index).chain([Target::Newest]) {
        let short = archive.listings_for(CLUSTER, target).await.unwrap();
        assert_eq!(plan(&short, target).await, plan(&all, target).await, "{target:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_denied_access_keeps_its_log_and_leaves_no_gap() {
    let bucket = Bucket::new(Rules::default());
    let leader = Member::new(1);
    let running = leader.run(&bucket, config(3_600, 0));
    write_for(&[&leader], 3).await;

    bucket.denies_objects.store(true, Relaxed);
    write_for(&[&leader], 30).await;
    drop(running);
    let _running = leader.run(&bucket, config(3_600, 0));
    write_for(&[&leader], 30).await;
    assert_eq!(leader.last_report().released, LogIndex(0));
    assert!(leader.last_report().lag >= 29 * SECOND);

    bucket.denies_objects.store(false, Relaxed);
    sleep(3 * SECOND).await;
    let [listing] = &listings(&bucket).await[..] else { panic!("a new timeline was started") };
    assert_eq!(listing.restorable(leader.last()).unwrap().index, leader.last());
}

#[tokio::test(start_paused = true)]
async fn the_download_of_an_image_continues_as_long_as_it_makes_progress() {
    for (download_bytes_max, succeeds) in [(1_000, true), (0, false)] {
        let rules = Rules { download_bytes_max: Some(download_bytes_max), ..Rules::default() };
        let bucket = Bucket::new(rules);
        let leader = Member::new(1);
        leader.set_image_bytes(20_000);
        let _running = leader.run(&bucket, config(3_600, 0));
        sleep(3 * SECOND).await;

        let archive = bucket.archive();
        let timeline = archive.newest(CLUSTER).await.unwrap().unwrap();
        let mut bytes = 0;
        let count = |_: &crate::ImageHeader, piece: &[u8]| {
            bytes += piece.len();
            Ok(())
        };
        let read = archive.image(CLUSTER, timeline.id, timeline.bases[0].name, count).await;
        assert_eq!((read.is_ok(), bytes), (succeeds, if succeeds { 20_000 } else { 0 }));
    }
}

#[tokio::test(start_paused = true)]
async fn the_leader_downloads_about_twice_what_it_uploads() {
    let bucket = Bucket::new(Rules::default());
    let leader = Member::new(1);
    let _running = leader.run(&bucket, config(360, 0));
    for _ in 0..360 {
        leader.write(50_000);
        sleep(SECOND).await;
    }
    let percent = bucket.downloaded_bytes.load(Relaxed) as u64 * 100 / leader.last_report().bytes;
    assert!((170..=220).contains(&percent), "{percent}");
}
