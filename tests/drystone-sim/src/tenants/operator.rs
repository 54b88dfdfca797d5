//! What the operator does.

use super::private::PrivateStore;
use super::requests::LEASES;
use super::{Broken, World, equal};
use crate::random::Draw;
use drystone_api::drystonepb::{self as own, TenantImport, TenantName, tenancy_change::Change};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{self as pb, InternalRaftRequest};
use rand::Rng;

const QUOTAS: [u64; 3] = [1_200, 3_000, 20_000];

fn named(name: &str) -> TenantName {
    TenantName { name: name.to_owned() }
}

fn all_keys() -> pb::RangeRequest {
    pb::RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() }
}

impl World {
    fn must(&mut self, change: Change) -> Result<(), Broken> {
        let outcome = self.cluster.change("root", change.clone())?;
        equal("a change that is possible succeeds", &change, outcome.map(drop), Ok(()))
    }

    fn settings(&mut self, name: &str, of_prefix: &'static str) -> own::TenantSettings {
        let quota_bytes = self.random.pick(&QUOTAS);
        self.quotas
            .entry(of_prefix)
            .and_modify(|it| *it = quota_bytes.max(*it))
            .or_insert(quota_bytes);
        let tenant = own::Tenant {
            name: name.to_owned(),
            prefix: format!("/t/{of_prefix}/"),
            id: self.random.random_range(1..1 << 63),
            max_leases: self.random.pick(&[0, 2]),
            ..Default::default()
        };
        own::TenantSettings { tenant: Some(tenant), quota_bytes }
    }

    pub(super) fn add_tenant(&mut self, name: &'static str) -> Result<(), Broken> {
        let settings = self.settings(name, name);
        self.must(Change::AddTenant(settings))?;
        self.private.insert(name, PrivateStore::new());
        self.follow_compaction(name);

        let settings = self.settings("intruder", name);
        let outcome = self.cluster.change("root", Change::AddTenant(settings))?;
        equal("no two tenants have one prefix", &name, outcome, Err(EtcdError::TenancyChanged))?;
        let outcome = self.cluster.change(name, Change::FreezeTenant(named(name)))?;
        equal("only root changes tenants", &name, outcome, Err(EtcdError::PermissionDenied))
    }

    /// It is refused if the tenant's live data does not fit. History that does not fit is compacted.
    pub(super) fn change_limits(&mut self, name: &'static str) -> Result<(), Broken> {
        let settings = self.settings(name, name);
        let prefix = self.cluster.tenant(name).prefix.clone();
        let before = self.cluster.machine().reader().prefix_use(prefix.as_bytes());
        let is_exceeded = before.is_some_and(|it| it.used_bytes > settings.quota_bytes);
        if self.cluster.change("root", Change::UpdateTenant(settings))?.is_ok() && is_exceeded {
            self.follow_compaction(name);
        }
        Ok(())
    }

    pub(super) fn end_grace(&mut self, name: &str) -> Result<(), Broken> {
        let tenant = self.cluster.tenant(name);
        let Some(revision) = self.cluster.snapshot(0).floor_of(tenant.prefix.as_bytes()) else {
            return Ok(());
        };
        let tenant_id = tenant.id.cast_unsigned();
        self.must(Change::CompactTenant(own::TenantCompaction { tenant_id, revision }))?;

        let compacted = self.cluster.snapshot(0).compacted_in(&tenant.range());
        equal("root's compaction of a tenant removes its history", &name, compacted, revision)
    }

    pub(super) fn compact_all(&mut self) -> Result<(), Broken> {
        let revision = self.requests("a").revision();
        let compaction = Some(pb::CompactionRequest { revision, physical: false });
        let request = InternalRaftRequest { compaction, ..Default::default() };
        if self.cluster.propose("root", request, &[])?.is_ok() {
            // It is refused for a tenant that is compacted further.
            self.private.values_mut().for_each(|private| drop(private.compact(revision)));
        }
        Ok(())
    }

    /// Members must agree on the results, and the counts are checked. Many changes overlap, and are refused.
    pub(super) fn use_folders(&mut self) -> Result<(), Broken> {
        let prefix = self.random.pick(&["/f/", "/f/", "/f/x/", "/f/y/", "/"]).into();
        let mut request = InternalRaftRequest::default();
        let key = self.random.pick(&["/f/x/1", "/f/x/2", "/f/y/1", "/f/1"]).into();
        match self.random.random_range(0..12) {
            0..3 => {
                let per_folder = self.random.percent(60);
                let quota =
                    own::Quota { prefix, bytes: self.random.pick(&QUOTAS[..2]), per_folder };
                return self.cluster.change("root", Change::SetQuota(quota)).map(drop);
            }
            3 => return self.cluster.change("root", Change::RemoveQuota(prefix)).map(drop),
            4 => request.delete_range = Some(pb::DeleteRangeRequest { key, ..Default::default() }),
            _ => {
                request.put = Some(pb::PutRequest {
                    key,
                    value: self.requests("a").value(),
                    ..Default::default()
                })
            }
        }
        self.cluster.propose("root", request, &[]).map(drop)
    }

