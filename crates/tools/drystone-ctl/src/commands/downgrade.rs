//! `downgrade …`: prepares a cluster for the previous minor version.

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::downgrade_request::DowngradeAction;

use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::print::{Answer, CHANGES};

pub(crate) async fn validate(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let version = target_version(context)?;
    call(context, DowngradeAction::Validate, version).await
}

pub(crate) async fn enable(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let version = target_version(context)?;
    call(context, DowngradeAction::Enable, version).await
}

/// Ignores arguments, as etcdctl does.
pub(crate) async fn cancel(context: &mut Context<'_>) -> Result<Exit, Failure> {
    call(context, DowngradeAction::Cancel, String::new()).await
}

fn target_version(context: &Context<'_>) -> Result<String, Failure> {
    match context.args() {
        [] => Err(Failure::arguments("TARGET_VERSION not provided")),
        [version] if version.is_empty() => Err(Failure::arguments("target version not provided")),
        [version] => Ok(String::from_utf8_lossy(version).into_owned()),
        _ => Err(Failure::arguments("too many arguments")),
    }
}

async fn call(
    context: &mut Context<'_>,
    action: DowngradeAction,
    version: String,
) -> Result<Exit, Failure> {
    let session = context.session(CHANGES, Limit::Command).await?;
    let request = pb::DowngradeRequest { action: action.into(), version };
    let response = session.client.downgrade(request).await?;
    context.finish(&session, Answer::Downgrade(&response, action))
}
