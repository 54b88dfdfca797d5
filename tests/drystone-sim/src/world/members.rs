//! Changes of membership: what a server's cluster service does for them, and what operators and
//! machines do around it.

use super::{Event, Local, World};
use crate::checkers::members::MembershipChange;
use crate::clock::{MILLISECOND, Micros, SECOND};
use crate::host::{Input, Origin};
use crate::network::HOSTS_MAX;
use crate::plan::{Ask, Crash, Op, Who};
use crate::random::Draw;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    self as etcd, InternalRaftRequest, MemberListResponse, RequestHeader,
};
use drystone_api::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use drystone_judge::{MembersRequest, Outcome, Request, Response};
use drystone_machine::{Change, Member, convert, member_id};
use drystone_member::NotReady;
use drystone_member::reconfigure::{
    Contact, QuorumCheck, can_confirm_removal, must_await_confirmation,
};
use drystone_raft::ApplyConfChangeError;
use drystone_types::{ConfState, LogIndex, MemberId};
use prost::Message as _;

/// An id that no member ever has ("nobody" in ASCII).
const UNKNOWN_MEMBER: MemberId = MemberId(0x6e6f_626f_6479);
/// Ids depend on the second in which a member is added. Clocks of machines differ and are set
/// back, so that here all of so many seconds count as one, and ids come again.
const ID_SECONDS: u64 = 8;
/// How long another member must have been up to be counted on, in election timeouts (etcd: 5 s).
const CONTACT_ELECTIONS: u64 = 5;
/// How long a removed member still runs, so that others learn what it committed.
const REMOVAL_GRACE: Micros = 20 * MILLISECOND;
/// How long a member waits before it publishes its name again.
const PUBLISH_PAUSE: Micros = SECOND;
/// How long after its addition a member starts, if the plan has no time for it.
const JOIN_MS: u64 = 500;

pub(super) fn url(address: u16) -> String {
    format!("http://m{address}:2380")
}

impl World {
    /// The request of an operation about members or alarms, by the present state; `None` for other
    /// operations, and when no member fits.
    pub(super) fn members_request(&mut self, m: usize, op: &Op) -> Option<Request> {
        let request = match op {
            Op::MemberAdd { address, learner, start_ms } => {
                let request = etcd::MemberAddRequest {
                    peer_ur_ls: vec![url(*address)],
                    is_learner: *learner,
                };
                self.join_ms.insert(self.id_of(&request.peer_ur_ls), *start_ms);
                MembersRequest::Add(request)
            }
            Op::MemberRemove { who } => {
                let MemberId(id) = self.who(m, *who)?;
                MembersRequest::Remove(etcd::MemberRemoveRequest { id })
            }
            Op::MemberUpdate { who, address } => {
                let MemberId(id) = self.who(m, *who)?;
                let peer_ur_ls = vec![url(*address)];
                MembersRequest::Update(etcd::MemberUpdateRequest { id, peer_ur_ls })
            }
            Op::MemberPromote { who } => {
                let MemberId(id) = self.who(m, *who)?;
                MembersRequest::Promote(etcd::MemberPromoteRequest { id })
            }
            Op::MemberList { linearizable } => {
                let linearizable = *linearizable;
                MembersRequest::List(etcd::MemberListRequest { linearizable })
            }
            Op::Alarm { action, who, alarm } => {
                let MemberId(member_id) = self.who(m, *who)?;
                let action = *action;
                let alarm = *alarm;
                return Some(Request::Alarm(etcd::AlarmRequest { action, member_id, alarm }));
            }
            _ => return None,
        };
        Some(Request::Members(request))
    }

