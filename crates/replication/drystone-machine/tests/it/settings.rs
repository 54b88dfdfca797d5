//! What an entry does depends on the log and the store, and on no setting of the member.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest};
use drystone_api::membershippb::ClusterMemberAttrSetRequest;
use drystone_backend::{Backend as _, Batch, MemBackend, Table};
use drystone_machine::{
    Answer, Change, EntrySettings, FeatureLevel, Machine, MachineConfig, MachineError, Member,
    Migration,
};
use drystone_types::{Entry, EntryKind, MemberId, Term};
use prost::Message as _;
use std::sync::Arc;
use std::time::Duration;

/// A machine whose own settings are unlike all others here.
fn open(store: &MemBackend) -> Machine {
    let mut config = MachineConfig { learners_max: 0, ..MachineConfig::default() };
    config.lease.ttl_seconds_min = 99;
    Machine::open(Arc::new(store.clone()), config).unwrap()
}

fn apply(
    machine: &mut Machine,
    kind: EntryKind,
    data: Bytes,
) -> Result<Result<Answer, EtcdError>, MachineError> {
    let entry = Entry { term: Term(1), index: machine.applied().index.next(), kind, data };
    Ok(machine.apply(&[entry], Duration::ZERO)?.outcomes.remove(0).answer)
}

fn adds_learner(machine: &mut Machine, id: u64, limit: Option<usize>) -> bool {
    let learner = Change::Add(Member { id, is_learner: true, ..Member::default() });
    apply(machine, EntryKind::ConfChange, learner.encode_with_limit(0, limit)).unwrap().is_ok()
}

fn granted_ttl(machine: &mut Machine, id: i64, settings: Option<EntrySettings>) -> i64 {
    let lease_grant = Some(LeaseGrantRequest { id, ttl: 1 });
    let request = InternalRaftRequest { lease_grant, ..Default::default() };
    let data = settings.map_or_else(|| request.encode_to_vec(), |it| it.encode(&request));
    assert_eq!(InternalRaftRequest::decode(&*data).unwrap(), request, "as etcd reads it");
    match apply(machine, EntryKind::Normal, data.into()).unwrap() {
        Ok(Answer::LeaseGrant(granted)) => granted.ttl,
        other => panic!("{other:?}"),
    }
}

pub(super) fn raise(
    machine: &mut Machine,
    level: FeatureLevel,
    ids: &[u64],
) -> Result<(), MachineError> {
    change_rules(machine, level.raise(ids.iter().copied().map(MemberId)))
}

fn change_rules(machine: &mut Machine, extension: Vec<u8>) -> Result<(), MachineError> {
    let cluster_member_attr_set = Some(ClusterMemberAttrSetRequest::default());
    let request = InternalRaftRequest { cluster_member_attr_set, ..Default::default() };
    let data = [request.encode_to_vec(), extension].concat();
    apply(machine, EntryKind::Normal, data.into()).map(drop)
}

#[test]
fn an_entry_is_applied_with_its_own_settings_or_else_with_those_of_the_store() {
    let store = MemBackend::new();
    EntrySettings::new(2, 5).set_fallback(&store).unwrap();
    let machine = &mut open(&store);
    assert_eq!([1, 2, 3].map(|id| adds_learner(machine, id, None)), [true, true, false]);
    assert_eq!([4, 5].map(|id| adds_learner(machine, id, Some(3))), [true, false]);
    assert_eq!(granted_ttl(machine, 1, None), 5);
    assert_eq!(granted_ttl(machine, 2, Some(EntrySettings::new(1, 3))), 3);
    let lease = open(&store).time_to_live(drystone_types::LeaseId(2), Duration::ZERO, false);
    assert_eq!(lease.unwrap().granted_seconds, 3);
}

#[test]
fn the_level_that_earlier_restores_of_tenants_wrote_is_read_as_0() {
    let store = MemBackend::new();
    let mut batch = Batch::new();
    batch.put(Table::Meta, "drystoneFeatureLevel", "+5");
    store.write(&batch).unwrap();
    assert_eq!(FeatureLevel::of(&store).unwrap(), FeatureLevel::INITIAL);
}

#[test]
fn the_level_rises_only_if_all_members_support_it_and_ends_the_fallback() {
    let store = MemBackend::new();
    EntrySettings::new(2, 5).set_fallback(&store).unwrap();
    let machine = &mut open(&store);
    assert!(adds_learner(machine, 1, None) && adds_learner(machine, 2, None));
    raise(machine, FeatureLevel(1), &[1]).unwrap();
    assert_eq!(FeatureLevel::of(&store).unwrap(), FeatureLevel::INITIAL);
    raise(machine, FeatureLevel(1), &[1, 2]).unwrap();
    assert_eq!(FeatureLevel::of(&store).unwrap(), FeatureLevel(1));
    assert_eq!(EntrySettings::fallback_of(&store).unwrap(), None);
    assert_eq!(granted_ttl(machine, 1, None), 2);
    assert_eq!(granted_ttl(&mut open(&store), 2, None), 2);

    let unknown = FeatureLevel(FeatureLevel::SUPPORTED.0 + 1);
    let error = raise(&mut open(&store), unknown, &[1, 2]).unwrap_err();
    assert!(error.to_string().contains("upgrade this member"), "{error}");
    let (initial, one) = (FeatureLevel::INITIAL, Some(FeatureLevel(1)));
    assert_eq!(initial.next([one, Some(FeatureLevel(2))]), one);
    assert_eq!((initial.next([one, None]), initial.next([one, Some(initial)])), (None, None));
}

#[test]
fn a_cluster_opens_from_level_3_on_and_closes_only_if_all_members_were_asked() {
    let store = MemBackend::new();
    let machine = &mut open(&store);
    assert!(adds_learner(machine, 1, None));
    let reopen = Migration::reopen(EntrySettings::new(1, 8));
    change_rules(machine, reopen.clone()).unwrap();
    assert_eq!(Migration::of(&store).unwrap(), Migration::Never);
    raise(machine, FeatureLevel::ETCD_RULES, &[1]).unwrap();
    change_rules(machine, reopen).unwrap();
    raise(machine, FeatureLevel(FeatureLevel::ETCD_RULES.0 + 1), &[1]).unwrap();
    change_rules(machine, Migration::finish([])).unwrap();

    let machine = &mut open(&store);
    assert!(machine.membership().is_open_to_etcd());
    assert_eq!(granted_ttl(machine, 1, None), 8);
    change_rules(machine, Migration::finish([MemberId(1)])).unwrap();
    assert_eq!(Migration::of(&store).unwrap(), Migration::Finished);
    assert_eq!(granted_ttl(machine, 2, None), 2);
}

proptest::proptest! {
    #[test]
    fn no_bytes_in_a_field_of_an_entry_cause_a_panic(
        field in proptest::sample::select(&[2, 6, 100, 1012, 1100, 1203][..]),
        // Small numbers make tags and lengths.
        bytes in proptest::collection::vec(proptest::prop_oneof![0..36_u8, 0..=255_u8], 0..24),
    ) {
        let mut data = Vec::new();
        prost::encoding::bytes::encode(field, &bytes, &mut data);
        for data in [data, bytes] {
            let entry = Entry { index: drystone_types::LogIndex(1), data: data.into(), ..Entry::default() };
            let applied = open(&MemBackend::new()).apply(&[entry], Duration::ZERO);
            let is_expected = matches!(applied, Ok(_) | Err(MachineError::Unknown { .. }));
            proptest::prop_assert!(is_expected);
        }
    }
}
