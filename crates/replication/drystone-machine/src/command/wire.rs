//! Commands as bytes (`docs/internals/formats/feature-levels.md`).

use super::{AuthCommand, ClusterChange, Command, Proposal};
use crate::author::{Author, AuthorKind};
use crate::call::identity;
use crate::decode::{decode_request, txn_depth};
use crate::extension::Extension;
use crate::history::HistoryId;
use crate::level::FeatureLevel;
use crate::membership::Change;
use crate::migration::Migration;
use crate::settings::EntrySettings;
use bytes::Bytes;
use drystone_api::drystonepb::TenancyChange;
use drystone_api::etcdserverpb::{AuthStatusRequest, InternalRaftRequest};
use drystone_api::limits::TXN_DEPTH_MAX;
use drystone_types::{Entry, EntryKind, MemberId};
use prost::Message as _;

impl Proposal {
    /// # Errors
    /// Why the entry is invalid, or needs a newer release.
    pub fn decode(entry: &Entry) -> Result<Self, String> {
        let (id, command) = match entry.kind {
            EntryKind::Normal if entry.data.is_empty() => (0, Command::NewLeader),
            EntryKind::Normal => match &mut decode_request(&entry.data) {
                Ok(request) => return Self::take_from(request, &entry.data),
                Err(reason) => match txn_depth(&entry.data) {
                    ..=TXN_DEPTH_MAX => return Err(reason.clone()),
                    depth => (0, Command::DeepTxn { depth }),
                },
            },
            EntryKind::ConfChange => {
                let (id, change, learners_max) = Change::decode_with_limit(&entry.data)?;
                (id, Command::Membership(change, learners_max))
            }
            EntryKind::ConfChangeV2 => return Err("it changes several members at once".to_owned()),
        };
        Ok(Self { id, caller: None, command })
    }

    /// `request` was decoded from `data`. It is borrowed because it is too large to move cheaply.
    pub(crate) fn take_from(
        request: &mut InternalRaftRequest,
        data: &Bytes,
    ) -> Result<Self, String> {
        let header = request.header.as_ref();
        let id = header.map(|header| header.id).filter(|id| *id != 0).unwrap_or(request.id);
        Ok(Self { id, caller: identity(header), command: take_command(request, data)? })
    }
}

fn take_command(request: &mut InternalRaftRequest, data: &Bytes) -> Result<Command, String> {
    // The two common commands skip the chain below, which moves its result at each link.
    if let Some(put) = request.put.take() {
        return Ok(Command::Put(put));
    }
    if let Some(txn) = request.txn.take() {
        return Ok(Command::Txn(txn));
    }

    let command = (request.delete_range.take().map(Command::DeleteRange))
        .or_else(|| request.range.take().map(Command::Range))
        .or_else(|| request.compaction.take().map(Command::Compact))
        .or_else(|| request.lease_revoke.take().map(Command::LeaseRevoke))
        .or_else(|| request.lease_checkpoint.take().map(Command::LeaseCheckpoint))
        .or_else(|| request.alarm.take().map(Command::Alarm))
        .or_else(|| request.cluster_version_set.take().map(Command::ClusterVersion))
        .or_else(|| request.downgrade_info_set.take().map(Command::Downgrade))
        .or_else(|| request.downgrade_version_test.take().map(Command::DowngradeTest));
    if let Some(command) = command {
        return Ok(command);
    }

    // These requests can carry Drystone's own fields.
    let extension = || Extension::decode(data.clone()).map_err(|error| error.to_string());
    if let Some(grant) = request.lease_grant {
        return Ok(Command::LeaseGrant(grant, extension()?.ttl_seconds_min));
    }
    if let Some(attributes) = request.cluster_member_attr_set.take() {
        return Ok(Command::Publish(attributes, cluster_changes(extension()?)));
    }
    if request.auth_status.is_some() {
        let Extension { tenancy, transfer, restore, .. } = extension()?;
        if let Some(step) = restore {
            step.action.as_ref().ok_or("it contains an unknown restore step")?;
            return Ok(Command::Restore(step));
        }
        if let Some(step) = transfer {
            step.action.as_ref().ok_or("it contains an unknown tenant transfer step")?;
            return Ok(Command::Transfer(step));
        }
        if let Some(TenancyChange { change }) = tenancy {
            return Ok(Command::Tenancy(change.ok_or("it contains an unknown tenant change")?));
        }
        if matches!(Author::of(data).kind, AuthorKind::Login | AuthorKind::FailedLogin) {
            return Ok(Command::LoginAttempt);
        }
    }

    let auth = AuthCommand::take_from(request);
    Ok(Command::Auth(auth.ok_or("it contains a request that this version does not support")?))
}

