//! `member priorities`, and `member update --leader-priority`.

use drystone_api::drystonepb::leadership_client::LeadershipClient;
use drystone_api::drystonepb::{PrioritiesRequest, PrioritiesResponse, SetPriorityRequest};
use drystone_client::{Client, Code};
use drystone_inspect::{Member, Reached};
use drystone_types::LeaderPriority;

use super::exact_args;
use super::inspect::{Field, open};
use crate::context::Context;
use crate::exit::{Exit, Failure};

const NEEDS_ARBITER: &str = "Warning: every write waits for an arbiter (a member with leader \
                             priority 0), because too few members with a priority above 0 are \
                             reachable and up to date.";

fn explained(error: drystone_client::Error) -> Failure {
    match error.code() {
        Code::Unimplemented => Failure::new(
            Exit::ERROR,
            "this server does not support leader priorities: it is etcd, a proxy or an older \
             Drystone release",
        ),
        _ => error.into(),
    }
}

/// Reads the value of `--leader-priority`.
pub(super) fn parse(text: &str) -> Result<LeaderPriority, Failure> {
    text.parse().map_err(|error| Failure::arguments(format!("invalid --leader-priority: {error}")))
}

pub(super) async fn set(
    client: &Client,
    member_id: u64,
    priority: LeaderPriority,
) -> Result<(), Failure> {
    let request = SetPriorityRequest { member_id, priority: priority.get().into() };
    let attempt = |to, request| async { LeadershipClient::new(to).set_priority(request).await };
    let written = client.write_with("set_priority", request, attempt).await;
    written.map(drop).map_err(|error| explained(error).requiring("the root role"))
}

pub(crate) async fn list(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "member priorities takes no arguments")?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let members = waiter.wait(inspector.cluster()?.members()).await?;
    let leader = members.iter().find(|member| role(member) == "leader");
    let answer = waiter.wait(ask_first(leader.into_iter().chain(&members))).await?;
    let statuses = || members.iter().filter_map(|it| Some(&it.reached.as_ref().ok()?.status));
    let newest = statuses().map(|status| status.raft_index).max().unwrap_or_default();
    let lag = |it: &Reached| newest.saturating_sub(it.status.raft_applied_index);
    for member in &members {
        let fields = vec![
            Field::new("id", format!("{:x}", member.id)),
            Field::new("priority", answer.priorities.get(&member.id).copied()),
            Field::new("role", role(member)),
            Field::new("lag_entries", member.reached.as_ref().ok().map(lag)),
            Field::new("name", &*member.name),
        ];
        records.row(context, "member", fields)?;
    }
    records.end_table(context)?;
    if !answer.obstacle.is_empty() {
        context.err(format!("Note: {}.", answer.obstacle));
    } else if answer.needs_arbiter {
        context.err(NEEDS_ARBITER);
    } else if leader.is_none() {
        context
            .err("Note: no leader responded, so it is unknown whether writes wait for an arbiter.");
    }
    Ok(Exit::SUCCESS)
}

/// The answer of the first member that has one. During an upgrade, some do not know the call.
async fn ask_first(members: impl Iterator<Item = &Member>) -> Result<PrioritiesResponse, Failure> {
    let mut failure = Failure::new(Exit::ERROR, "no member responded to the status request");
    for Reached { client, .. } in members.filter_map(|it| it.reached.as_ref().ok()) {
        let attempt = |to, request| async { LeadershipClient::new(to).priorities(request).await };
        match client.read_with("priorities", PrioritiesRequest {}, attempt).await {
            Ok(answer) => return Ok(answer),
            Err(error) => failure = explained(error),
        }
    }
    Err(failure)
}

fn role(member: &Member) -> &'static str {
    match &member.reached {
        Err(_) => "unreachable",
        Ok(reached) if reached.status.leader == member.id => "leader",
        Ok(_) if member.is_learner => "learner",
        Ok(_) => "follower",
    }
}
