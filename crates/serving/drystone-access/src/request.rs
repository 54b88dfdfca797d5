//! The messages of clients, as the permission check takes them.

use drystone_api::adminpb;
use drystone_api::errors::EtcdError;
use drystone_api::{activitypb, drystonepb, etcdserverpb as pb, transferpb};
use drystone_auth::Need;
use drystone_machine::Privilege;
use drystone_machine::tenancy::{Tenant, ToStore as _, needs_of};
use drystone_machine::{Attachments, Call};

/// What a request asks for.
#[derive(Clone, Debug)]
pub enum Access<'a> {
    /// A request that the state machine also checks.
    Etcd(Call<'a>),
    /// A call or page of Drystone's own, whose permission does not depend on its message.
    Drystone(Need),
}

impl Access<'_> {
    /// The required permissions. Fails if the state of the caller's tenant forbids the request.
    pub(crate) fn needs(
        &self,
        tenant: Option<&Tenant>,
        attachments: &dyn Attachments,
    ) -> Result<Vec<Need>, EtcdError> {
        let is_removed = tenant.is_some_and(|tenant| tenant.lifecycle().is_removed());
        match self {
            Self::Etcd(call) => needs_of(tenant, call, attachments),
            Self::Drystone(_) if is_removed => Err(EtcdError::PermissionDenied),
            Self::Drystone(_) if tenant.is_some_and(Tenant::is_elsewhere) => {
                Err(EtcdError::TenantElsewhere)
            }
            Self::Drystone(need) => Ok(vec![need.clone()]),
        }
    }
}

/// A request whose required permissions follow from its message.
pub trait ClientRequest: Sized {
    /// The request as the permission check takes it.
    fn access(&self) -> Access<'_>;

    /// The privilege that allows it without the role `root`.
    fn privilege(&self) -> Option<Privilege> {
        match self.access() {
            Access::Etcd(Call::Snapshot(_)) => Some(Privilege::Snapshot),
            Access::Etcd(Call::Compact(_) | Call::Defragment(_)) => Some(Privilege::Maintenance),
            Access::Etcd(Call::HashKv(_)) => Some(Privilege::Monitor),
            _ => None,
        }
    }

    /// What a tenant means by it in the store. `None` if it names no key and no lease.
    fn in_store(&self, _: &Tenant) -> Result<Option<Self>, EtcdError> {
        Ok(None)
    }
}

macro_rules! with_keys_or_leases {
    ($($message:ident as $call:ident),* $(,)?) => {
        $(impl ClientRequest for pb::$message {
            fn access(&self) -> Access<'_> {
                Access::Etcd(Call::$call(self))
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
            fn access(&self) -> Access<'_> {
                Access::Etcd(Call::$call(self))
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

/// For HTTP pages, which have no message.
impl ClientRequest for Need {
    fn access(&self) -> Access<'_> {
        Access::Drystone(self.clone())
    }
}

impl ClientRequest for Privilege {
    fn access(&self) -> Access<'_> {
        Access::Drystone(Need::Root)
    }

    fn privilege(&self) -> Option<Privilege> {
        Some(*self)
    }
}

macro_rules! drystone_requests {
    ($($need:ident: $package:ident::{$($message:ident),*};)*) => {
        $($(impl ClientRequest for $package::$message {
            fn access(&self) -> Access<'_> {
                Access::Drystone(Need::$need)
            }
        })*)*
    };
}

drystone_requests! {
    Root: drystonepb::{TenancyListRequest, TenantName, TenancyChange};
    Root: drystonepb::{MigrationStatusRequest, FinishRequest, ReopenRequest};
    Root: drystonepb::{LoadRequest, UsageRequest, VersionsRequest, NextChangeRequest};
    Root: drystonepb::{SetPriorityRequest};
    User: drystonepb::{PrioritiesRequest, TimesRequest};
    Root: transferpb::{StatusesRequest, DescribeRequest, ChangesRequest, Step};
    Root: adminpb::{ReplaceRequest, DescribeRestoresRequest, RestoreStep};
    Root: activitypb::{RecentRequest, AuthorsRequest, AuditRequest};
    User: activitypb::{IdentifyRequest};
}
