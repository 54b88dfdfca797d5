//! The steps of an operator, and which of them a seed gives.

mod diagnosis;
mod faults;
mod gray;
mod sweep;
mod tasks;

pub(super) use diagnosis::Diagnosis;
pub(super) use faults::{Fault, chaos_rounds};
pub(super) use gray::Gray;
pub(super) use sweep::HOLD;
pub(super) use tasks::{Condition, Dropped, Move, Order, Overlap, Recovery, Task, TenantSource};

use drystone_cluster::Stop;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use std::fmt;
use std::time::Duration;

/// Whom a step hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Who {
    Member(usize),
    /// Whoever leads at that moment.
    Leader,
    /// The smallest majority that begins with this member.
    Majority(usize),
    All,
}

/// What a restore is made from. Each means the moment of the last backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Snapshot,
    ArchiveByRevision,
    ArchiveByTime,
}

/// A kind of file in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum File {
    /// The newest segment of the log.
    Log,
    /// The largest `.sst` file of the store, which has values.
    LargestTable,
    Table,
    /// `CURRENT` or `MANIFEST`, which say what the store consists of.
    Catalogue,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileFault {
    Flipped,
    /// Reads of one place give EIO.
    BadSector,
    Cut,
    Missing,
}

/// A fault of one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Damage {
    pub(super) file: File,
    pub(super) fault: FileFault,
    /// Chooses among the files of that kind, and the place in the file: 0 to 99.
    pub(super) percent: u8,
    /// How the member is stopped for it, if it is.
    pub(super) stop: Option<Stop>,
}

/// What is wrong with a member's command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    PeerUrl,
    Name,
    Token,
    WalDir,
    BackupKey,
    /// The program is etcd, and the directory is Drystone's.
    Etcd,
}

/// When a directory is moved, relative to the exit of the process that uses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    BeforeExit,
    AfterExit,
}

/// One thing that is done. A member that a step stops is started again, unless the step is a `Fault`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait(Duration),
    /// In a comparison with etcd, checks which members serve.
    Probe,

    // Right actions on a cluster that works.
    MoveLeader(Who),
    ChangePeerUrl(Who),
    Replace(Who),
    RestoreAll(Source),
    /// Goes to etcd and back. The conversion is killed after that time.
    VisitEtcd(Who, Duration),
    MoveDirectory(Who, Moment),
    /// Swaps every `member` directory for a restored one, and back.
    SwapDirectories(Moment),
    CopyInTwoPasses(Who),
    /// Restores staggered snapshots of all volumes. This member's is the oldest.
    RestoreVolumeSnapshots(Who),

    // Faults of processes, addresses and disks.
    Fault(Who, Fault),
    Restart(Who, Stop),
    /// Restarts at a new IP address, while its name still resolves to the old one.
    ChangeIp(Who),
    /// The other members write more than their logs keep.
    Outrun(Who),
    /// Ends the faults of this group and the mistakes of the command line, and starts the member.
    Resume(Who),
    Damage(Who, Damage),

    // Wrong actions.
    Mistake(Who, Mistake),
    Wipe(Who),
    CopyDirectory(Who),
    /// Replaces the data directory by the copy.
    PutCopyBack(Who),
    /// Starts all other members from old copies, and this one after they have taken a request.
    ForkByCopies(Who),
    /// Replaces the data directory by one of another cluster.
    ForeignDirectory(Who),
    /// Restores so many members, from this one on, while the others run.
    RestoreSome(Who, usize, Source),
    /// Runs a restored cluster for that time, with the same archive and a short retention.
    Drill(Duration),

    /// Uses Drystone's operator commands, rightly or wrongly.
    Task(Order),
    /// The same on the second cluster, which has one member.
    OnSecond(Order),

    Gray(Gray),
    Diagnose(Diagnosis),

    /// Does what the manual says until all members serve, checks them, and takes a backup.
    Recover,
}

impl Step {
    /// Whom it hits.
    pub(super) fn who(mut self) -> Option<Who> {
        self.who_mut().copied()
    }

