//! Every kind of load against an in-memory server with the minimum of features.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod fake;

use clap::Parser as _;
use drystone_bench::{Bench, Report, run};

use fake::Fake;

async fn bench(fake: &Fake, line: &str) -> Report {
    let address = fake.serve().await;
    let line = format!("bench {line} --endpoints {address} --clients 4 --connections 2");
    run(&Bench::try_parse_from(line.split_whitespace()).unwrap()).await.unwrap()
}

#[tokio::test]
async fn puts() {
    let fake = Fake::default();
    let report = bench(&fake, "put --total 50 --keys 20 --sequential --val-size 9").await;
    assert_eq!((report.load.done, report.load.errors), (50, 0));
    assert!(report.load.latency_us.p50 > 0.0 && report.load.per_second > 0.0);
    let buckets = &report.load.latency_buckets_us;
    assert_eq!(buckets.iter().map(|(_, count)| count).sum::<u64>(), report.load.done);
    let (last, max) = (buckets.last().unwrap().0 as f64, report.load.latency_us.max);
    assert!((last / max - 1.01).abs() < 0.02, "{last} {max}");
    let pairs = fake.pairs();
    assert_eq!((pairs.len(), fake.revision()), (20, 51));
    assert!(pairs.iter().all(|kv| kv.key.len() == 32 && kv.value.len() == 9));
}

#[tokio::test]
async fn reads_fill_first() {
    let fake = Fake::default();
    let report = bench(&fake, "range --total 30 --keys 250").await;
    assert_eq!((report.load.done, report.load.items), (30, 30));
    assert_eq!(fake.pairs().len(), 250);
    let report = bench(&fake, "list --total 5 --keys 250").await;
    assert_eq!((report.load.done, report.load.items), (5, 1250));
    assert!(report.load.bytes > 5 * 250 * 256);
    let report = bench(&fake, "count --total 5 --keys 250 --clean").await;
    assert_eq!((report.load.done, report.load.items), (5, 0));
    assert_eq!(fake.pairs().len(), 250, "an earlier run wrote these keys");
}

#[tokio::test]
async fn clean_deletes_only_the_keys_that_the_run_wrote() {
    for load in [
        "put",
        "txn",
        "range",
        "list",
        "page",
        "count",
        "watch --watchers 2",
        "mix --watchers 2",
        "mix --watchers 2 --no-fill",
        "pods fill --nodes 5",
        "pods update --nodes 5",
        "pods update --nodes 5 --no-fill",
        "pods list --nodes 5",
    ] {
        // Put foreign keys between the keys that this workload writes. With fewer than `--keys`
        // of them, the fill does not mistake them for its own.
        let line = format!("{load} --keys 20 --total 30 --sequential");
        let plain = Fake::default();
        bench(&plain, &line).await;
        assert!(!plain.pairs().is_empty(), "{load}");
        let fake = Fake::default();
        fake.insert("bench/foreign".into());
        for kv in plain.pairs().iter().skip(1) {
            fake.insert([&kv.key[..], b"-foreign"].concat().into());
        }
        let foreign = fake.pairs();

        let report = bench(&fake, &format!("{line} --clean")).await;
        assert_eq!(report.load.errors, 0, "{load}");
        assert!(!fake.state.lock().delete_batches.is_empty(), "{load}");
        assert_eq!(fake.pairs(), foreign, "{load}");
    }
}

#[tokio::test]
async fn clean_keeps_keys_that_the_run_could_have_written_but_did_not() {
    for (load, failing) in [
        ("put --total 1", false),
        ("put --total 10", true),
        // The comparison on the foreign key fails.
        ("txn --total 10", false),
        ("range --total 10 --no-fill", false),
        // The fill creates only the missing keys.
        ("range --total 10", false),
        ("list --total 1", false),
        ("pods list --no-fill", false),
    ] {
        let fake = Fake { failing, ..Fake::default() };
        fake.insert("5".into());
        fake.insert("other".into());
        let foreign = fake.pairs();
        bench(&fake, &format!("{load} --prefix= --key-size 1 --keys 10 --sequential --clean"))
            .await;
        assert_eq!(fake.pairs(), foreign, "{load}");
    }
}

