//! The faults of a plan.

use super::life::LOG_DIR;
use super::{Event, World};
use crate::clock::{MILLISECOND, Micros};
use crate::host::{Disks, Input, ScheduledCrash};
use crate::plan::{Crash, DiskOp, Fault, Incident, Misread, Moment, What};
use drystone_types::LogIndex;
use drystone_wal::testing::{Misread as LogMisread, Op};
use drystone_wal::{Disk, Wal};
use rand::RngExt;
use std::path::Path;
use std::sync::Arc;

/// Leaps of one member's clock in a run, and how far each goes: together with the drift, a
/// clock stays below the rate [`FASTEST`] over the shortest lease, which is a second.
const LEAPS_MAX: u32 = 3;
const LEAP_MAX: Micros = 20 * MILLISECOND;
/// How fast a member's clock may seem over a second or more: drift up to 5 %, and leaps.
pub(super) const FASTEST: f64 = 1.15;

/// The request number of an input that no client waits for.
const NO_CALLER: u64 = 0;

impl World {
    pub(super) fn step(&mut self, n: usize) {
        match self.plan.steps[n].what.clone() {
            What::Ask(ask) => self.enqueue(ask),
            What::Fault(fault) => {
                self.trace.record(self.now, format_args!("fault: {fault:?}"));
                self.strike(fault);
            }
            What::Incident(incident) => {
                self.trace.record(self.now, format_args!("incident: {incident:?}"));
                match incident {
                    Incident::LoseStore(member) => self.lose_part(self.member(member), false),
                    Incident::LoseLog(member) => self.lose_part(self.member(member), true),
                    Incident::Diverge(member) => self.diverge(self.member(member)),
                    Incident::Damage(members) => self.damage(members),
                    Incident::DamageBesideHungDisk(member) => {
                        self.damage_beside_a_hung_disk(member)
                    }
                    Incident::DamageTwo(member) => self.damage_two(member),
                    Incident::RestoreSome(members) => self.restore_some(members),
                    Incident::Replace(member, address) => {
                        self.begin_replacement(self.member(member), address)
                    }
                    Incident::ForceNewCluster => self.force_new_cluster(),
                }
            }
        }
    }

    /// The member that a plan means by a number: of those that were not removed.
    pub(super) fn member(&self, number: u8) -> usize {
        let count = self.hosts.len();
        let wanted = usize::from(number) % count;
        let next = (0..count).map(|n| (wanted + n) % count);
        next.clone().find(|m| !self.hosts[*m].is_retired).unwrap_or(wanted)
    }

    fn until(&self, ms: u64) -> Micros {
        self.now + ms * MILLISECOND
    }

    pub(crate) fn strike(&mut self, fault: Fault) {
        self.calm.since = self.now;
        match fault {
            Fault::Crash { member, crash, moment, ms } => {
                self.schedule_crash(self.member(member), ScheduledCrash { crash, moment, ms });
            }
            Fault::CrashAll { crash, ms } => self.crash_all(crash, ms),
            Fault::CrashLeader { crash, moment, ms } => {
                if let Some(m) = self.leader() {
                    self.counts.fault("leader's crash");
                    self.schedule_crash(m, ScheduledCrash { crash, moment, ms });
                }
            }
            Fault::Pause { member, ms } => self.pause(self.member(member), ms),
            Fault::PauseLeader { ms } => {
                if let Some(m) = self.leader() {
                    self.counts.fault("leader's pause");
                    self.pause(m, ms);
                }
            }
            Fault::ClientCut { member, ms } => {
                self.counts.fault("clients cut off");
                self.network.cut_clients(self.member(member), self.until(ms));
            }
            Fault::SlowDisk { member, sync_us, ms } => {
                self.counts.fault("slow disk");
                let m = self.member(member);
                self.hosts[m].slow_disk = (sync_us, self.until(ms));
            }
            Fault::SlowApply { member, apply_us, ms } => {
                self.counts.fault("slow apply");
                let m = self.member(member);
                self.hosts[m].slow_apply = (apply_us, self.until(ms));
            }
            Fault::Drift { member, ppm } => {
                self.counts.fault("drift");
                let m = self.member(member);
                self.hosts[m].clock.drift(self.now, ppm);
            }
            Fault::Jump { member, ms } => self.jump(self.member(member), ms),
            Fault::HandOver => {
                if let Some(m) = self.leader() {
                    self.input(m, Input::HandOver(NO_CALLER));
                }
            }
            Fault::MoveLeader { member } => {
                let to = self.hosts[self.member(member)].id;
                if let Some(m) = self.leader() {
                    self.input(m, Input::Transfer(to, NO_CALLER));
                }
            }
            fault @ (Fault::FailDisk { .. }
            | Fault::Misread { .. }
            | Fault::FailStore { .. }
            | Fault::FullDisk { .. }
            | Fault::FlipBit { .. }
            | Fault::LoseDisk { .. }
            | Fault::OldDisk { .. }) => self.strike_disk(fault),
            other => self.strike_network(other),
        }
    }

