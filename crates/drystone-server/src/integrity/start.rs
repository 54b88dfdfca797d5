//! The corruption check of a member that starts, before it serves clients (etcd's `InitialCheck` in
//! `server/etcdserver/corrupt.go`, with its messages).

use super::corrupt::{NoHash, PeerHash, as_kv, ask_some, frozen, own_hash};
use crate::member::cluster::Cluster;
use crate::member::reader::Reader;
use crate::membership::reconfigure::contact;
use anyhow::Context;
use drystone_member::reconfigure::Contact;
use drystone_member::{PeriodicAnswer, StartVerdict};
use drystone_mvcc::{HashKv, Snapshot};
use drystone_types::{LogIndex, MemberId};
use futures::stream::{FuturesUnordered, StreamExt as _};
use std::time::Duration;

/// Pause before a member compares its data again that differs from others, but not from a majority.
const RECHECK_PAUSE: Duration = Duration::from_secs(5);
/// How long a start waits for a hash that it can do without.
const LATE_HASH_MAX: Duration = Duration::from_millis(500);

/// Compares `found`, the member's data at start, with the other members. Returns a [`Recheck`] if that
/// shows too little: there is no data yet, or others have compacted since.
///
/// Other members must be served meanwhile: if all start at once, each waits for the others' hashes.
///
/// # Errors
/// Other members have different data, this member is not part of a majority, and no repair can follow;
/// or its store cannot be read for another reason than damage.
pub(crate) async fn check(reader: &Reader, found: Snapshot) -> anyhow::Result<Option<Recheck>> {
    if !reader.cluster.config.initial_corrupt_check || reader.cluster.quarantine.get().is_some() {
        return Ok(None);
    }
    let recheck = Recheck { store: reader.cluster.quarantine.store() };
    // Asking all members of etcd at once would pause all writes, and a member that exits cannot vote.
    if reader.cluster.is_open_to_etcd() {
        return Ok(Some(recheck));
    }
    let mut is_incomplete = found.revision() <= 1;
    // A forced member may not have applied the removal of the others yet, and must not wait for them.
    if reader.cluster.config.force_new_cluster || reader.cluster.membership().members().count() < 2
    {
        return Ok(is_incomplete.then_some(recheck));
    }

    tracing::info!("starting initial corruption check");
    let own = match own_hash(reader, found).await {
        Ok(own) => own,
        Err(_) if quarantine_if_damaged(&reader.cluster, recheck.store) => return Ok(None),
        Err(error) => return Err(error),
    };

    // A peer without a hash counts for neither side, so a member that is down never blocks this start.
    let answers = ask_until_agreed(&reader.cluster, own).await;
    let voters = reader.cluster.membership().conf_state().voters;
    let voters_heard = answers.iter().filter(|(member, _)| voters.contains(member)).count();
    let mut others = Vec::new();
    for (member, answer) in answers {
        match answer {
            Ok(hash) => others.push((member, as_kv(&hash))),
            Err(error) => {
                is_incomplete |= matches!(error, NoHash::Compacted);
                let revision = own.revision;
                tracing::warn!(%member, revision, %error, "cannot compare data with a remote peer");
            }
        }
    }

    let verdict = StartVerdict::of(own, &others);
    for member in &verdict.differ {
        let hash = own.hash;
        let revision = own.revision;
        tracing::error!(%member, hash, revision, "found different hash values from remote peer");
    }

    let is_outvoted = verdict.differ.len() > reader.cluster.membership().members().count() / 2;
    if is_outvoted && crate::member::restart::is_allowed() {
        // In quarantine it keeps its vote until its repair is proved safe.
        reader.cluster.quarantine.begin(recheck.store, own.revision);
        return Ok(None);
    }
    if verdict.refuses() {
        let member = reader.cluster.member;
        anyhow::bail!(
            "{member} found data inconsistency with peers: at revision {}, its store differs from \
             {} of the {} members that responded. Run `etcdctl member remove {member}` and \
             `etcdctl member add`, then start this member with an empty data directory and \
             --initial-cluster-state=existing. If the other members have no quorum, first start \
             a member that has the correct data with --force-new-cluster",
            own.revision,
            verdict.differ.len(),
            others.len()
        );
    }

    let agree = verdict.agree.len();
    tracing::info!(agree, "initial corruption checking passed; no corruption");
    is_incomplete |= agree + verdict.differ.len() < others.len();
    // The voters that were not waited for may only have been slow to connect.
    is_incomplete |= agree < voters.len() / 2 && voters_heard + 1 < voters.len();
    Ok(is_incomplete.then_some(recheck))
}

