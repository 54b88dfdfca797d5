//! Checks a command's permissions, then the alarms, and hands it to the code that applies it.

#![deny(clippy::wildcard_enum_match_arm)]

use super::{ApplyResult, Machine, MachineError};
use crate::alarm::{Alarm, RaisedBy};
use crate::command::{AuthCommand, Command, Proposal, TenancyChange};
use crate::outcome::{Answer, Outcome, Output};
use crate::quota::txn_cost;
use crate::tenancy::tenant_of;
use drystone_api::errors::EtcdError;
use drystone_api::transferpb::step::Action;
use drystone_probe::{mark, mutant};
use drystone_types::{Entry, LeaseId};
use std::mem::take;
use std::time::Duration;

impl Machine {
    /// Only a leader's first entry has no outcome.
    pub(super) fn apply_proposal(
        &mut self,
        entry: &Entry,
        proposal: &mut Proposal,
        now: Duration,
        output: &mut Output,
    ) -> Result<Option<Outcome>, MachineError> {
        let before = self.changes();
        let mut answer = self.check_and_apply(entry, proposal, now, output)?;
        let command = &proposal.command;

        if answer.is_err() {
            mark!("machine.request_refused");
            // By the first rules, a checkpoint is refused at the first lease that is gone.
            let may_stop_midway =
                matches!(command, Command::LeaseCheckpoint(_)) && !self.has_etcd_rules();
            debug_assert!(
                may_stop_midway || self.changes() == before,
                "a refused request changes only the applied mark"
            );

            let is_txn = matches!(command, Command::Txn(_));
            if is_txn && self.skips_failing_reads() && self.writes_without_reads(entry, now)? {
                // There is no response without the reads, and a refusal would deny the writes.
                answer = Err(EtcdError::Timeout);
            }
        }

        let has_outcome = !matches!(command, Command::NewLeader);
        Ok(has_outcome.then_some(Outcome { request: proposal.id, answer }))
    }

    /// Every change raises one of these counters.
    fn changes(&self) -> (usize, i64, u64) {
        (self.batch.changes().len(), self.store.revision(), self.auth.revision())
    }

    /// Moves the command's keys and values into the store.
    pub(super) fn check_and_apply(
        &mut self,
        entry: &Entry,
        Proposal { id, caller, command }: &mut Proposal,
        now: Duration,
        output: &mut Output,
    ) -> ApplyResult {
        let caller = caller.as_ref();
        if let Err(denied) = self.permit_command(caller, command) {
            mark!("machine.permission_denied");
            return Ok(Err(denied));
        }
        if let Some(refused) = self.refused_by_alarm(command) {
            return Ok(Err(refused));
        }

        let (tenant, leases_max) =
            tenant_of(&self.auth, caller).map(|it| (it.id, it.leases_max as usize)).unzip();
        Ok(match command {
            Command::Put(put) if self.has_expired(put.lease, now) => Err(EtcdError::LeaseNotFound),
            Command::Put(put) => return self.put(take(put), tenant),
            Command::Txn(txn) => return self.txn(take(txn), tenant),
            Command::DeepTxn { depth } => return self.apply_deep_txn(entry, *depth, now),
            Command::DeleteRange(delete) => return self.delete_range(take(delete)),
            Command::Range(range) => return self.range(take(range)),
            Command::Compact(compaction) => return self.compact(compaction.revision),
            Command::LeaseGrant(grant, ttl_min) => {
                if tenant
                    .is_some_and(|id| Some(self.leases.lock().owners.count_of(id)) >= leases_max)
                {
                    return Ok(Err(EtcdError::TenantLeaseLimit));
                }
                grant.ttl = grant.ttl.max(ttl_min.unwrap_or(self.fallback.ttl_seconds_min));
                self.grant(grant, tenant, now)
            }
            Command::LeaseRevoke(revoke) => return self.revoke(LeaseId(revoke.id), tenant),
            Command::LeaseCheckpoint(checkpoint) => self.checkpoint(checkpoint, caller),
            Command::Auth(auth) => self.apply_auth(auth, output),
            Command::LoginAttempt => {
                self.apply_auth(&AuthCommand::AuthStatus(Default::default()), output)
            }
            Command::Tenancy(change) => return self.change_tenancy(caller, change, now, output),
            Command::Transfer(step) => return self.advance_transfer(step, now, output),
            Command::Restore(step) => return self.advance_restore(step, now, output),
            Command::Publish(member, changes) => {
                return self.publish(entry, member, changes, now, output);
            }
            Command::Alarm(alarm) => {
                // etcd neither records who raised an alarm nor asks who clears it.
                let is_own = *id == 0 && !self.membership.is_open_to_etcd();
                output.cluster_changed = true;
                self.alarm(alarm, if is_own { RaisedBy::Itself } else { RaisedBy::Operator })
            }
            Command::Membership(change, learners_max) => {
                let before = self.membership.clone();
                let answer = self.change_membership(change, *learners_max);
                self.remember_removed(&before);
                output.cluster_changed |= answer.is_ok();
                output.membership.push((entry.index, answer.is_ok()));
                answer
            }
            Command::ClusterVersion(set) => {
                self.membership.set_version(set.ver.clone(), &mut self.batch);
                output.cluster_changed = true;
                Ok(Answer::Empty)
            }
            Command::Downgrade(set) => {
                let target = set.enabled.then(|| set.ver.clone());
                self.membership.set_downgrade(target, &mut self.batch);
                output.cluster_changed = true;
                Ok(Answer::Empty)
            }
            Command::NewLeader => {
                output.leader_entry = Some(entry.term);
                Ok(Answer::Empty)
            }
            Command::DowngradeTest(_) => Ok(Answer::Empty),
        })
    }

