//! Remembers the names and addresses of removed members, so that `member replace` can bring them back.

use super::Machine;
use crate::{FeatureLevel, Member, Membership};
use drystone_api::adminpb as pb;
use drystone_backend::Table;
use drystone_backend::own::OwnRecord;
use prost::Message as _;

const FORMER_MEMBERS_MAX: usize = 16;

impl From<&Member> for pb::Member {
    fn from(member: &Member) -> Self {
        let Member { id, name, peer_urls, client_urls, is_learner } = member.clone();
        Self { id, name, peer_urls, client_urls, is_learner, ..Self::default() }
    }
}

impl Machine {
    /// The most recently removed members, oldest first. No entry depends on them.
    pub fn former_members(&self) -> &[pb::Member] {
        &self.former_members.members
    }

    pub(super) fn remember_removed(&mut self, before: &Membership) {
        let removed =
            before.members().find(|member| self.membership.member(member.member_id()).is_none());
        let Some(removed) =
            removed.filter(|_| before.feature_level() >= FeatureLevel::ONLINE_RESTORE)
        else {
            return;
        };

        let members = &mut self.former_members.members;
        members.push(removed.into());
        members.drain(..members.len().saturating_sub(FORMER_MEMBERS_MAX));
        self.batch.put(
            Table::Meta,
            OwnRecord::FormerMembers.key(),
            self.former_members.encode_to_vec(),
        );
    }
}
