//! The member's side of `member replace`.
//!
//! A member that finds its successor at its own address sets its data aside, and restarts. Without data, it starts as
//! that successor, whatever its flags say about the initial cluster.

use super::join::{Joining, check_versions, other_urls_and};
use crate::member::cluster::Cluster;
use crate::member::transport::parse_urls;
use crate::membership::convert::member_of;
use anyhow::{Context as _, bail};
use drystone_admin::replace::{descends_from, is_awaited, will_vote};
use drystone_admin::survey::has_urls;
use drystone_api::adminpb::{Member, Report};
use drystone_common::text::shell_word;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_member::TermLimit;
use drystone_member::rejoin::{Note, Stage};
use drystone_peer::{ClusterInfo, Fetch, Transport};
use drystone_types::{ClusterId, MemberId};
use drystone_wal::Identity;
use futures::future::join_all;
use prost::Message as _;
use std::time::Duration;

/// For a start that most likely has nothing to do with a replacement, and whose peers may be down.
pub(crate) const QUICK_TIMEOUT: Duration = Duration::from_secs(1);
pub(crate) const ASK_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a member that has begun to join looks for its entry.
const ATTEMPTS_MAX: usize = 10;
const PAUSE: Duration = Duration::from_secs(1);
/// A member without a leader looks for its successor after so many pauses.
const ROUNDS_PER_CHECK: u64 = 5;
const ADDITION_MAX: Duration = Duration::from_secs(120);

/// A replacement with this member's name and address that has not started, and its cluster. `callers` are
/// the URLs of members that this one knows only from their calls.
async fn find(
    config: &Config,
    layout: &Layout,
    callers: &[String],
    timeout: Duration,
) -> Option<(Member, ClusterInfo)> {
    let urls = other_urls_and(config, [&layout.peer_urls(), callers].concat());
    urls.first()?;
    let fetch = Fetch::new(crate::tls::dialer(config).ok()?, timeout);
    let responses = join_all(urls.iter().map(|url| fetch.members(url))).await;

    let own_entry = |info: ClusterInfo| {
        let mut members =
            info.members.iter().map(|member| Member::from(&member_of(member.clone())));
        Some((members.find(|it| it.name == config.name)?, info))
    };
    let entries = Vec::from_iter(responses.into_iter().flatten().filter_map(own_entry));

    // A member that lags may not know that the replacement has run.
    let has_run = |id| entries.iter().any(|(it, _)| it.id == id && !is_awaited(it));
    let (new, info) = entries.iter().find(|(it, _)| !has_run(it.id))?;

    // After `member update`, the flag may still have the old address.
    let is_here = has_urls(new, &config.initial_advertise_peer_urls)
        || crate::membership::force::listens_at(config, &parse_urls(&new.peer_urls)).await;
    is_here.then(|| (new.clone(), info.clone()))
}

/// Whether [`find`] has found the successor of `old`.
fn replaces((new, info): &(Member, ClusterInfo), old: Identity) -> bool {
    info.cluster == old.cluster && descends_from(new, old.member.0)
}

/// The successor of a running member.
async fn find_for(cluster: &Cluster, callers: &[String]) -> Option<(Member, ClusterInfo)> {
    let found = find(&cluster.config, &cluster.layout, callers, ASK_TIMEOUT).await;
    found.filter(|found| replaces(found, cluster.identity()))
}

/// A member that has already set its data aside does not give up after one slow response.
async fn find_at_startup(
    config: &Config,
    layout: &Layout,
    callers: &[String],
) -> Option<(Member, ClusterInfo)> {
    let Some(note) = layout.rejoining().ok().flatten().filter(|note| note.old.is_none()) else {
        return find(config, layout, callers, QUICK_TIMEOUT).await;
    };

    for _ in 0..ATTEMPTS_MAX {
        if let Some(found) = find(config, layout, callers, ASK_TIMEOUT).await {
            return Some(found).filter(|(_, info)| info.cluster == note.cluster);
        }
        tokio::time::sleep(PAUSE).await;
    }
    None
}

/// Makes the member ask for its promotion, also after a restart. It has no old ID, unlike the note of `--auto-join`.
pub(super) fn write_note(
    layout: &Layout,
    cluster: ClusterId,
    id: u64,
    votes: bool,
) -> anyhow::Result<()> {
    layout.create()?;
    layout.set_rejoining(&Note {
        stage: Stage::Learning,
        cluster,
        old: MemberId(0),
        new: MemberId(id),
        votes,
    })
}

/// Lets the next start find the cluster of the replacement `new`, whatever the flags say.
fn save_peer_urls(layout: &Layout, new: &Member, info: &ClusterInfo) -> anyhow::Result<()> {
    let others = info.members.iter().filter(|member| member.id != new.id);
    layout.set_peer_urls(&Vec::from_iter(others.flat_map(|member| member.peer_urls.clone())))
}