    /// As in etcd, a corrupt cluster refuses all access to data, and a full one refuses to add any.
    fn refused_by_alarm(&self, command: &Command) -> Option<EtcdError> {
        let adds_data = match command {
            Command::Put(_) | Command::LeaseGrant(..) => true,
            Command::Txn(txn) => txn_cost(txn) > 0,
            Command::Tenancy(TenancyChange::BeginImport(_) | TenancyChange::ImportKeys(_)) => true,
            Command::Transfer(step) => match step.action.as_ref()? {
                // A transfer may be the cure, so the proposer decides by the bytes that each step adds.
                Action::BeginRestore(_)
                | Action::BeginImport(_)
                | Action::Arrive(_)
                | Action::Write(_)
                | Action::Seal(_) => {
                    !self.has_safe_defaults() || mutant!("machine.transfer_stops_for_space")
                }
                Action::Hold(_)
                | Action::Release(_)
                | Action::Raise(_)
                | Action::Revoke(_)
                | Action::Commit(_)
                | Action::Finish(_)
                | Action::Fence(_)
                | Action::Reclaim(_) => false,
            },
            Command::Range(_)
            | Command::DeleteRange(_)
            | Command::Compact(_)
            | Command::LeaseRevoke(_)
            | Command::Tenancy(
                TenancyChange::SetQuota(_)
                | TenancyChange::RemoveQuota(_)
                | TenancyChange::AddTenant(_)
                | TenancyChange::UpdateTenant(_)
                | TenancyChange::FreezeTenant(_)
                | TenancyChange::RemoveTenant(_)
                | TenancyChange::ResumeTenant(_)
                | TenancyChange::BeginPurge(_)
                | TenancyChange::ClearTenant(_)
                | TenancyChange::PurgeTenant(_)
                | TenancyChange::CancelImport(_)
                | TenancyChange::FinishImport(_)
                | TenancyChange::CompactTenant(_),
            ) => false,
            // A restore may be the cure for either alarm.
            Command::Restore(_) => return None,
            // A deep transaction is checked as a `Txn` once it is decoded.
            Command::DeepTxn { .. }
            | Command::NewLeader
            | Command::Membership(..)
            | Command::LeaseCheckpoint(_)
            | Command::Alarm(_)
            | Command::Auth(_)
            | Command::LoginAttempt
            | Command::Publish(..)
            | Command::ClusterVersion(_)
            | Command::Downgrade(_)
            | Command::DowngradeTest(_) => return None,
        };

        if self.alarms.is_set(Alarm::Corrupt) {
            mark!("machine.refused_as_corrupt");
            return Some(EtcdError::Corrupt);
        }
        if adds_data && self.alarms.is_set(Alarm::NoSpace) {
            mark!("machine.refused_for_space");
            return Some(EtcdError::NoSpace);
        }
        None
    }

    /// Always false, except in the simulator's mutant that judges a lease by the leader's clock.
    fn has_expired(&self, lease: i64, now: Duration) -> bool {
        let left = || self.leases.lock().lessor.time_to_live(LeaseId(lease), now, false);
        mutant!("machine.lease_judged_by_clock")
            && self.leases.lock().lessor.is_primary()
            && left().is_some_and(|left| left.remaining_seconds == 0)
    }
}
