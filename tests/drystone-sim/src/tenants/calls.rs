//! What tenants do. Each call goes to the cluster as the server would pass it on, and to the private store.

use super::checks::compacted_for;
use super::private::PrivateStore;
use super::requests::{LEASES, Requests, TTL_SECONDS};
use super::{Broken, NAMES, Script, equal};
use crate::random::Draw;
use crate::rule::ensure;
use crate::world::script::{Outcome, identity};
use drystone_api::drystonepb::{TenantCompaction, tenancy_change::Change};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{self as pb, InternalRaftRequest};
use drystone_api::raw::{RangeResponse, WatchResponse};
use drystone_machine::command::Command;
use drystone_machine::tenancy::{Tenant, ToStore as _, ToTenant as _};
use drystone_machine::{Answer, Call, convert, quota};
use drystone_member::{LazyHistory, watch_create, watch_response};
use drystone_mvcc::{Snapshot, validate};
use drystone_types::LeaseId;
use drystone_watch::{Create, Hub};
use rand::RngExt;
use std::collections::BTreeSet;
use std::time::Duration;

const ALIKE: &str = "a tenant gets the answers of a private store";

fn to_store(request: &mut Command, tenant: &Tenant) -> Result<(), EtcdError> {
    match request {
        Command::Put(it) => it.to_store(tenant),
        Command::DeleteRange(it) => it.to_store(tenant),
        Command::Txn(it) => it.to_store(tenant),
        Command::LeaseGrant(it, _) => it.to_store(tenant),
        Command::LeaseRevoke(it) => it.to_store(tenant),
        other => unreachable!("no tenant sends {other:?}"),
    }
}

fn to_tenant(mut answer: Answer, tenant: &Tenant) -> Outcome {
    match &mut answer {
        Answer::Put(response) => response.to_tenant(tenant)?,
        Answer::DeleteRange(response) => response.to_tenant(tenant)?,
        Answer::Txn(response) => response.to_tenant(tenant)?,
        Answer::LeaseGrant(response) => response.to_tenant(tenant)?,
        _ => {}
    }
    Ok(answer)
}

fn read(snapshot: &Snapshot, request: pb::RangeRequest) -> Result<RangeResponse, EtcdError> {
    let read = snapshot.range(&convert::range(request)).map(convert::range_response);
    read.map_err(|error| convert::refusal(error).unwrap_or(EtcdError::Corrupt))
}

/// What each of some watchers gets that start in the past. They share the pieces of history.
fn watch(
    snapshot: &Snapshot,
    requests: &[pb::WatchCreateRequest],
    seed: u64,
) -> Vec<Vec<WatchResponse>> {
    let response_revisions_max = if seed.is_multiple_of(2) { 3 } else { 1_000 };
    let config = drystone_watch::Config { response_revisions_max, ..Default::default() };
    let mut hub = Hub::new(config, seed, snapshot.revision(), snapshot.compacted());
    let open = |request: &pb::WatchCreateRequest| {
        let stream = hub.open_stream(Duration::ZERO);
        let floor = snapshot.floor_of(&request.key).unwrap_or(-1);
        hub.create(stream, Create { floor, ..watch_create(request.clone()) });
        stream
    };
    let streams = Vec::from_iter(requests.iter().map(open));
    let history = LazyHistory::new(|| snapshot.clone());
    while hub.catch_up(&history, 100).expect("a store in memory does not fail") {}
    let drain = |stream| {
        hub.drain(stream, usize::MAX).into_iter().map(|it| watch_response(it, None)).collect()
    };
    streams.into_iter().map(drain).collect()
}

