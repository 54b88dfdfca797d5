//! Changes of membership. A change is complete when raft has adopted it.

use crate::member::cluster::Cluster;
use crate::member::inputs::Input;
use crate::member::proposer::Proposer;
use crate::membership::convert::member_of;
use drystone_access::{Authority, Caller};
use drystone_api::errors::EtcdError;
use drystone_machine::{Change, Member, Membership, member_id};
use drystone_member::NotReady;
use drystone_member::reconfigure::{Contact, QuorumCheck};
use drystone_peer::{FetchError, PromoteRefused};
use drystone_types::MemberId;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::{Mutex, oneshot};

/// How long another member must have been reachable to count on it (etcd: 5 s).
const CONTACT_MIN: Duration = Duration::from_secs(5);
/// How long to wait until a leader that is removed has transferred its leadership. It is removed in
/// any case.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);
/// Pause before a leader that did not answer is asked again.
const FORWARD_PAUSE: Duration = Duration::from_millis(50);

/// Changes the membership and the leader.
#[derive(Debug)]
pub(crate) struct Reconfigurer {
    pub(super) cluster: Arc<Cluster>,
    pub(super) proposer: Arc<Proposer>,
    /// Held while a member that lost its data is replaced: one at a time.
    pub(super) replacing: Mutex<()>,
}

impl Reconfigurer {
    pub(crate) fn new(proposer: Arc<Proposer>) -> Self {
        Self { cluster: proposer.cluster.clone(), proposer, replacing: Mutex::new(()) }
    }

