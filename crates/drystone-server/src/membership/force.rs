//! `--force-new-cluster`, and the checks that keep it from breaking up a cluster that still has a quorum.
//!
//! The flag exists for clusters whose members are gone, so a peer that does not respond counts as down.

use crate::member::transport::parse_urls;
use anyhow::{Context as _, bail};
use drystone_admin::revisions::revision_after_loss;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_machine::command::ClusterChange;
use drystone_machine::{FeatureLevel, HistoryId, Machine, Membership};
use drystone_net::address::Address;
use drystone_peer::{Fetch, MemberInfo, PeerUrl};
use drystone_types::MemberId;
use drystone_wal::{Identity, Recovered, Wal};
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;
use tokio::runtime::Handle;

const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// The member list of each peer that still counts this member in, by peer URL.
type Responses = BTreeMap<String, Vec<MemberInfo>>;

/// Appends the entries that make this member a cluster of one.
pub(crate) fn continue_alone(
    config: &Config,
    own: MemberId,
    log: (&mut Wal, &mut Recovered),
    machine: &Machine,
) -> anyhow::Result<()> {
    let mut changes = vec![ClusterChange::ReplaceHistory(HistoryId(rand::random()))];
    // The flag keeps the revision, as in etcd. Only `utl recover` raises it.
    let is_by_command = crate::member::restart::is_forced();
    if is_by_command {
        super::left_out::remember(machine.membership(), own);

        // The survivor is alone by then, so the newest rules apply to the jump. In mixed mode, neither has an effect.
        let level = FeatureLevel::SUPPORTED;
        changes.push(ClusterChange::RaiseLevel { level, supported_by: vec![own.0] });
        changes.push(ClusterChange::SkipRevisions(revision_after_loss(
            machine.reader().snapshot().revision(),
            crate::member::times::Times::now_ms(),
        )));
    }

    let urls = &config.initial_advertise_peer_urls;
    let forced = drystone_member::start::force(own, urls, changes, log, machine)
        .context("--force-new-cluster")?;
    tracing::warn!(
        member = %own,
        changes = forced.entries.len(),
        "forcing restart member: this member is now the only member of the cluster{}",
        if is_by_command { "" } else { "; start it without --force-new-cluster from now on" }
    );
    Ok(())
}

/// Fails if a normal start would make this member part of a running majority. Call it from a blocking task.
pub(crate) fn refuse_live_quorum(
    config: &Config,
    owner: Identity,
    membership: &Membership,
) -> anyhow::Result<()> {
    let others = membership.members().filter(|member| member.member_id() != owner.member);
    let urls: BTreeSet<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
    if urls.is_empty() {
        return Ok(());
    }

    let runtime = Handle::current();
    let fetch = fetch(config)?;
    let mut responses = runtime.block_on(ask(&fetch, owner, &urls));

    // Members may have been added or moved while this one was down.
    let listed = responses.values().flatten().filter(|member| member.member() != owner.member);
    let listed: BTreeSet<String> = listed.flat_map(|member| member.peer_urls.clone()).collect();
    responses.extend(runtime.block_on(ask(&fetch, owner, &(&listed - &urls))));

    let Some((own, running)) = live_quorum(owner.member, &responses) else { return Ok(()) };
    if runtime.block_on(is_copy(&fetch, config, &own.peer_urls)) {
        return Ok(());
    }

    let running = Vec::from_iter(running.iter().map(|member| member.peer_urls.join(",")));
    bail!(
        "cluster {} does not need a forced recovery: this member and the voters running at {} \
         form a majority, and those voters may have writes that this member lacks. Remove \
         --force-new-cluster and start again. To force the recovery and discard those voters' \
         data, stop them first. To run a copy of this member, give the copy its own \
         --initial-advertise-peer-urls and --listen-peer-urls",
        owner.cluster,
        running.join(" and ")
    )
}

fn fetch(config: &Config) -> anyhow::Result<Fetch> {
    Ok(Fetch::new(crate::tls::dialer(config)?, ASK_TIMEOUT).with_own_handshake_time())
}