    pub(super) fn who_mut(&mut self) -> Option<&mut Who> {
        match self {
            Step::MoveLeader(who)
            | Step::ChangePeerUrl(who)
            | Step::Replace(who)
            | Step::VisitEtcd(who, _)
            | Step::MoveDirectory(who, _)
            | Step::CopyInTwoPasses(who)
            | Step::RestoreVolumeSnapshots(who)
            | Step::ChangeIp(who)
            | Step::Fault(who, _)
            | Step::Restart(who, _)
            | Step::Resume(who)
            | Step::Outrun(who)
            | Step::Damage(who, _)
            | Step::Mistake(who, _)
            | Step::Wipe(who)
            | Step::CopyDirectory(who)
            | Step::PutCopyBack(who)
            | Step::ForkByCopies(who)
            | Step::ForeignDirectory(who)
            | Step::RestoreSome(who, ..) => Some(who),
            _ => None,
        }
    }
}

/// Each includes the one before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Security {
    #[default]
    Open,
    Tls,
    Auth,
    /// With a tenant, and a second cluster that it can move to.
    Tenants,
}

/// Choices among the flags of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Options {
    pub(super) security: Security,
    /// Whether the first member starts alone, and the others use `--join`.
    pub(super) is_grown: bool,
    /// Whether the store has enough keys for restores and snapshots to take several steps.
    pub(super) has_ballast: bool,
    /// Whether the store has values that are far larger than the deltas that they are stored as.
    pub(super) has_similar_values: bool,
    /// Whether most commands find little free space.
    pub(super) has_tight_disks: bool,
    /// Whether the similar values fit into the quota only once.
    pub(super) has_tight_quota: bool,
    pub(super) has_compactor: bool,
    pub(super) reuses_lease_ids: bool,
    pub(super) has_short_log: bool,
    pub(super) scans: bool,
    pub(super) checks_hashes: bool,
    pub(super) auto_join: bool,
    pub(super) no_auto_repair: bool,
    pub(super) has_archive: bool,
    /// Whether the archive gets batches and images a hundred times as fast as usual.
    pub(super) has_old_archive: bool,
    pub(super) has_key: bool,
    /// Whether peer URLs have names, which [`Step::ChangeIp`] needs.
    pub(super) has_host_names: bool,
    /// Whether syncs are intercepted, which [`Fault::SlowDisk`] needs.
    pub(super) has_slow_disks: bool,
    /// Whether each command gets all its flags, and meets an [`Overlap::Outage`] on tight disks.
    pub(super) is_sweep: bool,
}

impl Options {
    /// Without the features that etcd lacks.
    pub(super) fn for_etcd(self) -> Options {
        Options {
            scans: false,
            auto_join: false,
            no_auto_repair: false,
            has_archive: false,
            ..self.without_commands()
        }
    }

    pub(super) fn without_commands(self) -> Options {
        let security = self.security.min(Security::Auth);
        Options {
            security,
            is_grown: false,
            has_similar_values: false,
            has_compactor: false,
            ..self
        }
    }

    /// The name of each feature that commands should meet, and whether it is on.
    pub(super) fn features(self) -> [(&'static str, bool); 10] {
        [
            ("tenants", self.security == Security::Tenants),
            ("many keys", self.has_ballast),
            ("similar values", self.has_similar_values),
            ("a tight quota", self.has_similar_values && self.has_tight_quota),
            ("a compactor", self.has_compactor),
            ("reused lease IDs", self.reuses_lease_ids),
            ("a short log", self.has_short_log),
            ("auto-join", self.auto_join),
            ("an archive", self.has_archive),
            ("an old archive", self.has_archive && self.has_old_archive),
        ]
    }
}

/// Which steps a plan has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Selection {
    /// Up to three rounds of commands, and then the seed's faults. Every fourth seed instead runs each
    /// command with all its flags, under a partition, a power cut and tight disks.
    All,
    /// One round of each kind with Drystone's operator commands. Every fourth seed is as in `all`.
    Commands,
    /// etcd's procedures, mistakes and faults.
    Faults,
    /// Combined faults of disks, links and processes, with deadlines for writes and leases. `all` does not
    /// include these.
    Gray,
    /// One fault at a time, which `cluster status` must name. `all` does not include these.
    Diagnosis,
}

