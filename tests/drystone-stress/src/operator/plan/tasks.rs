//! The steps that use Drystone's operator commands, and which of them a seed gives.

use super::{Draw, Round, Source, Step, Who};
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
    LoseQuorum(Who, Condition),
    /// Gives the lock a new holder, so that earlier states have the wrong one.
    PassLock,
    Restore(Source, Option<Kill>),
    /// Kills `cluster restore` after that time, and leaves behind what it has staged.
    AbandonRestore(Duration),
    Rollback(Option<Kill>),
    Drop(Dropped, Option<Kill>),
    /// Gives bad sources, names and states to the commands.
    BadInput(Who),
}

const ROUNDS: [(Round, u32); 6] = [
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
        ])?;
        Some(Kill { victim, delay: self.delay(max_ms) })
    }

    fn restore_round(&mut self) -> Vec<Step> {
        let mut tasks = vec![Task::PassLock];
        if self.random.random_bool(0.3) {
            tasks.push(Task::AbandonRestore(self.delay(SLOW_COMMAND_MS / 2)));
        }
        tasks.push(Task::Restore(self.source(), self.kill(SLOW_COMMAND_MS, true)));
        for _ in 0..self.weighted(&[(0, 1), (1, 3), (2, 1)]) {
            tasks.extend([Task::PassLock, Task::Rollback(self.kill(FAST_COMMAND_MS, true))]);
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

        // The first check takes a backup in which the lock has an earlier holder.
        [checked([Task::PassLock]), checked(tasks)].concat()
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
        checked([Task::LoseQuorum(self.who(), self.condition(0))])
    }

    fn bad_input_round(&mut self) -> Vec<Step> {
        checked([Task::BadInput(self.who())])
    }
}