    fn strike_network(&mut self, fault: Fault) {
        match fault {
            Fault::Cut { from, to, ms } => {
                self.counts.fault("one-way cut");
                self.network.cut(self.member(from), self.member(to), self.until(ms));
            }
            Fault::Isolate { member, inward, outward, ms } => {
                self.counts.fault("isolation");
                let m = self.member(member);
                let until = self.until(ms);
                for other in (0..self.hosts.len()).filter(|other| *other != m) {
                    if inward {
                        self.network.cut(other, m, until);
                    }
                    if outward {
                        self.network.cut(m, other, until);
                    }
                }
            }
            Fault::Bridge { member, ms } => {
                self.counts.fault("bridge");
                let m = self.member(member);
                let until = self.until(ms);
                for from in (0..self.hosts.len()).filter(|from| *from != m) {
                    for to in (0..self.hosts.len()).filter(|to| *to != m && *to != from) {
                        self.network.cut(from, to, until);
                    }
                }
            }
            Fault::Lossy { percent, ms } => {
                self.counts.fault("loss");
                self.network.lose(percent, self.until(ms));
            }
            Fault::Duplicating { percent, ms } => {
                self.counts.fault("duplication");
                self.network.duplicate(percent, self.until(ms));
            }
            Fault::Delaying { extra_us, ms } => {
                self.counts.fault("delay and reordering");
                self.network.delay(extra_us, self.until(ms));
            }
            Fault::Flood { from, to, ms } => {
                self.counts.fault("flood");
                self.network.hold(self.member(from), self.member(to), self.until(ms));
            }
            other => unreachable!("{other:?} is no fault of the network"),
        }
    }

    fn strike_disk(&mut self, fault: Fault) {
        match fault {
            Fault::FailDisk { member, op, nth, .. } => {
                let m = usize::from(member) % self.knobs.members as usize;
                self.impair(m, "failing disk", |disks| disks.log.fail_nth(disk_op(op), nth));
            }
            Fault::Misread { member, misread, nth } => {
                let m = self.member(member);
                // It comes when the log is read, and that is when the member starts.
                if self.hosts[m].process.is_some() {
                    self.crash(m, Crash::Kill);
                    self.come_back(m, 100);
                }
                let host = &mut self.hosts[m];
                let Some(disks) = &host.disks else { return };
                host.impaired = true;
                match misread {
                    Misread::Fails => disks.log.fail_nth(Op::Read, nth),
                    Misread::Flip => disks.log.misread_nth(LogMisread::Flip, nth),
                    Misread::Stale => disks.log.misread_nth(LogMisread::Stale, nth),
                    Misread::Misdirected => disks.log.misread_nth(LogMisread::Misdirected, nth),
                }
                self.counts.fault("misread");
            }
            Fault::FailStore { member, flush, .. } => {
                self.impair(self.member(member), "failing store", |disks| match flush {
                    true => disks.store.fail_flush_after(0),
                    false => disks.store.fail_write_after(0),
                });
            }
            Fault::FullDisk { member, room_bytes, .. } => {
                self.impair(self.member(member), "full disk", |disks| {
                    disks.log.set_capacity_bytes(Some(disks.log.used_bytes() + room_bytes));
                });
            }
            Fault::FlipBit { member, place, ms } => {
                self.flip_bit(self.member(member), place, ms, false)
            }
            Fault::OldDisk { member, ms } => self.copy_disks(self.member(member), ms),
            Fault::LoseDisk { member } => {
                let m = self.member(member);
                if !self.can_do_without(m) {
                    self.schedule_crash(
                        m,
                        ScheduledCrash { crash: Crash::PowerLose, moment: Moment::Now, ms: 1_000 },
                    );
                    return;
                }
                self.counts.fault("lost disk");
                // Its identity is gone with it: another member may take its place, not itself.
                self.lost(m, false);
            }
            other => unreachable!("{other:?} is no fault of a disk"),
        }
    }

    /// Arms a fault in the disks of a member, if it runs.
    fn impair(&mut self, m: usize, kind: &'static str, arm: impl FnOnce(&Disks)) {
        let host = &mut self.hosts[m];
        if let (Some(disks), Some(_)) = (&host.disks, &host.process) {
            host.impaired = true;
            arm(disks);
            self.counts.fault(kind);
        }
    }

    fn crash_all(&mut self, crash: Crash, ms: u64) {
        self.counts.fault("crash of all");
        for m in 0..self.hosts.len() {
            if self.hosts[m].process.is_some() {
                self.crash(m, crash);
                let later = self.timing.random_range(0..=ms);
                self.come_back(m, ms + later);
            }
        }
    }

