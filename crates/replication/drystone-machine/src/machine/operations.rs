//! Applies the commands for keys, leases, alarms and members. `tenant` is the ID of the caller's tenant.

use super::{ApplyResult, Machine, answer, change_refusal, update_attachments};
use crate::alarm::{Alarm, RaisedBy};
use crate::convert;
use crate::membership::Change;
use crate::outcome::Answer;
use crate::tenancy::UsableLeases;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    self as pb, AlarmMember, AlarmResponse, LeaseCheckpointResponse, LeaseGrantResponse,
    LeaseRevokeResponse, alarm_request::AlarmAction,
};
use drystone_api::raw;
use drystone_auth::Identity;
use drystone_mvcc::Store;
use drystone_probe::{mark, mutant};
use drystone_types::{LeaseId, MemberId};
use std::time::Duration;

impl Machine {
    pub(super) fn range(&self, request: pb::RangeRequest) -> ApplyResult {
        let found = self.store.reader().snapshot().range(&convert::range(request));
        answer(found, |found| Answer::Range(convert::range_response(found)))
    }

    pub(super) fn compact(&mut self, revision: i64) -> ApplyResult {
        let compacted = self.store.compact(&mut self.batch, revision);
        let header = convert::header(self.store.revision());
        answer(compacted, |()| Answer::Compaction(pb::CompactionResponse { header }))
    }

    pub(super) fn put(&mut self, request: pb::PutRequest, tenant: Option<i64>) -> ApplyResult {
        let put = convert::put(request);
        let leases = UsableLeases { leases: &self.leases, tenant };
        let outcome = self.store.put(&mut self.batch, &put, &leases);
        answer(outcome, |outcome| {
            update_attachments(&self.leases, &outcome.lease_changes);
            Answer::Put(raw::PutResponse {
                header: convert::header(outcome.revision),
                prev_kv: outcome.prev,
            })
        })
    }

    pub(super) fn delete_range(&mut self, request: pb::DeleteRangeRequest) -> ApplyResult {
        let delete = convert::delete_range(request);
        let outcome = self.store.delete_range(&mut self.batch, &delete);
        answer(outcome, |outcome| {
            update_attachments(&self.leases, &outcome.lease_changes);
            Answer::DeleteRange(raw::DeleteRangeResponse {
                header: convert::header(outcome.revision),
                deleted: outcome.deleted,
                prev_kvs: outcome.prevs,
            })
        })
    }

    pub(super) fn txn(&mut self, request: pb::TxnRequest, tenant: Option<i64>) -> ApplyResult {
        let txn = convert::txn(request);
        let run = match (self.has_etcd_rules(), tenant) {
            (true, Some(_)) => Store::txn_as_tenant,
            (true, None) => Store::txn_as_etcd,
            (false, _) => Store::txn,
        };
        let leases = UsableLeases { leases: &self.leases, tenant };
        let outcome = run(&mut self.store, &mut self.batch, &txn, &leases);
        answer(outcome, |outcome| {
            update_attachments(&self.leases, &outcome.lease_changes);
            Answer::Txn(convert::txn_response(outcome))
        })
    }

    pub(super) fn grant(
        &mut self,
        request: &pb::LeaseGrantRequest,
        tenant: Option<i64>,
        now: Duration,
    ) -> Result<Answer, EtcdError> {
        let id = LeaseId(request.id);
        if self.has_client_safe_switch()
            && self.leases.lock().names_lost_lock(id, tenant)
            && !mutant!("machine.lost_lock_lease_granted_again")
        {
            return Err(EtcdError::LeaseExist);
        }

        let granted = self.leases.lock().grant(&mut self.batch, (id, tenant), request.ttl, now);
        let granted = granted.map_err(|e| lease_refusal(&e))?;
        Ok(Answer::LeaseGrant(LeaseGrantResponse {
            header: convert::header(self.store.revision()),
            id: granted.id.0,
            ttl: granted.ttl_seconds,
            error: String::new(),
        }))
    }

