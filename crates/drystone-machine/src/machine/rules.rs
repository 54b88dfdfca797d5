//! Entries that change the rules of applying (`docs/internals/formats/feature-levels.md`).

use super::{Machine, MachineError, refuse_unsupported};
use crate::alarm::RaisedBy;
use crate::extension::Extension;
use crate::history::HistoryId;
use crate::level::FeatureLevel;
use crate::migration::Migration;
use crate::outcome::Output;
use crate::settings::EntrySettings;
use drystone_probe::{mark, mutant};

impl Machine {
    /// False while entries are applied as by the first releases.
    pub(super) fn has_etcd_rules(&self) -> bool {
        self.membership.feature_level() >= FeatureLevel::ETCD_RULES
    }

    /// Applies Drystone's own fields of a `cluster_member_attr_set`.
    pub(super) fn change_rules(
        &mut self,
        extension: &Extension,
        output: &mut Output,
    ) -> Result<(), MachineError> {
        // A member may have been added since the proposer asked.
        let is_supported =
            self.membership.members().all(|member| extension.supported_by.contains(&member.id));
        // Each tenant has a quota.
        let may_reopen =
            self.has_etcd_rules() && (extension.discards_tenancy || !self.store.has_quotas());
        match (self.membership.is_open_to_etcd(), extension.is_open) {
            (true, Some(false)) if is_supported => self.close(),
            (false, Some(true)) if may_reopen => {
                self.discard_tenancy(output);
                self.reopen(extension)?;
            }
            _ => {}
        }
        // etcd's snapshots would not carry a level or a history id.
        if self.membership.is_open_to_etcd() {
            return Ok(());
        }
        let level = FeatureLevel(extension.feature_level);
        if level > self.membership.feature_level() && is_supported {
            mark!("machine.feature_level_raised");
            refuse_unsupported(level)?;
            self.membership.set_feature_level(level, &mut self.batch);
            self.remove_fallback();
        }
        let history = self.membership.history().after(extension);
        if history != self.membership.history()
            && self.membership.feature_level() >= FeatureLevel::HISTORY_ID
        {
            mark!("machine.history_id_set");
            self.membership.set_history(history, &mut self.batch);
        }
        if let Some(set) = extension.priority {
            self.membership.set_priority(set, &mut self.batch);
        }
        Ok(())
    }

    fn close(&mut self) {
        mark!("machine.closed_to_etcd");
        self.membership.set_migration(Migration::Finished, &mut self.batch);
        self.remove_fallback();
    }

    /// Removes everything that the store of an etcd would not have.
    fn reopen(&mut self, extension: &Extension) -> Result<(), MachineError> {
        mark!("machine.opened_to_etcd");
        let out = &mut self.batch;
        self.membership.set_migration(Migration::Open, out);
        self.membership.set_feature_level(FeatureLevel::ETCD_RULES, out);
        self.membership.set_history(HistoryId::NONE, out);
        self.membership.clear_priorities(out);
        self.membership.forget_restore_by_etcd(out);
        let learners_max = usize::try_from(extension.learners_max).unwrap_or(usize::MAX);
        self.fallback = EntrySettings::new(learners_max, extension.ttl_seconds_min());
        self.fallback.store_fallback(out);
        self.auth.store_revision(out);
        for (member, alarm) in self.alarms.list(None).collect::<Vec<_>>() {
            self.alarms.activate(member, alarm, RaisedBy::Operator, out);
        }
        if mutant!("machine.checkpoints_kept_for_etcd") {
            return Ok(());
        }
        let mut whole_ttls: Vec<_> = self.lessor.list().into_iter().map(|id| (id, 0)).collect();
        whole_ttls.sort_unstable();
        self.lessor.checkpoint(out, &whole_ttls).map_err(MachineError::Lease)
    }

    fn remove_fallback(&mut self) {
        EntrySettings::remove_fallback(&mut self.batch);
        self.fallback = EntrySettings::default();
    }
}
