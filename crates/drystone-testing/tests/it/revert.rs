//! `revert` on a simulated cluster: random histories, other writers, interruptions and faults, and then its undo.
//! `DRYSTONE_REVERT_SEEDS` sets the number of seeds.

use drystone_client::etcdserverpb::LeaseGrantRequest;
use drystone_client::mvccpb::KeyValue;
use drystone_client::{Keys, Kv};
use drystone_inspect::revert::{Options, Plan, Records, Report};
use drystone_inspect::{Inspector, KeySelection, Point};
use drystone_testing::Simulation;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const KEYS: u32 = 500;
const LEASE: i64 = 7;
/// Every transaction but those of the revert writes this key first.
const MARKER: &str = "marker";

type State = BTreeMap<Vec<u8>, (Vec<u8>, i64)>;

fn key(n: u32) -> String {
    format!(
        "/{}/{n}/{}",
        if n.is_multiple_of(7) { "b" } else { "a" },
        if n.is_multiple_of(5) { "y" } else { "x" }
    )
}

fn is_selected(key: &[u8]) -> bool {
    key.starts_with(b"/a/") && key.ends_with(b"/x")
}

/// Puts and deletes up to so many keys. There are few values, so some are written again.
async fn write(kv: &Kv, random: &mut SmallRng, keys: usize) -> Option<i64> {
    let mut txn = kv.txn().then(kv.put(MARKER, ""));
    for n in BTreeSet::from_iter((0..keys).map(|_| random.random_range(0..KEYS))) {
        txn = match random.random_range(0..6) {
            0 | 1 => txn.then(kv.delete(key(n))),
            2 => txn.then(kv.put(key(n), "3").lease(LEASE)),
            value => txn.then(kv.put(key(n), value.to_string())),
        };
    }
    Some(txn.await.ok()?.header?.revision)
}

async fn state(kv: &Kv, revision: i64) -> (State, i64) {
    let found = kv.range(Keys::prefix("/")).revision(revision).await.unwrap();
    let pairs = found.kvs.into_iter().map(|it| (it.key.into(), (it.value.into(), it.lease)));
    (pairs.collect(), found.header.unwrap().revision)
}

/// Returns the keys that were reverted, and those that were left to another writer.
async fn run(sim: Simulation, seed: u64) -> (usize, usize) {
    let (client, mut random) = (sim.host().client(), SmallRng::seed_from_u64(seed));
    client.lease_grant(LeaseGrantRequest { id: LEASE, ttl: 100_000 }).await.unwrap();
    let (kv, mut revisions) = (client.kv(), Vec::new());
    for _ in 0..16 {
        revisions.push(write(&kv, &mut random, 100).await.unwrap());
    }
    let to = revisions[random.random_range(0..12)];
    let inspector = Inspector::of_cluster(sim.host().client(), None, Default::default());
    let (selection, point) = (KeySelection::new("/a/", vec!["*/x".into()]), Point::Revision(to));
    let (mut options, dir) = (Options::default(), tempfile::tempdir().unwrap());
    (options.include_owned, options.records) = (true, Records::new(vec![dir.path().into()]));
    let mut plan = Plan::new(&inspector, selection.clone(), &point, &options).await.unwrap();
    let (planned, record) = (plan.revision, plan.header.id.clone());
    options.unchanged_since = Some(Point::Revision(planned));
    let [asked, mut patience] =
        [8_000, 300].map(|ms| Duration::from_millis(random.random_range(1..ms)));
    let revert = async {
        sleep(asked).await;
        while !matches!(timeout(patience, apply(&plan, &options)).await, Ok(Ok(()))) {
            patience *= 8;
            plan = Plan::new(&inspector, selection.clone(), &point, &options).await.unwrap_or(plan);
        }
    };
    let others = async {
        for round in 0..40 {
            write(&kv, &mut random, 2).await;
            sleep(if round == 10 {
                asked.saturating_sub(Duration::from_millis(300))
            } else {
                Duration::from_millis(10)
            })
            .await;
        }
    };
    tokio::join!(revert, others, sim.inject_random_faults(Duration::from_secs(10)));
    sleep(Duration::from_secs(25)).await;
    let counts = check(&inspector, &kv, to, planned).await;
    let written_by_others = keys_of_others(&inspector, planned).await;
    let (at_plan, (before_undo, _)) = (state(&kv, planned).await.0, state(&kv, 0).await);
    let undo = Plan::undo(&inspector, &record, &BTreeSet::new(), &options).await.unwrap();
    apply(&undo, &options).await.unwrap();
    let (end, _) = state(&kv, 0).await;
    for key in (0..KEYS).map(|n| key(n).into_bytes()) {
        let is_left = written_by_others.contains(&key) && end.get(&key) == before_undo.get(&key);
        assert!(end.get(&key) == at_plan.get(&key) || is_left, "undo of {}", key.escape_ascii());
    }
    counts
}

