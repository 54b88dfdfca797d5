//! Reads, writes, watches and the cache.

use super::{start, until};
use drystone_client::etcdserverpb::CompactionRequest;
use drystone_client::etcdserverpb::response_op::Response;
use drystone_client::{ErrorKind, Keys, TryStreamExt as _, Update, Watcher};
use drystone_client::{JsonValue as _, ListUpdate};
use drystone_cluster::{Program, Stop};

pub(super) async fn next_key(watcher: &mut Watcher) -> bytes::Bytes {
    match watcher.try_next().await.unwrap() {
        Some(Update::Events(mut events)) if events.len() == 1 => events.remove(0).kv.unwrap().key,
        other => panic!("{other:?}"),
    }
}

pub(super) async fn a_namespace_has_only_its_own_keys(program: &Program) {
    let (_cluster, root) = start(program).await;
    let kv = root.namespace("n").namespace(b"/");
    let mut watcher = kv.watch(Keys::all()).await.unwrap();
    for key in ["n", "n0", "n/n/é"] {
        root.put(key, [0xff, 0]).await.unwrap();
    }
    assert_eq!(next_key(&mut watcher).await, "n/é");
    let old = kv.put("n/é", "2").prev_kv().await.unwrap().prev_kv.unwrap();
    assert_eq!((old.key, old.value), ("n/é".into(), vec![0xff, 0].into()));
    let mut txn = kv.txn().then(kv.delete(Keys::all()).prev_kv()).await.unwrap();
    let Some(Response::ResponseDeleteRange(deleted)) = txn.responses.remove(0).response else {
        panic!()
    };
    assert_eq!(deleted.prev_kvs[0].key, "n/é");
    assert_eq!(root.range(Keys::all()).count_only().await.unwrap().count, 2);
}

pub(super) async fn conditions_compare_their_fields(program: &Program) {
    let (_cluster, kv) = start(program).await;
    for key in ["x", "x", "a", "a"] {
        kv.put(key, "m").await.unwrap();
    }
    let a = || kv.compare("a");
    for (holds, fails) in [
        (a().exists(), a().missing()),
        (kv.compare("b").missing(), kv.compare("b").exists()),
        (a().version().eq(2), a().version().ne(2)),
        (a().create_revision().eq(4), a().create_revision().gt(4)),
        (a().mod_revision().gt(4), a().mod_revision().lt(5)),
        (a().value().lt("n"), a().value().eq(b"n")),
        (a().lease().eq(0), kv.compare(Keys::all()).mod_revision().gt(3)),
    ] {
        let txn = kv.txn().when(holds);
        assert!(txn.clone().await.unwrap().succeeded);
        assert!(!txn.when(fails).await.unwrap().succeeded);
    }
    assert_eq!(kv.put("", "").await.unwrap_err().kind(), ErrorKind::Rejected);
    assert_eq!(kv.put("a", "").lease(7).await.unwrap_err().kind(), ErrorKind::Expired);
    assert_eq!(kv.watch(Keys::between("b", "a")).await.err().unwrap().kind(), ErrorKind::Rejected);
}

pub(super) async fn pages_are_of_one_revision(program: &Program) {
    let (_cluster, root) = start(program).await;
    let (kv, keys) = (root.namespace("n/"), ["a", "b", "b\0", "c", "d"]);
    for key in keys {
        kv.put(key, "").await.unwrap();
    }
    let (mut pages, mut found) = (kv.range(Keys::all()).pages(2), Vec::new());
    while let Some(page) = pages.try_next().await.unwrap() {
        kv.delete(Keys::all()).await.unwrap();
        assert!(page.kvs.len() <= 2 && page.header.unwrap().revision == 6);
        found.extend(page.kvs.into_iter().map(|pair| pair.key));
    }
    assert_eq!(found, keys);
}

pub(super) async fn a_watch_resumes_and_says_what_it_missed(program: &Program) {
    let (mut cluster, kv) = start(program).await;
    let mut watcher = kv.watch(Keys::all()).await.unwrap();
    cluster.member_mut(0).restart(Stop::Kill).await.unwrap();
    kv.put("2", "").await.unwrap();
    assert_eq!(next_key(&mut watcher).await, "2");
    cluster.member_mut(0).restart(Stop::Kill).await.unwrap();
    for key in ["3", "4", "5"] {
        kv.put(key, "").await.unwrap();
    }
    cluster.client().compact(CompactionRequest { revision: 4, physical: true }).await.unwrap();
    assert_eq!(watcher.try_next().await.unwrap(), Some(Update::Missed(3..=4)));
    assert_eq!(next_key(&mut watcher).await, "5");
    assert_eq!(kv.range("2").revision(2).await.unwrap_err().kind(), ErrorKind::Compacted);
}

