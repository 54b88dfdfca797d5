//! What must hold, whatever the operator does.

use std::fmt;

/// It is the context of the error that shows it broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Property {
    RightAnswers,
    LastCopy,
    Quorum,
    RightRestore,
    RepairEnds,
    ManualWorks,
    Guards,
    Availability,
    Liveness,
    Diagnosis,
}

impl Property {
    /// Names this property in an error, unless the error names one already.
    pub(super) fn broken_by(self, error: anyhow::Error) -> anyhow::Error {
        if error.is::<Property>() { error } else { error.context(self) }
    }
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Property::RightAnswers => "no member gives a wrong answer",
            Property::LastCopy => "the last good copy is never destroyed",
            Property::Quorum => "nothing that members do by themselves ends a quorum",
            Property::RightRestore => "every restore is right or refused",
            Property::RepairEnds => "a damaged minority repairs itself",
            Property::ManualWorks => "the manual leads to a working cluster",
            Property::Guards => "unsafe commands are refused, and dry runs change nothing",
            Property::Availability => "Drystone serves wherever etcd does",
            Property::Liveness => "a healthy majority serves, and keeps its leases",
            Property::Diagnosis => "the cluster says what is wrong with it",
        };
        write!(f, "broken is \"{text}\"")
    }
}
