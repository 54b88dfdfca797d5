//! Whether a change of quotas or tenants is possible. A member asks before it proposes one, and so can tell the
//! reason. The state machine asks again.

use crate::level::FeatureLevel;
use crate::membership::Membership;
use crate::tenancy::{Lifecycle, Tenancy as _, Tenant};
use bytes::Bytes;
use drystone_api::drystonepb::{self as pb, TenantImport, TenantSettings, tenancy_change::Change};
use drystone_auth::Auth;
use drystone_common::text::escape;
use drystone_lease::TTL_SECONDS_MAX;
use drystone_mvcc::{PrefixQuota, QuotaError, RAISED_REVISION_MAX, RangeQuery, Snapshot, Store};
use drystone_probe::mutant;
use drystone_types::KeyRange;

/// As long as the common name of a certificate may be.
const NAME_BYTES_MAX: usize = 64;

/// Why a change is not possible.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum Refusal {
    #[error("the cluster is in mixed mode: run `drystone ctl migrate finish` first")]
    Open,
    #[error(
        "some members may not support quotas and tenants: make sure that all members are upgraded \
         and running"
    )]
    Level,
    #[error("tenants require authentication: run `drystone ctl auth enable` first")]
    AuthOff,
    #[error(
        "a tenant name must consist of 1 to {NAME_BYTES_MAX} letters, digits, dots, dashes or \
         underscores, and must begin with a letter or digit"
    )]
    Name,
    #[error("a tenant's prefix must end with a slash")]
    Prefix,
    #[error("a quota must be greater than 0 bytes")]
    Zero,
    #[error(transparent)]
    Quota(#[from] QuotaError),
    #[error("no quota is set on the prefix {}: see `drystone ctl quota list`", escape(.0))]
    NoQuota(Bytes),
    #[error(
        "this prefix belongs to tenant {0}: change its quota with `drystone ctl tenant update`, \
         or remove the tenant with `drystone ctl tenant remove`"
    )]
    OfTenant(String),
    #[error("{0} {1} already exists: choose a different name")]
    Exists(&'static str, String),
    #[error("keys with the prefix {0} already exist: delete them, or choose a different prefix")]
    HasKeys(String),
    #[error("tenant {} does not exist: see `drystone ctl tenant list`", escape(.0.as_bytes()))]
    NoTenant(String),
    #[error(
        "tenant {0} has been removed: to use it again, run `drystone ctl tenant resume {0}` first"
    )]
    Removed(String),
    #[error("tenant {0} has not been removed: run `drystone ctl tenant remove {0}` first")]
    NotRemoved(String),
    #[error("the import or restore of tenant {0} is incomplete: run the import or restore again")]
    Importing(String),
    #[error("tenant {0} is served by another cluster: set --endpoints to that cluster")]
    Elsewhere(String),
    #[error(
        "another import, restore or purge of tenant {0} started while this command was running"
    )]
    OtherImport(String),
    #[error(
        "someone else changed or resumed tenant {0} while this command was running, or the command's \
         hold on its writes expired: run the command again"
    )]
    Changed(String),
    #[error("the cluster revision cannot be raised above {RAISED_REVISION_MAX}")]
    Revision,
    #[error("the request is invalid: {0}")]
    Invalid(&'static str),
}

/// What a change depends on besides users and tenants.
pub trait Keys {
    /// Whether a key with this prefix exists.
    fn has_keys(&self, prefix: &[u8]) -> bool;
    /// Whether exactly this prefix has a quota.
    fn has_quota(&self, prefix: &[u8]) -> bool;
    /// Whether a quota can be set.
    ///
    /// # Errors
    /// Why not.
    fn check_quota(&self, quota: &PrefixQuota) -> Result<(), QuotaError>;
}

impl Keys for Snapshot {
    fn has_keys(&self, prefix: &[u8]) -> bool {
        let count = RangeQuery { count_only: true, ..RangeQuery::new(KeyRange::prefix(prefix)) };
        self.range(&count).map_or(true, |found| found.count > 0)
    }

