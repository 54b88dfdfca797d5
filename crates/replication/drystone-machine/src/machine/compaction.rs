//! Compactions of one tenant.
//!
//! A tenant's own compaction only hides history from that tenant, so it cannot break root's mirrors, watches or
//! hashes. The leader removes the history later, with the same command in root's name.

use super::{ApplyResult, Machine, answer};
use crate::alarm::Alarm;
use crate::convert;
use crate::outcome::Answer;
use crate::tenancy::Tenancy as _;
use crate::tenancy::tenant_of;
use drystone_api::drystonepb::TenantCompaction;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::CompactionResponse;
use drystone_auth::Identity;
use drystone_probe::mutant;

impl Machine {
    pub(super) fn compact_tenant(
        &mut self,
        caller: Option<&Identity>,
        wanted: TenantCompaction,
    ) -> ApplyResult {
        let own = tenant_of(&self.auth, caller);
        let id = wanted.tenant_id.cast_signed();
        let Some(tenant) = own.or_else(|| self.auth.tenants().find(|it| it.id == id)) else {
            return Ok(Err(EtcdError::TenancyChanged));
        };

        // A full cluster needs the space at once.
        let is_deferred = own.is_some()
            && self.has_floors()
            && !self.alarms.is_set(Alarm::NoSpace)
            && !mutant!("machine.tenant_compacts_for_root");
        let prefix = tenant.prefix.as_bytes();
        let compacted = match is_deferred {
            true => self.store.raise_floor(&mut self.batch, prefix, wanted.revision),
            false => self.store.compact_prefix(&mut self.batch, prefix, wanted.revision),
        };

        let header = convert::header(self.store.revision());
        answer(compacted, |()| Answer::Compaction(CompactionResponse { header }))
    }
}
