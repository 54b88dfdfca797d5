//! A healthy majority serves, a healthy cluster keeps its leader, and readiness tells the truth.

use super::Findings;
use super::record::{Call, Phase, Record, Span, gaps};
use std::time::Duration;

const MAJORITY_SERVES: &str = "majority-serves";
const LEADER_STAYS: &str = "leader-stays";
const READY_SERVES: &str = "ready-serves";

/// A member that cannot write may pass a check now and then, for example after it has reconnected.
const READY_IN_A_ROW: usize = 4;

pub(super) fn check(record: &Record, findings: &mut Findings) {
    for phase in &record.phases {
        if record.elapsed(&phase.span) <= record.recovery_max(&phase.conditions) {
            continue;
        }

        // A new leader must apply the backlog before it can renew leases, and that is catching up.
        let may_be_catching_up = phase.conditions.is_busy && !record.is_faultless(&phase.span);
        if phase.conditions.has_healthy_majority() && !may_be_catching_up {
            majority_serves(record, phase, findings);
        }
        if !phase.conditions.is_busy {
            ready_serves(record, phase, findings);
        }
        if needs_no_election(record, &phase.span) {
            findings.count(LEADER_STAYS);
        }
    }
    leader_stays(record, findings);
}

/// The parts of a phase in which, for too long, none of these calls was both sent to a member and answered.
fn outages<'a, T: 'a>(
    record: &Record,
    phase: &Phase,
    member: usize,
    calls: impl IntoIterator<Item = &'a Call<T>>,
) -> Vec<Span> {
    let answered = calls.into_iter().filter(|it| it.member == member && it.answer.is_some());
    let mut outages = gaps(&phase.span, answered.map(|it| it.span.clone()));
    outages.retain(|gap| record.elapsed(gap) > record.recovery_max(&phase.conditions));
    outages
}

/// In a partial partition, several majorities overlap, and any of them may have the leader. So one voter
/// must be connected with a majority, and all voters that it is connected with must serve.
fn majority_serves(record: &Record, phase: &Phase, findings: &mut Findings) {
    let conditions = &phase.conditions;
    let mut failures = Vec::new();
    for n in conditions.members() {
        let renewals = record.leases.iter().flat_map(|lease| &lease.renewals);
        failures.extend(outages(record, phase, n, renewals).pop().map(|it| (n, "renewal", it)));
        if !conditions.is_busy {
            let outage = outages(record, phase, n, &record.writes).pop();
            failures.extend(outage.map(|it| (n, "write", it)));
        }
    }

    let leads_well = |leader: usize| {
        let voters =
            Vec::from_iter(conditions.members().filter(|n| conditions.connects(leader, *n)));
        conditions.is_majority(&voters) && failures.iter().all(|(n, ..)| !voters.contains(n))
    };
    findings.count(MAJORITY_SERVES);
    if !conditions.members().any(leads_well) {
        let describe = |(n, what, span)| format!("no {what} through member {n} in {span:.1?}");
        let failures = Vec::from_iter(failures.into_iter().map(describe)).join(", ");
        findings.add(MAJORITY_SERVES, format_args!("{failures}, under {conditions:?}"));
    }
}

fn ready_serves(record: &Record, phase: &Phase, findings: &mut Findings) {
    for n in phase.conditions.members() {
        for outage in outages(record, phase, n, &record.writes) {
            let is_late = |call: &&Call<()>| {
                let waited = record.elapsed(&(outage.start..call.span.start));
                waited > record.recovery_max(&phase.conditions) && call.span.end < outage.end
            };
            let checks = record.readiness.iter().filter(|it| it.member == n).filter(is_late);
            let checks = Vec::from_iter(checks);
            if checks.len() < READY_IN_A_ROW {
                continue;
            }

            findings.count(READY_SERVES);
            if checks.iter().all(|it| it.answer.is_some()) {
                let text =
                    format!("member {n} completed no write in {outage:.1?}, but stayed ready");
                findings.add(READY_SERVES, format_args!("{text}"));
            }
        }
    }
}

/// Disks that become fast again do so one by one, as their last slow syncs end. That may cost a leader its role.
fn needs_no_election(record: &Record, span: &Span) -> bool {
    let delays: Option<Vec<Duration>> =
        record.affecting(span).map(|it| it.uniform_delay()).collect();
    delays.is_some_and(|delays| delays.is_sorted())
}

fn leader_stays(record: &Record, findings: &mut Findings) {
    let timeout = record.election_timeout;
    let is_needless = |election: &Span| {
        let before = election.start.saturating_sub(3 * timeout)..election.end;
        needs_no_election(record, election) && record.stalled(&before) < timeout / 2
    };
    if let Some(election) = record.elections().find(is_needless) {
        let text = format!("an election in {election:.1?}, with equal disks and no other fault");
        findings.add(LEADER_STAYS, format_args!("{text}"));
    }
}
