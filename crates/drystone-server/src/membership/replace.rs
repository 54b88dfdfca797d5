//! Makes the membership changes of `member replace` and `--auto-join`. `drystone_admin::replace` decides them.
//!
//! The old id must not be used again, since the member's votes and acknowledgements are lost. So
//! the old entry is removed, and a learner with a new id is added, which starts with an empty log. It is
//! promoted like any learner once it has caught up.

use crate::membership::reconfigure::{Reconfigurer, contact};
use crate::survey::Surveyor;
use drystone_access::Authority;
use drystone_admin::replace::{Step, next_change, next_step};
use drystone_api::adminpb as pb;
use drystone_api::errors::EtcdError;
use drystone_discovery::same_text;
use drystone_machine::{Change, Member, Membership};
use drystone_member::reconfigure::Contact;
use drystone_peer::{ReplaceRefused, Replacement};
use drystone_types::MemberId;
use std::sync::atomic::Ordering;
use tonic::Status;

const IS_BUSY: &str = "another replacement is in progress";

impl Reconfigurer {
    /// For an operator. Returns the ID of the learner that takes the place of `old`.
    pub(crate) async fn appoint_successor(
        &self,
        authority: &Authority,
        surveyor: &Surveyor,
        old: MemberId,
        peer_urls: &[String],
    ) -> Result<u64, Status> {
        if old == self.cluster.member {
            return Err(Status::unavailable(
                "a member cannot replace itself: send the request to another member",
            ));
        }
        let _alone = self.replacing.try_lock().map_err(|_| Status::unavailable(IS_BUSY))?;
        surveyor.commit_test_entry().await?;
        let survey = surveyor.survey().await;
        let known = survey.members.iter().chain(&survey.former_members).find(|it| it.id == old.0);
        let member = known.cloned().ok_or(EtcdError::MemberNotFound)?;

        // This keeps the old member from exiting before its successor is added.
        surveyor.replacing.store(old.0, Ordering::Release);
        let decide = |survey: &_| next_step(survey, &member, peer_urls);
        let outcome = self.take_steps(authority, survey, old, decide).await;
        surveyor.replacing.store(0, Ordering::Release);
        outcome
    }

    /// For a member that lost its data, on the leader. Retries continue with the remaining steps.
    ///
    /// # Errors
    /// [`ReplaceRefused`] shows whether a retry can succeed.
    pub(crate) async fn replace_member(
        &self,
        replacement: Replacement,
    ) -> Result<Vec<Member>, ReplaceRefused> {
        if !self.cluster.raft.is_leader() {
            return Err(ReplaceRefused::NotLeader);
        }
        let _alone = self.replacing.try_lock().map_err(|_| later(IS_BUSY))?;

        // This applies what earlier leaders committed, and proves that the others have a quorum. They need not be
        // healthy: a quarantined member votes, and may be waiting for this one before it repairs itself.
        self.proposer.reader.confirm_read().await.map_err(refused)?;
        let membership = self.cluster.membership();
        check_requester(&membership, &replacement).map_err(ReplaceRefused::Never)?;
        let Replacement { name, peer_urls, old, new } = replacement;
        if let Some(id) =
            [old, new].into_iter().find(|id| contact(&self.cluster, *id) != Contact::None)
        {
            return Err(later(&format!(
                "member {id} is still connected to the cluster; if it is also running on another \
                 machine, stop one of the two processes"
            )));
        }

        let survey = pb::ClusterSurvey {
            members: membership.members().map(Into::into).collect(),
            max_learners: self.cluster.config.learners_max as u64,
            ..pb::ClusterSurvey::default()
        };
        let member = pb::Member { id: old.0, name, peer_urls, ..pb::Member::default() };
        let decide = |survey: &_| next_change(survey, &member, &member.peer_urls, Some(new.0));
        let replaced = self.take_steps(&Authority::of_this_member(), survey, old, decide).await;
        replaced.map_err(|status| later(status.message()))?;
        Ok(self.cluster.members())
    }

    async fn take_steps(
        &self,
        authority: &Authority,
        mut survey: pb::ClusterSurvey,
        old: MemberId,
        decide: impl Fn(&pb::ClusterSurvey) -> Result<Step, String>,
    ) -> Result<u64, Status> {
        loop {
            let (id, change) = match decide(&survey).map_err(Status::failed_precondition)? {
                Step::Done(id) => return Ok(id),
                Step::Remove => {
                    tracing::warn!(member = %old, "removing a member in order to replace it");
                    self.remove_member(authority, old).await?;
                    survey.members.retain(|member| member.id != old.0);
                    continue;
                }
                Step::AddLearner(pb::Member { id, name, peer_urls, is_learner, .. }) => (
                    id,
                    Change::Add(Member { id, name, peer_urls, is_learner, client_urls: vec![] }),
                ),
                Step::Update(pb::Member { id, peer_urls, .. }) => {
                    (id, Change::Update(Member { id, peer_urls, ..Member::default() }))
                }
            };
            self.proposer.change_membership(authority, change).await?;
            return Ok(id);
        }
    }

