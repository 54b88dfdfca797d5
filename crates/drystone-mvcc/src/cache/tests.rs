use super::*;

fn revision(main: i64) -> Revision {
    Revision { main, sub: 0 }
}

fn pair(length: usize) -> Bytes {
    Bytes::from(vec![7; length])
}

/// A cache with room for so many current pairs of 100 bytes.
fn cache_of(pairs: usize) -> Cache {
    Cache::new(pairs * (100 + SLOT_BYTES) * REPLACED_SHARE / (REPLACED_SHARE - 1) + 8)
}

#[test]
fn the_budget_holds_whatever_comes() {
    for budget in [0, 1000, 100_000, 40 << 20] {
        let cache = Cache::new(budget);
        for main in 0..5000 {
            let length = usize::try_from(main * 37 % 9000).unwrap();
            cache.insert(revision(main), pair(length));
            if main % 3 == 0 {
                cache.replaced(revision(main / 2));
            }
            assert!(cache.bytes() <= budget);
        }
    }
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
fn a_full_cache_takes_what_is_read_often_and_survives_a_scan() {
    let cache = cache_of(100);
    let first: Vec<Revision> = (0..100).map(revision).collect();
    (0..260).for_each(|main| cache.offer(revision(main), &pair(100)));
    assert_eq!(cache.get_many(&first).iter().flatten().count(), 90);
    (0..OFFERS_PER_INSERT).for_each(|_| cache.offer(revision(999), &pair(100)));
    assert_eq!(cache.get(revision(999)), Some(pair(100)));
}

#[test]
fn many_pairs_are_found_as_single_ones_are() {
    let cache = Cache::new(64 << 20);
    for main in 0..60_u8 {
        cache.insert(revision(main.into()), pair(main.into()));
        cache.replaced(revision((main / 3).into()));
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
    cache.replaced(revision(1));
    assert_eq!(cache.get(revision(1)), Some(pair(10)));
    cache.forget(revision(1));
    for main in 2..2000 {
        cache.insert(revision(main), pair(10));
        cache.replaced(revision(main));
    }
    assert_eq!(cache.get(revision(1)), None);
    let queued: usize = cache.current.shards.iter().map(|s| s.read().queue.len()).sum();
    assert!(queued <= 64 + 2, "{queued} places for nothing");
}

#[test]
fn revisions_spread_over_shards_and_buckets() {
    let lru = Lru::new(64 << 20);
    for main in 0..16_000 {
        lru.insert(Revision { main: main / 4, sub: main % 4 }, Bytes::new());
    }
    for shard in &lru.shards {
        let held = shard.read().slots.len();
        assert!((700..1300).contains(&held), "{held}");
    }
}