impl Script<'_> {
    pub(super) fn requests(&mut self, name: &str) -> Requests<'_> {
        let own = self.cluster.tenant(name);
        let others = NAMES.iter().filter(|other| **other != name).map(|it| self.cluster.tenant(it));
        let of_other = |other: std::sync::Arc<Tenant>| {
            LEASES.map(|id| own.translate_lease(other.translate_lease(id)))
        };
        let leases_of_others = others.flat_map(of_other).collect();
        Requests { random: &mut self.random, revision: self.cluster.revision(), leases_of_others }
    }

    pub(super) fn private(&mut self, name: &str) -> &mut PrivateStore {
        self.private.get_mut(name).expect("the tenant was added")
    }

    pub(super) fn write(&mut self, name: &str) -> Result<(), Broken> {
        let mut requests = self.requests(name);
        let request = match requests.random.random_range(0..10) {
            0..6 => Command::Put(requests.put()),
            6 => Command::DeleteRange(requests.delete()),
            _ => {
                let txn = requests.txn(1);
                if validate::txn(&convert::txn(txn.clone()), 128).is_err() {
                    return Ok(());
                }
                Command::Txn(txn)
            }
        };
        self.call(name, &request)
    }

    pub(super) fn usage(&self, name: &str) -> drystone_mvcc::PrefixUse {
        let prefix = &self.cluster.tenant(name).prefix;
        self.cluster.machine().reader().prefix_use(prefix.as_bytes()).unwrap_or_default()
    }

    /// Fills a small quota with new keys, updates one, and deletes them again.
    pub(super) fn fill(&mut self, name: &str) -> Result<(), Broken> {
        if self.usage(name).quota_bytes > 3_000 {
            return Ok(());
        }

        let mut created = 0;
        while self.try_put(name, format!("f{created}"))? {
            created += 1;
            let usage = self.usage(name);
            ensure(usage.used_bytes <= usage.quota_bytes, "new keys get no reserve", name)?;
        }
        for _ in 0..created.min(5) {
            let is_accepted = self.try_put(name, "f0".to_owned())?;
            equal("a full tenant can update its keys", &name, is_accepted, true)?;
        }

        let all = pb::DeleteRangeRequest { key: "f".into(), range_end: "g".into(), prev_kv: false };
        self.call(name, &Command::DeleteRange(all))
    }

    /// Puts an empty value, and returns whether that was accepted.
    fn try_put(&mut self, name: &str, key: String) -> Result<bool, Broken> {
        let before = self.cluster.revision();
        self.call(name, &Command::Put(pb::PutRequest { key: key.into(), ..Default::default() }))?;
        Ok(self.cluster.revision() > before)
    }

    /// Proposes a request of a tenant, and returns what the tenant gets.
    pub(super) fn propose(&mut self, name: &str, request: &Command) -> Result<Outcome, Broken> {
        let tenant = self.cluster.tenant(name);
        let mut in_store = request.clone();
        equal(ALIKE, request, to_store(&mut in_store, &tenant), Ok(()))?;
        Ok(self.cluster.command(name, in_store)?.and_then(|it| to_tenant(it, &tenant)))
    }

    fn call(&mut self, name: &str, request: &Command) -> Result<(), Broken> {
        let tenant = self.cluster.tenant(name);
        let before = self.usage(name);
        let mut encoded = InternalRaftRequest::default();
        let _ = request.clone().put_into(&mut encoded);
        // The longest value may be kept, and a key is counted twice.
        let cost = 2 * quota::cost(&encoded) + if quota::cost(&encoded) > 0 { 1_200 } else { 0 };
        let outcome = self.propose(name, request)?;
        match outcome {
            Err(EtcdError::NoSpace) if before.live_bytes + cost > before.quota_bytes => {
                return Ok(());
            }
            Err(EtcdError::TenantLeaseLimit) => {
                let is_at_limit =
                    self.private(name).machine.leases().len() >= tenant.leases_max as usize;
                return equal("a grant is refused only at the limit", request, is_at_limit, true);
            }
            _ => {}
        }
        equal(ALIKE, request, outcome, self.private(name).apply(request.clone()))?;
        if before.used_bytes + cost > before.quota_bytes {
            self.follow_compaction(name);
        }
        Ok(())
    }

    /// Compacts the private store as far as the cluster has compacted the tenant.
    pub(super) fn follow_compaction(&mut self, name: &str) {
        let snapshot = self.cluster.snapshot();
        let compacted = compacted_for(self.cluster, name);
        self.private(name).fill_up_to(snapshot.revision());
        // It is refused if nothing was compacted.
        let _ = self.private(name).compact(compacted);
    }

    pub(super) fn read(&mut self, name: &str) -> Result<(), Broken> {
        let request = self.requests(name).range();
        let expected = read(&self.private(name).snapshot(), request.clone());
        equal(ALIKE, &request, self.read_in_cluster(name, request.clone()), expected)
    }

    pub(super) fn read_in_cluster(
        &self,
        name: &str,
        mut request: pb::RangeRequest,
    ) -> Result<RangeResponse, EtcdError> {
        let tenant = self.cluster.tenant(name);
        request.to_store(&tenant)?;
        self.cluster.machine().permit(Some(&identity(name)), &Call::Range(&request))?;
        let snapshot = self.cluster.snapshot().for_tenant(tenant.prefix.as_bytes());
        let mut response = read(&snapshot, request)?;
        response.to_tenant(&tenant).map(|()| response)
    }

    pub(super) fn watch(&mut self) -> Result<(), Broken> {
        let mut own = Vec::new();
        let mut in_store = Vec::new();
        for name in NAMES {
            let mut requests = self.requests(name);
            let mut request = pb::WatchCreateRequest {
                key: if requests.random.percent(40) { Default::default() } else { requests.key() },
                range_end: requests.end(),
                start_revision: requests.revision(),
                prev_kv: requests.random.percent(70),
                ..Default::default()
            };
            // An event exactly at a floor still has its previous pair, which a private store has dropped.
            let floor =
                self.cluster.snapshot().floor_of(self.cluster.tenant(name).prefix.as_bytes());
            request.prev_kv &= floor != Some(request.start_revision);
            own.push(request.clone());
            equal(ALIKE, &name, request.to_store(&self.cluster.tenant(name)), Ok(()))?;
            in_store.push(request);
        }
        let responses = watch(&self.cluster.snapshot(), &in_store, self.random.random());
        for ((name, request), mut responses) in NAMES.into_iter().zip(own).zip(responses) {
            let tenant = self.cluster.tenant(name);
            let translated = responses.iter_mut().try_for_each(|it| it.to_tenant(&tenant));
            let private = watch(&self.private(name).snapshot(), std::slice::from_ref(&request), 1);
            // Events may be divided otherwise. A watcher that the store's compaction ends is told that revision, and
            // then learns of the later one of its prefix.
            let outline = |all: &[WatchResponse]| {
                let events = Vec::from_iter(all.iter().flat_map(|it| it.events.clone()));
                (
                    events,
                    all.iter().any(|it| it.compact_revision > 0),
                    all.iter().any(|it| it.canceled),
                )
            };
            equal(
                ALIKE,
                &request,
                translated.map(|()| outline(&responses)),
                Ok(outline(&private[0])),
            )?;
        }
        Ok(())
    }

    pub(super) fn use_lease(&mut self, name: &str) -> Result<(), Broken> {
        let id = self.requests(name).lease();
        let grant = pb::LeaseGrantRequest { id: self.random.pick(&LEASES), ttl: TTL_SECONDS };
        let request = match self.random.percent(60) {
            true => Command::LeaseGrant(grant, None),
            false => Command::LeaseRevoke(pb::LeaseRevokeRequest { id }),
        };
        self.call(name, &request)?;

        let (tenant, machine) = (self.cluster.tenant(name), self.cluster.machine());
        let own = BTreeSet::from_iter(self.private[name].machine.leases().iter().map(|id| id.0));
        equal(ALIKE, &"all leases", &machine.leases_of(&tenant).into_keys().collect(), &own)?;
        let exists = machine.is_lease_of(&tenant, LeaseId(tenant.translate_lease(id)));
        equal(ALIKE, &("whether a lease exists", id), exists, own.contains(&id))
    }

    pub(super) fn compact(&mut self, name: &str) -> Result<(), Broken> {
        let revision = self.requests(name).revision();
        let tenant_id = self.cluster.tenant(name).id.cast_unsigned();
        let change = Change::CompactTenant(TenantCompaction { tenant_id, revision });
        let outcome = self.cluster.change(name, change)?;
        equal(ALIKE, &("a compaction", revision), outcome, self.private(name).compact(revision))
    }
}