    /// The id of the member that an operation names.
    fn who(&self, asked: usize, who: Who) -> Option<MemberId> {
        let members = self.checkers.raft.memberships.newest();
        let of = |fits: &dyn Fn(&crate::host::Host) -> bool| {
            let here = self.hosts.iter().filter(|host| members.members.contains_key(&host.id));
            here.filter(|host| fits(host)).map(|host| host.id).next()
        };
        match who {
            Who::At(address) => {
                let mut at = self.hosts.iter().rev().filter(|host| host.address == address);
                at.next().map(|host| host.id)
            }
            Who::Leader => self.leader().map(|m| self.hosts[m].id),
            Who::Asked => Some(self.hosts[asked].id),
            Who::Down => of(&|host| host.disks.is_none() && !host.is_awaited)
                .or_else(|| of(&|host| host.process.is_none())),
            Who::Learner => members.learners().next(),
            Who::Removed => members.removed.first().copied(),
            Who::Nobody => Some(UNKNOWN_MEMBER),
            Who::Id(id) => Some(MemberId(id)),
        }
    }

    fn id_of(&self, urls: &[String]) -> MemberId {
        member_id(urls, "", Some(self.now / SECOND / ID_SECONDS))
    }

    /// Serves a request about members, as the server does.
    pub(super) fn serve_members(&mut self, m: usize, id: u64, request: &MembersRequest) {
        let change = match request {
            MembersRequest::List(list) if list.linearizable => return self.confirm(m, id),
            MembersRequest::List(_) => return self.list_members(m, id),
            MembersRequest::Promote(_) => return self.serve_at_leader(m, id),
            MembersRequest::Add(add) => Change::Add(Member {
                id: self.id_of(&add.peer_ur_ls).0,
                peer_urls: add.peer_ur_ls.clone(),
                is_learner: add.is_learner,
                ..Member::default()
            }),
            MembersRequest::Remove(remove) => Change::Remove(MemberId(remove.id)),
            MembersRequest::Update(update) => Change::Update(Member {
                id: update.id,
                peer_urls: update.peer_ur_ls.clone(),
                ..Member::default()
            }),
        };
        // A plan may add more members than a run has machines for.
        let crowded = self.hosts.len() >= HOSTS_MAX && matches!(change, Change::Add(_));
        match self.refuse_change(m, &change) {
            _ if crowded => self.turn_away(m, id, EtcdError::Unhealthy),
            Some(error) => {
                drystone_probe::mark!("sim.change_refused_for_the_quorum");
                self.turn_away(m, id, error);
            }
            None => self.input(m, Input::Change { id, change }),
        }
    }

    /// Asks raft whether a learner may be promoted, at the leader.
    pub(super) fn check_learner(&mut self, m: usize, id: u64) {
        let Some(process) = &self.hosts[m].process else { return };
        let Some(pending) = process.requests.get(&id) else { return };
        if let Request::Members(MembersRequest::Promote(promote)) = &pending.request {
            let learner = MemberId(promote.id);
            self.input(m, Input::CheckLearner(learner, id));
        }
    }

    pub(super) fn learner_checked(&mut self, m: usize, id: u64, checked: Result<(), NotReady>) {
        let Some(process) = &self.hosts[m].process else { return };
        let Some(pending) = process.requests.get(&id) else { return };
        let Request::Members(MembersRequest::Promote(promote)) = &pending.request else { return };
        let change = Change::Promote(MemberId(promote.id));
        let refusal = match checked {
            Ok(()) => match self.refuse_change(m, &change) {
                None => return self.input(m, Input::Change { id, change }),
                Some(error) => error,
            },
            Err(NotReady::NotLeader) => match pending.origin {
                Origin::Client => return self.try_later(m, id),
                Origin::Member(..) => return self.turn_away(m, id, EtcdError::NotLeader),
            },
            Err(not_ready) => {
                if let NotReady::Behind(_) = not_ready {
                    drystone_probe::mark!("sim.learner_not_ready");
                }
                not_ready.refusal()
            }
        };
        self.finish_request(m, id, Outcome::Refused(refusal));
    }

    /// Answers with the members as this member knows them.
    pub(super) fn list_members(&mut self, m: usize, id: u64) {
        let header = self.header(m);
        let Some(process) = &self.hosts[m].process else { return };
        let members = process.apply.machine().membership().members();
        let members = members.cloned().map(convert::member_message).collect();
        let response = Response::Members(MemberListResponse { header, members });
        self.finish_request(m, id, Outcome::Answered(response));
    }

