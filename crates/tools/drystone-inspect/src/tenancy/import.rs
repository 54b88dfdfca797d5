//! Checks that a tenant can take the keys of a snapshot, and chooses how they are written.

use super::rewrite::Rewrite;
use super::{Contents, ENTRY_OVERHEAD_BYTES, Tenancy, TenantSite, TenantState, new_id, state};
use crate::error::{Error, Result};
use drystone_api::drystonepb::{self as pb, TenantImport, TenantName, tenancy_change::Change};
use drystone_api::transferpb::{Empty, Phase, step::Action};
use drystone_go::format_bytes;
use drystone_machine::tenancy::Origin;
use drystone_mvcc::RAISED_REVISION_MAX;
use drystone_transfer::{Replaced, Site as _, Transfer, tenant_of};
use drystone_types::text::escape;
use futures::FutureExt as _;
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
    /// The cluster supports neither, so all keys are deleted and written anew.
    Rewrite,
}

/// An import that was found possible, and has changed nothing yet.
#[derive(Debug)]
pub struct Import {
    pub site: TenantSite,
    pub contents: Contents,
    pub method: Method,
    pub phase: Phase,
    /// Whether the file is an export of this tenant, and not a handover from another cluster.
    pub is_own: bool,
    /// The cluster that receives the import.
    pub cluster_id: u64,
    pub has_leases: bool,
    /// By how much it raises the revision of the cluster.
    pub raises_by: i64,
    min_revision: i64,
    was_active: bool,
    hold_id: u64,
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
        let method = match found.is_supported {
            false => Method::Rewrite,
            true if is_own && !is_half_imported => Method::Restore,
            true => Method::Import,
        };

        let used = tenancy.use_of(tenant.prefix.as_bytes());
        check_size(tenancy, &contents, found.has_request_slack)?;
        let needed =
            if method == Method::Rewrite { contents.estimated_bytes } else { contents.bytes };
        // A full tenant may have used the reserve for small updates.
        let reserve = if method == Method::Restore { used.quota_bytes / 10 } else { 0 };
        if needed > used.quota_bytes.saturating_add(reserve) {
            return Err(over_quota(tenant, used.quota_bytes, needed));
        }
        tenancy.check_room(&tenant.prefix, needed)?;

        Ok(Self {
            has_leases: !site.cluster.leases_of(site.name()).await?.is_empty(),
            site,
            contents,
            method,
            phase: found.phase(),
            is_own,
            cluster_id: header.cluster_id,
            raises_by: (min_revision - header.revision).max(0),
            min_revision,
            was_active: state(tenant) == TenantState::Active,
            hold_id: new_id(),
        })
    }

    fn hold_transfer(&self) -> Transfer<'_, TenantSite> {
        Transfer { site: &self.site, id: self.hold_id }
    }

    /// Stops the tenant's writes, so that its keys can be saved. Returns its version then.
    ///
    /// # Errors
    /// If another command changes the tenant.
    pub async fn hold(&self) -> Result<u64> {
        let name = self.site.name();
        let cluster = &self.site.cluster;
        let mut tenant = cluster.tenancy().await?.tenant(name)?.clone();

        let mut is_held = false;
        if self.was_active && self.method == Method::Rewrite {
            cluster
                .change_tenancy(Change::FreezeTenant(TenantName { name: name.to_owned() }))
                .await?;
            tenant = cluster.tenancy().await?.tenant(name)?.clone();
        } else if self.was_active {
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
    pub async fn while_held<T>(&mut self, version: &mut u64, work: impl Future<Output = T>) -> T {
        let (working, mut done) = tokio::sync::oneshot::channel::<()>();
        let renewals = async {
            let is_held = self.was_active && self.method != Method::Rewrite;
            while is_held && tokio::time::timeout(HOLD_RENEWAL, &mut done).await.is_err() {
                // The deadline belongs to the ID. The version proves that there was no gap between the holds.
                let renewal = Transfer::new(&self.site);
                if renewal.step_from(*version, Action::Hold(HOLD_SECONDS)).await.is_ok()
                    && let Ok(found) = renewal.describe(false).await
                    && let (Phase::Held, Some(tenant)) = (found.phase(), tenant_of(&found))
                {
                    self.hold_id = renewal.id;
                    *version = tenant.version;
                }
            }
        };
        // A renewal that has begun must finish, or its version would be lost.
        tokio::join!(work.inspect(|_| drop(working)), renewals).0
    }

    /// Undoes [`Self::hold`]. Returns whether the tenant is known to have all its keys.
    pub async fn release(&self, tenant_version: u64) -> bool {
        let name = self.site.name();
        let cluster = &self.site.cluster;
        match self.method {
            _ if !self.was_active => false,
            Method::Rewrite => {
                let import = TenantImport {
                    name: name.to_owned(),
                    tenant_version,
                    ..TenantImport::default()
                };
                cluster.change_tenancy(Change::CancelImport(import)).await.is_ok()
            }
            Method::Restore | Method::Import => {
                self.hold_transfer().step(Action::Release(Empty {})).await.is_ok()
            }
        }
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
            Method::Rewrite => {
                let keys = Rewrite { site, snapshot }.run(version, *min_revision).await?;
                Replaced { keys, ..Replaced::default() }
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

fn check_size(tenancy: &Tenancy, contents: &Contents, has_slack: bool) -> Result<()> {
    let (size, key) = &contents.largest;
    let needed = (size + ENTRY_OVERHEAD_BYTES) as u64;
    let limited = if has_slack { *size as u64 } else { needed };
    if limited > tenancy.0.max_request_bytes {
        return Err(Error::Invalid(format!(
            "key {} is too large for this cluster. Raise --max-request-bytes to {needed} on the members",
            escape(key)
        )));
    }
    Ok(())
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
