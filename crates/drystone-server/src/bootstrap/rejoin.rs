//! `--auto-join`: a member that lost its data rejoins automatically, as a new member with the same
//! name and peer URLs.
//!
//! Its progress is written to the data directory before each step, so that it continues after a
//! crash:
//!
//! 1. It asks the running members for its old entry, and compares their history with that of any data that
//!    is left. It derives a new id as `member replace` does, and writes both ids down ([`Stage::Replacing`]).
//! 2. It asks the leader to replace the old entry by a learner with the new id. This is idempotent.
//! 3. It writes down that it starts under the new id ([`Stage::Learning`]), and creates its log. If
//!    the log is lost again after this, it needs another id.
//! 4. It runs, catches up, and asks to be promoted until it is a voter. Then the note is removed.

use crate::bootstrap::join::{Joining, check_versions, other_urls_and};
use crate::bootstrap::leftovers::{self, Leftovers};
use crate::bootstrap::lost::{WITHOUT_QUORUM, how_to_add, was_started};
use crate::member::cluster::Cluster;
use crate::member::transport::parse_urls;
use crate::membership::convert::member_of;
use crate::periodic::sleep_unless_stopped;
use anyhow::{Context as _, bail};
use drystone_admin::replace::successor;
use drystone_config::{ClusterState, Config};
use drystone_datadir::Layout;
use drystone_discovery::same_text;
use drystone_machine::Member;
use drystone_member::Founding;
use drystone_member::rejoin::{Decision, Note, Situation, Stage};
use drystone_peer::{
    CallError, ClusterInfo, Fetch, FetchError, MemberInfo, Program, ReplaceRefused, Replacement,
};
use drystone_types::MemberId;
use drystone_wal::Identity;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Timeout for a request to another member.
const ASK_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for asking members that may not run yet.
const FIRST_ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// In clusters of at least this size a new member waits for others to respond. In smaller ones the
/// others may be down permanently.
const ANSWERS_REQUIRED_FROM: usize = 3;
/// How often a warning is logged while waiting for others.
const WAITING_LOG_PAUSE: Duration = Duration::from_secs(10);
/// How long a member tries to be replaced before startup fails. The next start continues.
const REPLACE_MAX: Duration = Duration::from_secs(300);
/// Pause between two tries.
const PAUSE: Duration = Duration::from_millis(500);