    /// Checks a list of members that a client got: it must have been the membership at some time,
    /// and, unless it was a local read, not before any list that a client had got earlier.
    pub(super) fn check_members(
        &mut self,
        request: &Request,
        list: &MemberListResponse,
        seen_before: u64,
    ) {
        let local = matches!(request, Request::Members(MembersRequest::List(r)) if !r.linearizable);
        let from = if local { 0 } else { seen_before };
        match self.checkers.raft.memberships.find(from, list) {
            Some(index) => self.members_seen = self.members_seen.max(index),
            None => {
                let text = format!("at {} us since {from}: {list:?}", self.now);
                self.checkers.add_violation("members", "a list of members is one that was", text);
            }
        }
    }

    /// The error of etcd's strict check of a change, if the check is on.
    fn refuse_change(&self, m: usize, change: &Change) -> Option<EtcdError> {
        let membership = self.hosts[m].process.as_ref()?.apply.machine().membership();
        if !self.knobs.strict_reconfig {
            return None;
        }
        let check = QuorumCheck { membership, contact: |id| self.contact(m, id) };
        match change {
            Change::Add(new) => check.may_add(new.is_learner).err(),
            Change::Promote(_) => check.may_promote().err(),
            Change::Remove(id) => check.may_remove(*id).err(),
            Change::Update(_) => None,
        }
    }

    pub(super) fn reaches(&self, m: usize, id: MemberId) -> bool {
        let Some(&other) = self.numbers.get(&id) else { return false };
        let cut =
            self.network.is_cut(m, other, self.now) || self.network.is_cut(other, m, self.now);
        other == m || (self.hosts[other].process.is_some() && !cut)
    }

    fn contact(&self, m: usize, id: MemberId) -> Contact {
        if !self.reaches(m, id) {
            return Contact::None;
        }
        let other = self.numbers[&id];
        let long = self.knobs.election_ms() * MILLISECOND * CONTACT_ELECTIONS;
        let up = self.now.saturating_sub(self.hosts[other].up_since);
        if other == m || up >= long { Contact::Lasting } else { Contact::Fresh }
    }

    /// True when a member is a learner by what it has applied.
    pub(super) fn is_learner(&self, m: usize) -> bool {
        let host = &self.hosts[m];
        let machine = host.process.as_ref().map(|process| process.apply.machine());
        let member = machine.and_then(|machine| machine.membership().member(host.id));
        member.is_some_and(|member| member.is_learner)
    }

    fn attributes(&self, m: usize) -> Attributes {
        let address = self.hosts[m].address;
        let client_urls = vec![format!("http://m{address}:2379")];
        Attributes { name: format!("m{address}"), client_urls }
    }

    /// True when a member has applied its own current name and URLs.
    pub(super) fn is_known_by_name(&self, m: usize) -> bool {
        let host = &self.hosts[m];
        let attributes = self.attributes(m);
        let machine = host.process.as_ref().map(|process| process.apply.machine());
        machine.and_then(|machine| machine.membership().member(host.id)).is_some_and(|member| {
            member.name == attributes.name && member.client_urls == attributes.client_urls
        })
    }

    /// The command that publishes a member's name, under the number `id`.
    pub(super) fn own_attributes(&self, m: usize, id: u64) -> InternalRaftRequest {
        InternalRaftRequest {
            header: Some(RequestHeader { id, ..RequestHeader::default() }),
            cluster_member_attr_set: Some(ClusterMemberAttrSetRequest {
                member_id: self.hosts[m].id.0,
                member_attributes: Some(self.attributes(m)),
            }),
            ..Default::default()
        }
    }

    /// Publishes a member's name, and checks later whether that worked.
    pub(super) fn announce(&mut self, m: usize) {
        let id = self.fresh_id();
        let request = self.own_attributes(m, id);
        let Some(process) = &mut self.hosts[m].process else { return };
        process.announcement = Some(id);
        self.input(m, Input::Propose { id, data: request.encode_to_vec().into() });
        self.after(PUBLISH_PAUSE, self.for_process(m, Local::Announce));
    }

