//! What is tried once the transfers are over, because it disturbs the tenant for good.

use crate::rule::{Broken, ensure, equal, failed};
use crate::world::World;
use crate::world::survey::Admin;
use drystone_admin::restore::{Restore, switch};
use drystone_admin::source::Source;
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{RestoreStep, Switch};
use drystone_api::drystonepb::{Tenant, TenantSettings, tenancy_change::Change};
use drystone_api::etcdserverpb::{DeleteRangeRequest, PutRequest};
use drystone_backend::Table;
use drystone_backend::own::records;
use drystone_machine::EntrySettings;
use drystone_machine::command::{ClusterChange, Command};
use drystone_mvcc::KeyValue;
use drystone_mvcc::breaks::Search;
use drystone_mvcc::scope::Scoped;
use drystone_types::{KeyRange, Revision};
use futures::FutureExt as _;
use std::cell::RefCell;
use std::collections::BTreeMap;

pub(super) fn new_tenant_gets_no_old_keys(cluster: &mut World) -> Result<(), Broken> {
    let key = bytes::Bytes::from("/heir/secret");
    cluster.commit("root", Command::Put(PutRequest { key: key.clone(), ..Default::default() }))?;
    let source = &Source::open(cluster.copy_store()?, "snapshot", |_| {}).map_err(failed)?;
    let delete = DeleteRangeRequest { key: key.clone(), ..Default::default() };
    cluster.commit("root", Command::DeleteRange(delete))?;

    let tenant =
        Tenant { name: "heir".into(), prefix: "/heir/".into(), id: 1, ..Tenant::default() };
    let settings = TenantSettings { tenant: Some(tenant), quota_bytes: 1_000 };
    cluster.change("root", Change::AddTenant(settings))?.map_err(failed)?;

    let state = &cluster.machine().restores().clone();
    let admin = &Admin(RefCell::new(&mut *cluster));
    let command = async {
        Restore { source, state }.stage(admin, 2, 100_000, 0).await?;
        switch(admin, 2, Switch { keeps_users: true, ..Switch::default() }).await
    };
    command.now_or_never().expect("nothing waits").map_err(failed)?;

    let found = cluster.snapshot().live_revisions(&KeyRange::prefix(&key), Revision::default(), 1);
    equal("a tenant gets no keys from before it existed", &(), found, Vec::new())
}

const SAME_NUMBERS: &str = "etcd derives the same numbers from the history";

pub(super) fn return_to_etcd(cluster: &mut World) -> Result<(), Broken> {
    check_export(cluster)?;
    for kept in cluster.machine().restores().kept.clone() {
        let drop = RestoreStep { id: 0, action: Some(Action::Drop(kept.revision)) };
        cluster.restore_step(&drop).map_err(failed)?;
    }
    let reopen = ClusterChange::ReopenMigration {
        fallback: EntrySettings::default(),
        discards_tenancy: true,
    };
    cluster.commit("root", Command::Publish(Default::default(), vec![reopen]))?;

    // An etcd member must be compacted exactly as far as the others.
    let compacted_at = check_export(cluster)?;
    ensure(compacted_at <= cluster.snapshot().compacted(), SAME_NUMBERS, "the compaction")
}

/// etcd takes a key's numbers from its oldest record, and counts on from there. Returns the revision at which an export
/// has to be compacted for that, or -1.
fn check_export(cluster: &mut World) -> Result<i64, Broken> {
    let store = Scoped::live(cluster.copy_store()?).map_err(failed)?;
    let all = records(&store, Table::Key, b"").map_err(failed)?;
    let mut search = Search::begin(&store).map_err(failed)?;
    for (at, record) in &all {
        search.add(at, record);
    }
    let breaks = search.finish(&store).map_err(failed)?;

    let mut numbers = BTreeMap::new();
    for (at, record) in all {
        let (revision, is_tombstone) = Revision::from_key(&at).expect("it is a revision");
        let pair = KeyValue::decode(&record).map_err(failed)?;
        if breaks.hides(&at, &record) || pair.key.is_empty() {
            continue;
        }

        let stored = (!is_tombstone).then_some((pair.create_revision, pair.version));
        if let (Some(before), Some(stored)) = (numbers.insert(pair.key.clone(), stored), stored) {
            let counted =
                before.map_or((revision.main, 1), |(create, version)| (create, version + 1));
            equal(SAME_NUMBERS, &pair, counted, stored)?;
        }
    }
    Ok(breaks.newest().unwrap_or(-1))
}
