//! Members with damaged files, which get their data again from the others.

use super::World;
use super::life::LOG_DIR;
use crate::plan::Crash;
use crate::random::Draw;
use drystone_machine::FeatureLevel;
use drystone_member::TermLimit;
use drystone_member::repair::decide;
use drystone_raft::hard_state_after_loss;
use rand::Rng as _;
use std::path::Path;

impl World {
    /// Damages the members whose bits are set, also if they are a majority: one of the files in the log's
    /// directory, or the store, which has no bytes here.
    pub(super) fn damage(&mut self, members: u8) {
        for m in (0..8)
            .filter(|bit| members >> bit & 1 == 1)
            .map(|bit| self.member(bit))
            .collect::<Vec<_>>()
        {
            if self.timing.percent(50) {
                let place = self.disk_rng.random();
                self.flip_bit(m, place, 100, true);
            } else if self.hosts[m].process.is_some() {
                self.counts.fault("damaged store");
                self.crash(m, Crash::Kill);
                self.come_back(m, 100);
                self.hosts[m].disks.iter_mut().for_each(|disks| disks.is_damaged = true);
            }
        }
    }

    /// False if a member cannot start because of damage. After the faults an operator mends the files.
    pub(super) fn repair_before_start(&mut self, m: usize) -> bool {
        if self.hosts[m].disks.as_ref().is_none_or(|disks| !disks.is_damaged) || self.repair(m) {
            return true;
        }
        let is_mended = self.settle.has_begun();
        self.hosts[m].disks.iter_mut().for_each(|disks| disks.is_damaged = !is_mended);
        is_mended
    }

    /// In a third of the seeds a quarantine lasts, as with `--auto-repair=false`.
    pub(super) fn repair_if_quarantined(&mut self, m: usize) {
        let is_quarantined = self.hosts[m].process.as_ref().is_some_and(|it| it.is_quarantined());
        if is_quarantined
            && !self.seed.is_multiple_of(3)
            && !self.settle.has_begun()
            && self.repair(m)
        {
            self.start(m);
        }
    }

    /// True if the member has new disks now.
    fn repair(&mut self, m: usize) -> bool {
        let own = self.hosts[m].id;
        let others = self.hosts.iter().filter(|host| host.id != own && self.reaches(m, host.id));
        let sound = others.filter_map(|host| {
            let process = host.process.as_ref()?;
            let members = process.apply.machine().membership();
            let votes = !process.consensus.node().has_lost_entries();
            (process.serves() && votes && members.feature_level() >= FeatureLevel::FAST_FAILOVER)
                .then(|| (host.id, members.conf_state()))
        });
        if decide(own, &sound.collect(), 0).is_err() {
            return false;
        }
        let limit = self.hosts[m]
            .disks
            .as_ref()
            .and_then(|it| TermLimit::read(&it.log, Path::new(LOG_DIR)));
        let Some((_, limit)) = limit else { return false };
        drystone_probe::mark!("sim.member_repaired");
        self.trace.record(self.now, format_args!("m{m} sets its files aside, after term {limit}"));
        self.crash(m, Crash::Kill);
        let others = (0..self.hosts.len()).filter(|n| *n != m && self.hosts[*n].disks.is_some());
        self.checkers.raft.discarded(self.now, m, limit, others);
        self.format_disks(m, &[], Some(hard_state_after_loss(limit)));
        self.hosts[m].copy = None;
        true
    }
}