#[tokio::test]
async fn clean_batches_its_deletes_within_etcds_limits() {
    for (flags, batches) in
        [("--keys 250", [100, 100, 50]), ("--keys 20 --key-size 64KiB", [8, 8, 4])]
    {
        let fake = Fake::default();
        bench(&fake, &format!("count --total 1 --clean {flags}")).await;
        assert!(fake.pairs().is_empty());
        assert_eq!(fake.state.lock().delete_batches, batches);
    }
}

#[tokio::test]
async fn clean_also_runs_after_a_failure() {
    let fake = Fake::default();
    let address = fake.serve().await;
    let line =
        format!("bench range --keys 5 --clean --server-pid {} --endpoints {address}", u32::MAX);
    run(&Bench::try_parse_from(line.split_whitespace()).unwrap()).await.unwrap_err();
    assert_eq!(fake.state.lock().delete_batches, [5]);
}

#[tokio::test]
async fn long_lists_are_read_whole() {
    for (keys, bytes) in [(500, 1_000), (3, 200_000)] {
        let line = format!("list --total 2 --keys {keys} --val-size {bytes}");
        let load = bench(&Fake::default(), &line).await.load;
        assert_eq!((load.done, load.errors, load.items), (2, 0, 2 * keys));
        let each = load.bytes / load.items;
        assert!((bytes..bytes + 100).contains(&each), "{each}");
    }
}

#[tokio::test]
async fn walks_over_pages() {
    let fake = Fake::default();
    let report = bench(&fake, "page --page-size 100 --keys 250 --total 40").await;
    assert_eq!(report.load.done, 40);
    // Four clients share forty pages, three pages per pass: at least two complete passes each, plus
    // the remainder.
    let walks = report.walks.unwrap().done;
    assert!((10..=13).contains(&walks), "{walks}");
    let ranges = fake.state.lock().paged.clone();
    assert!(ranges.iter().all(|range| range.limit == 100));
    assert!(ranges.iter().any(|range| range.revision == 0));
    assert!(ranges.iter().any(|range| range.revision == fake.revision()));
}

#[tokio::test]
async fn guarded_updates() {
    let fake = Fake::default();
    let report = bench(&fake, "txn --total 100 --keys 10 --sequential").await;
    assert_eq!((report.load.done, report.load.errors), (100, 0));
    let conflicts = report.conflicts.unwrap();
    assert_eq!(fake.revision(), 1 + 100 - conflicts.cast_signed());
    assert!(conflicts < 50, "{conflicts}");
    // A second run starts without known revisions, and learns them.
    let again = bench(&fake, "txn --total 100 --keys 10 --sequential").await;
    assert!((10..60).contains(&again.conflicts.unwrap()), "{:?}", again.conflicts);
}

#[tokio::test]
async fn watchers() {
    let fake = Fake::default();
    let report = bench(&fake, "watch --watchers 10 --streams 3 --total 20 --keys 5").await;
    assert_eq!((report.load.done, report.load.errors), (200, 0));
    assert_eq!(report.events_missing, Some(0));
    assert_eq!(report.puts.unwrap().done, 20);
    assert!(report.load.latency_us.max < 5e6);
    let report =
        bench(&fake, "watch --scope key --watchers 6 --total 20 --keys 4 --sequential").await;
    // Keys 0 and 1 have two watchers, keys 2 and 3 one.
    assert_eq!((report.load.done, report.events_missing), (30, Some(0)));
}

#[tokio::test]
async fn pods_are_created_once_and_listed() {
    let old = Fake { is_old: true, ..Fake::default() };
    for (fake, paged) in [(Fake::default(), false), (old, true)] {
        assert_eq!(bench(&fake, "pods fill --keys 20 --nodes 5").await.load.done, 20);
        assert_eq!(bench(&fake, "pods fill --keys 30 --nodes 5").await.load.done, 10);
        let report = bench(&fake, "pods list --keys 30 --nodes 5").await;
        assert_eq!((report.load.done, report.load.items, report.paged), (1, 30, Some(paged)));
        assert!(report.load.bytes > 30 * 10_000);
        assert_eq!((fake.pairs().len(), fake.revision()), (35, 36));
        assert!(fake.pairs().iter().all(|kv| kv.key.starts_with(b"bench/")));
    }
}

