//! The order of the steps of a restore, an import or a move (`docs/internals/formats/tenants.md`).
//!
//! Steps may be retried, arrive late, or come from two commands at once. So a step that starts or decides something
//! names the tenant's version, and one that continues names its transfer. Repeating a step has no further effect.

use super::check::{Keys, Refusal, check_new, ensure};
use crate::level::FeatureLevel;
use crate::membership::Membership;
use crate::tenancy::{Lifecycle, Phase, Tenancy as _, Tenant, TenantState};
use drystone_api::drystonepb::TenantSettings;
use drystone_api::transferpb::{Account, Step, Write, step::Action};
use drystone_auth::Auth;
use drystone_lease::TTL_SECONDS_MAX;
use drystone_mvcc::RAISED_REVISION_MAX;
use drystone_probe::mutant;

/// Whether a permitted step has anything left to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is to be applied.
    Apply,
    /// It was applied before.
    Repeated,
}

/// Checks a step against the state of a cluster.
///
/// # Errors
/// Why it is not possible.
pub fn check_step(
    step: &Step,
    membership: &Membership,
    auth: &Auth,
    keys: &dyn Keys,
) -> Result<Verdict, Refusal> {
    let action = step.action.as_ref().ok_or(Refusal::Invalid("the step is unknown"))?;
    ensure(!membership.is_open_to_etcd(), || Refusal::Open)?;
    ensure(membership.feature_level() >= FeatureLevel::TENANT_TRANSFERS, || Refusal::Level)?;
    check_arguments(&step.name, action)?;

    let name = || step.name.clone();
    let Some(tenant) = auth.tenant(&step.name) else {
        let Action::Arrive(account) = action else { return Err(Refusal::NoTenant(name())) };
        ensure(step.tenant_version == 0, || Refusal::Changed(name()))?;
        return check_new(&settings_of(account), auth, keys).map(|()| Verdict::Apply);
    };

    let is_own = tenant.transfer.is_some_and(|it| it.id == step.transfer_id);
    if is_own && is_result_of(action, tenant.phase()) {
        return Ok(Verdict::Repeated);
    }

    let is_removed = tenant.lifecycle().is_removed()
        && !matches!(action, Action::Release(_) | Action::Reclaim(_));
    ensure(!is_removed, || Refusal::Removed(name()))?;
    let is_unchanged = tenant.version == step.tenant_version;
    ensure(is_next(action, tenant, is_own, is_unchanged), || Refusal::Changed(name()))?;
    Ok(Verdict::Apply)
}

fn is_result_of(action: &Action, phase: Phase) -> bool {
    match action {
        Action::Hold(_) => matches!(phase, Phase::Held { .. }),
        Action::Release(_) | Action::Finish(_) | Action::Reclaim(_) => phase == Phase::Done,
        Action::BeginRestore(_) => phase == Phase::Restoring,
        Action::BeginImport(_) => phase == Phase::Importing,
        Action::Arrive(_) => phase == Phase::Arriving,
        Action::Seal(_) => phase == Phase::Ready,
        Action::Commit(_) => matches!(phase, Phase::Moved { .. }),
        Action::Fence(_) => phase == Phase::Exported,
        Action::Raise(_) | Action::Write(_) | Action::Revoke(_) => false,
    }
}

fn is_next(action: &Action, tenant: &Tenant, is_own: bool, is_unchanged: bool) -> bool {
    let phase = tenant.phase();
    let is_held = matches!(phase, Phase::Held { .. });
    let is_serving = matches!(
        tenant.lifecycle(),
        Lifecycle::Active | Lifecycle::Frozen | Lifecycle::Held { .. }
    );
    match action {
        Action::Hold(_) => is_unchanged && is_serving,
        Action::Release(_) => is_own && is_held,
        Action::BeginRestore(_) => is_unchanged && (is_serving || phase == Phase::Restoring),
        Action::BeginImport(_) => is_unchanged && !tenant.is_elsewhere(),
        Action::Arrive(account) => {
            let given = account.tenant.as_ref();
            let is_same = given
                .is_some_and(|it| it.id.cast_signed() == tenant.id && it.prefix == tenant.prefix);
            is_unchanged && is_same && tenant.is_elsewhere()
        }
        Action::Raise(_) | Action::Write(_) => {
            is_own && matches!(phase, Phase::Restoring | Phase::Importing | Phase::Arriving)
                || mutant!("machine.late_transfer_write_applied")
        }
        Action::Revoke(_) => is_own && matches!(phase, Phase::Importing | Phase::Arriving),
        Action::Seal(_) => is_own && phase == Phase::Arriving,
        Action::Commit(_) => is_own && is_unchanged && is_held,
        Action::Finish(_) => {
            is_own && matches!(phase, Phase::Restoring | Phase::Importing | Phase::Ready)
        }
        Action::Fence(_) => is_unchanged && tenant.state == TenantState::Frozen,
        Action::Reclaim(_) => {
            is_unchanged && matches!(phase, Phase::Exported | Phase::Ready | Phase::Moved { .. })
        }
    }
}

fn check_arguments(name: &str, action: &Action) -> Result<(), Refusal> {
    match action {
        Action::Raise(revision) | Action::Finish(revision) | Action::Reclaim(revision) => {
            ensure(*revision <= RAISED_REVISION_MAX, || Refusal::Revision)
        }
        Action::Arrive(account) => {
            ensure(account.tenant.as_ref().is_some_and(|it| it.name == name), || Refusal::Name)
        }
        Action::Write(Write { leases, pairs }) => {
            let are_valid =
                leases.iter().all(|(id, ttl)| *id != 0 && (1..=TTL_SECONDS_MAX).contains(ttl));
            ensure(are_valid, || Refusal::Invalid("a lease ID or TTL is out of range"))?;

            let are_valid = pairs.is_sorted_by(|one, next| one.key < next.key)
                && pairs.iter().all(|it| {
                    !it.key.is_empty() && (0..=RAISED_REVISION_MAX).contains(&it.version)
                });
            ensure(are_valid, || {
                Refusal::Invalid("a key is empty or out of order, or its version is out of range")
            })
        }
        _ => Ok(()),
    }
}

pub(crate) fn settings_of(account: &Account) -> TenantSettings {
    TenantSettings { tenant: account.tenant.clone(), quota_bytes: account.quota_bytes }
}
