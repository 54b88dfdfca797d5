//! Plans that hold one fault at a time, and ask the cluster what is wrong with it.

use super::{Draw, Fault, Options, Plan, Step, Who};
use crate::operator::network::Cut;
use rand::seq::SliceRandom as _;
use std::time::Duration;

const ROUNDS: usize = 4;
const HOLD: Duration = Duration::from_secs(30);

/// What `cluster status` should find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Diagnosis {
    Nothing,
    /// Also while clients write as fast as the cluster can.
    NothingAtSaturation,
    /// This fault of this member.
    Fault(usize, Fault),
}

/// Every kind of fault. Those of a single link concern `peer`.
fn kinds(peer: usize) -> [Fault; 16] {
    [
        Fault::HungDisk,
        Fault::Cut(Cut::Isolated),
        Fault::SlowDisk(Duration::from_millis(400)),
        Fault::KILL,
        Fault::Cut(Cut::LargePackets(peer)),
        Fault::FullDisk(0),
        Fault::Cut(Cut::Between(peer)),
        Fault::Pause,
        Fault::Cut(Cut::Inbound),
        Fault::ReadOnlyDisk,
        Fault::Cut(Cut::Clients),
        Fault::PowerCut,
        Fault::Cut(Cut::Outbound),
        Fault::Cut(Cut::Refused(peer)),
        Fault::Cut(Cut::Lossy(5)),
        Fault::FailedSync,
    ]
}

impl Draw {
    /// Four consecutive seeds have every kind of fault.
    pub(super) fn diagnosis_plan(mut self, seed: u64) -> Plan {
        self.members = self.weighted(&[(3, 2), (5, 1)]);
        let mut steps = vec![Step::Diagnose(Diagnosis::NothingAtSaturation)];
        let first = usize::try_from(seed % 64).unwrap_or(0) * ROUNDS;
        for kind in first..first + ROUNDS {
            let mut members = Vec::from_iter(0..self.members);
            members.shuffle(&mut self.random);
            let (victim, kinds) = (members[0], kinds(members[1]));
            let fault = kinds[kind % kinds.len()];

            let leader = self.weighted(&[(victim, 1), (members[1], 1), (members[2], 1)]);
            steps.extend([
                Step::MoveLeader(Who::Member(leader)),
                Step::Fault(Who::Member(victim), fault),
                Step::Wait(HOLD),
                Step::Diagnose(Diagnosis::Fault(victim, fault)),
                Step::Resume(Who::All),
                Step::Recover,
                Step::Diagnose(Diagnosis::Nothing),
            ]);
        }

        let options = Options { has_slow_disks: true, ..Options::default() };
        Plan { members: self.members, options, steps }
    }
}
