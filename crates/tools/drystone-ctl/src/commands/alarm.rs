//! `alarm list`, `alarm disarm`

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::alarm_request::AlarmAction;

use super::exact_args;
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::print::{Answer, RPC};

pub(crate) async fn list(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "alarm list command accepts no arguments")?;
    let session = context.session(RPC, Limit::Command).await?;
    let request = pb::AlarmRequest::default();
    let response = session.client.alarm(request).await?;
    context.finish(&session, Answer::Alarm(&response))
}

/// Clears all alarms, one by one: the server has no wildcard.
pub(crate) async fn disarm(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "alarm disarm command accepts no arguments")?;
    let session = context.session(RPC, Limit::Command).await?;
    let request = pb::AlarmRequest::default();
    let set = session.client.alarm(request).await?;
    // etcdctl prints the collected alarms without a header.
    let mut cleared = pb::AlarmResponse::default();
    for alarm in set.alarms {
        let request = pb::AlarmRequest {
            action: AlarmAction::Deactivate.into(),
            member_id: alarm.member_id,
            alarm: alarm.alarm,
        };
        let response = session.client.alarm(request).await?;
        cleared.alarms.extend(response.alarms);
    }
    context.finish(&session, Answer::Alarm(&cleared))
}