    /// Promotes a learner that replaced a member, once it has caught up. The quorum is checked even
    /// without `--strict-reconfig-check`.
    ///
    /// # Errors
    /// As [`Self::replace_member`].
    pub(crate) async fn promote_replacement(
        &self,
        id: MemberId,
    ) -> Result<Vec<Member>, ReplaceRefused> {
        let membership = self.cluster.membership();
        if membership.is_removed(id) {
            return Err(ReplaceRefused::Never(format!("member {id} was removed")));
        }
        if membership.member(id).is_some_and(|member| !member.is_learner) {
            return Ok(self.cluster.members());
        }
        self.quorum_check(&membership).may_promote().map_err(refused)?;
        self.promote_here(&Authority::of_this_member(), id).await.map_err(refused)?;
        Ok(self.cluster.members())
    }
}

fn later(reason: &str) -> ReplaceRefused {
    ReplaceRefused::Later(reason.to_owned())
}

fn refused(error: EtcdError) -> ReplaceRefused {
    match error {
        EtcdError::NotLeader => ReplaceRefused::NotLeader,
        other => later(other.message()),
    }
}

/// A member may only replace itself, and only by an ID that nobody else has had.
fn check_requester(membership: &Membership, replacement: &Replacement) -> Result<(), String> {
    let Replacement { name, peer_urls, old, new } = replacement;
    if new.is_none() || new == old || membership.is_removed(*new) || peer_urls.is_empty() {
        return Err("a replacement member needs an unused ID and at least one peer URL".to_owned());
    }
    if membership.member(*old).is_none() && !membership.is_removed(*old) {
        return Err(format!("member {old} does not exist"));
    }

    let conflicts = |member: &&Member| match [*old, *new].contains(&member.member_id()) {
        // A member that never started has no name.
        true => !same_text(&member.peer_urls, peer_urls) || ![name, ""].contains(&&*member.name),
        false => member.peer_urls.iter().any(|url| peer_urls.contains(url)),
    };
    membership.members().find(conflicts).map_or(Ok(()), |other| {
        let (id, urls) = (other.member_id(), other.peer_urls.join(","));
        Err(format!(
            "it conflicts with member {id}, which is named {:?} and is at {urls}",
            other.name
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::Batch;

    fn url(id: u64) -> Vec<String> {
        vec![format!("http://m{id}:1")]
    }

    /// Three voters with ids 1 to 3.
    fn three() -> Membership {
        let mut membership = Membership::default();
        for id in 1..=3 {
            let name = format!("m{id}");
            let member = Member { id, name, peer_urls: url(id), ..Member::default() };
            membership.apply(Change::Add(member), &mut Batch::new());
        }
        membership
    }

    fn replacement() -> Replacement {
        let old = MemberId(3);
        let new = MemberId(30);
        Replacement { name: "m3".to_owned(), peer_urls: url(3), old, new }
    }

    fn learner(id: u64, url: Vec<String>) -> Change {
        Change::Add(Member { id, peer_urls: url, is_learner: true, ..Member::default() })
    }

    #[test]
    fn a_request_stays_valid_until_its_new_id_is_removed() {
        let mut membership = three();
        let (old, new) = (MemberId(3), MemberId(30));
        for change in
            [Change::Remove(old), learner(30, url(3)), Change::Promote(new), Change::Remove(new)]
        {
            assert_eq!(check_requester(&membership, &replacement()), Ok(()));
            membership.apply(change, &mut Batch::new());
        }
        assert!(check_requester(&membership, &replacement()).is_err());

        // An operator has added the member again meanwhile.
        let mut membership = three();
        membership.apply(Change::Remove(old), &mut Batch::new());
        membership.apply(learner(31, url(3)), &mut Batch::new());
        assert!(check_requester(&membership, &replacement()).is_err());
    }

    #[test]
    fn a_replacement_must_match_the_replaced_member() {
        let membership = three();
        let refused = |change: &dyn Fn(&mut Replacement)| {
            let mut replacement = replacement();
            change(&mut replacement);
            check_requester(&membership, &replacement).is_err()
        };
        assert!(refused(&|r| r.name = "other".to_owned()));
        assert!(refused(&|r| r.peer_urls = url(2)));
        assert!(refused(&|r| r.old = MemberId(2)));
        assert!(refused(&|r| r.old = MemberId(77)));
        assert!(refused(&|r| r.new = MemberId(3)));
        assert!(refused(&|r| r.new = MemberId(1)));
        assert!(refused(&|r| r.new = MemberId(0)));
        assert!(refused(&|r| r.peer_urls.clear()));
        assert!(!refused(&|_| {}));
    }
}
