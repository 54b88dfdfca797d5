//! Each promise, kept and broken.

use bytes::Bytes;
use drystone_api::etcdserverpb::{self as pb, request_op::Request};
use drystone_api::mvccpb::KeyValue;
use drystone_judge::Violation;
use drystone_judge::promises::{
    Access, Account, Accounts, Census, Election, EtcdView, Home, Ledger, Lock,
};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone)]
struct Store(i64, BTreeMap<Bytes, KeyValue>);

fn rule<T>(checked: Result<T, Violation>) -> &'static str {
    checked.map_or_else(|violation| violation.rule, |_| "kept")
}

impl Store {
    fn apply(&mut self, ops: Vec<pb::RequestOp>) {
        self.0 += 1;
        for op in ops {
            let Some(Request::RequestPut(put)) = op.request else { continue };
            let pair = self.1.entry(put.key.clone()).or_default();
            (pair.key, pair.value, pair.mod_revision) = (put.key, put.value, self.0);
            pair.version += 1;
        }
    }

    fn write(&mut self, ledger: &mut Ledger) -> &'static str {
        let (id, txn) = ledger.begin();
        self.apply(txn.success);
        let header = Some(pb::ResponseHeader { revision: self.0, ..Default::default() });
        let response = pb::TxnResponse { header, succeeded: true, responses: Vec::new() };
        rule(ledger.acknowledge(id, &response, ledger.newest().0))
    }

    fn pairs(&self) -> Vec<KeyValue> {
        self.1.values().cloned().collect()
    }

    fn read(&self, ledger: &mut Ledger) -> &'static str {
        rule(ledger.read(self.0, &self.pairs(), 1))
    }

    fn restored_at(&self, revision: i64) -> Store {
        let mut pairs = self.1.clone();
        pairs.values_mut().for_each(|pair| pair.mod_revision = revision);
        Store(revision, pairs)
    }
}

/// A ledger, with its states at the revisions 21 and 41.
fn backed_up() -> (Ledger, Store, Store) {
    let (mut ledger, mut store) = (Ledger::new("a"), Store(1, BTreeMap::new()));
    let [backup, live] = [(); 2].map(|()| {
        (0..20).for_each(|_| assert_eq!(store.write(&mut ledger), "kept"));
        assert_eq!(store.read(&mut ledger), "kept");
        store.clone()
    });
    (ledger, backup, live)
}

#[test]
fn an_old_state_may_only_be_read_as_old_until_the_ledger_is_rewound() {
    let (mut ledger, mut backup, live) = backed_up();
    assert_eq!(backup.read(&mut ledger), "kept");
    assert_eq!(rule(ledger.read(21, &backup.pairs(), 41)), "writes-stay");
    assert_eq!(rule(ledger.read_copy(&backup.pairs(), &(22..=41))), "writes-stay");
    assert_eq!(backup.clone().write(&mut ledger), "one-history");

    let head = ledger.read_copy(&backup.pairs(), &(21..=21)).unwrap();
    ledger.rewind(21, head);
    assert_eq!([backup.write(&mut ledger), live.read(&mut ledger)], ["kept", "writes-stay"]);
}

#[test]
fn every_part_of_a_state_is_checked() {
    let changes: [fn(&mut Vec<KeyValue>, KeyValue); 6] = [
        |pairs, _| pairs.clear(),
        |pairs, _| drop(pairs.remove(0)),
        |pairs, old| pairs[0].value = old.value,
        |pairs, _| pairs[0].value.truncate(100),
        |pairs, _| pairs[0].version += 1,
        |pairs, _| pairs[0].create_revision += 1,
    ];
    for change in changes {
        let (mut ledger, backup, live) = backed_up();
        let mut pairs = live.pairs();
        change(&mut pairs, backup.pairs().remove(0));
        assert_eq!(rule(ledger.read(41, &pairs, 1)), "writes-stay");
    }
}

#[test]
fn a_write_without_a_response_may_be_applied_but_only_once() {
    let (mut ledger, _, mut live) = backed_up();
    let (_, txn) = ledger.begin();
    live.apply(txn.success);
    assert_eq!(live.read(&mut ledger), "kept");
    live.apply(txn.failure);
    assert_eq!(live.read(&mut ledger), "writes-stay");
}