    fn has_quota(&self, prefix: &[u8]) -> bool {
        Self::has_quota(self, prefix)
    }

    fn check_quota(&self, quota: &PrefixQuota) -> Result<(), QuotaError> {
        Self::check_quota(self, quota)
    }
}

impl Keys for Store {
    fn has_keys(&self, prefix: &[u8]) -> bool {
        Self::has_keys(self, prefix)
    }

    fn has_quota(&self, prefix: &[u8]) -> bool {
        self.reader().snapshot().has_quota(prefix)
    }

    fn check_quota(&self, quota: &PrefixQuota) -> Result<(), QuotaError> {
        Self::check_quota(self, quota)
    }
}

/// Checks a change against the state of a cluster.
///
/// # Errors
/// Why it is not possible.
pub fn check(
    change: &Change,
    membership: &Membership,
    auth: &Auth,
    keys: &dyn Keys,
) -> Result<(), Refusal> {
    // A restored cluster has its tenants before it has the level, and they must go on working.
    if matches!(change, Change::SetQuota(_) | Change::AddTenant(_)) {
        ensure(!membership.is_open_to_etcd(), || Refusal::Open)?;
        ensure(membership.feature_level() >= FeatureLevel::TENANTS, || Refusal::Level)?;
    }
    let tenant = |name: &str| auth.tenant(name).ok_or_else(|| Refusal::NoTenant(name.to_owned()));
    match change {
        Change::SetQuota(pb::Quota { prefix, bytes, per_folder }) => {
            if *per_folder {
                refuse_prefix_of_tenant(auth, prefix)?;
            }
            check_quota(keys, prefix, *bytes, *per_folder)
        }
        Change::RemoveQuota(prefix) => {
            refuse_prefix_of_tenant(auth, prefix)?;
            ensure(keys.has_quota(prefix), || Refusal::NoQuota(prefix.clone()))
        }
        Change::AddTenant(settings) => check_new(settings, auth, keys),
        Change::UpdateTenant(TenantSettings { tenant: given, quota_bytes }) => {
            let tenant = tenant(given.as_ref().map_or("", |given| &given.name))?;
            ensure(!tenant.is_elsewhere(), || Refusal::Elsewhere(tenant.name.clone()))?;
            match quota_bytes {
                0 => Ok(()),
                bytes => check_quota(keys, tenant.prefix.as_bytes(), *bytes, false),
            }
        }
        Change::FreezeTenant(named) => {
            ensure(!tenant(&named.name)?.is_elsewhere(), || Refusal::Elsewhere(named.name.clone()))
        }
        Change::RemoveTenant(named) => tenant(&named.name).map(drop),
        Change::ResumeTenant(named) => match tenant(&named.name)?.lifecycle() {
            Lifecycle::Arriving | Lifecycle::Moved => Err(Refusal::Elsewhere(named.name.clone())),
            Lifecycle::Restoring | Lifecycle::Importing => {
                Err(Refusal::Importing(named.name.clone()))
            }
            Lifecycle::Active
            | Lifecycle::Frozen
            | Lifecycle::Held { .. }
            | Lifecycle::Exported { .. }
            | Lifecycle::Removed
            | Lifecycle::PartlyDeleted
            | Lifecycle::RemovedCopy => Ok(()),
        },
        Change::BeginPurge(TenantImport { name, .. }) => {
            ensure(tenant(name)?.lifecycle().is_removed(), || Refusal::NotRemoved(name.clone()))
        }
        Change::PurgeTenant(named) => {
            let Tenant { name, prefix, state, .. } = &**tenant(&named.name)?;
            ensure(state.is_removed(), || Refusal::NotRemoved(name.clone()))?;
            ensure(!keys.has_keys(prefix.as_bytes()), || Refusal::HasKeys(prefix.clone()))
        }
        Change::BeginImport(TenantImport { name, min_revision, tenant_version, .. }) => {
            ensure(!tenant(name)?.lifecycle().is_removed(), || Refusal::Removed(name.clone()))?;
            ensure(!tenant(name)?.is_elsewhere(), || Refusal::Elsewhere(name.clone()))?;
            let is_unchanged =
                tenant(name)?.version == *tenant_version || mutant!("machine.import_after_resume");
            ensure(is_unchanged, || Refusal::Changed(name.clone()))?;
            ensure(*min_revision <= RAISED_REVISION_MAX, || Refusal::Revision)
        }
        Change::CancelImport(TenantImport { name, tenant_version, .. }) => {
            ensure(tenant(name)?.version == *tenant_version, || Refusal::Changed(name.clone()))
        }
        Change::ClearTenant(import) => check_import(tenant(&import.name)?, import),
        Change::ImportKeys(import) | Change::FinishImport(import) => {
            ensure(!tenant(&import.name)?.lifecycle().is_removed(), || {
                Refusal::Removed(import.name.clone())
            })?;
            check_import(tenant(&import.name)?, import)
        }
        Change::CompactTenant(_) => Ok(()),
    }
}

