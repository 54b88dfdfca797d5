//! The unary calls, with etcd's messages.

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::auth_client::AuthClient;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use futures::future::BoxFuture;

use super::{Client, Repeat};
use crate::Error;

macro_rules! unary {
    ($($(#[$doc:meta])* $repeat:ident $service:ident
        fn $name:ident($request:ident) -> $response:ident;)*) => {
        impl Client {
            $(
                $(#[$doc])*
                pub async fn $name(&self, request: pb::$request) -> Result<pb::$response, Error> {
                    // An async body is compiled again by each crate that awaits it. This is compiled only here.
                    #[inline(never)]
                    fn start(
                        client: &Client,
                        request: pb::$request,
                    ) -> BoxFuture<'_, Result<pb::$response, Error>> {
                        let bytes_max = client.inner.config.response_bytes_max;
                        let attempt = move |transport, request| async move {
                            $service::new(transport)
                                .max_decoding_message_size(bytes_max)
                                .max_encoding_message_size(usize::MAX)
                                .$name(request)
                                .await
                        };
                        Box::pin(client.call(stringify!($name), Repeat::$repeat, request, attempt))
                    }
                    start(self, request).await
                }
            )*
        }
    };
}

unary! {
    /// Reads keys.
    Read KvClient fn range(RangeRequest) -> RangeResponse;
    /// Writes one key.
    Unsent KvClient fn put(PutRequest) -> PutResponse;
    /// Deletes keys.
    Unsent KvClient fn delete_range(DeleteRangeRequest) -> DeleteRangeResponse;
    /// Evaluates the comparisons, then runs the success or failure operations atomically.
    Unsent KvClient fn txn(TxnRequest) -> TxnResponse;
    /// Compacts the history before a revision.
    Unsent KvClient fn compact(CompactionRequest) -> CompactionResponse;
    /// Grants a lease. The request is retried after a lost response, which may leave an unused
    /// lease behind until it expires.
    Read LeaseClient fn lease_grant(LeaseGrantRequest) -> LeaseGrantResponse;
    /// Revokes a lease and deletes its keys. The request is retried after a lost response, and the
    /// retry may report that the lease was not found.
    Read LeaseClient fn lease_revoke(LeaseRevokeRequest) -> LeaseRevokeResponse;
    /// The remaining time of a lease.
    Read LeaseClient fn lease_time_to_live(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse;
    /// All leases.
    Read LeaseClient fn lease_leases(LeaseLeasesRequest) -> LeaseLeasesResponse;
    /// The members of the cluster.
    Read ClusterClient fn member_list(MemberListRequest) -> MemberListResponse;
    /// Adds a member.
    Unsent ClusterClient fn member_add(MemberAddRequest) -> MemberAddResponse;
    /// Removes a member.
    Unsent ClusterClient fn member_remove(MemberRemoveRequest) -> MemberRemoveResponse;
    /// Changes a member's peer URLs.
    Unsent ClusterClient fn member_update(MemberUpdateRequest) -> MemberUpdateResponse;
    /// Promotes a learner to a voter.
    Unsent ClusterClient fn member_promote(MemberPromoteRequest) -> MemberPromoteResponse;
    /// The status of the responding member. Use [`Client::member`] to choose the member.
    Read MaintenanceClient fn status(StatusRequest) -> StatusResponse;
    /// The hash of the responding member's key-value pairs at a revision.
    Read MaintenanceClient fn hash_kv(HashKvRequest) -> HashKvResponse;
    /// The hash of the responding member's entire store.
    Read MaintenanceClient fn hash(HashRequest) -> HashResponse;
    /// Validates, enables or cancels a downgrade to the previous minor version.
    Unsent MaintenanceClient fn downgrade(DowngradeRequest) -> DowngradeResponse;
    /// Lists, sets or clears alarms.
    Read MaintenanceClient fn alarm(AlarmRequest) -> AlarmResponse;
    /// Enables auth.
    Unsent AuthClient fn auth_enable(AuthEnableRequest) -> AuthEnableResponse;
    /// Disables auth.
    Unsent AuthClient fn auth_disable(AuthDisableRequest) -> AuthDisableResponse;
    /// Whether auth is enabled.
    Read AuthClient fn auth_status(AuthStatusRequest) -> AuthStatusResponse;
    /// Adds a user.
    Unsent AuthClient fn user_add(AuthUserAddRequest) -> AuthUserAddResponse;
    /// The roles of a user.
    Read AuthClient fn user_get(AuthUserGetRequest) -> AuthUserGetResponse;
    /// All users.
    Read AuthClient fn user_list(AuthUserListRequest) -> AuthUserListResponse;
    /// Removes a user.
    Unsent AuthClient fn user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse;
    /// Changes a user's password.
    Unsent AuthClient fn user_change_password(AuthUserChangePasswordRequest)
        -> AuthUserChangePasswordResponse;
    /// Grants a role to a user.
    Unsent AuthClient fn user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse;
    /// Revokes a role from a user.
    Unsent AuthClient fn user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse;
    /// Adds a role.
    Unsent AuthClient fn role_add(AuthRoleAddRequest) -> AuthRoleAddResponse;
    /// The permissions of a role.
    Read AuthClient fn role_get(AuthRoleGetRequest) -> AuthRoleGetResponse;
    /// All roles.
    Read AuthClient fn role_list(AuthRoleListRequest) -> AuthRoleListResponse;
    /// Removes a role.
    Unsent AuthClient fn role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse;
    /// Grants a permission to a role.
    Unsent AuthClient fn role_grant_permission(AuthRoleGrantPermissionRequest)
        -> AuthRoleGrantPermissionResponse;
    /// Revokes a permission from a role.
    Unsent AuthClient fn role_revoke_permission(AuthRoleRevokePermissionRequest)
        -> AuthRoleRevokePermissionResponse;
    /// Makes the responding member release free space.
    Unsent MaintenanceClient fn defragment(DefragmentRequest) -> DefragmentResponse;
    /// Transfers leadership to another member. The request must be sent to the leader.
    Read MaintenanceClient fn move_leader(MoveLeaderRequest) -> MoveLeaderResponse;
}