#[test]
fn only_the_announced_state_comes_back_and_with_new_mod_revisions() {
    let (mut ledger, backup, live) = backed_up();
    let restored = backup.restored_at(50);
    ledger.announce(22..=30);
    assert_eq!(restored.read(&mut ledger), "writes-stay");
    assert_eq!(rule(ledger.conclude(1..=1)), "honest-commands");

    ledger.announce(21..=21);
    assert_eq!(restored.read(&mut ledger), "kept");
    assert_eq!(rule(ledger.conclude(1..=1)), "kept");
    assert_eq!(live.restored_at(60).read(&mut ledger), "writes-stay");

    ledger.announce(41..=41);
    assert_eq!(Store(60, live.1).read(&mut ledger), "mod-revisions-rise");
    assert_eq!(rule(ledger.conclude(0..=0)), "honest-commands");
}

#[test]
fn a_restored_key_is_newer_than_every_read_of_the_value_that_it_replaces() {
    let cases = [(50, false, "mod-revisions-rise"), (50, true, "kept"), (61, false, "kept")];
    for (mod_revision, is_large, expected) in cases {
        let (mut ledger, backup, live) = backed_up();
        ledger.mod_revisions.may_lag = is_large;
        ledger.announce(21..=21);
        assert_eq!(Store(60, live.1).read(&mut ledger), "kept");
        assert_eq!(Store(61, backup.restored_at(mod_revision).1).read(&mut ledger), expected);
    }
}

fn shop(id: u64, authors: &[u64]) -> Census {
    let account = Account { id, authors: authors.iter().copied().collect() };
    Census { tenants: [("shop".to_owned(), account)].into(), ..Census::default() }
}

fn alice(access: &[Access]) -> Census {
    let users = [("alice".to_owned(), access.iter().copied().collect())].into();
    Census { users, ..Census::default() }
}

#[test]
fn a_certificate_does_not_read_the_keys_of_its_namesake() {
    let checked = |before: Census, after| rule(before.check_tenants(&after));
    assert_eq!(checked(shop(2, &[2]), shop(2, &[2])), "kept");
    assert_eq!(checked(shop(2, &[2]), shop(2, &[1])), "tenants-apart");
    assert_eq!(checked(shop(2, &[2]), shop(1, &[1])), "tenants-apart");
    assert_eq!(checked(Census::default(), shop(1, &[1])), "kept");
    assert_eq!(checked(Census::default(), shop(1, &[2])), "tenants-apart");
}

#[test]
fn revoked_access_returns_only_with_the_accounts() {
    let current = Access::Password("new");
    for before in [Census::default(), alice(&[current])] {
        assert_eq!(rule(before.check_access(&alice(&[]), Accounts::Kept)), "kept");

        for revoked in [Access::Password("old"), Access::Key("secret")] {
            let checked = [Accounts::Kept, Accounts::Restored]
                .map(|accounts| rule(before.check_access(&alice(&[revoked]), accounts)));
            assert_eq!(checked, ["revoked-stays-revoked", "kept"]);
        }
    }
}

#[test]
fn kept_accounts_do_not_change_and_no_restore_takes_a_tenant_away() {
    let before = shop(2, &[2]);
    let with_user = Census { users: alice(&[]).users, ..before.clone() };
    for (after, expected) in [
        (before.clone(), ["kept", "kept"]),
        (with_user, ["honest-commands", "kept"]),
        (shop(2, &[]), ["honest-commands"; 2]),
        (Census::default(), ["honest-commands"; 2]),
    ] {
        let checked = [Accounts::Kept, Accounts::Restored]
            .map(|accounts| rule(before.check_plan(&after, accounts, "shop")));
        assert_eq!(checked, expected, "{after:?}");
    }
}

#[test]
fn a_plan_names_everyone_who_gains_access() {
    for after in [shop(1, &[1]), alice(&[Access::Key("secret")])] {
        let checked = ["alice and shop return", "the accounts return\nalice and shop are deleted"]
            .map(|plan| rule(Census::default().check_plan(&after, Accounts::Restored, plan)));
        assert_eq!(checked, ["kept", "honest-commands"], "{after:?}");
    }
}

