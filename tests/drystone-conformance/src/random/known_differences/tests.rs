use super::*;

fn kv(key: &'static str, version: i64) -> KeyValue {
    KeyValue { key: key.into(), version, lease: 7, ..Default::default() }
}

fn by_version(kvs: Vec<KeyValue>, more: bool) -> (Call, Reply) {
    let request = pb::RangeRequest { sort_target: 1, sort_order: 1, ..Default::default() };
    let answer = pb::RangeResponse { kvs, more, ..Default::default() };
    (Call::Range(request), Reply::Range(answer))
}

#[test]
fn equals_may_come_in_any_order_and_nothing_else() {
    let same = |a: Vec<KeyValue>, b: Vec<KeyValue>, more| {
        let (call, a) = by_version(a, more);
        plain(&call, a, None).unwrap() == plain(&call, by_version(b, more).1, None).unwrap()
    };
    assert!(same(vec![kv("a", 1), kv("b", 1)], vec![kv("b", 1), kv("a", 1)], false));
    assert!(!same(vec![kv("a", 1), kv("b", 1)], vec![kv("a", 1), kv("c", 1)], false));
    assert!(!same(vec![kv("a", 1), kv("b", 2)], vec![kv("b", 2), kv("a", 1)], false));
    // The limit may have cut any of the equals.
    assert!(same(vec![kv("a", 1), kv("b", 2)], vec![kv("a", 1), kv("c", 2)], true));
    assert!(!same(vec![kv("a", 1), kv("b", 2)], vec![kv("c", 1), kv("b", 2)], true));
    assert!(!same(vec![kv("a", 1), kv("b", 2)], vec![kv("a", 1), kv("b", 3)], true));
}

#[test]
fn only_the_lease_of_a_read_of_keys_alone_is_masked() {
    for (keys_only, expected) in [(true, 0), (false, 7)] {
        let call = Call::Range(pb::RangeRequest { keys_only, ..Default::default() });
        let answer = pb::RangeResponse { kvs: vec![kv("a", 1)], ..Default::default() };
        let Ok(Reply::Range(answer)) = plain(&call, Reply::Range(answer), None) else { panic!() };
        assert_eq!(answer.kvs[0].lease, expected);
    }
}

#[test]
fn more_time_than_was_granted_is_wrong() {
    let call = Call::TimeToLive(pb::LeaseTimeToLiveRequest::default());
    let left = |ttl| {
        let answer = pb::LeaseTimeToLiveResponse { ttl, granted_ttl: 10, ..Default::default() };
        plain(&call, Reply::TimeToLive(answer), None)
    };
    assert!(left(11).is_err());
    assert_eq!(left(10), left(3));
    assert_ne!(left(-1), left(3));
}

#[test]
fn every_known_difference_has_a_reason() {
    assert!(
        KNOWN_DIFFERENCES.iter().all(|known| !known.what.is_empty() && !known.reason.is_empty())
    );
}
