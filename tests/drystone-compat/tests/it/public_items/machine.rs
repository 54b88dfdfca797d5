//! Names and signatures of `drystone-machine`.

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    AlarmRequest, AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest,
    AuthRoleGetRequest, AuthRoleGrantPermissionRequest, AuthRoleListRequest,
    AuthRoleRevokePermissionRequest, AuthStatusRequest, AuthUserAddRequest,
    AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest,
    AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest, AuthenticateRequest,
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, DowngradeRequest,
    DowngradeVersionTestRequest, HashKvRequest, HashRequest, InternalAuthenticateRequest,
    InternalRaftRequest, LeaseCheckpointRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, MemberAddRequest,
    MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
    MoveLeaderRequest, PutRequest, RangeRequest, RequestHeader, ResponseHeader, SnapshotRequest,
    StatusRequest, TxnRequest, WatchCreateRequest,
};
use drystone_api::membershippb::{
    ClusterMemberAttrSetRequest, ClusterVersionSetRequest, DowngradeInfoSetRequest,
};
use drystone_api::{authpb, etcdserverpb, raw};
use drystone_auth::{Auth, Denied, Identity, Need, Permission};
use drystone_backend::{Backend, BackendError, Batch, Read};
use drystone_lease::{Renewed, TimeToLive};
use drystone_machine::{
    Alarm, Alarms, Answer, Attachments, AuthReader, AuthReply, Call, Change, ChangeContext,
    ChangeError, Downgrade, MEMBERS_MAX, Machine, MachineConfig, MachineError, Member, Membership,
    NoAttachments, NotPrimary, Outcome, Output, RaisedBy, TokenChange, change_refusal, cluster_id,
    convert, header, identity, member_id, needs, quota,
};
use drystone_mvcc::{DeleteRange, OpError, Put, RangeQuery, RangeResult, Reader, Txn, TxnOutcome};
use drystone_types::{
    Applied, ClusterId, ConfState, Entry, LeaseId, LogIndex, MemberId, RevisionEvents, Term,
};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

implements! { Alarm: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Send + Sync }
variants! { Alarm { NoSpace, Corrupt } }
const _: fn(i32) -> Option<Alarm> = Alarm::from_number;
const _: fn(Alarm) -> i32 = Alarm::number;
const _: fn(Alarm) -> &'static str = Alarm::name;

