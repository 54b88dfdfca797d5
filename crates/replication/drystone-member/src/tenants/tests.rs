use super::*;
use drystone_api::drystonepb::TenantCompaction;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{Step, Write, step::Action};
use drystone_backend::{Backend as _, Batch, MemBackend};
use drystone_machine::Auth;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Phase, Tenant, TenantState, Transfer};
use drystone_mvcc::{NoLeases, PrefixQuota, Put, Store};
use drystone_types::Quota;
use std::sync::Arc;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

fn tenant(id: i64) -> Tenant {
    Tenant { name: id.to_string(), prefix: format!("{id}/"), id, ..Tenant::default() }
}

fn quota() -> Quota {
    Quota { bytes: Some(100_000), warning_percent: 0 }
}

/// Tenants 1 to 3 have that many old versions of 2 KB. The first has compacted itself, and the third is frozen.
fn cluster() -> (Auth, Store) {
    let backend = MemBackend::new();
    let mut store = Store::open(Arc::new(backend.clone()), Default::default()).unwrap();
    let mut auth = Auth::default();
    let out = &mut Batch::new();
    for id in 1..=3 {
        auth.set_tenant(out, Tenant { state: TenantState::Active.frozen(id == 3), ..tenant(id) });
        store.set_quota(
            out,
            PrefixQuota { prefix: tenant(id).prefix.into(), bytes: 1 << 20, is_per_folder: false },
        );
        for _ in 0..=id {
            store.put(out, &Put::new(format!("{id}/key"), vec![0; 2_000]), &NoLeases).unwrap();
        }
    }

    store.raise_floor(out, b"1/", 2).unwrap();
    backend.write(out).unwrap();
    store.publish();
    (auth, store)
}

#[test]
fn compacted_history_is_removed_by_the_leader_after_a_whole_period() {
    let (auth, store) = cluster();
    let mut grace = Grace::new(300 * SECOND);
    let mut turn = |second: u32, leads| grace.turn(second * SECOND, &auth, &store.reader(), leads);
    let due = Some(TenantCompaction { tenant_id: 1, revision: 2 });

    assert_eq!([turn(0, true), turn(299, true), turn(300, false)], [None; 3]);
    assert_eq!(turn(600, true), due, "a new leader does not start over");
    assert_eq!([turn(601, true), turn(901, true)], [None, due], "a lost proposal is repeated");
    assert!(grace.pause(901 * SECOND) < SECOND);
}

#[test]
fn a_full_cluster_takes_readable_history_last_and_only_if_that_helps() {
    let (auth, store) = cluster();
    let compacted = |cost, sizes: &[u64]| {
        let mut reclaim = Reclaim::new(quota(), cost);
        let turns = sizes.iter().map_while(|size| reclaim.turn(&auth, &store.reader(), *size));
        Vec::from_iter(turns.map(|it| (it.tenant_id, it.revision)))
    };

    assert_eq!(compacted(100, &[99_000]), []);
    assert_eq!(compacted(100, &[100_000, 99_000]), [(1, 2)]);
    assert_eq!(compacted(100, &[100_000, 100_000, 94_000]), [(1, 2), (2, 10)]);
    assert_eq!(compacted(100, &[100_000, 100_000, 98_000, 97_000]), [(1, 2), (2, 10), (1, 10)]);
    assert_eq!(compacted(8_000, &[100_000; 2]), [(1, 2)]);
}

#[test]
fn a_hold_ends_at_the_deadline_that_the_leader_noted_as_a_follower() {
    let mut holds = Holds::default();
    let mut turn = |second: u32, id, leads| {
        let mut auth = Auth::default();
        let transfer = Some(Transfer { id, phase: Phase::Held { seconds: 10 } });
        auth.set_tenant(&mut Batch::new(), Tenant { transfer, ..tenant(1) });
        holds.turn(second * SECOND, &auth, leads).pop().map(|step| step.transfer_id)
    };

    assert_eq!([turn(0, 7, false), turn(9, 7, true), turn(10, 7, false)], [None; 3]);
    assert_eq!([turn(10, 7, true), turn(11, 7, true)], [Some(7); 2]);
    assert_eq!(turn(12, 8, true), None, "another hold has its own deadline");

    assert!(holds.pause().is_some());
    holds.turn(13 * SECOND, &Auth::default(), true);
    assert_eq!(holds.pause(), None);
}

/// Makes the second tenant one that is being restored.
fn begin_restore(auth: &mut Auth) {
    let transfer = Some(Transfer { id: 7, phase: Phase::Restoring });
    let state = TenantState::Active.incomplete(7);
    auth.set_tenant(&mut Batch::new(), Tenant { state, transfer, ..tenant(2) });
}

fn step(action: Action) -> Step {
    Step { name: "2".to_owned(), action: Some(action), ..Step::default() }
}

/// Writes values of these sizes, and deletes the keys that have none.
fn write(pairs: &[(&'static str, Option<usize>)]) -> Step {
    let pair = |&(key, size): &(&'static str, Option<usize>)| KeyValue {
        key: key.into(),
        value: vec![0; size.unwrap_or(0)].into(),
        version: size.is_some().into(),
        ..KeyValue::default()
    };
    step(Action::Write(Write { pairs: pairs.iter().map(pair).collect(), ..Write::default() }))
}

#[test]
fn the_history_that_a_restore_leaves_behind_does_not_stop_other_tenants() {
    let (mut auth, store) = cluster();
    begin_restore(&mut auth);

    let mut reclaim = Reclaim::new(quota(), 3_000);
    let turns = [(); 2].map(|()| reclaim.turn(&auth, &store.reader(), 100_000));
    assert_eq!(turns[1], Some(TenantCompaction { tenant_id: 2, revision: 10 }));
}

#[test]
fn a_transfer_gives_up_its_own_history_only_in_a_full_cluster() {
    let (mut auth, _) = cluster();
    begin_restore(&mut auth);
    let compaction = TenantCompaction { tenant_id: 2, revision: 10 };

    for (step, live_bytes, has_alarm, compacts) in [
        (write(&[("key", Some(500))]), 98_000, false, false),
        (write(&[("key", Some(500))]), 98_600, false, true),
        (write(&[("key", None)]), 200_000, true, false),
        (step(Action::Finish(0)), 95_000, false, false),
        (step(Action::Finish(0)), 95_000, true, true),
        (step(Action::Finish(0)), 99_500, false, true),
    ] {
        let room =
            room_for_step(&step, &auth, 10, Fullness { quota: quota(), live_bytes, has_alarm });
        assert_eq!(room, compacts.then_some(compaction), "{step:?} at {live_bytes}");
    }
}

#[test]
fn a_step_needs_room_only_for_what_it_adds_to_the_live_keys() {
    let (auth, store) = cluster();
    for (step, expected) in [
        (write(&[("key", None)]), 0),
        (write(&[("key", Some(2_000))]), 0),
        (write(&[("key", Some(2_100))]), 100),
        (write(&[("new", Some(100))]), 105),
        (write(&[("key", None), ("new", Some(2_500))]), 500),
    ] {
        assert_eq!(growth_of_step(&step, &auth, &store.reader().snapshot()), expected);
    }
}
