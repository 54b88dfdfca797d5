//! Members compare rolling digests of their writes every second. A member that differs from the
//! majority detects that within seconds, logs the first differing revision, and quarantines itself.
//!
//! etcd detects such a member only by comparing hashes of whole stores, and then stops writes on
//! all members. Here the others continue. A comparison that shows nothing is not taken as agreement: the
//! member asks again, and a metric shows for how long.

use crate::member::cluster::Cluster;
use crate::member::transport::parse_urls;
use crate::periodic::sleep_unless_stopped;
use drystone_member::{Comparison, DigestStatus, Digests, Position, compare};
use drystone_mvcc::DigestMark;
use drystone_types::{LogIndex, MemberId};
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often a member asks the others.
const INTERVAL: Duration = Duration::from_secs(1);
/// Number of digests in one request of the search for the first differing revision.
const NARROW_MARKS: i64 = 64;
/// Maximum number of requests in that search. Each one divides the interval by 64.
const NARROW_QUESTIONS: usize = 8;

/// Compares digests until `stop` is set.
pub(crate) async fn compare_periodically(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let mut reported = DigestStatus::Sound;
    // The store, the term and the revision at which all members last agreed.
    let mut agreed = None;
    while sleep_unless_stopped(INTERVAL, &mut stop).await {
        if cluster.quarantine.get().is_some() {
            cluster.quarantine.persist();
            continue;
        }

        // Read before comparing, so that the result cannot quarantine a store that arrives meanwhile.
        let store = cluster.quarantine.store();
        let state = Some((store, cluster.raft.term(), cluster.revision()));
        if state == agreed {
            continue;
        }

        let (status, is_complete) = compare_once(&cluster).await;
        let is_confirmed = matches!(status, Some(DigestStatus::Sound | DigestStatus::Majority(_)));
        // Learners that are down do not put the data of a single voter in doubt.
        cluster.integrity.set_confirmed(is_confirmed || cluster.is_only_voter(), cluster.now());
        let Some(status) = status else { continue };
        agreed = if is_complete && status == DigestStatus::Sound { state } else { None };

        // A member acts only on itself. The others reach their own verdicts.
        match &status {
            DigestStatus::Minority(right) => {
                let Some(right) = right.first() else { continue };
                let revision = first_difference(&cluster, *right).await;
                cluster.quarantine.begin(store, revision.unwrap_or_else(|| cluster.revision()));
            }
            DigestStatus::Majority(wrong) if status != reported => {
                for member in wrong {
                    let revision = first_difference(&cluster, *member).await;
                    tracing::error!(
                        %member, revision,
                        "a member's data differs from the majority, starting at the logged \
                         revision"
                    );
                }
            }
            DigestStatus::Undecided(others) if status != reported => {
                for member in others {
                    let revision = first_difference(&cluster, *member).await;
                    tracing::error!(
                        %member, revision,
                        "this member's data differs from a peer's data, starting at the logged \
                         revision, and there is no majority to decide which is correct; compare \
                         the members with `endpoint hashkv`"
                    );
                }
            }
            DigestStatus::Sound | DigestStatus::Majority(_) | DigestStatus::Undecided(_) => {}
        }
        reported = status;
    }
}

/// Compares this member's digests with those of all others. The status is `None` if that shows nothing.
/// True if each had the newest digest.
async fn compare_once(cluster: &Cluster) -> (Option<DigestStatus>, bool) {
    let own = Digests { marks: own_marks(cluster), position: Some(cluster.applied.position()) };
    let membership = cluster.membership();
    let revisions: Vec<i64> = own.marks.iter().map(|mark| mark.revision).collect();
    let others = membership.members().filter(|member| member.member_id() != cluster.member);
    let answers =
        others.map(|it| async { (it.member_id(), ask(cluster, it.member_id(), &revisions).await) });
    let answers = join_all(answers).await;
    let has_newest =
        |other: &Digests| other.marks.last().map(|it| &it.revision) == revisions.last();
    let is_complete = !answers.is_empty() && answers.iter().all(|(_, other)| has_newest(other));
    (own.judge(&answers, membership.members().count()), is_complete)
}

fn own_marks(cluster: &Cluster) -> Vec<DigestMark> {
    cluster.own_keys().map(|keys| keys.digest_marks()).unwrap_or_default()
}

/// This member's digests at `revisions`, as far as they are still kept.
pub(crate) fn marks_at(cluster: &Cluster, revisions: &[i64]) -> Vec<DigestMark> {
    cluster.own_keys().map(|keys| keys.digests_at(revisions)).unwrap_or_default()
}

/// The digests of another member at `revisions`; empty if it does not respond.
async fn ask(cluster: &Cluster, member: MemberId, revisions: &[i64]) -> Digests {
    let urls = cluster.membership().member(member).map(|member| parse_urls(&member.peer_urls));
    let fetch = cluster.fetch_in_history();
    for url in fetch.working_first(urls.unwrap_or_default()).await {
        let Ok(answer) = fetch.digests(&url, cluster.id, revisions).await else {
            continue;
        };
        let marks = answer.marks.iter().map(|it| DigestMark { revision: it.revision, sum: it.sum });
        let position = answer.position;
        let position =
            position.map(|it| Position { index: LogIndex(it.index), revision: it.revision });
        return Digests { marks: marks.collect(), position };
    }
    Digests::default()
}

/// The first revision in which this member and `other` differ, or the first one after it for which
/// both still have digests. `None` if the other does not respond.
async fn first_difference(cluster: &Cluster, other: MemberId) -> Option<i64> {
    let mut own = own_marks(cluster);
    let mut found = None;
    for _ in 0..NARROW_QUESTIONS {
        let revisions: Vec<i64> = own.iter().map(|mark| mark.revision).collect();
        let theirs = ask(cluster, other, &revisions).await.marks;
        let Comparison::Differs { after, upto } = compare(&own, &theirs) else { break };
        if found.is_some_and(|found| upto >= found) {
            break;
        }
        found = Some(upto);
        let step = (upto - after) / NARROW_MARKS + 1;
        let between: Vec<i64> =
            (0..=NARROW_MARKS).map(|n| after.saturating_add(n * step).min(upto)).collect();
        own = marks_at(cluster, &between);
        own.dedup();
        if upto - after <= 1 {
            break;
        }
    }
    found
}
