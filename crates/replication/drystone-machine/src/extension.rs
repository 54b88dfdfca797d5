//! Drystone's own fields of an `InternalRaftRequest` (`docs/internals/formats/feature-levels.md`).
//!
//! They are appended to the encoded request. etcd and the previous release skip fields that they do not
//! know, but stop at a request in which they know nothing, so these never stand alone.

use drystone_api::adminpb::RestoreStep;
use drystone_api::drystonepb::TenancyChange;
use drystone_api::transferpb::Step;

/// The fields. Their numbers are far above etcd's.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Extension {
    /// With `lease_grant` or `is_open`: the proposer's minimum TTL.
    #[prost(int64, optional, tag = "60001")]
    pub(crate) ttl_seconds_min: Option<i64>,
    /// With `cluster_member_attr_set`: the feature level to raise the cluster to.
    #[prost(uint32, tag = "60002")]
    pub(crate) feature_level: u32,
    /// The members that were found to support that level.
    #[prost(fixed64, repeated, tag = "60003")]
    pub(crate) supported_by: Vec<u64>,
    /// With `cluster_member_attr_set`: the history id for a cluster that has none.
    #[prost(fixed64, tag = "60004")]
    pub(crate) first_history: u64,
    /// With `cluster_member_attr_set`: the history id that replaces the cluster's.
    #[prost(fixed64, tag = "60005")]
    pub(crate) new_history: u64,
    /// With `cluster_member_attr_set`: opens the cluster to etcd, or closes it.
    #[prost(bool, optional, tag = "60006")]
    pub(crate) is_open: Option<bool>,
    /// With `is_open`: the proposer's limit of learners.
    #[prost(uint64, tag = "60007")]
    pub(crate) learners_max: u64,
    /// With `auth_status`: a change of quotas or tenants.
    #[prost(message, optional, tag = "60008")]
    pub(crate) tenancy: Option<TenancyChange>,
    /// With `is_open`: the cluster is opened even if it has quotas or tenants.
    #[prost(bool, tag = "60009")]
    pub(crate) discards_tenancy: bool,
    /// With `cluster_member_attr_set`: the leader priority of any member.
    #[prost(message, optional, tag = "60011")]
    pub(crate) priority: Option<SetPriority>,
    /// With `auth_status`: a step of a tenant's restore, import or move.
    #[prost(message, optional, boxed, tag = "60012")]
    pub(crate) transfer: Option<Box<Step>>,
    /// With `auth_status`: a step of an online restore.
    #[prost(message, optional, boxed, tag = "60013")]
    pub(crate) restore: Option<Box<RestoreStep>>,
    /// With `cluster_member_attr_set`: the revision to skip to after a recovery.
    #[prost(int64, tag = "60014")]
    pub(crate) recovered_revision: i64,
}

/// Sets the leader priority of a member.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct SetPriority {
    /// The member.
    #[prost(fixed64, tag = "1")]
    pub member: u64,
    /// An entry with one that is out of range has no effect.
    #[prost(uint32, tag = "2")]
    pub priority: u32,
    /// Whether it is the value of the member's flag.
    #[prost(bool, tag = "3")]
    pub is_flag: bool,
}
