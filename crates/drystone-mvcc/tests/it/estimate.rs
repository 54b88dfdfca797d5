//! The cost of reads, known before they run.

use crate::rig::Rig;
use drystone_mvcc::{Put, RangeQuery, SortOrder, SortTarget};
use drystone_types::KeyRange;

#[test]
fn an_estimate_counts_the_keys_that_a_read_examines_and_covers_its_answer() {
    let mut rig = Rig::new();
    for n in 0..3_000 {
        rig.put_with(&Put::new(format!("k{n:04}"), vec![7; 1_000])).unwrap();
    }
    let all = || RangeQuery::new(KeyRange::all());
    for (query, keys) in [
        (all(), 3_000),
        (RangeQuery::new(KeyRange::prefix(b"k000")), 10),
        (RangeQuery::new(KeyRange::prefix(b"x")), 0),
        (RangeQuery { limit: 500, ..all() }, 500),
        (RangeQuery { limit: 2_000, ..all() }, 2_000),
        (RangeQuery { limit: 1, min_mod_revision: 9, ..all() }, 3_000),
        (RangeQuery { limit: 1, sort_order: SortOrder::Descend, ..all() }, 3_000),
        (RangeQuery { keys_only: true, ..all() }, 3_000),
        (RangeQuery { count_only: true, ..all() }, 0),
    ] {
        let (estimate, kvs) = (rig.snapshot().estimate(&query), rig.range(&query).unwrap().kvs);
        let bytes: usize = kvs.iter().map(|pair| pair.len()).sum();
        assert_eq!(estimate.keys, keys, "{query:?}");
        assert!((bytes..=bytes + 80 * kvs.len()).contains(&estimate.bytes), "{query:?}");
    }
    let by_value = RangeQuery { limit: 1, sort_target: SortTarget::Value, ..all() };
    assert!(rig.snapshot().estimate(&by_value).bytes > 3_000_000, "all values are fetched");

    let revision = rig.snapshot().revision();
    rig.delete("k", "l");
    assert!(rig.snapshot().estimate(&RangeQuery { revision, ..all() }).bytes > 3_000_000);
}