/// For a member without data: the replacement to start as, if the cluster is waiting for one.
pub(super) async fn take_over(
    config: &Config,
    layout: &Layout,
    callers: &[String],
) -> anyhow::Result<Option<Joining>> {
    let Some((new, info)) = find_at_startup(config, layout, callers).await else { return Ok(None) };

    let fetch = Fetch::new(crate::tls::dialer(config)?, ASK_TIMEOUT);
    let programs = check_versions(&fetch, &info, MemberId(new.id)).await?;
    write_note(layout, info.cluster, new.id, will_vote(&new))?;
    save_peer_urls(layout, &new, &info)?;
    tracing::info!(cluster = %info.cluster, member = %MemberId(new.id), "joining as a replacement");
    Ok(Some(Joining::new(&info, MemberId(new.id), &programs)))
}

/// Keeps a member that has begun to join from bootstrapping an empty cluster while the others are unreachable.
pub(super) fn refuse_if_joining(config: &Config, layout: &Layout) -> anyhow::Result<()> {
    let Some(note) = layout.rejoining()?.filter(|note| note.old.is_none()) else { return Ok(()) };
    bail!(
        "this member was joining cluster {}, but no running member expects it. Start the other \
         members, or run `drystone ctl member replace {}`. To start a different cluster, use an \
         empty --data-dir",
        note.cluster,
        shell_word(&config.name)
    )
}

/// Returns once this member has been replaced. One whose data the others refuse never hears of its removal.
pub(crate) async fn until_replaced(cluster: &Cluster) {
    for round in 1_u64.. {
        tokio::time::sleep(PAUSE).await;

        // A first member that was cut off when it started may have bootstrapped its cluster again.
        let transport = cluster.transport.get().filter(|_| cluster.is_only_voter());
        let peers = transport.map(Transport::peers).unwrap_or_default();
        let strangers =
            peers.iter().filter(|it| !it.is_peer && !cluster.membership().is_removed(it.id));
        let callers = Vec::from_iter(strangers.flat_map(|it| &it.urls).map(ToString::to_string));

        if callers.is_empty() && (cluster.has_leader() || round % ROUNDS_PER_CHECK != 0) {
            continue;
        }
        let Some((new, info)) = find_for(cluster, &callers).await else { continue };
        if !callers.is_empty() {
            tracing::error!(
                "this member was running alone, but its cluster is still running and has replaced \
                 it. It will move its data aside and join. The cluster does not have the writes \
                 that this member accepted alone"
            );
            if let Err(error) = save_peer_urls(&cluster.layout, &new, &info) {
                tracing::error!(error = format!("{error:#}"), "cannot save the members' peer URLs");
            }
        }
        return;
    }
}

/// For a member that has just been removed: waits while another member is about to add its successor.
pub(crate) async fn wait_for_addition(cluster: &Cluster) {
    let urls = parse_urls(&cluster.layout.peer_urls());
    let fetch = &cluster.fetch.with_timeout(ASK_TIMEOUT);
    let replaced_by = |url| async move {
        Some(Report::decode(fetch.report(url).await.ok()??).ok()?.details?.replacing)
    };

    // One member may still wait for a proposal that was lost, although a retry on another member has succeeded.
    let added = async {
        while join_all(urls.iter().map(replaced_by)).await.contains(&Some(cluster.member.0))
            && find_for(cluster, &[]).await.is_none()
        {
            tokio::time::sleep(PAUSE).await;
        }
    };
    // If it gives up, its next start finds the successor.
    let _ = tokio::time::timeout(ADDITION_MAX, added).await;
}

/// Empties the data directory of a stopped member if it has been replaced. The old log and store are kept.
pub(crate) async fn make_way(config: &Config, timeout: Duration) -> anyhow::Result<bool> {
    let layout = Layout::new(&config.data_dir, config.wal_dir.as_deref());
    let fingerprint = layout.fingerprint();
    let Ok(Some(identity)) = layout.identity() else { return Ok(false) };
    let mut config = config.clone();
    if crate::tls::prepare(&mut config).is_err() {
        return Ok(false);
    }
    let found = find(&config, &layout, &[], timeout).await;
    let Some((new, info)) = found.filter(|found| replaces(found, identity.owner)) else {
        return Ok(false);
    };

    // A running member holds only the lock of its log, and --wal-dir may name the log of another member.
    let in_use = "the data directory is in use by another process";
    let _lock = layout.lock()?.context(in_use)?;
    if layout.wal().exists() {
        drop(layout.log_disk().lock(layout.wal()).context(in_use)?);
    }
    if TermLimit::read(&*layout.log_disk(), layout.wal())
        .is_some_and(|(owner, _)| owner != identity.owner)
    {
        return Ok(false);
    }

    layout.with_pinned(|layout| {
        layout.refuse_replaced(&fingerprint)?;
        save_peer_urls(layout, &new, &info)?;
        write_note(layout, info.cluster, new.id, will_vote(&new))?;
        super::leftovers::keep(layout, identity.owner, "the member was replaced")
    })?;
    layout.with_pinned(|layout| layout.discard_data().and_then(|()| layout.set_complete()))?;
    Ok(true)
}