/// With `--auto-join`, enters a running cluster that knows this member. `None` if the flags for the
/// initial cluster decide instead. `ran_as` is the owner of the data that is left, if there is any.
///
/// # Errors
/// The cluster refused, or did not replace the member in time.
pub(crate) async fn rejoin(
    config: &Config,
    layout: &Layout,
    ran_as: Option<Identity>,
) -> anyhow::Result<Option<Joining>> {
    if !config.auto_join || config.initial_cluster.len() < 2 {
        return Ok(None);
    }

    // Asking the others can take minutes, in which an operator may put other data here.
    let fingerprint = layout.fingerprint();
    let note = layout.rejoining()?;
    let fetch = Fetch::new(crate::tls::dialer(config)?, ASK_TIMEOUT);
    let until = Instant::now() + REPLACE_MAX;
    let cluster_info = match (note, ran_as) {
        (Some(_), _) => Some(await_cluster(&fetch, config, |_| Instant::now() >= until).await.context(
            "cannot rejoin the cluster: no other member responded. Start the other members, then \
             restart this member",
        )?),
        // What is left shows that the cluster is not new, so there is nothing to wait for.
        (None, Some(_)) => await_cluster(&fetch, config, |_| true).await,
        (None, None) => {
            let fetch = fetch.with_timeout(FIRST_ASK_TIMEOUT);
            await_cluster(&fetch, config, |new| may_bootstrap(config, new)).await
        }
    };
    let Some(cluster_info) = cluster_info else { return Ok(None) };
    let entry = own_entry(config, &cluster_info)?;

    // What is left is removed later, so it must not be the data of another cluster or member.
    let is_own = |owner: Identity| {
        let is_another = |member: &MemberInfo| {
            member.member() == owner.member && Some(member.id) != entry.as_ref().map(|own| own.id)
        };
        owner.cluster == cluster_info.cluster && !cluster_info.members.iter().any(is_another)
    };
    if !ran_as.is_none_or(is_own) {
        return Ok(None);
    }

    let situation = Situation {
        cluster: cluster_info.cluster,
        entry: entry.as_ref(),
        note,
        ran_as: ran_as.map(|owner| owner.member),
        unused_id: MemberId(0),
    };
    let note = match situation.decide() {
        // `member replace` chooses the same ID, so an operator who runs it meanwhile does no harm.
        Decision::Replace(note) if note.new.is_none() => {
            Note { new: MemberId(successor(note.old.0, note.votes)), ..note }
        }
        Decision::Replace(note) => note,
        Decision::OtherCluster(noted) => bail!(
            "this member was rejoining cluster {noted}, but the other members belong to cluster \
             {}. Correct --initial-cluster, or, to join the other members' cluster, move the data \
             directory out of the way",
            cluster_info.cluster
        ),
        Decision::FirstStart(id) if ran_as.is_none() => {
            layout.clear_rejoining()?;
            return first_start(&fetch, config, &cluster_info, id).await;
        }
        Decision::FirstStart(_) | Decision::NotMember => return Ok(None),
    };

    let programs = check_versions(&fetch, &cluster_info, note.old).await?;
    // Only a leader of Drystone can replace a member, and etcd may lead at any time.
    if situation.note.is_none() && programs.iter().any(|it| matches!(it, Program::Etcd(_))) {
        bail!(
            "this member lost its data, and --auto-join does not work while any member runs etcd; \
             {}",
            crate::bootstrap::lost::commands(note.old, config)
        );
    }
    let leftovers = match ran_as {
        Some(owner) => Some((owner, leftovers::compare(&fetch, config, layout, owner).await?)),
        None => None,
    };

    // All checks have passed. The note is durable before the request, so a restart asks for the same new ID.
    layout.refuse_replaced(&fingerprint)?;
    layout.create()?;
    layout.set_rejoining(&note)?;
    tracing::warn!(
        old = %note.old,
        new = %note.new,
        "this member lost its data: rejoining the cluster as a new member"
    );
    let members = request_replacement(&fetch, config, layout, &note, cluster_info, until).await?;

    // The cluster has committed the replacement, so it no longer counts on the old log or vote.
    layout.with_pinned(|layout| {
        layout.refuse_replaced(&fingerprint)?;
        if let Some((owner, Leftovers::NotCompared)) = leftovers {
            leftovers::keep(
                layout,
                owner,
                "its cluster lineage could not be compared with that of the other members",
            )?;
        }
        layout.set_rejoining(&Note { stage: Stage::Learning, ..note })
    })?;
    let cluster =
        ClusterInfo { cluster: note.cluster, members, token_hash: None, sound_member: None };
    Ok(Some(Joining::new(&cluster, note.new, &programs)))
}

/// A member that an operator added joins under its id, also with the flags of a founding member.
async fn first_start(
    fetch: &Fetch,
    config: &Config,
    cluster_info: &ClusterInfo,
    id: MemberId,
) -> anyhow::Result<Option<Joining>> {
    let founding = Founding::new(&config.initial_cluster, &config.initial_cluster_token)?;
    if founding.id_of(&config.name) == Some(id) {
        return Ok(None);
    }
    let programs = check_versions(fetch, cluster_info, id).await?;
    tracing::info!(cluster = %cluster_info.cluster, member = %id, "joining a running cluster");
    Ok(Some(Joining::new(cluster_info, id, &programs)))
}

/// Whether this member may start a new cluster although no member runs, when so many others are `new` too.
///
/// If no member responds, this one may have lost its data during an outage of the network or DNS.
/// So in a cluster of three or more, a majority of the members must report to be new.
fn may_bootstrap(config: &Config, new: usize) -> bool {
    let members = config.initial_cluster.len();
    members < ANSWERS_REQUIRED_FROM
        || config.initial_cluster_state == ClusterState::Existing
        || new + 1 > members / 2
}

