//! `endpoint …`: checks of single servers.

mod one_cluster;

use std::time::Instant;

use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Code, Error};
use futures::future::join_all;

use crate::context::{Context, Limit, Settings};
use crate::exit::{Exit, Failure, call_message};
use crate::go::format_duration;
use crate::print::{ANY, Answer, ENDPOINTS, Format, Health, alarm_name, health_line};

pub(crate) async fn status(context: &mut Context<'_>, all_members: bool) -> Result<Exit, Failure> {
    let call = |client: Client| async move { client.status(pb::StatusRequest {}).await };
    let failure =
        print_each(context, all_members, "status", call, |all| Answer::EndpointStatus(all)).await?;
    Ok(if failure.is_some() { Exit::ERROR } else { Exit::SUCCESS })
}

pub(crate) async fn hash_kv(
    context: &mut Context<'_>,
    all_members: bool,
    revision: i64,
) -> Result<Exit, Failure> {
    let request = pb::HashKvRequest { revision };
    let call = |client: Client| async move { client.hash_kv(request).await };
    let failure =
        print_each(context, all_members, "hash", call, |all| Answer::EndpointHashKv(all)).await?;
    failure.map_or(Ok(Exit::SUCCESS), |reason| Err(Failure::new(Exit::ERROR, reason)))
}

/// Asks each endpoint and prints the responses. Returns the reason for the last failure.
async fn print_each<T, F: Future<Output = Result<T, Error>>>(
    context: &mut Context<'_>,
    all_members: bool,
    what: &str,
    call: impl Fn(Client) -> F,
    answer: fn(&[(String, T)]) -> Answer<'_>,
) -> Result<Option<String>, Failure> {
    let (settings, endpoints) = endpoints(context, all_members, ENDPOINTS).await?;
    let mut answers = Vec::new();
    let mut failure = None;
    for endpoint in endpoints {
        match ask(&settings, &endpoint, &call).await {
            Ok(response) => answers.push((endpoint, response)),
            Err(reason) => {
                context.err(format!("Failed to get the {what} of endpoint {endpoint} ({reason})"));
                failure = Some(reason);
            }
        }
    }
    context.out(settings.printer.render(answer(&answers)))?;
    Ok(failure)
}

pub(crate) async fn health(context: &mut Context<'_>, all_members: bool) -> Result<Exit, Failure> {
    let (settings, endpoints) = endpoints(context, all_members, ENDPOINTS).await?;
    // All concurrently, so that one without a response does not delay the others.
    let checks = endpoints.into_iter().map(|endpoint| check(&settings, endpoint));
    let (all, clients): (Vec<Health>, Vec<_>) = join_all(checks).await.into_iter().unzip();
    if settings.printer.format == Format::Simple {
        let (healthy, ill): (Vec<Health>, Vec<Health>) =
            all.iter().cloned().partition(|health| health.healthy);
        context.out(settings.printer.render(Answer::EndpointHealth(&healthy)))?;
        for health in &ill {
            context.err(health_line(health));
        }
    } else {
        context.out(settings.printer.render(Answer::EndpointHealth(&all)))?;
    }

    let healthy = all.iter().zip(&clients);
    let healthy: Vec<_> =
        healthy.filter_map(|(it, client)| Some((it.endpoint.as_str(), client.as_ref()?))).collect();
    if let Some(warning) = one_cluster::warning(&healthy).await {
        context.err(warning);
    }

    match all.iter().all(|health| health.healthy) {
        true => Ok(Exit::SUCCESS),
        false => Err(Failure::new(Exit::ERROR, "unhealthy cluster")),
    }
}

