//! Maintenance.Downgrade: validate, enable and cancel.

use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::membership::version::set_downgrade;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    DowngradeRequest, DowngradeResponse, downgrade_request::DowngradeAction,
};
use drystone_datadir::version;
use drystone_peer::ApiVersion;

/// Serves a Downgrade call (`server/etcdserver/v3_server.go`).
///
/// Cancelling without an active downgrade succeeds, as in etcd. If cancelling fails, the error is
/// returned; etcd logs it and reports success.
///
/// # Errors
/// etcd's five downgrade errors, and those of a linearizable read and a proposal.
pub(crate) async fn serve(
    proposer: &Proposer,
    (request, authority): (DowngradeRequest, Authority),
) -> Result<DowngradeResponse, EtcdError> {
    let action = DowngradeAction::try_from(request.action).map_err(|_| EtcdError::UnknownMethod)?;
    match action {
        DowngradeAction::Validate => {
            check(&proposer.reader, &request.version).await?;
        }
        DowngradeAction::Enable => {
            let target = check(&proposer.reader, &request.version).await?;
            proposer.propose(&authority, set_downgrade(Some(target))).await?;
        }
        DowngradeAction::Cancel => {
            proposer.reader.confirm_read().await?;
            let under_way = version::downgrade(&proposer.cluster.view().membership).is_some();
            if under_way {
                proposer.propose(&authority, set_downgrade(None)).await?;
            }
        }
    }
    let cluster = version::cluster(&proposer.cluster.view().membership);
    Ok(DowngradeResponse {
        header: proposer.cluster.header(proposer.cluster.revision()),
        version: cluster.map(short).unwrap_or_default(),
    })
}

/// The target version, if a downgrade to it may start now.
async fn check(reader: &Reader, text: &str) -> Result<ApiVersion, EtcdError> {
    let target = target(text).ok_or(EtcdError::WrongDowngradeVersionFormat)?;
    reader.confirm_read().await?;
    let membership = reader.cluster.membership();
    let cluster = version::cluster(&membership).ok_or(EtcdError::ClusterVersionUnavailable)?;
    if !version::may_lower(cluster, target) {
        return Err(EtcdError::InvalidDowngradeTargetVersion);
    }
    if version::downgrade(&membership).is_some() {
        return Err(EtcdError::DowngradeInProcess);
    }
    Ok(target)
}

/// Reads `X.Y` or `X.Y.Z`; the patch number is dropped.
pub(super) fn target(text: &str) -> Option<ApiVersion> {
    let version = text.parse().or_else(|_| format!("{text}.0").parse()).ok()?;
    Some(version::release(version))
}

fn short(version: ApiVersion) -> String {
    format!("{}.{}", version.major, version.minor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_two_or_three_numbers() {
        let v36 = Some(ApiVersion::new(3, 6, 0));
        assert_eq!(target("3.6"), v36);
        assert_eq!(target("3.6.4"), v36);
        for wrong in ["", "3", "3.6.1.2", "three", "3.x", " 3.6"] {
            assert_eq!(target(wrong), None, "{wrong:?}");
        }
    }
}
