//! What was done to a cluster, and what its clients saw.

use std::ops::Range;
use std::time::Duration;

/// A period. All times count from one instant, which the caller chooses.
pub type Span = Range<Duration>;

/// The election timeouts that the guarantee allows for a recovery.
const RECOVERY_TIMEOUTS: u32 = 5;
/// An election, catching up and a write each wait for a few syncs in a row.
const CATCH_UP_SYNCS: u32 = 8;

/// The state of one voter's process and disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voter {
    /// It runs, and each sync takes this much longer than usual.
    Works(Duration),
    /// It runs, but its disk does not respond.
    Hung,
    /// It is paused, stopped or still starting.
    Absent,
}

/// The faults that are active at the same time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conditions {
    /// All voters. Their positions are their numbers.
    pub voters: Vec<Voter>,
    /// Pairs of voters that cannot exchange full-size messages, in one direction or both.
    pub cuts: Vec<(usize, usize)>,
    /// Whether the voters have a backlog of expensive requests. Applying it counts as catching up.
    pub is_busy: bool,
}

impl Conditions {
    /// So many voters, without any fault.
    #[must_use]
    pub fn healthy(voters: usize) -> Self {
        Self {
            voters: vec![Voter::Works(Duration::ZERO); voters],
            cuts: Vec::new(),
            is_busy: false,
        }
    }

    /// Whether the link between two voters has a fault.
    #[must_use]
    pub fn is_cut(&self, one: usize, other: usize) -> bool {
        self.cuts.contains(&(one, other)) || self.cuts.contains(&(other, one))
    }

    /// Whether both voters work, and can exchange full-size messages.
    pub(super) fn connects(&self, one: usize, other: usize) -> bool {
        let works = |n: usize| matches!(self.voters[n], Voter::Works(_));
        works(one) && works(other) && !self.is_cut(one, other)
    }

    pub(super) fn members(&self) -> Range<usize> {
        0..self.voters.len()
    }

    pub(super) fn is_majority(&self, members: &[usize]) -> bool {
        members.len() * 2 > self.voters.len()
    }

    /// Whether a majority of the voters work, and are all connected with each other.
    pub(super) fn has_healthy_majority(&self) -> bool {
        (0..1_u32 << self.voters.len()).any(|bits| {
            let subset = Vec::from_iter(self.members().filter(|n| bits & (1 << n) != 0));
            self.is_majority(&subset)
                && subset.iter().all(|one| subset.iter().all(|other| self.connects(*one, *other)))
        })
    }

    /// The delay of all disks, if they are equally fast and there is no other fault.
    pub(super) fn uniform_delay(&self) -> Option<Duration> {
        let Voter::Works(delay) = *self.voters.first()? else { return None };
        let are_equal = self.voters.iter().all(|voter| *voter == Voter::Works(delay));
        (are_equal && self.cuts.is_empty()).then_some(delay)
    }

    fn longest_delay(&self) -> Duration {
        let delay = |voter: &Voter| if let Voter::Works(it) = voter { Some(*it) } else { None };
        self.voters.iter().filter_map(delay).max().unwrap_or_default()
    }
}

/// A period with the same conditions.
#[derive(Clone, Debug)]
pub struct Phase {
    /// It ends when the next one begins.
    pub span: Span,
    /// Its faults.
    pub conditions: Conditions,
}

/// One request.
#[derive(Clone, Debug)]
pub struct Call<T> {
    /// The member that it was sent to.
    pub member: usize,
    /// From the request to the response.
    pub span: Span,
    /// `None` if it failed, or is still waiting.
    pub answer: Option<T>,
}

/// A lease that no client revokes.
#[derive(Clone, Debug)]
pub struct Lease {
    /// Its ID.
    pub id: i64,
    /// The granted TTL.
    pub ttl: Duration,
    /// The call that granted it.
    pub granted: Span,
    /// Each answer says whether the lease exists.
    pub renewals: Vec<Call<bool>>,
    /// Linearizable reads of a key that is attached to it. Each answer says whether the key exists.
    pub lookups: Vec<Call<bool>>,
}

/// How late the cluster may be, because of the clients' pace and the machine that runs it.
#[derive(Clone, Copy, Debug)]
pub struct Slack {
    /// Added to a recovery. Covers the pause between two requests, and catching up with a light load.
    pub catch_up: Duration,
    /// In a cluster without faults, the election timeouts by which a renewal or an expiry may be late.
    pub late_timeouts: f64,
}

