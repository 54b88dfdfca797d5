//! The steps that use Drystone's operator commands, and which of them a seed gives.

use super::{Draw, Fault, Round, Security, Source, Step, Who};
use crate::operator::network::Cut;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use std::iter::repeat_n;
use std::time::Duration;

/// Roughly how long commands work after printing their plans, in milliseconds.
const SLOW_COMMAND_MS: u64 = 1_500;
const FAST_COMMAND_MS: u64 = 100;

/// What happens while a command runs. A `delay` counts from when the command prints its plan, which is right
/// before its first change. A fault without a delay begins before the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Overlap {
    /// Another machine runs the same command at the same time.
    Twice,
    /// The command gets a SIGKILL.
    Abort { delay: Duration },
    /// It ends when the command exits, or else after `lasts`.
    Fault { delay: Option<Duration>, who: Who, fault: Fault, lasts: Duration, aborts: bool },
    /// A partition that ends in the same way, with a brief power cut soon after it begins. Until then, syncs are so
    /// slow that even a fast command is still waiting for its change.
    Outage { delay: Duration, cut: (Who, Cut), unplugged: Who, lasts: Duration },
}

impl Overlap {
    pub(in crate::operator) const TIGHT_DISKS: &str = "tight disks";
    /// What every flag must meet in a campaign.
    pub(in crate::operator) const REQUIRED: [&str; 3] =
        ["partitions", "power cuts", Self::TIGHT_DISKS];
    /// What else a command can meet, apart from features.
    pub(in crate::operator) const OTHERS: [&str; 8] = [
        "full disks",
        "hung disks",
        "read-only disks",
        "failed syncs",
        "kills",
        "pauses",
        "aborts",
        "second runs",
    ];
}

