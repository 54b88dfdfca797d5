//! What a log entry asks the cluster to do.
//!
//! On disk and on the wire, Drystone's own operations are extra fields on one of etcd's requests. Only
//! `command/wire.rs` knows that. Everything else matches on [`Command`] without a wildcard, so a new
//! operation does not compile until it is applied, authorized, audited, replayed, dumped and counted.

#![deny(clippy::wildcard_enum_match_arm)]

mod auth;
mod wire;

pub use auth::AuthCommand;
pub use drystone_api::drystonepb::tenancy_change::Change as TenancyChange;

use crate::call::Call;
use crate::extension::SetPriority;
use crate::history::HistoryId;
use crate::level::FeatureLevel;
use crate::membership::Change;
use crate::settings::EntrySettings;
use drystone_api::adminpb::RestoreStep;
use drystone_api::adminpb::restore_step::Action as RestoreAction;
use drystone_api::transferpb::{Step, step::Action};
use drystone_api::{etcdserverpb as pb, membershippb};
use drystone_auth::Identity;

/// A decoded log entry.
#[derive(Clone, Debug, PartialEq)]
pub struct Proposal {
    /// Identifies the waiting client on the member that proposed it; 0 if nobody waits.
    pub id: u64,
    /// The user whose permissions are checked.
    pub caller: Option<Identity>,
    /// What it asks for.
    pub command: Command,
}

/// The operation in a log entry.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// An empty entry. A leader begins its term with one, and Raft puts one in place of a dropped membership change.
    NewLeader,
    /// A Raft configuration change, with the proposer's learner limit.
    Membership(Change, Option<usize>),
    /// Only old etcd logs contain reads.
    Range(pb::RangeRequest),
    /// Writes a key.
    Put(pb::PutRequest),
    /// Deletes a range of keys.
    DeleteRange(pb::DeleteRangeRequest),
    /// A transaction.
    Txn(pb::TxnRequest),
    /// A transaction from etcd that is too deeply nested to decode on an ordinary stack.
    DeepTxn {
        /// How deeply it is nested.
        depth: usize,
    },
    /// Drops the history before a revision.
    Compact(pb::CompactionRequest),
    /// With the proposer's minimum TTL.
    LeaseGrant(pb::LeaseGrantRequest, Option<i64>),
    /// Ends a lease and deletes its keys.
    LeaseRevoke(pb::LeaseRevokeRequest),
    /// Records the remaining time of leases.
    LeaseCheckpoint(pb::LeaseCheckpointRequest),
    /// Lists, raises or clears alarms.
    Alarm(pb::AlarmRequest),
    /// A request about users, roles or authentication.
    Auth(AuthCommand),
    /// Changes nothing. Its [`Author`](crate::Author) records a failed login or a JWT login for the audit log.
    LoginAttempt,
    /// Changes a tenant or a quota.
    Tenancy(TenancyChange),
    /// A step of a tenant's restore, import or move.
    Transfer(Box<Step>),
    /// A step of an online restore of the whole cluster.
    Restore(Box<RestoreStep>),
    /// A member's name and client URLs, and any changes to the cluster. The first change names the operation.
    Publish(membershippb::ClusterMemberAttrSetRequest, Vec<ClusterChange>),
    /// Sets the cluster's etcd version.
    ClusterVersion(membershippb::ClusterVersionSetRequest),
    /// Begins or cancels a downgrade.
    Downgrade(membershippb::DowngradeInfoSetRequest),
    /// From etcd's own tests. Changes nothing.
    DowngradeTest(pb::DowngradeVersionTestRequest),
}