/// One server after the other, because an etcd blocks while it defragments.
pub(crate) async fn defrag(context: &mut Context<'_>, all_members: bool) -> Result<Exit, Failure> {
    let (settings, endpoints) = endpoints(context, all_members, ANY).await?;
    let mut exit = Exit::SUCCESS;
    for endpoint in endpoints {
        let begun = Instant::now();
        let answer = ask(&settings, &endpoint, defragment).await;
        if let Ok(Some(warning)) = &answer {
            context.err(format!("Warning: {endpoint}: {warning}"));
        }
        let took = format_duration(begun.elapsed());
        match answer {
            Ok(_) => context
                .out(format!("Finished defragmenting etcd member[{endpoint}]. took {took}\n"))?,
            Err(reason) => {
                context.err(format!(
                    "Failed to defragment etcd member[{endpoint}]. took {took}. ({reason})"
                ));
                exit = Exit::ERROR;
            }
        }
    }
    Ok(exit)
}

/// Returns the member's warning about what it could not erase.
async fn defragment(client: Client) -> Result<Option<String>, Error> {
    let attempt = |to, request| async {
        let response =
            pb::maintenance_client::MaintenanceClient::new(to).defragment(request).await?;
        let warning = response.metadata().get(drystone_admin::WARNING_HEADER);
        let warning = warning.and_then(|text| text.to_str().ok()).map(str::to_owned);
        Ok(response.map(|_| warning))
    };
    client.write_with("defragment", pb::DefragmentRequest {}, attempt).await
}

/// Makes a call on one endpoint. The error is the reason to print.
async fn ask<T, F: Future<Output = Result<T, Error>>>(
    settings: &Settings,
    endpoint: &str,
    call: impl FnOnce(Client) -> F,
) -> Result<T, String> {
    let client =
        settings.client(&[endpoint.to_owned()]).await.map_err(|failure| failure.message)?;
    call(client).await.map_err(|error| call_message(&error))
}

/// The health of an endpoint, and its client if it is healthy.
async fn check(settings: &Settings, endpoint: String) -> (Health, Option<Client>) {
    let ill = |endpoint, took, error| (Health { endpoint, healthy: false, took, error }, None);
    let client = match settings.client(std::slice::from_ref(&endpoint)).await {
        Ok(client) => client,
        Err(failure) => return ill(endpoint, None, failure.message),
    };
    let begun = Instant::now();
    // Any key will do: a linearizable read needs a quorum.
    let range = pb::RangeRequest { key: "health".into(), ..Default::default() };
    let answer = client.range(range).await;
    let took = Some(begun.elapsed());
    match answer {
        // The server has checked the permission, so it works.
        Err(error) if error.code() == Code::PermissionDenied => {}
        Err(error) => return ill(endpoint, took, call_message(&error)),
        Ok(_) => {}
    }
    match alarms(&client).await {
        Ok(alarms) if alarms.is_empty() => {
            (Health { endpoint, healthy: true, took, error: String::new() }, Some(client))
        }
        Ok(alarms) => ill(endpoint, took, format!("Active Alarm(s): {alarms}")),
        Err(_) => ill(endpoint, took, "Unable to fetch the alarm list".to_owned()),
    }
}

/// Names of active alarms, each followed by a space.
async fn alarms(client: &Client) -> Result<String, Error> {
    let response = client.alarm(pb::AlarmRequest::default()).await?;
    let name = |alarm: &pb::AlarmMember| format!("{} ", alarm_name(alarm));
    Ok(response.alarms.iter().map(name).collect())
}

/// The endpoints to use: the given or discovered ones, or with `--cluster` those of all members.
async fn endpoints(
    context: &mut Context<'_>,
    all_members: bool,
    formats: &[Format],
) -> Result<(Settings, Vec<String>), Failure> {
    let settings = context.settings(formats, Limit::Command, false)?;
    let endpoints = context.endpoints(&settings).await?;
    if !all_members {
        return Ok((settings, endpoints));
    }
    let client = settings.client(&endpoints).await?;
    let request = pb::MemberListRequest { linearizable: true };
    let members = client.member_list(request).await.map_err(|error| {
        let reason = call_message(&error);
        let message = format!("failed to fetch endpoints from etcd cluster member list: {reason}");
        Failure::new(Exit::ERROR, message)
    })?;
    let urls = members.members.iter().flat_map(|it| settings.safe_urls(&it.client_ur_ls)).collect();
    Ok((settings, urls))
}
