//! Checks that a tenant can take the keys of a snapshot, and chooses how they are written.

use super::{Contents, Tenancy, TenantSite, TenantState, new_id, state};
use crate::error::{Error, Result};
use drystone_api::drystonepb as pb;
use drystone_api::transferpb::{Empty, Phase, step::Action};
use drystone_go::format_bytes;
use drystone_machine::tenancy::Origin;
use drystone_mvcc::RAISED_REVISION_MAX;
use drystone_transfer::{Forecast, Replaced, Site as _, Transfer, tenant_of};
use futures::FutureExt as _;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// While the present keys are saved, writes are held. If the command dies, the hold ends after this time.
const HOLD_SECONDS: u32 = 30;
const HOLD_RENEWAL: Duration = Duration::from_secs(10);

/// How the keys are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// The snapshot is the tenant's own past. History and the keys of live leases stay.
    Restore,
    /// The snapshot comes with its own clients and leases.
    Import,
}

/// An import that was found possible, and has changed nothing yet.
#[derive(Debug)]
pub struct Import {
    /// The tenant that receives the keys.
    pub site: TenantSite,
    /// What the file contains.
    pub contents: Contents,
    /// How the keys are written.
    pub method: Method,
    /// The phase of the import.
    pub phase: Phase,
    /// Whether the file is an export of this tenant, and not a handover from another cluster.
    pub is_own: bool,
    /// The cluster that receives the import.
    pub cluster_id: u64,
    /// Whether any imported key has a lease.
    pub has_leases: bool,
    /// The Kubernetes Lease objects that stay as they are.
    pub lease_objects: u64,
    /// Whether a restore may have to delete the tenant's history to make room.
    pub is_nearly_full: bool,
    /// By how much it raises the revision of the cluster.
    pub raises_by: i64,
    min_revision: i64,
    was_active: bool,
    /// Each renewal of the hold has a new ID.
    hold_id: AtomicU64,
}

impl Import {
    /// The import will raise the cluster's revision to that of the snapshot plus `bump`.
    ///
    /// # Errors
    /// Why the import would fail.
    pub async fn plan(
        site: TenantSite,
        tenancy: &Tenancy,
        contents: Contents,
        bump: i64,
    ) -> Result<Self> {
        let tenant = tenancy.tenant(site.name())?;
        let header = site.cluster.header(tenant.prefix.as_bytes(), false).await?;
        let min_revision = raised_revision(header.revision, contents.revision(), bump)?;

        let found = site.describe(false).await?;
        let is_own = |it: &Origin| {
            it.is_of(site.tenant.id) && (!it.is_fenced || it.cluster_id == header.cluster_id)
        };
        let is_own = contents.origin.as_ref().is_some_and(is_own);
        // After half an import, the leases are no longer those of the tenant's clients.
        let is_half_imported = tenant.importing && found.phase() != Phase::Restoring;
        let method = if is_own && !is_half_imported { Method::Restore } else { Method::Import };

        // An interrupted run has passed this check, and must be able to finish during an upgrade.
        if !tenant.importing {
            site.check(tenant.version, Action::BeginImport(Empty {})).await?;
        }

        let used = tenancy.use_of(tenant.prefix.as_bytes());
        // A full tenant may have used the reserve for small updates.
        let reserve = if method == Method::Restore { used.quota_bytes / 10 } else { 0 };
        if contents.bytes > used.quota_bytes.saturating_add(reserve) {
            return Err(over_quota(tenant, used.quota_bytes, contents.bytes));
        }
        let forecast = check_fit(&site, &contents, method).await?;

        Ok(Self {
            has_leases: !found.leases.is_empty(),
            lease_objects: forecast.lease_objects,
            is_nearly_full: tenancy.is_nearly_full_with(forecast.written_bytes),
            site,
            contents,
            method,
            phase: found.phase(),
            is_own,
            cluster_id: header.cluster_id,
            raises_by: (min_revision - header.revision).max(0),
            min_revision,
            was_active: state(tenant) == TenantState::Active,
            hold_id: AtomicU64::new(new_id()),
        })
    }

