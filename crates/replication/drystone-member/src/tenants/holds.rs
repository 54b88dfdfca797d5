//! When the hold on a tenant's writes ends because the command that placed it has died.
//!
//! That is always safe: nothing has changed during a hold, and the command's next step fails without it.

use drystone_api::transferpb::{Empty, Step, step::Action};
use drystone_machine::Auth;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Phase, Transfer};
use drystone_probe::mutant;
use std::collections::BTreeMap;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(500);

/// The deadlines of all holds, by transfer ID. Followers track them too, so a new leader does not start over.
#[derive(Debug, Default)]
pub struct Holds(BTreeMap<u64, Duration>);

impl Holds {
    /// How long to wait before the next turn; `None` until a tenant is held.
    pub fn pause(&self) -> Option<Duration> {
        (!self.0.is_empty()).then_some(INTERVAL)
    }

    /// The releases to propose now. Each turn repeats them until they are applied.
    pub fn turn(&mut self, now: Duration, auth: &Auth, leads: bool) -> Vec<Step> {
        let known = std::mem::take(&mut self.0);
        let mut due = Vec::new();
        for tenant in auth.tenants() {
            let Some(Transfer { id, phase: Phase::Held { seconds } }) = tenant.transfer else {
                continue;
            };
            let deadline = match known.get(&id) {
                Some(deadline) if !mutant!("member.abandoned_hold_stays") => *deadline,
                _ => now + Duration::from_secs(seconds.into()),
            };
            self.0.insert(id, deadline);

            if leads && deadline <= now {
                let action = Some(Action::Release(Empty {}));
                due.push(Step {
                    name: tenant.name.clone(),
                    transfer_id: id,
                    tenant_version: 0,
                    action,
                });
            }
        }
        due
    }
}