#[test]
fn a_rollback_asks_before_it_discards_a_purged_tenant() {
    let checked = [shop(1, &[1]), shop(2, &[2]), Census::default()]
        .map(|now| rule(now.check_unasked_rollback(&shop(1, &[1]))));
    assert_eq!(checked, ["kept", "honest-commands", "honest-commands"]);
}

fn record(create_revision: i64, mod_revision: i64, version: i64) -> KeyValue {
    KeyValue { key: "k".into(), create_revision, mod_revision, version, ..Default::default() }
}

#[test]
fn etcd_counts_versions_from_the_first_record_of_a_key() {
    for (is_deleted, next, expected) in [
        (false, record(2, 9, 6), "kept"),
        (false, record(2, 9, 3), "etcd-agrees"),
        (false, record(3, 9, 6), "etcd-agrees"),
        (true, record(9, 9, 1), "kept"),
        (true, record(2, 9, 5), "etcd-agrees"),
    ] {
        let mut view = EtcdView::default();
        view.put(7, record(2, 7, 5));
        if is_deleted {
            view.delete("k".into());
        }
        view.put(9, next.clone());
        assert_eq!(rule(view.check()), expected, "{next:?}");
    }
}

#[test]
fn etcd_serves_the_keys_that_the_cluster_served() {
    let mut view = EtcdView::default();
    view.put(7, record(2, 7, 5));
    view.put(8, KeyValue::default());
    let served = [&[record(2, 7, 5)][..], &[record(2, 8, 5)], &[]];
    assert_eq!(served.map(|it| rule(view.compare(it))), ["kept", "etcd-agrees", "etcd-agrees"]);

    view.delete("k".into());
    assert_eq!(served.map(|it| rule(view.compare(it))), ["etcd-agrees", "etcd-agrees", "kept"]);
}

#[test]
fn a_standby_leads_only_after_the_term_of_the_leader() {
    let at = Duration::from_secs;
    let cases = [(false, 5, "kept"), (false, 4, "one-lock-holder"), (true, 4, "kept")];
    for (has_resigned, start, expected) in cases {
        let mut election = Election::default();
        election.lead(0, at(1)..at(5)).unwrap();
        if has_resigned {
            election.resign(0);
        }
        assert_eq!(rule(election.lead(1, at(start)..at(9))), expected);
    }
}

#[test]
fn an_offline_restore_keeps_mod_revisions() {
    let (mut ledger, backup, _) = backed_up();
    ledger.rewind(22, 20);
    assert_eq!(backup.restored_at(22).read(&mut ledger), "mod-revisions-rise");
}

#[test]
fn a_watcher_misses_no_write() {
    let (mut ledger, backup, _) = backed_up();
    let head = backup.pairs().pop().unwrap();
    assert_eq!([19, 18].map(|last| rule(ledger.event(last, &head))), ["kept", "writes-stay"]);
}

#[test]
fn an_earlier_holder_must_learn_that_its_lease_has_ended() {
    let at = Duration::from_secs;
    for (ttl, is_announced, is_kept) in [(9, true, false), (0, true, true), (0, false, false)] {
        let mut lock = Lock::default();
        for (lease, now) in [(1, 1), (2, 3)] {
            lock.acquire(lease, at(now));
            lock.renew(lease, at(9), at(now + 1)..at(now + 2)).unwrap();
        }
        if is_announced {
            lock.announce_expiry();
        }
        assert_eq!(lock.renew(1, at(ttl), at(6)..at(7)).is_ok(), is_kept);
    }
}

#[test]
fn the_source_of_a_move_stops_before_the_target_starts() {
    let at = Duration::from_secs;
    let mut home = Home::default();
    assert_eq!(rule(home.served(1, at(1)..at(2))), "one-tenant-home");
    home.destination = 1;
    let calls = [(0, 3, 4), (1, 5, 7), (0, 6, 8), (0, 8, 9)];
    let served = calls.map(|(cluster, from, to)| home.served(cluster, at(from)..at(to)).is_ok());
    assert_eq!(served, [true, true, true, false]);
}
