//! What the other members run, and whether this one can be in a cluster with them.

use crate::member::transport::parse_urls;
use anyhow::{bail, ensure};
use drystone_peer::{ApiVersion, Fetch, Program};
use drystone_types::MemberId;
use futures::future::join_all;

pub(crate) const CLOSED: &str =
    "the cluster is closed to etcd: run `drystone ctl migrate reopen` before etcd is added";

/// What runs at a member's peer URLs; `None` if it does not respond.
pub(crate) async fn program(fetch: &Fetch, urls: &[String]) -> Option<Program> {
    for url in parse_urls(urls) {
        if let Ok(program) = fetch.program(&url).await {
            return Some(program);
        }
    }
    None
}

/// Why this etcd cannot be a member.
pub(crate) fn obstacle(version: ApiVersion, has_auth: bool) -> Option<String> {
    drystone_types::etcd::obstacle([version.major, version.minor, version.patch], has_auth)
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
            "members run etcd {first} and {version}: finish that upgrade first"
        );
    }
    Ok(programs.into_iter().flatten().collect())
}