    /// Adds a member under an id made from its URLs and the time.
    ///
    /// # Errors
    /// etcd's; after a timeout the change may yet be made.
    pub(crate) async fn add_member(
        &self,
        authority: &Authority,
        peer_urls: Vec<String>,
        is_learner: bool,
    ) -> Result<Member, EtcdError> {
        if self.cluster.config.strict_reconfig_check {
            self.quorum_check(&self.cluster.membership()).may_add(is_learner)?;
        }
        // etcd applies the entry by its own --max-learners, which cannot be asked.
        if is_learner && self.cluster.is_open_to_etcd() {
            self.proposer.reader.confirm_read().await?;
            if !self.cluster.membership().conf_state().learners.is_empty() {
                return Err(EtcdError::TooManyLearners);
            }
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let id = member_id(&peer_urls, "", Some(now.as_secs()));
        let member = Member { id: id.0, peer_urls, is_learner, ..Member::default() };
        self.proposer.change_membership(authority, Change::Add(member.clone())).await?;
        Ok(member)
    }

    /// Removes a member permanently. A leader transfers its leadership first.
    ///
    /// # Errors
    /// As [`Self::add_member`].
    pub(crate) async fn remove_member(
        &self,
        authority: &Authority,
        id: MemberId,
    ) -> Result<(), EtcdError> {
        if self.cluster.config.strict_reconfig_check {
            self.quorum_check(&self.cluster.membership()).may_remove(id)?;
        }
        // The state machine refuses this too, but a learner that runs etcd would panic.
        if self.cluster.is_open_to_etcd() && self.cluster.membership().conf_state().voters == [id] {
            return Err(EtcdError::MemberNotEnoughStarted);
        }
        let is_member = self.cluster.membership().member(id).is_some();
        if is_member && self.cluster.raft.leader() == Some(id) {
            self.relieve(id).await;
        }
        let removed = self.proposer.change_membership(authority, Change::Remove(id));
        if id != self.cluster.member {
            return removed.await;
        }
        // A removed member may not receive the commit of its own removal. Then other members report
        // it when it contacts them.
        let mut left = self.cluster.lifecycle.left.subscribe();
        tokio::select! {
            removed = removed => removed?,
            _ = left.wait_for(|left| *left) => {}
        }

        // The caller may shut this machine down as soon as it has the response.
        let released = super::removal::wait_until_released(&self.cluster);
        let limit = self.cluster.config.request_timeout();
        tokio::time::timeout(limit, released).await.map_err(|_| EtcdError::Timeout)
    }

    /// Changes the peer URLs of a member. As in etcd they are not checked.
    ///
    /// # Errors
    /// As [`Self::add_member`].
    pub(crate) async fn update_member(
        &self,
        authority: &Authority,
        id: MemberId,
        peer_urls: Vec<String>,
    ) -> Result<(), EtcdError> {
        let update = Change::Update(Member { id: id.0, peer_urls, ..Member::default() });
        self.proposer.change_membership(authority, update).await
    }

    /// Promotes a learner. Only the leader knows whether it has caught up, so other members forward
    /// the request with the credentials of `caller`, which the leader checks again.
    ///
    /// # Errors
    /// As [`Self::add_member`].
    pub(crate) async fn promote_member(
        &self,
        authority: &Authority,
        id: MemberId,
        caller: &Caller,
    ) -> Result<Vec<Member>, EtcdError> {
        match self.promote_here(authority, id).await {
            Ok(()) => Ok(self.cluster.members()),
            Err(EtcdError::NotLeader) => {
                let limit = self.cluster.config.request_timeout();
                let there = self.promote_there(authority, id, caller);
                let asked = tokio::time::timeout(limit, there).await;
                asked.unwrap_or(Err(EtcdError::Timeout))
            }
            Err(error) => Err(error),
        }
    }

    /// Promotes a learner on the leader.
    ///
    /// # Errors
    /// As [`Self::add_member`]; [`EtcdError::NotLeader`] on any other member.
    pub(crate) async fn promote_here(
        &self,
        authority: &Authority,
        id: MemberId,
    ) -> Result<(), EtcdError> {
        let outcome = self.promote_as_leader(authority, id).await;
        match outcome {
            Ok(()) => self.cluster.metrics.promoted.increment(1),
            Err(EtcdError::NotLeader) => {}
            Err(error) => self.cluster.metrics.not_promoted(error.message()),
        }
        outcome
    }

    async fn promote_as_leader(
        &self,
        authority: &Authority,
        id: MemberId,
    ) -> Result<(), EtcdError> {
        let (reply, answer) = oneshot::channel();
        self.proposer.send(Input::CheckLearner(id, reply))?;
        answer.await.map_err(|_| EtcdError::Stopped)?.map_err(NotReady::refusal)?;
        if self.cluster.config.strict_reconfig_check {
            self.quorum_check(&self.cluster.membership()).may_promote()?;
        }
        self.proposer.change_membership(authority, Change::Promote(id)).await
    }

    /// Forwards a promotion to the leader, and retries until it responds.
    async fn promote_there(
        &self,
        authority: &Authority,
        id: MemberId,
        caller: &Caller,
    ) -> Result<Vec<Member>, EtcdError> {
        let caller = caller.to_pass_on();
        loop {
            for url in self.cluster.leader_urls().await {
                match self.cluster.fetch.promote_member(&url, id, &caller).await {
                    Ok(members) => {
                        return Ok(members.into_iter().map(member_of).collect());
                    }
                    Err(FetchError::Refused(PromoteRefused::NotFound)) => {
                        return Err(EtcdError::MemberNotFound);
                    }
                    Err(FetchError::Refused(PromoteRefused::NotLearner)) => {
                        return Err(EtcdError::MemberNotLearner);
                    }
                    Err(FetchError::Refused(PromoteRefused::NotReady)) => {
                        return Err(EtcdError::LearnerNotReady);
                    }
                    Err(error) => {
                        tracing::debug!(%error, %url, "the leader could not promote the member")
                    }
                }
            }
            if self.cluster.raft.is_leader() {
                return self.promote_here(authority, id).await.map(|()| self.cluster.members());
            }
            tokio::time::sleep(FORWARD_PAUSE).await;
        }
    }

    /// Transfers leadership to a voter, and waits until it leads.
    ///
    /// # Errors
    /// [`EtcdError::NotLeader`], [`EtcdError::BadLeaderTransferee`], or a timeout.
    pub(crate) async fn move_leader(&self, _: &Authority, to: MemberId) -> Result<(), EtcdError> {
        if !self.cluster.raft.is_leader() {
            return Err(EtcdError::NotLeader);
        }
        if self.cluster.membership().member(to).is_none_or(|member| member.is_learner) {
            return Err(EtcdError::BadLeaderTransferee);
        }
        if to == self.cluster.member {
            return Ok(());
        }
        let (reply, begun) = oneshot::channel();
        self.proposer.send(Input::Transfer(to, reply))?;
        begun.await.map_err(|_| EtcdError::Stopped)??;
        let limit = self.cluster.config.request_timeout();
        if self.cluster.raft.leader_becomes(limit, |leader| leader == Some(to)).await {
            return Ok(());
        }
        Err(EtcdError::TimeoutLeaderTransfer)
    }

    /// Transfers leadership away from a member that is about to be removed, so that the others need
    /// not wait for an election timeout.
    async fn relieve(&self, leader: MemberId) {
        let (done, begun) = oneshot::channel();
        let input = if leader == self.cluster.member {
            Input::HandOver(done)
        } else {
            Input::TakeOver(done)
        };
        if self.proposer.send(input).is_err() || begun.await.is_err() {
            return;
        }
        let moved = |now: Option<MemberId>| now.is_some() && now != Some(leader);
        if !self.cluster.raft.leader_becomes(HAND_OVER_MAX, moved).await {
            tracing::warn!(%leader, "the leader did not transfer leadership; removing it anyway");
        }
    }

    pub(crate) fn quorum_check<'a>(
        &self,
        membership: &'a Membership,
    ) -> QuorumCheck<'a, impl Fn(MemberId) -> Contact + use<'_, 'a>> {
        QuorumCheck { membership, contact: move |id| contact(&self.cluster, id) }
    }
}

/// Whether this member can reach another one.
pub(crate) fn contact(cluster: &Cluster, id: MemberId) -> Contact {
    if id == cluster.member {
        return Contact::Lasting;
    }
    match cluster.connected_since(id) {
        None => Contact::None,
        Some(since) if since.elapsed() >= CONTACT_MIN => Contact::Lasting,
        Some(_) => Contact::Fresh,
    }
}
