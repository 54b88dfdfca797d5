//! What the other members run, and whether this one can be in a cluster with them.

use crate::member::transport::parse_urls;
use anyhow::{bail, ensure};
use drystone_machine::{FeatureLevel, Membership};
use drystone_peer::{ApiVersion, Fetch, Program};
use drystone_types::MemberId;
use futures::future::join_all;

const CLOSED: &str = "the cluster is not in mixed mode: before you add an etcd member, run \
     `drystone ctl migrate reopen` with --to set to etcd's minor version";
/// For a member that has never had a leader.
const FOUNDED_WITHOUT_QUORUM: &str = "etcd and Drystone members cannot bootstrap a cluster \
     together. If the etcd members are serving clients, move this Drystone member's data \
     directory out of the way, and start it with --initial-cluster-state=existing. Otherwise \
     bootstrap the cluster with only etcd or only Drystone";
/// Only a cluster with a feature level can be opened, and no level rises while a member runs etcd.
pub(crate) const FOUNDED_WITH_ETCD: &str = "etcd and Drystone members cannot bootstrap a cluster \
     together: remove the members that run etcd, run `drystone ctl migrate reopen` with --to set \
     to etcd's minor version, and add the etcd members again with empty data directories";

/// Why this member takes no raft messages from an etcd of that version, and what to do.
pub(crate) fn refusal(membership: &Membership, version: ApiVersion) -> Option<String> {
    if membership.is_open_to_etcd() {
        // Auth does not count here: enabling it must not split the cluster.
        return obstacle(version, false);
    }
    let reason = if membership.feature_level() >= FeatureLevel::ETCD_RULES {
        CLOSED
    } else if membership.version().is_some() {
        FOUNDED_WITH_ETCD
    } else {
        FOUNDED_WITHOUT_QUORUM
    };
    Some(reason.to_owned())
}

/// What runs at a member's peer URLs; `None` if it does not respond.
pub(crate) async fn program(fetch: &Fetch, urls: &[String]) -> Option<Program> {
    for url in fetch.working_first(parse_urls(urls)).await {
        if let Ok(program) = fetch.program(&url).await {
            return Some(program);
        }
    }
    None
}

/// Why this etcd cannot be a member.
fn obstacle(version: ApiVersion, has_auth: bool) -> Option<String> {
    drystone_common::etcd::obstacle([version.major, version.minor, version.patch], has_auth)
}

/// The programs of those `members` that respond.
///
/// # Errors
/// When one is an etcd that is not supported.
pub(crate) async fn supported<'a>(
    fetch: &Fetch,
    members: impl Iterator<Item = (MemberId, &'a [String])>,
    has_auth: bool,
) -> anyhow::Result<Vec<Program>> {
    let (ids, asked): (Vec<_>, Vec<_>) =
        members.map(|(id, urls)| (id, program(fetch, urls))).unzip();
    let programs = join_all(asked).await;
    let mut first = None;
    for (member, program) in ids.iter().zip(&programs) {
        let Some(Program::Etcd(version)) = *program else { continue };
        if let Some(obstacle) = obstacle(version, has_auth) {
            bail!("member {member}: {obstacle}");
        }
        let first = *first.get_or_insert(version);
        ensure!(
            first.release() == version.release(),
            "members run both etcd {first} and {version}: finish that upgrade first"
        );
    }
    Ok(programs.into_iter().flatten().collect())
}