implements! { Alarms: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
const _: fn(&dyn Read) -> Result<Alarms, BackendError> = Alarms::load;
const _: fn(&Alarms, Alarm) -> bool = Alarms::is_set;
const _: fn(&Alarms, MemberId, Alarm) -> Option<RaisedBy> = Alarms::raised_by;
fn alarms_list(it: &Alarms, kind: Option<Alarm>) -> Vec<(MemberId, Alarm)> {
    Alarms::list(it, kind).collect()
}
const _: fn(&mut Alarms, MemberId, Alarm, RaisedBy, &mut Batch) = Alarms::activate;
const _: fn(&mut Alarms, MemberId, Alarm, RaisedBy, &mut Batch) -> bool = Alarms::deactivate;

implements! { RaisedBy: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { RaisedBy { Itself, Operator } }

implements! { AuthReader: Clone + Debug + Send + Sync }
const _: fn(&AuthReader) -> Arc<Auth> = AuthReader::latest;

impl<T: Attachments> Attachments for Mine<T> {
    fn attached(&self, id: LeaseId) -> Vec<Bytes> {
        self.0.attached(id)
    }

    fn all_attached(&self) -> Vec<Bytes> {
        self.0.all_attached()
    }
}

implements! { Call<'_>: Clone + Copy + Debug + Send + Sync }
variants! { Call<'static> {
    Range(&'static RangeRequest),
    RangeStream(&'static RangeRequest),
    Put(&'static PutRequest),
    DeleteRange(&'static DeleteRangeRequest),
    Txn(&'static TxnRequest),
    Compact(&'static CompactionRequest),
    WatchCreate(&'static WatchCreateRequest),
    LeaseGrant(&'static LeaseGrantRequest),
    LeaseRevoke(&'static LeaseRevokeRequest),
    LeaseKeepAlive(&'static LeaseKeepAliveRequest),
    LeaseTimeToLive(&'static LeaseTimeToLiveRequest),
    LeaseLeases(&'static LeaseLeasesRequest),
    MemberAdd(&'static MemberAddRequest),
    MemberRemove(&'static MemberRemoveRequest),
    MemberUpdate(&'static MemberUpdateRequest),
    MemberList(&'static MemberListRequest),
    MemberPromote(&'static MemberPromoteRequest),
    Alarm(&'static AlarmRequest),
    Status(&'static StatusRequest),
    Defragment(&'static DefragmentRequest),
    Hash(&'static HashRequest),
    HashKv(&'static HashKvRequest),
    Snapshot(&'static SnapshotRequest),
    MoveLeader(&'static MoveLeaderRequest),
    Downgrade(&'static DowngradeRequest),
    AuthEnable(&'static AuthEnableRequest),
    AuthDisable(&'static AuthDisableRequest),
    AuthStatus(&'static AuthStatusRequest),
    Authenticate(&'static AuthenticateRequest),
    UserAdd(&'static AuthUserAddRequest),
    UserGet(&'static AuthUserGetRequest),
    UserList(&'static AuthUserListRequest),
    UserDelete(&'static AuthUserDeleteRequest),
    UserChangePassword(&'static AuthUserChangePasswordRequest),
    UserGrantRole(&'static AuthUserGrantRoleRequest),
    UserRevokeRole(&'static AuthUserRevokeRoleRequest),
    RoleAdd(&'static AuthRoleAddRequest),
    RoleGet(&'static AuthRoleGetRequest),
    RoleList(&'static AuthRoleListRequest),
    RoleDelete(&'static AuthRoleDeleteRequest),
    RoleGrantPermission(&'static AuthRoleGrantPermissionRequest),
    RoleRevokePermission(&'static AuthRoleRevokePermissionRequest),
    Login(&'static InternalAuthenticateRequest),
    LeaseCheckpoint(&'static LeaseCheckpointRequest),
    ClusterVersionSet(&'static ClusterVersionSetRequest),
    ClusterMemberAttrSet(&'static ClusterMemberAttrSetRequest),
    DowngradeInfoSet(&'static DowngradeInfoSetRequest),
    DowngradeVersionTest(&'static DowngradeVersionTestRequest),
} }
const _: fn(&InternalRaftRequest) = |request| {
    let _: Option<Call<'_>> = Call::of(request);
};

implements! { NoAttachments: Clone + Copy + Debug + Attachments + Send + Sync }

const _: fn(u64, Option<&Identity>) -> RequestHeader = header;
const _: fn(Option<&RequestHeader>) -> Option<Identity> = identity;
const _: fn(&Call<'_>, &dyn Attachments) -> Vec<Need> = needs;

implements! { Machine: Debug + Send + Sync }
const _: fn(Arc<dyn Backend>, MachineConfig) -> Result<Machine, MachineError> = Machine::open;
const _: fn(&Machine) -> Applied = Machine::applied;
const _: fn(&Machine) -> &Arc<dyn Backend> = Machine::backend;
const _: fn(&Machine) -> Reader = Machine::reader;
const _: fn(&Machine) -> &Membership = Machine::membership;
const _: fn(&Machine) -> &Alarms = Machine::alarms;
const _: fn(&Machine) -> u64 = Machine::live_bytes;
const _: fn(&Machine) -> &Auth = Machine::auth;
const _: fn(&Machine) -> AuthReader = Machine::auth_reader;
const _: fn(&mut Machine, &[Entry], Duration) -> Result<Output, MachineError> = Machine::apply;
const _: fn(&mut Machine, usize) -> Result<bool, MachineError> = Machine::sweep;
const _: fn(&Machine) -> bool = Machine::is_sweeping;
const _: fn(&mut Machine, Duration, Duration) = Machine::promote;
const _: fn(&mut Machine) = Machine::demote;
const _: fn(&mut Machine, Duration, usize) -> Vec<LeaseId> = Machine::expired_leases;
const _: fn(&mut Machine, Duration, usize) -> Vec<(LeaseId, i64)> = Machine::due_checkpoints;
const _: fn(&mut Machine, LeaseId, Duration) -> Result<Option<Renewed>, NotPrimary> =
    Machine::renew;
const _: fn(&Machine, LeaseId, Duration, bool) -> Option<TimeToLive> = Machine::time_to_live;
const _: fn(&Machine) -> Vec<LeaseId> = Machine::leases;
const _: fn(&Machine, Option<&Identity>, &Call<'_>) -> Result<(), EtcdError> = Machine::permit;

implements! { MachineConfig: Clone + Debug + Default + Send + Sync }
fields! { MachineConfig {
    store: drystone_mvcc::Config,
    lease: drystone_lease::Config,
    learners_max: usize,
} }

implements! { MachineError: Debug + std::error::Error + Send + Sync }
variants! { MachineError {
    Store(drystone_mvcc::Error),
    Backend(BackendError),
    Lease(drystone_lease::Error),
    Gap { expected: LogIndex, found: LogIndex },
    Unknown { index: LogIndex, reason: String },
} }

implements! { NotPrimary: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }

const _: fn(ChangeError) -> EtcdError = change_refusal;

implements! { Change: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Change { Add(Member), Promote(MemberId), Remove(MemberId), Update(Member) } }
const _: fn(&Change, u64) -> Bytes = Change::encode;
const _: fn(&Bytes) -> Result<(u64, Change), String> = Change::decode;

implements! {
    ChangeContext: Clone + Debug + Default + PartialEq + Eq + Serialize + for<'a> Deserialize<'a>
        + Send + Sync
}
fields! { ChangeContext { member: Member, is_promote: bool } }

implements! { ChangeError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { ChangeError {
    NotFound,
    IdExists,
    PeerUrlExists,
    NotLearner,
    TooManyLearners,
    LastVoter,
    TooManyMembers,
} }

implements! {
    Downgrade: Clone + Debug + Default + PartialEq + Eq + Serialize + for<'a> Deserialize<'a> + Send
        + Sync
}
fields! { Downgrade { target: String, enabled: bool } }

const _: usize = MEMBERS_MAX;

implements! {
    Member: Clone + Debug + Default + PartialEq + Eq + Serialize + for<'a> Deserialize<'a> + Send
        + Sync
}
fields! { Member {
    id: u64,
    peer_urls: Vec<String>,
    is_learner: bool,
    name: String,
    client_urls: Vec<String>,
} }
const _: fn(&Member) -> MemberId = Member::member_id;

implements! { Membership: Clone + Debug + Default + Send + Sync }
const _: fn(&dyn Read) -> Result<Membership, BackendError> = Membership::load;
fn membership_members(it: &Membership) -> Vec<&Member> {
    Membership::members(it).collect()
}
const _: fn(&Membership, MemberId) -> Option<&Member> = Membership::member;
const _: fn(&Membership, MemberId) -> bool = Membership::is_removed;
const _: fn(&Membership) -> Option<&str> = Membership::version;
const _: fn(&Membership) -> &Downgrade = Membership::downgrade;
const _: fn(&Membership) -> ConfState = Membership::conf_state;
const _: fn(&Membership, &Change, usize) -> Result<(), ChangeError> = Membership::check;
const _: fn(&mut Membership, Change, &mut Batch) = Membership::apply;
const _: fn(&mut Membership, MemberId, String, Vec<String>, &mut Batch) =
    Membership::set_attributes;
const _: fn(&mut Membership, String, &mut Batch) = Membership::set_version;
const _: fn(&mut Membership, Option<String>, &mut Batch) = Membership::set_downgrade;

const _: fn(Vec<MemberId>) -> ClusterId = cluster_id;
const _: fn(&[String], &str, Option<u64>) -> MemberId = member_id;

implements! { Answer: Clone + Debug + PartialEq + Send + Sync }
variants! { Answer {
    Range(raw::RangeResponse),
    Put(raw::PutResponse),
    DeleteRange(raw::DeleteRangeResponse),
    Txn(raw::TxnResponse),
    Compaction(etcdserverpb::CompactionResponse),
    LeaseGrant(etcdserverpb::LeaseGrantResponse),
    LeaseRevoke(etcdserverpb::LeaseRevokeResponse),
    LeaseCheckpoint(etcdserverpb::LeaseCheckpointResponse),
    Alarm(etcdserverpb::AlarmResponse),
    Auth { header: Option<etcdserverpb::ResponseHeader>, reply: AuthReply },
    Empty,
} }

implements! { AuthReply: Clone + PartialEq + Debug + Send + Sync }
variants! { AuthReply {
    Done,
    Status { enabled: bool, revision: u64 },
    Token(String),
    Names(Vec<String>),
    Permissions(Vec<authpb::Permission>),
} }

implements! { Outcome: Clone + Debug + PartialEq + Send + Sync }
fields! { Outcome { request: u64, answer: Result<Answer, EtcdError> } }

implements! { Output: Debug + Default + Send + Sync }
fields! { Output {
    outcomes: Vec<Outcome>,
    events: Vec<RevisionEvents>,
    membership: Vec<(LogIndex, bool)>,
    cluster_changed: bool,
    auth_changed: bool,
    tokens: Vec<TokenChange>,
    leader_entry: Option<Term>,
} }

implements! { TokenChange: Clone + PartialEq + Eq + Debug + Send + Sync }
variants! { TokenChange {
    Issued { user: String, token: String },
    UserDropped(String),
    AllDropped,
} }

const _: fn(etcdserverpb::PutRequest) -> Put = convert::put;
const _: fn(etcdserverpb::RangeRequest) -> RangeQuery = convert::range;
const _: fn(etcdserverpb::DeleteRangeRequest) -> DeleteRange = convert::delete_range;
const _: fn(etcdserverpb::TxnRequest) -> Txn = convert::txn;
const _: fn(i64) -> Option<ResponseHeader> = convert::header;
const _: fn(RangeResult) -> raw::RangeResponse = convert::range_response;
const _: fn(TxnOutcome) -> raw::TxnResponse = convert::txn_response;
const _: fn(OpError) -> Result<EtcdError, drystone_mvcc::Error> = convert::refusal;
const _: fn(Denied) -> EtcdError = convert::denial;
const _: fn(drystone_auth::Error) -> EtcdError = convert::auth_refusal;
const _: fn(authpb::Permission) -> Permission = convert::permission;
const _: fn(Permission) -> authpb::Permission = convert::permission_message;
const _: u64 = quota::RELEASE_PERCENT;
const _: u64 = quota::FREED_PERCENT;
const _: u64 = quota::WARNING_DISTANCE_PERCENT;
const _: Duration = quota::RELEASE_PAUSE;

implements! { quota::Quota: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { quota::Quota { bytes: Option<u64>, warning_percent: u8 } }
const _: fn(&quota::Quota, u64, u64) -> bool = quota::Quota::admits;

implements! { quota::Room: Clone + Debug + Send + Sync }
const _: fn(quota::Quota) -> quota::Room = quota::Room::new;
const _: fn(&mut quota::Room, u64, u64) = quota::Room::refused;
const _: fn(&mut quota::Room, Duration, u64, Option<RaisedBy>) -> quota::Look = quota::Room::look;

implements! { quota::Look: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { quota::Look { warn: bool, release: bool } }

const _: fn(&InternalRaftRequest) -> u64 = quota::cost;

const _: fn(drystone_machine::Auth) -> drystone_auth::Auth = |it| it;
const _: fn(drystone_machine::Denied) -> drystone_auth::Denied = |it| it;
const _: fn(drystone_machine::Identity) -> drystone_auth::Identity = |it| it;
const _: fn(drystone_machine::Need) -> drystone_auth::Need = |it| it;
const _: fn(drystone_machine::Renewed) -> drystone_lease::Renewed = |it| it;
const _: fn(drystone_machine::TimeToLive) -> drystone_lease::TimeToLive = |it| it;