/// A change to cluster state that etcd does not have. An entry's changes apply in the order of the variants.
///
/// etcd applies the request that carries these without checking permissions or alarms, so Drystone must too. The
/// method that proposes one checks the caller. An operation that needs those checks at apply time is a [`Command`].
#[derive(Clone, Debug, PartialEq)]
pub enum ClusterChange {
    /// Leaves mixed mode, unless a member that is not in `supported_by` has been added meanwhile.
    FinishMigration {
        /// The IDs of the members that were asked.
        supported_by: Vec<u64>,
    },
    /// Enters mixed mode. `fallback` applies to the entries that etcd proposes.
    ReopenMigration {
        /// The settings that etcd's entries do not carry.
        fallback: EntrySettings,
        /// Whether tenants and quotas may be dropped.
        discards_tenancy: bool,
    },
    /// Has the same condition as [`ClusterChange::FinishMigration`].
    RaiseLevel {
        /// The new level.
        level: FeatureLevel,
        /// The IDs of the members that support it.
        supported_by: Vec<u64>,
    },
    /// Gives the cluster a history ID if it has none.
    InitHistory(HistoryId),
    /// Replaces the history ID after `--force-new-cluster`.
    ReplaceHistory(HistoryId),
    /// Skips to at least this revision and compacts there, because clients may have seen writes that a recovery has lost.
    SkipRevisions(i64),
    /// Sets a member's leader priority.
    SetPriority(SetPriority),
}

