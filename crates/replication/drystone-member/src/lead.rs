//! What a leader decides by its clock.

use bytes::Bytes;
use drystone_api::etcdserverpb::{
    InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, LeaseRevokeRequest,
};
use drystone_machine::{FeatureLevel, Identity, Membership, header};
use drystone_types::{LeaseId, LogIndex, Term};
use prost::Message;

/// A command that only the leader of `term` may propose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderCommand {
    /// What is to be done.
    pub decision: Decision,
    /// The term it was decided in.
    pub term: Term,
    /// The newest entry that was applied when it was decided.
    pub decided_at: LogIndex,
}

/// A command that is due by the leader's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// End a lease that ran out.
    Revoke(LeaseId),
    /// Log what is left of leases, in seconds.
    Checkpoint(Vec<(LeaseId, i64)>),
}

impl Decision {
    /// Whether the cluster may get this command.
    ///
    /// By default etcd applies the remaining time of a lease but never clears it, and would end the lease
    /// early although it is renewed. At the initial level a member may be etcd too: clusters from before mixed mode accepted it.
    #[must_use]
    pub fn may_be_proposed(&self, membership: &Membership) -> bool {
        let may_have_etcd =
            membership.is_open_to_etcd() || membership.feature_level() == FeatureLevel::INITIAL;
        !may_have_etcd || !matches!(self, Self::Checkpoint(_))
    }

    /// The encoded `InternalRaftRequest`. Its request id is 0, since no caller waits for it. It is
    /// proposed as the server itself, which may end leases whatever their keys.
    pub(crate) fn encode(self) -> Bytes {
        let mut request = InternalRaftRequest {
            header: Some(header(0, Some(&Identity::server()))),
            ..InternalRaftRequest::default()
        };
        match self {
            Self::Revoke(id) => request.lease_revoke = Some(LeaseRevokeRequest { id: id.0 }),
            Self::Checkpoint(due) => {
                let checkpoints = due
                    .into_iter()
                    .map(|(id, remaining_ttl)| LeaseCheckpoint { id: id.0, remaining_ttl });
                let checkpoints = checkpoints.collect();
                request.lease_checkpoint = Some(LeaseCheckpointRequest { checkpoints });
            }
        }
        let mut data = request.encode_to_vec();
        drystone_machine::seal::finish(&mut data);
        data.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::{Backend as _, MemBackend, Table};

    #[test]
    fn leases_are_checkpointed_only_when_no_member_is_etcd() {
        let checkpoint = Decision::Checkpoint(vec![(LeaseId(1), 20)]);
        for (level, migration, expected) in [
            ("0", None, false),
            ("1", None, true),
            ("3", Some("open"), false),
            ("3", Some("finished"), true),
        ] {
            let store = MemBackend::new();
            let mut batch = drystone_backend::Batch::new();
            batch.put(Table::Meta, "drystoneFeatureLevel", level);
            if let Some(migration) = migration {
                batch.put(Table::Meta, "drystoneMigration", migration);
            }
            store.write(&batch).unwrap();
            let membership = Membership::load(&store).unwrap();
            assert_eq!(checkpoint.may_be_proposed(&membership), expected);
            assert!(Decision::Revoke(LeaseId(1)).may_be_proposed(&membership));
        }
    }
}