pub(super) async fn a_cache_sees_own_writes_at_once_and_keeps_its_limit(program: &Program) {
    let (cluster, root) = start(program).await;
    let kv = root.namespace("n/");
    let cache = kv.cache("p/", 10_000).await.unwrap();
    for round in 0..100_u8 {
        root.txn().then(kv.txn().then(kv.put("p/a", [round]))).await.unwrap();
        assert_eq!(cache.get("p/a").await.unwrap().unwrap().value[..], [round]);
        root.delete(Keys::all()).await.unwrap();
        assert_eq!(cache.list().await.unwrap(), []);
    }
    let other = cluster.client().kv();
    other.put("n/outside", "").await.unwrap();
    other.put("n/p/b", "").await.unwrap();
    until(async || cache.get("p/b").await.unwrap().is_some()).await;
    assert!(cache.get("outside").await.unwrap().is_some());
    assert!(matches!(cache.bytes(), Some(1..1_000)));
    other.put("n/p/large", [0; 10_000]).await.unwrap();
    until(async || cache.bytes().is_none()).await;
    assert_eq!(cache.list().await.unwrap().len(), 2);
}

pub(super) async fn a_cache_catches_up_with_writes_that_cause_no_event(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let (cache, session) = (kv.cache("p/", 1 << 20).await.unwrap(), super::session(&kv).await);
    kv.put("p/own", "").lease(session.lease()).await.unwrap();
    session.close().await.unwrap();
    assert_eq!(cache.list().await.unwrap(), []);
    kv.put("elsewhere", "").await.unwrap();
    kv.delete("p/absent").await.unwrap();
    // Only a read from memory is ready at once.
    until(async || futures::FutureExt::now_or_never(cache.list()).is_some()).await;
}

pub(super) async fn a_list_begins_again_after_a_compaction(program: &Program) {
    let (cluster, kv) = start(program).await;
    futures::future::try_join_all((0..300).map(|n| kv.put(n.to_string(), "").into_future()))
        .await
        .unwrap();
    let compact = async || {
        kv.put("0", "").await.unwrap();
        let revision = kv.put("0", "").await.unwrap().revision();
        cluster.client().compact(CompactionRequest { revision, physical: true }).await.unwrap();
    };
    let mut updates = kv.list_watch(Keys::all());
    let mut expect = async |texts: &[&str]| {
        for text in texts {
            let found = match updates.try_next().await.unwrap().unwrap() {
                ListUpdate::Page(pairs) => pairs.len().to_string(),
                ListUpdate::Events(events) => {
                    format!("{:?} {:?}", events[0].key(), events[0].pair())
                }
                other => format!("{other:?}"),
            };
            assert_eq!(found, *text);
        }
    };
    expect(&["Begin", "256"]).await;
    compact().await;
    expect(&["Begin", "256", "44", "Listed(303)"]).await;
    compact().await;
    expect(&["Begin", "256", "44", "Listed(305)"]).await;
    kv.delete("7").await.unwrap();
    expect(&["b\"7\" None"]).await;
}

pub(super) async fn values_are_read_as_json_wherever_they_appear(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let cache = kv.cache("a", 1 << 20).await.unwrap();
    let loaded = cache.changed(0).await;
    let txn = kv.txn().then(kv.put_json("a", &[1, 2]).unwrap()).then(kv.range("a"));
    let (changed, done) = tokio::join!(cache.changed(loaded), async { txn.await.unwrap() });
    assert_eq!((changed, cache.revision()), (done.revision(), Some(done.revision())));
    assert!(done.put(0).is_some() && done.range(0).is_none() && done.range(2).is_none());
    assert_eq!(done.range(1).unwrap().kvs[0].json::<[u8; 2]>().unwrap(), [1, 2]);
    assert!(kv.get_json::<bool>("a").await.unwrap_err().to_string().contains("\"a\""));
    assert_eq!(kv.get_json::<bool>("b").await.unwrap(), None);
    kv.put("b", "\u{feff}true\r\n").await.unwrap();
    assert_eq!(kv.get_json("b").await.unwrap(), Some(true));
}

pub(super) async fn copies_follow_a_cluster_that_has_gone_back(program: &Program) {
    let (mut cluster, kv) = start(program).await;
    let cache = kv.cache("e/", 1 << 20).await.unwrap();
    for _ in 0..5 {
        kv.put("e/a", "lost").await.unwrap();
    }
    until(async || cache.revision() == Some(6)).await;
    let (mut updates, mut leaders) = (kv.list_watch("e/a"), kv.observe("e"));
    while updates.try_next().await.unwrap().unwrap() != ListUpdate::Listed(6) {}
    assert_eq!(leaders.try_next().await.unwrap().flatten().unwrap(), "lost");
    let member = cluster.member_mut(0);
    member.stop(Stop::Kill).await.unwrap();
    std::fs::remove_dir_all(member.data_dir()).unwrap();
    member.restart(Stop::Kill).await.unwrap();
    assert_eq!(updates.try_next().await.unwrap().unwrap(), ListUpdate::Begin);
    assert_eq!(leaders.try_next().await.unwrap(), Some(None));
    assert_eq!(cache.changed(6).await, 1);
    kv.put("e/a", "new").await.unwrap();
    assert_eq!(cache.get("e/a").await.unwrap().unwrap().value, "new");
}
