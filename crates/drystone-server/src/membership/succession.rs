//! Makes the membership changes of `member replace`. `drystone_admin::replace` decides them.

use super::reconfigure::Reconfigurer;
use crate::survey::Surveyor;
use drystone_access::Authority;
use drystone_admin::replace::{Step, next_step};
use drystone_api::adminpb as pb;
use drystone_api::errors::EtcdError;
use drystone_machine::{Change, Member};
use drystone_types::MemberId;
use std::sync::atomic::Ordering;
use tonic::Status;

impl Reconfigurer {
    /// Returns the ID of the learner that takes the place of `old`.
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
        let _alone = self
            .replacing
            .try_lock()
            .map_err(|_| Status::unavailable("another replacement is in progress"))?;

        // This keeps the old member from exiting before its successor is added.
        surveyor.replacing.store(old.0, Ordering::Release);
        let outcome = self.take_steps(authority, surveyor.survey().await, old, peer_urls).await;
        surveyor.replacing.store(0, Ordering::Release);
        outcome
    }

    async fn take_steps(
        &self,
        authority: &Authority,
        mut survey: pb::ClusterSurvey,
        old: MemberId,
        peer_urls: &[String],
    ) -> Result<u64, Status> {
        let known =
            survey.members.iter().chain(&survey.former_members).find(|member| member.id == old.0);
        let member = known.cloned().ok_or(EtcdError::MemberNotFound)?;

        loop {
            let (id, change) = match next_step(&survey, &member, peer_urls)
                .map_err(Status::failed_precondition)?
            {
                Step::Done(id) => return Ok(id),
                Step::Remove => {
                    self.remove_member(authority, old).await?;
                    survey.members.retain(|member| member.id != old.0);
                    continue;
                }
                Step::AddLearner(pb::Member { id, name, peer_urls, .. }) => (
                    id,
                    Change::Add(Member {
                        id,
                        name,
                        peer_urls,
                        is_learner: true,
                        ..Member::default()
                    }),
                ),
                Step::Update(pb::Member { id, peer_urls, .. }) => {
                    (id, Change::Update(Member { id, peer_urls, ..Member::default() }))
                }
            };
            self.proposer.change_membership(authority, change).await?;
            return Ok(id);
        }
    }
}