    /// Raft carried out a change that the machine accepted.
    pub(super) fn members_counted(
        &mut self,
        m: usize,
        index: LogIndex,
        counted: Result<ConfState, ApplyConfChangeError>,
    ) {
        match counted {
            Ok(members) => self.checkers.raft.changed(self.now, m, index, &members),
            Err(ApplyConfChangeError::Superseded { .. }) => {
                drystone_probe::mark!("sim.change_superseded");
            }
            Err(error) => self.blame(
                m,
                "raft",
                "what the machine accepts can be carried out",
                format!("entry {index}: {error}"),
            ),
        }
    }

    /// Operators follow the newest changes of membership: they start and stop machines.
    pub(super) fn follow_members(&mut self) {
        for change in self.checkers.raft.memberships.take_changes() {
            self.trace.record(self.now, format_args!("membership: {change:?}"));
            match change {
                MembershipChange::Added(id, _) if self.numbers.contains_key(&id) => {}
                MembershipChange::Added(id, urls) => {
                    self.counts.joined += 1;
                    let address = urls.first().and_then(|url| url.strip_prefix("http://m"));
                    let address = address.and_then(|rest| rest.split(':').next()?.parse().ok());
                    let m = self.new_host(id, address.unwrap_or(u16::MAX));
                    self.hosts[m].is_awaited = true;
                    let ms = self.join_ms.get(&id).copied().unwrap_or(JOIN_MS);
                    self.after(ms * MILLISECOND, Event::Join(m));
                }
                MembershipChange::Promoted(_) => self.counts.promoted += 1,
                MembershipChange::Removed(id) => {
                    self.counts.removed += 1;
                    if let Some(m) = self.numbers.get(&id) {
                        self.hosts[*m].is_removed = true;
                    }
                }
            }
        }
    }

    /// A member that was added starts for the first time, on empty disks.
    pub(super) fn join(&mut self, m: usize) {
        if std::mem::take(&mut self.hosts[m].is_awaited) {
            self.new_disks(m, &[], None);
            self.start(m);
        }
    }

    /// A member that has applied its own removal exits soon, unless it must wait for a peer to confirm.
    pub(super) fn end_if_removed(&mut self, m: usize) {
        let host = &self.hosts[m];
        let Some(process) = &host.process else { return };
        let membership = process.apply.machine().membership();
        if !membership.is_removed(host.id) {
            return;
        }

        if !must_await_confirmation(membership, host.id) {
            self.after(REMOVAL_GRACE, Event::Process(m, host.incarnation, Local::Retire));
        }
        self.interrupt_last_removal(m);
    }

    /// True when a member knows that another was removed, and so refuses its messages.
    pub(super) fn refuses_removed(&self, m: usize, other: usize) -> bool {
        self.hosts[other].is_removed
            && self.hosts[m].process.as_ref().is_some_and(|process| {
                process.apply.machine().membership().is_removed(self.hosts[other].id)
            })
    }

    /// Answers a removed member that still sends with its removal, which ends it.
    pub(super) fn reject_removed(&mut self, from: usize, incarnation: u64, by: usize) {
        if !self.network.is_cut(by, from, self.now) && self.is_released_by(from, by) {
            drystone_probe::mark!("sim.removed_member_was_notified");
            self.after(REMOVAL_GRACE, Event::Process(from, incarnation, Local::Retire));
        }
    }

    /// Whether a removed member exits when `by` reports the removal.
    fn is_released_by(&self, m: usize, by: usize) -> bool {
        self.hosts[m].process.as_ref().is_some_and(|process| {
            let membership = process.apply.machine().membership();
            !must_await_confirmation(membership, self.hosts[m].id)
                || can_confirm_removal(membership, self.hosts[by].id)
        })
    }

    /// Lets a removed member contact the others, as a real transport does when it reconnects, so
    /// that it learns of its removal.
    pub(super) fn contact_as_removed(&mut self, m: usize) {
        if !self.hosts[m].is_removed || !self.timing.percent(10) {
            return;
        }
        let knows = |other: &usize| {
            let cut = self.network.is_cut(m, *other, self.now)
                || self.network.is_cut(*other, m, self.now);
            !cut && self.refuses_removed(*other, m) && self.is_released_by(m, *other)
        };
        if let Some(by) = (0..self.hosts.len()).filter(|other| *other != m).find(knows) {
            let incarnation = self.hosts[m].incarnation;
            self.reject_removed(m, incarnation, by);
        }
    }