/// Fails if the flag is left over from an earlier recovery. After a power failure, this member may simply be the first
/// one to come back. Call it from a blocking task.
pub(crate) fn refuse_leftover_flag(
    config: &Config,
    layout: &Layout,
    own: MemberId,
    membership: &Membership,
) -> anyhow::Result<()> {
    let marker = layout.forced_path();
    if !marker.exists()
        || crate::member::restart::is_forced()
        || membership.conf_state().voters.iter().all(|id| *id == own)
    {
        return Ok(());
    }

    let own_urls = membership.member(own).map_or(&[][..], |own| &own.peer_urls);
    if !Handle::current().block_on(is_copy(&fetch(config)?, config, own_urls)) {
        bail!(
            "--force-new-cluster was also set at the previous startup, and voters have joined the \
             cluster since then. They may have writes that this member lacks. Remove \
             --force-new-cluster and start again. If those members are permanently lost, delete \
             {} and start again with the flag",
            marker.display()
        );
    }
    Ok(())
}

async fn ask(fetch: &Fetch, owner: Identity, urls: &BTreeSet<String>) -> Responses {
    let responses = urls.iter().map(|url| async move {
        let info = fetch.members(&url.parse().ok()?).await.ok()?;
        let is_listed = info.members.iter().any(|member| member.member() == owner.member);
        (info.cluster == owner.cluster && is_listed).then(|| (url.clone(), info.members))
    });
    join_all(responses).await.into_iter().flatten().collect()
}

/// This member's entry and the other running voters, if they are a majority in any peer's member list.
/// They need no leader: they may be electing one because this member has just stopped.
fn live_quorum(own: MemberId, responses: &Responses) -> Option<(&MemberInfo, Vec<&MemberInfo>)> {
    responses.values().find_map(|members| {
        let own = members.iter().find(|member| member.member() == own)?;
        let voters = || members.iter().filter(|member| !member.is_learner);
        let is_running = |member: &&MemberInfo| {
            member.id != own.id && member.peer_urls.iter().any(|url| responses.contains_key(url))
        };
        let running: Vec<_> = voters().filter(is_running).collect();
        let votes = running.len() + usize::from(!own.is_learner);
        (!running.is_empty() && votes > voters().count() / 2).then_some((own, running))
    })
}

/// Whether this process runs at another address than its member, so the cluster never talks to it.
async fn is_copy(fetch: &Fetch, config: &Config, own_urls: &[String]) -> bool {
    let urls = parse_urls(own_urls);
    let is_advertised = own_urls.iter().any(|url| config.initial_advertise_peer_urls.contains(url));
    if !is_advertised && !listens_at(config, &urls).await {
        return true;
    }
    // This process serves no peers yet, so a response comes from the original.
    join_all(urls.iter().map(|url| fetch.members(url))).await.iter().any(Result::is_ok)
}

/// The advertised URLs are only read at the first start, so the flag may be outdated or missing.
pub(crate) async fn listens_at(config: &Config, urls: &[PeerUrl]) -> bool {
    let listeners = resolve(&parse_urls(&config.listen_peer_urls)).await;
    resolve(urls).await.into_iter().any(|address| {
        let is_local = || UdpSocket::bind((address.ip(), 0)).is_ok();
        let is_wildcard = |it: &SocketAddr| it.ip().is_unspecified() && it.port() == address.port();
        listeners.contains(&address) || (listeners.iter().any(is_wildcard) && is_local())
    })
}

async fn resolve(urls: &[PeerUrl]) -> Vec<SocketAddr> {
    let mut addresses = Vec::new();
    for url in urls {
        let Ok(address) = Address::parse(url.authority()) else { continue };
        let found = drystone_net::look_up(address.host(), address.port()).await;
        addresses.extend(found.unwrap_or_default());
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_is_live_if_this_member_and_other_running_voters_are_a_majority() {
        // One letter per member: voter or learner, in upper case if it runs. The first is this member.
        for (roles, expected) in [
            ("vVV", true),
            ("vVv", true),
            ("vV", true),
            ("vVVvv", true),
            ("lV", true),
            ("vvv", false),
            ("vVvv", false),
            ("vVvvv", false),
            ("vvvL", false),
            ("vL", false),
            ("lVvv", false),
        ] {
            let numbered = || (1_u64..).zip(roles.chars());
            let members = Vec::from_iter(numbered().map(|(id, role)| MemberInfo {
                id,
                peer_urls: vec![id.to_string()],
                is_learner: role.eq_ignore_ascii_case(&'l'),
                ..MemberInfo::default()
            }));
            let running = numbered().filter(|(_, role)| role.is_uppercase());
            let responses = running.map(|(id, _)| (id.to_string(), members.clone())).collect();
            assert_eq!(live_quorum(MemberId(1), &responses).is_some(), expected, "{roles}");
        }
    }
}
