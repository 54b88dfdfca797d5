//! Gathers the facts on which a damaged member decides, and explains the result.

use super::room::room_bytes;
use crate::integrity::corrupt::as_kv;
use crate::member::transport::parse_urls;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_machine::HistoryId;
use drystone_member::TermLimit;
use drystone_member::health::{Commit, CommittedTerms, Health, Obstacle, Peer, Situation, Step};
use drystone_member::repair::{PERIOD, REPAIRS_MAX};
use drystone_peer::{ClusterInfo, Fetch, MemberInfo, PeerUrl};
use drystone_types::text::with_sources;
use drystone_types::{ConfState, MemberId};
use drystone_wal::{FsDisk, Identity};
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

/// Timeout for a list of members.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(2);
/// Timeout for a commit, before which the other member reads its log, and for silence during a hash.
const PROOF_MAX: Duration = Duration::from_secs(10);

/// With `--force-new-cluster`, the restart would remove the other members.
pub(crate) fn is_allowed(config: &Config) -> bool {
    config.repair.is_automatic && (!config.force_new_cluster || crate::member::restart::is_forced())
}

pub(super) fn now_seconds() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

pub(super) fn recent_repairs(layout: &Layout) -> Vec<u64> {
    layout
        .repairs()
        .into_iter()
        .filter(|at| now_seconds().abs_diff(*at) < PERIOD.as_secs())
        .collect()
}

/// Where other members may be.
pub(super) fn other_urls(config: &Config, layout: &Layout) -> BTreeSet<String> {
    let initial = config.initial_cluster.iter().filter(|(name, _)| *name != config.name);
    initial.flat_map(|(_, urls)| urls).cloned().chain(layout.peer_urls()).collect()
}

/// The questions of one member to the others.
pub(super) struct Survey<'a> {
    pub(super) fetch: Fetch,
    pub(super) config: &'a Config,
    pub(super) layout: &'a Layout,
    pub(super) own: Identity,
}

/// Another member that calls itself sound.
pub(super) struct SoundMember {
    url: PeerUrl,
    pub(super) cluster: ClusterInfo,
}

impl Survey<'_> {
    /// What a member in this state does next. The others are asked only as much as the decision needs.
    pub(super) async fn next_step(&self, health: Health, terms: CommittedTerms) -> Step {
        let mut situation = Situation {
            may_repair: is_allowed(self.config),
            history: self.layout.history(self.own),
            terms,
            knows_term: TermLimit::read(&FsDisk, self.layout.wal()).is_some(),
            repairs: recent_repairs(self.layout).len(),
            ..Situation::new(self.own.member, health)
        };
        if situation.next_step() != Step::Keep(Obstacle::NoSoundMajority) {
            return situation.next_step();
        }
        let sound = self.sound_members().await;
        for (id, member) in &sound {
            let members = conf_state(&member.cluster.members);
            let peer = Peer { members, commit: None, hash: None, terms: CommittedTerms::default() };
            situation.peers.insert(*id, peer);
        }
        if situation.next_step() != Step::Keep(Obstacle::NoCommit) {
            return situation.next_step();
        }
        let fetch = self.fetch.with_timeout(PROOF_MAX);
        let revision = self.ask_for_commits(&fetch, &sound, &mut situation).await;
        situation.room_bytes = room_bytes(self.layout).ok();
        // At a compacted revision, members that have restarted since give another kind of hash than the
        // others. If nothing was written after it, their newest hashes can be compared instead.
        for revision in [revision, 0] {
            if situation.next_step() == Step::Keep(Obstacle::NoAgreement) {
                self.ask_for_hashes(&fetch, &sound, revision, &mut situation).await;
            }
        }
        situation.next_step()
    }

    pub(super) async fn sound_members(&self) -> BTreeMap<MemberId, SoundMember> {
        let mut urls = other_urls(self.config, self.layout);
        let mut asked = BTreeSet::new();
        let mut sound = BTreeMap::new();
        // The second round asks the members that were added or moved while this one was away.
        for _ in 0..2 {
            let new = parse_urls(urls.difference(&asked));
            asked.clone_from(&urls);
            let answers = join_all(new.iter().map(|url| self.fetch.members(url))).await;
            for (url, answer) in new.into_iter().zip(answers) {
                let Ok(cluster) = answer else { continue };
                if cluster.cluster != self.own.cluster {
                    continue;
                }
                let others = cluster.members.iter().filter(|it| it.member() != self.own.member);
                urls.extend(others.flat_map(|member| member.peer_urls.clone()));
                if let Some(id) = cluster.sound_member.filter(|id| *id != self.own.member) {
                    sound.insert(id, SoundMember { url, cluster });
                }
            }
        }
        sound
    }

    /// Returns a revision that all of those have that gave a proof.
    async fn ask_for_commits(
        &self,
        fetch: &Fetch,
        sound: &BTreeMap<MemberId, SoundMember>,
        situation: &mut Situation,
    ) -> i64 {
        let proofs = sound.iter().map(|(id, member)| async move {
            let proof = fetch.prove_commit(&member.url, self.own.cluster).await;
            if let Err(error) = &proof {
                let error = with_sources(error);
                tracing::warn!(member = %id, error, "a member did not confirm that it can commit entries");
            }
            proof
        });
        let proofs: Vec<_> = join_all(proofs).await.into_iter().flatten().collect();
        for proof in &proofs {
            if let Some(peer) = situation.peers.get_mut(&MemberId(proof.member)) {
                peer.terms = CommittedTerms::parse(&proof.terms);
                peer.commit = Some(Commit {
                    leader: MemberId(proof.leader),
                    history: HistoryId(proof.history),
                    store_bytes: proof.store_bytes,
                });
            }
        }
        proofs.iter().map(|proof| proof.revision).min().unwrap_or_default()
    }

    async fn ask_for_hashes(
        &self,
        fetch: &Fetch,
        sound: &BTreeMap<MemberId, SoundMember>,
        revision: i64,
        situation: &mut Situation,
    ) {
        let working = situation.peers.iter_mut().filter(|(_, peer)| peer.commit.is_some());
        join_all(working.map(|(id, peer)| async move {
            let hash = fetch.hash_kv(&sound[id].url, self.own.cluster, revision).await;
            peer.hash = hash.ok().as_ref().map(as_kv);
        }))
        .await;
    }
}