    /// A member that was removed ends for good.
    pub(super) fn retire(&mut self, m: usize) {
        self.trace.record(self.now, format_args!("m{m} was removed and ends"));
        self.hosts[m].is_removed = true;
        self.hosts[m].is_retired = true;
        self.crash(m, Crash::Kill);
    }

    /// An operator clears one of the alarms that members know of.
    pub(super) fn disarm(&mut self) {
        let alarms = self.hosts.iter().filter_map(|host| {
            let (member, alarm) =
                host.process.as_ref()?.apply.machine().alarms().list(None).next()?;
            Some((member.0, alarm.number()))
        });
        let Some((member, alarm)) = alarms.clone().next() else { return };
        let serves = |m: &usize| {
            let process = self.hosts[*m].process.as_ref();
            process.is_some_and(|process| process.serves()) && !self.is_learner(*m)
        };
        let Some(asked) = (0..self.hosts.len()).find(serves) else { return };
        let asked = u8::try_from(asked).unwrap_or(0);
        for client in 0..self.knobs.clients {
            if self.clients[usize::from(client)].is_idle() {
                let op = Op::Alarm { action: 2, who: Who::Id(member), alarm };
                return self.enqueue(Ask { client, member: asked, retries: 0, op });
            }
        }
    }

    /// Whether those who vote and could run are a majority without this one.
    pub(super) fn can_do_without(&self, m: usize) -> bool {
        let gone = self.hosts[m].id;
        self.checkers.raft.memberships.newest().majority(|id| id != gone && self.can_run(id))
    }

    /// Whether there is, or is to be, a machine with a disk for a member, on which it can vote and
    /// lead.
    pub(super) fn can_run(&self, id: MemberId) -> bool {
        let host = self.numbers.get(&id).map(|m| &self.hosts[*m]);
        host.is_some_and(|h| (h.disks.is_some() || h.is_awaited) && !h.is_retired)
            && !self.lacks_entries(id)
            && !self.has_diverged(self.numbers[&id])
    }

    /// Whether members that can run suffice for the membership that was reached, and for all
    /// that some of them may still stand at.
    pub(super) fn can_recover(&self) -> bool {
        let applied = self.hosts.iter().filter(|host| self.can_run(host.id));
        let applied = applied.map(|host| host.process.as_ref().map_or(0, |p| p.applied));
        let oldest = applied.min().unwrap_or(0).max(self.founding.members.len() as u64);
        self.checkers.raft.memberships.since(oldest).all(|members| {
            let can_lead = members.voters().any(|id| self.can_take_over_from_quarantine(id));
            members.majority(|id| self.can_run(id) || can_lead && self.votes_in_quarantine(id))
        })
    }

    fn votes_in_quarantine(&self, id: MemberId) -> bool {
        let process = self.numbers.get(&id).and_then(|m| self.hosts[*m].process.as_ref());
        process.is_some_and(|process| process.is_quarantined()) && !self.lacks_entries(id)
    }

    /// Whether a member can lead, and needs no snapshot for that: quarantined members send none.
    fn can_take_over_from_quarantine(&self, id: MemberId) -> bool {
        let process = self.numbers.get(&id).and_then(|m| self.hosts[*m].process.as_ref());
        let Some(process) = process.filter(|_| self.can_run(id)) else { return false };
        let commit = process.consensus.node().status().commit;
        let others = self.hosts.iter().filter_map(|host| host.process.as_ref());
        let mut quarantined = others.filter(|other| other.is_quarantined());
        quarantined.all(|other| other.consensus.node().status().first <= commit)
    }

    /// Whether the newest membership holds a member.
    pub(super) fn belongs(&self, m: usize) -> bool {
        self.checkers.raft.memberships.newest().members.contains_key(&self.hosts[m].id)
    }
}
