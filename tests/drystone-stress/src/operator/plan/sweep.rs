//! The plan in which every generated flag meets a partition, a power cut and a tight disk.
//!
//! Random rounds would need days to give the rare flags all three, so some seeds run them all in one plan.

use super::tasks::{Condition, Dropped, Move, Order, Overlap, Recovery, Task, TenantSource};
use super::{Draw, Options, Plan, Security, Source, Step, Who};
use crate::operator::network::Cut;
use rand::RngExt as _;
use std::time::Duration;

/// How long each sync takes until the faults of an outage begin. It is below the election timeout.
pub(in crate::operator) const HOLD: Duration = Duration::from_millis(1_500);
/// By then, a command has connected and sent its first change.
const START_MS: std::ops::Range<u64> = 300..600;

pub(super) fn is_due(seed: u64) -> bool {
    seed % 4 == 2
}

impl Draw {
    /// The tasks are fixed. The seed chooses features, values, victims and moments.
    pub(super) fn sweep(mut self, seed: u64) -> Plan {
        // A partition needs two survivors to matter to `utl recover`.
        self.members = if seed % 8 == 2 { 5 } else { 3 };
        self.options = Options {
            is_sweep: true,
            security: Security::Tenants,
            has_archive: true,
            has_key: true,
            has_slow_disks: false,
            // With these, dry runs would refuse most restores for lack of room.
            has_similar_values: false,
            ..self.options
        };

        let [history, export] = [TenantSource::History, TenantSource::Export];
        let by_time = |flag| Task::RestoreTo(Source::ArchiveByTime, flag);
        let by_revision = |flag| Task::RestoreTo(Source::ArchiveByRevision, flag);
        let by_either = self.weighted(&[(by_time("--to"), 1), (by_revision("--to"), 1)]);
        let recovery = Recovery { survivors_lag: self.random.random(), runs_everywhere: false };
        let how = Move { backs_up: false, purges_source: false };

        // A purged tenant may rule out `--restore-users`, and faults do not reach the second cluster. So the tenants
        // are replaced after the restores, and the move comes last.
        let rounds: [&[Task]; 9] = [
            &[Task::Revert, Task::Defragment, Task::SuspendTenant("freeze")],
            &[Task::RestoreTenant(history), Task::RestoreTenant(export)],
            &[by_time("--to-time"), Task::Rollback, by_time("--to-index")],
            &[by_revision("--to-revision"), by_either, Task::Drop(Dropped::All)],
            &[Task::ChangeAccounts, Task::ReplaceTenant],
            &[Task::Replace(self.who(), Condition::Running)],
            &[Task::Replace(self.who(), Condition::Moved)],
            &[Task::LoseQuorum(self.who(), Condition::Stopped, recovery)],
            &[Task::MoveTenant(how)],
        ];

        let mut steps = Vec::new();
        for tasks in rounds {
            steps.extend(tasks.iter().map(|task| Step::Task(self.order_with_outage(*task))));
            steps.push(Step::Recover);
        }
        Plan { members: self.members, options: self.options, steps }
    }

    fn order_with_outage(&mut self, task: Task) -> Order {
        // These make at least three changes in a row, and the outage may hit any of them.
        let is_long =
            matches!(task, Task::RestoreTo(..) | Task::RestoreTenant(_) | Task::MoveTenant(_));
        let earlier_changes = if is_long { self.random.random_range(0..3) } else { 0 };
        let start = Duration::from_millis(self.random.random_range(START_MS));

        let cut = self.weighted(&[(Cut::Isolated, 2), (Cut::Inbound, 1), (Cut::Outbound, 1)]);
        let (one, majority) = (self.member(), self.random.random_range(0..self.members));
        let unplugged = [one, Who::Leader, Who::Majority(majority), Who::All];
        let overlap = Overlap::Outage {
            delay: start + earlier_changes * HOLD,
            cut: (self.who(), cut),
            unplugged: self.weighted(&unplugged.map(|who| (who, 1))),
            lasts: self.seconds(2, 6),
        };

        let room_percent = Some(self.random.random_range(100..=300));
        Order { task, dice: self.random.random(), overlap: Some(overlap), room_percent }
    }
}
