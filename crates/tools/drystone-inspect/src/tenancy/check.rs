//! The checks that a restore, an import or a move makes before it changes anything, so that it can also finish.

use super::{ENTRY_OVERHEAD_BYTES, Tenancy, TenantSite};
use crate::error::{Error, Result};
use drystone_api::transferpb::{Description, Phase, step::Action};
use drystone_go::format_bytes;
use drystone_transfer::{Forecast, Move, tenant_of};
use drystone_types::text::escape;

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

        // The transfer compacts its tenant if it needs the room.
        let used = self.use_of(prefix.as_bytes());
        let freed = used.used_bytes.saturating_sub(used.live_bytes) + forecast.freed_bytes;
        let free = limit.saturating_sub(self.0.cluster_used_bytes.saturating_sub(freed));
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

    /// Whether writing this many bytes may bring the cluster so close to its quota that a tenant loses its history.
    pub(super) fn is_nearly_full_with(&self, bytes: u64) -> bool {
        // A restore writes each missing key twice, and a NOSPACE alarm lasts until the cluster is below this share.
        let limit = self.0.cluster_quota_bytes / 100 * drystone_machine::quota::RELEASE_PERCENT;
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
    if !matches!(target.phase(), Phase::Arriving | Phase::Ready) {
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
    cluster.tenancy().await?.check_fit(&tenant.prefix, &forecast)
}