/// For real processes.
impl Default for Slack {
    fn default() -> Self {
        Self { catch_up: Duration::from_millis(1_500), late_timeouts: 2.0 }
    }
}

/// An observation that begins with a healthy cluster. Calls are in the order in which they were sent.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The members' election timeout.
    pub election_timeout: Duration,
    /// What is added to the guarantees' deadlines.
    pub slack: Slack,
    /// In order.
    pub phases: Vec<Phase>,
    /// When the machine lacked CPU time or its real disk was slow, or a fault was being injected. These
    /// may overlap.
    pub stalls: Vec<Span>,
    /// Full-size writes.
    pub writes: Vec<Call<()>>,
    /// Requests for `/readyz`. Only a success is an answer.
    pub readiness: Vec<Call<()>>,
    /// Requests for a member's Raft term.
    pub terms: Vec<Call<u64>>,
    /// Those that are renewed, and those of dead clients.
    pub leases: Vec<Lease>,
}

impl Record {
    /// The part of `span` in which the machine was stalled.
    #[must_use]
    pub fn stalled(&self, span: &Span) -> Duration {
        let mut stalls = Vec::from_iter(self.stalls.iter().filter(|it| overlap(it, span)));
        stalls.sort_by_key(|stall| stall.start);

        let mut total = Duration::ZERO;
        let mut counted = span.start;
        for stall in stalls {
            let end = stall.end.min(span.end);
            total += end.saturating_sub(stall.start.max(counted));
            counted = counted.max(end);
        }
        total
    }

    /// The length of `span` without the stalls.
    pub(super) fn elapsed(&self, span: &Span) -> Duration {
        span.end.saturating_sub(span.start).saturating_sub(self.stalled(span))
    }

    /// How long a healthy majority may take to serve.
    pub(super) fn recovery_max(&self, conditions: &Conditions) -> Duration {
        RECOVERY_TIMEOUTS * self.election_timeout
            + self.slack.catch_up
            + CATCH_UP_SYNCS * conditions.longest_delay()
    }

    /// By how much a renewal or an expiry may be late in a cluster without faults.
    pub(super) fn lateness_max(&self) -> Duration {
        self.election_timeout.mul_f64(self.slack.late_timeouts)
    }

    /// The conditions during `span`, and the earlier ones that the cluster may still be recovering from.
    pub(super) fn affecting(&self, span: &Span) -> impl Iterator<Item = &Conditions> {
        let affects = |phase: &&Phase| {
            phase.span.start < span.end
                && self.elapsed(&(phase.span.end..span.start))
                    < self.recovery_max(&phase.conditions)
        };
        self.phases.iter().filter(affects).map(|phase| &phase.conditions)
    }

    /// Whether no fault affects `span`. The apply threads may be busy.
    pub(super) fn is_faultless(&self, span: &Span) -> bool {
        self.affecting(span).all(|it| it.uniform_delay() == Some(Duration::ZERO))
    }

    /// The periods in which a member reached a term that no other had reported. A member reports the term of the
    /// last entry that it has applied, so one that lags shows an old election late.
    pub(super) fn elections(&self) -> impl Iterator<Item = Span> {
        self.terms.iter().enumerate().filter_map(|(at, call)| {
            let mut earlier = self.terms[..at].iter().filter(|it| it.member == call.member);
            let before = earlier.rfind(|it| it.answer.is_some())?;
            let knew = |it: &Call<u64>| it.answer >= call.answer && it.span.end < call.span.start;
            let is_new = call.answer > before.answer && !self.terms.iter().any(knew);
            is_new.then_some(before.span.start..call.span.end)
        })
    }
}

pub(super) fn overlap(one: &Span, other: &Span) -> bool {
    one.start < other.end && other.start < one.end
}

/// The longest parts of `span` that contain none of these calls from start to end.
pub(super) fn gaps(span: &Span, calls: impl Iterator<Item = Span>) -> Vec<Span> {
    let mut calls = Vec::from_iter(calls.filter(|call| span.contains(&call.start)));
    calls.sort_by_key(|call| call.start);

    let (mut gaps, mut end) = (Vec::new(), span.end);
    for call in calls.into_iter().rev() {
        if call.end < end {
            gaps.push(call.start..end);
            end = call.end;
        }
    }
    gaps.push(span.start..end);
    gaps
}
