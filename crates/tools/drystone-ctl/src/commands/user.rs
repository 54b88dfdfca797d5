//! `user add`, `user delete`, `user get`, `user list`, `user passwd`, `user grant-role`,
//! `user revoke-role`

use drystone_api::authpb::UserAddOptions;
use drystone_api::etcdserverpb as pb;

use super::{exact_args, name_arg};
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::io::read_password;
use crate::print::{Answer, NAMES, RPC};
use crate::tree::UserAddFlags;

/// Adds a user. The password comes from a flag, from the name, or from standard input.
pub(crate) async fn add(context: &mut Context<'_>, flags: &UserAddFlags) -> Result<Exit, Failure> {
    let arg = name_arg(context, "user", "add")?;
    let no_password = flags.no_password;
    let given = flags.new_user_password.clone();
    let session = context.session(RPC, Limit::None).await?;
    let (name, password) = match arg.split_once(':') {
        _ if no_password => (arg, String::new()),
        _ if !given.is_empty() => (arg, given),
        Some((name, password)) => (name.to_owned(), password.to_owned()),
        None => {
            let password = new_password(context, &arg, flags.interactive)?;
            (arg, password)
        }
    };
    if name.is_empty() {
        return Err(Failure::arguments("empty user name is not allowed"));
    }
    let request = pb::AuthUserAddRequest {
        name: name.clone(),
        password,
        options: Some(UserAddOptions { no_password }),
        ..Default::default()
    };
    let response = session.client.user_add(request).await?;
    let message = format!("User {name} created");
    context.finish(&session, Answer::Changed(&response.header, &message))
}

pub(crate) async fn delete(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let name = name_arg(context, "user", "delete")?;
    let session = context.session(RPC, Limit::None).await?;
    let request = pb::AuthUserDeleteRequest { name: name.clone() };
    let response = session.client.user_delete(request).await?;
    let message = format!("User {name} deleted");
    context.finish(&session, Answer::Changed(&response.header, &message))
}

/// Prints the user's roles; with `--detail` also their permissions.
pub(crate) async fn get(context: &mut Context<'_>, detail: bool) -> Result<Exit, Failure> {
    let name = name_arg(context, "user", "get")?;
    let session = context.session(if detail { RPC } else { NAMES }, Limit::None).await?;
    let request = pb::AuthUserGetRequest { name: name.clone() };
    let response = session.client.user_get(request).await?;
    if !detail {
        return context.finish(&session, Answer::UserGet(&response, &name));
    }
    context.out(format!("User: {name}\n"))?;
    for role in &response.roles {
        context.out("\n")?;
        let request = pb::AuthRoleGetRequest { role: role.clone() };
        let found = session.client.role_get(request).await?;
        context.show(&session, Answer::RoleGet(&found, role))?;
    }
    Ok(Exit::SUCCESS)
}

pub(crate) async fn list(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "user list command requires no arguments")?;
    let session = context.session(NAMES, Limit::None).await?;
    let response = session.client.user_list(pb::AuthUserListRequest {}).await?;
    context.finish(&session, Answer::UserList(&response))
}

/// Changes a user's password, which is always read from standard input.
pub(crate) async fn passwd(context: &mut Context<'_>, interactive: bool) -> Result<Exit, Failure> {
    let name = name_arg(context, "user", "passwd")?;
    let session = context.session(RPC, Limit::None).await?;
    let password = new_password(context, &name, interactive)?;
    let request = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
    let response = session.client.user_change_password(request).await?;
    context.finish(&session, Answer::Changed(&response.header, "Password updated"))
}

pub(crate) async fn grant_role(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let needs = "user grant command requires user name and role name as its argument";
    let [user, role] = exact_args(context, needs)?;
    let session = context.session(RPC, Limit::None).await?;
    let request = pb::AuthUserGrantRoleRequest { user: user.clone(), role: role.clone() };
    let response = session.client.user_grant_role(request).await?;
    let message = format!("Role {role} is granted to user {user}");
    context.finish(&session, Answer::Changed(&response.header, &message))
}

pub(crate) async fn revoke_role(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let needs = "user revoke-role requires user name and role name as its argument";
    let [name, role] = exact_args(context, needs)?;
    let session = context.session(RPC, Limit::None).await?;
    let request = pb::AuthUserRevokeRoleRequest { name: name.clone(), role: role.clone() };
    let response = session.client.user_revoke_role(request).await?;
    let message = format!("Role {role} is revoked from user {name}");
    context.finish(&session, Answer::Changed(&response.header, &message))
}

/// A password for `user` from standard input: entered twice, or one line. etcdctl cuts that line at
/// its first space, which sets a password that nobody knows.
fn new_password(
    context: &mut Context<'_>,
    user: &str,
    interactive: bool,
) -> Result<String, Failure> {
    if !interactive {
        return Ok(read_password(&mut context.io.stdin)?);
    }
    let first = context.read_hidden(&format!("Password of {user}: "))?;
    if first.is_empty() {
        return Err(Failure::arguments("empty password"));
    }
    let again =
        context.read_hidden(&format!("Type password of {user} again for confirmation: "))?;
    if first != again {
        return Err(Failure::arguments("given passwords are different"));
    }
    Ok(first)
}
