//! Flags that differ between members and between starts, and upgrades from the release that knew no
//! feature levels, and clusters that are opened to etcd.

use super::World;
use crate::host::Input;
use crate::random::Draw;
use drystone_machine::{EntrySettings, FeatureLevel, HistoryId, Member, Migration};
use prost::Message as _;

impl World {
    /// The flags of a member that starts, and whether it runs the earlier release: then its proposals
    /// carry no settings.
    pub(super) fn draw_flags(&mut self, m: usize) -> (EntrySettings, bool) {
        let knobs = &self.knobs;
        let host = &mut self.hosts[m];
        host.starts = host.starts.saturating_add(1);
        let is_raised = self.checkers.raft.memberships.is_raised();
        let is_earlier = host.starts <= knobs.earlier_release_starts && !is_raised;
        // Entries of the earlier release need the cluster's flags, until the store has them.
        let has_them = host.disks.as_ref().is_some_and(|disks| {
            EntrySettings::fallback_of(&disks.store).is_ok_and(|found| found.is_some())
                || FeatureLevel::of(&disks.store).is_ok_and(|level| level > FeatureLevel::INITIAL)
        });
        let learners_max = knobs.learners_max;
        let ttl_seconds_min = knobs.ttl_seconds_min;
        if !knobs.flags_vary || is_earlier || knobs.earlier_release_starts > 0 && !has_them {
            return (EntrySettings::new(learners_max, ttl_seconds_min), is_earlier);
        }
        let ttl_seconds_min = ttl_seconds_min + self.timing.pick(&[0, 0, 1, 2]);
        (EntrySettings::new(self.timing.pick(&[1, 1, 2, 3]), ttl_seconds_min), false)
    }

    /// In a third of the seeds, operators open the cluster to etcd and close it. No member is etcd, and
    /// the model lacks etcd's way to grant a permission twice.
    pub(super) fn open_or_close(&mut self, m: usize) {
        let Some(process) = self.hosts[m].process.as_ref().filter(|it| it.serving) else { return };
        let is_drawn = self.knobs.flags_vary && self.knobs.rights == 0;
        if !is_drawn || self.now >= self.knobs.duration_ms * 1_000 || !self.timing.percent(5) {
            return;
        }
        let membership = process.apply.machine().membership();
        // The server closes the cluster only when every member has caught up, the proposer too.
        let mut running = self.hosts.iter().filter_map(|host| host.process.as_ref());
        let all_have_caught_up = running.all(|other| other.applied == process.applied);
        if membership.is_open_to_etcd() && !all_have_caught_up {
            return;
        }
        let mut data = self.own_attributes(m, 0).encode_to_vec();
        data.extend(match membership.is_open_to_etcd() {
            true => Migration::finish(membership.members().map(Member::member_id)),
            false => Migration::reopen(EntrySettings::default()),
        });
        data.extend(HistoryId(self.now + 1).set_first());
        self.input(m, Input::Propose { id: 0, data: data.into() });
    }

    /// A member asks all others for their feature levels, and proposes the next one.
    pub(super) fn raise_feature_level(&mut self, m: usize) {
        let Some(process) = self.hosts[m].process.as_ref().filter(|it| it.serving) else { return };
        let membership = process.apply.machine().membership();
        let ids = || membership.members().map(Member::member_id);
        let supported = self.knobs.feature_level.map_or(FeatureLevel::SUPPORTED, FeatureLevel);
        let published = ids().map(|id| {
            let other = self.hosts[*self.numbers.get(&id)?].process.as_ref();
            let is_earlier = other.filter(|_| self.reaches(m, id))?.settings.is_none();
            Some(if is_earlier { FeatureLevel::INITIAL } else { supported })
        });
        let level = membership.feature_level().next(published);
        let Some(level) = level.filter(|_| !membership.is_open_to_etcd()) else { return };
        let mut data = self.own_attributes(m, 0).encode_to_vec();
        data.extend(level.raise(ids()));
        data.extend(HistoryId(self.now + 1).set_first());
        self.input(m, Input::Propose { id: 0, data: data.into() });
    }
}