/// Quarantines this member if a read has found damage in `store`, and others can take over.
fn quarantine_if_damaged(cluster: &Cluster, store: LogIndex) -> bool {
    let damage = cluster.own_keys().and_then(|keys| keys.damage());
    if damage.is_none() || cluster.is_only_voter() {
        return false;
    }
    cluster.quarantine.begin(store, cluster.revision());
    true
}

/// The hashes of the other members, as far as the start waits for them. It waits long only for connected voters, and
/// only until a majority has `own`. But it hears everyone before a differing hash can keep it from starting.
async fn ask_until_agreed(cluster: &Cluster, own: HashKv) -> Vec<(MemberId, PeerHash)> {
    let members = Vec::from_iter(cluster.membership().members().map(|it| it.member_id()));
    let ask = |member| ask_some(cluster, own.revision, move |it| it == member);
    let mut asked = FuturesUnordered::from_iter(members.iter().copied().map(ask));

    let mut answers: Vec<(MemberId, PeerHash)> = Vec::new();
    loop {
        match tokio::time::timeout(LATE_HASH_MAX, asked.next()).await {
            Ok(Some(answer)) => answers.extend(answer),
            Ok(None) => return answers,
            Err(_) => {
                let hashes = answers
                    .iter()
                    .filter_map(|(member, it)| Some((*member, as_kv(it.as_ref().ok()?))));
                let verdict = StartVerdict::of(own, &Vec::from_iter(hashes));
                let is_awaited = |voter: &MemberId| {
                    *voter != cluster.member
                        && answers.iter().all(|(member, _)| member != voter)
                        && contact(cluster, *voter) != Contact::None
                };
                let voters = cluster.membership().conf_state().voters;
                let can_do_without = !verdict.refuses() && !voters.iter().any(is_awaited);
                if verdict.agree.len() >= members.len() / 2 || can_do_without {
                    return answers;
                }
            }
        }
    }
}

/// A second comparison, once the member has caught up.
#[derive(Debug)]
pub(crate) struct Recheck {
    /// The store at start. A snapshot that replaces it has the leader's data, and needs no check.
    store: LogIndex,
}

impl Recheck {
    /// Returns when the data agrees with the others', or the member is quarantined.
    pub(crate) async fn run(self, reader: &Reader) {
        let has_others = || reader.cluster.membership().members().count() > 1;
        while reader.cluster.quarantine.store() == self.store && has_others() {
            match compare(reader).await {
                Ok((verdict, _)) if !verdict.refuses() => return,
                Ok((verdict, revision)) => {
                    if verdict.differ.len() > reader.cluster.membership().members().count() / 2 {
                        return reader.cluster.quarantine.begin(self.store, revision);
                    }
                    let members = verdict.differ.iter().map(ToString::to_string);
                    tracing::error!(
                        members = members.collect::<Vec<_>>().join(","),
                        revision,
                        "this member's data differs from the data of the listed members, and \
                         there is no majority to decide which is correct. This member is not \
                         serving clients. Compare the members with `endpoint status` and \
                         `endpoint hashkv`, and replace the member with the wrong data"
                    );
                    tokio::time::sleep(RECHECK_PAUSE).await;
                }
                Err(_) if quarantine_if_damaged(&reader.cluster, self.store) => return,
                Err(error) => {
                    let error = format!("{error:#}");
                    tracing::warn!(
                        error,
                        "cannot compare this member's data with its peers; retrying"
                    );
                    tokio::time::sleep(reader.cluster.config.heartbeat_interval).await;
                }
            }
        }
    }
}

/// The verdict, and the revision that was compared.
async fn compare(reader: &Reader) -> anyhow::Result<(StartVerdict, i64)> {
    let own = own_hash(reader, frozen(&reader.cluster)?).await?;
    let mut answers = Vec::new();
    let mut compacted_by = Vec::new();
    for (member, answer) in ask_until_agreed(&reader.cluster, own).await {
        match answer {
            Ok(hash) => {
                answers.push(PeriodicAnswer {
                    member,
                    revision: hash.revision,
                    hash: as_kv(&hash),
                });
            }
            Err(NoHash::Compacted) => compacted_by.push(member),
            Err(NoHash::Other(_)) => {}
        }
    }
    // After this, everything is applied here that the others had applied when they responded.
    reader.confirm_read().await.context("cannot catch up with the cluster")?;
    let now = frozen(&reader.cluster)?;
    let now = (now.revision(), now.newest_compacted());
    Ok((StartVerdict::after_catching_up(own, now, &answers, &compacted_by), own.revision))
}
