//! An upgrade, member by member, in which leaders of both releases fail while the versions are mixed.
//!
//! The judge's `liveness` rules check the service and the leases during each fault.

use crate::operator::cluster::Operator;
use crate::operator::plan::Who::Member;
use crate::operator::plan::{Fault, Gray, Step};
use drystone_cluster::{Program, Stop};
use std::time::Duration;

/// Longer than the judge allows for a recovery.
const HOLD: Duration = Duration::from_secs(8);
const FAULTS: [Fault; 3] = [Fault::KILL, Fault::Pause, Fault::HungDisk];

pub(super) async fn run(operator: &mut Operator, to: &Program) -> anyhow::Result<String> {
    let mut faults = 0;
    for n in 0..3 {
        operator.note(format!("member {n} is upgraded"));
        operator.nodes[n].program = to.clone();
        operator.step(Step::Restart(Member(n), Stop::Terminate)).await?;
        operator.until_it_serves(n).await?;

        // The first member has the new release, and the last one still has the old one.
        for leader in [0, 2].into_iter().filter(|_| n < 2) {
            for fault in FAULTS {
                fail_leader(operator, leader, fault).await?;
                faults += 1;
            }
        }
    }

    operator.check_all().await?;
    Ok(format!("{faults} leaders failed while the versions were mixed"))
}

async fn fail_leader(operator: &mut Operator, n: usize, fault: Fault) -> anyhow::Result<()> {
    operator.until("the leadership to move", async |it| it.move_leader(n).await).await?;
    let observed = [Step::Gray(Gray::Observe), Step::Fault(Member(n), fault), Step::Wait(HOLD)];
    operator.steps(&observed).await?;
    operator.steps(&[Step::Gray(Gray::Judge), Step::Resume(Member(n))]).await?;
    operator.until_it_serves(n).await.map(drop)
}
