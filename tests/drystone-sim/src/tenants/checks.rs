//! What must hold for a cluster with tenants, whatever their requests were.

use crate::checkers::replay::State;
use crate::rule::{Broken, ensure, equal, failed};
use crate::world::World;
use crate::world::tasks::GRACE;
use drystone_backend::own::{meta_records, records};
use drystone_backend::{Backend, Batch, MemBackend, Table};
use drystone_machine::command::{ClusterChange, Command, Proposal, TenancyChange};
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::{EntrySettings, Machine, MachineConfig};
use drystone_mvcc::{KeyValue, Store};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The oldest revision that a tenant can read.
pub(super) fn compacted_for(cluster: &World, name: &str) -> i64 {
    let tenant = cluster.tenant(name);
    cluster.snapshot().for_tenant(tenant.prefix.as_bytes()).compacted_in(&tenant.range())
}

/// Leaders remove the history that tenants have compacted, but only after the grace period.
pub(super) fn grace(cluster: &mut World) -> Result<(), Broken> {
    cluster.calm();
    cluster.wait_for("compacted history is removed", |it| {
        it.machine().auth().tenants().all(|tenant| {
            it.snapshot().compacted_in(&tenant.range()) == compacted_for(it, &tenant.name)
        })
    })?;

    let mut requested_at = BTreeMap::new();
    for (before, record) in cluster.log().iter().zip(&cluster.log()[1..]) {
        let Proposal { id, caller, command } = Proposal::decode(&record.entry).map_err(failed)?;
        let Command::Tenancy(TenancyChange::CompactTenant(it)) = command else { continue };
        let first = *requested_at.entry((it.tenant_id, it.revision)).or_insert(record.at);
        if id == 0 {
            // A member's clock may be fast.
            let age = Duration::from_micros(record.at - first);
            ensure(age > GRACE * 4 / 5, "root keeps compacted history for the grace period", it)?;
        } else if caller.is_some_and(|it| it.user != "root") {
            let rule = "a tenant's compaction takes no history from root";
            equal(rule, &it, record.state.compacted, before.state.compacted)?;
        }
    }
    Ok(())
}

/// Compares each count with the records that a complete sweep leaves. `quotas` is the sum of those of the tenants.
pub(super) fn counts(cluster: &World, quotas: u64) -> Result<(), Broken> {
    let machine = cluster.machine();
    let backend = &**machine.backend();
    let of_others = sum_of_records(backend, |key| !key.starts_with(b"/t/"))?;
    if machine.live_bytes() > with_reserve(quotas) + of_others {
        let text = format!("{} bytes count, with quotas of {quotas}", machine.live_bytes());
        return Err(("tenants within their quotas do not fill the cluster", text));
    }

    let swept = cluster.copy_store()?;
    let mut store = Store::open(swept.clone(), Default::default()).map_err(failed)?;
    let mut batch = Batch::new();
    store.sweep_prefixes(&mut batch);
    swept.write(&batch).map_err(failed)?;
    store.publish();
    while let Some(batch) = store.sweep(1_000).map_err(failed)? {
        swept.write(&batch).map_err(failed)?;
    }
    equal("a sweep leaves nothing uncounted", &(), store.counted_bytes(), store.live_bytes())?;
    for exact in store.reader().prefix_uses() {
        let live = machine.reader().prefix_use(&exact.prefix).map(|it| it.live_bytes);
        equal("a count does not depend on restarts", &exact, live, Some(exact.live_bytes))?;
        let all = drystone_mvcc::RangeQuery::new(drystone_types::KeyRange::prefix(&exact.prefix));
        let pairs = store.reader().snapshot().range(&all).map_err(failed)?.kvs;
        let keys = pairs.iter().filter_map(|pair| Some(KeyValue::decode(pair).ok()?.key));
        // The record of a tombstone has 18 bytes, and its short key with a tag and a length.
        let tombstones: u64 = keys.map(|key| 20 + key.len() as u64).sum();
        let stored = sum_of_records(&*swept, |key| key.starts_with(&exact.prefix))?;
        equal("a quota counts what is kept", &exact, exact.used_bytes, stored + tombstones)?;
        if exact.prefix.starts_with(b"/t/") && exact.used_bytes > with_reserve(exact.quota_bytes) {
            return Err(("no tenant is above its quota and reserve", format!("{exact:?}")));
        }
    }
    Ok(())
}

pub(crate) fn offline_restore(cluster: &World) -> Result<(), Broken> {
    let backend = MemBackend::new();
    drystone_snapshot::restore(&*cluster.copy_store()?, &backend, &Default::default(), |_| {})
        .map_err(failed)?;
    let restored = Machine::open(Arc::new(backend), MachineConfig::default()).map_err(failed)?;

    let state = |it: &Machine| {
        let State { keys, auth, quotas, .. } = State::of(it)?;
        let leases = Vec::from_iter(auth.tenants().map(|tenant| it.leases_of(tenant)));
        Ok((it.reader().snapshot().hash_kv(0).map_err(failed)?, keys, auth, quotas, leases))
    };
    let rule = "a restored cluster has the same keys, quotas and tenants";
    equal(rule, &(), state(&restored)?, state(cluster.machine())?)
}

pub(super) fn reopening(cluster: &mut World) -> Result<(), Broken> {
    let rule = "a cluster opens to etcd only without quotas and tenants";
    let hash = cluster.snapshot().hash_kv(0).map_err(failed)?;
    let fallback = EntrySettings::default();
    for discards in [false, true] {
        let reopen = ClusterChange::ReopenMigration { fallback, discards_tenancy: discards };
        cluster
            .command("root", Command::Publish(Default::default(), vec![reopen]))?
            .map_err(failed)?;
        equal(rule, &(), cluster.machine().membership().is_open_to_etcd(), discards)?;
    }

    for kind in ["drystoneTenancy", "drystoneCompactRev", "drystoneCompactFloor"] {
        let left = meta_records(&**cluster.machine().backend(), kind.as_bytes()).map_err(failed)?;
        equal(rule, &kind, left, Vec::new())?;
    }
    equal(rule, &(), cluster.snapshot().hash_kv(0).map_err(failed)?, hash)
}

/// Small updates may exceed a quota by a tenth.
fn with_reserve(quota: u64) -> u64 {
    quota.saturating_add(quota / 10)
}

fn sum_of_records(backend: &dyn Backend, is_wanted: impl Fn(&[u8]) -> bool) -> Result<u64, Broken> {
    let mut all = records(backend, Table::Key, b"").map_err(failed)?;
    all.retain(|(_, pair)| KeyValue::decode(pair).is_ok_and(|pair| is_wanted(&pair.key)));
    Ok(all.iter().map(|(at, pair)| (at.len() + pair.len()) as u64).sum())
}
