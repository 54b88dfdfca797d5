use super::*;

/// A store that applies puts.
#[derive(Clone, Default)]
struct Store {
    /// Skipped revisions count too.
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

    /// What an online restore makes of this state at `revision`.
    fn restored_at(&self, revision: i64) -> Store {
        let mut pairs = self.pairs.clone();
        pairs.values_mut().for_each(|pair| pair.mod_revision = revision - 1);
        Store { puts: revision - 1, pairs }
    }

    fn switch(&self, ledger: &mut Ledger, previous: i64, source: i64) -> Result<(), String> {
        let pairs: Vec<KeyValue> = self.pairs.values().cloned().collect();
        ledger.switch(previous, self.puts + 1, source, &pairs).map_err(|error| error.to_string())
    }

    fn first_pair(&mut self) -> &mut KeyValue {
        self.pairs.values_mut().next().unwrap()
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

/// A ledger, with its states at the revisions 21 and 41.
fn backed_up() -> (Ledger, Store, Store) {
    let (mut ledger, mut store) = <(Ledger, Store)>::default();
    write(&mut ledger, &mut store, 20);
    let backup = store.clone();
    write(&mut ledger, &mut store, 20);
    store.read(&mut ledger, 41).unwrap();
    (ledger, backup, store)
}

#[test]
fn revisions_are_skipped_only_where_the_operator_says_so() {
    let (mut ledger, _, mut store) = backed_up();
    store.puts += 17;
    assert!(store.read(&mut ledger, 0).is_err());
    assert!(ledger.skip(41..=58).is_err());
    ledger.skip(42..=58).unwrap();
    assert_eq!(store.read(&mut ledger, 58), Ok(()));

    store.puts -= 1;
    assert_eq!(store.read(&mut ledger, 0).unwrap_err(), "it shows the skipped revision 57");
    let (number, _) = ledger.begin();
    assert!(ledger.acknowledge(number, 58, 41).is_err());
}

#[test]
fn a_restore_brings_back_exactly_its_source() {
    let error_with = |change: fn(&mut Store, KeyValue)| {
        let (mut ledger, backup, mut live) = backed_up();
        let mut restored = backup.restored_at(50);
        change(&mut restored, live.first_pair().clone());
        restored.switch(&mut ledger, 41, 21).unwrap_err()
    };
    assert_eq!(
        error_with(|it, live| it.first_pair().value = live.value),
        "write 32 is not part of revision 21"
    );
    assert_eq!(
        error_with(|it, _| it.first_pair().version = 1),
        "write 16 is restored with version 1"
    );
    assert_eq!(
        error_with(|it, _| it.first_pair().create_revision = 49),
        "write 16 is restored with another create revision"
    );
    assert_eq!(
        error_with(|it, _| drop(it.pairs.pop_first())),
        "at revision 21 the versions add up to 18"
    );
    assert_eq!(error_with(|it, _| it.puts = 40), "the revision does not move forward");
}

#[test]
fn a_read_shows_the_whole_old_state_or_the_whole_new_one() {
    let (mut ledger, backup, mut old) = backed_up();
    let mut new = backup.restored_at(50);
    new.switch(&mut ledger, 41, 21).unwrap();
    assert_eq!(ledger.newest(), 50);
    write(&mut ledger, &mut new, 3);
    assert_eq!(new.read(&mut ledger, 53), Ok(()));
    assert_eq!(old.read(&mut ledger, 0), Ok(()));

    std::mem::swap(&mut old.first_pair().value, &mut new.first_pair().value);
    assert_eq!(new.read(&mut ledger, 0).unwrap_err(), "write 32 is not part of revision 50");
    assert!(old.read(&mut ledger, 0).is_err());
}

#[test]
fn a_rollback_has_an_unacknowledged_write_only_if_a_revision_is_left_for_it() {
    for is_applied in [true, false] {
        let (mut ledger, backup, mut old) = backed_up();
        let (_, unacknowledged) = ledger.begin();
        old.apply(&unacknowledged);
        let kept = 41 + i64::from(is_applied);
        backup.restored_at(50).switch(&mut ledger, kept, 21).unwrap();

        assert_eq!(old.restored_at(60).switch(&mut ledger, 50, kept).is_ok(), is_applied);
    }
}

#[test]
fn giving_up_revisions_forgets_their_restores() {
    let (mut ledger, backup, mut old) = backed_up();
    backup.restored_at(50).switch(&mut ledger, 41, 21).unwrap();
    ledger.go_back(41);
    write(&mut ledger, &mut old, 20);
    assert_eq!(old.read(&mut ledger, 61), Ok(()));
}

#[test]
fn neither_a_rollback_nor_a_recovery_lowers_a_mod_revision() {
    let (mut ledger, backup, old) = backed_up();
    backup.restored_at(50).switch(&mut ledger, 41, 21).unwrap();
    let rolled_back = Store { puts: 59, ..old }.switch(&mut ledger, 50, 41);
    assert_eq!(rolled_back.unwrap_err(), "a mod revision falls from 49 to 34");

    for is_renumbered in [true, false] {
        let (mut ledger, survivor, _) = backed_up();
        let survivor = if is_renumbered { survivor.restored_at(90) } else { survivor };
        let pairs = Vec::from_iter(survivor.pairs.into_values());
        assert!(ledger.recover(22, 90, &pairs).is_err());
        assert_eq!(ledger.recover(15, 90, &pairs).is_ok(), is_renumbered);
    }
}
