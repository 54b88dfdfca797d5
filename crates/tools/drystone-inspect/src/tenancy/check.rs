//! The checks that a restore, an import or a move makes before it changes anything, so that it can also finish.

use super::{ENTRY_OVERHEAD_BYTES, Tenancy, TenantSite};
use crate::error::{Error, Result};
use drystone_api::etcdserverpb::{AlarmRequest, AlarmType};
use drystone_api::transferpb::{Description, Phase, step::Action};
use drystone_common::text::escape;
use drystone_go::format_bytes;
use drystone_transfer::{Forecast, Move, tenant_of};

/// A transfer that adds data leaves this much of the cluster's quota free, for the old and the new version of the keys
/// that it is writing.
const RESERVE_PERCENT: u64 = 1;

impl Tenancy {
    /// Checks that the cluster can take the largest value, and the result of a transfer into this prefix.
    pub(super) fn check_fit(&self, prefix: &str, forecast: &Forecast) -> Result<()> {
        let (size, key) = &forecast.largest;
        if *size as u64 > self.0.max_request_bytes {
            return Err(Error::Invalid(format!(
                "key {} is too large for the target cluster. Raise --max-request-bytes to {} on \
                 its members",
                escape(key),
                size + ENTRY_OVERHEAD_BYTES
            )));
        }

        let limit = self.0.cluster_quota_bytes;
        if limit == 0 || !forecast.has_growth {
            return Ok(());
        }

        let free = limit.saturating_sub(self.used_after_deletions(prefix, forecast));
        let reserve = (limit / 100 * RESERVE_PERCENT).min(forecast.written_bytes);
        let needed = forecast.written_bytes + reserve;
        if needed > free {
            return Err(Error::Invalid(format!(
                "the keys need {}, but the cluster has only {} free, including the space of the \
                 keys that they replace. Compact the cluster's history, or raise \
                 --quota-backend-bytes",
                format_bytes(needed),
                format_bytes(free)
            )));
        }
        Ok(())
    }

    /// The transfer also compacts its tenant if it needs the room.
    fn used_after_deletions(&self, prefix: &str, forecast: &Forecast) -> u64 {
        let used = self.use_of(prefix.as_bytes());
        let freed = used.used_bytes.saturating_sub(used.live_bytes) + forecast.freed_bytes;
        self.0.cluster_used_bytes.saturating_sub(freed)
    }

    /// A NOSPACE alarm lasts until the cluster is below this size.
    fn alarm_release_bytes(&self) -> u64 {
        self.0.cluster_quota_bytes / 100 * drystone_machine::quota::RELEASE_PERCENT
    }

    /// Whether writing this many bytes may bring the cluster so close to its quota that a tenant loses its history.
    pub(super) fn is_nearly_full_with(&self, bytes: u64) -> bool {
        // A restore writes each missing key twice.
        let limit = self.alarm_release_bytes();
        limit > 0 && self.0.cluster_used_bytes + 2 * bytes >= limit
    }
}

/// Checks that a tenant, as described in the source and in the target, can be copied. It changes nothing.
///
/// # Errors
/// Why the move would fail.
pub async fn check_move(
    sites: &Move<'_, TenantSite>,
    source: &Description,
    target: &Description,
) -> Result<()> {
    // An interrupted move has passed these checks, and must be able to finish during an upgrade.
    let is_new = !matches!(target.phase(), Phase::Arriving | Phase::Ready);
    if is_new {
        let account = source.account.clone().unwrap_or_default();
        for (side, site, found, action) in [
            ("source", sites.source, source, Action::Hold(0)),
            ("target", sites.target, target, Action::Arrive(account)),
        ] {
            let version = tenant_of(found).map_or(0, |it| it.version);
            site.check(version, action).await.map_err(|error| {
                Error::Invalid(format!("the {side} cluster refuses the move: {error}"))
            })?;
        }
    }

    let forecast = sites.forecast(source).await?;
    let TenantSite { cluster, tenant, .. } = sites.target;
    let tenancy = cluster.tenancy().await?;
    tenancy.check_fit(&tenant.prefix, &forecast)?;

    // Unlike a restore, a move would take a tenant that can write to where it cannot.
    let result = tenancy.used_after_deletions(&tenant.prefix, &forecast) + forecast.written_bytes;
    if is_new && result >= tenancy.alarm_release_bytes() {
        let alarms = cluster.client.alarm(AlarmRequest::default()).await?.alarms;
        if alarms.iter().any(|it| it.alarm() == AlarmType::Nospace) {
            return Err(Error::Invalid(
                "the target cluster has a NOSPACE alarm that the move would not end, so the tenant \
                 could not write there. Free up space or raise --quota-backend-bytes first"
                    .to_owned(),
            ));
        }
    }
    Ok(())
}
