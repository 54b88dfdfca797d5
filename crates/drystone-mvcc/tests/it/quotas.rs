//! Prefixes at their quota, and compaction floors.

use crate::rig::{LEASES, Rig, get, kind, put, then};
use drystone_backend::Batch;
use drystone_mvcc::{OpError, PrefixQuota, PrefixUse, Put};

const LIMIT: u64 = 100_000;

fn set_quota(rig: &mut Rig, bytes: u64) -> bool {
    let quota = PrefixQuota { prefix: "t/".into(), bytes, is_per_folder: false };
    if rig.store.check_quota(&quota).is_err() {
        return false;
    }
    let mut batch = Batch::new();
    rig.store.set_quota(&mut batch, quota);
    rig.commit(batch);
    true
}

fn limited(is_elastic: bool) -> Rig {
    let mut rig = Rig::new();
    rig.store.set_elastic_quotas(is_elastic);
    assert!(set_quota(&mut rig, LIMIT));
    rig
}

fn accepts(rig: &mut Rig, key: usize, bytes: usize) -> bool {
    match rig.put_with(&Put::new(format!("t/{key:03}"), vec![0_u8; bytes])) {
        Ok(_) => true,
        Err(OpError::PrefixFull) => false,
        Err(error) => panic!("{error}"),
    }
}

/// Returns how many keys fit.
fn fill(rig: &mut Rig) -> usize {
    (0..1_000).take_while(|key| accepts(rig, *key, 1_000)).count()
}

fn usage(rig: &Rig) -> PrefixUse {
    rig.store.reader().prefix_use(b"t/").unwrap()
}

fn raise_floor(rig: &mut Rig) -> i64 {
    let revision = rig.store.revision();
    rig.call(|store, batch| store.raise_floor(batch, b"t/", revision)).unwrap();
    revision
}

#[test]
fn a_full_prefix_accepts_only_small_updates_and_stays_within_its_reserve() {
    let mut old = limited(false);
    let mut rig = limited(true);
    let keys = fill(&mut old);
    assert_eq!(fill(&mut rig), keys);
    assert!(!accepts(&mut old, 0, 1_000), "old logs replay by the old rule");

    assert!(!accepts(&mut rig, 0, 4_000));
    let grown = (1..keys).take_while(|key| accepts(&mut rig, *key, 1_200)).count();
    assert!((24..=31).contains(&grown), "half of the reserve is for growth: {grown}");

    for _ in 0..300 {
        assert!(accepts(&mut rig, 0, 1_000));
        assert!(usage(&rig).used_bytes <= LIMIT + LIMIT / 10);
    }
    assert!(!accepts(&mut rig, keys, 0));
    assert!(rig.txn(&then(vec![put("t/000", ""), put("t/new", "")])).is_err());
}

#[test]
fn history_below_the_floor_never_blocks_a_write() {
    let mut rig = limited(true);
    let keys = fill(&mut rig);
    rig.delete("t/000", "t/003");
    assert!(!accepts(&mut rig, keys, 1_000));

    let floor = raise_floor(&mut rig);
    assert!(accepts(&mut rig, keys, 1_000));
    assert_eq!(rig.store.newest_compacted(), floor);
}

#[test]
fn a_floor_survives_a_restart_and_hides_history_only_from_the_tenant() {
    let mut rig = limited(true);
    let first = rig.put("t/a", "1").revision;
    rig.put("t/a", "2");
    let hash = rig.snapshot().hash_kv(first).unwrap();
    let floor = raise_floor(&mut rig);

    let mut rig = rig.restarted();
    assert_eq!(rig.snapshot().hash_kv(first).unwrap(), hash);
    assert_eq!(rig.snapshot().for_tenant(b"t/").compacted(), floor);
    assert_eq!(rig.snapshot().for_tenant(b"u/").compacted(), -1);

    let txn = then(vec![put("t/b", ""), get("t/a", first)]);
    let refused = rig.call(|store, batch| store.txn_as_tenant(batch, &txn, &LEASES));
    assert_eq!(kind(&refused.unwrap_err()), "compacted");
    rig.txn(&txn).unwrap();
}

#[test]
fn lowering_an_elastic_quota_compacts_the_history_that_does_not_fit() {
    for is_elastic in [false, true] {
        let mut rig = limited(is_elastic);
        assert!((0..50).all(|_| accepts(&mut rig, 0, 1_000)));

        assert!(!set_quota(&mut rig, 1_000));
        assert_eq!(set_quota(&mut rig, 10_000), is_elastic);
        assert_eq!(usage(&rig).used_bytes / 1_000, if is_elastic { 5 } else { 51 });
    }
}