    fn hold_transfer(&self) -> Transfer<'_, TenantSite> {
        Transfer { site: &self.site, id: self.hold_id.load(Relaxed) }
    }

    /// Stops the tenant's writes, so that its keys can be saved. Returns its version then.
    ///
    /// # Errors
    /// If another command changes the tenant.
    pub async fn hold(&self) -> Result<u64> {
        let name = self.site.name();
        let mut tenant = self.site.cluster.tenancy().await?.tenant(name)?.clone();

        let mut is_held = false;
        if self.was_active {
            self.hold_transfer().step_from(tenant.version, Action::Hold(HOLD_SECONDS)).await?;
            let found = self.hold_transfer().describe(false).await?;
            is_held = found.phase() == Phase::Held;
            tenant = tenant_of(&found).cloned().unwrap_or_default();
        }

        let is_stopped = is_held || state(&tenant) == TenantState::Frozen;
        if !is_stopped || tenant.id.cast_signed() != self.site.tenant.id {
            return Err(Error::Unreadable(format!(
                "another command changed tenant {name} at the same time. Try again"
            )));
        }
        Ok(tenant.version)
    }

    /// Runs `work`, and renews the hold of the tenant with this `version` for as long as that takes.
    ///
    /// A renewal that fails is not an error here: if the hold ends, the version changes and [`Self::run`] fails.
    pub async fn while_held<T>(&self, version: &mut u64, work: impl Future<Output = T>) -> T {
        let (working, mut done) = tokio::sync::oneshot::channel::<()>();
        let renewals = async {
            while self.was_active && tokio::time::timeout(HOLD_RENEWAL, &mut done).await.is_err() {
                // The deadline belongs to the ID. The version proves that there was no gap between the holds.
                let renewal = Transfer::new(&self.site);
                if renewal.step_from(*version, Action::Hold(HOLD_SECONDS)).await.is_ok()
                    && let Ok(found) = renewal.describe(false).await
                    && let (Phase::Held, Some(tenant)) = (found.phase(), tenant_of(&found))
                {
                    self.hold_id.store(renewal.id, Relaxed);
                    *version = tenant.version;
                }
            }
        };
        // A renewal that has begun must finish, or its version would be lost.
        tokio::join!(work.inspect(|_| drop(working)), renewals).0
    }

    /// Repeats the check for room, because clients have kept writing until the tenant was held.
    ///
    /// # Errors
    /// If the keys no longer fit.
    pub async fn confirm_room(&self) -> Result<()> {
        if self.site.cluster.tenancy().await?.is_nearly_full_with(self.contents.bytes) {
            check_fit(&self.site, &self.contents, self.method).await?;
        }
        Ok(())
    }

    /// Undoes [`Self::hold`]. Returns whether the tenant is known to have all its keys.
    pub async fn release(&self) -> bool {
        self.was_active && self.hold_transfer().step(Action::Release(Empty {})).await.is_ok()
    }

    /// Replaces the tenant's keys, unless the tenant has changed since it had this version.
    ///
    /// # Errors
    /// Those of the cluster and the snapshot. The tenant may be offline then.
    pub async fn run(&self, version: u64) -> Result<Replaced> {
        let Self { site, contents: Contents { snapshot, .. }, min_revision, .. } = self;
        Ok(match self.method {
            Method::Restore => {
                drystone_transfer::restore(site, version, snapshot, *min_revision).await?
            }
            Method::Import => {
                drystone_transfer::import(site, version, snapshot, *min_revision).await?
            }
        })
    }
}

/// The revision to raise the cluster to, or 0 if its `current` one is high enough.
fn raised_revision(current: i64, of_snapshot: i64, bump: i64) -> Result<i64> {
    let wanted = of_snapshot.saturating_add(bump);
    let min_revision = if wanted > current { wanted } else { 0 };
    if min_revision > RAISED_REVISION_MAX {
        return Err(Error::Invalid(format!(
            "the revision cannot be raised above {RAISED_REVISION_MAX}. Use a smaller --bump-revision"
        )));
    }
    Ok(min_revision)
}

async fn check_fit(site: &TenantSite, contents: &Contents, method: Method) -> Result<Forecast> {
    let forecast = match method {
        Method::Restore => drystone_transfer::forecast_restore(site, &contents.snapshot).await?,
        Method::Import => drystone_transfer::forecast_import(site, &contents.snapshot).await?,
    };
    site.cluster.tenancy().await?.check_fit(&site.tenant.prefix, &forecast)?;
    Ok(forecast)
}

fn over_quota(tenant: &pb::Tenant, quota_bytes: u64, needed: u64) -> Error {
    Error::Invalid(format!(
        "the keys need a quota of {}, but the tenant's quota is {}. Raise the tenant's quota \
         with `drystone ctl tenant update {} --quota`",
        format_bytes(needed),
        format_bytes(quota_bytes),
        tenant.name
    ))
}
