//! Changes of membership as entries carry them: raftpb's `ConfChange` with etcd's JSON inside.

use crate::membership::{Change, ChangeContext, Member};
use bytes::Bytes;
use drystone_api::raftpb::{self, ConfChangeType as Kind};
use drystone_types::MemberId;
use prost::Message;
use serde::{Deserialize, Serialize};

/// etcd's context with one more field, which etcd skips.
#[derive(Serialize, Deserialize)]
struct LimitedContext {
    #[serde(flatten)]
    context: ChangeContext,
    #[serde(rename = "drystoneMaxLearners", default, skip_serializing_if = "Option::is_none")]
    learners_max: Option<usize>,
}

impl Change {
    /// The bytes of an entry for this change, for the client request `request` (0 for none).
    #[must_use]
    pub fn encode(&self, request: u64) -> Bytes {
        self.encode_with_limit(request, None)
    }

    /// As [`Change::encode`]. The addition of a learner is refused by every member if the cluster
    /// has `learners_max` of them by then.
    #[must_use]
    pub fn encode_with_limit(&self, request: u64, learners_max: Option<usize>) -> Bytes {
        let (kind, id, context) = match self {
            Self::Remove(id) => (Kind::ConfChangeRemoveNode, *id, None),
            Self::Promote(id) => {
                let member = Member { id: id.0, ..Member::default() };
                (Kind::ConfChangeAddNode, *id, Some(ChangeContext { member, is_promote: true }))
            }
            Self::Update(member) => (Kind::ConfChangeUpdateNode, member.member_id(), of(member)),
            Self::Add(member) if member.is_learner => {
                (Kind::ConfChangeAddLearnerNode, member.member_id(), of(member))
            }
            Self::Add(member) => (Kind::ConfChangeAddNode, member.member_id(), of(member)),
        };
        let learners_max = if kind == Kind::ConfChangeAddLearnerNode { learners_max } else { None };
        let context = context.map_or_else(Vec::new, |context| {
            serde_json::to_vec(&LimitedContext { context, learners_max })
                .expect("a member of strings and numbers is JSON")
        });
        let change = raftpb::ConfChange {
            id: request,
            r#type: kind as i32,
            node_id: id.0,
            context: context.into(),
        };
        change.encode_to_vec().into()
    }

    /// Decodes an entry: the id of the client request, and the change.
    ///
    /// # Errors
    /// What is wrong with the entry. No member can decode it then.
    pub fn decode(data: &Bytes) -> Result<(u64, Self), String> {
        Self::decode_with_limit(data).map(|(request, change, _)| (request, change))
    }

    /// As [`Change::decode`], with the limit of learners if the entry carries one.
    ///
    /// # Errors
    /// As [`Change::decode`].
    pub fn decode_with_limit(data: &Bytes) -> Result<(u64, Self, Option<usize>), String> {
        let change = raftpb::ConfChange::decode(data.clone()).map_err(|error| error.to_string())?;
        let kind = Kind::try_from(change.r#type)
            .map_err(|error| format!("invalid membership change: {error}"))?;
        let node = MemberId(change.node_id);
        if kind == Kind::ConfChangeRemoveNode {
            return Ok((change.id, Self::Remove(node), None));
        }
        let LimitedContext { mut context, learners_max } = serde_json::from_slice(&change.context)
            .map_err(|error| format!("invalid membership change: {error}"))?;
        if context.member.member_id() != node {
            return Err(
                "the membership change contains two different IDs for the added member".to_owned()
            );
        }
        let read = match kind {
            Kind::ConfChangeUpdateNode => Self::Update(context.member),
            Kind::ConfChangeAddLearnerNode => {
                context.member.is_learner = true;
                Self::Add(context.member)
            }
            _ if context.is_promote => Self::Promote(node),
            _ => Self::Add(context.member),
        };
        Ok((change.id, read, learners_max))
    }
}

fn of(member: &Member) -> Option<ChangeContext> {
    Some(ChangeContext { member: member.clone(), is_promote: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_is_read_as_it_was_written() {
        let voter = Member { id: 7, peer_urls: vec!["http://a:1".to_owned()], ..Member::default() };
        let learner = Member { is_learner: true, ..voter.clone() };
        let changes = [
            Change::Add(voter.clone()),
            Change::Add(learner),
            Change::Promote(MemberId(7)),
            Change::Remove(MemberId(7)),
            Change::Update(voter),
        ];
        for change in changes {
            assert_eq!(Change::decode(&change.encode(9)), Ok((9, change)));
        }
    }

    #[test]
    fn a_promotion_has_etcds_json() {
        let change = raftpb::ConfChange::decode(Change::Promote(MemberId(7)).encode(0)).unwrap();
        assert_eq!(&change.context[..], br#"{"id":7,"peerURLs":null,"isPromote":true}"#);
    }
}
