//! The steps that use Drystone's operator commands, and which of them a seed gives.

use super::{Draw, Round, Security, Source, Step, Who};
use rand::Rng as _;
use rand::seq::SliceRandom as _;
use std::time::Duration;

/// Roughly how long commands work after printing their plans, in milliseconds.
const SLOW_COMMAND_MS: u64 = 1_500;
const FAST_COMMAND_MS: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Victim {
    Command,
    /// It is restarted at once.
    Member(Who),
    /// It stays down until the command has exited.
    AbsentMember(Who),
    /// The command and all members, as in a power failure.
    Everything,
    /// Instead, another machine runs the same command at the same time.
    Nobody,
}

/// A SIGKILL in the middle of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Kill {
    pub(in crate::operator) victim: Victim,
    /// Counts from when the command prints its plan, which is right before its first change.
    pub(in crate::operator) delay: Duration,
}

/// The state of a member when it is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Condition {
    Running,
    Stopped,
    Emptied,
    /// Emptied, and its replacement gets a new peer URL.
    Moved,
}

/// The argument of `cluster drop`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Dropped {
    Oldest,
    Staged,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Recovery {
    /// Whether the survivors were down for the last writes.
    pub(in crate::operator) survivors_lag: bool,
    /// Whether the command runs on all survivors at once.
    pub(in crate::operator) runs_everywhere: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Move {
    /// Whether both clusters are backed up after the first run, which may have been interrupted.
    pub(in crate::operator) backs_up: bool,
    pub(in crate::operator) purges_source: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum TenantSource {
    History,
    Snapshot,
    Export,
}

/// Each task begins and ends with the same members, all of them healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Task {
    /// Removes a member, and starts it with `--join`. It may be killed that long after its start.
    Join(Who, Option<Duration>),
    Replace(Who, Condition, Option<Kill>),
    /// Restarts each member as soon as `member can-stop` allows it.
    RollingRestart,
    /// Stops this member and as many more as the quorum allows, and tries to take out another.
    RiskQuorum(Who),
    /// Loses a majority that excludes this member, runs `utl recover`, and brings the others back.
    LoseQuorum(Who, Condition, Recovery),
    /// To the cluster that does not serve it.
    MoveTenant(Move, Option<Kill>),
    RestoreTenant(TenantSource, Option<Kill>),
    /// Runs this verb of `tenant`, and then `tenant resume`.
    SuspendTenant(&'static str),
    /// Deletes keys, and reverts that.
    Revert(Option<Kill>),
    /// Compacts, and defragments all members.
    Defragment,
    Restore(Source, Option<Kill>),
    /// Kills `cluster restore` after that time, and leaves behind what it has staged.
    AbandonRestore(Duration),
    Rollback(Option<Kill>),
    Drop(Dropped, Option<Kill>),
    /// Gives bad sources, names and states to the commands.
    BadInput(Who),
}

const ROUNDS: [(Round, u32); 8] = [
    (Draw::tenant_round, 3),
    (Draw::upkeep_round, 1),
    (Draw::restore_round, 6),
    (Draw::replace_round, 4),
    (Draw::join_round, 1),
    (Draw::restart_round, 1),
    (Draw::quorum_loss_round, 2),
    (Draw::bad_input_round, 1),
];

fn checked(tasks: impl IntoIterator<Item = Task>) -> Vec<Step> {
    tasks.into_iter().map(Step::Task).chain([Step::Recover]).collect()
}

impl Draw {
    /// Every kind of round, in random order.
    pub(super) fn all_tasks(&mut self) -> Vec<Step> {
        let mut rounds = ROUNDS;
        rounds.shuffle(&mut self.random);
        rounds.into_iter().flat_map(|(round, _)| round(self)).collect()
    }

    /// Often none, so that faults also hit clusters with their first members and their whole history.
    pub(super) fn some_tasks(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for _ in 0..self.weighted(&[(0, 2), (1, 1), (2, 2), (3, 1)]) {
            let round = self.weighted(&ROUNDS);
            steps.extend(round(self));
        }
        steps
    }

    fn delay(&mut self, max_ms: u64) -> Duration {
        let max_ms = max_ms >> self.random.random_range(0..5_u32);
        Duration::from_millis(self.random.random_range(0..max_ms))
    }

    fn kill(&mut self, max_ms: u64, can_spare_member: bool) -> Option<Kill> {
        let member = self.member();
        let who = self.weighted(&[(member, 1), (Who::Leader, 1)]);
        let absent = u32::from(can_spare_member && self.members > 1);
        let victim = self.weighted(&[
            (None, 3),
            (Some(Victim::Command), 3),
            (Some(Victim::Member(who)), 2),
            (Some(Victim::AbsentMember(who)), 2 * absent),
            (Some(Victim::Everything), 1),
            (Some(Victim::Nobody), 2),
        ])?;
        Some(Kill { victim, delay: self.delay(max_ms) })
    }

    fn has_tenant(&self) -> bool {
        self.options.security == Security::Tenants
    }

    fn moves(&mut self, max: usize) -> Vec<Task> {
        let count = if self.has_tenant() { self.random.random_range(0..=max) } else { 0 };
        let one = |_| {
            let how = Move { backs_up: self.random.random(), purges_source: self.random.random() };
            Task::MoveTenant(how, self.kill(SLOW_COMMAND_MS / 4, true))
        };
        (0..count).map(one).collect()
    }

    fn tenant_round(&mut self) -> Vec<Step> {
        if !self.has_tenant() {
            return Vec::new();
        }
        let sources = [TenantSource::History, TenantSource::Snapshot, TenantSource::Export];
        let source = self.weighted(&sources.map(|it| (it, 1)));
        let mut tasks = self.moves(3);
        tasks.push(Task::RestoreTenant(source, self.kill(FAST_COMMAND_MS, true)));
        tasks.push(Task::SuspendTenant(self.weighted(&[("freeze", 1), ("remove", 1)])));
        tasks.shuffle(&mut self.random);
        checked(tasks)
    }

    fn upkeep_round(&mut self) -> Vec<Step> {
        checked([Task::Revert(self.kill(FAST_COMMAND_MS, true)), Task::Defragment])
    }

    /// Restores either cluster, while the tenant moves between them.
    fn restore_round(&mut self) -> Vec<Step> {
        let is_second = self.has_tenant() && self.random.random_bool(0.4);
        let members = self.members;
        self.members = if is_second { 1 } else { members };
        let tasks = self.restores();
        self.members = members;

        let mut steps = Vec::new();
        for task in tasks {
            let moves = match task {
                Task::Restore(..) => self.moves(2),
                Task::Rollback(_) => self.moves(1),
                _ => Vec::new(),
            };
            steps.extend(moves.into_iter().map(Step::Task));
            steps.push(if is_second { Step::OnSecond(task) } else { Step::Task(task) });
        }
        [steps, vec![Step::Recover]].concat()
    }

    fn restores(&mut self) -> Vec<Task> {
        let mut tasks = Vec::new();
        if self.random.random_bool(0.3) {
            tasks.push(Task::AbandonRestore(self.delay(SLOW_COMMAND_MS / 2)));
        }
        tasks.push(Task::Restore(self.source(), self.kill(SLOW_COMMAND_MS, true)));
        for _ in 0..self.weighted(&[(0, 1), (1, 3), (2, 1)]) {
            tasks.push(Task::Rollback(self.kill(FAST_COMMAND_MS, true)));
        }
        let leaves_staged = self.random.random_bool(0.3);
        if leaves_staged {
            tasks.push(Task::AbandonRestore(self.delay(SLOW_COMMAND_MS / 2)));
        }
        if self.random.random_bool(0.7) {
            let staged = (Dropped::Staged, 2 * u32::from(leaves_staged));
            let dropped = self.weighted(&[(Dropped::Oldest, 1), staged, (Dropped::All, 2)]);
            tasks.push(Task::Drop(dropped, self.kill(FAST_COMMAND_MS, true)));
        }

        tasks
    }

    fn condition(&mut self, running_weight: u32) -> Condition {
        self.weighted(&[
            (Condition::Running, running_weight),
            (Condition::Stopped, 2),
            (Condition::Emptied, 2),
            (Condition::Moved, 1),
        ])
    }

    fn replace_round(&mut self) -> Vec<Step> {
        checked([Task::Replace(self.who(), self.condition(4), self.kill(SLOW_COMMAND_MS, false))])
    }

    fn join_round(&mut self) -> Vec<Step> {
        let life = self.moment();
        checked([Task::Join(self.who(), self.random.random_bool(0.5).then_some(life))])
    }

    fn restart_round(&mut self) -> Vec<Step> {
        checked([Task::RiskQuorum(self.who()), Task::RollingRestart])
    }

    fn quorum_loss_round(&mut self) -> Vec<Step> {
        let how =
            Recovery { survivors_lag: self.random.random(), runs_everywhere: self.random.random() };
        checked([Task::LoseQuorum(self.who(), self.condition(0), how)])
    }

    fn bad_input_round(&mut self) -> Vec<Step> {
        checked([Task::BadInput(self.who())])
    }
}
