//! Versions of the server, of its cluster and of stored data.
//!
//! Members whose own release is older than the cluster's version do not start.

use drystone_common::etcd::MINOR_MIN;
use drystone_config::ETCD_VERSION;
use drystone_machine::Membership;
use drystone_peer::{ApiVersion, VersionInfo};

/// The server's own version, as other members see it.
pub const OWN: ApiVersion = ApiVersion::new(3, 7, 5);
/// The storage version exists since etcd 3.6.
const STORAGE_VERSION_SINCE: (u64, u64) = (3, 6);

/// The version without its patch number, as the cluster's version is written.
pub fn release(version: ApiVersion) -> ApiVersion {
    ApiVersion { patch: 0, ..version }
}

/// True when a cluster of version `from` may be lowered to `to`: by one minor release.
pub fn may_lower(from: ApiVersion, to: ApiVersion) -> bool {
    from.major == to.major && from.minor == to.minor + 1
}

/// The version of the cluster, once it is decided.
pub fn cluster(membership: &Membership) -> Option<ApiVersion> {
    membership.version().and_then(|version| version.parse().ok())
}

/// The version of the stored data, which follows the cluster's version; `None` before 3.6.
pub fn storage(membership: &Membership) -> Option<String> {
    let version = cluster(membership)?;
    (version.release() >= STORAGE_VERSION_SINCE).then(|| release(version).to_string())
}

/// The version that this server reports to other members. In an open cluster that is the cluster's, so
/// that no leader raises it, and the same etcd can come back.
pub fn for_peers(membership: &Membership) -> ApiVersion {
    let is_held = |version: &ApiVersion| {
        membership.is_open_to_etcd() && (MINOR_MIN..OWN.minor).contains(&version.minor)
    };
    cluster(membership).filter(is_held).unwrap_or(OWN)
}

/// The versions for `/version`. `membership` is `None` before this member knows its cluster.
pub fn info(membership: Option<&Membership>) -> VersionInfo {
    let cluster = membership.and_then(|known| known.version().map(str::to_owned));
    VersionInfo {
        server: ETCD_VERSION.to_owned(),
        cluster: cluster.unwrap_or_else(|| "not_decided".to_owned()),
        storage: membership.and_then(storage).unwrap_or_else(|| "unknown".to_owned()),
    }
}

/// This server is older than the version that the cluster has decided on.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid downgrade; server version is lower than determined cluster version: this \
     server is version {OWN}, but the cluster is version {0}. Run a server of the cluster's \
     version, or downgrade the cluster first (etcdctl downgrade enable 3.7)"
)]
pub struct ServerTooOld(ApiVersion);

/// Refuses a cluster whose version is above this server's.
pub fn refuse_newer(membership: &Membership) -> Result<(), ServerTooOld> {
    match cluster(membership) {
        Some(version) if version.release() > OWN.release() => Err(ServerTooOld(version)),
        _ => Ok(()),
    }
}

/// Whether a downgrade from the next release of etcd to this server's version is active. Drystone is then the
/// older member that such a downgrade is for.
pub fn is_downgraded_to_own(membership: &Membership) -> bool {
    downgrade(membership).is_some_and(|target| target.release() == OWN.release())
}

/// The target version of an active downgrade.
pub fn downgrade(membership: &Membership) -> Option<ApiVersion> {
    let downgrade = membership.downgrade();
    if downgrade.enabled { downgrade.target.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_version_is_the_one_reported_to_clients() {
        assert_eq!(OWN.to_string(), ETCD_VERSION);
    }
}
