//! `role add`, `role delete`, `role get`, `role list`, `role grant-permission`,
//! `role revoke-permission`

use bytes::Bytes;
use drystone_api::authpb::{Permission, permission};
use drystone_api::etcdserverpb as pb;

use super::range::bounds;
use super::{exact_args, name_arg};
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::print::{Answer, RPC};
use crate::tree::RangeFlags;

pub(crate) async fn add(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let name = name_arg(context, "role", "add")?;
    let session = context.session(RPC, Limit::None).await?;
    let request = pb::AuthRoleAddRequest { name: name.clone() };
    let response = session.client.role_add(request).await?;
    let message = format!("Role {name} created");
    context.finish(&session, Answer::Changed(&response.header, &message))
}

pub(crate) async fn delete(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let role = name_arg(context, "role", "delete")?;
    let session = context.session(RPC, Limit::None).await?;
    let request = pb::AuthRoleDeleteRequest { role: role.clone() };
    let response = session.client.role_delete(request).await?;
    let message = format!("Role {role} deleted");
    context.finish(&session, Answer::Changed(&response.header, &message))
}

pub(crate) async fn get(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let role = name_arg(context, "role", "get")?;
    let session = context.session(RPC, Limit::None).await?;
    let request = pb::AuthRoleGetRequest { role: role.clone() };
    let response = session.client.role_get(request).await?;
    context.finish(&session, Answer::RoleGet(&response, &role))
}

pub(crate) async fn list(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "role list command requires no arguments")?;
    let session = context.session(RPC, Limit::None).await?;
    let response = session.client.role_list(pb::AuthRoleListRequest {}).await?;
    context.finish(&session, Answer::RoleList(&response))
}

pub(crate) async fn grant_permission(
    context: &mut Context<'_>,
    flags: RangeFlags,
) -> Result<Exit, Failure> {
    let [role, kind, key, rest @ ..] = context.args() else {
        return Err(Failure::arguments(
            "role grant command requires role name, permission type, and key [endkey] as its \
             argument",
        ));
    };
    let role = text(role);
    let kind = kind_named(&text(kind))?;
    let (key, range_end) = keys(flags, key, rest)?;
    grant(context, role, Permission { perm_type: kind.into(), key, range_end }).await
}

pub(crate) async fn grant_privilege(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let (role, privilege) = role_and_privilege(context)?;
    grant(context, role, Permission { key: privilege.key().into(), ..Permission::default() }).await
}

pub(crate) async fn revoke_privilege(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let (role, privilege) = role_and_privilege(context)?;
    let session = context.session(RPC, Limit::None).await?;
    let message = format!("Role {role} updated");
    let request = pb::AuthRoleRevokePermissionRequest {
        role,
        key: privilege.key().into(),
        ..Default::default()
    };
    let response = session.client.role_revoke_permission(request).await?;
    context.finish(&session, Answer::Changed(&response.header, &message))
}

fn role_and_privilege(
    context: &Context<'_>,
) -> Result<(String, drystone_machine::Privilege), Failure> {
    let [role, privilege] = exact_args(
        context,
        "expected two arguments: a role name and a privilege (snapshot, maintenance or monitor)",
    )?;
    Ok((role, privilege.parse::<drystone_machine::Privilege>().map_err(Failure::arguments)?))
}

async fn grant(context: &mut Context<'_>, role: String, perm: Permission) -> Result<Exit, Failure> {
    let session = context.session(RPC, Limit::None).await?;
    let request = pb::AuthRoleGrantPermissionRequest { name: role.clone(), perm: Some(perm) };
    let response = session.client.role_grant_permission(request).await?;
    let message = format!("Role {role} updated");
    context.finish(&session, Answer::Changed(&response.header, &message))
}

pub(crate) async fn revoke_permission(
    context: &mut Context<'_>,
    flags: RangeFlags,
) -> Result<Exit, Failure> {
    let [role, key, rest @ ..] = context.args() else {
        return Err(Failure::arguments(
            "role revoke-permission command requires role name and key [endkey] as its argument",
        ));
    };
    let role = text(role);
    let given = text(key);
    let (key, range_end) = keys(flags, key, rest)?;
    let session = context.session(RPC, Limit::None).await?;
    let message = match range_end.as_ref() {
        b"" => format!("Permission of key {given} is revoked from role {role}"),
        b"\0" => format!("Permission of range [{given}, <open ended> is revoked from role {role}"),
        end => format!("Permission of range [{given}, {}) is revoked from role {role}", text(end)),
    };
    let request = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
    let response = session.client.role_revoke_permission(request).await?;
    context.finish(&session, Answer::Changed(&response.header, &message))
}

fn kind_named(arg: &str) -> Result<permission::Type, Failure> {
    match arg.to_lowercase().as_str() {
        "read" => Ok(permission::Type::Read),
        "write" => Ok(permission::Type::Write),
        "readwrite" => Ok(permission::Type::Readwrite),
        _ => Err(Failure::arguments(format!("invalid permission type: {arg}"))),
    }
}

/// The range of a permission. An empty key means the first possible one.
fn keys(flags: RangeFlags, key: &[u8], rest: &[Vec<u8>]) -> Result<(Bytes, Bytes), Failure> {
    let RangeFlags { prefix, from_key } = flags;
    if prefix && from_key {
        return Err(Failure::arguments("--from-key and --prefix flags are mutually exclusive"));
    }
    let end = rest.first().map(Vec::as_slice);
    if let Some(name) =
        end.and(if prefix { Some("prefix") } else { from_key.then_some("from-key") })
    {
        return Err(Failure::arguments(format!("unexpected endkey argument with --{name} flag")));
    }
    let (key, range_end) = bounds(key, end, prefix, from_key);
    Ok((if key.is_empty() { Bytes::from_static(b"\0") } else { key }, range_end))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
