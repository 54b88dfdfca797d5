//! The faults of processes, links and disks, and the rounds in which several of them overlap.

use super::{Draw, Options, Step, Who};
use crate::operator::network::Cut;
use drystone_cluster::Stop;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use std::time::Duration;

/// A fault that leaves a member's synced data intact. It lasts until [`Step::Resume`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Fault {
    Stop(Stop),
    Pause,
    Cut(Cut),
    /// Loses whatever was not synced.
    PowerCut,
    /// The next sync of each thread fails, after which the member must exit.
    FailedSync,
    /// Delays every sync.
    SlowDisk(Duration),
    HungDisk,
    /// Leaves so many MiB free.
    FullDisk(u64),
    ReadOnlyDisk,
}

impl Fault {
    pub(in crate::operator) const KILL: Fault = Fault::Stop(Stop::Kill);

    pub(in crate::operator) fn name(self) -> &'static str {
        match self {
            Fault::Stop(Stop::Kill) => "kills",
            Fault::Stop(_) => "stops",
            Fault::Pause => "pauses",
            Fault::Cut(_) => "partitions",
            Fault::PowerCut => "power cuts",
            Fault::FailedSync => "failed syncs",
            Fault::SlowDisk(_) => "slow disks",
            Fault::HungDisk => "hung disks",
            Fault::FullDisk(_) => "full disks",
            Fault::ReadOnlyDisk => "read-only disks",
        }
    }

    /// Whether the disk stops working, so that its member may exit.
    pub(in crate::operator) fn may_stop_member(self) -> bool {
        matches!(
            self,
            Fault::FailedSync | Fault::HungDisk | Fault::FullDisk(_) | Fault::ReadOnlyDisk
        )
    }
}

/// The endless rounds of `chaos`.
pub(in crate::operator) fn chaos_rounds(
    seed: u64,
    members: usize,
) -> impl Iterator<Item = Vec<Step>> {
    let random = StdRng::seed_from_u64(seed);
    let mut draw = Draw { random, members, options: Options::default() };
    std::iter::repeat_with(move || draw.chaos_round())
}

impl Draw {
    /// Up to three faults, which begin one after the other.
    pub(super) fn chaos_round(&mut self) -> Vec<Step> {
        let mut steps = vec![Step::Wait(self.seconds(1, 3))];
        for _ in 0..self.weighted(&[(1, 2), (2, 2), (3, 1)]) {
            let (who, fault) = self.fault();
            let delay = Duration::from_millis(self.random.random_range(200..2_000));
            let (who, fault) = self.weighted(&[
                ((who, fault), 18),
                ((Who::Leader, Fault::Cut(Cut::Clients)), 1),
                ((who, Fault::SlowDisk(delay)), 1),
            ]);
            steps.push(Step::Fault(who, fault));

            // The pages of a failed sync may still be lost afterward.
            if fault == Fault::FailedSync && self.random.random() {
                steps.push(Step::Fault(Who::All, Fault::PowerCut));
            }
            steps.push(Step::Wait(self.moment() + self.seconds(0, 6)));
            if self.random.random_bool(0.3) {
                steps.push(Step::Resume(self.member()));
            }
        }
        steps.push(Step::Resume(Who::All));
        steps
    }

    /// A fault that may also overlap a command.
    pub(super) fn fault(&mut self) -> (Who, Fault) {
        let (member, first) = (self.member(), self.random.random_range(0..self.members));
        let one = self.weighted(&[(member, 1), (Who::Leader, 1)]);
        let some = self.weighted(&[(one, 4), (Who::Majority(first), 1), (Who::All, 2)]);

        let percent = self.random.random_range(5..=50);
        let cut = self.weighted(&[
            (Cut::Isolated, 3),
            (Cut::Inbound, 1),
            (Cut::Outbound, 1),
            (Cut::Between(first), 1),
            (Cut::Lossy(percent), 1),
        ]);

        self.weighted(&[
            ((some, Fault::KILL), 4),
            ((some, Fault::Pause), 2),
            ((one, Fault::Cut(cut)), 6 * u32::from(self.members > 1)),
            ((some, Fault::PowerCut), 5),
            ((one, Fault::FailedSync), 1),
            ((one, Fault::HungDisk), 1),
            ((some, Fault::FullDisk(0)), 2),
            ((one, Fault::ReadOnlyDisk), 1),
        ])
    }
}