pub(super) fn ensure(holds: bool, refusal: impl FnOnce() -> Refusal) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(refusal()) }
}

fn check_quota(keys: &dyn Keys, prefix: &[u8], bytes: u64, folders: bool) -> Result<(), Refusal> {
    ensure(bytes > 0, || Refusal::Zero)?;
    let prefix = Bytes::copy_from_slice(prefix);
    Ok(keys.check_quota(&PrefixQuota { prefix, bytes, is_per_folder: folders })?)
}

fn refuse_prefix_of_tenant(auth: &Auth, prefix: &[u8]) -> Result<(), Refusal> {
    match auth.tenants().find(|tenant| tenant.prefix.as_bytes() == prefix) {
        Some(tenant) => Err(Refusal::OfTenant(tenant.name.clone())),
        None => Ok(()),
    }
}

pub(super) fn check_new(
    settings: &TenantSettings,
    auth: &Auth,
    keys: &dyn Keys,
) -> Result<(), Refusal> {
    let pb::Tenant { name, prefix, id, .. } = settings.tenant.as_ref().ok_or(Refusal::Name)?;
    let is_name = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    ensure(is_name, || Refusal::Name)?;
    ensure(prefix.ends_with('/'), || Refusal::Prefix)?;
    ensure(auth.is_enabled(), || Refusal::AuthOff)?;
    for (kind, exists) in [
        ("tenant", auth.tenant(name).is_some()),
        ("user", auth.user(name).is_some()),
        ("role", auth.role(name).is_some()),
    ] {
        ensure(!exists, || Refusal::Exists(kind, name.clone()))?;
    }
    let is_new = id.cast_signed() > 0 && auth.tenants().all(|other| other.id != id.cast_signed());
    ensure(is_new, || Refusal::Invalid("the tenant ID is already in use or is not positive"))?;
    // Each tenant has a quota, so this also keeps tenants apart.
    if !mutant!("machine.tenants_share_a_prefix") {
        let overlap = || QuotaError::Overlaps(prefix.clone().into()).into();
        ensure(!keys.has_quota(prefix.as_bytes()), overlap)?;
        ensure(!keys.has_keys(prefix.as_bytes()), || Refusal::HasKeys(prefix.clone()))?;
    }
    check_quota(keys, prefix.as_bytes(), settings.quota_bytes, false)
}

fn check_import(tenant: &Tenant, import: &TenantImport) -> Result<(), Refusal> {
    ensure(tenant.state.import() == Some(import.import_id) && tenant.transfer.is_none(), || {
        Refusal::OtherImport(tenant.name.clone())
    })?;
    let has_ttl = |key: &pb::ImportedKey| (1..=TTL_SECONDS_MAX).contains(&key.lease_ttl);
    let has_ttls = import.keys.iter().all(|key| key.lease == 0 || has_ttl(key));
    ensure(has_ttls, || Refusal::Invalid("a lease TTL is out of range"))
}