/// Who may have a command applied.
pub(crate) enum Permission<'a> {
    /// Only members propose it, after any check of their own.
    Unchecked,
    Root,
    /// Whoever may make this call.
    Call(Call<'a>),
    /// The tenant with this ID, if its state allows the call. From feature level 6, root too.
    Tenant(i64, Call<'a>),
}

impl Command {
    pub(crate) fn permission(&self) -> Permission<'_> {
        Permission::Call(match self {
            Self::Range(range) => Call::Range(range),
            Self::Put(put) => Call::Put(put),
            Self::DeleteRange(delete) => Call::DeleteRange(delete),
            Self::Txn(txn) => Call::Txn(txn),
            Self::Compact(compact) => Call::Compact(compact),
            Self::LeaseGrant(grant, _) => Call::LeaseGrant(grant),
            Self::LeaseRevoke(revoke) => Call::LeaseRevoke(revoke),
            Self::Alarm(alarm) => Call::Alarm(alarm),
            Self::Auth(auth) => auth.call(),
            Self::Tenancy(TenancyChange::CompactTenant(compaction)) => {
                let call = Call::Compact(&pb::CompactionRequest { revision: 0, physical: false });
                return Permission::Tenant(compaction.tenant_id.cast_signed(), call);
            }
            Self::Tenancy(
                TenancyChange::SetQuota(_)
                | TenancyChange::RemoveQuota(_)
                | TenancyChange::AddTenant(_)
                | TenancyChange::UpdateTenant(_)
                | TenancyChange::FreezeTenant(_)
                | TenancyChange::RemoveTenant(_)
                | TenancyChange::ResumeTenant(_)
                | TenancyChange::BeginPurge(_)
                | TenancyChange::ClearTenant(_)
                | TenancyChange::PurgeTenant(_)
                | TenancyChange::CancelImport(_)
                | TenancyChange::FinishImport(_)
                | TenancyChange::BeginImport(_)
                | TenancyChange::ImportKeys(_),
            )
            | Self::Transfer(_)
            | Self::Restore(_) => return Permission::Root,
            // A deep transaction is checked as a `Txn` once it is decoded.
            Self::DeepTxn { .. }
            | Self::NewLeader
            | Self::Membership(..)
            | Self::LeaseCheckpoint(_)
            | Self::LoginAttempt
            | Self::Publish(..)
            | Self::ClusterVersion(_)
            | Self::Downgrade(_)
            | Self::DowngradeTest(_) => return Permission::Unchecked,
        })
    }

    /// The operation's name in metrics and slow-request warnings. etcd's operations have etcd's names.
    #[must_use]
    pub fn label(&self) -> &'static str {
        match self {
            Self::NewLeader => "NewLeader",
            Self::Membership(..) => "ConfChange",
            Self::Range(_) => "Range",
            Self::Put(_) => "Put",
            Self::DeleteRange(_) => "DeleteRange",
            Self::Txn(_) | Self::DeepTxn { .. } => "Txn",
            Self::Compact(_) => "Compaction",
            Self::LeaseGrant(..) => "LeaseGrant",
            Self::LeaseRevoke(_) => "LeaseRevoke",
            Self::LeaseCheckpoint(_) => "LeaseCheckpoint",
            Self::Alarm(_) => "Alarm",
            Self::Auth(auth) => auth.label(),
            Self::LoginAttempt => "LoginAttempt",
            Self::Tenancy(change) => match change {
                TenancyChange::SetQuota(_) => "QuotaSet",
                TenancyChange::RemoveQuota(_) => "QuotaRemove",
                TenancyChange::AddTenant(_) => "TenantAdd",
                TenancyChange::UpdateTenant(_) => "TenantUpdate",
                TenancyChange::FreezeTenant(_) => "TenantFreeze",
                TenancyChange::RemoveTenant(_) => "TenantRemove",
                TenancyChange::ResumeTenant(_) | TenancyChange::CancelImport(_) => "TenantResume",
                TenancyChange::ClearTenant(_) => "TenantClear",
                TenancyChange::BeginPurge(_) => "TenantPurgeBegin",
                TenancyChange::PurgeTenant(_) => "TenantPurge",
                TenancyChange::BeginImport(_) => "TenantImportBegin",
                TenancyChange::ImportKeys(_) => "TenantImport",
                TenancyChange::FinishImport(_) => "TenantImportFinish",
                TenancyChange::CompactTenant(_) => "TenantCompaction",
            },
            Self::Transfer(step) => match step.action {
                None => "Unknown",
                Some(Action::Hold(_)) => "TenantHold",
                Some(Action::Release(_)) => "TenantRelease",
                Some(Action::BeginRestore(_) | Action::BeginImport(_)) => "TenantImportBegin",
                Some(Action::Arrive(_)) => "TenantArrive",
                Some(Action::Raise(_) | Action::Write(_) | Action::Revoke(_)) => "TenantImport",
                Some(Action::Seal(_)) => "TenantReady",
                Some(Action::Commit(_)) => "TenantMove",
                Some(Action::Finish(_)) => "TenantImportFinish",
                Some(Action::Fence(_)) => "TenantFence",
                Some(Action::Reclaim(_)) => "TenantReclaim",
            },
            Self::Restore(step) => match &step.action {
                None => "Unknown",
                Some(RestoreAction::Begin(_)) => "RestoreBegin",
                Some(RestoreAction::Write(_)) => "RestoreWrite",
                Some(RestoreAction::Prepare(_)) => "RestorePrepare",
                Some(RestoreAction::Copy(_)) => "RestoreCopy",
                Some(RestoreAction::Switch(_)) => "RestoreSwitch",
                Some(RestoreAction::Acknowledge(_)) => "RestoreAcknowledge",
                Some(RestoreAction::Cancel(_)) => "RestoreCancel",
                Some(RestoreAction::Drop(_)) => "RestoreDrop",
            },
            Self::Publish(_, changes) => match changes.first() {
                None => "ClusterMemberAttrSet",
                Some(ClusterChange::FinishMigration { .. }) => "MigrationFinish",
                Some(ClusterChange::ReopenMigration { .. }) => "MigrationReopen",
                Some(ClusterChange::RaiseLevel { .. }) => "FeatureLevelSet",
                Some(ClusterChange::InitHistory(_)) => "HistoryIdSet",
                Some(ClusterChange::ReplaceHistory(_)) => "ForceNewCluster",
                Some(ClusterChange::SkipRevisions(_)) => "RevisionSkip",
                Some(ClusterChange::SetPriority(_)) => "MemberPrioritySet",
            },
            Self::ClusterVersion(_) => "ClusterVersionSet",
            Self::Downgrade(_) => "DowngradeInfoSet",
            Self::DowngradeTest(_) => "DowngradeVersionTest",
        }
    }
}