#[tokio::test]
async fn each_watcher_gets_each_update_of_pods_and_leases() {
    let fake = Fake::default();
    // The second run finds the revisions and values of the first.
    for _ in 0..2 {
        let report = bench(&fake, "pods --keys 10 --nodes 50 --total 40 --watchers 2").await;
        assert_eq!(report.error_texts, [].into());
        assert_eq!(
            (report.load.done, report.conflicts, report.events_missing),
            (40, Some(0), Some(0))
        );
        let updates = report.updates.unwrap();
        assert!(updates.leases.done > 0);
        assert_eq!(updates.events.done, 2 * (40 + updates.leases.done));
    }
    assert_eq!(fake.state.lock().compactions, [0; 0]);
    fake.state.lock().omits_prev_kv = true;
    let report = bench(&fake, "pods --keys 10 --nodes 50 --total 5 --no-leases").await;
    assert_eq!(report.error_texts, [("DataLoss: an event has no prev_kv".to_owned(), 15)].into());
}

#[tokio::test]
async fn pods_are_read_and_watched_without_prev_kv() {
    let fake = Fake::default();
    fake.state.lock().omits_prev_kv = true;
    let line = "pods --keys 10 --no-leases --nodes 1 --total 20 --gets 100 --no-prev-kv";
    let report = bench(&fake, line).await;
    assert_eq!((&report.error_texts, report.events_missing), (&[].into(), Some(0)));

    let state = fake.state.lock();
    assert!(state.gets > 0);
    assert!(report.to_string().contains(&format!("gets: {}, 0 errors", state.gets)), "{report}");
    assert_eq!((state.prev_kv_watchers, report.updates.unwrap().leases.done), (0, 0));
}

#[tokio::test]
async fn the_updates_of_pods_end_when_too_many_reads_have_failed() {
    let fake = Fake::default();
    fake.state.lock().refuses_gets = true;
    let line = "pods --keys 10 --nodes 1 --rate 20 --total 1000 --gets 100 --errors-max 3";
    let report = bench(&fake, line).await;
    assert!(report.load.done < 1000 && report.error_texts["Internal: broken"] > 3, "{report}");
}

#[tokio::test]
async fn without_metrics_the_time_of_compactions_is_unknown() {
    let fake = Fake::default();
    let line = "pods --keys 10 --nodes 1 --no-leases --total 200 --rate 200 --compact-every 10ms";
    let compactions = bench(&fake, line).await.updates.unwrap().compactions.unwrap();
    assert_eq!(fake.state.lock().compactions[0], 12, "the revision before the first update");
    assert!(fake.state.lock().compactions.is_sorted());
    assert_eq!((compactions.seconds, compactions.per_second_during), (None, None));
}

#[tokio::test]
async fn errors_are_reported() {
    let fake = Fake { failing: true, ..Fake::default() };
    let report = bench(&fake, "put --total 9 --keys 1").await;
    assert_eq!((report.load.done, report.load.errors), (0, 9));
    assert_eq!(report.error_texts["Internal: broken"], 9);
    let text = report.to_string();
    assert!(text.starts_with("put: 0 requests in "), "{text}");
    assert!(text.contains("9 x Internal: broken"), "{text}");
    let line = "bench put --endpoints 127.0.0.1:1";
    let error = run(&Bench::try_parse_from(line.split_whitespace()).unwrap()).await.unwrap_err();
    assert!(error.to_string().contains("127.0.0.1:1"), "{error}");

    // A server without TLS.
    let line = format!("bench put --endpoints https://{}", fake.serve().await);
    let error = run(&Bench::try_parse_from(line.split_whitespace()).unwrap()).await.unwrap_err();
    assert!(error.to_string().starts_with("connecting failed: https://"), "{error}");
}

#[tokio::test]
async fn only_reads_are_repeated_after_a_change_of_leader() {
    for (load, interruptions, errors) in [("range", 3, 0), ("range", 4, 1), ("put", 1, 1)] {
        let fake = Fake::default();
        fake.state.lock().interruptions = interruptions;
        let report = bench(&fake, &format!("{load} --total 1 --no-fill")).await;
        assert_eq!((report.load.done, report.load.errors), (1 - errors, errors), "{load}");
    }
}