    /// Checks that the writes of a tenant fail with `error`, and whether it can read.
    fn check_refusals(
        &mut self,
        name: &str,
        error: EtcdError,
        may_read: bool,
    ) -> Result<(), Broken> {
        let rule = "a tenant that is frozen, removed or imported is refused";
        let request =
            InternalRaftRequest { put: Some(self.requests(name).put()), ..Default::default() };
        equal(rule, &request, self.propose(name, &request)?, Err(error))?;
        let read = self.read_in_cluster(name, all_keys()).map(drop);
        equal(rule, &"a read", read, if may_read { Ok(()) } else { Err(error) })
    }

    pub(super) fn freeze(&mut self, name: &str) -> Result<(), Broken> {
        self.must(Change::FreezeTenant(named(name)))?;
        self.check_refusals(name, EtcdError::TenantFrozen, true)?;
        self.must(Change::RemoveTenant(named(name)))?;
        self.check_refusals(name, EtcdError::PermissionDenied, false)?;
        self.must(Change::ResumeTenant(named(name)))
    }

    pub(super) fn import(&mut self, name: &str) -> Result<(), Broken> {
        let seen = self.cluster.revision();
        let min_revision = seen + self.random.pick(&[-5, 0, 20]);
        let next_import = |world: &Self, import_id| TenantImport {
            name: name.to_owned(),
            import_id,
            min_revision,
            keys: Vec::new(),
            tenant_version: world.cluster.tenant(name).version,
        };
        self.must(Change::FreezeTenant(named(name)))?;
        let first = next_import(self, 1);
        if self.random.percent(50) {
            self.must(Change::BeginImport(first.clone()))?;
        } else {
            let resume = match self.random.percent(50) {
                true => Change::ResumeTenant(named(name)),
                false => Change::CancelImport(first.clone()),
            };
            self.must(resume)?;
            let outcome = self.cluster.change("root", Change::BeginImport(first.clone()))?;
            let rule = "no import begins if the tenant was resumed after its keys were saved";
            equal(rule, &name, outcome, Err(EtcdError::TenancyChanged))?;
        }
        let import = next_import(self, 2);
        self.must(Change::BeginImport(import.clone()))?;
        self.check_refusals(name, EtcdError::TenantImporting, false)?;
        for change in [
            Change::CancelImport(first.clone()),
            Change::FinishImport(first),
            Change::ResumeTenant(named(name)),
        ] {
            let outcome = self.cluster.change("root", change.clone())?;
            equal(
                "only its own end finishes an import",
                &change,
                outcome,
                Err(EtcdError::TenancyChanged),
            )?;
        }

        let pb::RangeRequest { key, range_end, .. } = all_keys();
        let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
        self.mirror(name, InternalRaftRequest { delete_range: Some(delete), ..Default::default() });
        self.must(Change::ClearTenant(import.clone()))?;
        for _ in 0..self.random.random_range(0..3) {
            let key = self.requests(name).key();
            let lease = self.random.pick(&[0, LEASES[0]]);
            let grant = pb::LeaseGrantRequest { id: lease, ttl: 60 };
            self.mirror(
                name,
                InternalRaftRequest { lease_grant: Some(grant), ..Default::default() },
            );
            let put = pb::PutRequest {
                key: key.clone(),
                value: "new".into(),
                lease,
                ..Default::default()
            };
            self.mirror(name, InternalRaftRequest { put: Some(put), ..Default::default() });
            let keys = vec![own::ImportedKey { key, value: "new".into(), lease, lease_ttl: 60 }];
            self.must(Change::ImportKeys(TenantImport { keys, ..import.clone() }))?;
        }
        self.must(Change::FinishImport(import))?;
        self.follow_compaction(name);

        let rule = "after an import, revisions have risen and clients list again";
        equal(rule, &min_revision, self.cluster.revision() >= min_revision, true)?;
        let next = pb::RangeRequest { revision: seen + 1, ..all_keys() };
        equal(rule, &seen, self.read_in_cluster(name, next).map(drop), Err(EtcdError::Compacted))
    }

    /// Gives the private store what the next entry of an import does. It refuses a lease that is 0 or exists.
    fn mirror(&mut self, name: &str, request: InternalRaftRequest) {
        let revision = self.cluster.revision();
        self.private(name).fill_up_to(revision);
        let _ = self.private(name).apply(&request);
    }

    pub(super) fn replace(&mut self, name: &'static str) -> Result<(), Broken> {
        let purge = TenantImport { name: name.to_owned(), import_id: 3, ..Default::default() };
        self.must(Change::RemoveTenant(named(name)))?;
        self.must(Change::BeginPurge(purge.clone()))?;
        self.must(Change::ClearTenant(purge))?;
        self.must(Change::PurgeTenant(named(name)))?;
        self.add_tenant(name)
    }
}
