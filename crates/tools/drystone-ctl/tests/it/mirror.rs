//! `make-mirror` between two servers in memory.

use std::future::Future;
use std::sync::Arc;

use drystone_api::mvccpb::event::EventType;

use crate::fake::{Fake, PATIENCE, State, delete, put};
use crate::line;

struct Clusters {
    source: Arc<Fake>,
    destination: Arc<Fake>,
}

impl Clusters {
    async fn start() -> Clusters {
        Clusters { source: Fake::start().await, destination: Fake::start().await }
    }

    fn args(&self, flags: &str) -> String {
        let (from, to) = (&self.source.address, &self.destination.address);
        format!("make-mirror {to} --endpoints {from} {flags}")
    }

    /// Runs the mirror until `scenario` has ended.
    async fn during(&self, flags: &str, scenario: impl Future<Output = ()>) {
        let args = self.args(flags);
        tokio::select! {
            ended = line(&args) => panic!("the mirror ended: {ended:?}"),
            () = scenario => {}
        }
    }

    /// Waits until the destination has exactly these pairs.
    async fn until(&self, pairs: &[(&str, &str)]) {
        self.destination.until(|state| is(state, pairs)).await;
    }
}

fn is(state: &State, pairs: &[(&str, &str)]) -> bool {
    let texts = state.texts();
    let texts: Vec<(&str, &str)> = texts.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
    texts == pairs
}

/// Keys of all changes in order, with their revisions.
fn changes(fake: &Fake) -> Vec<(String, i64)> {
    let state = fake.state();
    let kvs = state.history.iter().map(|event| event.kv.clone().unwrap());
    kvs.map(|kv| (String::from_utf8(kv.key.to_vec()).unwrap(), kv.mod_revision)).collect()
}

#[tokio::test]
async fn existing_keys_and_later_changes_arrive_under_the_new_prefix() {
    let clusters = Clusters::start().await;
    let source = &clusters.source;
    source.write([put("a/1", "one", 0), put("a/2", "two", 0), put("b/1", "no", 0)]);
    clusters
        .during("--prefix a/ --dest-prefix c/", async {
            clusters.until(&[("c/1", "one"), ("c/2", "two")]).await;
            source.write([put("a/3", "three", 0), put("b/2", "no", 0)]);
            source.write([delete("a/1")]);
            clusters.until(&[("c/2", "two"), ("c/3", "three")]).await;
        })
        .await;
}

#[tokio::test]
async fn a_first_copy_of_several_pages() {
    let clusters = Clusters::start().await;
    let keys: Vec<&'static str> = (100..400).map(|n| &*n.to_string().leak()).collect();
    clusters.source.write(keys.iter().map(|key| put(key, "v", 0)));
    let pairs: Vec<(&str, &str)> = keys.iter().map(|key| (*key, "v")).collect();
    clusters.during("", clusters.until(&pairs)).await;
    assert_eq!(changes(&clusters.destination).len(), 300);
}

#[tokio::test]
async fn revisions_stay_together_as_far_as_the_limit_allows() {
    let clusters = Clusters::start().await;
    clusters.source.write([put("old", "", 0)]);
    clusters.source.write([put("a", "", 0), put("b", "", 0)]);
    clusters.source.write([put("c", "", 0), put("d", "", 0), put("e", "", 0)]);
    clusters
        // Without a first copy.
        .during("--rev 3 --max-txn-ops 2", async {
            clusters.until(&["a", "b", "c", "d", "e"].map(|key| (key, ""))).await;
        })
        .await;
    let expected = [("a", 2), ("b", 2), ("c", 3), ("d", 3), ("e", 4)];
    assert_eq!(changes(&clusters.destination), expected.map(|(key, at)| (key.to_owned(), at)));
}

#[tokio::test]
async fn an_interruption_repeats_and_loses_nothing() {
    let clusters = Clusters::start().await;
    let (source, destination) = (&clusters.source, &clusters.destination);
    source.write([put("a", "1", 0)]);
    clusters
        .during("", async {
            clusters.until(&[("a", "1")]).await;
            source.until(|state| state.calls.iter().any(|(name, _)| name == "Watch")).await;
            source.close_connections();
            source.write([put("b", "2", 0)]);
            clusters.until(&[("a", "1"), ("b", "2")]).await;

            let txns = |state: &State| state.calls.iter().filter(|(name, _)| name == "Txn").count();
            let before = txns(&destination.state());
            destination.change(|state| state.is_down = true);
            source.write([put("c", "3", 0)]);
            source.write([delete("a")]);
            destination.until(|state| txns(state) > before + 1).await;
            destination.close_connections();
            destination.change(|state| state.is_down = false);
            clusters.until(&[("b", "2"), ("c", "3")]).await;
        })
        .await;
    let keys: Vec<String> = changes(destination).into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, ["a", "b", "c", "a"]);
    assert_eq!(destination.state().history.last().unwrap().r#type(), EventType::Delete);
}

#[tokio::test]
async fn keys_of_one_lease_share_a_lease_that_lives_as_long() {
    let clusters = Clusters::start().await;
    let (source, destination) = (&clusters.source, &clusters.destination);
    source.state().leases = [(7, 1), (8, 50)].into();
    source.write([put("a", "", 7), put("b", "", 7), put("c", "", 8)]);
    let leases = |state: &State| -> Vec<i64> {
        state.pairs(state.revision).values().map(|kv| kv.lease).collect()
    };
    clusters
        .during("", async {
            destination.until(|state| leases(state) == [101, 101, 102]).await;
            assert_eq!(destination.state().leases, [(101, 1), (102, 50)].into());
            // Renewed at the source.
            source.state().leases.insert(7, 60);
            destination.until(|state| state.renewals.contains(&101)).await;
            // Expired at the destination only.
            destination.state().leases.remove(&101);
            destination.until(|state| leases(state) == [103, 103, 102]).await;
        })
        .await;
}

#[tokio::test]
async fn a_start_before_the_compacted_history_is_an_error() {
    let clusters = Clusters::start().await;
    clusters.source.write([put("a", "", 0)]);
    clusters.source.write([put("b", "", 0)]);
    clusters.source.state().compacted = 3;
    let (code, out, err) = line(&clusters.args("--rev 2")).await;
    let message = "Error: etcdserver: mvcc: required revision has been compacted\n";
    assert_eq!((code, out.as_str(), err.as_str()), (1, "", message));
}

#[tokio::test]
async fn a_restored_source_ends_the_mirror() {
    let other = || put("other", "", 0);
    for (restored, since) in [
        (2, vec![]),
        // It has passed the mirror's position again.
        (2, vec![put("m/b", "new", 0), other(), other()]),
        // Only changes of keys that are not mirrored were lost.
        (3, vec![put("m/c", "new", 0), other()]),
    ] {
        let clusters = Clusters::start().await;
        let source = &clusters.source;
        for op in [put("m/a", "1", 0), put("m/b", "2", 0), other()] {
            source.write([op]);
        }
        let restore = async {
            source.until(|state| state.calls.iter().any(|(name, _)| name == "Watch")).await;
            source.restore(restored, since);
        };
        let args = clusters.args("--prefix m/");
        let (ended, ()) = tokio::join!(tokio::time::timeout(PATIENCE, line(&args)), restore);
        let (code, _, err) = ended.expect("the mirror goes on");
        assert_eq!(code, 1);
        assert!(err.contains("Error: the source no longer has the history"), "{err}");
    }
}
