//! Whether `--auto-join` may remove what is left of a member's data.
//!
//! A cluster that was founded or restored again, or started from old copies, has this member's ids and may
//! list it as started. What is left here may then be the only copy of the earlier data. So it is removed
//! only after a member that commits entries has shown the same history.

use crate::bootstrap::join::other_urls;
use crate::bootstrap::lost::commands;
use crate::member::histories::FORKED;
use anyhow::bail;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_machine::HistoryId;
use drystone_member::health::{CommittedTerms, Obstacle, check_same_history};
use drystone_peer::{CommitProof, Fetch};
use drystone_types::ClusterId;
use drystone_wal::Identity;
use futures::future::join_all;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_secs(1);

/// Asks the others until the time `until`. Changes no file.
///
/// # Errors
/// The data of `owner` must stay; why, and what to do.
pub(super) async fn check(
    fetch: &Fetch,
    config: &Config,
    layout: &Layout,
    owner: Identity,
    until: Instant,
) -> anyhow::Result<()> {
    let history = layout.history(owner);
    let verdict = if history != HistoryId::NONE {
        let proofs = await_proofs(fetch, config, owner.cluster, until).await;
        compare(history, &layout.committed_terms(history), &proofs)
    } else if layout.has_any_store() && layout.rejoining()?.is_none() {
        Err(Obstacle::UnknownHistory)
    } else {
        // No data can be restored from a log alone. A member that was rejoining has only a copy.
        Ok(())
    };
    let reason = match verdict {
        Ok(()) => return Ok(()),
        Err(Obstacle::Forked) => FORKED,
        Err(Obstacle::OtherHistory) => "the other members were restored or founded again",
        Err(Obstacle::NoCommit) => {
            "no other member has shown its history. That needs a quorum, and a cluster that is \
             upgraded and not open to etcd"
        }
        Err(_) => "this member or the cluster has no history id, so they cannot be compared",
    };
    bail!(
        "a part of this member's data is missing, and --auto-join keeps the rest, which may be the only \
         copy: {reason}. Without a log, `drystone utl export --data-dir {} FILE` saves the store. If \
         this data is not wanted, {}",
        config.data_dir.display(),
        commands(owner.member, config)
    )
}

fn compare(
    history: HistoryId,
    terms: &CommittedTerms,
    proofs: &[CommitProof],
) -> Result<(), Obstacle> {
    if proofs.is_empty() {
        return Err(Obstacle::NoCommit);
    }
    proofs.iter().try_for_each(|proof| {
        let peer_terms = CommittedTerms::parse(&proof.terms);
        check_same_history((history, terms), (HistoryId(proof.history), &peer_terms))
    })
}

/// Empty if no member has given a proof in time.
async fn await_proofs(
    fetch: &Fetch,
    config: &Config,
    cluster: ClusterId,
    until: Instant,
) -> Vec<CommitProof> {
    let urls = other_urls(config);
    let mut is_logged = false;
    loop {
        let answers = join_all(urls.iter().map(|url| fetch.prove_commit(url, cluster))).await;
        let proofs: Vec<_> = answers.into_iter().flatten().collect();
        if !proofs.is_empty() || Instant::now() >= until {
            return proofs;
        }
        if !std::mem::replace(&mut is_logged, true) {
            tracing::warn!(
                "this member keeps what is left of its data until another one has shown the same \
                 history. That needs a quorum, and a cluster that is upgraded and not open to etcd"
            );
        }
        tokio::time::sleep(PAUSE).await;
    }
}