    fn pause(&mut self, m: usize, ms: u64) {
        self.counts.fault("pause");
        self.hosts[m].paused_until = self.hosts[m].paused_until.max(self.until(ms));
    }

    /// A clock leaps forward a little, as when a whole machine was held up while it was read.
    /// Leaps are few and short, so that the checker of leases knows how fast a clock can be.
    fn jump(&mut self, m: usize, ms: u64) {
        if self.hosts[m].leaps < LEAPS_MAX {
            self.hosts[m].leaps += 1;
            self.counts.fault("clock's leap");
            let by = (ms * MILLISECOND).min(LEAP_MAX);
            self.hosts[m].clock.jump(self.now, by);
        }
    }

    /// Damages a log while its member is down. A damaged log must either refuse to open or have
    /// the same content as before (the bit was in unused space). A bit in the last batch may make
    /// that batch look torn as long as no later record shows that it was synced. The disk is then
    /// repaired, because acknowledged entries would be missing. With `is_near_start` the bit is in the
    /// first bytes of a file, so that small files and used space are hit often.
    pub(super) fn flip_bit(&mut self, m: usize, place: u64, ms: u64, is_near_start: bool) {
        let bytes_max = if is_near_start { 256 } else { usize::MAX };
        if self.hosts[m].process.is_none() {
            return;
        }
        self.crash(m, Crash::Kill);
        self.come_back(m, ms);
        let seed: u64 = self.disk_rng.random();
        let (config, identity) = self.log_settings(m);
        let Some(disks) = &mut self.hosts[m].disks else { return };
        let dir = Path::new(LOG_DIR);
        let Ok(names) = disks.log.list(dir) else { return };
        let files: Vec<_> = names.iter().map(|name| dir.join(name)).collect();
        let sizes: Vec<usize> = files
            .iter()
            .map(|file| disks.log.contents(file).map_or(0, |c| c.len().min(bytes_max)))
            .collect();
        let total: usize = sizes.iter().sum();
        if total == 0 {
            return;
        }
        let mut byte = usize::try_from(place % total as u64).unwrap_or(0);
        let file = sizes.iter().position(|size| {
            let here = byte < *size;
            byte -= if here { 0 } else { *size };
            here
        });
        let Some(file) = file else { return };
        let damaged = disks.log.fork(seed);
        damaged.flip_bit(&files[file], byte, u8::try_from(place % 8).unwrap_or(0));
        let open = |disk| Wal::open(Arc::new(disk), dir, config.clone(), identity, LogIndex(0));
        let before = open(disks.log.fork(seed)).map(|(_, recovered)| recovered);
        let after = open(damaged.fork(seed)).map(|(_, recovered)| recovered);
        self.counts.fault("flipped bit");
        match (before, after) {
            (Ok(before), Ok(after))
                if (before.last, before.hard_state) == (after.last, after.hard_state) =>
            {
                drystone_probe::mark!("sim.flip_harmless");
                disks.log = damaged;
            }
            (Ok(_), Ok(_)) => drystone_probe::mark!("sim.flip_read_as_torn"),
            (Ok(_), Err(_)) => {
                drystone_probe::mark!("sim.flip_refused");
                disks.is_damaged = true;
            }
            (Err(_), _) => {}
        }
    }

    /// Ends all faults, repairs the disks and starts the members that are down.
    pub(crate) fn heal(&mut self) {
        self.calm.since = self.now;
        self.network.heal();
        for m in 0..self.hosts.len() {
            let host = &mut self.hosts[m];
            host.scheduled_crash = None;
            host.paused_until = 0;
            host.slow_disk = (0, 0);
            host.slow_apply = (0, 0);
            host.copy = None;
            host.restored = None;
            host.hung_disk.end = host.hung_disk.end.min(self.now);
            host.clock.drift(self.now, 0);
            if let Some(disks) = &host.disks {
                disks.log.set_capacity_bytes(None);
            }
            if host.process.is_none() && host.disks.is_some() && !host.is_retired {
                self.come_back(m, 1);
            }
            if self.hosts[m].is_awaited {
                self.join(m);
            }
        }
    }

    /// Checks again after a pause whether the cluster has recovered.
    pub(super) fn settle_in(&mut self, ms: u64) {
        self.after(ms * MILLISECOND, Event::Settle);
    }
}

fn disk_op(op: DiskOp) -> Op {
    match op {
        DiskOp::Write => Op::Write,
        DiskOp::SyncData => Op::SyncData,
        DiskOp::Create => Op::Create,
        DiskOp::Rename => Op::Rename,
        DiskOp::SyncDir => Op::SyncDir,
        DiskOp::Any => Op::AnyChange,
    }
}
