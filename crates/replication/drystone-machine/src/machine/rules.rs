//! Entries that change the rules of applying (`docs/internals/formats/feature-levels.md`).

use super::{ApplyResult, Machine, MachineError, refuse_unsupported};
use crate::alarm::RaisedBy;
use crate::command::ClusterChange;
use crate::history::HistoryId;
use crate::level::FeatureLevel;
use crate::migration::Migration;
use crate::outcome::{Answer, Output};
use crate::settings::EntrySettings;
use drystone_api::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use drystone_probe::{mark, mutant};
use drystone_types::{Entry, MemberId};
use std::time::Duration;

impl Machine {
    /// False while entries are applied as by the first releases.
    pub(super) fn has_etcd_rules(&self) -> bool {
        self.membership.feature_level() >= FeatureLevel::ETCD_RULES
    }

    /// Whether a tenant's compaction only raises its floor, and root can compact a tenant.
    pub(super) fn has_floors(&self) -> bool {
        self.membership.feature_level() >= FeatureLevel::TENANT_TRANSFERS
    }

    /// See [`FeatureLevel::SAFE_SWITCH`].
    pub(super) fn has_safe_switch(&self) -> bool {
        self.membership.feature_level() >= FeatureLevel::SAFE_SWITCH
    }

    /// See [`FeatureLevel::CLIENT_SAFE_SWITCH`].
    pub(super) fn has_client_safe_switch(&self) -> bool {
        self.membership.feature_level() >= FeatureLevel::CLIENT_SAFE_SWITCH
    }

    /// See [`FeatureLevel::SAFE_DEFAULTS`].
    pub(super) fn has_safe_defaults(&self) -> bool {
        self.membership.feature_level() >= FeatureLevel::SAFE_DEFAULTS
    }

    /// Removes the changes that have no effect from `changes`, so that the audit log leaves them out.
    pub(super) fn publish(
        &mut self,
        entry: &Entry,
        member: &ClusterMemberAttrSetRequest,
        changes: &mut Vec<ClusterChange>,
        now: Duration,
        output: &mut Output,
    ) -> ApplyResult {
        self.membership.note_first_request(&entry.data, &mut self.batch);

        for change in std::mem::take(changes) {
            if self.has_effect(&change) {
                self.change_cluster(&change, now, output)?;
                changes.push(change);
            }
        }

        let Attributes { name, client_urls } = member.member_attributes.clone().unwrap_or_default();
        let id = MemberId(member.member_id);
        self.membership.set_attributes(id, name, client_urls, &mut self.batch);
        output.cluster_changed = true;
        Ok(Ok(Answer::Empty))
    }

    /// The cluster may have changed since the proposer checked it.
    fn has_effect(&self, change: &ClusterChange) -> bool {
        let cluster = &self.membership;
        let current = cluster.feature_level();
        let has_all = |ids: &[u64]| cluster.members().all(|member| ids.contains(&member.id));
        let is_possible = match change {
            ClusterChange::FinishMigration { supported_by } => {
                return cluster.is_open_to_etcd() && has_all(supported_by);
            }
            // Each tenant has a quota.
            ClusterChange::ReopenMigration { discards_tenancy, .. } => {
                self.has_etcd_rules()
                    && !crate::restore::has_standby(self.restores())
                    && (*discards_tenancy || !self.store.has_quotas())
            }
            ClusterChange::RaiseLevel { level, supported_by } => {
                *level > current && has_all(supported_by)
            }
            ClusterChange::InitHistory(_) => {
                current >= FeatureLevel::HISTORY_ID && cluster.history() == HistoryId::NONE
            }
            ClusterChange::ReplaceHistory(_) => current >= FeatureLevel::HISTORY_ID,
            ClusterChange::SkipRevisions(_) => current >= FeatureLevel::ONLINE_RESTORE,
            ClusterChange::SetPriority(set) => {
                current >= FeatureLevel::LEADER_PRIORITIES
                    && cluster.member(MemberId(set.member)).is_some()
            }
        };
        // etcd's snapshots would carry none of this state.
        is_possible && !cluster.is_open_to_etcd()
    }

    fn change_cluster(
        &mut self,
        change: &ClusterChange,
        now: Duration,
        output: &mut Output,
    ) -> Result<(), MachineError> {
        match *change {
            ClusterChange::FinishMigration { .. } => self.close(),
            ClusterChange::ReopenMigration { fallback, .. } => {
                self.discard_tenancy(output);
                self.reopen(fallback)?;
            }
            ClusterChange::RaiseLevel { level, .. } => {
                mark!("machine.feature_level_raised");
                refuse_unsupported(level)?;
                self.membership.set_feature_level(level, &mut self.batch);
                self.store.set_elastic_quotas(level >= FeatureLevel::TENANT_TRANSFERS);
                self.remove_fallback();
            }
            ClusterChange::InitHistory(id) | ClusterChange::ReplaceHistory(id) => {
                mark!("machine.history_id_set");
                self.membership.set_history(id, &mut self.batch);
            }
            ClusterChange::SkipRevisions(_) if mutant!("machine.recovery_reuses_revisions") => {}
            ClusterChange::SkipRevisions(revision) if self.has_safe_switch() => {
                self.recover(revision, now)?
            }
            ClusterChange::SkipRevisions(revision) => {
                self.store.skip_and_compact(&mut self.batch, revision)
            }
            ClusterChange::SetPriority(set) => self.membership.set_priority(set, &mut self.batch),
        }
        Ok(())
    }

    fn close(&mut self) {
        mark!("machine.closed_to_etcd");
        self.membership.set_migration(Migration::Finished, &mut self.batch);
        self.remove_fallback();
    }

    /// Removes everything that the store of an etcd would not have.
    fn reopen(&mut self, fallback: EntrySettings) -> Result<(), MachineError> {
        mark!("machine.opened_to_etcd");
        self.forget_restores();
        let out = &mut self.batch;
        self.membership.set_migration(Migration::Open, out);
        self.membership.set_feature_level(FeatureLevel::ETCD_RULES, out);
        self.store.set_elastic_quotas(false);
        self.membership.set_history(HistoryId::NONE, out);
        self.membership.clear_priorities(out);
        self.membership.forget_restore_by_etcd(out);
        self.fallback = fallback;
        self.fallback.store_fallback(out);

        // etcd stores the auth revision, and does not record who raised an alarm.
        self.auth.store_revision(out);
        for (member, alarm) in self.alarms.list(None).collect::<Vec<_>>() {
            self.alarms.activate(member, alarm, RaisedBy::Operator, out);
        }

        // An etcd leader would never clear a lease checkpoint when the lease is renewed.
        if mutant!("machine.checkpoints_kept_for_etcd") {
            return Ok(());
        }
        let mut whole_ttls: Vec<_> =
            self.leases.lock().lessor.list().into_iter().map(|id| (id, 0)).collect();
        whole_ttls.sort_unstable();
        self.leases.lock().lessor.checkpoint(out, &whole_ttls).map_err(MachineError::Lease)
    }

    fn remove_fallback(&mut self) {
        EntrySettings::remove_fallback(&mut self.batch);
        self.fallback = EntrySettings::default();
    }
}
