use super::*;

/// A store that applies puts.
#[derive(Clone, Default)]
struct Store {
    puts: i64,
    pairs: BTreeMap<Bytes, KeyValue>,
}

impl Store {
    fn apply(&mut self, put: &pb::PutRequest) -> i64 {
        self.puts += 1;
        let pair = self.pairs.entry(put.key.clone()).or_default();
        pair.key = put.key.clone();
        pair.value = put.value.clone();
        pair.version += 1;
        pair.mod_revision = self.puts + 1;
        pair.mod_revision
    }

    fn read(&self, ledger: &mut Ledger, oldest: i64) -> Result<(), String> {
        let pairs: Vec<KeyValue> = self.pairs.values().cloned().collect();
        ledger.check(self.puts + 1, &pairs, oldest).map_err(|error| error.to_string())
    }
}

fn write(ledger: &mut Ledger, store: &mut Store, count: usize) -> Vec<pb::PutRequest> {
    let one = |_| {
        let oldest = ledger.newest();
        let (number, put) = ledger.begin();
        ledger.acknowledge(number, store.apply(&put), oldest).unwrap();
        put
    };
    (0..count).map(one).collect()
}

#[test]
fn an_old_state_is_right_only_where_it_may_be_old() {
    let (mut ledger, mut store) = <(Ledger, Store)>::default();
    write(&mut ledger, &mut store, 20);
    let old = store.clone();
    write(&mut ledger, &mut store, 20);
    assert_eq!(store.read(&mut ledger, 41), Ok(()));
    assert_eq!(old.read(&mut ledger, 0), Ok(()));
    let wrong = old.read(&mut ledger, 41).unwrap_err();
    assert_eq!(wrong, "it shows revision 21, and 41 was acknowledged");
}

#[test]
fn a_log_that_is_replayed_onto_a_backup_is_wrong() {
    let (mut ledger, mut store) = <(Ledger, Store)>::default();
    for put in write(&mut ledger, &mut store, 20) {
        store.apply(&put);
    }
    assert_eq!(store.read(&mut ledger, 0).unwrap_err(), "write 16 appears again at revision 38");
}

#[test]
fn a_write_without_an_answer_may_take_effect_late_but_only_once() {
    let (mut ledger, mut store) = <(Ledger, Store)>::default();
    let (_, late) = ledger.begin();
    write(&mut ledger, &mut store, 3);
    store.apply(&late);
    assert_eq!(store.read(&mut ledger, 4), Ok(()));
    store.apply(&late);
    assert_eq!(store.read(&mut ledger, 4).unwrap_err(), "write 0 appears again at revision 6");
}

#[test]
fn a_missing_key_an_old_value_and_a_changed_value_are_wrong() {
    let (mut ledger, mut store) = <(Ledger, Store)>::default();
    let key = write(&mut ledger, &mut store, 1).remove(0).key;
    let first = store.pairs[&key].clone();
    write(&mut ledger, &mut store, KEYS);
    let mut with = |pair: Option<KeyValue>| {
        let mut store = store.clone();
        store.pairs.remove(&key);
        store.pairs.extend(pair.map(|pair| (key.clone(), pair)));
        store.read(&mut ledger, 0).unwrap_err()
    };
    assert_eq!(with(None), "at revision 18 the versions add up to 15");
    let old = KeyValue { version: 2, ..first };
    assert_eq!(with(Some(old.clone())), "at revision 18 it lacks the write of revision 18");
    let cut = KeyValue { value: old.value.slice(..100), ..old };
    assert_eq!(with(Some(cut)), "nobody wrote its value of revision 2");
}

#[test]
fn a_revision_is_used_again_only_after_the_operator_gave_it_up() {
    let (mut ledger, mut store) = <(Ledger, Store)>::default();
    write(&mut ledger, &mut store, 5);
    let mut backup = store.clone();
    write(&mut ledger, &mut store, 5);
    let (number, _) = ledger.begin();
    assert!(ledger.acknowledge(number, 7, ledger.newest()).is_err());
    ledger.go_back(6);
    write(&mut ledger, &mut backup, 5);
    assert_eq!(backup.read(&mut ledger, 11), Ok(()));
    assert!(store.read(&mut ledger, 11).is_err());
}
