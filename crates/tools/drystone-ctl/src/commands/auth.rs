//! `auth enable`, `auth disable`, `auth status`

use drystone_api::etcdserverpb as pb;

use super::exact_args;
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::print::{ANY, Answer, STATUS};

const ROOT: &str = "root";

/// Enables auth. If root lacks its role, the role is created and granted first.
pub(crate) async fn enable(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "auth enable command does not accept any arguments")?;
    let session = context.session(ANY, Limit::Command).await?;
    let client = &session.client;
    let refused = client.auth_enable(pb::AuthEnableRequest {}).await.err();
    match refused {
        None => {}
        Some(error) if error.is_server("etcdserver: root user does not have root role") => {
            let role = pb::AuthRoleAddRequest { name: ROOT.to_owned() };
            client.role_add(role).await?;
            let grant =
                pb::AuthUserGrantRoleRequest { user: ROOT.to_owned(), role: ROOT.to_owned() };
            client.user_grant_role(grant).await?;
            client.auth_enable(pb::AuthEnableRequest {}).await?;
        }
        Some(error) => return Err(Failure::call(&error)),
    }
    context.out("Authentication Enabled\n")?;
    Ok(Exit::SUCCESS)
}

pub(crate) async fn disable(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "auth disable command does not accept any arguments")?;
    let session = context.session(ANY, Limit::Command).await?;
    session.client.auth_disable(pb::AuthDisableRequest {}).await?;
    context.out("Authentication Disabled\n")?;
    Ok(Exit::SUCCESS)
}

pub(crate) async fn status(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "auth status command does not accept any arguments")?;
    let session = context.session(STATUS, Limit::Command).await?;
    let response = session.client.auth_status(pb::AuthStatusRequest {}).await?;
    context.finish(&session, Answer::AuthStatus(&response))
}
