//! Which connections a sweep closes.

use super::*;
use drystone_machine::tenancy::{Phase, TenantState, Transfer};

#[derive(Default)]
struct Member {
    accounts: Accounts,
}

impl Member {
    fn connect(&self, id: i64, connections_max: Option<usize>) -> Arc<CallGroup> {
        self.accounts.join(&tenant(id), Arc::default(), connections_max)
    }

    fn sweep(&self, tenants: &[Tenant], times: u32) {
        let mut auth = Auth::default();
        for tenant in tenants {
            auth.set_tenant(&mut drystone_backend::Batch::new(), tenant.clone());
        }
        let auth = Arc::new(auth);
        for _ in 0..times {
            self.accounts.sweep(|| auth.clone());
        }
    }
}

fn tenant(id: i64) -> Tenant {
    Tenant { name: format!("t{id}"), id, ..Tenant::default() }
}

#[test]
fn connections_of_a_tenant_that_is_gone_are_drained_and_then_canceled() {
    let transfer = Some(Transfer { id: 1, phase: Phase::Moved { revision: 9 } });
    let moved = Tenant { transfer, ..tenant(1) };
    let removed = Tenant { state: TenantState::Active.removed(), ..tenant(1) };
    let successor = Tenant { id: 3, ..tenant(1) };
    for first in [moved, removed, successor] {
        let member = Member::default();
        let groups = [1, 1, 2].map(|id| member.connect(id, None));
        groups[1].signal.set_shared();
        let tenants = [first, Tenant { state: TenantState::Frozen, ..tenant(2) }];

        member.sweep(&tenants, GRACE_SWEEPS);
        assert_eq!(groups.each_ref().map(|it| it.signal.is_draining()), [true, false, false]);
        assert_eq!(groups.each_ref().map(|it| it.is_canceled()), [false; 3]);
        member.sweep(&tenants, 1);
        assert_eq!(groups.each_ref().map(|it| it.is_canceled()), [true, true, false]);

        member.sweep(&[tenant(2)], 1);
        assert!(member.accounts.usage(&tenant(1)).is_none());
    }
}

#[test]
fn only_connections_beyond_the_share_of_their_tenant_are_closed() {
    let member = Member::default();
    let groups = [1, 1, 1, 2].map(|id| member.connect(id, Some(1)));
    member.sweep(&[tenant(1), tenant(2)], GRACE_SWEEPS + 1);
    assert_eq!(groups.map(|it| it.is_canceled()), [false, false, true, false]);
}

#[test]
fn the_only_tenant_is_not_held_to_a_share() {
    let member = Member::default();
    let groups = [1; 400].map(|id| member.connect(id, Some(1)));

    member.sweep(&[tenant(1)], GRACE_SWEEPS + 1);
    assert!(groups.iter().all(|it| it.is_open()));
}
