//! `member …` and `move-leader`

use drystone_api::etcdserverpb as pb;
use drystone_go::flags::{Csv, items};

use super::exact_args;
use super::priority;
use super::range::serializable;
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::go;
use crate::print::{Answer, CHANGES, MEMBERS, MemberChange};
use crate::tree::{Consistency, MemberUpdateFlags};

pub(crate) async fn list(context: &mut Context<'_>, flag: &Consistency) -> Result<Exit, Failure> {
    let linearizable = !serializable(flag)?;
    let session = context.session(MEMBERS, Limit::Command).await?;
    let request = pb::MemberListRequest { linearizable };
    let response = session.client.member_list(request).await?;
    context.finish(&session, Answer::MemberList(&response))
}

pub(crate) async fn add(
    context: &mut Context<'_>,
    urls: &[Csv],
    is_learner: bool,
) -> Result<Exit, Failure> {
    let name = match context.args() {
        [] => return Err(Failure::arguments("member name not provided")),
        [name] => String::from_utf8_lossy(name).into_owned(),
        args => {
            let mut message = "too many arguments".to_owned();
            for arg in args.iter().map(|arg| String::from_utf8_lossy(arg)) {
                if arg.starts_with("http") {
                    message += &format!(", did you mean --peer-urls={arg}");
                }
            }
            return Err(Failure::arguments(message));
        }
    };
    let peer_ur_ls = peer_urls(urls)?;
    let session = context.session(CHANGES, Limit::Command).await?;
    let request = pb::MemberAddRequest { peer_ur_ls, is_learner };
    let response = session.client.member_add(request).await?;
    let member = response.member.unwrap_or_default();
    let change = MemberChange {
        header: response.header,
        id: member.id,
        done: if is_learner { "added as learner to" } else { "added to" },
        added: Some((&member, &name)),
        members: &response.members,
    };
    context.finish(&session, Answer::MemberChange(change))
}

pub(crate) async fn remove(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [member] = exact_args(context, "member ID is not provided")?;
    let session = context.session(CHANGES, Limit::Command).await?;
    let id = member_id(&session.client, &member).await?;
    let request = pb::MemberRemoveRequest { id };
    let response = session.client.member_remove(request).await?;
    let header = response.header;
    let members = response.members.as_slice();
    let change = MemberChange { header, id, done: "removed from", added: None, members };
    context.finish(&session, Answer::MemberChange(change))
}

pub(crate) async fn update(
    context: &mut Context<'_>,
    flags: &MemberUpdateFlags,
) -> Result<Exit, Failure> {
    let [member] = exact_args(context, "member ID is not provided")?;
    let priority = flags.leader_priority.as_deref().map(priority::parse).transpose()?;
    let keeps_urls = priority.is_some() && flags.peer_urls.is_empty();
    let peer_ur_ls = if keeps_urls { Vec::new() } else { peer_urls(&flags.peer_urls)? };
    let session = context.session(CHANGES, Limit::Command).await?;
    let id = member_id(&session.client, &member).await?;
    // First, because a cluster that refuses it must stay unchanged.
    if let Some(priority) = priority {
        priority::set(&session.client, id, priority).await?;
    }
    let (header, members) = if keeps_urls {
        let list = session.client.member_list(pb::MemberListRequest::default()).await?;
        (list.header, list.members)
    } else {
        let updated =
            session.client.member_update(pb::MemberUpdateRequest { id, peer_ur_ls }).await;
        if updated.is_err() && priority.is_some() {
            context.err(
                "Note: the leader priority was updated. The following error applies only to the \
                 peer URLs.",
            );
        }
        let updated = updated?;
        (updated.header, updated.members)
    };
    let members = members.as_slice();
    let change = MemberChange { header, id, done: "updated in", added: None, members };
    context.finish(&session, Answer::MemberChange(change))
}

pub(crate) async fn promote(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [member] = exact_args(context, "member ID is not provided")?;
    let session = context.session(CHANGES, Limit::Command).await?;
    let id = member_id(&session.client, &member).await?;
    let request = pb::MemberPromoteRequest { id };
    let response = session.client.member_promote(request).await?;
    let header = response.header;
    let members = response.members.as_slice();
    let change = MemberChange { header, id, done: "promoted in", added: None, members };
    context.finish(&session, Answer::MemberChange(change))
}

/// Sends the request to the endpoint that leads.
pub(crate) async fn move_leader(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [target] = exact_args(context, "move-leader command needs 1 argument")?;
    let settings = context.settings(CHANGES, Limit::Command, false)?;
    let endpoints = context.endpoints(&settings).await?;
    for endpoint in &endpoints {
        let client = settings.client(std::slice::from_ref(endpoint)).await?;
        let to = member_id(&client, &target).await?;
        let status = client.status(pb::StatusRequest {}).await?;
        if status.header.unwrap_or_default().member_id != status.leader {
            continue;
        }
        let request = pb::MoveLeaderRequest { target_id: to };
        client.move_leader(request).await?;
        context.out(settings.printer.render(Answer::MoveLeader { from: status.leader, to }))?;
        return Ok(Exit::SUCCESS);
    }
    let endpoints = endpoints.join(" ");
    Err(Failure::arguments(format!("no leader endpoint given at [{endpoints}]")))
}

/// The ID of the member that `text` names.
async fn member_id(client: &drystone_client::Client, text: &str) -> Result<u64, Failure> {
    // Short names such as `db1` are valid hexadecimal numbers too.
    const ID_DIGITS_MIN: usize = 13;
    let id = go::read::id(text);
    if let (Ok(id), ID_DIGITS_MIN..) = (&id, text.len()) {
        return Ok(*id);
    }

    let list = client.member_list(pb::MemberListRequest::default()).await?;
    let members = Vec::from_iter(list.members.into_iter().map(drystone_api::adminpb::Member::from));
    match drystone_admin::survey::find(&members, text).map_err(Failure::arguments)? {
        Some(member) => Ok(member.id),
        None => {
            id.map_err(|_| Failure::arguments(drystone_admin::survey::not_found(&members, text)))
        }
    }
}

fn peer_urls(flag: &[Csv]) -> Result<Vec<String>, Failure> {
    let urls = items(flag);
    if urls.is_empty() {
        return Err(Failure::arguments("member peer urls not provided"));
    }
    for url in &urls {
        check_url(url).map_err(|reason| Failure::new(Exit::ERROR, reason))?;
    }
    Ok(urls)
}

/// Checks the scheme, as etcd's client does before it sends the request. The server checks the
/// rest.
fn check_url(url: &str) -> Result<(), String> {
    let scheme = url.trim().split_once("://").map(|(scheme, _)| scheme);
    match scheme {
        Some("http" | "https" | "unix" | "unixs") => Ok(()),
        _ => Err(format!("URL scheme must be http, https, unix, or unixs: {url}")),
    }
}
