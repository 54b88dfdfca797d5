//! The commands of the Auth service.

use crate::call::Call;
use drystone_api::etcdserverpb::{self as pb, InternalRaftRequest};

/// Each row has a variant, which [`Call`] has too, its field in the log entry, and its metric label.
macro_rules! auth_commands {
    ($($variant:ident($message:ident) = $field:ident, $label:literal;)*) => {
        /// A login, or a query or change of users and roles. Only etcd proposes the queries.
        #[derive(Clone, Debug, PartialEq)]
        pub enum AuthCommand {
            $(
                #[doc = concat!("A `", stringify!($message), "`.")]
                $variant(pb::$message)
            ),*
        }

        impl AuthCommand {
            pub(super) fn take_from(request: &mut InternalRaftRequest) -> Option<Self> {
                None$(.or_else(|| request.$field.take().map(Self::$variant)))*
            }

            pub(super) fn put_into(self, request: &mut InternalRaftRequest) {
                match self { $(Self::$variant(message) => request.$field = Some(message)),* }
            }

            pub(super) fn call(&self) -> Call<'_> {
                match self { $(Self::$variant(message) => Call::$variant(message)),* }
            }

            pub(super) fn label(&self) -> &'static str {
                match self { $(Self::$variant(_) => $label),* }
            }
        }
    };
}

auth_commands! {
    AuthEnable(AuthEnableRequest) = auth_enable, "AuthEnable";
    AuthDisable(AuthDisableRequest) = auth_disable, "AuthDisable";
    AuthStatus(AuthStatusRequest) = auth_status, "AuthStatus";
    Login(InternalAuthenticateRequest) = authenticate, "Authenticate";
    UserAdd(AuthUserAddRequest) = auth_user_add, "AuthUserAdd";
    UserDelete(AuthUserDeleteRequest) = auth_user_delete, "AuthUserDelete";
    UserGet(AuthUserGetRequest) = auth_user_get, "AuthUserGet";
    UserChangePassword(AuthUserChangePasswordRequest) = auth_user_change_password, "AuthUserChangePassword";
    UserGrantRole(AuthUserGrantRoleRequest) = auth_user_grant_role, "AuthUserGrantRole";
    UserRevokeRole(AuthUserRevokeRoleRequest) = auth_user_revoke_role, "AuthUserRevokeRole";
    UserList(AuthUserListRequest) = auth_user_list, "AuthUserList";
    RoleList(AuthRoleListRequest) = auth_role_list, "AuthRoleList";
    RoleAdd(AuthRoleAddRequest) = auth_role_add, "AuthRoleAdd";
    RoleDelete(AuthRoleDeleteRequest) = auth_role_delete, "AuthRoleDelete";
    RoleGet(AuthRoleGetRequest) = auth_role_get, "AuthRoleGet";
    RoleGrantPermission(AuthRoleGrantPermissionRequest) = auth_role_grant_permission, "AuthRoleGrantPermission";
    RoleRevokePermission(AuthRoleRevokePermissionRequest) = auth_role_revoke_permission, "AuthRoleRevokePermission";
}