/// A new cluster, and what is done to it. [`fmt::Display`] prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub(super) members: usize,
    pub(super) options: Options,
    pub(super) steps: Vec<Step>,
}

impl Plan {
    /// The plan of a seed. Commands have their own random numbers, so they do not change its faults.
    pub fn select(seed: u64, selection: Selection) -> Plan {
        let Plan { mut members, mut options, steps } = Plan::draw(seed);
        let random = StdRng::seed_from_u64(!seed);
        let mut draw = Draw { random, members, options };
        if !matches!(selection, Selection::Gray | Selection::Diagnosis) {
            draw.collisions(&mut options);
        }
        let steps = match selection {
            Selection::All | Selection::Commands if sweep::is_due(seed) => return draw.sweep(seed),
            Selection::All => [draw.some_tasks(), steps].concat(),
            Selection::Commands => {
                options.has_slow_disks = false;
                options.has_archive |= draw.random.random_bool(0.5);
                options.security = draw.weighted(&[(options.security, 1), (Security::Tenants, 1)]);
                // Only then can a loss of quorum leave two survivors.
                members = draw.weighted(&[(members, 3), (5, 1)]);
                (draw.members, draw.options) = (members, options);
                draw.all_tasks()
            }
            Selection::Faults => steps,
            Selection::Gray => return draw.gray_plan(),
            Selection::Diagnosis => return draw.diagnosis_plan(seed),
        };
        Plan { members, options, steps }
    }

    /// Up to two right actions, then one or two rounds of trouble.
    fn draw(seed: u64) -> Plan {
        let mut draw =
            Draw { random: StdRng::seed_from_u64(seed), members: 0, options: Options::default() };
        draw.members = draw.weighted(&[(1, 1), (3, 10), (5, 1)]);
        let mut options = draw.options();
        draw.options = options;
        let mut steps = Vec::new();
        for _ in 0..draw.weighted(&[(0, 1), (1, 2), (2, 2)]) {
            let action = draw.right_action();
            steps.extend([action, Step::Recover]);
            // What is special about a member shows most when it leads.
            steps.extend(
                action.who().filter(|_| draw.random.random_bool(0.7)).map(Step::MoveLeader),
            );
        }
        for _ in 0..draw.random.random_range(1..=2) {
            let rounds: [(Round, u32); 5] = [
                (Draw::chaos_round, 3),
                (Draw::lag_round, 2),
                (Draw::harmful_round, 5),
                (Draw::slow_round, 2),
                (Draw::address_round, 1),
            ];
            let round = draw.weighted(&rounds);
            steps.extend(round(&mut draw));
            steps.push(Step::Recover);
        }

        // Otherwise the log drops no segment between the passes.
        options.has_short_log |=
            steps.iter().any(|step| matches!(step, Step::CopyInTwoPasses(_) | Step::Outrun(_)));
        if steps.iter().any(|step| matches!(step, Step::VisitEtcd(..))) {
            options.security = options.security.min(Security::Auth);
        }
        options.has_host_names = steps.iter().any(|step| matches!(step, Step::ChangeIp(_)));
        options.has_slow_disks =
            steps.iter().any(|step| matches!(step, Step::Fault(_, Fault::SlowDisk(_))));
        Plan { members: draw.members, options, steps }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} member(s), {:?}", self.members, self.options)?;
        self.steps.iter().try_for_each(|step| writeln!(f, "  {step:?}"))
    }
}

type Round = fn(&mut Draw) -> Vec<Step>;

struct Draw {
    random: StdRng,
    members: usize,
    options: Options,
}

impl Draw {
    fn weighted<T: Clone>(&mut self, choices: &[(T, u32)]) -> T {
        let chosen = choices.choose_weighted(&mut self.random, |(_, weight)| *weight);
        chosen.expect("there are choices with weights").0.clone()
    }

