//! The messages of clients, as the permission check takes them.

use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_machine::Call;
use drystone_machine::tenancy::{Tenant, ToStore as _};

/// A request whose required permissions follow from its message.
pub trait ClientRequest: Sized {
    /// The request as the permission check takes it.
    fn call(&self) -> Call<'_>;

    /// What a tenant means by it in the store. `None` if it names no key and no lease.
    fn in_store(&self, _: &Tenant) -> Result<Option<Self>, EtcdError> {
        Ok(None)
    }
}

macro_rules! with_keys_or_leases {
    ($($message:ident as $call:ident),* $(,)?) => {
        $(impl ClientRequest for pb::$message {
            fn call(&self) -> Call<'_> {
                Call::$call(self)
            }

            fn in_store(&self, tenant: &Tenant) -> Result<Option<Self>, EtcdError> {
                let mut request = Clone::clone(self);
                request.to_store(tenant)?;
                Ok(Some(request))
            }
        })*
    };
}

with_keys_or_leases! {
    RangeRequest as Range,
    PutRequest as Put,
    DeleteRangeRequest as DeleteRange,
    TxnRequest as Txn,
    WatchCreateRequest as WatchCreate,
    LeaseGrantRequest as LeaseGrant,
    LeaseRevokeRequest as LeaseRevoke,
    LeaseKeepAliveRequest as LeaseKeepAlive,
    LeaseTimeToLiveRequest as LeaseTimeToLive,
}

macro_rules! client_requests {
    ($($message:ident as $call:ident),* $(,)?) => {
        $(impl ClientRequest for pb::$message {
            fn call(&self) -> Call<'_> {
                Call::$call(self)
            }
        })*
    };
}

client_requests! {
    CompactionRequest as Compact,
    LeaseLeasesRequest as LeaseLeases,
    MemberAddRequest as MemberAdd,
    MemberRemoveRequest as MemberRemove,
    MemberUpdateRequest as MemberUpdate,
    MemberListRequest as MemberList,
    MemberPromoteRequest as MemberPromote,
    AlarmRequest as Alarm,
    StatusRequest as Status,
    DefragmentRequest as Defragment,
    HashRequest as Hash,
    HashKvRequest as HashKv,
    SnapshotRequest as Snapshot,
    MoveLeaderRequest as MoveLeader,
    DowngradeRequest as Downgrade,
    AuthEnableRequest as AuthEnable,
    AuthDisableRequest as AuthDisable,
    AuthStatusRequest as AuthStatus,
    AuthenticateRequest as Authenticate,
    AuthUserAddRequest as UserAdd,
    AuthUserGetRequest as UserGet,
    AuthUserListRequest as UserList,
    AuthUserDeleteRequest as UserDelete,
    AuthUserChangePasswordRequest as UserChangePassword,
    AuthUserGrantRoleRequest as UserGrantRole,
    AuthUserRevokeRoleRequest as UserRevokeRole,
    AuthRoleAddRequest as RoleAdd,
    AuthRoleGetRequest as RoleGet,
    AuthRoleListRequest as RoleList,
    AuthRoleDeleteRequest as RoleDelete,
    AuthRoleGrantPermissionRequest as RoleGrantPermission,
    AuthRoleRevokePermissionRequest as RoleRevokePermission,
}
