//! What the operator does.

use super::NAMES;
use super::checks::compacted_for;
use super::private::PrivateStore;
use super::requests::{LEASES, TTL_SECONDS};
use super::{Broken, Script, equal};
use crate::random::Draw;
use crate::rule::ensure;
use drystone_api::drystonepb::{self as own, TenantImport, TenantName, tenancy_change::Change};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_machine::command::Command;
use drystone_member::tenants::Reclaim;
use drystone_types::Quota;
use rand::RngExt;

const QUOTAS: [u64; 3] = [1_200, 3_000, 20_000];

fn named(name: &str) -> TenantName {
    TenantName { name: name.to_owned() }
}

fn all_keys() -> pb::RangeRequest {
    pb::RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() }
}

impl Script<'_> {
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
        let is_exceeded = self.usage(name).used_bytes > settings.quota_bytes;
        if self.cluster.change("root", Change::UpdateTenant(settings))?.is_ok() && is_exceeded {
            self.follow_compaction(name);
        }
        Ok(())
    }

    /// Makes room for a request as the server does, in a cluster that is exactly at its quota.
    pub(super) fn reclaim(&mut self, frozen: &str) -> Result<(), Broken> {
        self.must(Change::FreezeTenant(named(frozen)))?;
        let before = NAMES.map(|name| compacted_for(self.cluster, name));
        let bytes = self.cluster.machine().live_bytes();
        let cost = self.random.pick(&[1, 500, bytes]);

        let mut reclaim = Reclaim::new(Quota { bytes: Some(bytes), ..Quota::default() }, cost);
        let mut turn =
            |it: &drystone_machine::Machine| reclaim.turn(it.auth(), &it.reader(), it.live_bytes());
        while let Some(compaction) = turn(self.cluster.machine()) {
            self.cluster.commit("root", Command::Tenancy(Change::CompactTenant(compaction)))?;
        }

        for (name, before) in NAMES.into_iter().zip(before) {
            if compacted_for(self.cluster, name) != before {
                ensure(name != frozen, "a frozen tenant keeps its history", name)?;
                ensure(cost < bytes, "no history is taken for a request that cannot fit", name)?;
                self.follow_compaction(name);
            }
        }
        self.must(Change::ResumeTenant(named(frozen)))
    }

    pub(super) fn compact_all(&mut self) -> Result<(), Broken> {
        let revision = self.requests("a").revision();
        let compaction = pb::CompactionRequest { revision, physical: false };
        if self.cluster.command("root", Command::Compact(compaction))?.is_ok() {
            // It is refused for a tenant that is compacted further.
            self.private.values_mut().for_each(|private| drop(private.compact(revision)));
        }
        Ok(())
    }

    /// Members must agree on the results, and the counts are checked. Many changes overlap, and are refused.
    pub(super) fn use_folders(&mut self) -> Result<(), Broken> {
        let prefix = self.random.pick(&["/f/", "/f/", "/f/x/", "/f/y/", "/"]).into();
        let value = self.requests("a").value();
        let key = self.random.pick(&["/f/x/1", "/f/x/2", "/f/y/1", "/f/1"]).into();
        let command = match self.random.random_range(0..12) {
            0..3 => {
                let per_folder = self.random.percent(60);
                let quota =
                    own::Quota { prefix, bytes: self.random.pick(&QUOTAS[..2]), per_folder };
                Command::Tenancy(Change::SetQuota(quota))
            }
            3 => Command::Tenancy(Change::RemoveQuota(prefix)),
            4 => Command::DeleteRange(pb::DeleteRangeRequest { key, ..Default::default() }),
            _ => Command::Put(pb::PutRequest { key, value, ..Default::default() }),
        };
        self.cluster.command("root", command).map(drop)
    }

    /// Checks that the writes of a tenant fail with `error`, and whether it can read.
    fn check_refusals(
        &mut self,
        name: &str,
        error: EtcdError,
        may_read: bool,
    ) -> Result<(), Broken> {
        let rule = "a tenant that is frozen, removed or imported is refused";
        let request = Command::Put(self.requests(name).put());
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
        let next_import = |script: &Self, import_id| TenantImport {
            name: name.to_owned(),
            import_id,
            min_revision,
            keys: Vec::new(),
            tenant_version: script.cluster.tenant(name).version,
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
        self.mirror(name, Command::DeleteRange(delete));
        self.must(Change::ClearTenant(import.clone()))?;
        for _ in 0..self.random.random_range(0..3) {
            let key = self.requests(name).key();
            let lease = self.random.pick(&[0, LEASES[0]]);
            let grant = pb::LeaseGrantRequest { id: lease, ttl: TTL_SECONDS };
            self.mirror(name, Command::LeaseGrant(grant, None));
            let put = pb::PutRequest {
                key: key.clone(),
                value: "new".into(),
                lease,
                ..Default::default()
            };
            self.mirror(name, Command::Put(put));
            let keys =
                vec![own::ImportedKey { key, value: "new".into(), lease, lease_ttl: TTL_SECONDS }];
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
    fn mirror(&mut self, name: &str, request: Command) {
        let revision = self.cluster.revision();
        self.private(name).fill_up_to(revision);
        let _ = self.private(name).apply(request);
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