    fn options(&mut self) -> Options {
        Options {
            has_short_log: self.random.random_bool(0.5),
            scans: self.random.random_bool(0.7),
            checks_hashes: self.random.random_bool(0.4),
            auto_join: self.random.random_bool(0.25),
            no_auto_repair: self.random.random_bool(0.1),
            has_archive: self.random.random_bool(0.3),
            has_key: self.random.random_bool(0.5),
            security: self.weighted(&[
                (Security::Open, 3),
                (Security::Tls, 1),
                (Security::Auth, 1),
                (Security::Tenants, 5),
            ]),
            is_grown: self.random.random_bool(0.5),
            has_ballast: self.random.random_bool(0.3),
            ..Options::default()
        }
    }

    /// The options under which commands are likely to collide with the data or the clients.
    fn collisions(&mut self, options: &mut Options) {
        options.has_similar_values = self.random.random_bool(0.4);
        // Deltas matter most where the whole values do not fit.
        options.has_tight_disks = options.has_similar_values || self.random.random_bool(0.4);
        options.has_old_archive = !options.has_similar_values && self.random.random_bool(0.3);
        options.has_tight_quota = self.random.random();
        options.has_compactor = self.random.random_bool(0.75);
        options.reuses_lease_ids = self.random.random_bool(0.75);
        self.options = *options;
    }

    fn member(&mut self) -> Who {
        Who::Member(self.random.random_range(0..self.members))
    }

    fn who(&mut self) -> Who {
        let member = self.member();
        self.weighted(&[(member, 4), (Who::Leader, 1)])
    }

    fn stop(&mut self) -> Stop {
        self.weighted(&[(Stop::Terminate, 1), (Stop::Kill, 1)])
    }

    fn source(&mut self) -> Source {
        let sources = [Source::Snapshot, Source::ArchiveByRevision, Source::ArchiveByTime];
        self.weighted(&sources.map(|source| (source, 1)))
    }

    fn seconds(&mut self, min: u64, max: u64) -> Duration {
        Duration::from_millis(self.random.random_range(min * 1_000..max * 1_000))
    }

    /// Spreads kills over work that takes 20 ms on one machine and seconds on another.
    fn moment(&mut self) -> Duration {
        let max = 32 << self.random.random_range(0..8);
        Duration::from_millis(self.random.random_range(0..max))
    }

    fn right_action(&mut self) -> Step {
        let who = self.member();
        let moment = self.weighted(&[(Moment::BeforeExit, 3), (Moment::AfterExit, 1)]);
        let choices = [
            (Step::MoveDirectory(who, moment), 2),
            (Step::SwapDirectories(moment), 3),
            (Step::CopyInTwoPasses(who), 2),
            (Step::RestoreVolumeSnapshots(who), 2),
            (Step::ChangePeerUrl(who), 4),
            (Step::Replace(who), 1),
            (Step::RestoreAll(self.source()), 2),
            (Step::VisitEtcd(who, self.moment()), 1),
        ];
        self.weighted(&choices)
    }

    /// Faults that make things harder, then harm to the data of one or two members.
    fn harmful_round(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for _ in 0..self.weighted(&[(0, 2), (1, 3), (2, 1)]) {
            steps.extend([self.disturbance(), Step::Wait(self.seconds(1, 5)), Step::Probe]);
        }
        for _ in 0..self.weighted(&[(1, 3), (2, 1)]) {
            steps.extend(self.harm());
            if self.random.random_bool(0.3) {
                steps.extend([Step::Wait(self.moment()), self.disturbance()]);
            }
            steps.extend([Step::Wait(self.seconds(6, 12)), Step::Probe]);
        }
        steps
    }

    /// All members as often as a random subset, in random order.
    fn some_members(&mut self) -> Vec<Who> {
        let mut members: Vec<Who> = (0..self.members).map(Who::Member).collect();
        members.shuffle(&mut self.random);
        if self.random.random_bool(0.5) {
            members.truncate(self.random.random_range(1..self.members.max(2)));
        }
        members
    }

    /// Syncs take somewhat less or more than an election timeout. Another fault may follow.
    fn slow_round(&mut self) -> Vec<Step> {
        let delay =
            Duration::from_millis(self.weighted(&[(300, 1), (700, 1), (1_300, 4), (2_000, 1)]));
        let mut steps: Vec<Step> = self
            .some_members()
            .into_iter()
            .map(|who| Step::Fault(who, Fault::SlowDisk(delay)))
            .collect();
        steps.extend([Step::Wait(self.seconds(3, 6)), Step::Probe]);
        if self.random.random_bool(0.5) {
            steps.extend([self.disturbance(), Step::Wait(self.seconds(1, 5)), Step::Probe]);
        }
        steps
    }

