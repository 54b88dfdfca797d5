//! What `--auto-join` does with the rest of a member's data.
//!
//! A cluster that was founded or restored again, or started from old copies, has this member's ids and may
//! list it as started. What is left here may then be the only copy of the earlier data. So a store is removed
//! only after a member that commits entries has shown the same history. Some clusters cannot show that, such
//! as one that is open to etcd. Then the member returns, and its store is kept beside the new one.

use crate::bootstrap::join::other_urls;
use crate::bootstrap::lost::commands;
use crate::bootstrap::recover::read_applied;
use crate::member::cluster::FORKED;
use anyhow::bail;
use drystone_common::text::shell_path;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_machine::HistoryId;
use drystone_member::Work;
use drystone_member::health::{Committed, CommittedTerms, Obstacle, check_same_history};
use drystone_peer::{CommitProof, Fetch};
use drystone_types::{Applied, ClusterId, Entry, EntryKind};
use drystone_wal::Identity;
use futures::future::join_all;
use std::time::{Duration, Instant};

/// For how long the others are asked. They may be electing a leader.
const WAIT_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);

/// What is known about the history of the data that is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leftovers {
    OfSameHistory,
    NotCompared,
}

/// Compares the history of the data of `owner` with that of the others. Changes no file.
///
/// # Errors
/// They differ, so the member must not return; and what to do.
pub(super) async fn compare(
    fetch: &Fetch,
    config: &Config,
    layout: &Layout,
    owner: Identity,
) -> anyhow::Result<Leftovers> {
    let history = layout.history(owner);
    if history == HistoryId::NONE {
        return Ok(Leftovers::NotCompared);
    }
    let terms = layout.committed_terms(history);
    // After a crash the recorded terms can be a minute older than the store.
    let dirs = layout.clone();
    let applied = tokio::task::spawn_blocking(move || read_applied(&dirs)).await?;
    let of_store = applied.map(|applied| extended(CommittedTerms::default(), applied));
    // A fork within a term shows only in the record of that term.
    let is_known = terms != CommittedTerms::default()
        && applied.is_some_and(|applied| !extended(terms.clone(), applied).has_news_since(&terms));

    let mut leftovers = Leftovers::NotCompared;
    for proof in await_proofs(fetch, config, owner.cluster).await {
        let peer_terms = CommittedTerms::parse(&proof.terms);
        let peer = Committed { history: HistoryId(proof.history), terms: &peer_terms };
        let check = |terms| check_same_history(Committed { history, terms }, peer);
        match of_store.iter().chain([&terms]).try_for_each(check) {
            Ok(()) if is_known => leftovers = Leftovers::OfSameHistory,
            Ok(()) | Err(Obstacle::UnknownHistory) => {}
            Err(obstacle) => return refuse(obstacle, config, owner),
        }
    }
    Ok(leftovers)
}

/// `terms` with the last entry of a store.
fn extended(mut terms: CommittedTerms, Applied { index, term }: Applied) -> CommittedTerms {
    let entry = Entry { term, index, kind: EntryKind::Normal, data: Default::default() };
    terms.add_work(&Work::Entries(vec![entry]));
    terms
}

fn refuse(obstacle: Obstacle, config: &Config, owner: Identity) -> anyhow::Result<Leftovers> {
    let reason = match obstacle {
        Obstacle::Forked => FORKED,
        _ => "the other members were restored or bootstrapped again",
    };
    bail!(
        "part of this member's data is missing, and --auto-join will not discard the rest because \
         it may be the only copy: {reason}. If the WAL is missing, you can save the store with \
         `drystone utl export --allow-incomplete --data-dir {} FILE`. If you do not need this \
         data, {}",
        shell_path(&config.data_dir),
        commands(owner.member, config)
    )
}

/// Empty if no member has given a proof in time.
async fn await_proofs(fetch: &Fetch, config: &Config, cluster: ClusterId) -> Vec<CommitProof> {
    let urls = other_urls(config);
    let until = Instant::now() + WAIT_MAX;
    loop {
        let answers = join_all(urls.iter().map(|url| fetch.prove_commit(url, cluster))).await;
        let proofs: Vec<_> = answers.into_iter().flatten().collect();
        if !proofs.is_empty() || Instant::now() >= until {
            return proofs;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Puts the log and the store of `owner` where the new member does not remove them.
pub(super) fn keep(layout: &Layout, owner: Identity, reason: &str) -> anyhow::Result<()> {
    if let Some(kept) = layout.keep_log(owner)? {
        tracing::warn!(
            kept = %kept.display(),
            "kept this member's old WAL because {reason}. Delete the old WAL once you have \
             confirmed that the cluster has your data"
        );
    }

    if layout.has_any_store() {
        let kept = layout.keep_stores(owner)?;
        tracing::warn!(
            kept = %kept.display(),
            "kept this member's old store because {reason}. You can read the old store with \
             `drystone utl export --allow-incomplete --data-dir`. Delete the old store once you \
             have confirmed that the cluster has your data"
        );
    }
    Ok(())
}
