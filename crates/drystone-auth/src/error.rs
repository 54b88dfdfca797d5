//! Errors of changes to users and roles.

/// Why a change to, or query of, users and roles was rejected. Nothing was changed. Each variant
/// corresponds to one etcd error message and code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Auth cannot be enabled without the user `root`.
    #[error("the root user does not exist")]
    RootUserNotExist,
    /// Auth cannot be enabled unless the user `root` has the role `root`.
    #[error("the root user does not have the root role")]
    RootRoleNotExist,
    /// The name of a user is empty.
    #[error("the user name is empty")]
    UserEmpty,
    /// The user exists already.
    #[error("the user already exists")]
    UserAlreadyExist,
    /// The user does not exist.
    #[error("the user does not exist")]
    UserNotFound,
    /// The name of a role is empty.
    #[error("the role name is empty")]
    RoleEmpty,
    /// The role exists already.
    #[error("the role already exists")]
    RoleAlreadyExist,
    /// The role does not exist.
    #[error("the role does not exist")]
    RoleNotFound,
    /// The user does not have the role.
    #[error("the user does not have the role")]
    RoleNotGranted,
    /// The role has no permission on exactly this range.
    #[error("the role has no permission on exactly this range")]
    PermissionNotGranted,
    /// The change would leave no administrator or free a user that the policy confines, or the range of a permission contains no key.
    #[error(
        "the change would remove the last administrator or free a confined user, or the permission's key range is empty"
    )]
    InvalidManagement,
    /// Login is not possible while auth is disabled.
    #[error("auth is not enabled")]
    NotEnabled,
    /// The user does not exist, or the password is wrong.
    #[error("the user does not exist or the password is wrong")]
    AuthFailed,
    /// The user was created without a password, or a password hash cannot be read.
    #[error("the user has no password, or the password hash cannot be read")]
    NoPasswordUser,
}
