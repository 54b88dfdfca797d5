use super::shard::{OFFERS_PER_INSERT, PAGE_BYTES};
use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::BTreeMap;

fn revision(main: i64) -> Revision {
    Revision { main, sub: 0 }
}

fn pair(length: usize) -> Bytes {
    Bytes::from(vec![7; length])
}

/// A cache with room for so many consecutive pairs of 100 bytes.
fn cache_of(pairs: usize) -> Cache {
    Cache::new(pairs * (100 + PAIR_BYTES) + (pairs.div_ceil(32) + 1) * PAGE_BYTES)
}

#[test]
fn the_budget_holds_whatever_comes() {
    for budget in [0, 1000, 100_000, 40 << 20] {
        let cache = Cache::new(budget);
        for main in 0..5000 {
            let length = usize::try_from(main * 37 % 9000).unwrap();
            cache.insert(revision(main), pair(length));
            if main % 3 == 0 {
                cache.replaced([(revision(main / 2), length)]);
            }
            assert!(cache.bytes() <= budget);
        }
    }
}

#[test]
fn unread_large_pairs_and_replaced_ones_expire_at_the_second_call() {
    let cache = Cache::new(4 << 20);
    let [unread, read, small, replaced, newer] = [1, 2, 3, 4, 5].map(revision);
    for (revision, length) in
        [(unread, LARGE_BYTES), (read, LARGE_BYTES), (small, 9), (replaced, 9)]
    {
        cache.insert(revision, pair(length));
    }
    cache.replaced([(replaced, 9)]);
    cache.get(read).unwrap();

    let bytes = cache.bytes();
    cache.expire_unread();
    assert_eq!(cache.bytes(), bytes);
    cache.insert(newer, pair(LARGE_BYTES));
    cache.expire_unread();
    let cached = [unread, read, small, replaced, newer].map(|it| cache.get(it).is_some());
    assert_eq!(cached, [false, true, true, false, true]);
}

#[test]
fn what_is_read_stays_longer() {
    let cache = cache_of(10);
    for main in 0..10 {
        cache.insert(revision(main), pair(100));
    }
    assert!(cache.get(revision(0)).is_some());
    for main in 10..15 {
        cache.insert(revision(main), pair(100));
    }
    assert!(cache.get(revision(0)).is_some());
    assert!(cache.get(revision(1)).is_none());
    assert!(cache.get(revision(14)).is_some());
}

#[test]
fn large_pairs_take_only_a_share_until_they_are_read() {
    let cache = Cache::new(UNREAD_SHARE * 10 * (LARGE_BYTES + PAIR_BYTES));
    cache.insert(revision(0), pair(LARGE_BYTES - 1));
    cache.insert(revision(1), pair(LARGE_BYTES));
    assert!(cache.get(revision(1)).is_some());
    (2..50).for_each(|main| cache.insert(revision(main), pair(LARGE_BYTES)));
    cache.offer(revision(2), &pair(LARGE_BYTES));
    let cached = Vec::from_iter((0..50).filter(|main| cache.get(revision(*main)).is_some()));
    assert_eq!(cached, Vec::from_iter([0, 1, 2].into_iter().chain(40..50)));
}

#[test]
fn a_full_cache_takes_what_is_read_often_and_survives_a_scan() {
    let cache = cache_of(100);
    let first: Vec<Revision> = (0..100).map(revision).collect();
    (0..260).for_each(|main| cache.offer(revision(main), &pair(100)));
    // Ten of the other 160 got in, with five new pages that take the room of three pairs.
    assert_eq!(cache.get_many(&first).iter().flatten().count(), 87);
    (0..OFFERS_PER_INSERT).for_each(|_| cache.offer(revision(999), &pair(100)));
    assert_eq!(cache.get(revision(999)), Some(pair(100)));
}

#[test]
fn many_pairs_are_found_as_single_ones_are() {
    let cache = Cache::new(64 << 20);
    for main in 0..60_u8 {
        cache.insert(revision(main.into()), pair(main.into()));
        cache.replaced([(revision((main / 3).into()), 1)]);
    }
    let all: Vec<Revision> = (0..70).rev().map(revision).collect();
    let single: Vec<_> = all.iter().map(|revision| cache.get(*revision)).collect();
    assert_eq!(single.iter().flatten().count(), 60);
    assert_eq!(cache.get_many(&all), single);
}

#[test]
fn replaced_pairs_are_found_for_a_while() {
    let cache = Cache::new(100_000);
    cache.insert(revision(1), pair(10));
    cache.replaced([(revision(1), 10)]);
    assert_eq!(cache.get(revision(1)), Some(pair(10)));
    for main in 2..20_000 {
        cache.insert(revision(main), pair(10));
        cache.replaced([(revision(main), 10)]);
    }
    assert_eq!(cache.get(revision(1)), None);
    assert!(cache.bytes() <= 100_000 / REPLACED_SHARE + 4 * PAGE_BYTES, "{}", cache.bytes());
}

#[test]
fn revisions_spread_over_shards() {
    for (stride, subs) in [(1, 1), (16, 1), (1, 4), (1, 16_000)] {
        let cache = Cache::new(64 << 20);
        let mut held = [0; SHARDS_MAX];
        for n in 0..16_000 {
            held[cache.locate(Revision { main: n / subs * stride, sub: n % subs }).0] += 1;
        }
        assert!(held.iter().all(|held| (700..1300).contains(held)), "{held:?}");
    }
}

proptest! {
    /// With room for all pairs the cache is a map. Without, it has some of the map's pairs.
    #[test]
    fn a_revision_gives_its_own_pair(
        budget in select(vec![3_000, 20_000, 64 << 20]),
        mains in select(vec![40, 1_500]),
        steps in vec((0..4, 0..1_500_i64, 0..2_i64), 0..1_000),
    ) {
        let cache = Cache::new(budget);
        let mut model = BTreeMap::new();
        for (kind, main, sub) in steps {
            let revision = Revision { main: main % mains, sub };
            if kind < 2 {
                let pair = Bytes::from(format!("{revision:?}"));
                cache.insert(revision, pair.clone());
                model.insert(revision, pair);
            } else if kind == 2 {
                cache.forget(revision);
                model.remove(&revision);
            }
            let found = cache.get(revision);
            let is_evicted = found.is_none() && kind == 3 && budget < 1 << 20;
            prop_assert!(is_evicted || found.as_ref() == model.get(&revision));
            prop_assert!(cache.bytes() <= budget);
        }
        for (revision, pair) in model {
            prop_assert!(cache.get(revision).map_or(budget < 1 << 20, |found| found == pair));
            cache.forget(revision);
        }
        prop_assert_eq!(cache.bytes(), 0);
    }
}