/// A task, and the circumstances of its main command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Order {
    pub(in crate::operator) task: Task,
    /// The seed of its flags, names and values.
    pub(in crate::operator) dice: u32,
    pub(in crate::operator) overlap: Option<Overlap>,
    /// Makes the disks tight: their free space is this share of the store's size, plus a reserve.
    pub(in crate::operator) room_percent: Option<u64>,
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
    Replace(Who, Condition),
    /// Restarts each member as soon as `member can-stop` allows it.
    RollingRestart,
    /// Stops this member and as many more as the quorum allows, and tries to take out another.
    RiskQuorum(Who),
    /// Loses a majority that excludes this member, runs `utl recover`, and brings the others back.
    LoseQuorum(Who, Condition, Recovery),
    /// To the cluster that does not serve it.
    MoveTenant(Move),
    RestoreTenant(TenantSource),
    /// Runs this verb of `tenant`, and then `tenant resume`.
    SuspendTenant(&'static str),
    /// Deletes keys, and reverts that.
    Revert,
    /// Compacts, and defragments all members.
    Defragment,
    /// Gives the name or the prefix of a tenant to a new one.
    ReplaceTenant,
    /// Changes users and quotas.
    ChangeAccounts,
    Restore(Source),
    /// Restores from the archive, and names the point with this flag.
    RestoreTo(Source, &'static str),
    /// Restores the snapshot that the run began with.
    RestoreFirst,
    /// Kills `cluster restore`, and leaves behind what it has staged.
    AbandonRestore,
    Rollback,
    Drop(Dropped),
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

impl Draw {
    /// Every kind of round, in random order.
    pub(super) fn all_tasks(&mut self) -> Vec<Step> {
        // Most collisions need a restore, so there are two such rounds.
        let mut rounds = ROUNDS.to_vec();
        rounds.push((Draw::restore_round, 1));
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

    fn checked(&mut self, tasks: impl IntoIterator<Item = Task>) -> Vec<Step> {
        tasks.into_iter().map(|it| Step::Task(self.order(it))).chain([Step::Recover]).collect()
    }

    fn order(&mut self, task: Task) -> Order {
        let overlap = match task {
            Task::Join(..) | Task::RollingRestart | Task::RiskQuorum(_) | Task::BadInput(_) => None,
            Task::AbandonRestore => Some(Overlap::Abort { delay: self.delay(SLOW_COMMAND_MS / 2) }),
            Task::LoseQuorum(.., how) if how.runs_everywhere => None,
            Task::LoseQuorum(..) => {
                self.overlap(SLOW_COMMAND_MS).filter(|it| *it != Overlap::Twice)
            }
            Task::Replace(..) | Task::Restore(_) | Task::RestoreFirst => {
                self.overlap(SLOW_COMMAND_MS)
            }
            Task::MoveTenant(_) => self.overlap(SLOW_COMMAND_MS / 4),
            _ => self.overlap(FAST_COMMAND_MS),
        };

        let is_tight = self.options.has_tight_disks && self.random.random_bool(0.8);
        let room_percent = is_tight.then(|| self.random.random_range(100..=300));
        Order { task, dice: self.random.random(), overlap, room_percent }
    }

    fn overlap(&mut self, max_ms: u64) -> Option<Overlap> {
        let delay = self.delay(max_ms);
        let (who, fault) = self.fault();
        let long = self.seconds(1, 12);
        let lasts = self.weighted(&[(long, 3), (Duration::ZERO, 1)]);
        let aborts = self.random.random_bool(0.2);

        // A fast command is often over before a fault can be injected.
        let is_first = self.random.random_bool(if max_ms > FAST_COMMAND_MS { 0.2 } else { 0.5 });
        let fault =
            Overlap::Fault { delay: (!is_first).then_some(delay), who, fault, lasts, aborts };
        self.weighted(&[
            (None, 3),
            (Some(Overlap::Twice), 1),
            (Some(Overlap::Abort { delay }), 2),
            (Some(fault), 8),
        ])
    }

    fn has_tenant(&self) -> bool {
        self.options.security == Security::Tenants
    }

    fn moves(&mut self, max: usize) -> Vec<Task> {
        let count = if self.has_tenant() { self.random.random_range(0..=max) } else { 0 };
        let one = |_| {
            let how = Move { backs_up: self.random.random(), purges_source: self.random.random() };
            Task::MoveTenant(how)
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
        tasks.push(Task::RestoreTenant(source));
        tasks.push(Task::SuspendTenant(self.weighted(&[("freeze", 1), ("remove", 1)])));
        tasks.shuffle(&mut self.random);
        self.checked(tasks)
    }

    fn upkeep_round(&mut self) -> Vec<Step> {
        self.checked([Task::Revert, Task::Defragment])
    }

    /// Restores either cluster, while the tenant moves between them.
    fn restore_round(&mut self) -> Vec<Step> {
        let is_second = self.has_tenant() && self.random.random_bool(0.4);
        let members = self.members;

        let mut steps = Vec::new();
        for task in self.restores() {
            let moves = match task {
                Task::Restore(_) | Task::RestoreFirst => self.moves(2),
                Task::Rollback => self.moves(1),
                _ => Vec::new(),
            };
            steps.extend(moves.into_iter().map(|it| Step::Task(self.order(it))));

            self.members = if is_second { 1 } else { members };
            let order = self.order(task);
            self.members = members;
            steps.push(if is_second { Step::OnSecond(order) } else { Step::Task(order) });
        }
        [steps, vec![Step::Recover]].concat()
    }

    fn restores(&mut self) -> Vec<Task> {
        let mut tasks = Vec::new();
        if self.has_tenant() {
            tasks.extend(repeat_n(Task::ReplaceTenant, self.random.random_range(1..=2)));
            tasks.push(Task::ChangeAccounts);
        }
        if self.random.random_bool(0.3) {
            tasks.push(Task::AbandonRestore);
        }
        let source = self.source();
        tasks.push(self.weighted(&[(Task::Restore(source), 1), (Task::RestoreFirst, 1)]));
        for _ in 0..self.weighted(&[(0, 1), (1, 3), (2, 1)]) {
            tasks.push(Task::Rollback);
        }
        let leaves_staged = self.random.random_bool(0.3);
        if leaves_staged {
            tasks.push(Task::AbandonRestore);
        }
        if self.random.random_bool(0.7) {
            let staged = (Dropped::Staged, 2 * u32::from(leaves_staged));
            let dropped = self.weighted(&[(Dropped::Oldest, 1), staged, (Dropped::All, 2)]);
            tasks.push(Task::Drop(dropped));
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
        let task = Task::Replace(self.who(), self.condition(4));
        self.checked([task])
    }

    fn join_round(&mut self) -> Vec<Step> {
        let life = self.moment();
        let task = Task::Join(self.who(), self.random.random_bool(0.5).then_some(life));
        self.checked([task])
    }

    fn restart_round(&mut self) -> Vec<Step> {
        let who = self.who();
        self.checked([Task::RiskQuorum(who), Task::RollingRestart])
    }

    fn quorum_loss_round(&mut self) -> Vec<Step> {
        let runs_everywhere = self.members > 3 && self.random.random();
        let how = Recovery { survivors_lag: self.random.random(), runs_everywhere };
        let task = Task::LoseQuorum(self.who(), self.condition(0), how);
        self.checked([task])
    }

    fn bad_input_round(&mut self) -> Vec<Step> {
        let who = self.who();
        self.checked([Task::BadInput(who)])
    }
}