/// Asks the other members of `--initial-cluster` until one of them runs. After each round, `gives_up` gets the
/// number of those that are new too.
async fn await_cluster(
    fetch: &Fetch,
    config: &Config,
    gives_up: impl Fn(usize) -> bool,
) -> Option<ClusterInfo> {
    let is_new = |answer: &Result<_, _>| matches!(answer, Err(CallError::NewMember));
    // A member that lags may not know yet that this one has run.
    let has_run = |cluster_info: &ClusterInfo| {
        let urls = &config.initial_advertise_peer_urls;
        cluster_info.members.iter().any(|it| same_text(&it.peer_urls, urls) && was_started(it))
    };

    let mut next_log = Instant::now() + WAITING_LOG_PAUSE;
    loop {
        let others = config.initial_cluster.iter().filter(|(name, _)| *name != config.name);
        let answers = join_all(others.map(|(_, urls)| async {
            join_all(parse_urls(urls.iter()).iter().map(|url| fetch.members(url))).await
        }))
        .await;
        let new = answers.iter().filter(|member| member.iter().any(is_new)).count();
        let cluster = answers.into_iter().flatten().flatten().min_by_key(|answer| !has_run(answer));
        if cluster.is_some() || gives_up(new) {
            return cluster;
        }

        if Instant::now() > next_log {
            next_log += WAITING_LOG_PAUSE;
            tracing::warn!(
                members = config.initial_cluster.len(),
                new,
                "this member has no WAL and may belong to a running cluster; waiting for the \
                 other members in --initial-cluster"
            );
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The member of the cluster that has this member's peer URLs.
fn own_entry(config: &Config, cluster_info: &ClusterInfo) -> anyhow::Result<Option<Member>> {
    let urls = &config.initial_advertise_peer_urls;
    let own = cluster_info.members.iter().find(|member| same_text(&member.peer_urls, urls));
    let Some(own) = own else { return Ok(None) };
    if !own.name.is_empty() && own.name != config.name {
        bail!(
            "the cluster has a member named {:?} at {}, but this member is named {:?}. Set --name \
             to the existing name, or correct --initial-advertise-peer-urls",
            own.name,
            own.peer_urls.join(","),
            config.name
        );
    }
    Ok(Some(member_of(own.clone())))
}

/// Asks the members until the leader has replaced this one. Returns the new list of members.
async fn request_replacement(
    fetch: &Fetch,
    config: &Config,
    layout: &Layout,
    note: &Note,
    cluster_info: ClusterInfo,
    until: Instant,
) -> anyhow::Result<Vec<MemberInfo>> {
    let replacement = Replacement {
        name: config.name.clone(),
        peer_urls: config.initial_advertise_peer_urls.clone(),
        old: note.old,
        new: note.new,
    };
    let listed = cluster_info.members.into_iter().flat_map(|member| member.peer_urls);
    let urls = other_urls_and(config, listed.filter(|url| !replacement.peer_urls.contains(url)));

    // A member that lags may have named an old ID whose replacement has run, and has lost its data too.
    let require_unused = |members: Vec<MemberInfo>| {
        if members.iter().any(|it| it.member() == note.new && was_started(it)) {
            let reason = format!("member {} has already run", note.new);
            return Err(FetchError::Refused(ReplaceRefused::Never(reason)));
        }
        Ok(members)
    };

    let no_leader = format!(
        "the other members have no leader; a majority of them must be running. Start the members \
         that are down, and this member will rejoin automatically. {WITHOUT_QUORUM}. After \
         --force-new-cluster, add this member again: stop it, run {}",
        how_to_add(config)
    );
    let mut last = no_leader.clone();
    let mut next_log = Instant::now() + WAITING_LOG_PAUSE;
    while Instant::now() < until {
        if Instant::now() > next_log {
            next_log += WAITING_LOG_PAUSE;
            tracing::warn!(reason = last, "this member has not been replaced yet; retrying");
        }

        let mut has_leader = false;
        for url in &urls {
            match fetch
                .replace_member(url, note.cluster, &replacement)
                .await
                .and_then(require_unused)
            {
                Ok(members) => return Ok(members),
                Err(FetchError::Refused(ReplaceRefused::NotLeader)) => {}
                Err(FetchError::Refused(ReplaceRefused::Later(reason))) => {
                    has_leader = true;
                    if reason != last {
                        tracing::warn!(%url, reason, "this member has not been replaced yet; retrying");
                        last = reason;
                    }
                }
                Err(FetchError::Refused(ReplaceRefused::Never(reason))) => {
                    layout.clear_rejoining()?;
                    bail!(
                        "the cluster rejected the replacement: {reason}. The member list has \
                         changed since this member began to rejoin. Start this member again so \
                         that it uses the current list"
                    );
                }
                Err(error) => tracing::debug!(%url, %error, "failed to query a member; retrying"),
            }
        }

        // A leader without a quorum steps down, and its last reason would hide the remedy.
        if !has_leader && last != no_leader {
            last.clone_from(&no_leader);
            next_log = Instant::now();
        }
        tokio::time::sleep(PAUSE).await;
    }
    bail!(
        "this member was not replaced within {REPLACE_MAX:?} ({last}); fix the cause, and restart \
         the member to continue"
    )
}

/// Asks the leader to promote this member until it is a voter, if it came by `--join`, `--auto-join` or `member replace`.
pub(crate) async fn regain_vote(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let note = match cluster.layout.rejoining() {
        Ok(Some(note)) if note.new == cluster.member => note,
        Ok(_) => return,
        Err(error) => {
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot determine whether this member is rejoining"
            );
            return;
        }
    };
    // Not before it is published: a voter that lost its data must not pass for one that never started.
    let mut ready = cluster.lifecycle.ready.subscribe();
    tokio::select! {
        _ = ready.wait_for(|ready| *ready) => {}
        _ = stop.changed() => return,
    }
    loop {
        let own = cluster.membership().member(cluster.member).cloned();
        match own {
            Some(own) if !own.is_learner || !note.votes => break,
            Some(_) => request_vote(&cluster).await,
            None => {}
        }
        if !sleep_unless_stopped(PAUSE, &mut stop).await {
            return;
        }
    }
    match cluster.layout.clear_rejoining() {
        Ok(()) if note.old.is_none() => {
            tracing::info!(member = %cluster.member, "joined the cluster")
        }
        Ok(()) => tracing::info!(member = %cluster.member, "rejoined the cluster"),
        Err(error) => tracing::warn!(
            error = format!("{error:#}"),
            "cannot remove the file that marks this member as rejoining"
        ),
    }
}

async fn request_vote(cluster: &Cluster) {
    for url in cluster.leader_urls().await {
        match cluster.fetch.promote_replacement(&url, cluster.id, cluster.member).await {
            Ok(_) => return,
            Err(error) => {
                tracing::debug!(%url, %error, "this member has not been promoted yet; retrying")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_config::Settings;
    use drystone_types::ClusterId;

    fn config(state: &str) -> Config {
        let args = [
            "--name=c".to_owned(),
            "--initial-advertise-peer-urls=http://127.0.0.1:3".to_owned(),
            "--initial-cluster=a=http://127.0.0.1:1,c=http://127.0.0.1:3".to_owned(),
            format!("--initial-cluster-state={state}"),
        ];
        Settings::parse(args, []).unwrap().into_config()
    }

    fn cluster_info(id: u64, name: &str, started: bool) -> ClusterInfo {
        let own = MemberInfo {
            id,
            name: name.to_owned(),
            peer_urls: vec!["http://127.0.0.1:3".to_owned()],
            client_urls: if started { vec!["http://c:1".to_owned()] } else { Vec::new() },
            ..MemberInfo::default()
        };
        ClusterInfo {
            cluster: ClusterId(9),
            members: vec![own],
            token_hash: None,
            sound_member: None,
        }
    }

    #[test]
    fn a_member_does_not_take_the_place_of_another_at_its_urls() {
        let found = |name| own_entry(&config("new"), &cluster_info(77, name, true));
        assert_eq!(found("c").unwrap().unwrap().id, 77);
        assert_eq!(found("").unwrap().unwrap().id, 77);
        assert!(found("x").is_err());
    }
}