    /// A member falls so far behind that it needs a snapshot.
    fn lag_round(&mut self) -> Vec<Step> {
        let who = self.member();
        let stop = Fault::Stop(self.stop());
        let fault = self.weighted(&[(Fault::Pause, 3), (Fault::HungDisk, 1), (stop, 1)]);
        let [before, after] = [self.seconds(5, 15), self.seconds(1, 5)].map(Step::Wait);
        vec![
            Step::Fault(who, fault),
            before,
            Step::Outrun(who),
            Step::Resume(who),
            after,
            Step::Probe,
        ]
    }

    /// A rolling restart of pods. A DNS cache may keep a pod's old address while the next one restarts.
    fn address_round(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for who in self.some_members() {
            steps.extend([Step::ChangeIp(who), Step::Wait(self.seconds(1, 5)), Step::Probe]);
            if self.random.random_bool(0.5) {
                steps.extend([Step::Resume(who), Step::Probe]);
            }
        }
        steps
    }

    fn disturbance(&mut self) -> Step {
        let who = self.who();
        let archive = u32::from(self.options.has_archive);
        let mistakes = [
            (Mistake::PeerUrl, 1),
            (Mistake::Name, 1),
            (Mistake::Token, 1),
            (Mistake::WalDir, 1),
            (Mistake::BackupKey, 2 * archive),
            (Mistake::Etcd, 1),
        ];
        let choices = [
            (Step::MoveLeader(who), 2),
            (Step::Fault(who, Fault::Stop(self.stop())), 2),
            (Step::Restart(who, Stop::Kill), 3),
            (Step::Restart(Who::All, Stop::Kill), 1),
            (Step::Fault(who, Fault::Pause), 1),
            (Step::Fault(who, Fault::HungDisk), 5),
            (Step::Fault(who, Fault::FullDisk(self.weighted(&[(0, 1), (8, 2), (40, 1)]))), 5),
            (Step::Resume(who), 1),
            (Step::Mistake(who, self.weighted(&mistakes)), 3),
            (Step::Drill(self.seconds(4, 10)), 3 * archive),
        ];
        self.weighted(&choices)
    }

    fn harm(&mut self) -> Vec<Step> {
        let who = self.who();
        let member = self.member();
        let age = Step::Wait(self.seconds(1, 8));
        let restored = self.random.random_range(1..self.members.max(2));
        let others = u32::from(self.members > 1);
        let choices = [
            (vec![Step::Damage(who, self.damage())], 14),
            (vec![Step::Wipe(who)], others),
            (vec![Step::CopyDirectory(member), age, Step::PutCopyBack(member)], others),
            (vec![Step::ForkByCopies(who)], others),
            (vec![Step::ForeignDirectory(who)], others),
            (vec![Step::RestoreSome(who, restored, self.source())], 4 * others),
        ];
        self.weighted(&choices)
    }

    fn damage(&mut self) -> Damage {
        let file = self.weighted(&[
            (File::Log, 3),
            (File::LargestTable, 4),
            (File::Table, 1),
            (File::Catalogue, 2),
            (File::Other, 1),
        ]);
        // Large files mostly get bad places, small ones get lost.
        let (place, loss) =
            if matches!(file, File::Catalogue | File::Other) { (1, 2) } else { (3, 1) };
        let fault = self.weighted(&[
            (FileFault::Flipped, 2 * place),
            (FileFault::BadSector, place),
            (FileFault::Cut, loss),
            (FileFault::Missing, 2 * loss),
        ]);
        let stop = self.stop();
        let is_stopped = matches!(fault, FileFault::Cut | FileFault::Missing)
            && file != File::Table
            || self.random.random_bool(0.4);
        let percent = self.random.random_range(0..100);
        Damage { file, fault, percent, stop: is_stopped.then_some(stop) }
    }
}

#[cfg(test)]
mod tests;