async fn apply(plan: &Plan, options: &Options) -> drystone_inspect::Result<()> {
    let mut record = options.records.begin(&plan.header, "test").unwrap();
    plan.apply(Some(&mut record), &mut Report::default(), &mut |_, _| {}).await
}

/// The events after a revision.
async fn events_after(inspector: &Inspector, revision: i64) -> Vec<KeyValue> {
    let (mut events, all) = (Vec::new(), KeySelection::default().range());
    let last = inspector.now(b"").await.unwrap().revision;
    let read = inspector.cluster().unwrap().events(&all, revision + 1..=last, |pairs| {
        events.extend(pairs);
        Ok(())
    });
    read.await.unwrap();
    events
}

async fn keys_of_others(inspector: &Inspector, after: i64) -> BTreeSet<Vec<u8>> {
    let events = events_after(inspector, after).await;
    let revisions = events.chunk_by(|a, b| a.mod_revision == b.mod_revision);
    revisions
        .filter(|pairs| pairs[0].key == MARKER)
        .flatten()
        .map(|pair| pair.key.to_vec())
        .collect()
}

async fn check(inspector: &Inspector, kv: &Kv, to: i64, planned: i64) -> (usize, usize) {
    let ((wanted, _), (at_plan, _), (end, _)) =
        (state(kv, to).await, state(kv, planned).await, state(kv, 0).await);
    let events = events_after(inspector, planned).await;
    let (mut of_others, mut reverted) = (BTreeSet::new(), 0);
    for revision in events.chunk_by(|a, b| a.mod_revision == b.mod_revision) {
        for pair in revision {
            let key = &pair.key[..];
            if revision[0].key == MARKER {
                of_others.insert(key);
                continue;
            }
            let written = (pair.version > 0).then(|| (pair.value.to_vec(), pair.lease));
            assert!(is_selected(key) && wanted.get(key) != at_plan.get(key), "needless: {pair:?}");
            assert_eq!(written.as_ref(), wanted.get(key), "{pair:?}");
            // No guard can tell that a missing key was created and deleted again.
            let was_missing_again = pair.version == 1 && !at_plan.contains_key(key);
            assert!(!of_others.contains(key) || was_missing_again, "overwrote: {pair:?}");
            reverted += 1;
        }
    }
    let mut left = 0;
    for name in (0..KEYS).map(key) {
        let key = name.as_bytes();
        let expected = if is_selected(key) { &wanted } else { &at_plan };
        assert!(end.get(key) == expected.get(key) || of_others.contains(key), "{name}");
        left += usize::from(end.get(key) != expected.get(key) && is_selected(key));
    }
    (reverted, left)
}

#[test]
fn a_revert_gives_the_chosen_state_to_every_key_that_nobody_else_changed_and_touches_no_other() {
    for seed in 0..std::env::var("DRYSTONE_REVERT_SEEDS").map_or(8, |it| it.parse().unwrap()) {
        let (reverted, left) = Simulation::run(seed, async |sim| run(sim, seed).await);
        assert!(reverted > 50 && left > 0, "seed {seed} tests little: {reverted}, {left}");
    }
}