fn conf_state(members: &[MemberInfo]) -> ConfState {
    let ids = |is_learner| {
        members.iter().filter(|it| it.is_learner == is_learner).map(|it| MemberId(it.id)).collect()
    };
    ConfState { voters: ids(false), learners: ids(true) }
}

/// Why a member is not repaired, and what its operator can do.
pub(super) fn explain(obstacle: Obstacle, layout: &Layout) -> String {
    let text = match obstacle {
        Obstacle::NotAllowed => "--auto-repair is disabled, or --force-new-cluster is set",
        Obstacle::UnknownTerm => {
            "the voting record (the TERM file) is corrupted too. Replace this member with \
             `drystone ctl member replace`"
        }
        Obstacle::NoSoundMajority => {
            "a repair requires the other members to form a majority of the voters. Those members \
             must be healthy and at feature level 4 or higher. If the cluster is in mixed mode, \
             repair is unavailable, so replace this member. Otherwise start the members that are \
             down. If most members are corrupted, stop all members, start a healthy one with \
             --force-new-cluster, and add the others again"
        }
        Obstacle::NoCommit => {
            "the other members have not confirmed that they can commit entries without this \
             member. Check their logs for a stalled disk, corruption or lost connections, and \
             finish any upgrade in progress"
        }
        Obstacle::UnknownHistory => {
            "this member has no record of its cluster lineage, so it cannot tell whether the \
             other members have its data. If they do, replace this member"
        }
        Obstacle::OtherHistory => {
            "the other members were restored or bootstrapped again, so this member may have the \
             only copy of its data. If you do not need that data, replace this member"
        }
        Obstacle::Forked => crate::member::cluster::FORKED,
        Obstacle::NoAgreement => {
            "the other members' hashes differ or cannot be compared. Check them with \
             `endpoint hashkv`. If the hashes differ, stop all members, start a member that has \
             the correct data with --force-new-cluster, and add the others again"
        }
        Obstacle::NoRoom { needed_bytes } => return super::room::explain(needed_bytes, layout),
    };
    text.to_owned()
}

/// Why a member exits instead of being repaired.
pub(super) fn explain_exit(layout: &Layout) -> String {
    format!(
        "this member was already repaired {REPAIRS_MAX} times within a day, so the machine's \
         memory or the disk that holds {} or {} is probably failing. Replace the faulty hardware, \
         or remove {} to allow more repairs",
        layout.stores().display(),
        layout.wal().display(),
        layout.repairs_path().display()
    )
}