    pub(super) fn revoke(&mut self, id: LeaseId, tenant: Option<i64>) -> ApplyResult {
        if tenant.is_some_and(|tenant| !self.leases.lock().owners.owns(tenant, id)) {
            return Ok(Err(EtcdError::LeaseNotFound));
        }
        let keys = match self.leases.lock().revoke(&mut self.batch, id) {
            Ok(keys) => keys,
            Err(error) => return Ok(Err(lease_refusal(&error))),
        };

        if mutant!("machine.revoke_in_many_revisions") {
            for key in keys.iter().skip(1) {
                self.store.delete_keys(&mut self.batch, std::slice::from_ref(key));
            }
        }
        let outcome = self.store.delete_keys(&mut self.batch, &keys);
        let header = convert::header(outcome.revision);
        Ok(Ok(Answer::LeaseRevoke(LeaseRevokeResponse { header })))
    }

    pub(super) fn checkpoint(
        &mut self,
        request: &pb::LeaseCheckpointRequest,
        caller: Option<&Identity>,
    ) -> Result<Answer, EtcdError> {
        // A leader may have decided on it just before the cluster was opened. No leader of etcd would
        // clear it at a renewal.
        let is_late = self.membership.is_open_to_etcd() && caller == Some(&Identity::server());
        let checkpoints: Vec<(LeaseId, i64)> = request
            .checkpoints
            .iter()
            .map(|checkpoint| (LeaseId(checkpoint.id), checkpoint.remaining_ttl))
            .filter(|(id, _)| !self.has_etcd_rules() || self.leases.lock().lessor.exists(*id))
            .filter(|(_, remaining_seconds)| !is_late || *remaining_seconds == 0)
            .collect();
        self.leases
            .lock()
            .lessor
            .checkpoint(&mut self.batch, &checkpoints)
            .map_err(|e| lease_refusal(&e))?;
        Ok(Answer::LeaseCheckpoint(LeaseCheckpointResponse {
            header: convert::header(self.store.revision()),
        }))
    }

    pub(super) fn alarm(
        &mut self,
        request: &pb::AlarmRequest,
        by: RaisedBy,
    ) -> Result<Answer, EtcdError> {
        let member = MemberId(request.member_id);
        let alarm = Alarm::from_number(request.alarm);
        let alarms: Vec<(MemberId, Alarm)> = match AlarmAction::try_from(request.action) {
            // 0 requests all kinds.
            Ok(AlarmAction::Get) if alarm.is_none() && request.alarm != 0 => Vec::new(),
            Ok(AlarmAction::Get) => self.alarms.list(alarm).collect(),
            Ok(AlarmAction::Activate) => match alarm {
                Some(alarm) => {
                    self.alarms.activate(member, alarm, by, &mut self.batch);
                    vec![(member, alarm)]
                }
                None => Vec::new(),
            },
            Ok(AlarmAction::Deactivate) => match alarm {
                Some(alarm) if self.alarms.deactivate(member, alarm, by, &mut self.batch) => {
                    vec![(member, alarm)]
                }
                _ => Vec::new(),
            },
            // Refused before it is proposed; members of etcd would panic on such an entry.
            Err(_) => Vec::new(),
        };

        let mut alarms: Vec<_> = alarms
            .into_iter()
            .map(|(member, alarm)| AlarmMember { member_id: member.0, alarm: alarm.number() })
            .collect();
        if self.has_etcd_rules() {
            alarms.extend(self.alarms.apply_unknown(request, &mut self.batch));
        }
        Ok(Answer::Alarm(AlarmResponse { header: convert::header(self.store.revision()), alarms }))
    }

    pub(super) fn change_membership(
        &mut self,
        change: &Change,
        learners_max: Option<usize>,
    ) -> Result<Answer, EtcdError> {
        let carried = if mutant!("machine.local_settings_applied") { None } else { learners_max };
        let learners_max = carried.unwrap_or(self.fallback.learners_max);
        if let Err(refused) = self.membership.check(change, learners_max) {
            mark!("machine.change_refused");
            return Err(change_refusal(refused));
        }

        if let Change::Remove(gone) = change {
            // A removed member can no longer clear its alarm.
            self.alarms.deactivate(*gone, Alarm::NoSpace, RaisedBy::Itself, &mut self.batch);
        }
        self.membership.apply(change.clone(), &mut self.batch);
        Ok(Answer::Empty)
    }
}

fn lease_refusal(error: &drystone_lease::Error) -> EtcdError {
    match error {
        drystone_lease::Error::Exists(_) => EtcdError::LeaseExist,
        drystone_lease::Error::TtlTooLarge { .. } => EtcdError::LeaseTTLTooLarge,
        _ => EtcdError::LeaseNotFound,
    }
}
