//! Members with damaged files, which get their data again from the others.

use super::World;
use super::life::LOG_DIR;
use crate::clock::{MILLISECOND, Micros, SECOND};
use crate::host::{Input, Process, ProofRequest, Survey};
use crate::plan::Crash;
use crate::random::Draw;
use drystone_machine::{FeatureLevel, HistoryId};
use drystone_member::TermLimit;
use drystone_member::health::{Commit, Findings, Health, Obstacle, Peer, Situation, Step};
use drystone_raft::hard_state_after_loss;
use drystone_types::{MemberId, Term};
use prost::Message as _;
use rand::RngExt as _;
use std::collections::BTreeMap;
use std::path::Path;

/// How long a member waits for the proofs of the others before it asks again.
const PROOF_MAX: Micros = 2 * SECOND;
/// How long a disk hangs beside a damaged member.
const HANG_MS: std::ops::Range<u64> = 2_000..10_000;

impl World {
    /// The members whose bits are set.
    pub(super) fn members_of(&self, bits: u8) -> Vec<usize> {
        (0..8).filter(|bit| bits >> bit & 1 == 1).map(|bit| self.member(bit)).collect()
    }

    /// Damages the members whose bits are set, also if they are a majority: one of the files in the log's
    /// directory, or the store, which has no bytes here.
    pub(super) fn damage(&mut self, members: u8) {
        for m in self.members_of(members) {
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

    /// A scan finds damage in the log of a running member.
    pub(super) fn degrade(&mut self, m: usize) {
        let host = &mut self.hosts[m];
        if let (Some(_), Some(disks)) = (&host.process, &mut host.disks) {
            disks.is_damaged = true;
            self.counts.fault("damaged log of a running member");
        }
    }

    /// The disk of one member hangs, and the next member finds damage, as on failing shared storage.
    pub(super) fn damage_beside_a_hung_disk(&mut self, member: u8) {
        let hung = self.member(member);
        if self.hosts[hung].hung_disk.contains(&self.now) {
            return;
        }
        self.counts.fault("hung disk");
        let until = self.now + self.timing.random_range(HANG_MS) * MILLISECOND;
        self.hosts[hung].hung_disk = self.now..until;
        self.degrade(self.member(member.wrapping_add(1)));
    }

    /// The leader and another member find damage in their stores, and a third one is restarted.
    pub(super) fn damage_two(&mut self, member: u8) {
        let Some(leader) = self.leader() else { return };
        if (0..self.hosts.len()).any(|m| self.has_diverged(m)) {
            return;
        }
        let runs = |m: &usize| *m != leader && self.hosts[*m].process.is_some();
        let mut others: Vec<usize> = (0..self.hosts.len()).filter(runs).collect();
        if others.len() < 2 {
            return;
        }
        self.counts.fault("two damaged stores");
        let second = others.remove(usize::from(member) % others.len());
        let restarted = self.timing.pick(&others);
        self.crash(restarted, Crash::Kill);
        let down_ms = self.timing.random_range(100..3_000);
        self.come_back(restarted, down_ms);
        // An entry that the restarted member lacks, so that only a quarantined one can be elected.
        let data = self.own_attributes(leader, 0).encode_to_vec().into();
        self.input(leader, Input::Propose { id: 0, data });
        self.quarantine(leader, 0);
        self.quarantine(second, 0);
    }

    /// False if a member cannot start because of damage. After the faults an operator mends the files.
    pub(super) fn repair_before_start(&mut self, m: usize) -> bool {
        if self.health(m) != Health::Damaged || self.try_repair(m) {
            return true;
        }
        let is_mended = self.settle.has_begun();
        self.hosts[m].disks.iter_mut().for_each(|disks| disks.is_damaged = !is_mended);
        is_mended
    }

    /// What the server does about its health every second. In a third of the seeds a running member
    /// keeps its data, as with `--auto-repair=false`.
    pub(super) fn keep_health(&mut self, m: usize) {
        let id = self.history_of(m).map(|history| history.id());
        let terms = self.terms_of(m);
        if let (Some(id), Some(disks)) = (id, &mut self.hosts[m].disks)
            && id != HistoryId::NONE
        {
            disks.history = id;
            disks.terms = terms;
        }
        let is_damaged = matches!(self.health(m), Health::Degraded | Health::Quarantined);
        let may_repair = !self.seed.is_multiple_of(3) && !self.settle.has_begun();
        if is_damaged && may_repair && self.try_repair(m) {
            self.start(m);
        }
    }

    fn health(&self, m: usize) -> Health {
        let host = &self.hosts[m];
        let process = host.process.as_ref();
        let is_damaged = host.disks.as_ref().is_some_and(|disks| disks.is_damaged);
        Health::of(Findings {
            fails_to_start: is_damaged && process.is_none(),
            is_log_damaged: is_damaged,
            is_quarantined: process.is_some_and(Process::is_quarantined),
            lacks_entries: process.is_some_and(|it| it.consensus.node().has_lost_entries()),
            ..Findings::default()
        })
    }

    /// Takes the next step of a damaged member. True if it has new disks now.
    fn try_repair(&mut self, m: usize) -> bool {
        let Some(disks) = &self.hosts[m].disks else { return false };
        let limit = TermLimit::read(&disks.log, Path::new(LOG_DIR)).map(|(_, limit)| limit);
        let history = disks.history;
        self.hosts[m].survey.take_if(|survey| self.now > survey.began + PROOF_MAX);
        let situation = Situation {
            may_repair: true,
            history,
            terms: self.terms_of(m),
            knows_term: limit.is_some(),
            room_bytes: Some(u64::MAX),
            peers: self.answers(m),
            ..Situation::new(self.hosts[m].id, self.health(m))
        };
        match (situation.next_step(), limit) {
            (Step::BeginRepair, Some(limit)) => {
                self.check_quorum_without(m, &situation);
                self.begin_repair(m, limit);
                return true;
            }
            (Step::HandOver, _) => {
                self.hosts[m].survey = None;
                self.input(m, Input::HandOver(0));
            }
            (Step::Keep(Obstacle::NoCommit), _) if self.hosts[m].survey.is_none() => {
                self.ask_for_proofs(m, &situation);
            }
            _ => {}
        }
        false
    }

    /// Lets each sound member propose an entry, as the server's `prove_commit` does.
    fn ask_for_proofs(&mut self, m: usize, situation: &Situation) {
        let mut survey = Survey { began: self.now, requests: BTreeMap::new() };
        for peer in situation.peers.keys() {
            let other = self.numbers[peer];
            let id = self.fresh_id();
            let data = self.own_attributes(other, id).encode_to_vec().into();
            let Some(process) = &mut self.hosts[other].process else { continue };
            process.proofs.insert(id, false);
            survey.requests.insert(*peer, ProofRequest { id, leadership: process.leadership });
            self.input(other, Input::Propose { id, data });
        }
        self.hosts[m].survey = Some(survey);
    }

    /// What the members that `m` reaches have answered so far.
    fn answers(&self, m: usize) -> BTreeMap<MemberId, Peer> {
        let own = &self.hosts[m];
        let can_be_counted_on = |other: usize, process: &Process| {
            let level = process.apply.machine().membership().feature_level();
            process.serving
                && level >= FeatureLevel::FAST_FAILOVER
                && self.health(other) == Health::Sound
        };
        let mut sound = Vec::new();
        for (other, host) in self.hosts.iter().enumerate().filter(|(other, _)| *other != m) {
            if let Some(process) = &host.process
                && self.reaches(m, host.id)
                && can_be_counted_on(other, process)
            {
                let request = own.survey.as_ref().and_then(|it| it.requests.get(&host.id));
                sound.push((host.id, process, request.and_then(|it| commit(process, it))));
            }
        }
        let proved = sound.iter().filter(|(_, _, commit)| commit.is_some());
        let revision = proved.map(|(_, it, _)| it.apply.machine().reader().revision()).min();
        let mut peers = self.answers_of_restored_members();
        for (id, process, commit) in sound {
            let machine = process.apply.machine();
            let hash = revision.and_then(|at| machine.reader().snapshot().hash_kv(at).ok());
            let members = machine.membership().conf_state();
            let terms = process.terms.clone();
            peers.insert(id, Peer { members, commit, hash: commit.and(hash), terms });
        }
        peers
    }

    /// A member that runs may give up its vote only if the disks of a majority have worked since it asked.
    fn check_quorum_without(&mut self, m: usize, situation: &Situation) {
        let asked_at = self.hosts[m].survey.as_ref().map_or(self.now, |survey| survey.began);
        let works = |id: &&MemberId| {
            let hung = self.numbers.get(id).map(|other| &self.hosts[*other].hung_disk);
            **id != situation.member
                && hung.is_some_and(|hung| !hung.contains(&asked_at) || !hung.contains(&self.now))
        };
        let has_quorum = situation.peers.values().any(|peer| {
            peer.members.voters.iter().filter(works).count() > peer.members.voters.len() / 2
        });
        let is_any_hung = self.hosts.iter().any(|host| host.hung_disk.contains(&self.now));
        if is_any_hung && !has_quorum && self.hosts[m].process.is_some() {
            let text = format!("m{m} at {} us", self.now);
            self.checkers.add_violation("repair", "a repair ends no quorum", text);
        }
    }

    fn begin_repair(&mut self, m: usize, limit: Term) {
        drystone_probe::mark!("sim.member_repaired");
        self.trace.record(self.now, format_args!("m{m} moves its files away, after term {limit}"));
        self.crash(m, Crash::Kill);
        let has_data = |n: &usize| {
            *n != m && self.hosts[*n].disks.is_some() && self.hosts[*n].restored.is_none()
        };
        let others = (0..self.hosts.len()).filter(has_data);
        self.checkers.raft.discarded(self.now, m, limit, others);
        let history = self.hosts[m].disks.as_ref().map(|disks| disks.history).unwrap_or_default();
        self.format_disks(m, &[], Some(hard_state_after_loss(limit)));
        let host = &mut self.hosts[m];
        host.disks.iter_mut().for_each(|disks| disks.history = history);
        host.copy = None;
        host.survey = None;
    }
}

/// The proof of a member that has applied the entry of `request`, under the leader that it had before.
fn commit(process: &Process, request: &ProofRequest) -> Option<Commit> {
    let is_applied = process.proofs.get(&request.id) == Some(&true);
    let leader = request.leadership.leader;
    if !is_applied || leader.is_none() || process.leadership.term != request.leadership.term {
        return None;
    }
    Some(Commit { leader, history: process.apply.machine().membership().history(), store_bytes: 0 })
}
