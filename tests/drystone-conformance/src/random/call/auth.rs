//! The calls about users and roles, and the tokens that a server gave.

use super::{Reply, Side, Who, reply};
use drystone_api::authpb::Permission;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::auth_client::AuthClient;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use tonic::metadata::{Ascii, MetadataValue};

/// A request to the service Auth.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::random) enum AuthCall {
    Enable,
    Disable,
    Status,
    Authenticate(pb::AuthenticateRequest),
    UserAdd(pb::AuthUserAddRequest),
    UserGet(pb::AuthUserGetRequest),
    UserList,
    UserDelete(pb::AuthUserDeleteRequest),
    UserChangePassword(pb::AuthUserChangePasswordRequest),
    UserGrantRole(pb::AuthUserGrantRoleRequest),
    UserRevokeRole(pb::AuthUserRevokeRoleRequest),
    RoleAdd(pb::AuthRoleAddRequest),
    RoleGet(pb::AuthRoleGetRequest),
    RoleList,
    RoleDelete(pb::AuthRoleDeleteRequest),
    RoleGrantPermission(pb::AuthRoleGrantPermissionRequest),
    RoleRevokePermission(pb::AuthRoleRevokePermissionRequest),
}

impl AuthCall {
    /// The change of users, roles or permissions that it makes, as a log has it.
    pub(in crate::random) fn command(&self) -> Option<pb::InternalRaftRequest> {
        let mut command = pb::InternalRaftRequest::default();
        match self.clone() {
            AuthCall::Enable => command.auth_enable = Some(pb::AuthEnableRequest {}),
            AuthCall::Disable => command.auth_disable = Some(pb::AuthDisableRequest {}),
            AuthCall::UserAdd(request) => command.auth_user_add = Some(request),
            AuthCall::UserDelete(request) => command.auth_user_delete = Some(request),
            AuthCall::UserChangePassword(request) => {
                command.auth_user_change_password = Some(request);
            }
            AuthCall::UserGrantRole(request) => command.auth_user_grant_role = Some(request),
            AuthCall::UserRevokeRole(request) => command.auth_user_revoke_role = Some(request),
            AuthCall::RoleAdd(request) => command.auth_role_add = Some(request),
            AuthCall::RoleDelete(request) => command.auth_role_delete = Some(request),
            AuthCall::RoleGrantPermission(request) => {
                command.auth_role_grant_permission = Some(request);
            }
            AuthCall::RoleRevokePermission(request) => {
                command.auth_role_revoke_permission = Some(request);
            }
            AuthCall::Status
            | AuthCall::Authenticate(_)
            | AuthCall::UserGet(_)
            | AuthCall::UserList
            | AuthCall::RoleGet(_)
            | AuthCall::RoleList => return None,
        }
        Some(command)
    }
}

/// The content of an answer beside its header.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::random) enum AuthAnswer {
    Nothing,
    Names(Vec<String>),
    Permissions(Vec<Permission>),
    /// Whether authentication is on, and at which revision of its own.
    Status(bool, u64),
    /// That there is a token; which one, servers choose.
    Token(bool),
}

/// The last token that each user got.
#[derive(Debug, Default)]
pub(in crate::random) struct Tokens {
    of_users: Mutex<BTreeMap<String, MetadataValue<Ascii>>>,
}

/// An invalid token.
const INVALID_TOKEN: &str = "strange.1";

impl Tokens {
    /// The token of a user.
    pub(in crate::random) fn of(&self, who: &Who) -> Option<MetadataValue<Ascii>> {
        let name = match who {
            Who::NoUser => return None,
            Who::InvalidToken => return Some(MetadataValue::from_static(INVALID_TOKEN)),
            Who::User(name) => name,
        };
        let held = self.of_users.lock().unwrap_or_else(PoisonError::into_inner);
        Some(held.get(name).cloned().unwrap_or(MetadataValue::from_static(INVALID_TOKEN)))
    }

    fn keep(&self, name: String, token: &str) -> bool {
        let Ok(token) = token.parse() else { return false };
        self.of_users.lock().unwrap_or_else(PoisonError::into_inner).insert(name, token);
        true
    }
}

impl Side {
    pub(super) async fn auth(&self, call: AuthCall, who: &Who) -> Reply {
        let mut client = AuthClient::new(self.transport());
        // The responses share no type, but each has a header.
        macro_rules! send {
            ($method:ident, $request:expr) => {
                send!($method, $request, |it| AuthAnswer::Nothing)
            };
            ($method:ident, $request:expr, |$it:ident| $content:expr) => {
                reply(client.$method(self.by(who, $request)).await, |$it| {
                    Reply::Auth($it.header, $content)
                })
            };
        }

        match call {
            AuthCall::Authenticate(request) => self.authenticate(request, who).await,
            AuthCall::Status => send!(auth_status, pb::AuthStatusRequest {}, |it| {
                AuthAnswer::Status(it.enabled, it.auth_revision)
            }),
            AuthCall::UserGet(request) => {
                send!(user_get, request, |it| AuthAnswer::Names(it.roles))
            }
            AuthCall::UserList => {
                send!(user_list, pb::AuthUserListRequest {}, |it| AuthAnswer::Names(it.users))
            }
            AuthCall::RoleGet(request) => {
                send!(role_get, request, |it| AuthAnswer::Permissions(it.perm))
            }
            AuthCall::RoleList => {
                send!(role_list, pb::AuthRoleListRequest {}, |it| AuthAnswer::Names(it.roles))
            }
            AuthCall::Enable => send!(auth_enable, pb::AuthEnableRequest {}),
            AuthCall::Disable => send!(auth_disable, pb::AuthDisableRequest {}),
            AuthCall::UserAdd(request) => send!(user_add, request),
            AuthCall::UserDelete(request) => send!(user_delete, request),
            AuthCall::UserChangePassword(request) => send!(user_change_password, request),
            AuthCall::UserGrantRole(request) => send!(user_grant_role, request),
            AuthCall::UserRevokeRole(request) => send!(user_revoke_role, request),
            AuthCall::RoleAdd(request) => send!(role_add, request),
            AuthCall::RoleDelete(request) => send!(role_delete, request),
            AuthCall::RoleGrantPermission(request) => send!(role_grant_permission, request),
            AuthCall::RoleRevokePermission(request) => send!(role_revoke_permission, request),
        }
    }

    async fn authenticate(&self, request: pb::AuthenticateRequest, who: &Who) -> Reply {
        let mut client = AuthClient::new(self.transport());
        let name = request.name.clone();
        match client.authenticate(self.by(who, request)).await {
            Ok(answer) => {
                let answer = answer.into_inner();
                let kept = self.tokens.keep(name, &answer.token);
                Reply::Auth(answer.header, AuthAnswer::Token(kept && !answer.token.is_empty()))
            }
            Err(status) => super::refused(&status),
        }
    }
}