fn cluster_changes(fields: Extension) -> Vec<ClusterChange> {
    let ttl_seconds_min = fields.ttl_seconds_min();
    // Names every field, so that a new one does not compile until it is decoded here or in `take_command`.
    let Extension {
        is_open,
        learners_max,
        discards_tenancy,
        feature_level,
        supported_by,
        first_history,
        new_history,
        priority,
        recovered_revision,
        ttl_seconds_min: _,
        tenancy: _,
        transfer: _,
        restore: _,
    } = fields;
    let fallback =
        EntrySettings::new(learners_max.try_into().unwrap_or(usize::MAX), ttl_seconds_min);
    let level = FeatureLevel(feature_level);
    let history = |id| (id != 0).then_some(HistoryId(id));

    let changes = [
        is_open.map(|is_open| match is_open {
            true => ClusterChange::ReopenMigration { fallback, discards_tenancy },
            false => ClusterChange::FinishMigration { supported_by: supported_by.clone() },
        }),
        (level.0 > 0).then_some(ClusterChange::RaiseLevel { level, supported_by }),
        history(first_history).map(ClusterChange::InitHistory),
        history(new_history).map(ClusterChange::ReplaceHistory),
        (recovered_revision > 0).then_some(ClusterChange::SkipRevisions(recovered_revision)),
        priority.map(ClusterChange::SetPriority),
    ];
    changes.into_iter().flatten().collect()
}

impl Command {
    /// Moves the command into an empty `request`, and returns the bytes to append to that request's encoding.
    ///
    /// # Panics
    /// For commands that only Raft or etcd creates.
    #[must_use]
    pub fn put_into(self, request: &mut InternalRaftRequest) -> Vec<u8> {
        match self {
            Self::Range(range) => request.range = Some(range),
            Self::Put(put) => request.put = Some(put),
            Self::DeleteRange(delete) => request.delete_range = Some(delete),
            Self::Txn(txn) => request.txn = Some(txn),
            Self::Compact(compact) => request.compaction = Some(compact),
            Self::LeaseRevoke(revoke) => request.lease_revoke = Some(revoke),
            Self::LeaseCheckpoint(checkpoint) => request.lease_checkpoint = Some(checkpoint),
            Self::Alarm(alarm) => request.alarm = Some(alarm),
            Self::Auth(auth) => auth.put_into(request),
            Self::LoginAttempt => request.auth_status = Some(AuthStatusRequest {}),
            Self::ClusterVersion(set) => request.cluster_version_set = Some(set),
            Self::Downgrade(set) => request.downgrade_info_set = Some(set),
            Self::LeaseGrant(grant, ttl_seconds_min) => {
                request.lease_grant = Some(grant);
                return Extension { ttl_seconds_min, ..Extension::default() }.encode_to_vec();
            }
            Self::Tenancy(change) => {
                request.auth_status = Some(AuthStatusRequest {});
                let tenancy = Some(TenancyChange { change: Some(change) });
                return Extension { tenancy, ..Extension::default() }.encode_to_vec();
            }
            Self::Transfer(step) => {
                request.auth_status = Some(AuthStatusRequest {});
                return Extension { transfer: Some(step), ..Extension::default() }.encode_to_vec();
            }
            Self::Restore(step) => {
                request.auth_status = Some(AuthStatusRequest {});
                return Extension { restore: Some(step), ..Extension::default() }.encode_to_vec();
            }
            Self::Publish(attributes, changes) => {
                request.cluster_member_attr_set = Some(attributes);
                return changes.into_iter().flat_map(ClusterChange::encode).collect();
            }
            Self::NewLeader
            | Self::Membership(..)
            | Self::DeepTxn { .. }
            | Self::DowngradeTest(_) => {
                unreachable!("{} is never proposed as a request", self.label())
            }
        }
        Vec::new()
    }
}

impl ClusterChange {
    /// The bytes to append to an encoded `cluster_member_attr_set`.
    #[must_use]
    pub fn encode(self) -> Vec<u8> {
        let ids = |ids: Vec<u64>| ids.into_iter().map(MemberId);
        match self {
            Self::FinishMigration { supported_by } => Migration::finish(ids(supported_by)),
            Self::ReopenMigration { fallback, discards_tenancy } => {
                let discard = Extension { discards_tenancy, ..Extension::default() };
                [Migration::reopen(fallback), discard.encode_to_vec()].concat()
            }
            Self::RaiseLevel { level, supported_by } => level.raise(ids(supported_by)),
            Self::InitHistory(id) => id.set_first(),
            Self::ReplaceHistory(id) => id.replace(),
            Self::SkipRevisions(recovered_revision) => {
                Extension { recovered_revision, ..Extension::default() }.encode_to_vec()
            }
            Self::SetPriority(set) => {
                Extension { priority: Some(set), ..Extension::default() }.encode_to_vec()
            }
        }
    }
}
